"""The jobs of the corpus: at least one for each stateful operator and each layout of its state."""

import re
from dataclasses import dataclass, field
from typing import Literal

from inputs import CHANGELOG, DEFINITIONS, UPSERT


@dataclass(frozen=True)
class Insert:
    """A query and the table that it writes to."""

    table: str
    columns: str
    query: str
    mode: Literal["append", "changelog", "upsert"] = "append"
    # The columns that are compared, if some are not deterministic.
    compared: str = "*"
    format: str = "csv"
    partitioned_by: str = ""
    options: str = ""
    verb: str = "INTO"
    # The columns that the check declares, if it reads them with other types.
    read_as: str = ""

    def create(self, name: str, columns: str, options: str) -> str:
        partitions = f" PARTITIONED BY ({self.partitioned_by})" if self.partitioned_by else ""
        return (
            f"CREATE TEMPORARY TABLE {name} ({columns}){partitions} WITH ("
            f"'connector' = 'filesystem', 'path' = 'sdfs:///out/{self.table}', "
            f"'format' = '{self.format}'{options});"
        )

    def definition(self) -> str:
        options = {"append": "", "changelog": CHANGELOG, "upsert": UPSERT}[self.mode]
        return self.create(f"out_{self.table}", self.columns, options + self.options)

    def statement(self) -> str:
        return f"INSERT {self.verb} out_{self.table}\n{self.query};"

    def check(self) -> str:
        """Returns SQL that reads the result.

        A changelog is read as plain lines and summed, so a retraction of a row that was never
        written shows as a negative number of copies.
        """
        if self.read_as:
            return f"{self.create('lines', self.read_as, '')} SELECT {self.compared} FROM lines"
        if self.mode != "changelog":
            return f"{self.definition()} SELECT {self.compared} FROM out_{self.table}"
        names = ", ".join(column.split()[0] for column in self.columns.split(", "))
        return (
            f"{self.create('lines', 'op STRING, ' + self.columns, '')} "
            f"SELECT {self.compared} FROM (SELECT {names}, "
            "SUM(CASE WHEN op IN ('+I', '+U') THEN 1 ELSE -1 END) AS copies "
            f"FROM lines GROUP BY {names}) WHERE copies <> 0"
        )


@dataclass(frozen=True)
class Job:
    """A script, and the operator whose state its checkpoint must hold."""

    name: str
    operator: str
    inserts: list[Insert]
    settings: dict[str, str] = field(default_factory=dict)
    statement_set: bool = False
    definitions: list[str] = field(default_factory=list)

    def sources(self) -> list[str]:
        words = {word for insert in self.inserts for word in re.findall(r"\w+", insert.query)}
        return [table for table in DEFINITIONS if table in words]

    def script(self) -> str:
        settings = {"execution.checkpointing.interval": "1 s", "parallelism.default": "2"}
        lines = [f"SET '{key}' = '{value}';" for key, value in (settings | self.settings).items()]
        lines += [f"{DEFINITIONS[table]};" for table in self.sources()]
        lines += [f"{definition};" for definition in self.definitions]
        lines += [insert.definition() for insert in self.inserts]
        statements = [insert.statement() for insert in self.inserts]
        if self.statement_set:
            statements = ["EXECUTE STATEMENT SET BEGIN", *statements, "END;"]
        return "\n".join(lines + statements) + "\n"


def appending(
    name: str, operator: str, columns: str, query: str, settings: dict[str, str] | None = None
) -> Job:
    return Job(name, operator, [Insert(name, columns, query)], settings or {})


def updating(
    name: str, operator: str, columns: str, query: str, settings: dict[str, str] | None = None
) -> Job:
    return Job(name, operator, [Insert(name, columns, query, "changelog")], settings or {})


SERIAL = {"parallelism.default": "1"}
# The state carries its times, and does not expire while anyone runs these tests.
TTL = {"table.exec.state.ttl": "36500 d"}
# Keeps the ballast in an aggregate's state and out of its result.
NOTE = "CHAR_LENGTH(MAX(note))"
MINUTE = "INTERVAL '1' MINUTE"


def tumble(table: str, size: str = MINUTE) -> str:
    return f"TABLE(TUMBLE(TABLE {table}, DESCRIPTOR(ts), {size}))"


def ranked(function: str, over: str, source: str, condition: str) -> str:
    return (
        "SELECT k, id, place, CHAR_LENGTH(note)\n"
        f"FROM (SELECT *, {function}() OVER ({over}) AS place FROM {source}) WHERE {condition}"
    )


