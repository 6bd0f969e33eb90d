"""The SQL of tests/tpch, the generated data, and the statements that load and refresh it."""

import itertools
import math
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from decimal import Decimal
from pathlib import Path
from typing import Any

from .process import UnfinishedError
from .queries import ROOT

DIRECTORY = ROOT / "tests" / "tpch"
SCHEMA = (DIRECTORY / "tables.sql").read_text()
TABLES: list[str] = re.findall(r"CREATE TABLE (\w+)", SCHEMA)
# The tables that a refresh changes, and their columns with the key of an order.
ORDER_KEYS = {"orders": "o_orderkey", "lineitem": "l_orderkey"}
# A refresh inserts one slice of the orders, and deletes another.
SLICES = 1000

Row = tuple[Any, ...]


def query(name: str, scale: float) -> str:
    pattern = rf"^-- {name}:.*?^((?:SELECT|WITH) .*?);$"
    (select,) = re.findall(pattern, (DIRECTORY / "queries.sql").read_text(), re.M | re.S)
    return str(select).replace("${FRACTION}", f"{0.0001 / scale:.10f}".rstrip("0"))


def generate(scale: float, directory: Path) -> None:
    """Writes TABLE.parquet for each table."""
    command: list[str | Path] = [Path(sys.executable).with_name("tpchgen-cli"), "parquet"]
    command += ["--quiet", "--scale-factor", str(scale), "--output-dir", directory]
    if subprocess.run(command, check=False).returncode != 0:
        raise UnfinishedError("tpchgen-cli has failed")


class Writes:
    """Statements that copy rows from TABLE_file to TABLE, in either engine.

    The generator has no refresh data, so the load leaves out `absent` slices of the orders. Each
    refresh inserts the first absent slice, and deletes the slice after the last. As in the
    specification, the deleted orders are therefore consecutive, and the tables keep their size.
    """

    def __init__(self, slices: Sequence[tuple[int, int]], absent: int) -> None:
        """Takes the first and the last key of each slice."""
        self.last_absent_key = slices[absent - 1][1]
        self.inserted = itertools.cycle(slices)
        self.deleted = itertools.islice(itertools.cycle(slices), absent, None)

    def load(self) -> Iterator[str]:
        for table in TABLES:
            key = ORDER_KEYS.get(table)
            condition = f" WHERE {key} > {self.last_absent_key}" if key else ""
            yield f"INSERT INTO {table} SELECT * FROM {table}_file{condition}"

    def next_refresh(self) -> list[str]:
        """Returns the refresh functions RF1 and RF2."""
        new, old = ("BETWEEN {} AND {}".format(*next(it)) for it in (self.inserted, self.deleted))
        inserts = [
            f"INSERT INTO {table} SELECT * FROM {table}_file WHERE {key} {new}"
            for table, key in ORDER_KEYS.items()
        ]
        deletes = [f"DELETE FROM {table} WHERE {key} {old}" for table, key in ORDER_KEYS.items()]
        return inserts + deletes


def is_equal(ours: object, theirs: object) -> bool:
    """DuckDB divides in floating point. A decimal quotient may differ in its last digit."""
    if isinstance(theirs, float) and isinstance(ours, Decimal | float):
        last_digit = 10.0 ** int(ours.as_tuple().exponent) if isinstance(ours, Decimal) else 0
        return math.isclose(ours, theirs, rel_tol=1e-12, abs_tol=min(last_digit, 1e-4))
    return ours == theirs


def difference(ours: Sequence[Row], theirs: Sequence[Row]) -> str:
    """Describes the first difference from DuckDB's rows, in any order, or returns ""."""
    if len(ours) != len(theirs):
        return f"{len(ours):,} rows, but DuckDB has {len(theirs):,}"

    def nulls_first(row: Row) -> list[tuple[bool, object]]:
        return [(value is not None, value) for value in row]

    for our, their in zip(*(sorted(it, key=nulls_first) for it in (ours, theirs)), strict=True):
        if len(our) != len(their) or not all(map(is_equal, our, their, strict=True)):
            return f"({', '.join(map(str, our))}), but DuckDB has ({', '.join(map(str, their))})"
    return ""
