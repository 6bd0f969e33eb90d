"""Compares the change of a view's SELECT list with the first build of that view."""

from collections.abc import Iterator
from functools import partial

from database import Database

from ..engines.rainstorm import Runner
from ..process import timed
from ..results import Figure

ROWS_PER_GROUP = 100
LOAD = """
CREATE TABLE payments (id BIGINT, amount BIGINT);
CREATE TEMPORARY TABLE generated (id BIGINT, amount BIGINT) WITH (
  'connector' = 'datagen', 'number-of-rows' = '{rows}', 'rows-per-second' = '1000000000',
  'fields.id.min' = '1', 'fields.id.max' = '{groups}',
  'fields.amount.min' = '1', 'fields.amount.max' = '1000');
INSERT INTO payments SELECT * FROM generated
"""
VIEW = "CREATE OR REPLACE MATERIALIZED VIEW totals AS SELECT id, {} FROM payments GROUP BY id"
FIRST = VIEW.format("COUNT(*) AS n, SUM(amount) AS total")
SECOND = VIEW.format("COUNT(*) AS n, 2 * SUM(amount) AS total, SUM(amount) / COUNT(*) AS mean")


def measure(runner: Runner) -> Iterator[Figure]:
    rows = runner.options.size_of("replace")
    groups = max(1, rows // ROWS_PER_GROUP)
    with runner.cluster() as rainstorm, Database(rainstorm).connect() as connection:
        connection.execute(LOAD.format(rows=rows, groups=groups))
        ((total,),) = connection.execute("SELECT SUM(amount) FROM payments").fetchall()
        figure = Figure(f"another SELECT list above {groups:,} groups", rows)
        for _ in range(runner.options.runs):
            first, second = (timed(partial(connection.execute, it)) for it in (FIRST, SECOND))
            sums = connection.execute("SELECT SUM(n), SUM(total) FROM totals").fetchall()
            if sums != [(rows, 2 * total)]:
                raise RuntimeError("the view has wrong rows")
            figure.values.append(second.seconds / first.seconds)
            figure.details = f"last run: {second.seconds:.2f} s and {first.seconds:.2f} s"
            connection.execute("DROP MATERIALIZED VIEW totals")
        yield figure
