//! Tests of `OverAggregate`.

use arrow::datatypes::{DataType, Field};
use datafusion::common::ScalarValue;
use datafusion::functions_aggregate::count::count_udaf;
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::functions_window::lead_lag::{lag_udwf, lead_udwf};
use datafusion::functions_window::rank::{dense_rank_udwf, rank_udwf};
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::{
    WindowFrame, WindowFrameBound, WindowFrameUnits, WindowFunctionDefinition,
};
use datafusion::physical_expr::expressions::CastExpr;
use proptest::prelude::*;
use rainstorm_core::graph::{OperatorSpec, SortKey};
use rainstorm_core::work;
use rainstorm_functions::exact::exact_variant;

use super::*;
use crate::operator::testing::{Harness, oracle, run_in_pieces, schema, table};

const INPUT: &str = "k:text v:int f:int";
const RETRACT: ChangelogMode = ChangelogMode::Retract;

fn call(function: WindowFunctionDefinition, output: &str) -> OverCall {
    let two_before = WindowFrameBound::Preceding(ScalarValue::UInt64(Some(2)));
    let frame =
        WindowFrame::new_bounds(WindowFrameUnits::Rows, two_before, WindowFrameBound::CurrentRow);
    OverCall {
        function,
        args: vec![Arc::new(Column::new("f", 2))],
        filter: None,
        distinct: false,
        ignore_nulls: false,
        frame,
        output: Arc::new(schema(output).field(0).clone()),
    }
}

/// The sum of three rows, and the value of the row before, by `v`.
fn over(input: ChangelogMode, emit: Emit) -> Harness {
    let spec = OverAggregateSpec {
        keys: vec![0],
        order_by: vec![SortKey { column: 1, descending: true, nulls_first: false }],
        calls: vec![
            call(WindowFunctionDefinition::AggregateUDF(sum_udaf()), "s:int"),
            call(WindowFunctionDefinition::WindowUDF(lag_udwf()), "l:int"),
        ],
        input,
        emit,
    };
    Harness::new(OperatorSpec::OverAggregate(spec), &[INPUT], &format!("{INPUT} s:int l:int"))
}

#[test]
fn only_rows_whose_results_differ_are_emitted_again() {
    let mut test = over(RETRACT, Emit::Changes);
    test.rows("+ a 9 1\n + a 8 2\n + a 7 3\n + a 6 4\n + b 1 7");
    test.flush();
    test.expect("+ a 9 1 1 ~\n + a 8 2 3 1\n + a 7 3 6 2\n + a 6 4 9 3\n + b 1 7 7 ~");
    test.rows("- a 8 2");
    test.flush();
    test.expect("- a 8 2 3 1\n - a 7 3 6 2\n + a 7 3 4 1\n - a 6 4 9 3\n + a 6 4 8 3");
    // Changes that cancel out are not emitted.
    test.rows("- b 1 7");
    test.rows("+ b 1 7");
    test.flush();
    test.expect("");
}

#[test]
fn final_rows_come_once_and_at_the_end() {
    let mut test = over(RETRACT, Emit::Final);
    test.rows("+ a 9 1\n + a 8 2");
    test.flush();
    test.expect("");
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows("- a 9 1");
    test.end(0);
    test.expect("+ a 8 2 2 ~");
}

/// The values of the next row and of the second row before, by `v`.
fn lead_and_lag() -> Harness {
    let mut lag = call(WindowFunctionDefinition::WindowUDF(lag_udwf()), "p:int");
    lag.args.push(lit(2_i64));
    let spec = OverAggregateSpec {
        keys: vec![0],
        order_by: vec![SortKey { column: 1, descending: false, nulls_first: false }],
        calls: vec![call(WindowFunctionDefinition::WindowUDF(lead_udwf()), "n:int"), lag],
        input: RETRACT,
        emit: Emit::Changes,
    };
    Harness::new(OperatorSpec::OverAggregate(spec), &[INPUT], &format!("{INPUT} n:int p:int"))
}

#[test]
fn a_flush_computes_only_the_rows_near_the_changes() {
    // In order, scattered, and all the same row.
    let orders: [fn(usize, usize) -> usize; 3] =
        [|nth, _| nth, |nth, count| nth * 7919 % count, |_, _| 0];
    for order in orders {
        for make in [lead_and_lag, || over(RETRACT, Emit::Changes)] {
            work::assert_near_linear(100, |count| {
                let mut test = make();
                for nth in 0..count {
                    test.rows(&format!("+ a {0} {0}", order(nth, count)));
                    test.flush();
                }
            });
        }
    }
}

