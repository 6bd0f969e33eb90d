"""A proxy for the catalog or the object store, which adds the logins and faults that they lack."""

import json
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection
from http.server import ThreadingHTTPServer
from threading import Thread, Timer

from host import TIMEOUT_SECONDS
from seaweedfs import Forwarder

LOSSES = ["answer", "request", "gateway", "late"]


@dataclass
class Answer:
    status: int
    body: bytes
    headers: dict[str, str] = field(default_factory=dict)


def json_answer(content: object, status: int = 200) -> Answer:
    return Answer(status, json.dumps(content).encode(), {"content-type": "application/json"})


def refusal(status: int, kind: str) -> Answer:
    return json_answer({"error": {"code": status, "type": kind, "message": kind}}, status)


@dataclass
class Request:
    target: str
    method: str
    path: str
    headers: dict[str, str]
    body: bytes

    @property
    def is_commit(self) -> bool:
        return self.method == "POST" and "/tables/" in self.path

    def forward(self) -> Answer:
        with closing(HTTPConnection(self.target, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(self.method, self.path, self.body, self.headers)
            response = connection.getresponse()
            headers = {name.lower(): value for name, value in response.getheaders()}
            headers.pop("transfer-encoding", None)
            return Answer(response.status, response.read(), headers)

    def lose(self, loss: str) -> Answer | None:
        """Hides the outcome. A late request takes effect after its connection has been closed."""
        if loss == "late":
            Timer(0.3, self.forward).start()
        elif loss != "request":
            self.forward()
        return refusal(504, "CommitStateUnknownException") if loss == "gateway" else None


@contextmanager
def proxy(target: str, serve: Callable[[Request], Answer | None]) -> Iterator[str]:
    """Yields the proxy's URL. If `serve` returns None, the connection closes without an answer."""

    class Handler(Forwarder):
        def forward(self) -> None:
            length = int(self.headers.get("content-length", 0))
            headers = {name.lower(): value for name, value in self.headers.items()}
            request = Request(target, self.command, self.path, headers, self.rfile.read(length))
            if len(request.body) < length or not (answer := serve(request)):
                raise ConnectionResetError
            headers = {"content-length": str(len(answer.body))} | answer.headers
            self.reply(answer.status, headers, answer.body)

        do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = forward

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket.listen(256)
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
