//! Regression queries, each with its expected output before and at the end of input.

use rainstorm_core::graph::OperatorSpec;

use super::engine::{Changes, Emitted, plan, run};
use super::on_thread;
use super::value::Value;

/// Two batches, a second apart, and then an open end for almost an hour.
fn table(name: &str, columns: &str, first: &[&str], second: &[&str]) -> String {
    let rows = format!("{}\n\n{}", first.join("\n"), second.join("\n"));
    format!(
        "CREATE TABLE {name} ({columns}, pt AS PROCTIME(), WATERMARK FOR ts AS ts) WITH (
           'connector' = 'values', 'bounded' = 'false', 'first-batch-after-ms' = '250',
           'batch-interval-ms' = '1000', 'stays-open-ms' = '3598750', 'rows' = '\n{rows}');\n"
    )
}

/// Rows of `a` in the first windows, and one that ends them.
fn readings() -> String {
    let first = [
        r#"{"k": 1, "v": 5, "ts": "2024-01-01 00:00:01.000"}"#,
        r#"{"k": 1, "v": 7, "ts": "2024-01-01 00:00:03.000"}"#,
        r#"{"k": 2, "v": 1, "ts": "2024-01-01 00:00:03.000"}"#,
    ];
    let second = [r#"{"k": 9, "v": 9, "ts": "2024-01-01 00:00:20.000"}"#];
    table("a", "k BIGINT, v BIGINT, ts TIMESTAMP(3)", &first, &second)
}

fn net(changes: &Changes) -> Vec<String> {
    let mut counts = std::collections::BTreeMap::<String, i64>::new();
    for (row, weight) in changes {
        let row = row.iter().map(Value::to_string).collect::<Vec<_>>().join(" ");
        *counts.entry(row).or_default() += weight;
    }
    counts.retain(|_, count| *count != 0);
    counts.into_iter().map(|(row, count)| format!("{count} x {row}")).collect()
}

/// Checks what a query has emitted before the end of its input, and by then.
fn check(script: String, before: &[&'static str], end: &[&'static str]) {
    let (before, end) = (before.to_vec(), end.to_vec());
    let checked = on_thread(move || {
        for parallelism in [1, 3] {
            let graph = plan(&script, parallelism).expect("a query that is planned");
            let Emitted { mut before_end, at_end } = run(graph).expect("a job that ends");
            assert_eq!(net(&before_end), before, "before the end, {parallelism} tasks");
            before_end.extend(at_end);
            assert_eq!(net(&before_end), end, "at the end, {parallelism} tasks");
        }
    });
    checked.join().expect("the rows that it has to emit");
}

/// What a watermark brings reaches an operator that gathers changes in the same task.
#[test]
fn an_aggregate_of_window_results_is_shown_when_a_window_fires() {
    let query = "SELECT k, COUNT(*), SUM(n) FROM (
      SELECT k, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE a, DESCRIPTOR(ts), INTERVAL '2' SECOND))
      GROUP BY window_start, window_end, k) AS w GROUP BY k;";
    check(
        readings() + query,
        &["1 x 1 2 2", "1 x 2 1 1"],
        &["1 x 1 2 2", "1 x 2 1 1", "1 x 9 1 1"],
    );
}

#[test]
fn a_window_fires_before_the_end_once_the_watermark_has_passed_it() {
    let query = "SELECT window_end, COUNT(*) FROM
      TABLE(TUMBLE(TABLE a, DESCRIPTOR(ts), INTERVAL '2' SECOND)) GROUP BY window_start, window_end;";
    let first = "1 x 2024-01-01 00:00:02.000000 1";
    let second = "1 x 2024-01-01 00:00:04.000000 2";
    let last = "1 x 2024-01-01 00:00:22.000000 1";
    check(readings() + query, &[first, second], &[first, second, last]);
}