#[test]
fn excerpts_of_a_large_group_give_the_results_of_the_whole() {
    // Rows have up to three copies, and some are retracted before they are inserted.
    let line = |sign: char, nth: usize| format!("{sign} a {0} {0}", nth * 7919 % 701);
    let mut lines: Vec<String> = (0..1600).map(|nth| line('+', nth)).collect();
    for nth in (0..1600).step_by(3) {
        lines.insert(nth * 31 % lines.len(), line('-', nth));
    }
    let stays: Vec<String> = (0..1600).filter(|nth| nth % 3 != 0).map(|it| line('+', it)).collect();
    let sql = "SELECT *, lead(f) OVER (ORDER BY v), lag(f, 2) OVER (ORDER BY v) FROM input";
    let mut expected = oracle(&table(INPUT, &stays.join("\n")), sql);
    expected.sort();
    let pieces = [[(1, 0), (2, 0), (25, 0), (7, 0)].repeat(8), vec![(3, 1)]].concat();
    assert_eq!(run_in_pieces(lead_and_lag(), &lines, &pieces), expected);
}

/// Ranks by `v`, and with `has_totals` also the sum, count, minimum and maximum up to the last peer.
fn cumulative(has_totals: bool) -> Harness {
    let ranks = [rank_udwf(), dense_rank_udwf(), row_number_udwf()].map(|function| OverCall {
        args: Vec::new(),
        ..call(WindowFunctionDefinition::WindowUDF(function), "r:int")
    });
    let start = WindowFrameBound::Preceding(ScalarValue::Int64(None));
    let frame =
        WindowFrame::new_bounds(WindowFrameUnits::Range, start, WindowFrameBound::CurrentRow);
    let totals = [sum_udaf(), count_udaf(), min_udaf(), max_udaf()].map(|function| OverCall {
        frame: frame.clone(),
        ..call(WindowFunctionDefinition::AggregateUDF(function), "r:int")
    });
    let calls: Vec<_> =
        ranks.into_iter().chain(totals.into_iter().filter(|_| has_totals)).collect();
    let output = format!("{INPUT}{}", " r:int".repeat(calls.len()));
    let order_by = vec![SortKey { column: 1, descending: false, nulls_first: false }];
    let spec =
        OverAggregateSpec { keys: vec![0], order_by, calls, input: RETRACT, emit: Emit::Changes };
    Harness::new(OperatorSpec::OverAggregate(spec), &[INPUT], &output)
}

#[test]
fn segments_of_a_large_group_give_the_results_of_the_whole() {
    // Rows have peers and copies, the first have no values, and a range of them disappears.
    let order = |nth: usize| nth * 7919 % 401;
    let line = |sign: char, nth: usize| {
        let value = (order(nth) > 90).then_some(nth as i64 * 31 % 13 - order(nth) as i64 / 9);
        format!("{sign} a {} {}", order(nth), cell(value))
    };
    let leaves = |nth: &usize| nth.is_multiple_of(7) || (150..280).contains(&order(*nth));
    let mut lines: Vec<String> = (0..900).map(|nth| line('+', nth)).collect();
    lines.extend((0..900).filter(leaves).map(|nth| line('-', nth)));
    lines.swap(800, 950);
    let stays: Vec<String> =
        (0..900).filter(|nth| !leaves(nth)).map(|nth| line('+', nth)).collect();
    let sql = "SELECT *, rank() OVER w, dense_rank() OVER w, row_number() OVER (ORDER BY v, f NULLS FIRST),
        sum(f) OVER w, count(f) OVER w, min(f) OVER w, max(f) OVER w FROM input WINDOW w AS (ORDER BY v)";
    let mut expected = oracle(&table(INPUT, &stays.join("\n")), sql);
    expected.sort();
    let pieces =
        [(500, 0), (1, 0), (2, 0), (250, 0), (90, 1), (7, 0), (70, 0), (150, 0), (3, 0), (1, 0)];
    assert_eq!(run_in_pieces(cumulative(true), &lines, &pieces), expected);
}

#[test]
fn a_new_last_row_and_a_small_move_in_a_ranking_compute_one_segment() {
    let moved = |nth: usize| format!("- a {} 0\n + a {} 0", 4 * nth, 4 * nth + 5);
    let appended = |nth: usize| format!("+ a {} 1", 1_000_000 + nth);
    let changes: [(bool, &dyn Fn(usize) -> String); 2] = [(false, &moved), (true, &appended)];
    for (has_totals, change) in changes {
        work::assert_near_linear(400, |count| {
            let mut test = cumulative(has_totals);
            test.rows(
                &(0..count).map(|nth| format!("+ a {} 0", 4 * nth)).collect::<Vec<_>>().join("\n"),
            );
            for nth in (0..count).step_by(100) {
                test.flush();
                test.rows(&change(nth));
            }
            test.flush();
        });
    }
}

