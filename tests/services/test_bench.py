"""The check of results and the report of tests/bench, without Flink."""

import os
import re
import shutil
import socket
import subprocess
import time
from contextlib import closing
from dataclasses import replace
from decimal import Decimal
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree

import duckdb
import psycopg
import pytest
from bench import agreement, compat, report, tpch
from bench.engines.duckdb import timed_statement
from bench.measures import MEASURES, checkpoints, delay, tpch_views, worker_cpu
from bench.measures.pairs import mean_of
from bench.options import MEASURES as MEASURE_NAMES
from bench.options import TPCH_QUERIES, command_line, parse_options
from bench.process import UnfinishedError, Usage
from bench.queries import CLOCK_QUERY, NAMES, Query
from bench.relay import HOST, Relay
from bench.results import Call, Checksum, Figure, Measure, Results, Timing
from host import free_ports

CALL = Call("2025-01-01T00:00:00+00:00", "build", "tests/services/run bench")
SUMS = Checksum(CALL, events=1000, rows=2, exact=10, without_ties=20)


@pytest.fixture
def printed_sums(tmp_path, monkeypatch):
    """Returns the sums of printed changes to a sink of two columns."""
    monkeypatch.setattr(agreement, "definitions", lambda _: "")

    def sums(*lines, key=""):
        sink = f"CREATE TABLE sink (\n id BIGINT,\n ts TIMESTAMP(3)\n {key}) WITH ()"
        (tmp_path / agreement.CHANGES).write_text("".join(f"{line}\n" for line in lines))
        events = SimpleNamespace(directory=tmp_path)
        return agreement.sums(Query("test", sink, "sink", ""), events, tmp_path)

    return sums


@pytest.fixture
def measured(tmp_path):
    """Runs a measure once, and returns its figures by case."""

    def run(measure, *arguments):
        command = [Path(__file__).with_name("run"), "bench", "--measures", measure, "--runs", "1"]
        command += ["--program", Path(os.environ["TEST_PROGRAM"]).resolve(), *arguments]
        command += ["--scratch", tmp_path, "--results", tmp_path / "results.json"]
        subprocess.run(command, check=True)
        figures = Results.load(tmp_path / "results.json").measures[measure].figures
        return {figure.case: figure for figure in figures}

    return run


def timing(*seconds):
    return Timing(CALL, [Usage(it, 2 * it, 100) for it in seconds])


@pytest.fixture
def results():
    results = Results(1000, "10 s", "2 cores of a test", {"DuckDB": "2", "Flink": "3"})
    results.timings = {
        "q0": {"rainstorm": timing(1, 9, 1), "duckdb": timing(2), "flink": timing(10)},
        "q1": {"rainstorm": timing(1), "duckdb": timing(8), "flink": Timing(CALL, error="no heap")},
    }
    results.checksums = {"q0": {"rainstorm": SUMS, "duckdb": replace(SUMS)}}
    return results


def test_checksums_ignore_order_retracted_rows_and_the_way_an_engine_prints(printed_sums):
    ours = printed_sums("+I[1, 2024-01-01 10:00:00.000]", "+I[2, 2024-01-01 10:00:01.500]")
    flink = printed_sums(
        "2> +I[2, 2024-01-01T09:00]",
        "2> -U[2, 2024-01-01T09:00]",
        "2> +U[2, 2024-01-01T10:00:01.500]",
        "1> +I[1, 2024-01-01T10:00]",
    )
    assert ours == flink
    assert ours[0] == 2


def test_checksums_notice_a_changed_value_and_values_in_other_rows(printed_sums):
    rows = printed_sums("+I[1, 2024-01-01 10:00:00]", "+I[2, 2024-01-01 11:00:00]")
    changed = printed_sums("+I[1, 2024-01-01 10:00:00.001]", "+I[2, 2024-01-01 11:00:00]")
    swapped = printed_sums("+I[2, 2024-01-01 10:00:00]", "+I[1, 2024-01-01 11:00:00]")
    assert len({rows, changed, swapped}) == 3


def test_the_last_change_of_a_primary_key_counts(printed_sums):
    changes = ["+I[1, 2024-01-01]", "+I[2, 2024-01-01]", "+U[1, 2024-01-02]", "-D[2, 2024-01-01]"]
    upserted = printed_sums(*changes, key=", PRIMARY KEY (id) NOT ENFORCED")
    assert upserted == printed_sums("+I[1, 2024-01-02]")


