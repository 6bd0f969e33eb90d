use datafusion::functions_aggregate::min_max::max_udaf;
use datafusion::functions_aggregate::sum::sum_udaf;
use proptest::prelude::*;

use crate::graph::{OperatorSpec, RunningAggregateSpec, RunningCall, RunningFrame, SortKey};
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
    let mut test = sum_and_max(RunningFrame { is_range: true, start: None, end: 0 });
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

/// Computes each row's frame anew.
fn expected(rows: &[(i64, i64, i64)], frame: RunningFrame) -> String {
    let mut rows = rows.to_vec();
    rows.sort_unstable();
    let line = |(index, (key, time, value)): (usize, &(i64, i64, i64))| {
        let inside = rows.iter().enumerate().filter(|(other, row)| {
            let distance = if frame.is_range { time - row.1 } else { index as i64 - *other as i64 };
            row.0 == *key && (frame.end..=frame.start.unwrap_or(i64::MAX)).contains(&distance)
        });
        let values = inside.map(|(_, row)| row.2);
        let results = values.clone().max().map(|max| format!("{} {max}", values.sum::<i64>()));
        format!("+ {key} {time} {value} {}\n", results.as_deref().unwrap_or("~ ~"))
    };
    rows.iter().enumerate().map(line).collect()
}

proptest! {
    #[test]
    fn results_are_those_of_the_frames_whatever_the_order_and_the_restores(
        steps in prop::collection::vec((0..3_i64, 0..4_i64, 0..99_i64, 0..6), 0..50),
        (is_range, length, end) in (any::<bool>(), prop::option::of(0..5_i64), 0..3_i64),
    ) {
        let frame = RunningFrame { is_range, start: length.map(|length| end + length), end };
        let (mut test, mut rows, mut found) = (sum_and_max(frame), Vec::new(), Vec::new());
        for (step, (key, ahead, value, then)) in (0..).zip(steps) {
            rows.push((key, step / 3 + ahead, value));
            test.rows(&format!("+ {key} {} {value}", step / 3 + ahead));
            if then < 2 {
                test.watermark(step / 3);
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
        prop_assert_eq!(found, expected);
    }
}
