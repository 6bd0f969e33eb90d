"""Scans a Parquet table on S3 through a proxy, with and without a delay for each request.

Usage: s3_benchmark.py PROGRAM [ROWS]
"""

import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from program import Rainstorm, Row
from seaweedfs import ACCESS_KEY, SECRET_KEY, Proxy, SeaweedFs, isolated

DELAY_SECONDS = 0.03
ROWS = 30_000_000
RUNS = 5

TABLES = """
CREATE TABLE bids (auction BIGINT, price BIGINT, channel STRING) WITH (
  'connector' = 'filesystem', 'path' = 's3://{bucket}/bids', 'format' = 'parquet');
CREATE TABLE direct WITH ('s3.endpoint' = '{endpoint}') LIKE bids;
CREATE TABLE generated (auction BIGINT, price BIGINT, channel STRING) WITH (
  'connector' = 'datagen', 'number-of-rows' = '{rows}', 'rows-per-second' = '1000000000',
  'fields.auction.min' = '0', 'fields.auction.max' = '4000000000',
  'fields.price.min' = '0', 'fields.price.max' = '4000000000', 'fields.channel.length' = '8');
INSERT INTO direct SELECT * FROM generated;
"""
# Statistics cannot answer sums.
SCAN = """SELECT COUNT(*) AS n, SUM(auction) AS auctions, SUM(price) AS prices,
  SUM(CHAR_LENGTH(channel)) AS characters FROM {table}"""


def scan(program: Rainstorm, table: str, expected: list[Row]) -> float:
    """Returns the seconds that a scan takes."""
    start = time.monotonic()
    found = program.sql(SCAN.format(table=table))
    if found != expected:
        raise RuntimeError(f"the scan found {found}, but {expected} was written")
    return time.monotonic() - start


def compare(program: Rainstorm, proxy: Proxy) -> None:
    expected = program.sql(SCAN.format(table="generated"))

    def through_proxy(delay: float) -> float:
        proxy.fault = lambda _: time.sleep(delay)
        proxy.requests.clear()
        return scan(program, "bids", expected)

    def run() -> tuple[float, float, float]:
        return scan(program, "direct", expected), through_proxy(0), through_proxy(DELAY_SECONDS)

    # The first run fills the caches.
    runs = [run() for _ in range(RUNS + 1)][1:]
    direct, plain, delayed = (statistics.median(times) for times in zip(*runs, strict=True))
    shares = sorted(plain / delayed for _, plain, delayed in runs)
    print(f"{expected[0]['n']} rows, {len(proxy.requests)} requests per scan, {RUNS} runs")
    print(f"without the proxy: {direct:.2f} s; without delay: {plain:.2f} s", end="; ")
    print(f"with {DELAY_SECONDS * 1000:.0f} ms: {delayed:.2f} s")
    print(f"share of the rate without delay: {statistics.median(shares):.2f}", end=", ")
    print(f"from {shares[0]:.2f} to {shares[-1]:.2f} (target: 0.5)")


def main(binary: Path, rows: int) -> None:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (directory / "s3").mkdir()
        server = SeaweedFs(directory / "s3")
        stack.callback(server.close)
        proxy = Proxy(server)
        stack.callback(proxy.close)
        program = Rainstorm(binary, directory)
        stack.callback(program.close)
        keys = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        program.environment = isolated(program.environment, proxy.endpoint) | keys
        program.start_cluster()
        program.sql(TABLES.format(bucket=server.bucket(), endpoint=server.endpoint, rows=rows))
        compare(program, proxy)


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), int(sys.argv[2]) if len(sys.argv) > 2 else ROWS)
