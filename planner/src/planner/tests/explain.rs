//! Snapshots of EXPLAIN for whole scripts.

use std::fmt::Write as _;
use std::sync::Arc;

use arrow::util::display::array_value_to_string;
use rainstorm_binder::context::Session;
use rainstorm_core::time::{ClockRef, SimulatedClock};
use rainstorm_optimizer::explain::{graph_text, written};
use rainstorm_optimizer::steps::{Script, Step};
use rainstorm_parser::error::SqlErrors;

use crate::Planner;

pub(super) const SOURCE: &str = include_str!("../../../../sql-examples/nexmark/source.sql");

pub(super) fn plan(text: &str, parallelism: usize) -> Result<Vec<Step>, SqlErrors> {
    let clock: ClockRef = Arc::new(SimulatedClock::new(0));
    let variables = [("EVENTS", "1000"), ("OUTPUT", "file:///out"), ("SIDE", "file:///side.csv")];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let text = format!("SET 'parallelism.default' = '{parallelism}';\n{text}");
    let script = Script { text, base_directory: "/base".to_owned(), variables: variables.into() };
    Planner::new(&clock).plan_steps(&mut Session::default(), &script)
}

pub(super) fn graphs(steps: &[Step]) -> String {
    let mut text = String::new();
    for step in steps {
        match step {
            Step::Job(job) => {
                let ends = if job.bounded { "bounded" } else { "unbounded" };
                let _ = writeln!(text, "Job ({ends})\n{}", graph_text(&job.graph));
                for warning in &job.warnings {
                    let _ = writeln!(text, "Warning: {warning}");
                }
            }
            Step::Batch { query, .. } => {
                let _ = writeln!(text, "Batch\n{}", written(&query.plan).display_indent());
            }
            _ => {}
        }
    }
    text
}

/// Returns the graphs of a script over Nexmark's source, with parallelism 2.
fn nexmark(query: &str) -> String {
    match plan(&format!("{SOURCE}\n{query}"), 2) {
        Ok(steps) => graphs(&steps),
        Err(errors) => format!("ERROR {errors:?}"),
    }
}

/// Returns the errors of a script over Nexmark's source.
fn complaints(query: &str) -> String {
    match plan(&format!("{SOURCE}{TABLES}{query}"), 2) {
        Ok(steps) => format!("planned:\n{}", graphs(&steps)),
        Err(errors) => {
            let lines = errors.0.iter().map(|error| {
                let help = error.help.as_deref().map(|help| format!(" ({help})"));
                format!("[{}] {}{}", error.code, error.message, help.unwrap_or_default())
            });
            lines.collect::<Vec<_>>().join("\n")
        }
    }
}

/// Returns the graphs of a script over Nexmark's source and the tables below.
fn graph(query: &str) -> String {
    nexmark(&format!("{TABLES}{query}"))
}

const TABLES: &str = "
CREATE TABLE files (a INT, b VARCHAR, c TIMESTAMP(3))
WITH ('connector' = 'filesystem', 'path' = 'files', 'format' = 'csv');
CREATE TABLE endless (k BIGINT, v BIGINT, ts TIMESTAMP(3), p AS PROCTIME(),
  WATERMARK FOR ts AS ts - INTERVAL '1' SECOND)
WITH ('connector' = 'datagen', 'rows-per-second' = '1');
CREATE TABLE printed (k BIGINT, v BIGINT) WITH ('connector' = 'print');
";

macro_rules! nexmark_queries {
    ($($name:ident: $file:literal,)*) => {$(
        #[test]
        fn $name() {
            let query = include_str!(concat!("../../../../sql-examples/nexmark/", $file));
            insta::assert_snapshot!(nexmark(query));
        }
    )*};
}

