"""Runs each query on the engines in turns, and once more to check the results."""

from pathlib import Path
from typing import TextIO

from . import agreement
from .engines import duckdb
from .engines.flink import Flink
from .engines.rainstorm import Runner
from .events import Events
from .process import UnfinishedError, Usage
from .queries import BLACKHOLE, CLOCK_QUERY, PRINT, Query
from .results import Call, Checksum, Timing


class Comparison:
    def __init__(self, rainstorm: Runner, call: Call) -> None:
        self.rainstorm, self.call = rainstorm, call
        self.options = options = rainstorm.options
        self.flink = Flink(options)
        self.events = self.check_events = Events(options.events, rainstorm)
        if options.check_events != options.events:
            self.check_events = Events(options.check_events, rainstorm)

    def run(
        self, engine: str, name: str, events: Events, directory: Path, copy: TextIO | None = None
    ) -> Usage:
        """With `copy`, a streaming engine prints its changes there instead of discarding them."""
        if engine == "duckdb":
            statement = duckdb.timed_statement(name)
            return duckdb.run(self.options, duckdb.definitions(events), statement, directory)
        sink = PRINT if copy else BLACKHOLE
        if engine == "flink":
            return self.flink.run(Query.nexmark(name).with_sink(sink), events, directory, copy)
        return self.rainstorm.run(events.query(name, "parquet").with_sink(sink), directory, copy)

    def time(self, name: str) -> dict[str, Timing]:
        """An engine that does not finish a run gets no further turn."""
        timings = {engine: Timing(self.call) for engine in self.options.engines_for(name)}
        for turn in range(self.options.runs):
            for engine, timing in timings.items():
                if timing.error or (engine == "flink" and turn >= self.options.flink_runs):
                    continue
                try:
                    with self.options.new_directory() as directory:
                        timing.runs.append(self.run(engine, name, self.events, directory))
                except UnfinishedError as error:
                    timing.error = str(error)
        return timings

    def check(self, name: str) -> dict[str, Checksum]:
        count = self.check_events.count
        checksums = {}
        for engine in self.options.engines_for(name):
            try:
                checksums[engine] = Checksum(self.call, count, *self.sums(engine, name))
            except UnfinishedError as error:
                checksums[engine] = Checksum(self.call, count, error=str(error))
        return checksums

    def sums(self, engine: str, name: str) -> tuple[int, int, int]:
        query, events = Query.nexmark(name), self.check_events
        if engine == "duckdb":
            return agreement.sums(query, events, None)
        if engine == "flink" and name == CLOCK_QUERY:
            raise UnfinishedError("it drops the window that is open when the input ends")
        with self.options.new_directory() as directory:
            with (directory / agreement.CHANGES).open("w") as changes:
                self.run(engine, name, events, directory, changes)
            return agreement.sums(query, events, directory)
