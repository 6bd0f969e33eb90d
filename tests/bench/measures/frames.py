"""The CPU time of reading a result into Python, beside that of `fs export` to Parquet."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from api import Api
from program import Rainstorm

from ..engines.rainstorm import Runner
from ..process import Usage, cpu_seconds
from ..queries import ROOT
from ..results import Figure
from .pairs import cpu_ratio, in_turns

LOAD = """
CREATE TEMPORARY TABLE generated (id BIGINT, name STRING, price DOUBLE, ts TIMESTAMP(3)) WITH (
  'connector' = 'datagen', 'number-of-rows' = '{rows}', 'rows-per-second' = '1000000000',
  'fields.name.length' = '12');
CREATE TABLE result WITH ('path' = 'sdfs:///result', 'format' = '{format}')
AS SELECT * FROM generated
"""
READ = """
import sys
from rainstorm_client import Client
table = Client([sys.argv[1]]).arrow("SELECT * FROM 'sdfs:///result'")
assert table.num_rows == int(sys.argv[2])
"""


def usage_of(rainstorm: Rainstorm, command: list[str | Path]) -> Usage:
    """Runs a client. The CPU time includes its start, and the work of the nodes."""

    def spent() -> float:
        times = os.times()
        nodes = cpu_seconds(node.pid for node in rainstorm.nodes.values())
        return nodes + times.children_user + times.children_system

    environment = rainstorm.environment | {"PYTHONPATH": str(ROOT / "cluster/clients/python")}
    before, start = spent(), time.perf_counter()
    subprocess.run(
        command, cwd=rainstorm.directory, env=environment, check=True, capture_output=True
    )
    return Usage(time.perf_counter() - start, spent() - before, 0)


def measure(runner: Runner) -> Iterator[Figure]:
    rows = runner.options.size_of("frames")
    for name in "csv", "parquet":
        with runner.cluster() as rainstorm:
            rainstorm.start_cluster()
            rainstorm.sql(LOAD.format(rows=rows, format=name))
            url, run = Api.of(rainstorm).url, partial(usage_of, rainstorm)
            read = partial(run, [sys.executable, "-B", "-c", READ, url, str(rows)])
            export = partial(run, [rainstorm.binary, "fs", "export", "/result", "a.parquet"])
            yield in_turns(runner.options, f"a result in {name}", rows, (read, export), cpu_ratio)
