"""An HTTP server that receives webhooks."""

import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from time import monotonic
from typing import Any

from host import free_ports, wait_until


@dataclass
class Message:
    headers: dict[str, str]
    body: bytes
    at: float
    status: int = 0

    @property
    def id(self) -> str:
        return self.headers["webhook-id"]

    @property
    def json(self) -> Any:
        return json.loads(self.body)


class Receiver:
    """Records each request. `answer` returns its status, which has `headers` and `body`."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        self.answer: Callable[[Message], int] = lambda _: 204
        self.headers: dict[str, str] = {}
        self.body = b""
        (port,) = free_ports(1)
        self.url = f"http://127.0.0.1:{port}/hook"
        self.server = ThreadingHTTPServer(("127.0.0.1", port), self.handler())
        Thread(target=self.server.serve_forever, daemon=True).start()

    def handler(self) -> type[BaseHTTPRequestHandler]:
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                headers = {name.lower(): value for name, value in self.headers.items()}
                body = self.rfile.read(int(headers["content-length"]))
                message = Message(headers, body, monotonic())
                receiver.messages.append(message)
                message.status = receiver.answer(message)
                with suppress(OSError):
                    self.send_response(message.status)
                    self.send_header("Content-Length", str(len(receiver.body)))
                    for name, value in receiver.headers.items():
                        self.send_header(name, value)
                    self.end_headers()
                    self.wfile.write(receiver.body)

            def log_message(self, *_: object) -> None:
                pass

        return Handler

    def accepted(self) -> list[Any]:
        """Returns the bodies that it has accepted, without repeats."""
        firsts = {it.id: it.json for it in list(self.messages) if 200 <= it.status < 300}
        return list(firsts.values())

    def wait_for(self, count: int) -> list[Any]:
        wait_until(f"{count} messages are accepted", lambda: len(self.accepted()) >= count)
        return self.accepted()

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()