nexmark_queries! {
    q0: "q0.sql",
    q1: "q1.sql",
    q2: "q2.sql",
    q3: "q3.sql",
    q4: "q4.sql",
    q5: "q5.sql",
    q6: "q6.sql",
    q7: "q7.sql",
    q8: "q8.sql",
    q9: "q9.sql",
    q10: "q10.sql",
    q11: "q11.sql",
    q12: "q12.sql",
    q13: "q13.sql",
    q14: "q14.sql",
    q15: "q15.sql",
    q16: "q16.sql",
    q17: "q17.sql",
    q18: "q18.sql",
    q19: "q19.sql",
    q20: "q20.sql",
    q21: "q21.sql",
    q22: "q22.sql",
    q23: "q23.sql",
}

#[test]
fn flights() {
    let steps = plan(include_str!("../../../../sql-examples/flights.sql"), 2).unwrap();
    insta::assert_snapshot!(graphs(&steps));
}

#[test]
fn older_group_windows_are_windowing_tables() {
    insta::assert_snapshot!(graph(
        "SELECT bidder, COUNT(*) AS n, TUMBLE_START(dateTime, INTERVAL '10' SECOND) AS s,
           TUMBLE_ROWTIME(dateTime, INTERVAL '10' SECOND) AS t
         FROM bid WHERE price > 100
         GROUP BY bidder, TUMBLE(dateTime, INTERVAL '10' SECOND) HAVING COUNT(*) > 1;
         SELECT HOP_END(p, INTERVAL '2' SECOND, INTERVAL '10' SECOND), MAX(v)
         FROM endless AS e GROUP BY HOP(e.p, INTERVAL '2' SECOND, INTERVAL '10' SECOND);"
    ));
}

#[test]
fn windowing_tables_are_written_in_several_ways() {
    insta::assert_snapshot!(graph(
        "SELECT COUNT(*) FROM TUMBLE(bid, dateTime, INTERVAL '1' MINUTE) GROUP BY window_start;
         SELECT window_end, COUNT(*) FROM TABLE(CUMULATE(DATA => TABLE bid,
           TIMECOL => DESCRIPTOR(dateTime), STEP => INTERVAL '1' HOUR, SIZE => INTERVAL '1' DAY))
         GROUP BY window_start, window_end;
         SELECT auction, window_start, window_time
         FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(dateTime), INTERVAL '10' SECOND, INTERVAL '1' SECOND));"
    ));
}

#[test]
fn inserts_share_their_source() {
    insta::assert_snapshot!(graph(
        "INSERT INTO printed SELECT auction, price FROM bid;
         INSERT INTO printed SELECT bidder, COUNT(*) FROM bid GROUP BY bidder;
         INSERT INTO printed SELECT auction, MAX(price)
         FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(dateTime), INTERVAL '10' SECOND))
         GROUP BY auction, window_start, window_end;"
    ));
}

#[test]
fn inserts_with_other_filters_share_their_source() {
    let plan = graph(
        "INSERT INTO printed SELECT k, k FROM endless WHERE k = 1;
         INSERT INTO printed SELECT k, v FROM endless WHERE v = 2;
         INSERT INTO printed SELECT k, v FROM endless;
         INSERT INTO printed SELECT k, SUM(v)
         FROM TABLE(TUMBLE(TABLE endless, DESCRIPTOR(ts), INTERVAL '10' SECOND)) WHERE v % 7 = 1
         GROUP BY k, window_start, window_end;",
    );
    assert_eq!(plan.matches("Source:").count(), 1, "{plan}");
}

#[test]
fn what_is_drawn_by_lot_is_drawn_by_each_use() {
    let times_computed = |value: &str| {
        let plan = graph(&format!(
            "WITH w AS (SELECT k, {value} AS r FROM endless)
             SELECT * FROM w UNION ALL SELECT * FROM w;"
        ));
        plan.matches(value).count()
    };
    assert_eq!(["UUID()", "NOW()", "v + 1"].map(times_computed), [2, 1, 1]);
}

#[test]
fn filters_without_columns_leave_the_watermark_in_place() {
    for condition in ["RANDOM() < 0.5", "NOW() > TIMESTAMP '2020-01-01 00:00:00'"] {
        let plan = graph(&format!(
            "SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE endless, DESCRIPTOR(ts), INTERVAL '1' DAY))
             WHERE {condition} AND k > 1 GROUP BY window_start, window_end;"
        ));
        assert!(plan.contains("    Watermark: ts"), "{plan}");
    }
}

