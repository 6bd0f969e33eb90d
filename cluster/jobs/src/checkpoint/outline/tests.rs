//! Tests of which changes to a query are compatible with its checkpoints.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::time::{ClockRef, SystemClock};
use rainstorm_planner::Planner;
use rainstorm_planner::script::{Script, Step};
use rainstorm_planner::session::Session;

use super::*;
use crate::checkpoint::manifest::{CheckpointRef, FORMAT, Manifest};
use crate::restore::with_stored_ids;

fn plan(insert: &str, parallelism: usize) -> JobGraph {
    let table = |name: &str, columns: &str, options: &str| {
        format!(
            "CREATE TABLE {name} ({columns}) WITH ('connector' = 'filesystem', 'format' = 'csv',
               'path' = 'sdfs:///{name}'{options});"
        )
    };
    let (monitored, changes) =
        (", 'source.monitor-interval' = '1 s'", ", 'changelog.column' = 'op'");
    let timed = "k STRING, v BIGINT, w BIGINT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts";
    let text = [
        format!("SET 'parallelism.default' = '{parallelism}';"),
        table("t", timed, monitored),
        table("u", timed, monitored),
        table("log", "k STRING, v BIGINT", &format!("{monitored}{changes}")),
        table("appended", "k STRING, n BIGINT", ""),
        table("updated", "k STRING, n BIGINT", changes),
        table("elsewhere", "k STRING, n BIGINT", changes),
        format!("INSERT INTO {insert};"),
    ];
    let script = Script { text: text.concat(), base_directory: "/".into(), variables: [].into() };
    let clock: ClockRef = Arc::new(SystemClock);
    let steps = Planner::new(&clock).plan(&mut Session::default(), &script).unwrap();
    let graph = |step| if let Step::Job(job) = step { Some(job.graph) } else { None };
    steps.into_iter().find_map(graph).unwrap()
}

/// Returns the changes that prevent `after` from restoring a checkpoint that `before` took at
/// another parallelism.
fn changes_from(before: &str, after: &str, start: Start) -> String {
    let outline = serde_json::to_string(&Outline::of(&plan(before, 1))).unwrap();
    let manifest = Manifest {
        format: FORMAT,
        checkpoint: CheckpointRef { generation: 1, attempt: 1, epoch: 4, last: false },
        ancestors: Vec::new(),
        key_groups: 256,
        operators: BTreeMap::new(),
        state: Vec::new(),
        reserved: Vec::new(),
        sources: BTreeMap::new(),
        sinks: BTreeMap::new(),
        tables: BTreeMap::new(),
        query: Some(serde_json::from_str(&outline).unwrap()),
        semantics: rainstorm_core::semantics::Semantics::default(),
        choices: crate::PlanChoices::new(),
    };
    let graph = with_stored_ids(&plan(after, 3), &manifest);
    incompatible_changes(&Outline::of(&graph), &manifest, start).join("; ")
}

/// Substitutes each of two strings for `?`.
fn changes(query: &str, before: &str, after: &str) -> String {
    changes_from(&query.replace('?', before), &query.replace('?', after), Start::OwnCheckpoint)
}

const TUMBLE: &str = "FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) \
                      GROUP BY k, window_start, window_end";
const INTERVAL_JOIN: &str =
    "FROM t JOIN u ON t.k = u.k AND u.ts BETWEEN t.ts AND t.ts + INTERVAL '1' MINUTE";

#[test]
fn changes_that_affect_only_future_rows_are_allowed() {
    for (query, before, after) in [
        ("updated SELECT k, SUM(v) FROM t WHERE ? GROUP BY k", "w > 1", "w > 2"),
        ("updated SELECT k, SUM(v) * 2 AS ? FROM t GROUP BY k HAVING SUM(v) > 1", "a", "b"),
        ("appended SELECT k, x FROM t JOIN (SELECT k, v * ? AS x FROM u) s USING (k)", "2", "3"),
        (&format!("appended SELECT k, SUM(v) {TUMBLE} ?"), "", "HAVING SUM(v) > 5"),
        ("updated SELECT k, SUM(?) FROM (SELECT k, v * 2 AS ? FROM t) GROUP BY k", "x", "y"),
        ("updated SELECT k, ? FROM t", "v", "w + 1"),
        ("appended SELECT k, v FROM t WHERE ?", "v > 1", "w > 1"),
        (&format!("appended SELECT k, SUM(v) * ? {TUMBLE}"), "2", "100"),
        (&format!("appended SELECT k, SUM(v) {TUMBLE} HAVING SUM(v) > ?"), "2", "100"),
        (&format!("appended SELECT t.k, u.v * ? {INTERVAL_JOIN}"), "2", "100"),
        ("appended SELECT t.k, u.v * ? FROM t JOIN u ON t.k = u.k", "2", "100"),
    ] {
        assert_eq!(changes(query, before, after), "", "{query}");
    }
}