GROUP_BY = updating(
    "group_by",
    "GroupAggregate",
    "k STRING, n BIGINT, total BIGINT, low INT, high INT, mean DECIMAL(20,4), ratios DOUBLE, "
    "spread DOUBLE, middle DOUBLE, note INT",
    "SELECT k, COUNT(*), SUM(v), MIN(v), MAX(v), AVG(price), SUM(ratio),\n"
    f"  ROUND(STDDEV(ratio), 6), MEDIAN(ratio), {NOTE}\nFROM events GROUP BY k",
)
AGGREGATES = [
    GROUP_BY,
    updating(
        "group_by_distinct",
        "GroupAggregate",
        "k STRING, tags BIGINT, total BIGINT, large BIGINT, notes BIGINT, note INT",
        "SELECT k, COUNT(DISTINCT tag), SUM(DISTINCT v),\n"
        f"  COUNT(DISTINCT tag) FILTER (WHERE v > 50), COUNT(DISTINCT note), {NOTE}\n"
        "FROM events GROUP BY k",
    ),
    updating(
        "group_by_order",
        "GroupAggregate",
        "k STRING, oldest INT, newest INT, tags STRING, note INT",
        f"SELECT k, FIRST_VALUE(id), LAST_VALUE(id), LISTAGG(tag, '|'), {NOTE}\n"
        "FROM events GROUP BY k",
        SERIAL,
    ),
    updating(
        "group_by_retracting",
        "GroupAggregate",
        "k STRING, n BIGINT, total BIGINT, low INT, high INT, ratios DOUBLE, spread DOUBLE, "
        "middle DOUBLE, kinds BIGINT, note INT",
        "SELECT k, COUNT(*), SUM(v), MIN(v), MAX(v), SUM(ratio), ROUND(STDDEV(ratio), 6),\n"
        f"  MEDIAN(ratio), COUNT(DISTINCT ratio), {NOTE}\nFROM changes GROUP BY k",
    ),
    updating(
        "group_by_nested",
        "GroupAggregate",
        "tags BIGINT, largest BIGINT, note INT",
        f"SELECT COUNT(*), MAX(total), {NOTE}\n"
        "FROM (SELECT tag, SUM(v) AS total, MAX(note) AS note FROM events GROUP BY tag\n"
        "  HAVING COUNT(*) > 1)",
    ),
    updating(
        "group_by_expressions",
        "GroupAggregate",
        "initial STRING, bucket INT, total BIGINT, large BIGINT, cost DECIMAL(30,2), note INT",
        "SELECT UPPER(SUBSTRING(k FROM 1 FOR 1)), MOD(id, 3) + 1, SUM(v * 2 + 1),\n"
        "  SUM(CASE WHEN v BETWEEN 20 AND 70 THEN 1 ELSE 0 END),\n"
        f"  SUM(price * COALESCE(NULLIF(v, 3), 1)), {NOTE}\n"
        "FROM events GROUP BY UPPER(SUBSTRING(k FROM 1 FOR 1)), MOD(id, 3) + 1",
    ),
    updating(
        "decimal_division",
        "GroupAggregate",
        "k STRING, mean DECIMAL(38,12), share STRING, note INT",
        f"SELECT k, SUM(price) / COUNT(*), CAST(MAX(price) / SUM(price) AS STRING), {NOTE}\n"
        "FROM events WHERE price > 0 GROUP BY k",
    ),
    updating(
        "group_by_ttl",
        "GroupAggregate",
        "k STRING, n BIGINT, total BIGINT, note INT",
        f"SELECT k, COUNT(*), SUM(v), {NOTE} FROM changes GROUP BY k",
        TTL,
    ),
    updating(
        "grouping_sets",
        "GroupAggregate",
        "k STRING, odd INT, n BIGINT, note INT",
        f"SELECT k, odd, COUNT(*), {NOTE}\n"
        "FROM (SELECT *, MOD(id, 2) AS odd FROM events) GROUP BY ROLLUP (k, odd)",
    ),
    appending(
        "select_distinct",
        "GroupAggregate",
        "tag STRING, note INT",
        "SELECT tag, CHAR_LENGTH(note) FROM (SELECT DISTINCT tag, note FROM events)",
    ),
]

WINDOW_COLUMNS = "k STRING, closed TIMESTAMP(3), n BIGINT, total BIGINT, note INT"


