"""Expands the grammar in tests/expressions, whose README.md defines the expression of a seed."""

import re
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

GRAMMAR = Path(__file__).resolve().parents[1] / "expressions/grammar.txt"
HOLE = re.compile(r"\$([a-z]+)")
MASK = 2**64 - 1


@dataclass(frozen=True)
class Expression:
    sql: str
    # The SQL with `$kind` for each operand. Constants and operators are filled in.
    form: str
    operands: tuple[Expression, ...] = ()


def splitmix64(state: int) -> Callable[[int], int]:
    """Returns a function that draws a number below a limit."""

    def below(limit: int) -> int:
        nonlocal state
        state = (state + 0x9E3779B97F4A7C15) & MASK
        mixed = ((state ^ state >> 30) * 0xBF58476D1CE4E5B9) & MASK
        mixed = ((mixed ^ mixed >> 27) * 0x94D049BB133111EB) & MASK
        return (mixed ^ mixed >> 31) % limit

    return below


class Grammar:
    """The grammar of the dialect `postgres`, which has all lines."""

    def __init__(self) -> None:
        self.templates: dict[str, list[str]] = defaultdict(list)
        # The type and the literal of each column, and the numbers of the columns of each kind.
        self.columns: list[tuple[str, str]] = []
        self.values: dict[str, list[int]] = defaultdict(list)
        for line in GRAMMAR.read_text(encoding="utf-8").splitlines():
            if not line or line.startswith("#"):
                continue
            head, alternatives = line.removeprefix("postgres ").split(" = ", 1)
            kind, _, sql_type = head.partition(": ")
            for alternative in alternatives.split(" ; "):
                if sql_type:
                    self.values[kind].append(len(self.columns))
                    self.columns.append((sql_type, alternative))
                else:
                    self.templates[kind].append(alternative)

    def constant(self, column: int) -> str:
        sql_type, literal = self.columns[column]
        return f"CAST({literal} AS {sql_type})"

    def expression(self, seed: int, write_value: Callable[[int], str]) -> Expression:
        """Returns the expression of a seed. `write_value` gets the number of a column."""
        below = splitmix64(seed)

        def expand(kind: str, depth: int) -> Expression:
            values, templates = self.values[kind], self.templates[kind]
            if values and (depth == 0 or not templates):
                value = Expression(write_value(values[below(len(values))]), "value")
                return Expression(value.sql, f"${kind}", (value,))
            parts = HOLE.split(templates[below(len(templates))])
            sql = form = parts[0]
            operands: list[Expression] = []
            for hole, text in zip(parts[1::2], parts[2::2], strict=True):
                part = expand(hole, below(depth) if values else depth)
                sql += part.sql + text
                form += part.form + text
                operands.extend(part.operands)
            expression = Expression(f"({sql})" if values else sql, form, tuple(operands))
            return Expression(expression.sql, f"${kind}", (expression,)) if values else expression

        (expression,) = expand("any", 1 + below(3)).operands
        return expression
