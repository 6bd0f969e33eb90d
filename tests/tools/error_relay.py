"""A relay between a tool and the server that prints each error with its statement.

Tools hide errors, catch them, or report them without the statement.
"""

import socket
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from threading import Thread
from typing import BinaryIO

# The codes of SSLRequest and GSSENCRequest. The relay declines both, so that it can read messages.
ENCRYPTION_REQUESTS = (80877103, 80877104)


def read_body(stream: BinaryIO) -> bytes:
    """Reads the length of a message and the bytes that follow it."""
    header = stream.read(4)
    if len(header) < 4:
        raise EOFError
    return stream.read(int.from_bytes(header) - 4)


def framed(body: bytes) -> bytes:
    return (len(body) + 4).to_bytes(4) + body


def strings(body: bytes) -> list[str]:
    return body.decode(errors="replace").split("\0")


class RelayedConnection:
    def __init__(self, client: socket.socket, server: socket.socket) -> None:
        self.client = client
        self.server = server
        self.prepared: dict[str, str] = {}
        # Each batch has the statements that one ReadyForQuery answers. The last is still open.
        self.batches: deque[list[str]] = deque([["(connecting)"], []])

    def forward_requests(self) -> None:
        with suppress(OSError, EOFError), self.client.makefile("rb") as stream:
            while int.from_bytes((startup := read_body(stream))[:4]) in ENCRYPTION_REQUESTS:
                self.client.sendall(b"N")
            self.server.sendall(framed(startup))
            while kind := stream.read(1):
                body = read_body(stream)
                self.record_request(kind, body)
                self.server.sendall(kind + framed(body))
        with suppress(OSError):
            self.server.shutdown(socket.SHUT_WR)

    def record_request(self, kind: bytes, body: bytes) -> None:
        if kind == b"Q":
            self.batches[-1].append(strings(body)[0])
        elif kind == b"P":
            name, statement = strings(body)[:2]
            self.prepared[name] = statement
            self.batches[-1].append(statement)
        elif kind == b"B":
            self.batches[-1].append(self.prepared.get(strings(body)[1], "(not prepared)"))
        if kind in (b"Q", b"S"):
            self.batches.append([])

    def forward_responses(self) -> None:
        with suppress(OSError, EOFError), self.server.makefile("rb") as stream:
            while kind := stream.read(1):
                body = read_body(stream)
                if kind == b"E":
                    self.print_error(body)
                elif kind == b"Z" and len(self.batches) > 1:
                    self.batches.popleft()
                self.client.sendall(kind + framed(body))
        with suppress(OSError):
            self.client.shutdown(socket.SHUT_RDWR)

    def print_error(self, body: bytes) -> None:
        fields = {field[0]: field[1:] for field in strings(body) if field}
        lines = [f"SERVER ERROR {fields.get('C')}: {fields.get('M')}"]
        lines += [f"  {fields[code]}" for code in "DH" if code in fields]
        lines += [f"  STATEMENT: {text}" for text in dict.fromkeys(self.batches[0])]
        print("\n".join(lines), flush=True)


def relay_connection(client: socket.socket, port: int) -> None:
    with client, socket.create_connection(("127.0.0.1", port)) as server:
        for peer in (client, server):
            peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connection = RelayedConnection(client, server)
        requests = Thread(target=connection.forward_requests, daemon=True)
        requests.start()
        connection.forward_responses()
        requests.join()


@contextmanager
def error_relay(port: int) -> Iterator[int]:
    """Yields a loopback port whose connections are relayed to the loopback port `port`."""

    def accept() -> None:
        with suppress(OSError):
            while True:
                client, _ = listener.accept()
                Thread(target=relay_connection, args=(client, port), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        Thread(target=accept, daemon=True).start()
        try:
            yield listener.getsockname()[1]
        finally:
            listener.shutdown(socket.SHUT_RDWR)
