"""A cluster whose masters serve PostgreSQL clients, its sessions, and faults to inject into it."""

import os
import random
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event, Thread
from typing import Any

import psycopg
from host import TIMEOUT_SECONDS, free_ports
from program import Rainstorm
from schedule import schedule

Connection = Any
Rows = list[tuple[Any, ...]]
NamedFault = tuple[str, Callable[[], object]]
# A statement must never read views that disagree. The wait is long enough for a loaded machine.
EXACT = "SET 'read.on-timeout' = 'error'; SET 'read.wait-timeout' = '1 min'"
# The classes of SQLSTATE that the loss of a node can cause.
FAULT_CLASSES = ("08", "57", "58")


class Database:
    """Starts the nodes of a cluster."""

    def __init__(self, rainstorm: Rainstorm, masters: int = 1, workers: int = 1) -> None:
        self.rainstorm = rainstorm
        self.ports = {f"m{n + 1}": port for n, port in enumerate(free_ports(masters))}
        self.workers = [f"w{n + 1}" for n in range(workers)]
        self.start()

    @classmethod
    def with_drawn_workers(cls, rainstorm: Rainstorm, seed: int) -> Database:
        return cls(rainstorm, workers=random.Random(seed).randint(1, 4))

    def start(self) -> None:
        for name, port in self.ports.items():
            self.rainstorm.own_flags[name] = ["--pg-listen", f"127.0.0.1:{port}"]
        self.rainstorm.start_cluster(len(self.ports), len(self.workers))

    def address(self, master: str = "m1") -> str:
        return f"host=127.0.0.1 port={self.ports[master]}"

    def connect(self, master: str = "m1") -> Connection:
        connection = psycopg.connect(self.address(master), autocommit=True)
        try:
            connection.execute(EXACT)
        except psycopg.Error:
            connection.close()
            raise
        return connection

    def cpu_seconds(self) -> float:
        """Returns the CPU time that all nodes have used."""
        return sum(self.cpu_seconds_of_nodes().values())

    def cpu_seconds_of_nodes(self) -> dict[str, float]:
        def seconds(pid: int) -> float:
            user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
            return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

        return {name: seconds(node.pid) for name, node in self.rainstorm.nodes.items()}

    def resident_mib(self) -> dict[str, float]:
        """Returns the memory of each node."""
        pages = {
            name: int(Path(f"/proc/{node.pid}/statm").read_text().split()[1])
            for name, node in self.rainstorm.nodes.items()
        }
        return {name: count * os.sysconf("SC_PAGE_SIZE") / 2**20 for name, count in pages.items()}


def is_fault(error: Any) -> bool:
    """Returns whether the loss of a node can have caused a client's error."""
    if error.sqlstate is None:
        return isinstance(error, psycopg.OperationalError)
    return bool(error.sqlstate.startswith(FAULT_CLASSES))


