"""A client of the HTTP API of one master."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import requests
from host import TIMEOUT_SECONDS
from program import Rainstorm

Event = tuple[str, Any]


class Api:
    """Calls the API as a local account, or with a password or a token."""

    def __init__(
        self, url: str, login: tuple[str, str] | str | None = None, schema: str | None = None
    ) -> None:
        self.url, self.schema = url, schema
        self.session = requests.Session()
        self.session.trust_env = False
        if isinstance(login, str):
            self.session.headers["Authorization"] = f"Bearer {login}"
        else:
            self.session.auth = login

    @staticmethod
    def of(rainstorm: Rainstorm, master: str = "m1") -> Api:
        """Returns a client of the address that a master has printed last."""
        url = re.findall(r"console: (https?://[\w.:]+)", rainstorm.log(master))[-1]
        return Api(url, schema=rainstorm.schema)

    def request(self, method: str, path: str, **options: Any) -> requests.Response:
        url = self.url + (path if path.startswith("/") else f"/api/v1/{path}")
        if self.schema and path.startswith(("statements", "streams")) and "json" in options:
            settings = {"search_path": self.schema} | options["json"].get("settings", {})
            options["json"] = options["json"] | {"settings": settings}
        return self.session.request(method, url, timeout=TIMEOUT_SECONDS, **options)

    def get(self, route: str, **parameters: Any) -> Any:
        return result(self.request("GET", route, params=parameters))

    def run(self, sql: str, *parameters: Any, **fields: Any) -> requests.Response:
        body = {"sql": sql, "parameters": parameters, **fields}
        return self.request("POST", "statements", json=body)

    def sql(self, sql: str, *parameters: Any, **fields: Any) -> Any:
        """Runs SQL that must succeed, and returns its rows."""
        return result(self.run(sql, *parameters, **fields))["rows"]

    def post(
        self, table: str, body: str | bytes, key: str | None = None, kind: str | None = None
    ) -> requests.Response:
        """Posts rows to a table."""
        headers = {"Idempotency-Key": key, "Content-Type": kind}
        data = body.encode() if isinstance(body, str) else body
        name = f"{self.schema}.{table}" if self.schema else table
        return self.request("POST", f"tables/{name}/rows", data=data, headers=headers)

    @contextmanager
    def follow(self, sql: str) -> Iterator[Iterator[Event]]:
        """Follows a statement until the block ends."""
        with self.request("POST", "streams", json={"sql": sql}, stream=True) as response:
            lines = (line.partition(b": ") for line in response.iter_lines(chunk_size=None))
            values = (value.decode() for field, _, value in lines if field in (b"event", b"data"))
            yield ((name, json.loads(next(values))) for name in values)


def events(
    api: Api, sql: str, last_id: str | None = None, mark: str = "id"
) -> Iterator[tuple[str, list[Any]]]:
    """Yields the id or the position, and the rows, of each event that has one."""
    headers, name, rows = {"Last-Event-ID": last_id}, None, []
    with api.request("POST", "streams", json={"sql": sql}, headers=headers, stream=True) as stream:
        if not stream.ok:
            raise RuntimeError(f"status {stream.status_code}: {stream.text}")
        for line in stream.iter_lines(chunk_size=None):
            field, _, value = line.decode().partition(": ")
            name = value if field == "event" else name
            if field == "data" and name == "error":
                raise RuntimeError(value)
            if field == "data" and name == "rows":
                rows = json.loads(value)
            elif field == mark:
                yield value, rows
                rows = []


def result(response: requests.Response) -> Any:
    """Returns the body of a request that must have succeeded."""
    if not response.ok:
        raise RuntimeError(f"{response.url}: status {response.status_code}: {response.text}")
    return response.json()


def refusal(response: requests.Response) -> tuple[int, str]:
    """Returns the status and the code of a request that must have failed."""
    if "error" not in response.json():
        raise RuntimeError(f"{response.url} has succeeded: {response.text[:1000]}")
    return response.status_code, response.json()["error"]["code"]


def json_lines(numbers: range) -> str:
    """Returns a row for each number, in the column n."""
    return "".join(f'{{"n": {n}}}\n' for n in numbers)
