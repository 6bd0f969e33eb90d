"""The entry point: statements, posted rows and live results."""

import json
import ssl
import uuid
import warnings
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol, runtime_checkable
from urllib.parse import quote

from .errors import RainstormError, UnavailableError, unknown_outcome
from .live import LiveResult
from .transport import Event, Masters
from .values import Column, Row, columns_of, encoded, row_decoder

if TYPE_CHECKING:
    import pyarrow

# The server may close the connection of a larger request before its refusal can be read.
BODY_BYTES_MAX = 16 << 20
# A master is silent during an upload, so a request gets time to be sent at this rate.
UPLOAD_BYTES_PER_SECOND = 256_000


@runtime_checkable
class Frame(Protocol):
    """An Arrow table, or a frame of pandas or Polars."""

    def __arrow_c_stream__(self, requested_schema: None = None) -> object: ...


@dataclass
class Result:
    columns: list[Column] = field(default_factory=list)
    rows: list[Row] = field(default_factory=list)
    messages: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    timestamp: int | None = None
    """After a write, the `min_timestamp` with which a read sees it."""


@dataclass(frozen=True)
class Posted:
    rows: int
    repeated: bool
    """Whether an earlier request with the same key has stored the rows."""
    timestamp: int | None
    ignored_keys: list[str]
    warnings: list[str]