/// The sum and the exact average of the rows whose `v` is between 3 below and 1 above.
fn by_range() -> Harness {
    let [start, end] = [3, 1].map(|offset| ScalarValue::Int64(Some(offset)));
    let frame = WindowFrame::new_bounds(
        WindowFrameUnits::Range,
        WindowFrameBound::Preceding(start),
        WindowFrameBound::Following(end),
    );
    let sum = OverCall { frame, ..call(sum_udaf().into(), "s:int") };
    let average = OverCall {
        function: exact_variant("avg").unwrap().into(),
        args: vec![Arc::new(CastExpr::new(Arc::clone(&sum.args[0]), DataType::Float64, None))],
        output: Arc::new(Field::new("a", DataType::Float64, true)),
        ..sum.clone()
    };
    let order_by = vec![SortKey { column: 1, descending: false, nulls_first: false }];
    let spec = OverAggregateSpec {
        keys: vec![0],
        order_by,
        calls: vec![sum, average],
        input: RETRACT,
        emit: Emit::Changes,
    };
    Harness::new(OperatorSpec::OverAggregate(spec), &[INPUT], &format!("{INPUT} s:int a:float"))
}

#[test]
fn a_change_computes_only_its_range_and_gives_the_results_of_the_whole() {
    work::assert_near_linear(400, |count| {
        let mut test = by_range();
        for nth in 0..count {
            test.rows(&format!("+ a {} 1", nth * 7919 % count));
            test.flush();
        }
    });
    // Rows have peers and copies, and some have no sort key.
    let line = |sign: char, nth: usize| {
        let order = Some(nth * 7919 % 211).filter(|order| *order > 3);
        format!("{sign} a {} {}", cell(order), nth % 3)
    };
    let leaves = |nth: &usize| nth.is_multiple_of(13);
    let mut lines: Vec<String> = (0..1200).map(|nth| line('+', nth)).collect();
    lines.extend((0..1200).filter(leaves).map(|nth| line('-', nth)));
    let stays: Vec<String> =
        (0..1200).filter(|nth| !leaves(nth)).map(|nth| line('+', nth)).collect();
    let sql = "SELECT *, sum(f) OVER w, avg(f) OVER w FROM input
        WINDOW w AS (ORDER BY v RANGE BETWEEN 3 PRECEDING AND 1 FOLLOWING)";
    let mut expected = oracle(&table(INPUT, &stays.join("\n")), sql);
    expected.sort();
    let pieces = [vec![(1100, 1)], [(1, 0), (3, 0), (2, 0)].repeat(40)].concat();
    assert_eq!(run_in_pieces(by_range(), &lines, &pieces), expected);
}

fn cell<T: ToString>(value: Option<T>) -> String {
    value.map_or("~".to_owned(), |value| value.to_string())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    /// Compared with DataFusion's batch engine, for any order, flushes and restores.
    #[test]
    fn the_answer_is_that_of_a_batch_window(
        rows in proptest::collection::vec(
            (0..3_u8, proptest::option::of(0..6_i64), proptest::option::of(0..9_i64), any::<bool>()),
            1..40,
        ),
        cuts in proptest::collection::vec((1_usize..20, 0_u8..3), 1..8),
    ) {
        let line = |sign: char, (k, v, f, _): &(u8, Option<i64>, Option<i64>, bool)| {
            format!("{sign} k{k} {} {}", cell(*v), cell(*f))
        };
        let mut lines: Vec<String> = rows.iter().map(|row| line('+', row)).collect();
        lines.extend(rows.iter().filter(|row| row.3).map(|row| line('-', row)));
        // A retraction may also arrive before its insertion.
        let middle = lines.len() / 2;
        lines.rotate_left(middle);
        let stays = rows.iter().filter(|row| !row.3).map(|row| line('+', row));
        let stays = stays.collect::<Vec<_>>().join("\n");
        let found = run_in_pieces(over(RETRACT, Emit::Changes), &lines, &cuts);
        let window = "PARTITION BY k ORDER BY v DESC NULLS LAST, f NULLS FIRST";
        let sql = format!(
            "SELECT *, sum(f) OVER ({window} ROWS BETWEEN 2 PRECEDING AND CURRENT ROW),
             lag(f) OVER ({window}) FROM input"
        );
        let mut expected = oracle(&table(INPUT, &stays), &sql);
        expected.sort();
        prop_assert_eq!(found, expected);
    }
}
