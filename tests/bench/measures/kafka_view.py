"""Times a materialized view that aggregates the backlog of a topic of JSON messages."""

import time
from collections.abc import Iterator

from broker import kafka_broker

from ..engines.rainstorm import Runner
from ..results import Figure

KEYS = 100_000
DEFINE = """
CREATE TABLE payments (id BIGINT, amount BIGINT) WITH (
  'connector' = 'kafka', 'topic' = '{topic}', 'properties.bootstrap.servers' = '{broker}',
  'format' = 'json', 'scan.startup.mode' = 'earliest-offset');
CREATE TEMPORARY TABLE generated (id BIGINT, amount BIGINT) WITH (
  'connector' = 'datagen', 'number-of-rows' = '{rows}', 'rows-per-second' = '1000000000',
  'fields.id.min' = '1', 'fields.id.max' = '{keys}',
  'fields.amount.min' = '1', 'fields.amount.max' = '1000');
INSERT INTO payments SELECT * FROM generated
"""
# The statement returns once the view has the backlog.
CREATE = """CREATE MATERIALIZED VIEW totals AS
SELECT id, COUNT(*) AS n, SUM(amount) AS total FROM payments GROUP BY id"""


def measure(runner: Runner) -> Iterator[Figure]:
    rows = runner.options.size_of("kafka-view")
    with runner.cluster() as rainstorm, kafka_broker(rainstorm.directory, []) as broker:
        rainstorm.start_cluster()
        topic = broker.topic(4)
        rainstorm.sql(DEFINE.format(topic=topic, broker=broker.address, rows=rows, keys=KEYS))
        figure = Figure(f"the backlog, by {KEYS:,} keys", rows)
        for _ in range(runner.options.runs):
            start = time.monotonic()
            rainstorm.sql(CREATE)
            while rainstorm.sql("SELECT SUM(n) AS n FROM totals") != [{"n": rows}]:
                if time.monotonic() > start + runner.options.timeout:
                    raise RuntimeError("the view lacks rows")
                time.sleep(0.1)
            figure.values.append(rows / (time.monotonic() - start))
            rainstorm.sql("DROP MATERIALIZED VIEW totals")
        yield figure
