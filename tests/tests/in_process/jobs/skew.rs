//! Aggregation before the exchange, and the broadcast of a small join side.

use std::fmt::Write as _;

use super::join_order::rows;
use super::testbed::{Testbed, script};

/// Writes a large table `t (n, k, v)` and a small table `s (k, w)`, and returns their definitions.
fn tables(testbed: &Testbed) -> String {
    let or_null = |n: i64, value: i64| if n % 11 == 0 { String::new() } else { value.to_string() };
    let mut large = String::from("n,k,v\n");
    let mut small = String::from("k,w\n");
    for n in 0..150_000 {
        let _ = writeln!(large, "{n},{},{}", or_null(n, n % 40), or_null(n + 3, n % 1000 - 300));
    }
    for n in 0..50 {
        let _ = writeln!(small, "{},{n}", or_null(n, n % 30));
    }
    let define = |(name, columns, text): (&str, &str, String)| {
        let path = testbed.data.path().join(format!("{name}.csv"));
        std::fs::write(&path, text).expect("write");
        format!(
            "CREATE TEMPORARY TABLE {name} ({columns}) WITH ('connector' = 'filesystem',
               'path' = 'file://{}', 'format' = 'csv');",
            path.display()
        )
    };
    let tables = [("t", "n BIGINT, k BIGINT, v BIGINT", large), ("s", "k BIGINT, w BIGINT", small)];
    tables.map(define).concat()
}

/// Checks that each query's plan has an operator as expected, and that its job equals the batch engine.
async fn check(operator: &str, queries: &[(&str, bool)]) {
    let testbed = Testbed::with_slots(3).await;
    let tables = tables(&testbed);
    for (query, has_operator) in queries {
        let explain =
            format!("{tables} SET 'execution.runtime-mode' = 'streaming'; EXPLAIN {query}");
        let answer = testbed.run(script(&explain)).await;
        let plan = answer.rows() + &answer.messages.join("\n");
        assert_eq!(plan.contains(operator), *has_operator, "{query}\n{plan}");
        let sql = format!("{tables} {query}");
        let expected = rows(&testbed, "batch", &sql).await;
        assert!(!expected.is_empty(), "{query}");
        assert_eq!(rows(&testbed, "streaming", &sql).await, expected, "{query}");
    }
    testbed.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregation_before_the_exchange_changes_no_result() {
    let queries = [
        ("SELECT k, SUM(v) a, COUNT(v) FILTER (WHERE n % 3 = 0) b FROM t GROUP BY k", true),
        ("SELECT k % 3, MIN(v), MAX(CAST(v AS STRING)) FROM t GROUP BY k % 3", true),
        ("SELECT COUNT(*), AVG(v * 0.25e0), SUM(CAST(v AS DECIMAL(9, 2))) FROM t", true),
        // The inner groups are too many to combine, and the outer ones get retractions.
        (
            "SELECT c, COUNT(*), SUM(s) FROM (SELECT COUNT(v) c, SUM(v) s FROM t GROUP BY n % 40000)
             GROUP BY c",
            true,
        ),
        ("SELECT k, COUNT(DISTINCT v), COUNT(*) FROM t GROUP BY k", false),
    ];
    check("LocalGroupAggregate", &queries).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_small_side_that_the_join_does_not_preserve_is_broadcast() {
    let queries = [
        ("SELECT w, COUNT(*), SUM(v) FROM t JOIN s ON t.k = s.k GROUP BY w", true),
        ("SELECT w, COUNT(*), SUM(v) FROM s JOIN t ON t.k = s.k AND v > w GROUP BY w", true),
        ("SELECT w, COUNT(*), SUM(v) FROM t LEFT JOIN s ON t.k = s.k AND v > w GROUP BY w", true),
        ("SELECT w, COUNT(*), SUM(v) FROM s LEFT JOIN t ON t.k = s.k GROUP BY w", false),
    ];
    check("LookupJoin", &queries).await;
}
