"""The input tables of the jobs.

A stream has four parts. The first three arrive before the stop, with checkpoints between them.
All parts share keys, windows and join partners, so a job that loses state writes other rows.
"""

import json
import random
import string
from collections.abc import Callable
from datetime import datetime, timedelta

# The event times of each part, in seconds. The second minute spans the stop.
PARTS = [range(40, 60), range(60, 80), range(80, 100), range(100, 140)]
LAST_PART = len(PARTS) - 1
KEYS = ["ant", "bee", "cat", "a key longer than a string view", "eel"]
# Closes all windows.
END_SECONDS = 3600

# A delta under 64 KiB is merged into the manifest, which leaves no chain. One such value in an
# operator's state makes the delta a file. Its period is too long for the engine's compression
# sample and short enough for the archive's.
BALLAST = "z" + "".join(random.Random(1).choices(string.ascii_lowercase, k=2500)) * 28


def monitored(name: str, columns: str, options: str = "", file_format: str = "csv") -> str:
    return (
        f"CREATE TABLE {name} ({columns}) WITH ('connector' = 'filesystem', "
        f"'path' = 'sdfs:///in/{name}', 'format' = '{file_format}', "
        f"'source.monitor-interval' = '100 ms'{options})"
    )


WATERMARK = "ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND"
CHANGELOG = ", 'changelog.column' = 'op'"
UPSERT = CHANGELOG + ", 'changelog.mode' = 'upsert'"
STREAMS = {
    "events": monitored(
        "events",
        "id INT, k STRING, v INT, price DECIMAL(10, 2), ratio DOUBLE, tag STRING, note STRING, "
        + WATERMARK,
    ),
    "payments": monitored("payments", "id INT, k STRING, paid INT, note STRING, " + WATERMARK),
    "instants": monitored("instants", "id INT, " + WATERMARK.replace("TIMESTAMP", "TIMESTAMP_LTZ")),
    "changes": monitored(
        "changes",
        # No retraction is late.
        "id INT, k STRING, v INT, ratio DOUBLE, note STRING, " + WATERMARK.replace("'5'", "'25'"),
        CHANGELOG,
    ),
    "upserts": monitored(
        "upserts", "id INT, v INT, note STRING, PRIMARY KEY (id) NOT ENFORCED", UPSERT
    ),
    "captured": monitored(
        "captured",
        "id INT, v INT, note STRING, PRIMARY KEY (id) NOT ENFORCED",
        file_format="debezium-json",
    ),
}


def timestamp(seconds: int) -> str:
    return str(datetime(2020, 1, 1) + timedelta(seconds=seconds))


def key(n: int) -> str:
    return KEYS[n % len(KEYS)]


def value(n: int) -> int:
    return n * 37 % 101


def note(n: int) -> str:
    return BALLAST if n in (PARTS[0].start, PARTS[1].start) else f"n{n % 7}"


def with_end(part: int, lines: list[str], end: str) -> list[str]:
    return [*lines, f"{end},{timestamp(END_SECONDS)}"] if part == LAST_PART else lines


def events(part: int) -> list[str]:
    def line(n: int, seconds: int) -> str:
        v = "" if n % 13 == 0 else value(n)
        price = f"{n * 53 % 97}.{n % 100:02}"
        return f"{n},{key(n)},{v},{price},{n % 9 / 4},t{n % 11},{note(n)},{timestamp(seconds)}"

    # Neighbours are swapped, within the watermark's delay. `eel` pauses, which ends a session.
    lines = [line(n, n ^ 1) for n in PARTS[part] if key(n) != "eel" or not 60 < n < 80]
    if part == LAST_PART:
        # This row is late only if the watermark survives the stop.
        lines.insert(0, line(31, 31))
    return ["id,k,v,price,ratio,tag,note,ts", *with_end(part, lines, "999,end,0,0.00,0,t,n")]


def payments(part: int) -> list[str]:
    # A payment is for the event of 12 seconds earlier, or for none.
    lines = [
        f"{n - 12 if n % 3 else n + 500},{key(n - 12)},{value(n)},{note(n)},{timestamp(n)}"
        for n in PARTS[part]
        if n % 2 == 0
    ]
    return ["id,k,paid,note,ts", *with_end(part, lines, "998,end,0,n")]


def instants(part: int) -> list[str]:
    return ["id,ts", *with_end(part, [f"{n},{timestamp(n)}" for n in PARTS[part]], "999")]


