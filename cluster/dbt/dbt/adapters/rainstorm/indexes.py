"""Keeps the indexes of the config `indexes`. A relation outlives a run, and so do its indexes."""

import hashlib
from collections.abc import Sequence

from dbt.adapters.postgres.impl import PostgresIndexConfig

from .catalog import Catalog, Name

# Other indexes are not dbt's, and stay.
PREFIX = "dbt_index_"


def name_of(relation: Name, index: PostgresIndexConfig) -> str:
    identity = repr((relation.identifier, index.columns, index.unique))
    return PREFIX + hashlib.sha256(identity.encode()).hexdigest()[:16]


def create(catalog: Catalog, relation: Name, indexes: Sequence[PostgresIndexConfig]) -> None:
    for index in indexes:
        kind = "unique index" if index.unique else "index"
        name, columns = name_of(relation, index), ", ".join(index.columns)
        catalog.run(f"create {kind} if not exists {name} on {relation} ({columns})")


def drop_others(catalog: Catalog, relation: Name, indexes: Sequence[PostgresIndexConfig]) -> None:
    wanted = {name_of(relation, index) for index in indexes}
    for row in catalog.run(f"show indexes from {relation}"):
        if row["name"].startswith(PREFIX) and row["name"] not in wanted:
            catalog.run(f"drop index {Name(relation.schema, row['name'])}")