def windowed(source: str, aggregates: str = "COUNT(*), SUM(v)") -> str:
    return (
        f"SELECT k, window_end, {aggregates}, {NOTE}\n"
        f"FROM {source}\nGROUP BY k, window_start, window_end"
    )


def session(table: str, gap: int) -> str:
    return f"TABLE(SESSION(TABLE {table} PARTITION BY k, DESCRIPTOR(ts), INTERVAL '{gap}' SECOND))"


def sliding(function: str, table: str, step: str, size: str) -> str:
    return f"TABLE({function}(TABLE {table}, DESCRIPTOR(ts), {step}, {size}))"


HALF_MINUTE = "INTERVAL '30' SECOND"
TWO_MINUTES = "INTERVAL '2' MINUTE"
# At a parallelism above 1 the state belongs to FinalWindowAggregate, under the same name.
TUMBLE = appending(
    "tumble_two_phase", "WindowAggregate", WINDOW_COLUMNS, windowed(tumble("events"))
)
WINDOWS = [
    appending("tumble", "WindowAggregate", WINDOW_COLUMNS, windowed(tumble("events")), SERIAL),
    TUMBLE,
    appending(
        "hop",
        "WindowAggregate",
        WINDOW_COLUMNS,
        windowed(sliding("HOP", "events", HALF_MINUTE, MINUTE)),
    ),
    appending(
        "cumulate",
        "WindowAggregate",
        WINDOW_COLUMNS,
        windowed(sliding("CUMULATE", "events", HALF_MINUTE, TWO_MINUTES)),
        SERIAL,
    ),
    appending(
        "window_distinct",
        "WindowAggregate",
        WINDOW_COLUMNS,
        windowed(tumble("events"), "COUNT(DISTINCT tag), SUM(DISTINCT v)"),
    ),
    appending(
        "window_over_changelog", "WindowAggregate", WINDOW_COLUMNS, windowed(tumble("changes"))
    ),
    appending("session", "SessionAssign", WINDOW_COLUMNS, windowed(session("events", 12))),
    appending(
        "session_over_changelog",
        "ChangelogSession",
        WINDOW_COLUMNS,
        windowed(session("changes", 8)),
    ),
]

PAIR_COLUMNS = "event INT, payment INT, paid INT, note INT"
PAIR = "SELECT e.id, p.id, p.paid, CHAR_LENGTH(CONCAT(e.note, p.note))"
SAME_WINDOW = "e.window_start = p.window_start AND e.window_end = p.window_end"
WITHIN = "p.ts BETWEEN e.ts AND e.ts + INTERVAL '45' SECOND"


def window_join(kind: str) -> str:
    return (
        f"{PAIR}\nFROM (SELECT * FROM {tumble('events')}) e\n"
        f"{kind} (SELECT * FROM {tumble('payments')}) p\nON e.id = p.id AND {SAME_WINDOW}"
    )


def join(kind: str, condition: str = "", left: str = "events") -> str:
    return f"{PAIR}\nFROM {left} e {kind} payments p ON e.id = p.id{condition}"


INTERVAL_JOIN = appending(
    "interval_join", "IntervalJoin", PAIR_COLUMNS, join("JOIN", f" AND {WITHIN}")
)
JOINS = [
    appending("window_join", "WindowJoin", PAIR_COLUMNS, window_join("JOIN")),
    appending("window_join_full", "WindowJoin", PAIR_COLUMNS, window_join("FULL JOIN")),
    INTERVAL_JOIN,
    appending(
        "interval_join_full", "IntervalJoin", PAIR_COLUMNS, join("FULL JOIN", f" AND {WITHIN}")
    ),
    appending("join", "ChangelogJoin", PAIR_COLUMNS, join("JOIN")),
    appending("join_one_bound", "ChangelogJoin", PAIR_COLUMNS, join("JOIN", " AND p.ts >= e.ts")),
    updating("join_full", "ChangelogJoin", PAIR_COLUMNS, join("FULL JOIN")),
    updating("join_retracting", "ChangelogJoin", PAIR_COLUMNS, join("LEFT JOIN", left="changes")),
    updating("join_ttl", "ChangelogJoin", PAIR_COLUMNS, join("LEFT JOIN"), TTL),
    updating(
        "join_anti",
        "ChangelogJoin",
        "id INT, note INT",
        "SELECT id, CHAR_LENGTH(note) FROM events e\n"
        "WHERE NOT EXISTS (SELECT 1 FROM payments p WHERE p.id = e.id)",
    ),
    appending(
        "lookup_join",
        "LookupJoin",
        "id INT, legs INT, note INT",
        "SELECT e.id, n.legs, CHAR_LENGTH(n.note)\n"
        "FROM (SELECT *, PROCTIME() AS now FROM events) e\n"
        "LEFT JOIN names FOR SYSTEM_TIME AS OF e.now AS n ON e.k = n.k",
    ),
]

