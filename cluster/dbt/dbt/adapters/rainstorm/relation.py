"""The name of a table or view, as models and macros see it."""

from dataclasses import dataclass, field
from typing import Self

from dbt.adapters.base.relation import InformationSchema
from dbt.adapters.contracts.relation import Policy
from dbt.adapters.postgres.relation import PostgresRelation


@dataclass(frozen=True, eq=False, repr=False)
class RainstormRelation(PostgresRelation):
    # There is only one database.
    include_policy: Policy = field(default_factory=lambda: Policy(database=False))

    def information_schema(self, view_name: str | None = None) -> InformationSchema:
        """Omits the database. With it, the name means the schema without PostgreSQL's columns."""
        return super().information_schema(view_name).include(database=False)

    @property
    def source_schema(self) -> str:
        """The schema of a source model. Each target has its own, as with a custom schema."""
        return f"{self.schema}_{self.identifier}"

    def mirror(self, table: str) -> Self:
        """Returns a table of a source model: `ref('shop').mirror('orders')`."""
        path = {"schema": self.source_schema, "identifier": table}
        mirror: Self = self.incorporate(path=path, type="table")
        return mirror
