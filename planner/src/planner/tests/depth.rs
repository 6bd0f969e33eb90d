//! The size of plans grows in proportion to the depth of a query, and limits are named.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_core::time::{ClockRef, SimulatedClock};
use rainstorm_optimizer::explain::{graph_text, plan_text};
use rainstorm_optimizer::steps::{Script, Step};

use crate::Planner;

const DEFINITIONS: &str = "
    CREATE TABLE t (s STRING, n INT, b BOOLEAN, ts TIMESTAMP(3))
    WITH ('connector' = 'filesystem', 'path' = '/t.csv', 'format' = 'csv');
    CREATE FUNCTION f(x INT) RETURNS INT RETURN CASE WHEN x > 0 THEN x ELSE 1 - x END;";

/// Returns the text of the final plan, or of the errors.
fn planned(mode: &str, sql: &str) -> Result<String, String> {
    let text = format!("SET 'execution.runtime-mode' = '{mode}'; {DEFINITIONS} {sql}");
    let plan = move || {
        let clock: ClockRef = Arc::new(SimulatedClock::new(0));
        let script = Script { text, ..Script::default() };
        let steps = Planner::new(&clock).plan_steps(&mut Session::default(), &script);
        Ok(match steps.map_err(|errors| errors.to_string())?.last() {
            Some(Step::Batch { query, .. }) => plan_text(&query.plan),
            Some(Step::Job(job)) => graph_text(&job.graph),
            _ => String::new(),
        })
    };
    let thread = std::thread::Builder::new().stack_size(crate::STACK_BYTES).spawn(plan);
    thread.expect("a thread").join().expect("no panic")
}

/// Nests `inner` in `level` the given number of times. `@` marks the operand.
fn nested(level: &str, inner: &str, depth: usize) -> String {
    (0..depth).fold(inner.to_owned(), |inner, _| level.replace('@', &inner))
}

/// Writes WITH queries `c0` to `c{length}`; `@` in `query` is the previous one.
fn chain(query: &str, length: usize) -> String {
    let link = |at: usize| format!(", c{} AS ({})", at + 1, query.replace('@', &format!("c{at}")));
    format!("WITH c0 AS (SELECT * FROM t){}", (0..length).map(link).collect::<String>())
}

#[track_caller]
fn check_linear(query: impl Fn(usize) -> String) {
    for mode in ["streaming", "batch"] {
        let size = |depth| planned(mode, &query(depth)).unwrap().split_whitespace().count();
        let (half, whole) = (size(20), size(40));
        assert!(whole <= 3 * half, "{half} and {whole} words in {mode} mode: {}", query(2));
    }
}

#[track_caller]
fn check_refused(sql: &str, expected: &str) {
    let error = planned("streaming", sql).expect_err("is refused");
    assert!(error.contains(expected), "{error}");
}

#[test]
fn deep_expressions_have_a_linear_number_of_steps() {
    for (level, inner) in [
        ("COALESCE(NULLIF(@, 'v'), 'w')", "s"),
        ("IFNULL(@ + 1, 0)", "n"),
        ("(@ BETWEEN b AND TRUE)", "b"),
        ("(@ IN (b, n > 1, TRUE))", "b"),
        ("CASE WHEN @ THEN n > 1 ELSE b END", "b"),
        ("IF(b, @ + 1, 0)", "n"),
        ("CEIL(@ TO HOUR)", "ts"),
        ("f(@)", "n"),
    ] {
        for mode in ["streaming", "batch"] {
            let sql = format!("SELECT {} AS r FROM t", nested(level, inner, 30));
            let plan = planned(mode, &sql).unwrap();
            let steps = plan.split(" steps, ").next().and_then(|it| it.rsplit(' ').next());
            let steps: usize = steps.and_then(|it| it.parse().ok()).expect(&plan);
            assert!((30..=120).contains(&steps), "{steps} steps for {level} in {mode} mode");
        }
    }
}

#[test]
fn shallow_expressions_are_not_staged() {
    for expr in [
        nested("COALESCE(NULLIF(@, 'v'), 'w')", "s", 3),
        nested("COALESCE(@, s)", "s", 20),
        nested("IF(n = 1, 2, @)", "n", 30),
        nested("REPLACE(@, 'a', 'b')", "s", 40),
        nested("f(@)", "n", 3),
        vec!["s"; 100].join(" || "),
    ] {
        let plan = planned("batch", &format!("SELECT {expr} AS r FROM t")).unwrap();
        assert!(!plan.contains("staged") && !plan.contains("checked_concat"), "{plan}");
    }
}

#[test]
fn chains_of_queries_have_plans_of_linear_size() {
    for link in ["COALESCE(NULLIF(n, 1), 2)", "n * n", "IF(b, n + 1, 0)"] {
        let query = format!("SELECT b, {link} AS n FROM @");
        check_linear(|at| format!("{} SELECT n FROM c{at} WHERE n > 0", chain(&query, at)));
    }
    let level = "(SELECT b, IF(b, n + 1, 0) AS n FROM @)";
    check_linear(|depth| format!("SELECT n FROM {}", nested(level, "t", depth)));
}

#[test]
fn a_syntax_error_inside_nested_calls_is_reported() {
    for level in ["FLOOR(@)", "CASE WHEN b THEN @ END", "CASE n WHEN 1 THEN @ END"] {
        check_refused(&format!("SELECT {}", nested(level, "1 + *", 100)), "expected");
    }
}

#[test]
fn queries_that_expand_too_far_are_refused() {
    let doubling = chain("SELECT * FROM @ UNION ALL SELECT * FROM @", 70);
    check_refused(&format!("{doubling} SELECT * FROM c70"), "more than 5000 SELECTs");
    check_refused(&format!("{doubling} SELECT * FROM t"), "more than 5000 SELECTs");
    for level in ["SELECT n FROM t WHERE n IN (@)", "SELECT n FROM t WHERE n NOT IN (@)"] {
        check_refused(&nested(level, "SELECT n FROM t", 30), "about 16 levels");
    }
    let body = nested("f(@)", "x", 30);
    let function = format!("CREATE FUNCTION g(x INT) RETURNS INT RETURN {body}");
    check_refused(&function, "more than 200000 terms");
}

#[test]
fn long_statements_and_large_constants_are_refused() {
    check_refused(&format!("SELECT '{}'", "x".repeat(17 << 20)), "statement of more than 16 MiB");
    let constants = vec!["REPEAT('0123456789', 1000000)"; 50].join(", ");
    check_refused(&format!("SELECT n FROM t WHERE s IN ({constants})"), "400000000 bytes");
}

#[test]
fn concatenation_that_doubles_is_checked() {
    let sql = format!("{} SELECT s FROM c30", chain("SELECT s || s AS s FROM @", 30));
    assert!(planned("batch", &sql).unwrap().contains("checked_concat"));
}
