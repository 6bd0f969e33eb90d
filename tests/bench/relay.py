"""Forwards TCP and UDP on the loopback interface, and delays the data in each direction.

One thread reads as fast as the data arrives, and another sends it when it is due. Their queue has
no bound, so only the flow control of the two ends limits the bytes in flight. Threads are used
because the timers of asyncio round up to a millisecond.
"""

import socket
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from threading import Thread

Address = tuple[str, int]
HOST = "127.0.0.1"
BUFFER_BYTES = 1 << 20


def in_background(work: Callable[[], object]) -> None:
    """Runs work in a thread, which ends quietly if one of its sockets fails or is closed."""

    def run() -> None:
        with suppress(OSError):
            work()

    Thread(target=run, daemon=True).start()


class DelayLine:
    """Passes data to `send` in order and after a delay. Empty data is the last that it passes."""

    def __init__(self, seconds: float, send: Callable[[bytes], object]) -> None:
        self.seconds, self.send = seconds, send
        self.queue: SimpleQueue[tuple[float, bytes]] = SimpleQueue()
        in_background(self.deliver)

    def put(self, data: bytes) -> None:
        self.queue.put((time.monotonic() + self.seconds, data))

    def deliver(self) -> None:
        while True:
            due, data = self.queue.get()
            if (remaining := due - time.monotonic()) > 0:
                time.sleep(remaining)
            with suppress(OSError):
                self.send(data)
            if not data:
                return


class Relay:
    """Listens on a port. It calls `target` for each new peer, so the target may start later."""

    def __init__(self, port: int, target: Callable[[], Address], delay_seconds: float) -> None:
        self.target, self.delay_seconds = target, delay_seconds
        self.listener = socket.create_server((HOST, port))
        self.datagrams = socket.socket(type=socket.SOCK_DGRAM)
        self.datagrams.bind((HOST, port))
        self.sockets = [self.listener, self.datagrams]
        in_background(self.accept)
        in_background(self.route_datagrams)

    def accept(self) -> None:
        while True:
            client, _ = self.listener.accept()
            try:
                server = socket.create_connection(self.target())
            except OSError:
                client.close()
                continue
            self.sockets += [client, server]
            for source, sink in (client, server), (server, client):
                sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                in_background(partial(self.forward, source, partial(write_or_end, sink)))

    def forward(self, source: socket.socket, send: Callable[[bytes], object]) -> None:
        line, buffer = DelayLine(self.delay_seconds, send), memoryview(bytearray(BUFFER_BYTES))
        try:
            while count := source.recv_into(buffer):
                line.put(bytes(buffer[:count]))
        finally:
            line.put(b"")

    def route_datagrams(self) -> None:
        lines: dict[Address, DelayLine] = {}
        try:
            while True:
                data, sender = self.datagrams.recvfrom(65_536)
                if not data:
                    return
                if sender not in lines:
                    lines[sender] = self.open_route(sender)
                lines[sender].put(data)
        finally:
            for line in lines.values():
                line.put(b"")

    def open_route(self, sender: Address) -> DelayLine:
        """Gives a sender of datagrams its own socket, at which the target's replies arrive."""
        outgoing, target = socket.socket(type=socket.SOCK_DGRAM), self.target()
        outgoing.bind((HOST, 0))
        self.sockets.append(outgoing)
        reply = partial(send_datagram, self.datagrams, sender)
        in_background(partial(self.forward, outgoing, reply))
        return DelayLine(self.delay_seconds, partial(send_datagram, outgoing, target))

    def close(self) -> None:
        for it in self.sockets:
            # This wakes the thread that reads, even if it fails because there is no connection.
            with suppress(OSError):
                it.shutdown(socket.SHUT_RDWR)
            it.close()


def write_or_end(sink: socket.socket, data: bytes) -> None:
    if data:
        sink.sendall(data)
    else:
        sink.shutdown(socket.SHUT_WR)


def send_datagram(source: socket.socket, address: Address, data: bytes) -> None:
    if data:
        source.sendto(data, address)
