"""Puts a *staged* relation, which was built under another name, in the place of its target.

If the target can take the staged rows, it stays. Otherwise the two are *swapped*, and the
dependents of the old relation are moved to the new one. Nothing is dropped with CASCADE.
"""

import re
from contextlib import ExitStack

from dbt_common.exceptions import DbtDatabaseError, DbtRuntimeError

from .catalog import Catalog, Entry, Kind, Name, dependents, has_running_dependents, quoted
from .connections import logger

STAGED = "__dbt_tmp"
BACKUP = "__dbt_backup"


def prepare(catalog: Catalog, kind: Kind, target: Name) -> Name:
    """Returns the name under which to build a relation: its own, if the server can replace it."""
    entries, staged = catalog.entries(), target.with_suffix(STAGED)
    if staged in entries:
        catalog.drop(entries[staged].kind, staged)
    existing = entries.get(target)
    if kind is Kind.TABLE or (existing and existing.kind is not kind):
        return staged
    return staged if kind is Kind.VIEW and has_running_dependents(entries, target) else target


def update_in_place(catalog: Catalog, staged: Entry, target: Entry) -> bool:
    """Gives the target the contents of a staged relation, and returns whether that was possible."""
    if staged.kind is not target.kind:
        return False
    if target.kind is not Kind.TABLE:
        return staged.query == target.query
    if not (catalog.is_stored(staged.name) and catalog.is_stored(target.name)):
        return False
    if shape(catalog, staged.name) != shape(catalog, target.name):
        return False
    catalog.allow_removals(target.name)
    catalog.run(f"insert overwrite {target.name} select * from {staged.name}")
    return True


def shape(catalog: Catalog, table: Name) -> object:
    """Returns the columns and constraints of a table, without comments and names of checks."""
    row = catalog.describe(table, "columns, column_types, primary_key, checks")
    columns = [(column["name"], column["is_nullable"]) for column in row["columns"]]
    checks = sorted(check["definition"] for check in row["checks"] or [])
    return columns, row["column_types"], row["primary_key"], checks


class Swap:
    """Replaces a relation with another. If a running dependent cannot follow, it is undone.

    The server writes a new name into the dependents of a renamed relation. So once the old relation
    has its backup name, running the earlier statement of a dependent again moves it to the new one.
    """

    def __init__(self, catalog: Catalog, staged: Name, target: Name) -> None:
        self.catalog = catalog
        self.entries = catalog.entries()
        self.staged, self.target = self.entries[staged], self.entries[target]
        self.dependents = dependents(self.entries, target)
        views = [entry for entry in self.dependents if entry.kind is Kind.VIEW]
        # The server replaces no plain view below a materialized one, so these are swapped too.
        self.swapped = [view for view in views if has_running_dependents(self.entries, view.name)]
        self.idle = [view for view in views if view not in self.swapped]

    def run(self) -> list[Name]:
        """Returns the plain views that were dropped because they do not fit the new relation."""
        self.refuse_sinks()
        self.drop_backups()
        statements = {entry.name: self.statement(entry) for entry in self.dependents}
        with ExitStack() as undo:
            rename = rename_sql(self.staged.kind, self.staged.name, self.target.name)
            self.exchange(self.target, self.staged.kind, rename, undo)
            for view in self.swapped:
                self.exchange(view, Kind.VIEW, statements[view.name], undo)
            for view in self.dependents:
                if view.kind is Kind.MATERIALIZED_VIEW:
                    self.move(view, statements[view.name], undo)
            undo.pop_all()
        for view in self.idle:
            try:
                self.catalog.run(statements[view.name])
            except DbtDatabaseError as error:
                logger.debug(f"{view.name} does not fit the new {self.target.name}: {error}")
        return self.drop_backups()

    def refuse_sinks(self) -> None:
        for sink in self.dependents:
            if sink.kind is Kind.SINK:
                raise DbtRuntimeError(
                    f"cannot replace {self.target.name}: the sink {sink.name} would have to start "
                    "again. Drop the sink, or let it read a materialized view, which can change."
                )

    def statement(self, view: Entry) -> str:
        """Returns a statement that defines a view as it is now."""
        if view.kind is Kind.VIEW:
            definition = self.catalog.definition(view.kind, view.name)
            return re.sub("^CREATE", "CREATE OR REPLACE", definition)
        query = self.catalog.describe(view.name, "definition")["definition"]
        return (
            f"create or replace materialized view {view.name}{self.aliases(view, query)} as {query}"
        )

    def aliases(self, view: Entry, query: str) -> str:
        """Returns the column list of a materialized view, if it renames its query's columns."""
        names = [it["name"] for it in self.catalog.describe(view.name, "columns")["columns"]]
        with self.catalog.settings_of(view.name):
            self.catalog.run(f"create or replace temporary view dbt_query as {query}")
        own = [row["name"] for row in self.catalog.run("describe dbt_query")]
        self.catalog.run("drop temporary view dbt_query")
        return "" if set(names) <= set(own) else f" ({', '.join(map(quoted, names))})"

    def exchange(self, old: Entry, kind: Kind, create: str, undo: ExitStack) -> None:
        """Renames a relation to its backup, and creates its successor with the same grants."""
        backup, grants = old.name.with_suffix(BACKUP), self.catalog.grants(old.name)
        self.catalog.run(rename_sql(old.kind, old.name, backup))
        undo.callback(self.catalog.run, rename_sql(old.kind, backup, old.name))
        try:
            self.catalog.run(create)
        except DbtDatabaseError as error:
            raise self.refusal(old, error) from error
        undo.callback(self.catalog.drop, kind, old.name)
        for grantee, privilege in grants:
            receiver = "public" if grantee == "public" else quoted(grantee)
            self.catalog.run(f"grant {privilege} on {old.name} to {receiver}")

    def move(self, view: Entry, statement: str, undo: ExitStack) -> None:
        """Makes a materialized view read the new relations."""
        on_backups = self.statement(view)
        try:
            self.replace(view, statement)
        except DbtDatabaseError as error:
            raise self.refusal(view, error) from error
        undo.callback(self.replace, view, on_backups)

    def replace(self, view: Entry, statement: str) -> None:
        with self.catalog.settings_of(view.name):
            self.catalog.run(statement)

    def refusal(self, entry: Entry, error: Exception) -> DbtRuntimeError:
        return DbtRuntimeError(
            f"cannot replace {self.target.name}, because the {entry.kind} {entry.name} cannot "
            f"follow. Change or drop that {entry.kind} first.\n{getattr(error, 'msg', error)}"
        )

    def drop_backups(self) -> list[Name]:
        """Drops the old relations and the plain views that still read them, and returns those."""
        entries = self.catalog.entries()
        names = [entry.name.with_suffix(BACKUP) for entry in [self.target, *self.swapped]]
        names = [name for name in names if name in entries]
        readers = dependents(entries, *names)
        for reader in readers:
            if reader.is_running:
                raise DbtRuntimeError(
                    f"the {reader.kind} {reader.name} still reads {names[0]}, which an interrupted "
                    "run has left. Replace or drop it, and run this model again."
                )
        order = dict.fromkeys([*reversed([it.name for it in readers]), *reversed(names)])
        for name in order:
            self.catalog.drop(entries[name].kind, name)
        return [name for name in order if name not in names]


def rename_sql(kind: Kind, old: Name, new: Name) -> str:
    return f"alter {kind} {old} rename to {quoted(new.identifier)}"
