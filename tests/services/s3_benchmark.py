"""Scans a Parquet table on S3 through a proxy, with and without a delay for each request.

Usage: s3_benchmark.py PROGRAM [ROWS]
"""

import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from program import Rainstorm
from seaweedfs import ACCESS_KEY, SECRET_KEY, Proxy, SeaweedFs, isolated

DELAY_SECONDS = 0.03
ROWS = 30_000_000
RUNS = 5

TABLE = """
CREATE TABLE bids (auction BIGINT, price BIGINT, channel STRING) WITH (
  'connector' = 'filesystem', 'path' = 's3://{bucket}/bids', 'format' = 'parquet');
CREATE TABLE generated (auction BIGINT, price BIGINT, channel STRING) WITH (
  'connector' = 'datagen', 'number-of-rows' = '{rows}', 'rows-per-second' = '1000000000',
  'fields.channel.length' = '8');
INSERT INTO bids SELECT * FROM generated;
"""
SCAN = "SELECT COUNT(*) AS n, MAX(auction), MAX(price), MAX(channel) FROM bids"


def scan(program: Rainstorm, proxy: Proxy, rows: int, delay: float) -> tuple[float, int]:
    """Returns the seconds and the requests that a scan takes."""
    proxy.fault = lambda _: time.sleep(delay)
    proxy.requests.clear()
    start = time.monotonic()
    if program.sql(SCAN)[0]["n"] != rows:
        raise RuntimeError("the scan has the wrong number of rows")
    return time.monotonic() - start, len(proxy.requests)


def main(binary: Path, rows: int) -> None:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (directory / "s3").mkdir()
        server = SeaweedFs(directory / "s3")
        stack.callback(server.kill)
        proxy = Proxy(server)
        stack.callback(proxy.close)
        program = Rainstorm(binary, directory)
        stack.callback(program.close)
        keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        program.environment = isolated(program.environment, proxy.endpoint) | keys
        program.start_cluster()
        program.sql(TABLE.format(bucket=server.bucket(), rows=rows))
        runs = [[scan(program, proxy, rows, it) for it in (0, DELAY_SECONDS)] for _ in range(RUNS)]
    plain, delayed = (statistics.median(run[index][0] for run in runs) for index in (0, 1))
    print(f"{rows} rows, {runs[-1][1][1]} requests per scan, medians of {RUNS} runs")
    print(f"without delay: {plain:.2f} s; with {DELAY_SECONDS * 1000:.0f} ms: {delayed:.2f} s")
    print(f"share of the rate: {plain / delayed:.2f}")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), int(sys.argv[2]) if len(sys.argv) > 2 else ROWS)