# Jobs whose manifests have each kind of choice of the planner.
CHOICES = [
    appending(
        "join_order",
        "ChangelogJoin",
        "id INT, paid INT, note INT",
        "SELECT e.id, p.paid, CHAR_LENGTH(e.note)\n"
        "FROM events e JOIN payments p ON e.id = p.id JOIN events f ON p.paid % 50 = f.v % 50\n"
        "JOIN payments q ON f.id = q.id WHERE q.k = 'ant'",
    ),
    updating(
        "join_bound",
        "ChangelogJoin",
        "id INT, note INT",
        "SELECT id, CHAR_LENGTH(note) FROM events WHERE v > (SELECT AVG(paid) FROM payments)",
    ),
    updating(
        "join_count",
        "ChangelogJoin",
        "k STRING, matches BIGINT, note INT",
        "SELECT e.k, COUNT(p.one), CHAR_LENGTH(MAX(e.note)) FROM events e\n"
        "LEFT JOIN (SELECT id, 1 AS one FROM payments) p ON e.id = p.id GROUP BY e.k",
    ),
]

RANK_COLUMNS = "k STRING, id INT, place BIGINT, note INT"
LONGEST_FIRST = "PARTITION BY k ORDER BY CHAR_LENGTH(note) DESC, v DESC, id"
TOP_N = updating(
    "top_n", "TopN", RANK_COLUMNS, ranked("ROW_NUMBER", LONGEST_FIRST, "events", "place <= 3")
)


def running(name: str, frame: str) -> Job:
    return appending(
        name,
        "RunningAggregate",
        "id INT, total BIGINT, low INT, note INT",
        "SELECT id, SUM(v) OVER w, MIN(v) OVER w, CHAR_LENGTH(MAX(note) OVER w)\n"
        f"FROM events WINDOW w AS (PARTITION BY k ORDER BY ts {frame} PRECEDING AND CURRENT ROW)",
    )


RANKS = [
    TOP_N,
    updating(
        "top_n_retracting",
        "TopN",
        RANK_COLUMNS,
        ranked("RANK", "PARTITION BY k ORDER BY ratio DESC", "changes", "place <= 2"),
    ),
    updating(
        "top_n_ttl",
        "TopN",
        RANK_COLUMNS,
        ranked("ROW_NUMBER", LONGEST_FIRST, "events", "place <= 3"),
        TTL,
    ),
    updating(
        "dedup_first",
        "TopN",
        RANK_COLUMNS,
        ranked("ROW_NUMBER", "PARTITION BY MOD(id, 47) ORDER BY ts", "events", "place = 1"),
    ),
    updating(
        "dedup_last",
        "TopN",
        RANK_COLUMNS,
        ranked("ROW_NUMBER", "PARTITION BY MOD(id, 47) ORDER BY ts DESC", "events", "place = 1"),
    ),
    appending(
        "window_top_n",
        "TopN",
        RANK_COLUMNS,
        ranked(
            "ROW_NUMBER",
            LONGEST_FIRST.replace("BY k", "BY window_start, window_end, k"),
            tumble("events"),
            "place <= 3",
        ),
    ),
    running("running_unbounded", "ROWS BETWEEN UNBOUNDED"),
    running("running_rows", "ROWS BETWEEN 3"),
    running("running_range", f"RANGE BETWEEN {HALF_MINUTE}"),
    updating(
        "over_lead",
        "OverAggregate",
        "id INT, next INT, place BIGINT, note INT",
        "SELECT id, LEAD(id) OVER w, RANK() OVER w, CHAR_LENGTH(note)\n"
        "FROM changes WINDOW w AS (PARTITION BY k ORDER BY v, id)",
    ),
]

