"""Running dbt again, with and without changes, while views, subscriptions and a sink run."""

import json
from collections import Counter

import pytest
from host import wait_until

MATERIALIZED = "{{ config(materialized='materialized_view') }}\n"
TOTALS = "select product, sum(amount) as total from {{ ref('valid') }} group by product"


class Pipeline:
    """sales (seed) → stored (table) → valid (view) → totals → large → export (sink)"""

    @pytest.fixture(scope="class")
    def export(self, tmp_path_factory):
        return tmp_path_factory.mktemp("export")

    @pytest.fixture(scope="class")
    def seeds(self):
        return {"sales.csv": "product,amount\nkettle,40\nkettle,2\nlamp,25\nmug,6\n"}

    @pytest.fixture(scope="class")
    def models(self, export):
        options = {"connector": "filesystem", "path": str(export), "format": "debezium-json"}
        sink = f"config(materialized='sink', freshness_interval='100 ms', options={options})"
        return {
            "stored.sql": "{{ config(materialized='table') }} select * from {{ ref('sales') }}",
            "valid.sql": "select product, amount from {{ ref('stored') }} where amount > 0",
            "totals.sql": MATERIALIZED + TOTALS,
            "large.sql": MATERIALIZED
            + "select product, total from {{ ref('totals') }} where total > 10",
            "lines.sql": MATERIALIZED + "select product, amount from {{ ref('sales') }}",
            "export.sql": "{{ " + sink + " }} {{ ref('large') }}",
        }


def exported(directory):
    """Returns the rows that the changes in a sink's files add up to."""
    rows = Counter()
    for file in directory.glob("part-*"):
        for change in map(json.loads, file.read_text().splitlines()):
            for side, weight in [("before", -1), ("after", 1)]:
                if change.get(side):
                    rows[change[side]["product"], change[side]["total"]] += weight
    return {row: count for row, count in rows.items() if count}


def wait_for_export(directory, rows):
    wait_until(f"the sink has {rows}", lambda: exported(directory) == dict.fromkeys(rows, 1), 60)


class TestSecondRun(Pipeline):
    def test_keeps_jobs_and_subscriptions(self, bench, export):
        bench.dbt("build")
        jobs, directories = bench.jobs(), bench.table_directories()
        assert jobs.keys() == {"totals", "large", "lines", "export"}
        large, lines = bench.subscribe("large"), bench.subscribe("lines")
        large.wait_for([("kettle", "42"), ("lamp", "25")])
        sales = [("kettle", "40"), ("kettle", "2"), ("lamp", "25")]
        lines.wait_for([*sales, ("mug", "6")])

        bench.dbt("build")
        assert bench.jobs() == jobs

        # The next changes show that the second run has sent none.
        bench.edit("seeds/sales.csv", "mug,6", "mug,16")
        bench.dbt("build")
        assert bench.jobs() == jobs
        changes = large.wait_for([("kettle", "42"), ("lamp", "25"), ("mug", "16")])
        assert changes == [("+I", "mug", "16")]
        changes = lines.wait_for([*sales, ("mug", "16")])
        assert sorted(change[1:] for change in changes) == [("mug", "16"), ("mug", "6")]
        wait_for_export(export, [("kettle", 42), ("lamp", 25), ("mug", 16)])
        started = (
            f"select job_id from rainstorm.jobs where job_id like '%{bench.schema[:20]}%export%'"
        )
        assert bench.sql(started) == [(jobs["export"],)]
        bench.wait_for_directories(directories)


class TestChangedModels(Pipeline):
    def test_dependents_follow(self, bench, export):
        bench.dbt("build")
        jobs, relations = bench.jobs(), bench.relations()
        large = bench.subscribe("large")

        def expect(**totals):
            assert bench.sql("select product, total from large") == list(totals.items())
            large.wait_for([(product, str(total)) for product, total in totals.items()])
            wait_for_export(export, totals.items())
            assert bench.relations() == relations
            assert [bench.jobs()[it] for it in ("large", "export")] == [
                jobs["large"],
                jobs["export"],
            ]

        expect(kettle=42, lamp=25)

        bench.edit(
            "models/totals.sql", "sum(amount) as total", "count(*), 2 * sum(amount) as total"
        )
        bench.dbt("run --select totals")
        expect(kettle=84, lamp=50, mug=12)

        # A plain view changes below a materialized one, which is not selected, and below
        # one that is not dbt's and has other settings.
        bench.sql("create role analysts; grant select on valid to analysts")
        bench.sql("set 'table.sql-dialect' = 'default'; set 'table.local-time-zone' = 'Asia/Tokyo'")
        bench.sql("create materialized view foreign_view (n) as select sum(`amount`) from valid")
        bench.sql("reset all")
        query = "select settings from rainstorm.materialized_views where name like '%.foreign_view'"
        bench.edit("models/valid.sql", "amount > 0", "amount > 10")
        bench.dbt("run --select valid")
        assert bench.sql("select n from foreign_view") == [(65,)]
        ((settings,),) = bench.sql(query)
        assert settings["table.local-time-zone"] == "Asia/Tokyo"
        assert settings.get("table.sql-dialect", "default") == "default"
        bench.sql("drop materialized view foreign_view")
        expect(kettle=80, lamp=50)

        # A table gets other columns.
        bench.edit(
            "models/stored.sql", "select *", "select 1 as shop, product, amount + 1 as amount"
        )
        bench.dbt("run --select stored")
        expect(kettle=82, lamp=52)
        grant = (f"{bench.schema}.valid", "table", "analysts", "SELECT")
        assert grant in [row[:4] for row in bench.sql("show grants")]

        # The dependents that have followed are as their models say.
        moved = bench.jobs()
        bench.dbt("run")
        assert bench.jobs() == moved

        bench.write("models/valid.sql", MATERIALIZED + "select * from {{ ref('stored') }}")
        bench.dbt("run --select valid")
        relations["valid"] = "materialized view"
        expect(kettle=88, lamp=52, mug=14)


class TestRefusedChanges(Pipeline):
    def test_change_nothing(self, bench):
        bench.dbt("build")
        # This view sorts before `totals`, so it has moved when `totals` fails.
        bench.sql("create materialized view products as select distinct product from valid")
        jobs, relations = bench.jobs(), bench.relations()
        products = bench.subscribe("products")

        bench.edit("models/valid.sql", "product, amount from", "product from")
        message = bench.error("run --select valid")
        assert '"totals" cannot follow' in message and "amount" in message

        bench.sql("create view amounts as select amount from valid")
        bench.sql("create materialized view highest as select max(amount) from amounts")
        assert '"amounts" cannot follow' in bench.error("run --select valid")
        bench.sql("drop view amounts cascade")

        bench.edit("models/totals.sql", "as total", "as revenue")
        assert "reads its column 'total'" in bench.error("run --select totals")

        bench.edit("models/large.sql", "materialized_view", "table")
        assert '"export" would have to start again' in bench.error("run --select large")

        bench.edit("models/export.sql", "{{ ref", "select * from {{ ref")
        assert "The text of a sink is one relation" in bench.error("run --select export")

        assert bench.relations() == relations
        assert bench.jobs() | {"products": None} == jobs | {"products": None}
        bench.sql("insert into stored values ('sofa', 300)")
        assert ("sofa", 300) in bench.sql("select * from large")
        products.wait_for([("kettle",), ("lamp",), ("mug",), ("sofa",)])
