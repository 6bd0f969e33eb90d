"""Scans a Parquet table on S3: directly, through a proxy, and with a delay for each request."""

import time
from collections.abc import Iterator
from contextlib import closing
from functools import partial

from program import Rainstorm
from seaweedfs import KEYS, Proxy, SeaweedFs, isolated

from ..engines.rainstorm import Runner
from ..options import Options
from ..process import timed
from ..results import Figure
from .pairs import in_turns

DELAY_SECONDS = 0.03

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


def compare(options: Options, rainstorm: Rainstorm, proxy: Proxy) -> Iterator[Figure]:
    rows, server = options.size_of("s3"), proxy.target
    rainstorm.sql(TABLES.format(bucket=server.bucket(), endpoint=server.endpoint, rows=rows))
    expected = rainstorm.sql(SCAN.format(table="generated"))

    def scan(table: str, delay: float = 0) -> None:
        proxy.fault = lambda _: time.sleep(delay)
        if (found := rainstorm.sql(SCAN.format(table=table))) != expected:
            raise RuntimeError(f"the scan found {found}, but {expected} was written")

    # This scan also fills the caches.
    proxy.requests.clear()
    scan("bids")
    yield Figure("requests", rows, [len(proxy.requests)])
    direct, proxied = (partial(timed, partial(scan, table)) for table in ("direct", "bids"))
    delayed = partial(timed, partial(scan, "bids", DELAY_SECONDS))
    yield in_turns(options, "rate through a proxy over none", rows, (proxied, direct))
    case = f"rate with a delay of {DELAY_SECONDS * 1000:.0f} ms over none"
    yield in_turns(options, case, rows, (delayed, proxied))


def measure(runner: Runner) -> Iterator[Figure]:
    with (
        runner.options.new_directory() as directory,
        closing(SeaweedFs(directory)) as server,
        closing(Proxy(server)) as proxy,
        runner.cluster() as rainstorm,
    ):
        rainstorm.environment = isolated(rainstorm.environment, proxy.endpoint) | KEYS
        rainstorm.start_cluster()
        yield from compare(runner.options, rainstorm, proxy)
