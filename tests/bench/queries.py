"""The SQL of sql-examples/nexmark, taken apart so that each engine can adapt it."""

import re
from dataclasses import dataclass, replace
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
NAMES = [f"q{number}" for number in range(24)]
# DuckDB has no patterns, so these run only if they are named.
PATTERN_NAMES = [f"cep{number}" for number in range(4)]
BLACKHOLE = "'connector' = 'blackhole'"
PRINT = "'connector' = 'print'"
# The only query that writes files, and the only one whose windows follow the clock.
FILE_QUERY, CLOCK_QUERY = "q10", "q12"


def example(name: str) -> str:
    """Returns a file of sql-examples/nexmark without its comments."""
    return re.sub(r"--.*\n", "", (ROOT / "sql-examples" / "nexmark" / f"{name}.sql").read_text())


def generator(events: int) -> str:
    """Returns the definitions of the views person, auction and bid over generated events."""
    return example("source").replace("${EVENTS}", str(events))


@dataclass(frozen=True)
class Query:
    """Definitions, which are not timed, and a SELECT whose rows go to the table `sink`."""

    name: str
    definitions: str
    sink: str
    select: str

    @classmethod
    def parse(cls, name: str, script: str) -> Query:
        """Splits a script that ends with its only INSERT."""
        definitions, sink, select = re.split(r"INSERT INTO (\w+)", script)
        return cls(name, definitions, sink, select.strip().removesuffix(";"))

    @classmethod
    def nexmark(cls, name: str) -> Query:
        """Returns a query without the definitions of its input."""
        return cls.parse(name, example(name))

    def with_sink(self, options: str) -> Query:
        """Returns the query with other options in place of the blackhole connector."""
        return replace(self, definitions=self.definitions.replace(BLACKHOLE, options))

    @property
    def insert(self) -> str:
        return f"INSERT INTO {self.sink} {self.select};"

    @property
    def columns(self) -> dict[str, str]:
        """The names and types of the sink's columns."""
        return dict(re.findall(r"^\s*(\w+) (BIGINT|DOUBLE|VARCHAR|\w+\(.*\))", self.schema, re.M))

    @property
    def key(self) -> list[str]:
        """The sink's primary key, which is empty if it has none."""
        found = re.search(r"PRIMARY KEY \((.*?)\)", self.schema)
        return found[1].split(", ") if found else []

    @property
    def schema(self) -> str:
        after_name = self.definitions.partition(f"CREATE TABLE {self.sink} (")[2]
        return after_name.partition("WITH (")[0].replace("`", "")