@pytest.mark.parametrize(
    ("change", "verdicts"),
    [
        ({}, {"duckdb": True, "flink": True}),
        ({"exact": 11}, {"duckdb": False, "flink": True}),
        ({"without_ties": 21}, {"duckdb": False, "flink": False}),
        ({"rows": 3}, {"duckdb": False, "flink": False}),
        ({"events": 2000}, {}),
        ({"error": "failed"}, {}),
    ],
)
def test_only_flink_may_break_ties_differently_and_missing_rows_do_not_agree(change, verdicts):
    theirs = replace(SUMS, **change)
    assert agreement.compare({"rainstorm": SUMS, "duckdb": theirs, "flink": theirs}) == verdicts


@pytest.mark.parametrize("name", [name for name in NAMES if name != CLOCK_QUERY])
def test_each_query_has_a_statement_for_duckdb_and_the_columns_that_the_check_names(name):
    assert len(duckdb.extract_statements(timed_statement(name))) == 1
    query = Query.nexmark(name)
    assert {*query.key, *agreement.TIED_COLUMNS.get(name, [])} < set(query.columns)


def test_the_report_has_ratios_of_medians_and_says_what_is_missing(results):
    text = report.markdown(results)
    assert "| q0 | 1.00 | 2.00 | 10.00 | 2.00 | 10.00 | 100 | 100 | 100 | DuckDB |" in text
    assert "| **4.00** (of 2) | **10.00** (of 1) |" in text
    assert "- Flink has no time for q1: `no heap`" in text
    assert "DuckDB was timed only on q0, q1." in " ".join(text.split())
    assert "2 cores of a test" in text
    assert report.problems(results) == []


def test_the_report_says_if_engines_did_not_run_in_turns_or_builds_differ(results):
    assert "**These" not in report.markdown(results)
    results.timings["q1"]["rainstorm"].call = Call("2025-01-02", "other", "again")
    text = " ".join(report.markdown(results).split())
    assert "DuckDB ran in a separate call, not in turns, for q1." in text
    assert "several builds" in text
    assert f"{CALL.command} again" in text


def test_different_rows_and_failures_of_rainstorm_are_problems(results):
    results.checksums["q0"]["duckdb"].rows = 3
    results.timings["q1"]["rainstorm"].error = "out of memory"
    results.measures["spill"] = Measure(CALL, "", [Figure("q17", 1, details="full", failed=True)])
    assert "**not DuckDB**" in report.markdown(results)
    assert report.problems(results) == [
        "Rainstorm has no time for q1: `out of memory`",
        "Rainstorm and DuckDB differ on q0, with 2 and 3 rows",
        "spill, q17: full",
    ]


def test_results_are_read_as_they_were_saved(results, tmp_path):
    results.measures["cores"] = Measure(CALL, "cores", [Figure("q4", 1000, [1.5])])
    results.save(tmp_path / "results.json")
    assert Results.load(tmp_path / "results.json") == results


def test_writing_the_docs_replaces_only_the_parts_that_have_all_results(results, tmp_path):
    docs = shutil.copytree(report.DOCS, tmp_path / "docs")

    def text():
        return "".join(page.read_text() for page in sorted(docs.rglob("*.md")))

    def without_comparison(text):
        return report.GENERATED.sub(lambda it: "" if it[2] == "comparison" else it[0], text)

    original, cores = text(), Measure(CALL, "cores", [Figure("q4", 1000, [1.5, 1.9, 1.6])])
    results.measures["cores"] = cores
    report.write_docs(results, docs)
    assert without_comparison(text()) == without_comparison(original)
    chart = ElementTree.parse(docs / report.CHART).getroot()
    assert "Rainstorm's rate over DuckDB's (geometric mean of 2: 4.00)" in chart.itertext()

    results.measures = {name: Measure(CALL, name, [Figure("case", 7)]) for name in MEASURES}
    results.measures["cores"] = cores
    report.write_docs(results, docs)
    for row in ["| **4.00** (of 2) |", "| 3 | 1.60 (1.50 to 1.90) |", "| kafka | case | 7 |"]:
        assert text().count(row) == 1
    assert all(CALL.command + "\n" in it[0] for it in report.GENERATED.finditer(text()))


@pytest.mark.parametrize(
    ("command", "measure", "size"),
    [
        ("nexmark --measures cores --events 7", "cores", 7),
        ("benchmark q3 latency --events 7", "kafka", 7),
        ("postgres-benchmark --rows=7", "postgres", 7),
        ("s3-benchmark 7", "s3", 7),
        ("table-benchmark --rows-per-tick 2", "tables", 50_000),
        ("view-benchmark --seconds 3 --keys 7", "views", 7),
    ],
)
def test_the_commands_of_0_2_0_select_their_measure(command, measure, size):
    name, *arguments = command.split()
    options = parse_options(compat.options_of(name, arguments))
    assert (options.engines, options.measures, options.size_of(measure)) == ([], [measure], size)


