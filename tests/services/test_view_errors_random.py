"""Views with ON ERROR SKIP and their errors equal a row-by-row evaluation of random queries."""

import json
import os
import random
from collections import Counter, defaultdict
from contextlib import closing

import pytest
from database import Database, Faults, Session
from schedule import SEED, fault_count

FAULTS = fault_count("TIMELINE_FAULTS")
CHANGES = int(os.environ.get("VIEW_CHANGES", "3"))
HUGE = 2**62
COLUMNS = ("id", "k", "n", "s", "big")


class RowError(Exception):
    pass


def divide(x, y):
    if x is None or y is None:
        return None
    if y == 0:
        raise RowError("zero")
    return int(x / y)


def parse(text):
    if text == "x":
        raise RowError("'x'")
    return None if text is None else int(text)


def minus(x, y):
    return None if x is None or y is None else x - y


# Each has one way to fail. `x` and `y` are the same row, except in a join.
EXPRESSIONS = {
    "12 / ({x}.n - {y}.k)": lambda x, y: divide(12, minus(x["n"], y["k"])),
    "{x}.id / {y}.n": lambda x, y: divide(x["id"], y["n"]),
    "CAST({x}.s AS INT) - {y}.n": lambda x, y: minus(parse(x["s"]), y["n"]),
    "CASE WHEN {y}.k > 0 THEN 6 / {x}.n ELSE 1 END": (
        lambda x, y: divide(6, x["n"]) if y["k"] > 0 else 1
    ),
}
ON = "a.k = b.k AND {pair} > 0"
SHAPES = {
    "projection": "SELECT id, {one} FROM a",
    "keyless": "SELECT k, {one} FROM a",
    "filter": "SELECT id, k FROM a WHERE {one} > 0",
    "argument": "SELECT k, SUM({one}) FROM a GROUP BY k",
    "key": "SELECT {one}, COUNT(*) FROM a GROUP BY 1",
    "overflow": "SELECT k, SUM(big) FROM a GROUP BY k",
    "total": "SELECT COUNT(*), SUM(big) FROM a",
    "above": "SELECT k, 12 / (COUNT({one}) - 1) FROM a GROUP BY k",
    "inner": f"SELECT a.id, b.id FROM a JOIN b ON {ON}",
    "left": f"SELECT a.id, b.id FROM a LEFT JOIN b ON {ON}",
    "anti": f"SELECT id, k FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE {ON})",
    "semi": f"SELECT id, k FROM a WHERE EXISTS (SELECT 1 FROM b WHERE {ON})",
}


def total(values):
    known = [value for value in values if value is not None]
    if not -(2**63) <= sum(known) < 2**63:
        raise RowError("overflow")
    return sum(known) if known else None


def grouped(pairs):
    groups = defaultdict(list)
    for key, value in pairs:
        groups[key].append(value)
    return groups.items()


def evaluate(shape, text, a, b, is_shared):
    """Returns the rows of a query and the causes of its errors.

    If `is_shared`, the rows that give a subquery the same values share its result and its errors.
    """
    expression, errors, subqueries = EXPRESSIONS[text], [], {}

    def each(items, compute):
        for item in items:
            try:
                yield item, compute(item)
            except RowError as error:
                errors.append(str(error))

    def matches(x):
        pairs = each((y for y in b if y["k"] == x["k"]), lambda y: expression(x, y))
        return [y["id"] for y, value in pairs if (value or 0) > 0]

    def exists(x):
        outer = tuple(x[column] for column in COLUMNS if column == "k" or f"{{x}}.{column}" in text)
        if not is_shared or outer not in subqueries:
            subqueries[outer] = bool(matches(x))
        return subqueries[outer]

    def of_groups(groups, compute):
        return [(key, result) for (key, _), result in each(groups, lambda g: compute(g[1]))]

    values = each(a, lambda x: expression(x, x))
    by_key = ((x["k"], value) for x, value in values)
    rows = {
        "projection": lambda: [(x["id"], value) for x, value in values],
        "keyless": lambda: list(by_key),
        "filter": lambda: [(x["id"], x["k"]) for x, value in values if (value or 0) > 0],
        "argument": lambda: of_groups(grouped(by_key), total),
        "key": lambda: list(Counter(value for _, value in values).items()),
        "overflow": lambda: of_groups(grouped((x["k"], x["big"]) for x in a), total),
        "total": lambda: of_groups([(len(a), [x["big"] for x in a])], total),
        "above": lambda: of_groups(
            grouped(by_key), lambda group: divide(12, len(group) - group.count(None) - 1)
        ),
        "inner": lambda: [(x["id"], y) for x in a for y in matches(x)],
        "left": lambda: [(x["id"], y) for x in a for y in matches(x) or [None]],
        "anti": lambda: [(x["id"], x["k"]) for x in a if not exists(x)],
        "semi": lambda: [(x["id"], x["k"]) for x in a if exists(x)],
    }[shape]()
    return Counter(rows), Counter(errors)


