"""Brings a table with a connector in line with its model, also while views read it."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

from dbt_common.exceptions import DbtRuntimeError

from .catalog import (
    MASK,
    STRING,
    Catalog,
    Kind,
    Name,
    has_running_dependents,
    literal,
    options_of,
    options_sql,
)
from .publish import STAGED


@dataclass(frozen=True)
class Definition:
    """The parts of the output of SHOW CREATE TABLE, without comments."""

    # The SQL of each column, by its quoted name.
    columns: dict[str, str]
    # The watermark and the key.
    clauses: list[str]
    options: dict[str, str]

    @classmethod
    def parse(cls, definition: str) -> Self:
        text = re.sub(rf"{STRING}|\sCOMMENT {STRING}", keep_string, definition)
        elements = text.partition("(\n  ")[2].partition("\n)")[0].split(",\n  ")
        named = [(re.match("`(?:[^`]|``)*`", element), element) for element in elements]
        columns = {name[0]: element for name, element in named if name}
        return cls(columns, [it for name, it in named if not name], options_of(definition))


def keep_string(match: re.Match[str]) -> str:
    return match[0] if match[0].startswith("'") else ""


def create_sql(table: Name, columns: str, options: Mapping[str, object]) -> str:
    return f"create or replace table {table} (\n{columns}\n) with {options_sql(options)}"


def statements(
    catalog: Catalog, table: Name, columns: str, options: Mapping[str, object]
) -> list[str]:
    """Returns the statements that give a table these columns and options."""
    entries, create = catalog.entries(), create_sql(table, columns, options)
    if table not in entries:
        return [create]
    if entries[table].kind is not Kind.TABLE or catalog.is_stored(table):
        raise DbtRuntimeError(
            f"{table} is a {entries[table].kind} without a connector. Drop it, and run dbt again."
        )
    if not has_running_dependents(entries, table):
        return [create]
    # The server prints both definitions, so that their spelling does not matter.
    probe = table.with_suffix(STAGED)
    catalog.run(create_sql(probe, columns, options))
    try:
        new = Definition.parse(catalog.definition(Kind.TABLE, probe))
    finally:
        catalog.run(f"drop table {probe}")
    old = Definition.parse(catalog.definition(Kind.TABLE, table))
    kept = [column for name, column in old.columns.items() if name in new.columns]
    if old.clauses != new.clauses or kept != list(new.columns.values())[: len(kept)]:
        # The server refuses this, and names the view that prevents it.
        return [create]
    return [f"alter table {table} {change}" for change in alterations(old, new, options)]


def alterations(old: Definition, new: Definition, options: Mapping[str, object]) -> list[str]:
    changed = {
        key: value
        for key, value in options.items()
        if old.options.get(key) != new.options.get(key) or MASK in old.options.get(key, "")
    }
    # ALTER TABLE … ADD maintains `added-columns`.
    removed = [key for key in old.options if key not in new.options and key != "added-columns"]
    return [
        *([f"set {options_sql(changed)}"] if changed else []),
        *([f"reset ({', '.join(map(literal, removed))})"] if removed else []),
        *(f"add {column}" for name, column in new.columns.items() if name not in old.columns),
        *(f"drop column {name}" for name in old.columns if name not in new.columns),
    ]
