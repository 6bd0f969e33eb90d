"""The Kafka and PostgreSQL examples in sql-examples."""

import csv
import subprocess
from collections import Counter
from datetime import date, timedelta

from host import HERE, free_ports, wait_until
from postgres import tool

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


def test_the_postgres_example_shows_enriched_orders_in_psql(broker, postgres, rainstorm):
    def psql(server, *arguments):
        command = [tool("psql"), server, "--no-align", "--tuples-only", *arguments]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()

    psql(postgres.address, "-f", EXAMPLES / "postgres" / "shop.sql")
    (port,) = free_ports(1)
    rainstorm.master_flags = ["--pg-listen", f"127.0.0.1:{port}"]
    rainstorm.start_cluster()
    variables = ["-D", f"BROKERS={broker.address}", "-D", f"PORT={postgres.port}"]
    rainstorm.run("sql", *variables, f"--command={(EXAMPLES / 'postgres/orders.sql').read_text()}")

    def wait_for(lines):
        query = "SELECT * FROM enriched_orders ORDER BY id"
        wait_until(lines[-1], lambda: psql(f"host=127.0.0.1 port={port}", "-c", query) == lines)

    first = ["101|Ada|GB|39.90", "102|Bashir|PK|24.50", "103|||8.20"]
    wait_for(first)
    postgres.sql("UPDATE customers SET country = 'FR' WHERE id = 1")
    rainstorm.sql("INSERT INTO orders VALUES (104, 1, 5, NOW())")
    wait_for([*first, "104|Ada|FR|5.00"])
