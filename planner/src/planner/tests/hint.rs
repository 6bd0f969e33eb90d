//! The effects of hints, and misplaced hints.

use std::collections::BTreeMap;

use rainstorm_core::graph::{OperatorSpec, SinkTarget};

use super::*;

const TABLES: &str = "
    CREATE TABLE numbers (n BIGINT)
    WITH ('connector' = 'datagen', 'number-of-rows' = '5');
    CREATE TABLE out (n BIGINT)
    WITH ('connector' = 'filesystem', 'path' = '/out', 'format' = 'json');
    CREATE VIEW few AS
    SELECT n FROM numbers /*+ OPTIONS('number-of-rows' = '${N}') */ WHERE n > 0;";

fn session() -> Session {
    let mut session = Session::default();
    plan(&mut session, TABLES).expect("plans");
    session
}

/// Returns the options of all sources and sinks of a script's jobs, sources first.
#[track_caller]
fn options(session: &mut Session, text: &str) -> Vec<String> {
    let steps = plan(session, text).unwrap_or_else(|errors| panic!("{errors}"));
    let stages = steps.iter().flat_map(|step| match step {
        Step::Job(job) => job.graph.stages.as_slice(),
        _ => &[],
    });
    let sources = stages.clone().filter_map(|stage| Some(&stage.source.as_ref()?.options));
    let sinks = stages.filter_map(|stage| match &stage.sink.as_ref()?.target {
        SinkTarget::Connector { options, .. } => Some(options),
        SinkTarget::Client => None,
    });
    let pairs = |options: &BTreeMap<String, String>| {
        let written = options.iter().filter(|(key, _)| *key != "described as");
        let pairs = written.map(|(key, value)| format!("{key}={value}"));
        pairs.collect::<Vec<_>>().join(" ")
    };
    sources.chain(sinks).map(pairs).collect()
}

#[test]
fn uses_of_a_table_with_the_same_options_are_one_source() {
    let mut session = session();
    let three = "numbers /*+ OPTIONS('number-of-rows' = '3') */";
    let sql = format!(
        "SELECT n FROM {three} UNION ALL SELECT n FROM numbers UNION ALL SELECT n FROM {three} AS c"
    );
    assert_eq!(options(&mut session, &sql), ["number-of-rows=3", "number-of-rows=5"]);
}

#[test]
fn a_path_in_a_hint_is_relative_to_the_script() {
    let mut session = session();
    let written = options(
        &mut session,
        "INSERT INTO out /*+ OPTIONS('path' = 'further') */ SELECT n FROM few",
    );
    assert_eq!(written, ["number-of-rows=7", "format=json path=file:///home/u/further"]);
    let plain = options(&mut session, "INSERT INTO out SELECT n FROM numbers");
    assert_eq!(plain, ["number-of-rows=5", "format=json path=file:///out"]);
}

#[test]
fn a_view_keeps_its_hints_in_its_text() {
    let mut session = session();
    let script = crate::to_script(&session.catalog);
    assert!(script.contains("numbers /*+ OPTIONS('number-of-rows' = '7') */"), "{script}");
    session.catalog = planner().definitions(&script).expect("restores");
    assert_eq!(options(&mut session, "SELECT * FROM few"), ["number-of-rows=7"]);
}

#[test]
fn other_hints_are_refused_by_name() {
    for (sql, expected) in [
        (
            "SELECT /*+ BROADCAST(n) */ n FROM numbers",
            "unsupported 1:12: the hint BROADCAST is not supported (the supported hints are OPTIONS after a table name, and STATE_TTL and ORDERED after SELECT)",
        ),
        (
            "SELECT n FROM numbers /*+ OPTION('a' = 'b') */",
            "unsupported 1:27: the hint OPTION is not supported (did you mean 'OPTIONS'?)",
        ),
        (
            "SELECT n FROM numbers /*+ 'a' = 'b' */",
            "parse 1:27: expected a hint, found: 'a' (a comment that begins with /*+ is a hint)",
        ),
        (
            "SELECT n\nFROM numbers /*+\n  OPTIONS('path' = 'a/*/b') */",
            "parse 2:14: this hint ends inside a string literal (a comment ends at the first */, even inside a string)",
        ),
        (
            "SELECT n FROM numbers /*+ OPTIONS('a' = 1) */",
            "parse 1:41: expected literal string, found: 1",
        ),
        ("SELECT n FROM numbers /*+ OPTIONS('a' = '1'", "parse 1:44: unterminated comment"),
        (
            "SELECT n FROM numbers /*+ OPTIONS('a' = '1', 'a' = '2') */",
            "invalid_option 1:46: option 'a' is given twice",
        ),
        (
            "SELECT n FROM numbers /*+ OPTIONS('a' = '1') */ /*+ OPTIONS('a' = '2') */",
            "invalid_option 1:61: option 'a' is given twice",
        ),
        (
            "SELECT n FROM numbers WITH (NOLOCK)",
            "unsupported 1:29: WITH (…) after a table's name is not supported (write /*+ OPTIONS('key' = 'value') */ right after the name)",
        ),
    ] {
        check_errors(&mut session(), sql, &[expected]);
    }
}

