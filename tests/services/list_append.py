"""Checks a history of transactions that append unique numbers to lists, and read those lists.

The final lists give the order of all appends, and each read tells which of them it has seen (the
method of Elle, by Kingsbury and Alvaro, 2020). A history is valid if its commits and its snapshots
can be put in one order. A transaction has one snapshot under REPEATABLE READ, and otherwise one for
each statement. The anomalies have Adya's names.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise

Lists = dict[int, list[int]]
# The position of a transaction, and that of a statement in it. COMMIT stands for its commit.
Event = tuple[int, int]
COMMIT = -1


class Outcome(Enum):
    COMMITTED = "committed"
    ABORTED = "aborted"
    UNKNOWN = "unknown"


@dataclass
class Append:
    key: int
    value: int


@dataclass
class Read:
    """The lists that one statement has returned."""

    lists: Lists
    # A materialized view lacks the appends of the transaction that reads it.
    is_of_view: bool = False


@dataclass
class Transaction:
    operations: list[Append | Read]
    outcome: Outcome = Outcome.COMMITTED
    is_repeatable: bool = False
    # The transactions of one session are in the history in their order.
    session: object = field(default_factory=object)

    def appends(self) -> list[Append]:
        return [operation for operation in self.operations if isinstance(operation, Append)]


@dataclass
class Anomaly:
    name: str
    detail: object


class Checker:
    def __init__(self, history: list[Transaction], final: Lists) -> None:
        self.history = history
        self.final = final
        self.writers = {
            (append.key, append.value): number
            for number, transaction in enumerate(history)
            for append in transaction.appends()
        }
        # For each event, the events that must precede it, each with the kind of the dependency.
        self.earlier: defaultdict[Event, dict[Event, str]] = defaultdict(dict)

    def anomalies(self) -> list[Anomaly]:
        found = list(self.check_final_lists())
        # The dependencies can be derived only from valid lists.
        found = found or list(self.check_reads())
        return found or list(self.check_order())

    def check_final_lists(self) -> Iterator[Anomaly]:
        for key, values in self.final.items():
            if len(set(values)) < len(values):
                yield Anomaly("duplicate append", (key, values))
            if any((key, value) not in self.writers for value in values):
                yield Anomaly("unknown value", (key, values))
        for transaction in self.history:
            kept = [append.value in self.final[append.key] for append in transaction.appends()]
            if transaction.outcome == Outcome.COMMITTED and not all(kept):
                yield Anomaly("lost append", transaction)
            elif transaction.outcome == Outcome.ABORTED and any(kept):
                yield Anomaly("aborted append", transaction)
            elif any(kept) and not all(kept):
                yield Anomaly("partial commit", transaction)

    def snapshot(self, number: int, statement: int) -> Event:
        return (number, 0 if self.history[number].is_repeatable else statement)

    def depend(self, first: Event, second: Event, kind: str) -> None:
        if first != second:
            self.earlier[second][first] = kind

    def check_reads(self) -> Iterator[Anomaly]:
        for number, transaction in enumerate(self.history):
            appended: defaultdict[int, list[int]] = defaultdict(list)
            for statement, operation in enumerate(transaction.operations):
                if isinstance(operation, Append):
                    appended[operation.key].append(operation.value)
                    continue
                for key, values in operation.lists.items():
                    own = [] if operation.is_of_view else appended[key]
                    seen = values[: len(values) - len(own)]
                    if seen + own != values:
                        yield Anomaly("own append not read", (key, transaction))
                    else:
                        yield from self.check_read(self.snapshot(number, statement), key, seen)

    def check_read(self, snapshot: Event, key: int, seen: list[int]) -> Iterator[Anomaly]:
        final = self.final[key]
        if seen != final[: len(seen)]:
            is_dirty = any((key, value) in self.writers and value not in final for value in seen)
            name = "G1a: aborted read" if is_dirty else "incompatible order"
            yield Anomaly(name, (key, seen, final))
            return
        last_writer = self.writers[key, seen[-1]] if seen else None
        next_writer = self.writers[key, final[len(seen)]] if seen != final else None
        if last_writer is not None and last_writer == next_writer:
            yield Anomaly("G1b: intermediate read", (key, seen, final))
        if last_writer is not None:
            self.depend((last_writer, COMMIT), snapshot, "write-read")
        if next_writer is not None:
            self.depend(snapshot, (next_writer, COMMIT), "read-write")

    def order_writes(self) -> None:
        for key, values in self.final.items():
            for first, second in pairwise(self.writers[key, value] for value in values):
                self.depend((first, COMMIT), (second, COMMIT), "write-write")
                if first != second and self.history[second].is_repeatable:
                    # Of two concurrent writers of a row, only the first commits.
                    self.depend((first, COMMIT), self.snapshot(second, 0), "write-write")

    def order_sessions(self) -> None:
        """A session sees what it has committed, and never reads an earlier state again."""
        latest: dict[object, Event] = {}
        for number, transaction in enumerate(self.history):
            events = [self.snapshot(number, n) for n in range(len(transaction.operations))]
            if transaction.session in latest:
                events.insert(0, latest[transaction.session])
            for first, second in pairwise([*events, (number, COMMIT)]):
                self.depend(first, second, "session")
            is_committed = transaction.outcome == Outcome.COMMITTED
            if is_committed or events:
                latest[transaction.session] = (number, COMMIT) if is_committed else events[-1]

    def check_order(self) -> Iterator[Anomaly]:
        self.order_sessions()
        self.order_writes()
        try:
            TopologicalSorter(self.earlier).prepare()
        except CycleError as error:
            steps = [(a, self.earlier[b][a]) for a, b in pairwise(error.args[1])]
            kinds = {kind for _, kind in steps}
            if "read-write" in kinds:
                name = "G-single: no snapshot"
            else:
                name = "G1c: circular flow" if "write-read" in kinds else "G0: write cycle"
            yield Anomaly(name, [(self.history[event[0]], event, kind) for event, kind in steps])
