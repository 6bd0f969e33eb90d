"""Runs statements on Rainstorm or PostgreSQL: once with psycopg, or repeatedly with pgbench."""

import re
import subprocess
import tempfile
from pathlib import Path

import psycopg
from postgres import tool

from ..options import Options

CLIENTS = ["-M", "prepared", "-c", "8", "-j", "2"]


def run(server: str, text: str) -> list[tuple[object, ...]]:
    with psycopg.connect(server, autocommit=True) as connection:
        cursor = connection.execute(text)
        return cursor.fetchall() if cursor.description else []


def pgbench(options: Options, server: str, script: str, *flags: str) -> tuple[float, list[float]]:
    """Returns the rate, and with `--log` each latency in milliseconds."""
    with tempfile.TemporaryDirectory(dir=options.scratch) as directory:
        Path(directory, "script").write_text(script)
        command = [str(tool("pgbench")), "-n", "-f", "script", "-T", str(options.seconds), *flags]
        printed = subprocess.check_output([*command, server], cwd=directory, text=True)
        logs = [log.read_text().splitlines() for log in Path(directory).glob("pgbench_log*")]
    latencies = [int(line.split()[2]) / 1000 for lines in logs for line in lines]
    return float(re.findall(r"tps = ([\d.]+)", printed)[0]), latencies
