//! Tests that a retracted row leaves no trace in any aggregate, before or after a restore.

use datafusion::functions_aggregate::average::avg_udaf;
use datafusion::functions_aggregate::bit_and_or_xor::bit_or_udaf;
use datafusion::functions_aggregate::median::median_udaf;
use datafusion::functions_aggregate::stddev::{stddev_pop_udaf, stddev_udaf};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::functions_aggregate::variance::{var_pop_udaf, var_samp_udaf};
use datafusion::logical_expr::AggregateUDF;
use rainstorm_core::graph::OperatorSpec;

use crate::operator::aggregate::group_aggregate::*;
use crate::operator::testing::{Harness, call};

/// Checks the result over `stay`, after `passing` was inserted first and then retracted.
#[track_caller]
fn check(function: Arc<AggregateUDF>, kind: &str, passing: &str, stay: &[&str], result: &str) {
    let column = format!("v:{kind}");
    let spec = GroupAggregateSpec {
        keys: Vec::new(),
        aggregates: vec![call(&column, function, &[("v", 0)])],
        input: ChangelogMode::Retract,
        emit: Emit::Changes,
        ttl: None,
        weights: None,
    };
    let mut test = Harness::new(OperatorSpec::GroupAggregate(spec), &[&column], &column);
    for value in [&passing].into_iter().chain(stay) {
        test.rows(&format!("+ {value}"));
    }
    let state = test.snapshot();
    let retraction = test.lines()[0].replacen('+', "-", 1);
    let mut restored = test.restored(&state, 0, 1);
    for case in [&mut test, &mut restored] {
        case.rows(&format!("- {passing}"));
        case.flush();
        case.expect(&format!("{retraction}\n+ {result}"));
    }
}

#[test]
fn floats_are_those_of_the_rows_that_are_left() {
    for passing in ["1e20", "-1.7e308", "inf", "-inf", "NaN"] {
        check(sum_udaf(), "float", passing, &["0.25", "1.25", "~"], "1.5");
        check(avg_udaf(), "float", passing, &["0.25", "1.25", "~"], "0.75");
        let close = ["1000000000001", "1000000000002"];
        check(var_samp_udaf(), "float", passing, &close, "0.5");
        check(var_pop_udaf(), "float", passing, &close, "0.25");
        check(stddev_pop_udaf(), "float", passing, &close, "0.5");
        check(stddev_udaf(), "float", passing, &["0.5", "1", "1.5"], "0.5");
        check(stddev_udaf(), "float", passing, &["0.5"], "~");
    }
    check(sum_udaf(), "float", "-inf", &["inf", "1"], "inf");
}

#[test]
fn aggregates_that_cannot_retract_are_recomputed() {
    check(bit_or_udaf(), "int", "12", &["1", "4", "~"], "5");
    check(median_udaf(), "float", "9", &["0.5", "0.5", "7"], "0.5");
    check(median_udaf(), "float", "9", &[], "~");
}

fn sums(ttl_ms: u64) -> Harness {
    const COLUMNS: &str = "k:int v:int";
    let spec = GroupAggregateSpec {
        keys: vec![0],
        aggregates: vec![call("v:int", sum_udaf(), &[("v", 1)])],
        input: ChangelogMode::Retract,
        emit: Emit::Changes,
        ttl: None,
        weights: None,
    };
    Harness::with_state_ttl(OperatorSpec::GroupAggregate(spec), COLUMNS, COLUMNS, ttl_ms)
}

#[test]
fn a_recreated_group_does_not_retract_an_expired_row() {
    let mut test = sums(1_000);
    test.rows("+ 1 100");
    test.time(2_000);
    test.rows("+ 1 5\n + 1 7");
    let state = test.snapshot();
    test.expect("+ 1 100\n + 1 12");
    let mut restored = test.restored(&state, 0, 1);
    for case in [&mut test, &mut restored] {
        case.rows("- 1 100\n - 1 7");
        case.flush();
        case.expect("- 1 12\n + 1 5");
        assert_eq!(case.operator().counts().expired_retractions, 1);
    }
}

#[test]
fn rows_that_a_group_does_not_tell_apart_are_retracted_all_the_same() {
    let rows =
        |sign| (1..1000).map(|value| format!("{sign} 1 {value}\n")).collect::<Vec<_>>().concat();
    // The first operator has no TTL, so its checkpoint has no row membership.
    for ttl_ms in [0, 1_000] {
        let mut test = sums(ttl_ms);
        test.rows(&format!("{}+ 1 1000", rows('+')));
        let mut test = sums(1_000).restored(&test.snapshot(), 0, 1);
        test.rows(&rows('-'));
        test.flush();
        test.expect("- 1 500500\n + 1 1000");
    }
}