/// Returns the logical plan that EXPLAIN shows for a query over the tables above.
fn logical(query: &str) -> String {
    let steps = plan(&format!("{SOURCE}{TABLES}EXPLAIN {query}"), 1).unwrap();
    let Some(Step::Rows(rows)) = steps.last() else { panic!("rows") };
    let text = rows.column(0);
    let lines: Vec<String> =
        (0..rows.num_rows()).map(|row| array_value_to_string(text, row).unwrap()).collect();
    lines.into_iter().take_while(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
}

#[test]
fn properties_are_shown_where_rows_are_more_than_appended() {
    let queries = [
        "SELECT a.k, COUNT(*) FROM (SELECT DISTINCT k, ts FROM endless) AS a GROUP BY a.k",
        "SELECT window_end, COUNT(*) FROM
         TABLE(TUMBLE(TABLE endless, DESCRIPTOR(p), INTERVAL '1' DAY)) GROUP BY window_start, window_end",
        "SELECT a.id, b.price FROM auction AS a LEFT JOIN bid AS b ON a.id = b.auction AND
         b.dateTime BETWEEN a.dateTime AND a.dateTime + INTERVAL '10' SECOND",
        "INSERT INTO files SELECT CAST(COUNT(*) AS INT), b, c FROM files GROUP BY b, c",
    ];
    let text: Vec<String> = queries.iter().map(|query| logical(query)).collect();
    insta::assert_snapshot!(text.join("\n\n"));
}

#[test]
fn a_table_may_be_looked_up_twice_and_in_itself() {
    let lookup = "FOR SYSTEM_TIME AS OF e.p";
    let sources = |query: &str| graph(query).matches("Source:").count();
    let twice = format!(
        "SELECT e.k FROM endless AS e JOIN files {lookup} AS f ON e.k = f.a
         JOIN files {lookup} AS g ON f.a = g.a + 1;"
    );
    assert_eq!(sources(&twice), 2, "{}", graph(&twice));
    let itself = "CREATE VIEW timed AS SELECT a, PROCTIME() AS p FROM files;
        SELECT e.a FROM timed AS e JOIN files FOR SYSTEM_TIME AS OF e.p AS f ON e.a = f.a;";
    assert_eq!(sources(itself), 2, "{}", graph(itself));
}

#[test]
fn subqueries_over_windows_wait_for_the_watermark() {
    let windows = "SELECT k, window_start, window_end FROM
        TABLE(TUMBLE(TABLE endless, DESCRIPTOR(ts), INTERVAL '1' DAY))";
    for condition in ["EXISTS", "NOT EXISTS", "k IN", "k NOT IN"] {
        let plan = graph(&format!(
            "CREATE VIEW w AS {windows};
             SELECT k FROM w AS w1 WHERE {condition} (SELECT k FROM w AS w2 WHERE
             w2.window_start = w1.window_start AND w2.window_end = w1.window_end);"
        ));
        assert!(plan.contains("  Watermark: ts") && plan.contains("WindowJoin"), "{plan}");
    }
}

#[test]
fn aggregates_stand_on_aggregates() {
    insta::assert_snapshot!(graph(
        "SELECT n, COUNT(*) FROM (SELECT k, COUNT(DISTINCT v) AS n FROM endless GROUP BY k) AS t
         GROUP BY n;
         SELECT DISTINCT k FROM endless;
         SELECT COUNT(*), SUM(v) FILTER (WHERE k > 1) FROM endless;
         SELECT COUNT(*) FROM bid;"
    ));
}

#[test]
fn unions_and_values() {
    insta::assert_snapshot!(graph(
        "INSERT INTO printed SELECT k, v FROM endless UNION ALL SELECT auction, price FROM bid;
         INSERT INTO printed VALUES (1, 2), (3, NULL);
         INSERT INTO printed (v) SELECT 1;"
    ));
}

#[test]
fn numbers_in_a_query_are_ints_where_they_fit() {
    insta::assert_snapshot!(graph(
        "INSERT INTO files SELECT a + 10, b, c FROM files;
         INSERT INTO files SELECT CASE WHEN a > 1 THEN -1 ELSE a % 7 END, b, c FROM files;"
    ));
}

#[test]
fn joins_within_an_interval() {
    insta::assert_snapshot!(graph(
        "SELECT a.id, b.price FROM auction AS a LEFT JOIN bid AS b
         ON a.id = b.auction AND b.dateTime >= a.dateTime
           AND b.dateTime < a.dateTime + INTERVAL '10' SECOND AND b.price > a.initialBid;
         SELECT a.id FROM auction a, bid b
         WHERE a.dateTime BETWEEN b.dateTime - INTERVAL '1' SECOND AND b.dateTime;"
    ));
}

#[test]
fn joins_without_a_bound_keep_every_row() {
    let queries = [
        "SELECT a.k, b.v FROM endless a LEFT JOIN endless b ON a.k = b.v AND a.v < b.k;",
        // The file is bounded. After its end, rows of the stream need not be kept.
        "SELECT e.k, f.b FROM endless e JOIN files f ON e.k = f.a;",
        // Over updating input, regardless of the other predicates.
        "SELECT e.k, n FROM endless e JOIN (SELECT k, ts, COUNT(*) AS n FROM endless GROUP BY k, ts) c
         ON e.k = c.k AND c.ts BETWEEN e.ts AND e.ts + INTERVAL '1' MINUTE;",
        "SELECT k FROM endless WHERE v NOT IN (SELECT k FROM endless WHERE v > 1);",
        "SELECT k FROM endless EXCEPT SELECT v FROM endless;",
        "SET 'table.exec.state.ttl' = '1 h'; SELECT a.k FROM endless a, endless b;",
    ];
    insta::assert_snapshot!(queries.map(graph).join("\n"));
}

#[test]
fn the_first_rows_of_unbounded_input_are_updated() {
    let queries = [
        "SELECT k FROM endless ORDER BY v DESC LIMIT 3;",
        "SELECT k, COUNT(*) FROM endless GROUP BY k LIMIT 1 OFFSET 2;",
        "SELECT n + 1 FROM (SELECT COUNT(*) AS n FROM endless GROUP BY k ORDER BY n LIMIT 5) AS t;",
        "INSERT INTO printed SELECT k, COUNT(*) FROM endless GROUP BY k LIMIT 1;",
        "INSERT INTO printed SELECT k, v FROM endless ORDER BY v LIMIT 2;",
    ];
    insta::assert_snapshot!(queries.map(graph).join("\n"));
}

#[test]
fn functions_over_rows_are_updated() {
    let queries = [
        "SELECT k, SUM(v) OVER (PARTITION BY k ORDER BY ts ROWS BETWEEN 3 PRECEDING AND CURRENT ROW),
         LAG(v) OVER (PARTITION BY k ORDER BY ts), RANK() OVER (ORDER BY v DESC) FROM endless;",
        "SELECT a, COUNT(*) OVER () FROM files;",
        "SET 'execution.runtime-mode' = 'streaming'; SELECT a, COUNT(*) OVER () FROM files;",
    ];
    insta::assert_snapshot!(queries.map(graph).join("\n"));
}

#[test]
fn sessions_are_cut_by_the_rows_of_each_key() {
    let queries = [
        "SELECT k, v, window_end FROM
         TABLE(SESSION(TABLE endless PARTITION BY k, v, DESCRIPTOR(ts), INTERVAL '5' SECOND)) WHERE k > 3 AND p IS NOT NULL;",
        "SELECT SESSION_START(ts, INTERVAL '5' SECOND), COUNT(*) FROM endless
         GROUP BY SESSION(ts, INTERVAL '5' SECOND);",
    ];
    insta::assert_snapshot!(queries.map(graph).join("\n"));
}

#[test]
fn the_first_rows_of_each_key_are_kept() {
    let queries = [
        "SELECT k, v FROM endless QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) = 1;",
        "SELECT k, v, r FROM (SELECT k, v, RANK() OVER (PARTITION BY k % 3 ORDER BY v + 1, ts DESC) AS r
         FROM endless) AS t WHERE r < 3 AND v > 5 AND r > 1;",
        "SELECT n FROM (SELECT k, n, ROW_NUMBER() OVER (ORDER BY n DESC) AS r
         FROM (SELECT k, COUNT(*) AS n FROM endless GROUP BY k) AS counts) AS t WHERE 10 >= r;",
        "INSERT INTO files SELECT CAST(auction AS INT), channel, dateTime FROM
         (SELECT *, ROW_NUMBER() OVER (PARTITION BY channel ORDER BY price) AS r FROM bid) WHERE r = 2;",
    ];
    insta::assert_snapshot!(queries.map(graph).join("\n"));
}

