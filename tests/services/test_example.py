"""The Kafka example in sql-examples."""

import csv
from collections import Counter
from datetime import date, timedelta

from broker import HERE

EXAMPLES = HERE.parents[1] / "sql-examples"


def week_of(text):
    day = date.fromisoformat(text[:10])
    return str(day - timedelta((day - date(1970, 1, 1)).days % 7))


def test_the_example_prints_the_busiest_weeks(broker, rainstorm):
    script = str(EXAMPLES / "kafka" / "flights.sql")
    rows = rainstorm.rows("run", script, "-D", f"BROKERS={broker.address}")
    with (EXAMPLES / "data" / "flights.csv").open() as file:
        weeks = Counter((it["origin"], week_of(it["departed_at"])) for it in csv.DictReader(file))
    busiest = sorted(weeks.items(), key=lambda item: (-item[1], item[0]))[:5]
    assert [((it["airport"], it["week_start"][:10]), it["flights"]) for it in rows] == busiest
    assert len(broker.records("weekly-delays")) == len(weeks)
