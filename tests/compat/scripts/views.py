"""Users, and the tables, materialized views and job that the writer `wes` owns."""

USERS = (
    "CREATE USER wes PASSWORD 'wes-password' ROLE writer; CREATE USER rae PASSWORD 'rae-password'"
)

# The views record the commit of the overwrite as the last removal of `orders`.
TABLES = r"""
CREATE TABLE orders (k STRING, amount INT);
CREATE TABLE leases (k STRING, since TIMESTAMP_LTZ(3), till TIMESTAMP_LTZ(3));
CREATE TABLE copies (k STRING, amount INT);
CREATE FUNCTION quoted(s STRING) RETURNS STRING RETURN s || '\''';
CREATE VIEW large AS SELECT quoted(k) AS k, amount FROM orders WHERE amount > 1;
INSERT INTO orders VALUES ('overwritten', 100);
INSERT OVERWRITE orders VALUES ('ant', 1), ('bee', 2), ('cat', 3);
"""

QUERIES = {
    "keyed": "SELECT k, COUNT(*) AS n, SUM(amount) AS total FROM orders GROUP BY k",
    "unkeyed": "SELECT COUNT(*) AS n FROM orders GROUP BY k",
    "stacked": "SELECT COUNT(*) AS ks, SUM(total) AS total, MIN(total) AS smallest FROM keyed",
    "paused": "SELECT k, amount FROM large",
    "leased": "SELECT k FROM leases WHERE since <= NOW() AND till > NOW()",
}
# The operator whose state each view's checkpoint must have.
OPERATORS = {
    "keyed": "GroupAggregate",
    "unkeyed": "GroupAggregate",
    "stacked": "GroupAggregate",
    "paused": "",
    "leased": "TimeFilter",
}

PAST, FUTURE = (f"CAST('{year}-01-01 00:00:00' AS TIMESTAMP_LTZ(3))" for year in (2000, 2200))
SOON = "NOW() + INTERVAL '30' SECOND"
# `leased` is suspended before SOON. Only its state can then remove `ending` and add `starting`.
LEASES = f"""
INSERT INTO leases VALUES ('expired', {PAST}, {PAST}), ('lasting', {PAST}, {FUTURE}),
  ('ending', {PAST}, {SOON}), ('starting', {SOON}, {FUTURE}),
  ('distant', {FUTURE}, {FUTURE} + INTERVAL '1' DAY)
"""

JOB = """SET 'execution.checkpointing.interval' = '500 ms';
INSERT INTO copies SELECT * FROM orders /*+ OPTIONS('source.monitor-interval' = '200 ms') */;
"""

EARLIER_ROWS = "INSERT INTO orders VALUES ('ant', 4), ('dog', 5)"
ROWS_WHILE_SUSPENDED = "INSERT INTO orders VALUES ('bee', 6)"
LATER_ROWS = f"""
ALTER MATERIALIZED VIEW paused RESUME;
ALTER MATERIALIZED VIEW leased RESUME;
INSERT INTO orders VALUES ('ant', 7), ('cat', 8), ('eel', 9);
INSERT INTO leases VALUES ('later', {PAST}, {FUTURE});
"""

# A view that is rebuilt instead of resumed has the same rows, but another build.
BUILDS = "SELECT name, state, RIGHT(job_id, 1) AS build FROM rainstorm.materialized_views"
RUNNING_JOB = "SELECT name FROM rainstorm.jobs WHERE name = 'owned' AND state = 'running'"
