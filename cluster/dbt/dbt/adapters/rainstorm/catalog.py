"""Reads what the server has. dbt's cache knows neither dependents nor sinks nor connectors."""

import hashlib
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from enum import StrEnum
from graphlib import TopologicalSorter
from typing import Any, Self

from .connections import RainstormConnectionManager

Row = dict[str, Any]

# A string as SHOW CREATE prints it.
STRING = r"'(?:[^']|'')*'"
# SHOW CREATE prints this in place of a password.
MASK = "******"


def quoted(identifier: str) -> str:
    return '"' + identifier.replace('"', '""') + '"'


def literal(value: object) -> str:
    text = str(value).lower() if isinstance(value, bool) else str(value)
    return "'" + text.replace("'", "''") + "'"


def options_sql(options: Mapping[str, object]) -> str:
    pairs = (f"{literal(key)} = {literal(value)}" for key, value in options.items())
    return f"({', '.join(pairs)})"


def options_of(definition: str) -> dict[str, str]:
    """Returns the options in the output of SHOW CREATE TABLE or SHOW CREATE SOURCE."""
    clause = definition.rpartition("WITH (\n")[2]
    pairs = re.findall(rf"^  ({STRING}) = ({STRING})", clause, re.MULTILINE)
    return {key[1:-1]: value[1:-1].replace("''", "'") for key, value in pairs}


class Kind(StrEnum):
    """The values are the keywords of CREATE and DROP."""

    TABLE = "table"
    VIEW = "view"
    MATERIALIZED_VIEW = "materialized view"
    SINK = "sink"


@dataclass(frozen=True)
class Name:
    """The name of a relation or a sink. It is formatted as SQL."""

    schema: str
    identifier: str

    def __str__(self) -> str:
        return f"{quoted(self.schema)}.{quoted(self.identifier)}"

    @classmethod
    def parse(cls, listed: str) -> Self:
        """Parses a name in a system table, which omits the schema `public`."""
        schema, dot, identifier = listed.partition(".")
        return cls(schema, identifier) if dot else cls("public", listed)

    def with_suffix(self, suffix: str) -> Name:
        """Returns a related name. A long one is shortened, and stays distinct by a hash."""
        stem = self.identifier
        if len(stem) + len(suffix) > 63:
            stem = stem[: 55 - len(suffix)] + hashlib.sha256(stem.encode()).hexdigest()[:8]
        return Name(self.schema, stem + suffix)


@dataclass(frozen=True)
class Entry:
    """A relation or a sink in the catalog."""

    name: Name
    kind: Kind
    # The query of a view.
    query: str | None
    inputs: frozenset[Name]

    @property
    def is_running(self) -> bool:
        return self.kind in (Kind.MATERIALIZED_VIEW, Kind.SINK)


class Catalog:
    """Runs statements in the session of the current thread."""

    def __init__(self, connections: RainstormConnectionManager) -> None:
        self.connections = connections

    def run(self, sql: str) -> list[Row]:
        _, cursor = self.connections.add_query(sql, auto_begin=False)
        if cursor.description is None:
            return []
        names = [column.name for column in cursor.description]
        return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]

    def entries(self) -> dict[Name, Entry]:
        relations = self.run(
            "select schema_name, name, kind, definition, depends_on from rainstorm.relations "
            "where not is_temporary and kind <> 'system view'"
        )
        entries = [
            Entry(
                Name(row["schema_name"], row["name"]),
                Kind(row["kind"]),
                row["definition"],
                frozenset(map(Name.parse, row["depends_on"] or [])),
            )
            for row in relations
        ]
        for row in self.run("show sinks"):
            inputs = frozenset([Name.parse(row["relation"])])
            entries.append(Entry(Name.parse(row["name"]), Kind.SINK, None, inputs))
        return {entry.name: entry for entry in entries}

    def describe(self, name: Name, columns: str) -> Row:
        """Returns columns of `rainstorm.relations` for a relation that exists."""
        (row,) = self.run(
            f"select {columns} from rainstorm.relations where not is_temporary "
            f"and schema_name = {literal(name.schema)} and name = {literal(name.identifier)}"
        )
        return row

    def definition(self, kind: str, name: Name | str) -> str:
        (row,) = self.run(f"show create {kind} {name}")
        return str(next(iter(row.values())))

    def is_stored(self, table: Name | str) -> bool:
        """Returns whether a table was created without a connector, so its files are its own."""
        path = options_of(self.definition(Kind.TABLE, table)).get("path", "")
        return re.fullmatch(r"sdfs:///tables/[^/]*-[0-9a-f]{12}[-0-9]*", path) is not None

    def grants(self, name: Name) -> list[tuple[str, str]]:
        """Returns the grantee and the privilege of each grant on a relation."""
        rows = (row for row in self.run("show grants") if row["kind"] != "schema")
        return [
            (row["grantee"], row["privilege"]) for row in rows if Name.parse(row["name"]) == name
        ]

    @contextmanager
    def settings_of(self, view: Name) -> Iterator[None]:
        """Gives the session the dialect, the time zone and the TTL of a materialized view."""
        rows = self.run("select name, settings from rainstorm.materialized_views")
        (settings,) = (row["settings"] for row in rows if Name.parse(row["name"]) == view)
        own = self.settings()
        try:
            self.reset_settings({"table.sql-dialect": "default"} | settings)
            yield
        finally:
            self.reset_settings(own)

    def settings(self) -> dict[str, str | None]:
        rows = self.run('select "key", "value" from rainstorm.settings')
        return {row["key"]: row["value"] for row in rows}

    def reset_settings(self, wanted: Mapping[str, str | None]) -> None:
        """Gives the session these settings, and otherwise those that it began with."""
        self.run("reset all")
        initial = self.settings()
        for key, value in wanted.items():
            if value is not None and value != initial.get(key):
                self.run(f"set {literal(key)} = {literal(value)}")

    def drop(self, kind: Kind, name: Name | str) -> None:
        """Drops an object with its files. The server refuses if it has dependents."""
        purge = " purge" if kind is Kind.TABLE and self.is_stored(name) else ""
        self.run(f"drop {kind} {name}{purge}")

    def allow_removals(self, table: Name) -> None:
        """Makes the removal of rows an ordinary change, also for a table without a key.

        Until such a table has had a DELETE, removing rows rebuilds its materialized views.
        """
        self.run(f"delete from {table} where false")


def dependents(entries: Mapping[Name, Entry], *names: Name) -> list[Entry]:
    """Returns what reads these relations directly or through plain views, inputs first."""
    found: dict[Name, Entry] = {}
    pending = list(names)
    while pending:
        name = pending.pop()
        for entry in entries.values():
            if name in entry.inputs and entry.name not in found:
                found[entry.name] = entry
                if entry.kind is Kind.VIEW:
                    pending.append(entry.name)
    order = TopologicalSorter({entry.name: entry.inputs for entry in entries.values()})
    return [found[name] for name in order.static_order() if name in found] if found else []


def has_running_dependents(entries: Mapping[Name, Entry], name: Name) -> bool:
    return any(entry.is_running for entry in dependents(entries, name))
