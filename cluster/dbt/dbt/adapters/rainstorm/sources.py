"""Brings a shared source in line with its model, without copying a table again."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Self

from dbt_common.exceptions import DbtConfigError, DbtRuntimeError

from .catalog import MASK, Catalog, Name, literal, options_of, options_sql, quoted


@dataclass(frozen=True)
class Mirror:
    """An element of the config `tables`."""

    schema: str | None
    table: str
    alias: str

    @classmethod
    def parse(cls, text: str) -> Self:
        match = re.fullmatch(r"(?:([^.\s]+)\.)?([^.\s]+)(?:\s+as\s+(\S+))?", text.strip(), re.I)
        if not match:
            raise DbtConfigError(
                f"'{text}' in `tables` is not of the form [schema.]table [as name]"
            )
        return cls(match[1], match[2], match[3] or match[2])

    def __str__(self) -> str:
        schema = f"{quoted(self.schema)}." if self.schema else ""
        return f"{schema}{quoted(self.table)} as {quoted(self.alias)}"

    def is_of(self, upstream: str) -> bool:
        """Returns whether it names a table that SHOW SOURCES lists as `schema.table`."""
        schema, _, table = upstream.partition(".")
        is_in_schema = self.schema is None or schema in (self.schema, self.schema.lower())
        return is_in_schema and table in (self.table, self.table.lower())


def statements(
    catalog: Catalog, source: str, options: Mapping[str, object], tables: Sequence[str] | None
) -> list[str]:
    """Returns the statements that give a source these options and tables, or else all tables."""
    wanted = None if tables is None else [Mirror.parse(table) for table in tables]
    rows = [row for row in catalog.run("show sources") if row["source"] == source]
    if not rows:
        selection = "all tables" if wanted is None else tables_sql(wanted)
        return [f"create source {quoted(source)} with {options_sql(options)} for {selection}"]
    mirrored = {Name.parse(it["table"]).identifier: it["upstream"] for it in rows if it["table"]}
    changes = option_changes(catalog, source, options)
    changes += ["add all tables"] if wanted is None else table_changes(mirrored, wanted)
    return [f"alter source {quoted(source)} {change}" for change in changes]


def tables_sql(tables: Sequence[object]) -> str:
    return f"tables ({', '.join(map(str, tables))})"


def option_changes(catalog: Catalog, source: str, options: Mapping[str, object]) -> list[str]:
    old = options_of(catalog.definition("source", quoted(source)))
    for key in old.keys() - options.keys():
        raise DbtRuntimeError(
            f"the option '{key}' cannot be removed from the source {quoted(source)}. "
            "Give it its default value, or drop the source."
        )
    changed = {
        key: value
        for key, value in options.items()
        if key not in old or MASK in old[key] or literal(old[key]) != literal(value)
    }
    return [f"set {options_sql(changed)}"] if changed else []


def table_changes(mirrored: Mapping[str, str], wanted: Sequence[Mirror]) -> list[str]:
    kept = [it for it in wanted if it.alias in mirrored and it.is_of(mirrored[it.alias])]
    removed = [quoted(name) for name in mirrored if all(it.alias != name for it in kept)]
    added = [table for table in wanted if table not in kept]
    changes: list[tuple[str, Sequence[object]]] = [("drop", removed), ("add", added)]
    return [f"{verb} {tables_sql(tables)}" for verb, tables in changes if tables]