/// A bound that lies between two milliseconds.
#[test]
fn times_of_microseconds_are_compared_with_parts_of_a_millisecond() {
    let rows = [
        r#"{"k": 1, "v": 1, "ts": "2024-01-01 00:00:01.000000"}"#,
        r#"{"k": 1, "v": 2, "ts": "2024-01-01 00:00:01.000400"}"#,
        r#"{"k": 1, "v": 3, "ts": "2024-01-01 00:00:01.001000"}"#,
    ];
    let later = [r#"{"k": 9, "v": 9, "ts": "2024-01-01 00:00:20.000000"}"#];
    let query = "SELECT x.v, y.v FROM a AS x JOIN a AS y ON x.k = y.k AND x.v <> y.v
      AND x.ts BETWEEN y.ts AND y.ts + INTERVAL '0.0005' SECOND;";
    let script = table("a", "k BIGINT, v BIGINT, ts TIMESTAMP(6)", &rows, &later) + query;
    check(script, &["1 x 2 1"], &["1 x 2 1"]);
}

/// DataFusion makes an equality of two bounds that are one.
#[test]
fn times_that_are_an_exact_length_apart_are_joined() {
    let query = "SELECT x.v, y.v FROM a AS x JOIN a AS y ON x.k = y.k
      AND x.ts BETWEEN y.ts + INTERVAL '2' SECOND AND y.ts + INTERVAL '2' SECOND;";
    check(readings() + query, &["1 x 7 5"], &["1 x 7 5"]);
}

/// Seed 20241403: a row with a NULL key came and went in one batch, and a join let its retraction go first.
#[test]
fn a_row_that_comes_and_goes_at_once_does_not_pass_for_expired() {
    let query = "SET 'table.exec.state.ttl' = '2 h';
      CREATE VIEW counts AS SELECT k, COUNT(*) AS n FROM a GROUP BY k;
      SELECT x.k, y.n, y.n IN (SELECT v FROM a) FROM (SELECT k FROM a WHERE k = 9) AS x
      LEFT JOIN a AS z ON x.k = z.k LEFT JOIN counts AS y ON z.v = y.k;";
    check(readings() + query, &["1 x 9 1 TRUE"], &["1 x 9 1 TRUE"]);
}

/// Seed 7011452: what came after a NaN took its place.
#[test]
fn nan_is_the_greatest_number_of_a_window_and_infinity_may_be_its_least() {
    let row = |k, f| format!(r#"{{"k": {k}, "f": "{f}", "ts": "2024-01-01 00:00:01.000"}}"#);
    let rows = [row(1, "NaN"), row(1, "6"), row(2, "inf")];
    let rows =
        table("a", "k BIGINT, f DOUBLE, ts TIMESTAMP(3)", &[&rows[0]], &[&rows[1], &rows[2]]);
    let query =
        "SELECT k, MIN(f), MAX(f) FROM TABLE(TUMBLE(TABLE a, DESCRIPTOR(ts), INTERVAL '2' SECOND))
      GROUP BY window_start, window_end, k;";
    check(rows + query, &[], &["1 x 1 6.000000 NaN", "1 x 2 inf inf"]);
}

/// Seed 7002052, where DataFusion by itself is wrong.
#[test]
fn a_condition_on_constants_beside_a_total_leaves_its_row_out() {
    let query = "SELECT COUNT(DISTINCT nothing), COUNT(DISTINCT two) FROM (
      SELECT m, CAST(NULL AS INT) AS nothing, 2 AS two FROM (SELECT MIN(v) AS m FROM a)) WHERE nothing <> nothing;";
    check(readings() + query, &["1 x 0 0"], &["1 x 0 0"]);
}

/// Seed 7003824, where the interpreter waits for both inputs.
#[test]
fn a_window_does_not_wait_for_an_input_of_which_no_row_can_count() {
    let silent = table("b", "k BIGINT, ts TIMESTAMP(3)", &[], &[]);
    let query = "CREATE VIEW u AS SELECT k, ts FROM a UNION ALL SELECT 3, ts FROM b;
      SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE u, DESCRIPTOR(ts), INTERVAL '4' SECOND))
      WHERE k = 1 GROUP BY window_start, window_end;";
    check(readings() + &silent + query, &["1 x 2"], &["1 x 2"]);
}

/// In two tasks the new row might come a flush before the old one goes, which would be two rows.
#[test]
fn the_row_of_a_subquery_is_replaced_by_one_task() {
    let query =
        "SELECT v, (SELECT DISTINCT MAX(v) FROM a WHERE k = 1 GROUP BY k) FROM a WHERE k = 9;";
    let planned = on_thread(move || plan(&(readings() + query), 3));
    let graph = planned.join().expect("a thread that ends").expect("a query that is planned");
    let mut keyed = graph.stages.iter().filter(|stage| stage.source.is_none());
    assert!(keyed.all(|stage| stage.parallelism == 1
        || stage.chain.iter().all(|it| it.spec.facts().state.is_none())));
    check(readings() + query, &["1 x 9 7"], &["1 x 9 7"]);
}

/// Of one task there is also what the query around computes alike.
#[test]
fn a_subquery_that_is_replaced_shares_no_tasks_with_the_query_around() {
    let query = "WITH tops AS (SELECT k, MAX(v) AS top FROM a GROUP BY k)
      SELECT k, (SELECT k FROM tops WHERE top = 7) FROM tops WHERE top = 7;";
    let planned = on_thread(move || plan(&(readings() + query), 3));
    let graph = planned.join().expect("a thread that ends").expect("a query that is planned");
    let by_key = |spec: &OperatorSpec| matches!(spec, OperatorSpec::GroupAggregate(it) if !it.keys.is_empty());
    let stages = graph.stages.iter().filter(|stage| stage.chain.iter().any(|it| by_key(&it.spec)));
    assert_eq!(stages.map(|stage| stage.parallelism).collect::<Vec<_>>(), [3, 1]);
    check(readings() + query, &["1 x 1 1"], &["1 x 1 1"]);
}

/// Seed 7021736.
#[test]
fn a_window_does_not_wait_for_a_join_whose_condition_is_never_true() {
    let query = "WITH never AS (
        SELECT x.k, x.ts FROM a AS x JOIN a AS y ON x.k = y.k AND x.ts = y.ts AND 2 IS NULL)
      SELECT v FROM TABLE(TUMBLE(TABLE a, DESCRIPTOR(ts), INTERVAL '4' SECOND)) AS l
      WHERE k = 1 AND NOT EXISTS (
        SELECT 1 FROM TABLE(TUMBLE(TABLE never, DESCRIPTOR(ts), INTERVAL '4' SECOND)) AS r
        WHERE r.k = l.k AND r.window_start = l.window_start AND r.window_end = l.window_end);";
    check(readings() + query, &["1 x 5", "1 x 7"], &["1 x 5", "1 x 7"]);
}

/// Seed 9004472: a shared part and one within it began alike, and got one name.
#[test]
fn parts_that_begin_alike_are_kept_apart() {
    let twice = "COALESCE(v, k) + COALESCE(v, k)";
    let script = readings() + &format!("SELECT {twice} FROM a WHERE {twice} > v + 6;");
    check(script, &["1 x 14", "1 x 18"], &["1 x 14", "1 x 18"]);
}