class Run:
    def __init__(self, session):
        self.session, self.random = session, random.Random(SEED)
        self.tables = {"a": {}, "b": {}}
        self.views = {}
        self.errors_seen = 0

    def define(self, shape):
        text = self.views[shape] = self.random.choice(list(EXPRESSIONS))
        query = SHAPES[shape].format(one=text.format(x="a", y="a"), pair=text.format(x="a", y="b"))
        self.session.insist(f"SET 'parallelism.default' = '{self.random.randint(1, 2)}'")
        self.session.insist(
            f"CREATE OR REPLACE MATERIALIZED VIEW v_{shape} (p, q) ON ERROR SKIP AS {query}"
        )

    def change(self):
        """Changes rows with statements that may be repeated."""
        choose = self.random.choice
        for name, rows in self.tables.items():
            gone, *keys = self.random.sample(range(10), 4)
            rows.pop(gone, None)
            self.session.insist(f"DELETE FROM {name} WHERE id = {gone}")
            domains = (range(3), (0, 1, 2, None), ("1", "3", "x", None), (1, HUGE, HUGE, -HUGE))
            new = [(key, *map(choose, domains)) for key in keys]
            rows |= {row[0]: dict(zip(COLUMNS, row, strict=True)) for row in new}
            values = ", ".join(map(str, new)).replace("None", "NULL")
            assignments = ", ".join(f"{column} = excluded.{column}" for column in COLUMNS[1:])
            self.session.insist(
                f"INSERT INTO {name} VALUES {values} ON CONFLICT (id) DO UPDATE SET {assignments}"
            )

    def check(self):
        self.session.insist("FLUSH")
        a, b = (list(rows.values()) for rows in self.tables.values())
        for shape, text in self.views.items():
            found = self.session.insist(f"""SELECT p, q, NULL AS message, NULL AS r FROM v_{shape}
                UNION ALL SELECT NULL, NULL, message, row_values FROM ERRORS(v_{shape})""")
            rows = Counter((p, q) for p, q, message, _ in found if message is None)
            errors = [(message, json.loads(values)) for _, _, message, values in found if message]
            causes = Counter(
                next((cause for cause in ("zero", "'x'") if cause in message), "overflow")
                for message, _ in errors
            )
            expected = [evaluate(shape, text, a, b, is_shared) for is_shared in (False, True)]
            assert (rows, causes) in expected, (shape, text, errors)
            if shape in ("projection", "filter"):
                assert all(row.items() <= self.tables["a"][row["id"]].items() for _, row in errors)
            self.errors_seen += len(errors)

    def advance(self):
        for _ in range(CHANGES):
            self.check()
            self.change()
        self.define(self.random.choice(list(SHAPES)))
        self.check()
        # The next fault finds the views behind.
        self.change()


@pytest.mark.long
def test_views_and_their_errors_are_exact_across_faults_and_replacements(rainstorm):
    database = Database.with_drawn_workers(rainstorm, SEED)
    with closing(Session(database)) as session:
        run = Run(session)
        for name in run.tables:
            session.insist(
                f"CREATE TABLE {name} (id INT PRIMARY KEY, k INT, n INT, s STRING, big BIGINT)"
            )
        run.change()
        for shape in SHAPES:
            run.define(shape)
        faults = Faults(database, SEED)
        faults.inject(FAULTS, run.advance, faults.of_workers())
        run.check()
    assert run.errors_seen > 0
