//! Checks that each override is still needed.
//!
//! A test fails once DataFusion gives Rainstorm's answer. The override can then be deleted.

use std::sync::Arc;

use arrow::util::display::array_value_to_string;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::prelude::{SessionConfig, SessionContext};
use rainstorm_core::time::{ClockRef, SimulatedClock};

use crate::registry;

/// 9999-12-31 10:00:00, which nanoseconds cannot represent.
const FAR_FUTURE: &str = "ARROW_CAST(253402250400000, 'Timestamp(ms)')";

fn datafusion() -> SessionContext {
    SessionContext::new_with_config(SessionConfig::new().with_target_partitions(1))
}

fn rainstorm() -> SessionContext {
    let clock: ClockRef = Arc::new(SimulatedClock::new(0));
    let (context, functions) = (datafusion(), registry(&clock));
    for function in functions.udfs().iter().filter_map(|name| functions.scalar(name)) {
        context.register_udf(function.as_ref().clone());
    }
    for function in functions.udafs().iter().filter_map(|name| functions.aggregate(name)) {
        context.register_udaf(function.as_ref().clone());
    }
    context
}

/// Returns the first value of a query's result, or its error message.
async fn answer(context: SessionContext, sql: &str) -> String {
    let value: Result<String> = async {
        let batches = context.sql(sql).await?.collect().await?;
        Ok(array_value_to_string(batches[0].column(0), 0)?)
    }
    .await;
    value.unwrap_or_else(|error| error.to_string())
}

/// Checks that Rainstorm's answer ends with `expected` and that DataFusion's does not.
async fn check_differs(sql: &str, expected: &str) {
    let ours = answer(rainstorm(), sql).await;
    assert!(ours.ends_with(expected), "{sql}: expected {expected}, found {ours}");
    let theirs = answer(datafusion(), sql).await;
    assert!(!theirs.ends_with(expected), "{sql}: DataFusion agrees, so delete the override");
}

#[tokio::test]
async fn average_rounds_its_last_digit() {
    let sql = "SELECT AVG(CAST(c AS DECIMAL(5, 0))) FROM (VALUES (0), (1), (1)) AS t(c)";
    check_differs(sql, "0.6667").await;
}

#[tokio::test]
async fn date_bin_works_after_2262() {
    let sql = format!("SELECT DATE_BIN(INTERVAL '1' DAY, {FAR_FUTURE})");
    check_differs(&sql, "9999-12-31T00:00:00").await;
}

#[tokio::test]
async fn date_trunc_works_after_2262() {
    let sql = format!("SELECT DATE_TRUNC('month', {FAR_FUTURE})");
    check_differs(&sql, "9999-12-01T00:00:00").await;
}

#[tokio::test]
async fn epoch_seconds_round_down_before_1970() {
    check_differs("SELECT TO_UNIXTIME(ARROW_CAST(-1, 'Timestamp(ms)'))", "-1").await;
}

#[tokio::test]
async fn aggregates_keep_values_that_are_not_finite() {
    let rows = "(VALUES (1, CAST('inf' AS DOUBLE))) AS t(k, c)";
    check_differs(&format!("SELECT MIN(c) FROM {rows} GROUP BY k"), "inf").await;
    check_differs(&format!("SELECT VAR_POP(c) FROM {rows}"), "NaN").await;
}

#[tokio::test]
async fn round_uses_the_decimal_representation() {
    check_differs("SELECT ROUND(CAST('1.005' AS DOUBLE), 2)", "1.01").await;
}

#[tokio::test]
async fn results_have_a_size_limit() {
    let sql = "SELECT OCTET_LENGTH(REPEAT(c, 10000001)) FROM (VALUES ('0123456789')) AS t(c)";
    check_differs(sql, "the limit is 100000000").await;
}

#[tokio::test]
async fn results_have_sql_types() {
    check_differs("SELECT CONCAT('is ', ARROW_TYPEOF(CARDINALITY([1])))", "is Int64").await;
}

#[tokio::test]
async fn the_square_root_of_a_negative_number_is_nan() {
    check_differs("SELECT SQRT(CAST(-1 AS DOUBLE))", "NaN").await;
}
