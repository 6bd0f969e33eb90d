"""JSON files as people save them, and the warnings about them in each way of running a query."""

import gzip
import json
from pathlib import Path

import pytest
from host import wait_until
from program import Rainstorm

MODES = ["batch", "streaming"]
ROWS = [{"city": "Oslo", "n": 1}, {"city": "Bern", "n": 2}]


def table(path: str, columns: str = "city STRING, n INT", options: str = "") -> str:
    return f"""CREATE TEMPORARY TABLE t ({columns}) WITH (
        'connector' = 'filesystem', 'path' = '{path}', 'format' = 'json' {options});"""


def warnings(rainstorm: Rainstorm, mode: str, definition: str) -> list[str]:
    script = f"SET 'execution.runtime-mode' = '{mode}'; {definition} SELECT * FROM t"
    result = rainstorm.attempt("sql", "-c", script)
    assert result.returncode == 0, result.stderr
    return [line for line in result.stderr.splitlines() if line.startswith("warning")]


@pytest.mark.variants
@pytest.mark.parametrize("mode", MODES)
def test_irregular_files_give_regular_rows(rainstorm: Rainstorm, tmp_path: Path, mode: str) -> None:
    indented = json.dumps(ROWS, indent=2)
    files = {
        "array.json": json.dumps(ROWS).encode(),
        "indented.json.gz": gzip.compress(indented.encode()),
        "windows.json": indented.replace("\n", "\r\n").encode("utf-16"),
        "objects.json": "".join(json.dumps(row, indent=1) for row in ROWS).encode("utf-8-sig"),
        "capitals.json": b'{"City": "Oslo", "N": 1.0, "x": NaN}\n{"CITY": "Bern", "N": 2}\n',
    }
    script = f"SET 'execution.runtime-mode' = '{mode}';"
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
        script += f"{table(name)} SELECT * FROM t; DROP TEMPORARY TABLE t;"
    found = [{"city": row["city"], "n": row["n"]} for row in rainstorm.sql(script)]
    assert found == ROWS * len(files)


def test_a_cut_off_first_line_spares_the_others(rainstorm: Rainstorm, tmp_path: Path) -> None:
    lines = ['{"city": [', *map(json.dumps, ROWS)]
    (tmp_path / "t.json").write_text("\n".join(lines))
    definition = table("t.json", options=", 'json.ignore-parse-errors' = 'true'")
    assert rainstorm.sql(f"{definition} SELECT * FROM t") == ROWS


def test_the_rows_of_one_line_keep_their_order(rainstorm: Rainstorm, tmp_path: Path) -> None:
    (tmp_path / "t.json").write_text(json.dumps([{"city": "a", "n": n} for n in range(20_000)]))
    query = """SELECT n FROM (
        SELECT n, ROW_NUMBER() OVER (PARTITION BY city ORDER BY p DESC) AS r FROM t) WHERE r = 1"""
    definition = table("t.json", "city STRING, n INT, p AS PROCTIME()")
    assert rainstorm.sql(definition + query)[-1]["n"] == 19_999


def test_the_files_of_a_commit_log_are_not_repaired(rainstorm: Rainstorm) -> None:
    rainstorm.sql(table("out", "City STRING, n INT") + "INSERT INTO t VALUES ('Oslo', 1)")
    assert rainstorm.sql(table("out") + "SELECT * FROM t") == [{"city": None, "n": 1}]


@pytest.mark.variants
@pytest.mark.parametrize("mode", MODES)
def test_warnings_are_about_all_files(rainstorm: Rainstorm, tmp_path: Path, mode: str) -> None:
    (tmp_path / "in").mkdir()
    (tmp_path / "in/a.json").write_text('{"ts": 1772445600}\n')
    (tmp_path / "in/b.json").write_text('{"ts": 1772445600, "n": null}\n')
    columns = "ts TIMESTAMP(3), n INT, town STRING"
    absent, number = sorted(
        warnings(rainstorm, mode, table("in", columns)), key=lambda it: "epoch" in it
    )
    assert "column 'town' never occurs" in absent
    assert "1772445600" in number
    assert "'json.epoch-unit' = 'seconds'" in number
    definition = table("in", "ts TIMESTAMP(3)", ", 'json.epoch-unit' = 'seconds'")
    assert warnings(rainstorm, mode, definition) == []


def test_a_submitted_job_logs_its_warnings(rainstorm: Rainstorm, tmp_path: Path) -> None:
    (tmp_path / "in").mkdir()
    (tmp_path / "in/a.json").write_text('{"town": "Oslo", "n": 1}\n')
    (tmp_path / "job.sql").write_text(
        table("in", options=", 'source.monitor-interval' = '1 s'")
        + """CREATE TEMPORARY TABLE o (city STRING, n INT) WITH ('connector' = 'blackhole');
        INSERT INTO o SELECT * FROM t;"""
    )
    rainstorm.start_cluster()
    rainstorm.run("submit", "job.sql", "--name", "towns")

    def has_warned() -> bool:
        log = rainstorm.attempt("logs", "--job", "towns", "--level", "warn")
        return "column 'city' never occurs" in log.stdout

    wait_until("the job has warned", has_warned)
