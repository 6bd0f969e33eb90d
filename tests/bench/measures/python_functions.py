"""Compares functions in Python with a plain loop, with PyFlink, and with their concurrency.

Each engine has one task. The time of a run with one row is subtracted, so that no start counts.
"""

import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet
from ask import FLINK_VERSION
from host import CACHE, conda_program, locked

from ..engines.rainstorm import Runner
from ..process import Usage, timed
from ..results import Figure
from .pairs import in_turns

DOMAIN = """
def domain(address):
    return address.strip().lower().partition("@")[2]
"""
WAIT_SECONDS, CONCURRENCY = 0.05, 100
WAIT = f"""
import asyncio
async def wait(address):
    await asyncio.sleep({WAIT_SECONDS})
    return address
"""
TABLES = """
CREATE TEMPORARY TABLE addresses (address STRING)
WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = '{format}');
CREATE TEMPORARY TABLE sink (answer STRING) WITH ('connector' = 'blackhole')"""
PYFLINK = f"""{DOMAIN}
import sys
from pyflink.table import EnvironmentSettings, TableEnvironment
from pyflink.table.udf import udf
flink = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
for key, value in [
    ("parallelism.default", "1"),
    ("python.executable", sys.executable),
    ("rest.bind-address", "127.0.0.1"),
    ("jobmanager.bind-host", "127.0.0.1"),
    ("taskmanager.bind-host", "127.0.0.1"),
]:
    flink.get_config().set(key, value)
flink.create_temporary_function("domain", udf(domain, result_type="STRING"))
for table in sys.argv[1].split(";"):
    flink.execute_sql(table)
flink.execute_sql("INSERT INTO sink SELECT domain(address) FROM addresses").wait()
"""


def install_pyflink() -> Path:
    """Returns an interpreter that has PyFlink."""
    environment = CACHE / f"pyflink-{FLINK_VERSION}"
    python = environment / "bin" / "python"
    # PyFlink has no build for a later Python.
    base = conda_program("python", "python-3.12", ["python=3.12"])
    with locked(environment):
        subprocess.run([base, "-m", "venv", environment], check=True)
        pip = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        subprocess.run([*pip, f"apache-flink=={FLINK_VERSION}"], check=True)
    return python


def addresses(count: int) -> list[str]:
    return [f" Visitor-{n}@Shop-{n % 1000}.Example " for n in range(count)]


def without_start(run: Callable[[int], object], rows: int) -> Callable[[], Usage]:
    return lambda: Usage(timed(lambda: run(rows)).seconds - timed(lambda: run(1)).seconds, 0, 0)


def plain_loop(count: int) -> Usage:
    defined: dict[str, Any] = {}
    exec(DOMAIN, defined)
    domain, rows = defined["domain"], addresses(count)
    return timed(lambda: [domain(row) for row in rows])


def measure(runner: Runner) -> Iterator[Figure]:
    options, rows = runner.options, runner.options.size_of("python")
    calls = round(options.seconds * CONCURRENCY / WAIT_SECONDS)
    with runner.cluster() as rainstorm:
        directory = rainstorm.directory
        for count in {1, rows, calls}:
            table = pa.table({"address": addresses(count)})
            pyarrow.parquet.write_table(table, directory / f"{count}.parquet")
            (directory / f"{count}.txt").write_text("\n".join(addresses(count)))
        rainstorm.environment["RAINSTORM_PYTHON"] = sys.executable
        rainstorm.environment["RAINSTORM_PYTHON_FUNCTIONS"] = "true"
        rainstorm.start_cluster()
        for name, code in [("domain", DOMAIN), ("wait", WAIT)]:
            rainstorm.sql(f"""CREATE FUNCTION {name}(address STRING) RETURNS STRING LANGUAGE PYTHON
                WITH ('concurrency' = '{CONCURRENCY}') AS $${code}$$""")

        def job(function: str, count: int) -> Callable[[], Usage]:
            def run(count: int) -> None:
                tables = TABLES.format(path=directory / f"{count}.parquet", format="parquet")
                rainstorm.sql(f"""SET 'parallelism.default' = '1'; {tables};
                    INSERT INTO sink SELECT {function}(address) FROM addresses""")

            return without_start(run, count)

        def in_pyflink(count: int) -> None:
            tables = TABLES.format(path=directory / f"{count}.txt", format="csv")
            subprocess.run([python, "-c", PYFLINK, tables], cwd=directory, check=True)

        scalar = job("domain", rows)
        jobs = scalar, lambda: plain_loop(rows)
        yield in_turns(options, "scalar: rate over a plain loop's", rows, jobs, as_rates=True)
        ideal = Usage(calls * WAIT_SECONDS / CONCURRENCY, 0, 0)
        case = f"waiting 50 ms: rate over what {CONCURRENCY} open calls allow"
        yield in_turns(options, case, calls, (job("wait", calls), lambda: ideal), as_rates=True)
        python, case = install_pyflink(), "scalar: rate over PyFlink's"
        yield in_turns(
            options, case, rows, (scalar, without_start(in_pyflink, rows)), as_rates=True
        )