#[test]
fn changes_that_would_mismatch_retractions_are_refused() {
    let ranked = "(SELECT k, v, ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) AS r FROM t)";
    let totals = "(SELECT k, SUM(v) AS s FROM t GROUP BY k)";
    for (query, before, after, named) in [
        (
            "updated SELECT k, ? FROM t GROUP BY k",
            "SUM(v)",
            "SUM(v) * 100",
            "SELECT list above GROUP BY k",
        ),
        ("updated SELECT k, SUM(v) FROM t GROUP BY k ?", "", "HAVING SUM(v) > 5", "HAVING"),
        ("updated SELECT k, SUM(v) FROM t GROUP BY k HAVING SUM(v) > ?", "5", "6", "HAVING"),
        (
            &format!("updated SELECT 'all', MAX(s) FROM {totals} WHERE s > ?"),
            "5",
            "6",
            "above GROUP BY k",
        ),
        (
            &format!("updated SELECT k, v * ? FROM {ranked} WHERE r <= 2"),
            "2",
            "3",
            "above the Top-N",
        ),
        ("updated SELECT t.k, u.v * ? FROM t LEFT JOIN u ON t.k = u.k", "2", "3", "above the JOIN"),
        ("updated SELECT k, ?(v) OVER (PARTITION BY k ORDER BY w) FROM t", "SUM", "MAX", "OVER"),
        ("updated SELECT k, v * ? FROM log", "2", "3", "SELECT list"),
        ("updated SELECT k, v FROM log WHERE v > ?", "2", "3", "WHERE"),
        (
            &format!("updated SELECT k, v FROM t UNION ALL SELECT k, s + ? FROM {totals}"),
            "1",
            "2",
            "SELECT list",
        ),
    ] {
        let found = changes(query, before, after);
        assert!(found.contains(named) && found.contains("retractions"), "{query}: {found}");
    }
}

#[test]
fn a_refusal_names_the_clause_with_its_old_and_new_text() {
    assert_eq!(
        changes("updated SELECT k, ? FROM t GROUP BY k", "SUM(v)", "SUM(v) + MAX(w)"),
        "the aggregates of GROUP BY k changed (was sum(v); now sum(v), max(w))"
    );
    assert_eq!(
        changes("updated SELECT 'a', COUNT(*) FROM t GROUP BY ?", "v", "w"),
        "the keys of GROUP BY v changed (was v; now w)"
    );
    assert_eq!(
        changes("updated SELECT k, SUM(v) FROM ? GROUP BY k", "t", "u"),
        "the name of table 't' changed (was t; now u)"
    );
}

#[test]
fn a_refusal_does_not_list_the_change_column_of_the_table() {
    let found = changes("updated SELECT k, v * ? FROM log", "2", "3");
    assert!(found.contains("(was k, ") && found.contains("; now k, "), "{found}");
    let found = changes("updated SELECT k, SUM(v) * ? FROM t GROUP BY k", "2", "3");
    assert!(found.contains("(was k, ") && found.contains("; now k, "), "{found}");
}

#[test]
fn a_join_does_not_take_one_stored_column_for_another() {
    let found = changes(&format!("appended SELECT t.k, u.? {INTERVAL_JOIN}"), "v", "w");
    assert!(found.contains("needs other columns than the JOIN has stored"), "{found}");
}

#[test]
fn a_savepoint_starts_a_new_table_only_if_nothing_would_be_retracted_there() {
    let from = |select: &str| {
        changes_from(&format!("updated {select}"), &format!("elsewhere {select}"), Start::Savepoint)
    };
    assert_eq!(from(&format!("SELECT k, SUM(v) {TUMBLE}")), "");
    let found = from("SELECT k, SUM(v) FROM t GROUP BY k");
    assert!(found.contains("table 'elsewhere'") && found.contains("retract"), "{found}");
}
