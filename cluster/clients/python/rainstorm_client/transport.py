"""Sends requests to the masters, and reads JSON and server-sent events."""

import json
import random
import socket
import ssl
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import Any
from urllib.parse import urlsplit

from .errors import RainstormError, UnavailableError, error_of


@dataclass(frozen=True)
class Event:
    name: str | None
    data: Any
    # Only an event that completes a timestamp of a subscription has a position.
    position: str | None
    id: str


class Connection:
    """A connection to one master."""

    def __init__(self, http: HTTPConnection, path: str, headers: Mapping[str, str]) -> None:
        http.connect()
        self.http = http
        self.socket = http.sock
        self.path = path
        self.headers = headers

    def request(self, route: str, body: bytes | None, headers: Mapping[str, str]) -> HTTPResponse:
        method = "GET" if body is None else "POST"
        self.http.request(method, f"{self.path}/api/v1/{route}", body, {**self.headers, **headers})
        response = self.http.getresponse()
        if response.status != 200:
            raise refusal(response)
        return response

    def events(
        self, body: bytes, position: str | None = None, route: str = "streams"
    ) -> Iterator[Event]:
        """Yields the events of a statement. It fails unless the stream is complete."""
        fields: dict[str, str] = {}
        with self.request(route, body, {"Last-Event-ID": position} if position else {}) as lines:
            while (line := lines.readline()).endswith(b"\n"):
                if text := line.rstrip(b"\r\n").decode():
                    name, _, value = text.partition(": ")
                    fields[name] = value
                    continue
                data = json.loads(fields.get("data", "null"))
                if fields.get("event") == "arrow":
                    # That many bytes of an Arrow stream follow.
                    data = lines.read(data)
                event = Event(
                    fields.get("event"), data, fields.get("position"), fields.get("id", "")
                )
                if event.name == "error":
                    raise error_of(data["error"])
                yield event
                if event.name == "end":
                    return
                fields = {}
        raise ConnectionError("the response is incomplete")

    def interrupt(self) -> None:
        """Wakes the thread that reads from the connection."""
        with suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)


def refusal(response: HTTPResponse) -> RainstormError:
    """Reads the error of a response, which may come from a proxy."""
    try:
        return error_of(json.load(response)["error"])
    except ValueError, KeyError, TypeError:
        is_transient = response.status in (408, 429) or response.status >= 500
        kind = UnavailableError if is_transient else RainstormError
        return kind("bad_response", f"the server answered with the status {response.status}")


def backoff(failures: int) -> float:
    """Returns the seconds to wait before a retry. Jitter spreads the clients of a lost master."""
    return 0.05 * 2.0 ** min(failures, 5) * random.uniform(0.5, 1)


@dataclass
class Masters:
    """Uses one master until it fails, and then the next."""

    urls: Sequence[str]
    headers: Mapping[str, str]
    tls: ssl.SSLContext | None
    silence_seconds: float
    retry_seconds: float
    current: int = 0

    def __post_init__(self) -> None:
        if not self.urls or not all(url.startswith(("http://", "https://")) for url in self.urls):
            raise ValueError(f"expected URLs that begin with http:// or https://, not {self.urls}")
        if self.tls is None and any(url.startswith("https") for url in self.urls):
            self.tls = ssl.create_default_context()

    @contextmanager
    def connect(self, extra_seconds: float = 0) -> Iterator[Connection]:
        """Opens a connection. Network errors in the block become `UnavailableError`."""
        index = self.current
        url = urlsplit(self.urls[index])
        timeout = self.silence_seconds + extra_seconds
        http = (
            HTTPSConnection(url.netloc, timeout=timeout, context=self.tls)
            if url.scheme == "https"
            else HTTPConnection(url.netloc, timeout=timeout)
        )
        try:
            with closing(http):
                yield Connection(http, url.path.rstrip("/"), self.headers)
        except (OSError, HTTPException, json.JSONDecodeError, UnavailableError) as error:
            self.current = (index + 1) % len(self.urls)
            if isinstance(error, UnavailableError):
                raise
            message = f"the connection to {self.urls[index]} failed: {error}"
            raise UnavailableError("connection_failed", message) from error

    def is_exhausted(self, since: float, failures: int) -> bool:
        """Returns whether the time for retries is over and every master has been tried."""
        return failures >= len(self.urls) and time.monotonic() - since >= self.retry_seconds

    def retry[T](self, attempt: Callable[[], T]) -> T:
        """Repeats an attempt while it raises `UnavailableError`."""
        since = time.monotonic()
        failures = 0
        while True:
            try:
                return attempt()
            except UnavailableError:
                failures += 1
                if self.is_exhausted(since, failures):
                    raise
            time.sleep(backoff(failures))