#[test]
fn results_are_sorted_by_the_client() {
    let steps = plan(
        &format!("{SOURCE}{TABLES}SELECT auction FROM bid ORDER BY price DESC, auction LIMIT 3;"),
        1,
    );
    let steps = steps.unwrap();
    let Some(Step::Job(job)) = steps.last() else { panic!("a job") };
    let query = job.query.as_ref().unwrap();
    assert_eq!((query.visible, query.limit, query.offset), (1, Some(3), 0));
    let order: Vec<_> = query.order_by.iter().map(|by| (by.index, by.descending)).collect();
    assert_eq!(order, [(1, true), (0, false)]);
    assert_eq!(query.schema.fields().len(), 2);
}

#[test]
fn the_first_rows_of_a_stream_are_taken_in_one_place() {
    insta::assert_snapshot!(graph(
        "SELECT k FROM endless LIMIT 2 OFFSET 1;
         SELECT k FROM endless UNION ALL SELECT auction FROM bid OFFSET 3;
         INSERT INTO printed SELECT k, v FROM endless LIMIT 5;
         INSERT INTO printed SELECT k, v FROM endless;"
    ));
}

#[test]
fn plain_files_are_read_by_datafusion() {
    insta::assert_snapshot!(graph(
        "SELECT a, b FROM files ORDER BY c LIMIT 1; SELECT 1 + 1 AS two;"
    ));
}

