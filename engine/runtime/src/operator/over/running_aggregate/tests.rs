//! Tests of `RunningAggregate`.

use chrono::{DateTime, Months};
use datafusion::functions_aggregate::min_max::max_udaf;
use datafusion::functions_aggregate::sum::sum_udaf;
use proptest::prelude::*;
use rainstorm_core::graph::{
    Distance, OperatorSpec, RunningAggregateSpec, RunningCall, RunningFrame, SortKey,
};
use rainstorm_core::time::DAY_MS;

use crate::operator::testing::{Harness, call};

fn sum_and_max(frame: RunningFrame) -> Harness {
    let calls = [call("s:int", sum_udaf(), &[("v", 2)]), call("m:int", max_udaf(), &[("v", 2)])];
    let spec = RunningAggregateSpec {
        keys: vec![0],
        order_by: vec![SortKey { column: 1, descending: false, nulls_first: false }],
        calls: calls.map(|aggregate| RunningCall { aggregate, frame, default: None }).into(),
    };
    Harness::new(
        OperatorSpec::RunningAggregate(spec),
        &["k:int t:ts v:int"],
        "k:int t:ts v:int s:int m:int",
    )
}

#[test]
fn a_row_waits_for_its_peers_and_is_late_after_them() {
    let mut test = sum_and_max(RunningFrame { is_range: true, start: None, end: 0.into() });
    test.rows("+ 1 20 2\n+ 1 10 1\n+ 1 ~ 9");
    assert_eq!(test.watermark(20), 19);
    test.expect("+ 1 10 1 1 1");
    assert_eq!(test.operator().counts().untimed_rows, 1);
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows("+ 1 19 7\n+ 1 20 4");
    test.watermark(21);
    test.expect("+ 1 20 2 7 4\n+ 1 20 4 7 4");
    assert_eq!(test.operator().counts().late_rows, 1);
}

/// Computes each row's frame from scratch.
fn expected(rows: &[(i64, i64, i64)], frame: RunningFrame) -> String {
    let mut rows = rows.to_vec();
    rows.sort_unstable();
    let line = |(index, (key, time, value)): (usize, &(i64, i64, i64))| {
        let inside = rows.iter().enumerate().filter(|(other, row)| {
            let (own, other) =
                if frame.is_range { (*time, row.1) } else { (index as i64, *other as i64) };
            let first = frame.start.map_or(i64::MIN, |start| before(own, start));
            row.0 == *key && (first..=before(own, frame.end)).contains(&other)
        });
        let values = inside.map(|(_, row)| row.2);
        let results = values.clone().max().map(|max| format!("{} {max}", values.sum::<i64>()));
        format!("+ {key} {time} {value} {}\n", results.as_deref().unwrap_or("~ ~"))
    };
    rows.iter().enumerate().map(line).collect()
}

fn before(position: i64, Distance { months, units, .. }: Distance) -> i64 {
    let time = DateTime::from_timestamp_millis(position).unwrap() - Months::new(months as u32);
    time.timestamp_millis() - units
}

/// The key, the row's distance ahead of the watermark, the value, and the next action.
type Step = (i64, i64, i64, i32);

fn steps(count: usize) -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((0..3_i64, 0..4_i64, 0..99_i64, 0..6), 0..count)
}

/// Runs rows whose times `time` computes from ascending integers.
fn check(frame: RunningFrame, steps: Vec<Step>, time: impl Fn(i64) -> i64) {
    let (mut test, mut rows, mut found) = (sum_and_max(frame), Vec::new(), Vec::new());
    for (step, (key, ahead, value, then)) in (0..).zip(steps) {
        rows.push((key, time(step / 3 + ahead), value));
        test.rows(&format!("+ {key} {} {value}", time(step / 3 + ahead)));
        if then < 2 {
            test.watermark(time(step / 3));
            found.extend(test.lines());
            let state = test.snapshot();
            test = if then == 0 { test.restored(&state, 0, 1) } else { test };
        }
    }
    test.end(0);
    found.extend(test.lines());
    let mut expected: Vec<String> = expected(&rows, frame).lines().map(Into::into).collect();
    found.sort();
    expected.sort();
    assert_eq!(found, expected);
}

proptest! {
    #[test]
    fn results_are_those_of_the_frames_whatever_the_order_and_the_restores(
        steps in steps(50),
        (is_range, length, end) in (any::<bool>(), prop::option::of(0..5_i64), 0..3_i64),
    ) {
        let start = length.map(|length| (end + length).into());
        check(RunningFrame { is_range, start, end: end.into() }, steps, |time| time);
    }

    #[test]
    fn frames_of_months_fall_back_where_months_end(
        steps in steps(100),
        (start, end) in (prop::option::of((0..3_i64, 0..2_i64)), (0..2_i64, 0..2_i64)),
    ) {
        let distance = |(months, far)| Distance { months, units: far * 29 * DAY_MS, units_per_day: DAY_MS };
        let frame = RunningFrame { is_range: true, start: start.map(distance), end: distance(end) };
        // Times in the last days of January, February and March.
        check(frame, steps, |at| (26 + at / 12 * 30) * DAY_MS + at % 12 * DAY_MS / 12 * 5);
    }
}
