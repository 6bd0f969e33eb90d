"""A job that writes a test's changes to an Iceberg table, and the rows that must result."""

import json
import time
from collections.abc import Callable, Iterable, Mapping

from host import wait_until
from iceberg_catalog import ConflictError, Rows, Table
from program import Rainstorm

COLUMNS = {"id!": "long", "v": "long"}
SHORT_HISTORY = {"history.expire.min-snapshots-to-keep": 3, "history.expire.max-snapshot-age-ms": 1}


def commits(table: Table, command: str, **arguments: object) -> bool:
    """Returns whether a command of Java has won against the other writers."""
    try:
        table.java(command, **arguments)
    except ConflictError, FileNotFoundError:
        return False
    return True


class Writer:
    """The job `write` follows a file of changes. Each call of `send` writes a new value of `v`."""

    def __init__(self, rainstorm: Rainstorm, table: Table, has_key: bool = True) -> None:
        self.rainstorm, self.table, self.has_key = rainstorm, table, has_key
        self.values: dict[int, int] = {}
        self.step = 0
        self.snapshots: list[object] = []
        self.input = rainstorm.directory / "changes.json"
        self.input.touch()

    def start(self, options: Mapping[str, object] | None = None) -> None:
        columns = "id BIGINT, v BIGINT" + ", PRIMARY KEY (id) NOT ENFORCED" * self.has_key
        clause = self.table.options({"sink.commit-interval": "1 ms", **(options or {})})
        script = f"""SET 'execution.checkpointing.interval' = '100 ms';
            SET 'parallelism.default' = '2';
            CREATE TEMPORARY TABLE changes ({columns}) WITH ('connector' = 'filesystem',
              'path' = '{self.input}', 'format' = '{"debezium-json" if self.has_key else "json"}',
              'source.follow' = 'true', 'source.monitor-interval' = '20 ms');
            CREATE TEMPORARY TABLE lake ({columns}) {clause};
            INSERT INTO lake SELECT * FROM changes"""
        self.rainstorm.start_cluster()
        self.rainstorm.submit("write", script)

    @property
    def expected(self) -> Rows:
        return sorted(self.values.items())

    def _line(self, key: int, is_kept: bool) -> str:
        before = {"id": key, "v": self.values.pop(key)} if key in self.values else None
        after = {"id": key, "v": self.values.setdefault(key, self.step)} if is_kept else None
        change = {
            "before": before,
            "after": after,
            "op": "d" if not after else "u" if before else "c",
        }
        return json.dumps(change if self.has_key else after) + "\n"

    def send(self, ids: Iterable[int], deleted: Iterable[int] = ()) -> None:
        self.step += 1
        lines = [self._line(key, True) for key in ids] + [self._line(key, False) for key in deleted]
        with self.input.open("a") as file:
            file.write("".join(lines))

    def commit(self, ids: Iterable[int], deleted: Iterable[int] = ()) -> None:
        """Sends changes, and waits until Java reads exactly the expected rows."""
        self.send(ids, deleted)
        self.wait(f"step {self.step} is committed", self._is_current)

    def _is_current(self) -> bool:
        previous, self.snapshots = self.snapshots, self.table.snapshots()
        if self.snapshots == previous:
            return False
        try:
            rows = self.table.rows()
        except FileNotFoundError:
            # The snapshot has expired during the scan.
            return False
        assert len(dict(rows)) == len(rows), f"a key is repeated: {rows}"
        return rows == self.expected

    def wait(self, description: str, condition: Callable[[], object]) -> None:
        """Fails early if the job has stopped. Asking starts a process, so it is done rarely."""
        next_check = time.monotonic() + 5

        def holds() -> object:
            nonlocal next_check
            if time.monotonic() > next_check:
                next_check += 5
                job = self.rainstorm.job("write")
                assert job["state"] not in ("failed", "suspended"), job["error"]
            return condition()

        wait_until(description, holds)

    def await_checkpoints(self, count: int) -> None:
        last = (self.rainstorm.job("write")["checkpoint"] or 0) + count
        self.wait(
            "checkpoints pass", lambda: (self.rainstorm.job("write")["checkpoint"] or 0) >= last
        )
