//! Views and sinks of a table whose primary key was added while a view read it.

use rainstorm_catalog::Relation;
use rainstorm_parser::settings::TimelineUse;

use super::timeline::{job_of, run, session_with};
use super::*;

const DEFINITIONS: &str = "
    CREATE TABLE t (id INT, v BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
    CREATE TABLE events (id INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts);
    CREATE MATERIALIZED VIEW total AS SELECT SUM(v) AS v FROM t;
    ALTER TABLE t ADD PRIMARY KEY (id)";
const POSITIVE: &str = "CREATE MATERIALIZED VIEW positive AS SELECT v, id AS k FROM t WHERE v > 0";
const UPDATE: &str = "UPDATE t SET v = 1";
const DROPS: [&str; 2] = ["ALTER TABLE t DROP CONSTRAINT t_pkey", "DROP INDEX t_pkey"];

fn session_after(statements: &[&str]) -> Session {
    let mut session = session_with(TimelineUse::Writes, DEFINITIONS);
    for statement in statements {
        run(&mut session, statement);
    }
    session
}

fn sink_of(input: &str) -> String {
    format!(
        "CREATE SINK s FROM {input} WITH ('connector' = 'webhook', 'url' = 'http://127.0.0.1:1')"
    )
}

fn refusal(session: &Session, statement: &str) -> String {
    plan(&mut session.clone(), statement).unwrap_err().0.remove(0).message
}

#[test]
fn a_view_has_the_key_once_its_rows_can_change() {
    for statements in [[UPDATE, POSITIVE], [POSITIVE, UPDATE]] {
        let session = session_after(&statements);
        assert_eq!(session.table("positive").unwrap().primary_key, ["k"], "{statements:?}");
    }
}

#[test]
fn the_source_of_a_view_learns_the_key() {
    let job = job_of(&session_after(&[UPDATE, POSITIVE]), "positive");
    let mut sources = job.stages.iter().filter_map(|stage| stage.source.as_ref());
    assert_eq!(sources.next().unwrap().request().primary_key, [0]);
}

#[test]
fn a_sink_has_the_key_also_behind_append_only_views() {
    let plain = "CREATE VIEW plain AS SELECT * FROM positive";
    let second = "CREATE MATERIALIZED VIEW second AS SELECT k + 0 AS other, k FROM plain";
    let keyless = "CREATE MATERIALIZED VIEW keyless AS SELECT v FROM positive";
    for (input, key) in [
        ("t", &["id"][..]),
        ("positive", &["k"]),
        ("plain", &["k"]),
        ("second", &["k"]),
        ("keyless", &[]),
    ] {
        let session = session_after(&[POSITIVE, plain, second, keyless, &sink_of(input)]);
        let Some(Relation::Sink(sink)) = session.catalog.exact_relation("s") else {
            panic!("there is no sink");
        };
        assert_eq!(sink.target.key, key, "{input}");
    }
}

#[test]
fn the_key_stays_while_a_view_or_a_sink_relies_on_it() {
    for (statements, dependent) in [
        ([UPDATE, POSITIVE], "materialized view 'positive'"),
        ([POSITIVE, &sink_of("positive")], "sink 's'"),
        ([UPDATE, &sink_of("t")], "sink 's'"),
    ] {
        let session = session_after(&statements);
        for drop in DROPS {
            let expected = format!("cannot change 't': {dependent} relies on its key (id)");
            assert_eq!(refusal(&session, drop), expected);
        }
    }
}

#[test]
fn the_key_can_be_dropped_under_other_views_and_sinks() {
    for statements in [[UPDATE, &sink_of("total")], [POSITIVE, &sink_of("total")]] {
        for drop in DROPS {
            let session = session_after(&[statements[0], statements[1], drop]);
            assert!(session.table("t").unwrap().key().is_empty());
        }
    }
}

#[test]
fn a_join_by_event_time_needs_rows_that_never_change() {
    let join = "CREATE MATERIALIZED VIEW joined AS SELECT t.v FROM events AS e
        JOIN t FOR SYSTEM_TIME AS OF e.ts ON t.id = e.id";
    let message = refusal(&session_after(&[join]), UPDATE);
    assert!(message.contains("'joined' needs append-only input"), "{message}");
    let message = refusal(&session_after(&[UPDATE]), join);
    assert!(message.contains("its PRIMARY KEY was added later"), "{message}");
}
