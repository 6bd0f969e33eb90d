"""The adapter: what the macros call, and what differs from dbt-postgres."""

import threading
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import ClassVar

import agate
from dbt.adapters.base import ConstraintSupport, available
from dbt.adapters.postgres.impl import PostgresAdapter, PostgresConfig
from dbt_common.contracts.constraints import ConstraintType
from dbt_common.contracts.metadata import CatalogTable, ColumnMetadata, StatsItem, TableMetadata

from . import external_tables, indexes, publish, sources
from .catalog import Catalog, Kind, Name, options_sql, quoted
from .connections import RainstormConnectionManager, logger
from .relation import RainstormRelation

Options = Mapping[str, object]

# The rows of a seed that one INSERT has.
SEED_BATCH_ROWS = 1000
# Two models may have a dependent in common, so only one is swapped at a time.
SWAPPING = threading.Lock()


@dataclass
class RainstormConfig(PostgresConfig):
    freshness_interval: str | None = None
    keep_state: bool | None = None
    parallelism: int | None = None
    options: dict[str, object] | None = None
    primary_key: str | list[str] | None = None
    tables: list[str] | None = None


def name_of(relation: RainstormRelation) -> Name:
    """Returns the name in the catalog, which is in lower case unless it is quoted."""
    schema, identifier, quotes = relation.schema, relation.identifier, relation.quote_policy
    return Name(
        schema if quotes.schema else schema.lower(),
        identifier if quotes.identifier else identifier.lower(),
    )


def kind_of(relation: RainstormRelation) -> Kind:
    return Kind(relation.type.replace("_", " "))


class RainstormAdapter(PostgresAdapter):
    Relation = RainstormRelation
    ConnectionManager = RainstormConnectionManager
    AdapterSpecificConfigs = RainstormConfig

    CONSTRAINT_SUPPORT: ClassVar = PostgresAdapter.CONSTRAINT_SUPPORT | {
        ConstraintType.unique: ConstraintSupport.NOT_SUPPORTED,
        ConstraintType.foreign_key: ConstraintSupport.NOT_SUPPORTED,
    }

    @property
    def _catalog(self) -> Catalog:
        return Catalog(self.connections)

    def valid_incremental_strategies(self) -> list[str]:
        return ["append", "delete+insert"]

    def _link_cached_relations(self, manifest: object) -> None:
        """Does nothing. The links tell the cache what a CASCADE drops, and there is none."""

    def post_model_hook(self, config: Options, context: object) -> None:
        """Drops the temporary tables of a model, because its session may serve further ones."""
        if config.get("materialized") in ("incremental", "snapshot"):
            self.connections.end_transaction("rollback")
            query = "select name from rainstorm.relations where is_temporary and kind = 'table'"
            for row in self._catalog.run(query):
                self._catalog.drop(Kind.TABLE, quoted(row["name"]))

    def get_catalog_for_single_relation(self, relation: RainstormRelation) -> CatalogTable | None:
        arguments = {"information_schema": relation.information_schema(), "relations": [relation]}
        rows = self.execute_macro("get_catalog_relations", kwargs=arguments).rows
        if not rows:
            return None
        keys = ("type", "schema", "name", "database", "comment", "owner")
        metadata = TableMetadata(**{key: rows[0][f"table_{key}"] for key in keys})
        columns = {
            row["column_name"]: ColumnMetadata(
                row["column_type"],
                int(row["column_index"]),
                row["column_name"],
                row["column_comment"],
            )
            for row in rows
        }
        description = "Indicates whether there are statistics for this table"
        stats = {"has_stats": StatsItem("has_stats", "Has Stats?", False, False, description)}
        return CatalogTable(metadata, columns, stats)

    @available
    def relation_to_build(self, target: RainstormRelation) -> RainstormRelation:
        """Returns the relation to create. Unless it is the target, `publish` must follow."""
        name = publish.prepare(self._catalog, kind_of(target), name_of(target))
        if name == name_of(target):
            return target
        staged: RainstormRelation = target.incorporate(path={"identifier": name.identifier})
        return staged

    @available
    def publish(self, staged: RainstormRelation, target: RainstormRelation) -> None:
        """Puts a staged relation in the place of the target, or else drops it."""
        try:
            self._publish(name_of(staged), target)
        except Exception:
            if name_of(staged) in self._catalog.entries():
                self._catalog.drop(kind_of(staged), name_of(staged))
            raise

    def _publish(self, staged: Name, target: RainstormRelation) -> None:
        catalog, kind, name = self._catalog, kind_of(target), name_of(target)
        entries = catalog.entries()
        old = entries.get(name)
        if old and publish.update_in_place(catalog, entries[staged], old):
            catalog.drop(kind, staged)
            return
        if kind is Kind.TABLE:
            catalog.allow_removals(staged)
        if old and old.kind is not Kind.SINK:
            self._swap(staged, target)
            return
        if old:
            catalog.drop(Kind.SINK, name)
        catalog.run(publish.rename_sql(kind, staged, name))

    def _swap(self, staged: Name, target: RainstormRelation) -> None:
        with SWAPPING:
            dropped = publish.Swap(self._catalog, staged, name_of(target)).run()
        # The cache would keep the old type.
        self.cache_dropped(target)
        self.cache_added(target)
        for view in dropped:
            logger.warning(f"the view {view} does not fit the new {target}, and has been dropped")
            self.cache_dropped(
                self.Relation.create(target.database, view.schema, view.identifier, type="view")
            )

    @available
    def is_stored(self, relation: RainstormRelation) -> bool:
        """Returns whether a relation exists, and is a table without a connector."""
        if relation.schema is None:
            # It is one of dbt's temporary tables.
            return True
        entry = self._catalog.entries().get(name_of(relation))
        return (
            entry is not None and entry.kind is Kind.TABLE and self._catalog.is_stored(entry.name)
        )

    @available
    def allow_removals(self, table: RainstormRelation) -> None:
        self._catalog.allow_removals(name_of(table))

    @available
    def insert_rows(self, table: RainstormRelation, rows: agate.Table) -> None:
        row_sql = f"({', '.join(['%s'] * len(rows.columns))})"
        for start in range(0, len(rows), SEED_BATCH_ROWS):
            batch = rows.rows[start : start + SEED_BATCH_ROWS]
            values = ", ".join([row_sql] * len(batch))
            bindings = [value for row in batch for value in row]
            self.add_query(f"insert into {table} values {values}", False, bindings, True)

    @available
    def grants_on(self, relation: RainstormRelation) -> list[tuple[str, str]]:
        return self._catalog.grants(name_of(relation))

    @available
    def create_indexes(self, relation: RainstormRelation, configs: Sequence[object]) -> None:
        indexes.create(self._catalog, name_of(relation), list(map(self.parse_index, configs)))

    @available
    def drop_other_indexes(self, relation: RainstormRelation, configs: Sequence[object]) -> None:
        indexes.drop_others(self._catalog, name_of(relation), list(map(self.parse_index, configs)))

    @available
    def options_sql(self, options: Options) -> str:
        return options_sql(options)

    @available
    def external_table_statements(
        self, table: RainstormRelation, columns: str, options: Options
    ) -> list[str]:
        return external_tables.statements(self._catalog, name_of(table), columns, options)

    @available
    def source_statements(
        self, source: RainstormRelation, options: Options, tables: Sequence[str] | None
    ) -> list[str]:
        return sources.statements(self._catalog, source.source_schema, options, tables)
