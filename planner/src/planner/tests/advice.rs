//! Warnings about valid SQL that is probably a mistake.

use super::*;

/// Checks that a script gets exactly one warning, which contains `expected`, or else none.
#[track_caller]
fn check_warning(text: &str, expected: Option<&str>) {
    let steps = plan(&mut Session::default(), text).unwrap_or_else(|errors| panic!("{errors}"));
    let warning =
        |step: Step| if let Step::Warning { message } = step { Some(message) } else { None };
    let warnings: Vec<_> = steps.into_iter().filter_map(warning).collect();
    assert_eq!(warnings.len(), expected.iter().count(), "{text}: {warnings:?}");
    assert!(expected.is_none_or(|part| warnings[0].contains(part)), "{text}: {warnings:?}");
    let findings = planner().findings(&Session::default(), &script(text));
    let found = findings.iter().filter(|finding| warnings.contains(&finding.message));
    assert_eq!(found.count(), warnings.len(), "{text}: {findings:?}");
}

#[test]
fn a_decimal_without_digits_gets_a_warning() {
    for text in [
        "SELECT 19.99::numeric, 1.5::numeric",
        "SELECT CAST((19.99) AS DECIMAL)",
        "SELECT TRY_CAST('1' AS DEC)",
        "SELECT CAST(ARRAY[1.5] AS ARRAY<NUMERIC>)",
        "CREATE TABLE t (id INT, price NUMERIC) WITH ('connector' = 'blackhole')",
        "CREATE TABLE t (r ROW<price NUMERIC>) WITH ('connector' = 'blackhole')",
        "CREATE FUNCTION f(x INT) RETURNS NUMERIC RETURN x",
        "CREATE VIEW v AS SELECT 19.99::numeric AS price",
    ] {
        check_warning(text, Some("NUMERIC(18, 2)"));
    }
    check_warning("SELECT 19.99::numeric(4, 2), CAST(1 AS DECIMAL(10)), 'numeric'", None);
    check_warning("SELECT 1 AS nov, (dec) FROM (SELECT 12 AS dec)", None);
}

#[test]
fn a_series_in_a_select_list_gets_a_warning() {
    check_warning("SELECT GENERATE_SERIES(1, 3)", Some("UNNEST"));
    check_warning("SELECT COUNT(*) FROM (SELECT generate_series(1, 3) AS n)", Some("UNNEST"));
    check_warning("SELECT UNNEST(GENERATE_SERIES(1, 3))", None);
    check_warning("SELECT CARDINALITY(GENERATE_SERIES(1, 3))", None);
    check_warning("SELECT CAST(GENERATE_SERIES(1, 3) AS ARRAY<BIGINT>)", None);
}

#[test]
fn a_postgres_pattern_that_is_read_as_javas_gets_a_warning() {
    let query = "SELECT TO_DATE('2031-11-05', 'YYYY-MM-DD')";
    check_warning(query, None);
    check_warning(&format!("SET 'table.sql-dialect' = 'flink'; {query}"), Some("day of the year"));
    check_warning("SELECT TO_TIMESTAMP('17:08', 'HH:MM')", Some("is the month"));
    check_warning("SELECT TO_TIMESTAMP('', 'yyyy-MM-dd HH:mm:SS')", Some("a fraction of a second"));
    check_warning("SELECT TO_TIMESTAMP('17 11/05', 'HH MM/dd')", None);
}
