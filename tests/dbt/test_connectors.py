"""Models that declare an external table or a shared source."""

import pytest
from host import wait_until
from postgres import postgres_server

MATERIALIZED = "{{ config(materialized='materialized_view') }}\n"
TABLE = "{{ config(materialized='table') }}\n"


class TestExternalTable:
    @pytest.fixture(scope="class")
    def files(self, tmp_path_factory):
        return tmp_path_factory.mktemp("events")

    @pytest.fixture(scope="class")
    def models(self, files):
        options = {"connector": "filesystem", "path": str(files), "format": "json"}
        options["source.monitor-interval"] = "100 ms"
        config = "{{{{ config(materialized='external_table', options={}) }}}}\n".format
        return {
            "events.sql": config(options) + "id int, -- the key\nunused text",
            "clicks.sql": config({"connector": "http", "size-limit": "1 gb"}) + "page text",
            "counted.sql": MATERIALIZED + "select count(id) from {{ ref('events') }}",
            "pages.sql": MATERIALIZED + "select page from {{ ref('clicks') }}",
        }

    def test_is_altered_below_its_views(self, bench, files):
        (files / "1.json").write_text('{"id": 1}\n')
        bench.dbt("run")
        jobs, relations = bench.jobs(), bench.relations()

        bench.edit("models/events.sql", "unused text", "label text")
        bench.edit("models/clicks.sql", "1 gb", "2 gb")
        bench.dbt("run")
        assert [row[0] for row in bench.sql("describe events")] == ["id", "label"]
        assert "'2 gb'" in bench.sql("show create table clicks")[0][0]

        results = bench.dbt("run --full-refresh --select events clicks")
        assert [result.message for result in results] == ["UNCHANGED"] * 2

        bench.edit("models/events.sql", "id int", "id text")
        assert "counted' depends on it" in bench.error("run --select events")

        bench.write("models/copied.sql", TABLE + "select * from {{ ref('clicks') }}")
        assert "bounded" in bench.error("run --select copied")

        assert (bench.jobs(), bench.relations()) == (jobs, relations)
        (files / "2.json").write_text('{"id": 2}\n')
        wait_until("the file is read", lambda: bench.sql("select * from counted") == [(2,)], 60)


class TestSource:
    @pytest.fixture(scope="class")
    def upstream(self):
        with postgres_server("wal_level=logical", "fsync=off") as server:
            for table in ("orders", "customers", "returns"):
                server.sql(
                    f"create table {table} (id int primary key); insert into {table} values (1)"
                )
            yield server

    @pytest.fixture(scope="class")
    def models(self, upstream):
        options = {"connector": "postgres-cdc", "hostname": "127.0.0.1", "port": upstream.port}
        options |= {"username": "postgres", "password": "unused", "database-name": "postgres"}
        config = f"config(materialized='source', options={options}, tables=['orders', 'returns'])"
        return {
            "shop.sql": "{{ " + config + " }}",
            "counted.sql": MATERIALIZED + "select count(*) from {{ ref('shop').mirror('orders') }}",
        }

    def test_keeps_its_slot_while_its_tables_change(self, bench, upstream):
        source = f"{bench.schema}_shop"

        def tables():
            rows = bench.sql("show sources")
            return [row[1].removeprefix(f"{source}.") for row in rows if row[0] == source]

        def slots():
            return upstream.sql("select slot_name from pg_replication_slots where not temporary")

        bench.dbt("run")
        jobs, first_slots = bench.jobs(), slots()
        assert tables() == ["orders", "returns"] and len(first_slots) == 1

        bench.edit("models/shop.sql", "'returns'", "'public.customers as buyers'")
        bench.dbt("run")
        assert tables() == ["buyers", "orders"]

        bench.edit("models/shop.sql", "'orders', ", "")
        assert "counted' depends on it" in bench.error("run --select shop")

        bench.edit("models/shop.sql", ", tables=['public.customers as buyers']", "")
        bench.dbt("run")
        assert tables() == ["buyers", "orders", "returns"]

        upstream.sql("insert into orders values (2)")
        wait_until("the row arrives", lambda: bench.sql("select * from counted") == [(2,)], 60)
        assert (bench.jobs(), slots()) == (jobs, first_slots)
        bench.sql(f"drop source {source} cascade")
