"""Configs and materializations whose effect outlives a run."""

import pytest

COUNTS = """{{ config(materialized='materialized_view',
    indexes=[{'columns': ['n']}], grants={'select': ['first']}) }}
select id, count(*) as n from {{ ref('items') }} group by id"""

ITEMS = """{{ config(materialized='incremental', unique_key='id',
    on_schema_change='sync_all_columns') }}
select 1 as id, 'old' as label"""


class TestMaterializedView:
    @pytest.fixture(scope="class")
    def models(self):
        return {"items.sql": ITEMS, "counts.sql": COUNTS}

    def test_configs_change_in_place(self, bench):
        def grantees():
            rows = bench.sql("show grants")
            return [row[2] for row in rows if row[0] == f"{bench.schema}.counts"]

        bench.sql("create role first; create role second")
        bench.dbt("run")
        jobs, directories = bench.jobs(), bench.table_directories()
        counts = bench.subscribe("counts")
        assert [row[2] for row in bench.sql("show indexes from counts")] == ["n"]
        assert grantees() == ["first"]

        bench.edit("models/items.sql", "'old' as label", "2 as a, 3 as b union all select 2, 4, 5")
        bench.edit("models/counts.sql", "['n']", "['id', 'n']")
        bench.edit("models/counts.sql", "['first']}", "['second']}, freshness_interval='2 s'")
        bench.dbt("run")
        assert bench.sql("select id, a, b from items") == [(1, 2, 3), (2, 4, 5)]
        counts.wait_for([("1", "1"), ("2", "1")])
        assert bench.jobs() == jobs
        bench.wait_for_directories(directories)
        assert [row[2] for row in bench.sql("show indexes from counts")] == ["id, n"]
        assert grantees() == ["second"]
        freshness = "select freshness_ms from rainstorm.materialized_views where job_id = '{}'"
        assert bench.sql(freshness.format(jobs["counts"])) == [(2000,)]

        bench.edit("models/items.sql", "union all select 2", "union all select 3")
        bench.dbt("run --full-refresh")
        assert bench.sql("select id from counts") == [(1,), (3,)]
        assert bench.jobs() != jobs


CONTRACT = """
models:
  - name: items
    config: {contract: {enforced: true}}
    columns:
      - {name: id, data_type: int, constraints: [{type: primary_key}]}
      - {name: label, data_type: text}
"""


class TestTable:
    @pytest.fixture(scope="class")
    def models(self):
        return {
            "items.sql": "{{ config(materialized='table') }} select 1 as id, 'old' as label",
            "labels.sql": "select label from {{ ref('items') }}",
            "ids.sql": "select id from {{ ref('items') }}",
            "contract.yml": CONTRACT,
        }

    def test_a_failure_keeps_the_rows_and_a_broken_view_is_dropped(self, bench):
        bench.dbt("run")
        bench.edit("models/items.sql", "as label", "as label union all select 1, 'twice'")
        assert "key" in bench.error("run --select items")
        assert bench.sql("select * from labels") == [("old",)]

        bench.write("models/items.sql", "{{ config(materialized='table') }} select 2 as id")
        bench.edit("models/contract.yml", "      - {name: label, data_type: text}\n", "")
        bench.dbt("run --select items")
        assert bench.relations() == {"items": "table", "ids": "view"}
        assert bench.sql("select * from ids") == [(2,)]
