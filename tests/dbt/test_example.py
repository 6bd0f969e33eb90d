"""The project in sql-examples/dbt."""

import json
import shutil
from pathlib import Path

from host import wait_until

EXAMPLE = Path(__file__).parents[2] / "sql-examples" / "dbt"


class TestExample:
    def test_builds_twice_and_has_docs(self, bench, port, tmp_path, monkeypatch):
        shutil.copytree(EXAMPLE, tmp_path, dirs_exist_ok=True)
        monkeypatch.setenv("PGPORT", str(port))
        place = f"--project-dir {tmp_path} --profiles-dir {tmp_path}"
        bench.schema = "analytics"
        try:
            bench.dbt(f"build {place}")
            wait_until("there is revenue", lambda: bench.sql("select * from analytics.best_seller"))
            jobs = bench.jobs()
            assert jobs.keys() == {"quantities", "revenue", "revenue_export"}
            bench.dbt(f"build {place}")
            assert bench.jobs() == jobs
            bench.dbt(f"docs generate --no-compile {place}")
        finally:
            bench.sql("drop schema if exists analytics cascade")

        nodes = json.loads((tmp_path / "target" / "catalog.json").read_text())["nodes"]
        revenue = nodes["model.shop.revenue"]
        assert revenue["metadata"]["type"] == "MATERIALIZED VIEW"
        assert revenue["metadata"]["comment"].startswith("The revenue of each product")
        assert revenue["columns"]["product"]["comment"] == "The name of the product."
        assert nodes["model.shop.orders"]["columns"].keys() == {"product_id", "quantity"}
