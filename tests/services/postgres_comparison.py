"""Compares the values of expressions in Rainstorm and in PostgreSQL.

A difference in an operand changes the expressions around it, so a verdict is about the innermost
expression that differs.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from expressions import Expression, Grammar
from postgres_differences import Answer, Difference, listed_difference
from psycopg.pq import DiagnosticField

EQUAL = "equal"
BOTH_FAIL = "both fail"
REFUSED = "refused"
UNEXPLAINED = "unexplained"
INTERNAL_ERROR = "internal error"
# The number of expressions in a statement.
BATCH = 8


@dataclass(frozen=True)
class Verdict:
    """`name` is one of the constants above, or the name of a listed difference."""

    name: str
    difference: Difference

    def __str__(self) -> str:
        found = self.difference
        return f"{self.name}: {found.expression.sql} is {found.ours}, not {found.theirs}"


def column_name(number: int) -> str:
    return f"c{number}"


class Server:
    """A connection to either system."""

    def __init__(self, connection: Any, grammar: Grammar) -> None:
        self.connection = connection
        self.grammar = grammar

    def query(self, expressions: list[Expression]) -> str:
        """Selects expressions from one row that has the columns that they name."""
        items = ", ".join(f"{expression.sql} AS e{n}" for n, expression in enumerate(expressions))
        columns = sorted({int(number) for number in re.findall(r"\bc(\d+)\b", items)})
        if not columns:
            return f"SELECT {items}"
        values = ", ".join(map(self.grammar.constant, columns))
        names = ", ".join(map(column_name, columns))
        return f"SELECT {items} FROM (VALUES ({values})) AS leaves ({names})"

    def ask(self, expressions: list[Expression]) -> list[Answer]:
        """Evaluates expressions in one statement. If that fails, it evaluates each half."""
        if not expressions:
            return []
        result = self.connection.pgconn.exec_(self.query(expressions).encode())
        if result.ntuples == 1:
            values = [result.get_value(0, n) for n in range(len(expressions))]
            return [
                Answer(None if value is None else value.decode(), result.ftype(n))
                for n, value in enumerate(values)
            ]
        state = (result.error_field(DiagnosticField.SQLSTATE) or b"XX000").decode()
        error = f"{state} {result.error_message.decode()}"
        if len(expressions) == 1:
            return [Answer(None, 0, error)]
        half = len(expressions) // 2
        answers = self.ask(expressions[:half]) + self.ask(expressions[half:])
        if not any(answer.error for answer in answers):
            raise AssertionError(f"they only fail together, with {error}{expressions}")
        return answers


@dataclass(frozen=True)
class Comparison:
    rainstorm: Server
    postgres: Server

    def verdicts(self, expressions: list[Expression]) -> Iterator[Verdict]:
        expected = dict(zip(expressions, self.postgres.ask(expressions), strict=True))
        failing = [expression for expression in expressions if expected[expression].error]
        others = [expression for expression in expressions if not expected[expression].error]
        batches = [others[start : start + BATCH] for start in range(0, len(others), BATCH)]
        for batch in batches + [[expression] for expression in failing]:
            for expression, ours in zip(batch, self.rainstorm.ask(batch), strict=True):
                yield self.judge(expression, ours, expected[expression])

    def judge(self, expression: Expression, ours: Answer, theirs: Answer) -> Verdict:
        difference = Difference(expression, ours, theirs)
        if ours.error.startswith("XX"):
            return Verdict(INTERNAL_ERROR, difference)
        if ours.error:
            return Verdict(BOTH_FAIL if theirs.error else REFUSED, difference)
        if ours == theirs:
            return Verdict(EQUAL, difference)
        operands = list(self.verdicts(list(expression.operands)))
        for verdict in operands:
            if verdict.name not in (EQUAL, BOTH_FAIL, REFUSED):
                return verdict
        answers = {verdict.difference.expression: verdict.difference.theirs for verdict in operands}
        in_order = tuple(answers[operand] for operand in expression.operands)
        difference = Difference(expression, ours, theirs, in_order)
        return Verdict(listed_difference(difference) or UNEXPLAINED, difference)
