"""Runs the `sql service` examples of the guides, which need the catalog of a cluster."""

import re

import pytest
from api import Api, events
from host import HERE

# A script, and the rows of its last statement if they follow it directly.
EXAMPLE = re.compile(r"```sql service\n([^`]*)```(?:\n\n```text\n([^`]*)```)?")


def examples(page):
    return EXAMPLE.findall((HERE.parents[1] / "docs" / page).read_text())


@pytest.fixture
def api(rainstorm):
    rainstorm.start_cluster()
    return Api.of(rainstorm)


@pytest.mark.shared_cluster
@pytest.mark.parametrize(
    "page", ["getting-started.md", "guides/materialized-views.md", "guides/replacing-views.md"]
)
def test_examples_return_the_rows_shown(api, page):
    # test_results.py submits the script that reads a log.
    shown = [example for example in examples(page) if "auth.log" not in example[0]]
    assert shown
    for script, output in shown:
        assert [" | ".join(map(str, row)) for row in api.sql(script)] == output.splitlines()


@pytest.mark.shared_cluster
def test_the_verified_view_is_equal(api):
    [(script, _)] = examples("guides/verify.md")
    assert [row[1] for row in api.sql(script)] == ["equal"]


@pytest.mark.shared_cluster
def test_the_subscriber_gets_a_snapshot_and_an_update(api):
    [(script, _)] = examples("guides/subscriptions.md")
    setup, subscribe = script.split("\n\n")
    api.sql(setup)
    rows = (row for _, batch in events(api, subscribe) for row in batch)
    changes = ((op, total) for op, _, _, total in rows if op != "progress")
    assert next(changes) == ("+I", 40)
    api.sql("INSERT INTO orders VALUES (2, 'kettle', 35)")
    assert [next(changes), next(changes)] == [("-U", 40), ("+U", 75)]


def test_the_source_and_the_sink_reach_postgres(api, postgres):
    postgres.sql("""CREATE TABLE orders (id int PRIMARY KEY, customer text, amount int);
        INSERT INTO orders VALUES (1, 'ada', 3), (2, 'ada', 4);
        CREATE TABLE totals (product text PRIMARY KEY, total bigint)""")
    source, _ = examples("guides/sources.md")[0]
    api.sql(source.replace("5432", str(postgres.port)).replace("'shop'", "'postgres'"))
    assert api.sql("SELECT * FROM spent") == [["ada", 7]]
    sink, _ = examples("guides/sinks.md")[0]
    api.sql(sink.replace("5432/reports", f"{postgres.port}/postgres"))
    assert postgres.sql("SELECT * FROM totals") == [("kettle", 70)]