class Session:
    """A client during faults. Without a connection, it connects to `master` or a random master."""

    def __init__(self, database: Database, master: str | None = None) -> None:
        self.database = database
        self.masters = [master] if master else list(database.ports)
        self.connection: Connection = None
        # The number of its present connection. Each connection is a session of its own.
        self.number = 0

    def attempt(self, sql: str) -> Rows | None:
        """Returns the rows of a statement, or None after a fault. It may then have taken effect."""
        try:
            if self.connection is None or self.connection.closed:
                self.connection = self.database.connect(random.choice(self.masters))
                self.number += 1
            cursor = self.connection.execute(sql)
            return list(cursor) if cursor.description else []
        except psycopg.Error as error:
            if not is_fault(error):
                raise
            print(time.strftime("%T"), error.sqlstate, sql[:30], str(error)[:200].splitlines()[0])
            time.sleep(0.2)
            return None

    def insist(self, sql: str) -> Rows:
        """Repeats a statement until it succeeds."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while (rows := self.attempt(sql)) is None:
            if time.monotonic() > deadline:
                raise TimeoutError(f"gave up on {sql}")
        return rows

    def close(self) -> None:
        if self.connection is not None:
            self.connection.close()


class Faults:
    """Kills and freezes nodes, one fault at a time."""

    def __init__(self, database: Database, seed: int) -> None:
        self.database, self.rainstorm = database, database.rainstorm
        self.random = random.Random(seed)

    def leader(self) -> str:
        masters = self.rainstorm.rows("masters")
        return next((str(it["name"]) for it in masters if it["role"] == "leader"), "m1")

    def other_master(self) -> str:
        leader = self.leader()
        return self.random.choice([name for name in self.database.ports if name != leader])

    def restart(self, *names: str) -> None:
        for name in names:
            self.rainstorm.kill_node(name)
        time.sleep(self.random.random())
        for name in names:
            self.rainstorm.spawn_node(name)
        for name in names:
            self.rainstorm.wait_for_node(name)

    def freeze(self, name: str) -> None:
        """The node may be replaced meanwhile, and then continues with whatever it was doing."""
        self.rainstorm.nodes[name].send_signal(signal.SIGSTOP)
        time.sleep(self.random.uniform(1, 5))
        self.rainstorm.nodes[name].send_signal(signal.SIGCONT)

    def exchange_worker(self) -> None:
        """A new worker joins, and then an earlier one leaves."""
        workers, joining = self.database.workers, f"w{len(self.rainstorm.addresses) + 1}"
        self.rainstorm.addresses[joining] = f"127.0.0.1:{free_ports(1)[0]}"
        self.rainstorm.start_node(joining)
        leaving = workers.pop(self.random.randrange(len(workers)))
        workers.append(joining)
        with self.rainstorm.nodes.pop(leaving) as node:
            node.terminate()
            node.wait(TIMEOUT_SECONDS)

    def of_workers(self) -> list[NamedFault]:
        return [("a worker joins and another leaves", self.exchange_worker)]

    def kinds(self) -> list[NamedFault]:
        workers, choose = self.database.workers, self.random.choice
        return [
            ("kill the leader", lambda: self.restart(self.leader())),
            ("kill a worker", lambda: self.restart(choose(workers))),
            ("freeze the leader", lambda: self.freeze(self.leader())),
            ("freeze a worker", lambda: self.freeze(choose(workers))),
        ]

    def variants(self) -> list[NamedFault]:
        """Returns the faults that kill other nodes, or several at once."""
        masters, workers = list(self.database.ports), self.database.workers
        choose = self.random.choice
        return [
            ("kill a master", lambda: self.restart(choose(masters))),
            ("kill the leader and a worker", lambda: self.restart(self.leader(), choose(workers))),
            ("kill all nodes", lambda: self.restart(*masters, *workers)),
        ]

    def inject(
        self, count: int | None, pause: Callable[[], object], more: Sequence[NamedFault] = ()
    ) -> None:
        """Injects each kind and each of `more` once, or `count` faults, each after a `pause`."""
        faults = schedule(self.random, [*self.kinds(), *more], count, self.variants())
        for number, (name, fault) in enumerate(faults):
            pause()
            print(time.strftime("%T"), number, name, flush=True)
            fault()


@contextmanager
def running(*clients: Callable[[Event], None]) -> Iterator[Event]:
    """Runs clients in threads until the block ends or one of them fails, which sets the event."""
    has_ended = Event()
    with ThreadPoolExecutor(len(clients)) as threads:
        results = [threads.submit(client, has_ended) for client in clients]
        for result in results:
            result.add_done_callback(lambda _: has_ended.set())
        try:
            yield has_ended
        finally:
            has_ended.set()
            for result in results:
                result.result()


def subscribe(connection: Connection, view: str, has_ended: Event) -> Iterator[list[str]]:
    """Yields the fields of each change of a view, until the event is set."""

    def cancel() -> None:
        has_ended.wait()
        while not has_left.wait(0.1):
            connection.cancel_safe()

    has_left = Event()
    Thread(target=cancel, daemon=True).start()
    try:
        with connection.cursor().copy(f"COPY (SUBSCRIBE {view}) TO STDOUT") as changes:
            for change in changes:
                yield bytes(change).decode().split()
    except psycopg.errors.QueryCanceled:
        if not has_ended.is_set():
            raise
    finally:
        has_left.set()