#[test]
fn a_hint_elsewhere_is_refused_where_it_stands() {
    let hint = "/*+ OPTIONS('number-of-rows' = '1') */";
    for (sql, column) in [
        (format!("SELECT {hint} n FROM numbers"), 8),
        (format!("SELECT n {hint} FROM numbers"), 10),
        (format!("SELECT n FROM numbers AS m {hint}"), 28),
        (format!("SELECT n FROM (SELECT n FROM numbers) {hint}"), 39),
        (format!("SELECT n FROM numbers WHERE n {hint} > 1"), 31),
        (format!("{hint} SELECT n FROM numbers"), 1),
        (format!("INSERT {hint} INTO out SELECT n FROM numbers"), 8),
        (format!("INSERT INTO out (n {hint}) SELECT n FROM numbers"), 20),
        (format!("DESCRIBE numbers {hint}"), 18),
        (format!("CREATE TABLE t LIKE numbers {hint}"), 29),
        (format!("CREATE FUNCTION f(x BIGINT) RETURNS BIGINT RETURN x {hint}"), 53),
        (format!("SET 'pipeline.name' = 'x' {hint}"), 27),
    ] {
        let expected = format!(
            "invalid_statement 1:{column}: an OPTIONS hint must directly follow the name of a table that is read or written (write FROM t /*+ OPTIONS('key' = 'value') */ AS x)"
        );
        check_errors(&mut session(), &sql, &[&expected]);
    }
}

#[test]
fn options_of_hints_are_checked_as_those_of_tables() {
    for (sql, expected) in [
        (
            "SELECT n FROM numbers /*+ OPTIONS('number-of-row' = '1') */",
            "invalid_option 1:35: connector 'datagen' has no option 'number-of-row' (did you mean 'number-of-rows'?)",
        ),
        (
            "INSERT INTO out /*+ OPTIONS('format' = 'xml') */ SELECT n FROM numbers",
            "invalid_option 1:40: option 'format' = 'xml': expected one of avro, avro-confluent, canal-json, csv, \
             debezium-avro-confluent, \
             debezium-json, json, json-confluent, maxwell-json, parquet, protobuf, \
             protobuf-confluent, raw",
        ),
        (
            "SELECT n FROM out /*+ OPTIONS('connector' = 'print') */",
            "invalid_option 1:31: a hint cannot change a table's connector (use CREATE TABLE … LIKE to define a table with other options)",
        ),
        (
            "SELECT n FROM out /*+ OPTIONS('path' = 'hdfs://x') */",
            "invalid_option 1:40: path 'hdfs://x': unsupported scheme 'hdfs'; the supported schemes are abfss, az, file, gs, s3, sdfs, wasbs",
        ),
        (
            "WITH w AS (SELECT 1 AS n) SELECT n FROM w /*+ OPTIONS('number-of-rows' = '1') */",
            "invalid_statement 1:55: 'w' is a WITH query, but an OPTIONS hint applies only to a table (put the hint after a table name inside its query)",
        ),
    ] {
        check_errors(&mut session(), sql, &[expected]);
    }
}

#[test]
fn what_feeds_an_input_lives_no_shorter_than_its_hint_says() {
    for (hint, expected) in [("1 h", Some(3600)), ("0 s", Some(0)), ("1 s", None)] {
        let sql = format!(
            "SET 'table.exec.state.ttl' = '1 min'; SET 'execution.runtime-mode' = 'streaming';
            SELECT /*+ STATE_TTL('a' = '{hint}') */ * FROM numbers
            JOIN (SELECT n, COUNT(*) FROM numbers GROUP BY n) AS a USING (n)"
        );
        let Some(Step::Job(job)) = plan(&mut session(), &sql).unwrap().pop() else {
            panic!("no job")
        };
        let mut nodes = job.graph.stages.iter().flat_map(|stage| &stage.chain);
        let seconds = nodes.find_map(|node| match &node.spec {
            OperatorSpec::GroupAggregate(spec) => spec.ttl.map(|ttl| ttl.as_secs()),
            _ => None,
        });
        assert_eq!(seconds, expected);
    }
}

#[test]
fn a_hint_reaches_group_by_through_its_sets_and_through_subqueries() {
    for rest in ["GROUP BY ROLLUP (n)", "WHERE n IN (SELECT n + 1 FROM numbers) GROUP BY n"] {
        let sql = format!(
            "SET 'execution.runtime-mode' = 'streaming';
            SELECT /*+ STATE_TTL('a' = '7 s') */ n, COUNT(*) FROM numbers AS a {rest}"
        );
        let Some(Step::Job(job)) = plan(&mut session(), &sql).unwrap().pop() else {
            panic!("no job")
        };
        let nodes = job.graph.stages.iter().flat_map(|stage| &stage.chain);
        let seconds = nodes.filter_map(|node| match &node.spec {
            OperatorSpec::GroupAggregate(spec) if !spec.keys.is_empty() => {
                Some(spec.ttl.map(|ttl| ttl.as_secs()))
            }
            _ => None,
        });
        assert_eq!(seconds.collect::<Vec<_>>(), [Some(7)], "{rest}");
    }
}