def changes(part: int) -> list[str]:
    def line(op: str, n: int, v: int) -> str:
        return f"{op},{n},{key(n)},{v},{n % 9 / 4},{note(n)},{timestamp(n)}"

    lines = []
    for n in PARTS[part]:
        lines.append(line("+I", n, value(n)))
        # Each part deletes and updates rows of the part before it.
        old = n - 19
        if old > PARTS[0].start and old % 4 == 1:
            lines.append(line("-D", old, value(old)))
        elif old > PARTS[0].start and old % 8 == 2:
            lines += [line("-U", old, value(old)), line("+U", old, value(old) + 200)]
    return ["op,id,k,v,ratio,note,ts", *with_end(part, lines, "+I,999,end,0,0,n")]


def upserts(part: int) -> list[str]:
    def line(n: int) -> str:
        row = n if note(n) == BALLAST else n * 7 % 53 + 100
        return f"{'-D' if n % 6 == 1 else '+U'},{row},{value(n)},{note(n)}"

    return ["op,id,v,note", *map(line, PARTS[part])]


def captured(part: int) -> list[str]:
    def row(n: int, v: int) -> dict[str, int | str]:
        return {"id": n, "v": v, "note": note(n)}

    messages: list[dict[str, object]] = []
    for n in PARTS[part]:
        messages.append({"op": "c", "after": row(n, value(n))})
        # Each part deletes and updates rows of the part before it.
        old = n - 19
        before = row(old, value(old))
        if old > PARTS[0].start and old % 4 == 1:
            messages.append({"op": "d", "before": before})
        elif old > PARTS[0].start and old % 4 == 2:
            messages.append({"op": "u", "before": before, "after": row(old, 200)})
    return [json.dumps(message) for message in messages]


LINES: dict[str, Callable[[int], list[str]]] = {
    "events": events,
    "payments": payments,
    "instants": instants,
    "changes": changes,
    "upserts": upserts,
    "captured": captured,
}


def extension(table: str) -> str:
    return "json" if table == "captured" else "csv"


def part_of(table: str, part: int) -> str:
    """Returns the file of one part of a stream."""
    return "\n".join(LINES[table](part)) + "\n"


# The lookup table. It has no row for `eel`.
NAMES_CSV = "k,legs,note\n" + "".join(
    f"{name},{legs},{BALLAST if legs == 6 else 'n'}\n"
    for name, legs in zip(KEYS, [6, 7, 4, 0], strict=False)
)
NAMES = """CREATE TABLE names (k STRING, legs INT, note STRING)
  WITH ('connector' = 'filesystem', 'path' = 'sdfs:///in/names.csv', 'format' = 'csv')"""

# A bounded stream that lasts 15 seconds, for jobs that finish and for releases that cannot
# monitor a directory.
PACED_ROWS = 300


def paced(name: str) -> str:
    return f"""CREATE TABLE {name} (
  n BIGINT,
  noise STRING,
  k AS CONCAT('key ', CAST(MOD(n, 5) AS STRING)),
  v AS MOD(n * 37, 101),
  ts AS TO_TIMESTAMP_LTZ(1577836800000 + n * 1000, 3),
  WATERMARK FOR ts AS ts - INTERVAL '5' SECOND
) WITH ('connector' = 'datagen', 'rows-per-second' = '20', 'fields.noise.length' = '2500',
  'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{PACED_ROWS}')"""


# A file that takes seconds to read, so that a checkpoint has a position inside it.
LONG_CSV = "n,k\n" + "".join(f"{n},k{n % 3}\n" for n in range(997)) * 200
# The keys have other lengths in UTF-16 than in UTF-8, so an offset in the wrong one is noticed.
LONG_UTF16 = LONG_CSV.replace(",k1", ",ä€").replace(",k2", ",🌧")
LONG_ARRAY = "[" + ",".join([f'{{"n":{n},"k":"k{n % 3}"}}' for n in range(997)] * 200) + "]"


def long_file(kind: str, file_format: str = "") -> str:
    return (
        f"CREATE TABLE long_{kind} (n INT, k STRING) WITH ('connector' = 'filesystem', "
        f"'path' = 'sdfs:///in/long_{kind}', 'format' = '{file_format or kind}')"
    )


FOLLOWED = """CREATE TABLE followed (k STRING) WITH ('connector' = 'filesystem',
  'path' = 'sdfs:///in/followed.log', 'format' = 'json', 'source.follow' = 'true')"""
NEXMARK = """CREATE TABLE nexmark (event_type INT, bid ROW<auction BIGINT, price BIGINT>)
  WITH ('connector' = 'nexmark', 'events' = '300', 'rows-per-second' = '20')"""

DEFINITIONS = STREAMS | {
    "names": NAMES,
    "paced": paced("paced"),
    "paced_too": paced("paced_too"),
    "long_csv": long_file("csv"),
    "long_parquet": long_file("parquet"),
    "long_array": long_file("array", "json"),
    "long_utf16": long_file("utf16", "csv"),
    "followed": FOLLOWED,
    "nexmark": NEXMARK,
}