def test_reported_commands_have_no_local_paths():
    arguments = ["--program", "/a", "--runs", "1", "--results=/b", "--baseline", "/c"]
    assert command_line(arguments) == "tests/services/run bench --runs 1 --baseline PROGRAM"


def test_the_command_line_offers_every_measure():
    assert list(MEASURES) == MEASURE_NAMES


def test_an_update_ends_the_delay_of_every_row_that_it_counts():
    written = [float(second) for second in range(2 * delay.KEYS // delay.ROWS_PER_WRITE)]
    output = [(30.0, b"+I[0, 2]\n+I[1, "), (31.0, b"1]\n-U[1, 1]\n")]
    assert delay.delays(written, output) == {0: 30_000, delay.KEYS: 10_000, 1: 31_000}


def test_the_command_finds_the_same_rows_in_rainstorm_and_duckdb(tmp_path):
    command = [Path(__file__).with_name("run"), "bench", "--engines", "rainstorm,duckdb"]
    command += ["--queries", "q4", "--events", "5000", "--runs", "0"]
    command += ["--program", Path(os.environ["TEST_PROGRAM"]).resolve()]
    subprocess.run([*command, "--results", tmp_path / "results.json"], check=True)
    checksums = Results.load(tmp_path / "results.json").checksums["q4"]
    assert checksums["rainstorm"].rows > 0
    assert agreement.compare(checksums) == {"duckdb": True}


def test_one_run_on_one_worker_serves_all_numbers_of_workers_in_a_round():
    runs = []

    def run(workers):
        runs.append(workers)
        if workers == 8:
            raise UnfinishedError("out of memory")
        return worker_cpu.Run(2 + workers, messages=10, rows=500, bytes=2**30)

    four, eight = worker_cpu.compare("q4", run, 2, 1000, [4, 8])
    assert runs == [1, 4, 8, 4, 1]
    assert four.values == [2, 2]
    assert four.details.endswith("50 rows per message; 3.0 s per GiB")
    assert eight.failed and "out of memory" in eight.details
    assert mean_of("mean", 1, [four, eight]) == Figure("mean", 1, [2], "of 1 out of 2")


def test_the_oldest_listed_checkpoint_counts_with_all_its_state():
    sizes = [{"state_bytes": 50, "written_bytes": 5}, {"state_bytes": 52, "written_bytes": 7}]
    assert checkpoints.written_bytes(sizes) == 57


def test_cpu_time_is_measured_on_several_workers(measured):
    arguments = ["--events", "1000", "--measure-queries", "q7", "--worker-counts", "2"]
    figures = measured("worker-cpu", *arguments)
    assert list(figures) == ["q7, 2 workers", "geometric mean, 2 workers"]
    # A bid has about 100 bytes, and only those that may be the highest are sent.
    sent = re.findall(r"([\d.]+) bytes per event", figures["q7, 2 workers"].details)
    assert 0 < float(sent[0]) < 5
    assert all(it.rows == 10_000 and it.values[0] > 0 for it in figures.values())


@pytest.fixture
def relayed():
    """Returns the addresses of a target and of a relay to it, which adds 0.1 s."""
    target, front = ((HOST, port) for port in free_ports(2))
    with closing(Relay(front[1], lambda: target, 0.1)):
        yield target, front


def test_the_relay_delays_both_directions_and_takes_bytes_that_nobody_reads_yet(relayed):
    target, front = relayed
    with socket.create_server(target) as listener, socket.create_connection(front, 60) as client:
        server, _ = listener.accept()
        with server, server.makefile("rb") as received:
            start = time.monotonic()
            client.sendall(b"?")
            server.sendall(received.read(1))
            assert client.recv(1) == b"?"
            assert time.monotonic() - start >= 0.2
            # This is more than the kernel's buffers hold.
            data = os.urandom(1 << 20) * 100
            client.sendall(data)
            client.shutdown(socket.SHUT_WR)
            is_intact = received.read() == data
            assert is_intact


def test_the_relay_delays_datagrams_and_their_replies(relayed):
    target, front = relayed
    with (
        socket.socket(type=socket.SOCK_DGRAM) as server,
        socket.socket(type=socket.SOCK_DGRAM) as client,
    ):
        server.bind(target)
        server.settimeout(60)
        client.settimeout(60)
        start = time.monotonic()
        client.sendto(b"ping", front)
        server.sendto(*server.recvfrom(10))
        assert client.recvfrom(10) == (b"ping", front)
        assert time.monotonic() - start >= 0.2


def test_each_subscriber_gets_the_changes_of_its_key(measured):
    delay, _ = measured("subscribers", "--size", "subscribers=20", "--seconds", "1").values()
    assert delay.rows == 3000
    assert delay.values[0] > 0


def test_the_rate_is_measured_through_relays(measured):
    figures = measured("relay", "--events", "10000", "--measure-queries", "q4")
    assert list(figures) == ["q4", "geometric mean"]
    assert all(it.values[0] > 0 for it in figures.values())


@pytest.fixture(scope="module")
def tpch_data(tmp_path_factory):
    directory = tmp_path_factory.mktemp("tpch")
    tpch.generate(0.01, directory)
    return directory


def loaded_duckdb(directory):
    connection = tpch_views.open_duckdb(directory)
    writes = tpch.Writes(connection.execute(tpch_views.SLICE_KEYS).fetchall(), 2)
    connection.execute(";".join(writes.load()))
    return connection, writes


def test_each_tpch_query_has_rows_in_duckdb(tpch_data):
    connection, _ = loaded_duckdb(tpch_data)
    empty = [it for it in TPCH_QUERIES if not connection.execute(tpch.query(it, 0.01)).fetchall()]
    assert empty == []


def test_each_tpch_refresh_replaces_a_thousandth_of_the_orders(tpch_data):
    connection, writes = loaded_duckdb(tpch_data)
    for _ in range(4):
        counts = [connection.execute(it).fetchone()[0] for it in writes.next_refresh()]
        assert counts[0::2] == [15, 15] and min(counts[1::2]) > 15
    orders = "SELECT count(*), count(DISTINCT o_orderkey) FROM orders"
    assert connection.execute(orders).fetchall() == [(14_970, 14_970)]


@pytest.mark.parametrize(
    ("ours", "theirs", "agrees"),
    [
        ([("b", 1), (None, 2)], [(None, 2), ("b", 1)], True),
        ([(Decimal("0.666666"),)], [(2 / 3,)], True),
        ([(Decimal("0.666665"),)], [(2 / 3,)], False),
        ([(Decimal("1"),)], [(2 / 3,)], False),
        ([(Decimal("0.666666"),)], [(Decimal("0.666667"),)], False),
        ([(None,)], [(0.0,)], False),
        ([(1,), (1,)], [(1,)], False),
        ([(1,)], [(1, 2)], False),
    ],
)
def test_tpch_rows_may_differ_only_in_order_and_in_the_last_digit_of_a_quotient(
    ours, theirs, agrees
):
    assert (tpch.difference(ours, theirs) == "") == agrees


@pytest.mark.parametrize(
    ("error", "details"),
    [
        (psycopg.errors.FeatureNotSupported("not yet"), "refused: not yet"),
        (psycopg.errors.OutOfMemory("no memory"), "failed: no memory"),
        (None, "wrong result after the load: 0 rows, but DuckDB has 1"),
    ],
)
def test_a_tpch_query_without_the_right_rows_is_a_failed_figure(tpch_data, error, details):
    def execute(_):
        if error:
            raise error
        return SimpleNamespace(description=None)

    options = parse_options(["--measures", "tpch"])
    database = SimpleNamespace(rainstorm=SimpleNamespace(nodes={}))
    ours = SimpleNamespace(execute=execute, cancel_safe=None)
    benchmark = tpch_views.Benchmark(options, database, ours, tpch_views.open_duckdb(tpch_data))
    state, refresh = benchmark.measure("q6")
    assert (state.failed, state.details, state.values, refresh.values) == (True, details, [], [])


def test_tpch_views_have_the_rows_of_duckdb_after_a_refresh(measured):
    figures = measured("tpch", "--tpch-scale", "0.01", "--tpch-queries", "q1,q13")
    assert [case.split(":")[0] for case in figures][::2] == ["q1", "q13", "geometric mean"]
    assert all(it.values[0] > 0 for it in figures.values())


def test_tpch_views_are_estimated_and_follow_changes_of_all_their_tables(measured):
    figures = measured("tpch-together", "--tpch-scale", "0.01", "--tpch-queries", "q3")
    assert figures["estimates within a factor of two"].values == [1]
    assert all(it.values[0] > 0 for it in figures.values())


def test_an_iceberg_table_has_the_sums_of_duckdb_after_many_commits(measured):
    figures = measured("iceberg-commits", "--events", "30000")
    assert figures["ms for each commit"].details == "30 commits"
    assert [it.values[0] > 0 for it in figures.values()] == [True] * 4
