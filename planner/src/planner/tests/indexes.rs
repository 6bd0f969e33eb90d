//! CREATE INDEX, DROP INDEX and SHOW INDEXES.

use std::fmt::Write as _;

use rainstorm_parser::settings::TimelineUse;

use super::timeline::{marks, run, session_with};
use super::*;

const DEFINITIONS: &str = "
    CREATE TABLE t (a INT, b STRING, x DOUBLE, c AS a + 1);
    CREATE TABLE other (a INT) WITH ('connector' = 'datagen');
    CREATE VIEW plain AS SELECT a FROM t;
    CREATE MATERIALIZED VIEW v AS SELECT b, COUNT(*) AS n FROM t GROUP BY b;
    CREATE INDEX by_n ON v (N DESC);";

#[test]
fn an_index_is_listed_and_reaches_the_scans_of_its_relation() {
    let mut session = session_with(TimelineUse::Reads, DEFINITIONS);
    run(
        &mut session,
        "CREATE INDEX ON t (b, a); CREATE INDEX ON t USING btree (b, a);
         CREATE INDEX IF NOT EXISTS ON t (b, a); CREATE INDEX IF NOT EXISTS by_n ON t (a)",
    );
    session.catalog = planner().definitions(&crate::to_document(&session.catalog)).unwrap();
    check_rows(
        &mut session,
        "SHOW INDEXES",
        "
+------------+----------+---------+
| name       | relation | columns |
+------------+----------+---------+
| by_n       | v        | n       |
| t_b_a_idx  | t        | b, a    |
| t_b_a_idx1 | t        | b, a    |
+------------+----------+---------+",
    );
    run(&mut session, "DROP INDEX t_b_a_idx1; DROP INDEX IF EXISTS t_b_a_idx1");
    for (query, expected) in [("SELECT a FROM t", vec![1, 0]), ("SELECT b FROM v", vec![1])] {
        assert_eq!(marks(&session, query)[0].as_ref().unwrap().indexes, [expected]);
    }
}

#[test]
fn an_index_follows_its_relation() {
    let mut session = session_with(TimelineUse::Reads, DEFINITIONS);
    let steps = "CREATE INDEX i ON t (a); DROP MATERIALIZED VIEW v; DROP VIEW plain;
        ALTER TABLE t ADD d INT; ALTER TABLE t RENAME TO u; CREATE TABLE copy LIKE u; SHOW INDEXES";
    check_rows(
        &mut session,
        steps,
        "
+------+----------+---------+
| name | relation | columns |
+------+----------+---------+
| i    | u        | a       |
+------+----------+---------+",
    );
}

#[test]
fn constraints_are_indexes_that_are_stored_and_copied() {
    let table = "CREATE TABLE t (a INT UNIQUE, b INT, x DOUBLE, CONSTRAINT pair UNIQUE (a, b))";
    let mut session = session_with(TimelineUse::Reads, table);
    run(
        &mut session,
        "CREATE UNIQUE INDEX ON t (x) INCLUDE (b); ALTER TABLE t ADD PRIMARY KEY (b)",
    );
    session.catalog = planner().definitions(&crate::to_document(&session.catalog)).unwrap();
    check_rows(
        &mut session,
        "ALTER TABLE t DROP CONSTRAINT t_a_key; ALTER TABLE t ADD c INT; CREATE TABLE u LIKE t; SHOW INDEXES",
        "
+-----------+----------+----------------------+
| name      | relation | columns              |
+-----------+----------+----------------------+
| pair      | t        | a, b UNIQUE          |
| t_pkey    | t        | b UNIQUE             |
| t_x_idx   | t        | x INCLUDE (b) UNIQUE |
| u_a_b_key | u        | a, b UNIQUE          |
| u_pkey    | u        | b UNIQUE             |
+-----------+----------+----------------------+",
    );
}

#[test]
fn unsupported_indexes_are_refused_by_name() {
    let (mut session, mut text) = (session_with(TimelineUse::Reads, DEFINITIONS), String::new());
    for statement in [
        "CREATE UNIQUE INDEX ON t (a) NULLS NOT DISTINCT",
        "INSERT INTO t (a) VALUES (1); CREATE UNIQUE INDEX ON t (a)",
        "CREATE TABLE u (a INT UNIQUE) WITH ('connector' = 'datagen')",
        "ALTER TABLE t ADD PRIMARY KEY (a); ALTER TABLE t ADD PRIMARY KEY (b)",
        "ALTER TABLE t ADD PRIMARY KEY (a) NOT ENFORCED",
        "ALTER TABLE t DROP CONSTRAINT by_n",
        "CREATE INDEX ON t (LOWER(b))",
        "CREATE INDEX ON t ((a + 1))",
        "CREATE INDEX ON t (a) WHERE a > 0",
        "CREATE INDEX ON t USING gin (b)",
        "CREATE INDEX ON t ()",
        "CREATE INDEX ON t (c)",
        "CREATE INDEX ON t (a, A)",
        "CREATE INDEX ON t (bb)",
        "CREATE INDEX ON other (a)",
        "CREATE INDEX ON plain (a)",
        "CREATE INDEX BY_N ON t (a)",
        "DROP INDEX by_m",
    ] {
        let error = plan(&mut session, statement).unwrap_err().0.remove(0);
        writeln!(text, "{statement}\n  {} {error}", error.code).unwrap();
    }
    insta::assert_snapshot!(text);
}
