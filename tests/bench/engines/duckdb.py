"""Runs the batch SQL of tests/oracle on DuckDB."""

import json
import sys
from contextlib import closing
from pathlib import Path

from ..events import Events
from ..options import PARALLELISM, Options
from ..process import Process, UnfinishedError, Usage
from ..queries import CLOCK_QUERY, FILE_QUERY, ROOT

SETTINGS = f"""SET threads = {PARALLELISM}; SET preserve_insertion_order = false;
    SET enable_progress_bar = false;"""

DEFINITIONS = """
CREATE MACRO to_char(time, pattern) AS strftime(time, pattern);
CREATE MACRO date_bin(width, time) AS time_bucket(width, time);
CREATE VIEW person AS SELECT person.* FROM '{parquet}/*.parquet' WHERE event_type = 0;
CREATE VIEW auction AS SELECT auction.* FROM '{parquet}/*.parquet' WHERE event_type = 1;
CREATE VIEW bid AS SELECT bid.* FROM '{parquet}/*.parquet' WHERE event_type = 2;
CREATE VIEW side AS FROM read_csv('{side}', columns = {{key: 'BIGINT', value: 'VARCHAR'}});
"""

# Text of the oracle, and its replacement in DuckDB's dialect.
DIALECT = {
    "(regexp_match(url, '(&|^)channel_id=([^&]*)'))[2]": (
        "nullif(regexp_extract(url, '(&|^)channel_id=([^&]*)', 2), '')"
    ),
}

# The oracle breaks ties as Rainstorm does. Nexmark does not ask for that, so it is not timed.
TIE_BREAKERS = {
    "q6": ("ORDER BY time", ", final"),
    "q9": ('bid."dateTime"', ", bid.bidder, bid.extra"),
    "q18": ("DESC", ", price, channel, url, extra"),
    "q19": ("DESC", ', bidder, channel, url, "dateTime", extra'),
}


def definitions(events: Events) -> str:
    return DEFINITIONS.format(parquet=events.parquet, side=events.side)


def oracle(name: str) -> str:
    select = (ROOT / "tests" / "oracle" / f"{name}.sql").read_text()
    for text, replacement in DIALECT.items():
        select = select.replace(text, replacement)
    return select


def hashing(select: str) -> str:
    """Returns a query that hashes every column of another query's rows."""
    return f"SELECT count(*), bit_xor(hash(*COLUMNS(*))) FROM ({select})"


def timed_statement(name: str) -> str:
    if name == CLOCK_QUERY:
        raise UnfinishedError("a batch engine has no processing time")
    select = oracle(name)
    if name in TIE_BREAKERS:
        order, rest = TIE_BREAKERS[name]
        if order + rest not in select:
            raise ValueError(f"the oracle of {name} no longer contains {order + rest}")
        select = select.replace(order + rest, order)
    if name == FILE_QUERY:
        return f"COPY ({select}) TO 'output' (FORMAT csv, PARTITION_BY (dt, hm))"
    return hashing(select)


def run(options: Options, definitions: str, statement: str, directory: Path) -> Usage:
    command = [sys.executable, "-m", f"{__package__}.duckdb_shell"]
    with closing(Process(command, directory, options.timeout)) as process:
        process.send(json.dumps(SETTINGS + definitions))
        process.wait_until_finished()
        return process.measure(json.dumps(statement))