TOTALS = f"SELECT k, SUM(v), {NOTE} FROM events GROUP BY k"
TOTAL_COLUMNS = "k STRING, total BIGINT, note INT"
TABLES = [
    updating(
        "upsert_source",
        "TopN",
        "id INT, v INT, note INT",
        "SELECT id, v, CHAR_LENGTH(note) FROM upserts",
    ),
    Job(
        "upsert_sink",
        "Materialize",
        [
            Insert(
                "upsert_sink",
                "id INT, v INT, note STRING, PRIMARY KEY (id) NOT ENFORCED",
                "SELECT MOD(id, 47), v, note FROM changes",
                "upsert",
                compared="id, v, CHAR_LENGTH(note) AS note",
            )
        ],
        SERIAL,
    ),
    Job(
        "materialize",
        "Materialize",
        [
            Insert(
                "materialize",
                "id INT, v INT, note INT, token STRING",
                "SELECT id, v, CHAR_LENGTH(note), UUID() FROM changes",
                "changelog",
                compared="id, v, note, copies",
            )
        ],
    ),
    appending("limit", "Limit", "id INT", "SELECT id FROM events LIMIT 70", SERIAL),
    Job(
        "partitioned_sink",
        "",
        [
            Insert(
                "partitioned_sink",
                "id INT, price DECIMAL(10,2), k STRING",
                "SELECT id, price, k FROM events WHERE v > 30",
                format="parquet",
                partitioned_by="k",
                options=", 'sink.partition-commit.policy.kind' = 'success-file'",
            )
        ],
    ),
    Job(
        "statement_set",
        "GroupAggregate",
        [
            Insert("set_totals", TOTAL_COLUMNS, TOTALS, "changelog", format="json"),
            Insert("set_windows", WINDOW_COLUMNS, windowed(tumble("events")), format="parquet"),
        ],
        statement_set=True,
    ),
    Job(
        "two_inserts",
        "GroupAggregate",
        [
            Insert("first_insert", TOTAL_COLUMNS, TOTALS, "changelog"),
            Insert("second_insert", WINDOW_COLUMNS, windowed(tumble("events"))),
        ],
    ),
]

# Limit keeps one number, a lookup table is written once, and the ballast leaves a short frame.
WITHOUT_CHAIN = {"limit", "lookup_join", "running_range", "running_rows"}

CANCELLED = updating("cancelled", "GroupAggregate", TOTAL_COLUMNS, TOTALS)
SAVED = appending("saved", "WindowAggregate", WINDOW_COLUMNS, windowed(tumble("events")))
FORKED = appending("forked", "", WINDOW_COLUMNS, windowed(tumble("events")))
# Its state and manifests are small enough to be in a backup.
SMALL = updating("small", "", "k STRING, n BIGINT", "SELECT k, COUNT(*) FROM events GROUP BY k")
FOLLOWED = updating(
    "followed", "", "k STRING, n BIGINT", "SELECT k, COUNT(*) FROM followed GROUP BY k"
)

# The jobs below read bounded input. Their windows of 200 seconds span the stop.
PACED_WINDOW = "INTERVAL '200' SECOND"
PACED_COLUMNS = "k STRING, closed TIMESTAMP(3), n BIGINT, total BIGINT, kinds BIGINT, mean DOUBLE"


def paced_window(source: str, third: str = "MAX(v)") -> str:
    return (
        f"SELECT k, window_end, COUNT(*), SUM(v), {third}, AVG(CAST(v AS DOUBLE))\n"
        f"FROM {source}\nGROUP BY k, window_start, window_end"
    )


PACED_GROUP_BY = appending(
    "final_group_by",
    "GroupAggregate",
    "k STRING, n BIGINT, total BIGINT, low BIGINT, kinds BIGINT, mean DOUBLE, spread DOUBLE",
    "SELECT k, COUNT(*), SUM(v), MIN(v), COUNT(DISTINCT v), AVG(CAST(v AS DOUBLE)),\n"
    "  ROUND(STDDEV(CAST(v AS DOUBLE)), 6)\nFROM paced GROUP BY k",
)
SORT = appending(
    "sort",
    "Sort",
    "n BIGINT, v BIGINT, note INT",
    "SELECT n, v, CHAR_LENGTH(note) FROM (\n"
    "  SELECT n, v, CASE WHEN n = 1 THEN REPEAT(noise, 28) ELSE '' END AS note\n"
    "  FROM paced ORDER BY n = 1 DESC, v DESC, n LIMIT 20)",
)
OVERWRITE = Job(
    "overwrite",
    "",
    [Insert("overwrite", "n BIGINT", "SELECT n FROM paced WHERE v < 20", verb="OVERWRITE")],
)
NEXMARK_PUSHDOWN = appending(
    "nexmark_pushdown",
    "GroupAggregate",
    "bucket BIGINT, n BIGINT, highest BIGINT",
    "SELECT MOD(bid.auction, 4), COUNT(*), MAX(bid.price) FROM nexmark\n"
    "WHERE event_type = 2 GROUP BY MOD(bid.auction, 4)",
)
BOUNDED = [PACED_GROUP_BY, SORT, OVERWRITE, NEXMARK_PUSHDOWN]


