"""The dbt adapter for Rainstorm. It extends dbt-postgres, and replaces relations in place.

connections      the profile, and sessions in autocommit
relation         the names of relations
catalog          what the server has: relations, their dependents and their definitions
publish          puts a relation that was built under another name in its place
external_tables  brings a table with a connector in line with its model
sources          does the same for a shared source
indexes          does the same for indexes
impl             offers these to the macros in dbt/include/rainstorm
"""

from pathlib import Path

from dbt.adapters.base import AdapterPlugin

from .connections import RainstormCredentials
from .impl import RainstormAdapter

Plugin = AdapterPlugin(
    adapter=RainstormAdapter,
    credentials=RainstormCredentials,
    include_path=str(Path(__file__).parents[2] / "include" / "rainstorm"),
    dependencies=["postgres"],
)
