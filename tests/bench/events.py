"""The input files, which are written when an engine first needs them.

They are synced at once, so that the kernel does not write them during a timed run.
"""

import os
import tempfile
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Literal

from .engines.rainstorm import Runner
from .queries import Query, example, generator
from .row_files import write_row_files

SIDE_ROWS = 10_000


@dataclass
class Events:
    """The same events in each format."""

    count: int
    writer: Runner

    @cached_property
    def directory(self) -> Path:
        return Path(tempfile.mkdtemp(prefix="events-", dir=self.writer.options.scratch))

    @cached_property
    def parquet(self) -> Path:
        return self.write("parquet")

    @cached_property
    def json(self) -> Path:
        return self.write("json")

    @cached_property
    def rows(self) -> Path:
        """A directory for each type of event, in the binary format that Flink reads."""
        write_row_files(self.parquet, self.directory / "rows")
        os.sync()
        return self.directory / "rows"

    @cached_property
    def side(self) -> Path:
        """The table that q13 looks up, as CSV without a header."""
        path = self.directory / "side.csv"
        path.write_text("".join(f"{key},value {key}\n" for key in range(SIDE_ROWS)))
        return path

    def query(self, name: str, source: Literal["generator", "parquet", "json"]) -> Query:
        """Returns a query for Rainstorm, with the definitions of its input."""
        if source == "generator":
            views = generator(self.count)
        else:
            views = example("source_parquet").replace("'parquet'", f"'{source}'")
            views = views.replace("${INPUT}", str(self.json if source == "json" else self.parquet))
        return Query.parse(name, views + example(name).replace("${SIDE}", str(self.side)))

    def write(self, format_name: str) -> Path:
        """Without checkpoints and compaction, the files do not depend on the machine's speed."""
        path = self.directory / format_name
        options = f"'{format_name}', 'auto-compaction' = 'false'"
        sink = example("write_parquet").replace("'parquet'", options)
        script = generator(self.count) + sink.replace("${OUTPUT}", str(path))
        self.writer.but(checkpoint_interval="0").time(Query.parse("write", script))
        os.sync()
        return path
