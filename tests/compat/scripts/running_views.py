"""The tables and views of a cluster that is killed, and the requests that its clients send."""

import json

ACCESS = """
CREATE USER wes PASSWORD 'wes-password' ROLE writer; CREATE USER rae PASSWORD 'rae-password';
"""
# This fails if the secret exists with another value.
SECRET = "CREATE SECRET shop AS 'kept in a secret'"

# Its rows must not expire as the entry ages.
CLICKS = """
CREATE TABLE clicks (page STRING NOT NULL, ms INT)
WITH ('connector' = 'http', 'retention' = '73000 d')
"""
# With this many requests, the log has a segment and a file of keys beside its head.
KEYED_REQUESTS = 260

TABLES = """
CREATE TABLE orders (k STRING, amount DECIMAL(8, 2), ordered_at TIMESTAMP_LTZ(3));
CREATE TABLE names (k STRING, name STRING);
CREATE TABLE events (k STRING, n INT) WITH ('connector' = 'http', 'retention' = '1 s');
INSERT INTO names VALUES ('ant', 'Anna'), ('bee', 'Ben');
INSERT INTO orders VALUES ('ant', 1.25, '2026-01-01 10:00:00'), ('bee', 2.5, NULL), (NULL, 3, NULL);
"""

QUERIES = {
    "keyed": "SELECT k, COUNT(*) AS n, SUM(amount) AS total FROM orders GROUP BY k",
    "keyless": "SELECT COUNT(*) AS n FROM orders GROUP BY k",
    "appended": "SELECT k, amount / 3 AS third, ordered_at FROM orders WHERE amount > 2",
    "stacked": "SELECT COUNT(*) AS ks, SUM(total) AS total, MIN(total) AS smallest FROM keyed",
    "on_keyless": "SELECT SUM(n) AS n, MAX(n) AS most FROM keyless",
    "on_appended": "SELECT k, COUNT(*) AS n FROM appended GROUP BY k",
    "named": "SELECT name, total FROM keyed JOIN names ON keyed.k = names.k",
    "joined": "SELECT name, amount FROM orders LEFT JOIN names ON orders.k = names.k",
    "paused": "SELECT k, MAX(amount) AS most FROM orders GROUP BY k",
    "pages": "SELECT page, COUNT(*) AS n, SUM(ms) AS ms FROM {clicks} GROUP BY page",
    "history": "SELECT k, SUM(n) AS total FROM events GROUP BY k",
}
# The operator whose state each view's checkpoint must have.
OPERATORS = dict.fromkeys(QUERIES, "GroupAggregate") | {"appended": ""}
OPERATORS |= dict.fromkeys(["named", "joined"], "ChangelogJoin")

EARLIER_ROWS = "INSERT INTO orders VALUES ('ant', 4, '2026-01-02 10:00:00'), ('dog', 5, NULL)"
ROWS_WHILE_SUSPENDED = "INSERT INTO orders VALUES ('bee', 6, NULL)"
LATER_ROWS = """
ALTER MATERIALIZED VIEW paused RESUME;
INSERT INTO orders VALUES ('ant', 0.5, NULL), (NULL, 8, '2026-01-03 10:00:00'), ('eel', 9, NULL);
INSERT INTO names VALUES ('dog', 'Dora');
"""

EARLIER_EVENTS = '{"k": "ant", "n": 1}\n{"k": "bee", "n": 2}\n'
EARLIER_HISTORY = ["ant,1", "bee,2", "k,total"]
LATER_EVENTS = '{"k": "ant", "n": 10}\n'
LATER_HISTORY = ["ant,11", "bee,2", "k,total"]


def stored_rows(table: str) -> str:
    """Returns a FROM item that reads the rows in the log of an http table, and ends."""
    return f"{table} /*+ OPTIONS('scan.bounded.mode' = 'latest-offset') */"


BATCH_QUERIES = {name: it.format(clicks=stored_rows("clicks")) for name, it in QUERIES.items()}


def clicks_of(request: int) -> str:
    """Returns the body of a request."""
    rows = ({"page": f"/page/{(request + n) % 3}", "ms": request} for n in range(5))
    return "".join(json.dumps(row) + "\n" for row in rows)


OF_LARGE_GROUPS = {
    "extremes": "SELECT max(n) AS most, count(DISTINCT n) AS ns, median(n) AS middle FROM t",
    "top": "SELECT id, n FROM t ORDER BY n DESC LIMIT 3",
    "totals": "SELECT sum(s) AS s FROM (SELECT sum(n) OVER (ORDER BY id) AS s FROM t) AS u",
    "marked": "SELECT count(*) FILTER (WHERE ends > now()) AS lasting FROM t",
    "days": "SELECT count(*) AS days FROM t, generate_series("
    "current_date - INTERVAL '2' DAY, current_date, INTERVAL '1' DAY) AS days(day)",
}

DIVIDED = {
    "extremes": "SELECT max(n) AS most, count(DISTINCT n) AS ns FROM t",
    "top": "SELECT id, n FROM t ORDER BY n DESC LIMIT 3",
    "frames": "SELECT sum(s) AS s FROM (SELECT sum(n::float8) OVER "
    "(ORDER BY id RANGE BETWEEN 5 PRECEDING AND CURRENT ROW) AS s FROM t) AS u",
    "joined": "SELECT count(*) AS c, sum(u.m) AS s FROM t JOIN u ON u.k = t.n",
    "copied": "SELECT id FROM t WHERE n > 290",
}