def long_file(name: str, table: str) -> Job:
    # The hashes slow the job down, so that it can be stopped inside the file.
    return appending(
        name,
        "GroupAggregate",
        "k STRING, n BIGINT, total BIGINT, hash STRING",
        "SELECT k, COUNT(*), SUM(n), MAX(MD5(MD5(CAST(n AS STRING))))\n"
        f"FROM {table} WHERE n >= 100 GROUP BY k",
        SERIAL | {"execution.checkpointing.interval": "100 ms"},
    )


LONG_FILES = [long_file("inside_csv", "long_csv"), long_file("parquet_pushdown", "long_parquet")]
IRREGULAR_FILES = [long_file("inside_array", "long_array"), long_file("inside_utf16", "long_utf16")]

PACED_PAIR = "SELECT a.n, b.n FROM"
PACED_PAIR_COLUMNS = "a BIGINT, b BIGINT"


def paced_window_join(kind: str) -> str:
    return (
        f"{PACED_PAIR} (SELECT * FROM {tumble('paced', PACED_WINDOW)} WHERE v < 30) a\n"
        f"{kind} (SELECT * FROM {tumble('paced_too', PACED_WINDOW)} WHERE v < 20) b\n"
        "ON a.v = b.v AND a.window_start = b.window_start AND a.window_end = b.window_end"
    )


def paced_interval_join(kind: str) -> str:
    return (
        f"{PACED_PAIR} (SELECT * FROM paced WHERE v < 30) a\n"
        f"{kind} (SELECT * FROM paced_too WHERE v < 20) b\n"
        "ON a.v = b.v AND b.ts BETWEEN a.ts + INTERVAL '1' SECOND AND a.ts + INTERVAL '110' SECOND"
    )


# The jobs of adb8e90, which could not monitor a directory.
PACED_AGGREGATES = [
    PACED_GROUP_BY,
    Job(
        "group_by_expressions",
        "GroupAggregate",
        [
            Insert(
                "group_by_expressions",
                "bucket BIGINT, total BIGINT, third DECIMAL(38,12), noise INT",
                "SELECT MOD(n, 30) + 1, SUM(v * 2 + 1), SUM(CAST(v AS DECIMAL(10, 2))) / 3,\n"
                "  CHAR_LENGTH(MAX(noise))\nFROM paced GROUP BY MOD(n, 30) + 1",
                # adb8e90 truncates the last digit of a quotient. Later releases round it.
                compared="bucket, total, CAST(third AS DECIMAL(10, 4)) AS third, noise",
            )
        ],
    ),
    appending(
        "tumble",
        "WindowAggregate",
        PACED_COLUMNS,
        paced_window(tumble("paced", PACED_WINDOW)),
        SERIAL,
    ),
    appending(
        "hop",
        "WindowAggregate",
        PACED_COLUMNS,
        paced_window(sliding("HOP", "paced", "INTERVAL '50' SECOND", PACED_WINDOW)),
    ),
    appending(
        "cumulate_distinct",
        "WindowAggregate",
        PACED_COLUMNS,
        paced_window(
            sliding("CUMULATE", "paced", "INTERVAL '50' SECOND", PACED_WINDOW), "COUNT(DISTINCT v)"
        ),
    ),
    OVERWRITE,
    NEXMARK_PUSHDOWN,
]
PACED_JOINS = [
    appending("window_join", "WindowJoin", PACED_PAIR_COLUMNS, paced_window_join("JOIN")),
    appending("window_join_left", "WindowJoin", PACED_PAIR_COLUMNS, paced_window_join("LEFT JOIN")),
    appending("interval_join", "IntervalJoin", PACED_PAIR_COLUMNS, paced_interval_join("JOIN")),
    appending(
        "interval_join_left", "IntervalJoin", PACED_PAIR_COLUMNS, paced_interval_join("LEFT JOIN")
    ),
    appending(
        "lookup_join",
        "LookupJoin",
        "n BIGINT, name STRING",
        "SELECT p.n, l.k FROM (SELECT *, PROCTIME() AS now FROM paced) p\n"
        "JOIN names FOR SYSTEM_TIME AS OF p.now AS l ON p.v = l.legs",
    ),
]