class Client:
    """A client of the masters at `urls`. Threads may share it.

    `settings` apply to all statements. A connection counts as lost after `silence_seconds`; a
    master sends a heartbeat every 5 s. Retries stop after `retry_seconds`.
    """

    def __init__(
        self,
        urls: str | Sequence[str],
        *,
        token: str | None = None,
        settings: Mapping[str, str] | None = None,
        tls: ssl.SSLContext | None = None,
        silence_seconds: float = 15,
        retry_seconds: float = 30,
    ) -> None:
        headers = {"Content-Type": "application/json"}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        urls = [urls] if isinstance(urls, str) else list(urls)
        self._masters = Masters(urls, headers, tls, silence_seconds, retry_seconds)
        self._settings = dict(settings or {})

    def sql(
        self, sql: str, parameters: Sequence[object] = (), *, min_timestamp: int | None = None
    ) -> Result:
        """Sends statements at most once, and returns the whole result of the last."""
        body = self._request(sql, parameters, min_timestamp=min_timestamp, whole_result=True)
        return self._run(body, "streams", [])

    def arrow(
        self, sql: str, parameters: Sequence[object] = (), *, min_timestamp: int | None = None
    ) -> "pyarrow.Table":  # noqa: UP037 (inspect.signature would evaluate it)
        """Like `sql`, but returns a `pyarrow.Table`. The result's warnings become Python's."""
        from . import frames

        body = self._request(sql, parameters, min_timestamp=min_timestamp, whole_result=True)
        parts: list[bytes] = []
        result = self._run(body, "streams?format=arrow", parts)
        if result.columns and not parts:
            raise RainstormError("bad_response", "the master has a release before 0.5.0")
        for warning in result.warnings:
            warnings.warn(warning, stacklevel=2)
        return frames.table_of_stream(parts)

    def _run(self, body: bytes, route: str, arrow_parts: list[bytes]) -> Result:
        def attempt() -> Result:
            is_sent = False
            try:
                with self._masters.connect(len(body) / UPLOAD_BYTES_PER_SECOND) as connection:
                    # Only a master that reaches the leader answers this, and it can be repeated.
                    connection.request("session", None, {}).read()
                    is_sent = True
                    return collect(connection.events(body, route=route), arrow_parts)
            except UnavailableError as error:
                if is_sent:
                    raise unknown_outcome(error) from error
                raise

        return self._masters.retry(attempt)

    def post(
        self,
        table: str,
        rows: Iterable[Mapping[str, object]] | Frame,
        *,
        key: str | None = None,
        in_parts: bool = False,
    ) -> Posted:
        """Stores all rows or none. Retries have the same idempotency key, by default a new one.

        With `in_parts`, a frame beyond the size of one request is stored by several. If one fails,
        the earlier ones stay, and repeating the call with the same `key` stores only the others.
        """
        key = str(uuid.uuid4()) if key is None else key
        if not isinstance(rows, Frame):
            lines = (json.dumps(encoded(row), ensure_ascii=False) for row in rows)
            return self._post(table, body_of("\n".join(lines)), key)
        from . import frames

        bodies = frames.bodies(frames.table_of_frame(rows), BODY_BYTES_MAX)
        first = next(bodies)
        if not in_parts and next(bodies, None):
            message = "the frame exceeds the 16 MiB of one request; pass in_parts=True"
            raise RainstormError("too_large", message)
        parts = [self._post(table, first, key)]
        for number, body in enumerate(bodies, 2):
            try:
                parts.append(self._post(table, body, f"{key}/{number}"))
            except RainstormError as error:
                raise unknown_outcome(error, key) from error
        return Posted(
            rows=sum(part.rows for part in parts),
            repeated=all(part.repeated for part in parts),
            timestamp=parts[-1].timestamp,
            ignored_keys=parts[0].ignored_keys,
            warnings=[warning for part in parts for warning in part.warnings],
        )

    def _post(self, table: str, body: bytes, key: str) -> Posted:
        route = f"tables/{quote(table, safe='')}/rows"
        unanswered = 0

        def attempt() -> Posted:
            nonlocal unanswered
            with self._masters.connect(len(body) / UPLOAD_BYTES_PER_SECOND) as connection:
                unanswered += 1
                try:
                    reply = json.load(connection.request(route, body, {"Idempotency-Key": key}))
                except RainstormError as error:
                    if is_refusal(error):
                        unanswered -= 1
                    raise
            return Posted(
                rows=reply["rows"],
                repeated=reply["repeated"],
                timestamp=reply.get("timestamp"),
                ignored_keys=reply.get("ignored_keys", []),
                warnings=reply.get("warnings", []),
            )

        try:
            return self._masters.retry(attempt)
        except RainstormError as error:
            if unanswered:
                raise unknown_outcome(error, key) from error
            raise

    def live(
        self,
        relation: str,
        *,
        columns: Sequence[str] = (),
        where: str | None = None,
        parameters: Sequence[object] = (),
    ) -> LiveResult:
        """Follows a relation. All arguments but `parameters` are SQL text, and are not quoted."""
        listed = f" ({', '.join(columns)})" if columns else ""
        condition = f" WHERE ({where}\n)" if where else ""
        sql = f"SUBSCRIBE TO {relation}{listed}{condition} WITH (SNAPSHOT = true)"
        return LiveResult(self._masters, self._request(sql, parameters))

    def _request(self, sql: str, parameters: Sequence[object], **fields: object) -> bytes:
        values = encoded(parameters, is_parameter=True)
        request = {"sql": sql, "parameters": values, "settings": self._settings, "strings": True}
        request |= {name: value for name, value in fields.items() if value is not None}
        return body_of(json.dumps(request, ensure_ascii=False))


def body_of(text: str) -> bytes:
    body = text.encode()
    if len(body) > BODY_BYTES_MAX:
        raise RainstormError("too_large", f"the request has {len(body)} bytes; the limit is 16 MiB")
    return body


def is_refusal(error: RainstormError) -> bool:
    """Returns whether an error proves that its request has stored no rows."""
    return (
        error.code == "log_full"
        if isinstance(error, UnavailableError)
        else error.code != "internal"
    )


def collect(events: Iterable[Event], arrow_parts: list[bytes]) -> Result:
    result = Result()
    for event in events:
        match event.name:
            case "columns" if not event.data["bounded"]:
                raise RainstormError(
                    "unbounded", "the query is unbounded; add LIMIT, or use live()"
                )
            case "columns":
                result.columns = columns_of(event.data["columns"])
            case "rows":
                result.rows.extend(map(row_decoder(result.columns), event.data))
            case "arrow":
                arrow_parts.append(event.data)
            case "message":
                result.messages.append(event.data["message"])
            case "warning":
                result.warnings.append(event.data["message"])
            case "end":
                result.timestamp = event.data.get("timestamp")
    return result