#[test]
fn what_is_not_supported_is_named() {
    let queries = [
        "SELECT k % 2 FROM endless GROUP BY k % 2, SESSION(ts, INTERVAL '10' SECOND);",
        "SELECT * FROM TABLE(TUMBLE(TABLE endless PARTITION BY k, DESCRIPTOR(ts), INTERVAL '1' SECOND));",
        "SELECT * FROM endless MATCH_RECOGNIZE (ORDER BY v PATTERN (A) DEFINE A AS A.v > 1);",
        "SELECT k FROM endless ORDER BY v;",
        "SELECT (SELECT MAX(price) FROM bid WHERE auction < n) FROM (SELECT RANDOM() AS n FROM endless);",
        "SELECT n, LAST_VALUE(k) FROM (SELECT k, COUNT(*) AS n FROM endless GROUP BY k) AS t
         GROUP BY n;",
        "INSERT INTO files SELECT k, 'a', CAST(NULL AS TIMESTAMP(3)) FROM
         (SELECT CAST(k AS INT) AS k, COUNT(*) AS n FROM endless GROUP BY k) AS t WHERE n > 1;",
        "INSERT OVERWRITE printed SELECT k, v FROM endless;",
        "SELECT e.k FROM endless AS e JOIN files FOR SYSTEM_TIME AS OF e.ts AS f ON e.k = f.a;",
        "SELECT e.k FROM endless AS e JOIN endless FOR SYSTEM_TIME AS OF e.p AS f ON e.k = f.k;",
    ];
    let streaming =
        |query| complaints(&format!("SET 'execution.runtime-mode' = 'streaming'; {query}"));
    let text: Vec<String> = queries.iter().map(streaming).collect();
    insta::assert_snapshot!(text.join("\n"));
}

