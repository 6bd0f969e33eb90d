"""A generated expression has PostgreSQL's value and type, is refused, or has a listed difference.

`EXPRESSIONS` sets their number, and `FIRST_EXPRESSION` the seed of the first. `STATEMENTS` sets the
number of statements that have such an expression in another clause.
"""

import os
from collections import Counter
from pathlib import Path

import psycopg
import pytest
from clauses import OTHER_VALUE, Clauses, Leaves
from database import Database
from expressions import Grammar
from postgres import postgres_server
from postgres_comparison import (
    EQUAL,
    INTERNAL_ERROR,
    REFUSED,
    UNEXPLAINED,
    Comparison,
    Server,
    column_name,
)
from postgres_differences import RULES

FIRST = int(os.environ.get("FIRST_EXPRESSION", "0"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("EXPRESSIONS", "200")))
STATEMENTS = int(os.environ.get("STATEMENTS", "150"))
# The number of expressions after which the table gets other values.
REFILL = 20
# The number of expressions that PostgreSQL gets at once.
CHUNK = 200
DATABASE = "CREATE DATABASE oracle TEMPLATE template0 LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'"
MANUAL = Path(__file__).resolve().parents[2] / "docs/sql/coming-from-postgres.md"


def verdicts(comparison, grammar):
    """The values of an odd seed are columns, and those of an even seed constants."""
    for start in range(0, len(SEEDS), CHUNK):
        yield from comparison.verdicts(
            [
                grammar.expression(seed, column_name if seed % 2 else grammar.constant)
                for seed in SEEDS[start : start + CHUNK]
            ]
        )


@pytest.fixture
def connections(rainstorm):
    """Ours and PostgreSQL's."""
    rainstorm.environment["RAINSTORM_PG_DIALECT"] = "postgres"
    database = Database(rainstorm)
    # The manual describes the differences from this version.
    with postgres_server("fsync=off", version=15) as postgres:
        postgres.sql(DATABASE)
        with (
            psycopg.connect(database.address(), autocommit=True) as ours,
            psycopg.connect(postgres.address, dbname="oracle", autocommit=True) as theirs,
        ):
            for connection in ours, theirs:
                connection.execute("SET TIME ZONE 'UTC'")
            yield ours, theirs
    assert not any("panicked" in rainstorm.log(node) for node in rainstorm.nodes)


def test_expressions_have_the_values_of_postgresql(connections):
    grammar = Grammar()
    comparison = Comparison(*(Server(connection, grammar) for connection in connections))
    found = list(verdicts(comparison, grammar))
    counts = Counter(verdict.name for verdict in found)
    print(*(f"{count:7} {name}" for name, count in counts.most_common()), sep="\n")
    faults = [verdict for verdict in found if verdict.name in (UNEXPLAINED, INTERNAL_ERROR)]
    assert not faults, "\n".join(map(str, faults[:20]))
    assert counts[EQUAL] > 0.75 * len(SEEDS), counts


def test_each_clause_has_the_result_of_postgresql_with_new_and_cached_plans(connections):
    clauses = Clauses(*connections, Leaves(Grammar()))
    found, seed = [], FIRST
    while len(found) < STATEMENTS:
        if seed == FIRST or seed % REFILL == 0:
            clauses.fill(seed // REFILL)
        found.extend(clauses.outcomes(seed))
        seed += 1
    counts = Counter(outcome.verdict for outcome in found)
    print(*(f"{count:7} {name}" for name, count in counts.most_common()), sep="\n")
    print(*(outcome for outcome in found if outcome.verdict in (OTHER_VALUE, REFUSED)), sep="\n")
    faults = [outcome for outcome in found if outcome.is_fault]
    print(*faults, sep="\n")
    assert not faults, f"{len(faults)} statements differ, such as {faults[0]}"
    assert counts[EQUAL] > 0.75 * len(found), counts


def test_the_manual_has_a_row_for_each_listed_difference():
    manual = MANUAL.read_text(encoding="utf-8")
    assert [name for name in RULES if f"\n| {name.partition(':')[0]} |" not in manual] == []
