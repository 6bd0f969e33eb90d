"""Hosts in network namespaces on one bridge, and faults of the links between them.

The namespaces have no names and no link to the machine's own network. Only this process and its
children hold them, so the kernel removes them when those end, even after a SIGKILL.
"""

import ctypes
import json
import os
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

# Python has `os.setns` and `os.unshare` only from 3.12.
LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET = 0x4000_0000
# The host that has the bridge. No fault affects its links.
CLIENTS = "clients"
# A sender and a receiver.
Link = tuple[str, str]
RULESET = """table ip faults {{
  chain input {{
    type filter hook input priority 0
    ip saddr {sender} numgen random mod 100 <= {highest} counter drop
  }}
}}
"""


def check_call(result: int) -> None:
    if result != 0:
        raise RuntimeError(
            f"cannot use network namespaces: {os.strerror(ctypes.get_errno())}. Run this test as "
            "root with CAP_SYS_ADMIN and CAP_NET_ADMIN, or omit it with `-k 'not test_network'`"
        )


def open_namespace() -> int:
    """Returns a file descriptor of this thread's network namespace."""
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


@contextmanager
def visiting(namespace: int | None) -> Iterator[None]:
    """Moves this thread into a namespace for a block, or into a new namespace if given None."""
    home = open_namespace()
    try:
        check_call(
            LIBC.unshare(CLONE_NEWNET) if namespace is None else LIBC.setns(namespace, CLONE_NEWNET)
        )
        try:
            yield
        finally:
            check_call(LIBC.setns(home, CLONE_NEWNET))
    finally:
        os.close(home)


class Network:
    """Has no hosts until `create` is called."""

    def __init__(self) -> None:
        self.namespaces: dict[str, int] = {}
        self.addresses: dict[str, str] = {}

    def create(self, hosts: Iterable[str]) -> None:
        """Creates the hosts, with the addresses 10.0.0.1, 10.0.0.2, …, and then CLIENTS."""
        for number, host in enumerate([*hosts, CLIENTS], 1):
            with visiting(None):
                self.namespaces[host] = open_namespace()
            self.addresses[host] = f"10.0.0.{number}"
        self.ip(CLIENTS, "link add eth0 type bridge")
        for host, namespace in self.namespaces.items():
            if host != CLIENTS:
                peer = f"peer name eth0 netns /proc/{os.getpid()}/fd/{namespace}"
                self.ip(CLIENTS, f"link add name {host} up master eth0 type veth {peer}")
            address = f"address add {self.addresses[host]}/24 dev eth0"
            self.ip(host, address, "link set eth0 up", "link set lo up")

    @contextmanager
    def inside(self, host: str) -> Iterator[None]:
        """The sockets, threads and processes that the block creates belong to the host."""
        with visiting(self.namespaces[host]):
            yield

    def run(self, host: str, command: list[str], script: str = "") -> str:
        with self.inside(host):
            done = subprocess.run(command, input=script, capture_output=True, text=True)
        if done.returncode != 0:
            raise RuntimeError(f"{' '.join(command)} failed on {host}:\n{script}\n{done.stderr}")
        return done.stdout

    def ip(self, host: str, *commands: str) -> None:
        self.run(host, ["ip", "-batch", "-"], "\n".join(commands))

    @contextmanager
    def dropping(self, links: Iterable[Link], percent: int) -> Iterator[None]:
        """Drops a share of the packets at their receiver, so that the sender gets no error."""
        try:
            for sender, receiver in links:
                rules = RULESET.format(sender=self.addresses[sender], highest=percent - 1)
                self.run(receiver, ["nft", "-f", "-"], rules)
            yield
        finally:
            for host in self.namespaces:
                self.run(host, ["nft", "flush ruleset"])

    def dropped_packets(self) -> int:
        """Returns how many packets the present fault has dropped."""
        return sum(
            expression["counter"]["packets"]
            for host in self.namespaces
            for item in json.loads(self.run(host, ["nft", "-j", "list ruleset"]))["nftables"]
            for expression in item.get("rule", {}).get("expr", [])
            if "counter" in expression
        )

    def close(self) -> None:
        while self.namespaces:
            os.close(self.namespaces.popitem()[1])
