"""Puts a generated expression into each clause of a statement, and compares it with PostgreSQL.

A statement is sent several times with other literals, so that its later runs use a cached plan.
An expression takes part only if it has PostgreSQL's values in a SELECT list. Any difference is then
caused by the clause, or by the cached plan.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

from expressions import Grammar
from postgres_comparison import BOTH_FAIL, EQUAL, INTERNAL_ERROR, REFUSED, UNEXPLAINED
from psycopg.pq import DiagnosticField, ExecStatus

# The expression itself differs, which test_postgres_expressions.py judges.
OTHER_VALUE = "another value"
# The listed difference in the order of arrays.
NULL_ELEMENTS = "rows and arrays: NULL elements"
# The SQLSTATE of a missing feature.
NOT_SUPPORTED = "0A000"
# A plan is cached when its shape is seen again, so the last run finds one that other literals made.
RUNS = 3
ROWS = 5
COPIES = 2

# `{e}` is the expression, `{p}` a condition on it, and `{k}` the id of a row.
QUERIES = {
    "WHERE": "SELECT id FROM leaves WHERE {p} ORDER BY id",
    "lookup": "SELECT {e} FROM leaves WHERE id = {k} AND {p}",
    "ORDER BY": "SELECT id FROM leaves WHERE id <> {k} ORDER BY {e} DESC, id LIMIT 3",
    "GROUP BY": "SELECT min(id), count(*) FROM leaves WHERE id <> {k} GROUP BY {e} ORDER BY 1",
    "HAVING": "SELECT id FROM leaves GROUP BY id HAVING {p} ORDER BY id",
    "ON": "SELECT leaves.id, other.id FROM leaves LEFT JOIN leaves AS other"
    " ON other.id = leaves.id AND {p} ORDER BY 1",
    "subquery": "SELECT id, (SELECT count(*) FROM leaves WHERE id = other.id AND {p})"
    " FROM leaves AS other ORDER BY 1",
    "OVER": "SELECT id, rank() OVER (ORDER BY {e}), count(*) OVER (PARTITION BY {e})"
    " FROM leaves WHERE id <> {k} ORDER BY id",
    "WINDOW": "SELECT id, rank() OVER up, count(*) OVER down, count(*) OVER (same ORDER BY id)"
    " FROM leaves WHERE id <> {k} WINDOW up AS (ORDER BY {e}), down AS (ORDER BY {e} DESC),"
    " same AS (PARTITION BY {e}) ORDER BY id",
    "DISTINCT ON": "SELECT DISTINCT ON ({e}) id FROM leaves WHERE id <> {k} ORDER BY {e}, id",
    "FILTER": "SELECT count(*) FILTER (WHERE {p}), count({e}) FILTER (WHERE id > 2)"
    " FROM leaves WHERE id <> {k}",
    "aggregate": "SELECT array_agg(id ORDER BY {e}, id), count(DISTINCT {e})"
    " FROM leaves WHERE id <> {k}",
    "RETURNING": "UPDATE leaves SET mark = {k} WHERE id = {k} AND {p} RETURNING id, {e}",
    "ON CONFLICT": "INSERT INTO leaves (id) VALUES ({k}) ON CONFLICT (id)"
    " DO UPDATE SET mark = {k} WHERE {p} RETURNING id, {e}",
    "excluded": "INSERT INTO leaves SELECT * FROM leaves WHERE id = {k} ON CONFLICT (id)"
    " DO UPDATE SET mark = CASE WHEN {excluded} THEN 1 ELSE 0 END RETURNING mark",
}
# The clauses that accept a constant expression.
OF_CONSTANTS = ("WHERE", "lookup", "HAVING", "ON", "FILTER", "RETURNING", "ON CONFLICT")


@dataclass(frozen=True)
class Result:
    rows: tuple[tuple[str | None, ...], ...] = ()
    types: tuple[int, ...] = ()
    # It begins with the SQLSTATE.
    error: str = ""


@dataclass(frozen=True)
class Outcome:
    clause: str
    sql: str
    ours: Result
    theirs: Result
    # The verdict if they differ.
    difference: str = UNEXPLAINED

    @property
    def verdict(self) -> str:
        if self.ours.error.startswith("XX"):
            return INTERNAL_ERROR
        # A violated CHECK is an answer.
        if self.ours.error and (self.theirs.error or not self.ours.error.startswith("23")):
            return BOTH_FAIL if self.theirs.error else REFUSED
        return EQUAL if self.ours == self.theirs else self.difference

    @property
    def is_fault(self) -> bool:
        """Only a missing feature lets a clause refuse an expression that a SELECT list accepts."""
        if self.verdict == REFUSED:
            return self.clause != "SELECT" and not self.ours.error.startswith(NOT_SUPPORTED)
        return self.verdict in (UNEXPLAINED, INTERNAL_ERROR)

    def __str__(self) -> str:
        return f"{self.verdict} in {self.clause}: {self.sql}\n  {self.ours}\n  {self.theirs}"


def ask(connection: Any, sql: str) -> Result:
    result = connection.pgconn.exec_(sql.encode())
    if result.status == ExecStatus.FATAL_ERROR:
        state = (result.error_field(DiagnosticField.SQLSTATE) or b"XX000").decode()
        return Result(error=f"{state} {result.error_message.decode()}")

    def row(number: int) -> tuple[str | None, ...]:
        values = (result.get_value(number, column) for column in range(result.nfields))
        return tuple(None if value is None else value.decode() for value in values)

    types = tuple(map(result.ftype, range(result.nfields)))
    return Result(tuple(map(row, range(result.ntuples))), types)


def quoted(text: str | None) -> str:
    return "NULL" if text is None else "'" + text.replace("'", "''") + "'"


class Leaves:
    """A table that has the values of the grammar, in two columns for each kind and type."""

    def __init__(self, grammar: Grammar) -> None:
        self.grammar = grammar
        families: dict[tuple[str, str], list[int]] = defaultdict(list)
        for kind, values in grammar.values.items():
            for value in values:
                families[kind, grammar.columns[value][0]].append(value)
        self.families = list(families.values())
        self.family_of = {v: n for n, family in enumerate(self.families) for v in family}
        self.types = {
            f"c{number}_{copy}": grammar.columns[family[0]][0]
            for number, family in enumerate(self.families)
            for copy in range(COPIES)
        }

    def column(self, value: int) -> str:
        return f"leaves.c{self.family_of[value]}_{value % COPIES}"

    def constant(self, value: int, shift: int) -> str:
        """Returns the value of the same kind and type that is `shift` places further on."""
        family = self.families[self.family_of[value]]
        return self.grammar.constant(family[(family.index(value) + shift) % len(family)])

    def statements(self, seed: int) -> list[str]:
        """Returns the statements that fill the table. Its last row has only NULLs."""
        columns = ", ".join(f"{name} {sql_type}" for name, sql_type in self.types.items())
        statements = [
            "DROP TABLE IF EXISTS leaves",
            f"CREATE TABLE leaves (id int PRIMARY KEY, mark int, {columns})",
            f"INSERT INTO leaves (id) VALUES ({ROWS})",
        ]
        for row in range(1, ROWS):
            shifts = [seed + row * (copy + 1) for copy in range(COPIES)]
            values = (self.constant(f[0], shift) for f in self.families for shift in shifts)
            statements.append(f"INSERT INTO leaves VALUES ({row}, 0, {', '.join(values)})")
        return statements


@dataclass(frozen=True)
class Clauses:
    """Has a connection to each system."""

    ours: Any
    theirs: Any
    leaves: Leaves

    def run(self, clause: str, sql: str) -> Outcome:
        return Outcome(clause, sql, ask(self.ours, sql), ask(self.theirs, sql))

    def fill(self, seed: int) -> None:
        for sql in self.leaves.statements(seed):
            self.ours.execute(sql.encode())
            self.theirs.execute(sql.encode())

    def outcomes(self, seed: int) -> Iterator[Outcome]:
        """The values of an odd seed are columns. Those of an even seed change with each run."""
        selected: dict[str, Outcome] = {}
        expressions = [self.expression(seed, run) for run in range(RUNS)]
        for sql in dict.fromkeys(expressions):
            outcome = self.run("SELECT", f"SELECT {sql} FROM leaves ORDER BY id")
            selected[sql] = replace(outcome, difference=OTHER_VALUE)
            yield selected[sql]
        if any(outcome.verdict != EQUAL for outcome in selected.values()):
            return
        values = (value or "" for outcome in selected.values() for (value,) in outcome.theirs.rows)
        has_null = any(re.search(r"[{,]NULL[,}]", value) for value in values)
        for outcome in self.in_clauses(seed, [(sql, selected[sql].theirs) for sql in expressions]):
            yield replace(outcome, difference=NULL_ELEMENTS) if has_null else outcome

    def in_clauses(self, seed: int, expressions: list[tuple[str, Result]]) -> Iterator[Outcome]:
        """Each run has its expression, and compares it with one of the values that it has."""
        runs = []
        for run, (sql, selected) in enumerate(expressions):
            operator = ("=", "<", ">=", "<>")[seed // 2 % 4]
            value = quoted(selected.rows[(run + seed // 8) % (ROWS - 1)][0])
            condition = f"({sql} {operator} {value})"
            excluded = condition.replace("leaves.", "excluded.")
            runs.append({"e": sql, "p": condition, "k": run + 1, "excluded": excluded})
        has_columns = "leaves." in expressions[0][0]
        for clause in QUERIES if has_columns else OF_CONSTANTS:
            yield from (self.run(clause, QUERIES[clause].format(**parts)) for parts in runs)
        if has_columns:
            yield from self.checks(str(runs[0]["p"]))
        else:
            yield from self.defaults(*expressions[0])

    def expression(self, seed: int, run: int) -> str:
        def write(value: int) -> str:
            return self.leaves.column(value) if seed % 2 else self.leaves.constant(value, run)

        return self.leaves.grammar.expression(seed, write).sql

    def checks(self, condition: str) -> Iterator[Outcome]:
        names = sorted(set(re.findall(r"leaves\.(\w+)", condition)))
        columns = ", ".join(f"{name} {self.leaves.types[name]}" for name in names)
        check = condition.replace("leaves.", "")
        insert = f"INSERT INTO target SELECT {', '.join(names)} FROM leaves WHERE id = {{}}"
        yield from self.with_table("CHECK", f"{columns}, CHECK {check}", insert, ROWS)

    def defaults(self, expression: str, selected: Result) -> Iterator[Outcome]:
        (sql_type,) = self.theirs.execute("SELECT format_type(%s, NULL)", selected.types).fetchone()
        # A column of plain `numeric` has a fixed scale, and shows no trailing zeros.
        sql_type = sql_type.replace("numeric", "numeric(38, 12)")
        columns = f"id int, value {sql_type} DEFAULT {expression}"
        insert = "INSERT INTO target (id) VALUES ({}) RETURNING value"
        yield from self.with_table("DEFAULT", columns, insert, RUNS)

    def with_table(self, clause: str, columns: str, insert: str, runs: int) -> Iterator[Outcome]:
        created = self.run(clause, f"CREATE TABLE target ({columns})")
        yield created
        if created.verdict == EQUAL:
            for row in range(1, runs + 1):
                outcome = self.run(clause, insert.format(row))
                yield replace(outcome, sql=f"{created.sql}; {outcome.sql}")
        self.run(clause, "DROP TABLE IF EXISTS target")
