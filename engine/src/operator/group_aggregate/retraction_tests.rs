//! A row that was taken back leaves no trace in any aggregate, before a restore or after.

use datafusion::functions_aggregate::average::avg_udaf;
use datafusion::functions_aggregate::bit_and_or_xor::bit_or_udaf;
use datafusion::functions_aggregate::median::median_udaf;
use datafusion::functions_aggregate::stddev::{stddev_pop_udaf, stddev_udaf};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::functions_aggregate::variance::{var_pop_udaf, var_samp_udaf};
use datafusion::logical_expr::AggregateUDF;

use super::super::testing::{Harness, call};
use super::*;
use crate::graph::OperatorSpec;

/// Expects a result of the values that `stay`, where `passing` has come before them and gone.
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
    let taken_back = test.lines()[0].replacen('+', "-", 1);
    let mut restored = test.restored(&state, 0, 1);
    for case in [&mut test, &mut restored] {
        case.rows(&format!("- {passing}"));
        case.flush();
        case.expect(&format!("{taken_back}\n+ {result}"));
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
fn what_cannot_take_a_row_back_is_computed_anew() {
    check(bit_or_udaf(), "int", "12", &["1", "4", "~"], "5");
    check(median_udaf(), "float", "9", &["0.5", "0.5", "7"], "0.5");
    check(median_udaf(), "float", "9", &[], "~");
}