#[test]
fn what_is_wrong_is_said() {
    let queries = [
        "SELECT k + b FROM endless, files;",
        "SELECT UPPER(k, v) FROM endless;",
        "SELECT k, v FROM endless GROUP BY k;",
        "SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE endless, DESCRIPTOR(v), INTERVAL '1' SECOND))
         GROUP BY window_start, window_end;",
        "SELECT COUNT(*) FROM TABLE(HOP(TABLE endless, DESCRIPTOR(ts), INTERVAL '3' SECOND,
         INTERVAL '10' SECOND)) GROUP BY window_start, window_end;",
        "SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE endless, DESCRIPTOR(ts), INTERVAL '1' MONTH))
         GROUP BY window_start, window_end;",
        "SELECT COUNT(*) FROM TABLE(TUMBLE(TABLE endless, DESCRIPTOR(ts)))
         GROUP BY window_start, window_end;",
        "INSERT INTO printed SELECT k FROM endless;",
        "INSERT INTO printed SELECT k, v > 1 FROM endless;",
        "INSERT INTO printed SELECT 'a', v FROM endless;",
        "INSERT INTO endless SELECT 1, 2, CAST(NULL AS TIMESTAMP(3));",
        "SELECT e.k FROM endless AS e JOIN files FOR SYSTEM_TIME AS OF e.nope AS f ON e.k = f.a;",
        "SELECT COUNT(*) FROM TABLE(TUMBLE((SELECT r.ts FROM endless AS e LEFT JOIN endless AS r
           ON e.k = r.k AND e.ts BETWEEN r.ts AND r.ts + INTERVAL '1' SECOND),
           DESCRIPTOR(ts), INTERVAL '1' SECOND)) GROUP BY window_start, window_end;",
        "SELECT COUNT(*) FROM TABLE(TUMBLE((SELECT window_time, window_end FROM
           TABLE(TUMBLE(TABLE endless, DESCRIPTOR(ts), INTERVAL '1' SECOND))),
           DESCRIPTOR(window_time), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end;",
    ];
    let text: Vec<String> = queries.iter().map(|query| complaints(query)).collect();
    insta::assert_snapshot!(text.join("\n"));
}

/// Checkpoints store state under these ids. If one changes, checkpoints of the previous release are
/// rejected, and the CHANGELOG must say so.
#[test]
fn operators_have_the_ids_that_checkpoints_know() {
    let queries = [
        include_str!("../../../../sql-examples/nexmark/q5.sql"),
        include_str!("../../../../sql-examples/nexmark/q8.sql"),
        include_str!("../../../../sql-examples/nexmark/q17.sql"),
        "INSERT INTO printed SELECT a.k, b.v FROM endless a JOIN endless b ON a.k = b.k
         AND b.ts BETWEEN a.ts AND a.ts + INTERVAL '1' MINUTE WHERE a.v IS NOT NULL;",
        "INSERT INTO printed SELECT DISTINCT k, v FROM endless;
         INSERT INTO printed SELECT k, v FROM endless LIMIT 3;",
    ];
    let mut ids = String::new();
    for query in queries {
        let steps = plan(&format!("{SOURCE}{TABLES}{query}"), 2).expect("planned");
        for step in steps {
            let Step::Job(job) = step else { continue };
            for stage in &job.graph.stages {
                let source = stage
                    .source
                    .iter()
                    .map(|source| (format!("source {}", source.table), source.id));
                let sink = stage.sink.iter().map(|sink| (format!("sink {}", sink.table), sink.id));
                let known = stage.chain.iter().filter(|node| !node.spec.only_saves_work());
                let operators = known.map(|node| {
                    let spec = format!("{:?}", node.spec);
                    (spec.split('(').next().unwrap_or_default().to_owned(), node.id)
                });
                for (name, id) in source.chain(operators).chain(sink) {
                    let _ = writeln!(ids, "{id} {name}");
                }
            }
            ids.push('\n');
        }
    }
    insta::assert_snapshot!(ids);
}
