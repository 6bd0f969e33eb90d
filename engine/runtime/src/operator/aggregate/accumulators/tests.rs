//! Tests that `MEDIAN` can be read after every row without rescanning its group.

use std::sync::Arc;

use rainstorm_core::graph::{
    AggregateCall, ChangelogMode, Emit, GroupAggregateSpec, OperatorSpec, RunningAggregateSpec,
    RunningCall, RunningFrame,
};
use rainstorm_core::time::{ClockRef, SystemClock};
use rainstorm_core::work;
use rainstorm_functions::registry;

use crate::operator::testing::{Harness, call};

fn median(distinct: bool) -> AggregateCall {
    let clock: ClockRef = Arc::new(SystemClock);
    let function = registry(&clock).aggregate("median").unwrap();
    AggregateCall { distinct, ..call("m:float", function, &[("v", 0)]) }
}

/// Unordered values with many duplicates.
fn values(count: usize) -> Vec<usize> {
    (0..count).map(|nth| nth * 7919 % count * 2 / 3).collect()
}

fn expected(values: &[usize], distinct: bool) -> String {
    let mut values = values.to_vec();
    values.sort_unstable();
    if distinct {
        values.dedup();
    }
    format!("{:?}", (values[values.len() / 2] + values[(values.len() - 1) / 2]) as f64 / 2.0)
}

/// Returns the last emitted cell, if any.
fn last_result(test: &mut Harness) -> Option<String> {
    Some(test.lines().last()?.rsplit(' ').next()?.to_owned())
}

#[test]
fn a_running_median_is_linear_for_growing_and_sliding_frames() {
    for (slides, distinct) in [(false, false), (false, true), (true, false), (true, true)] {
        work::assert_near_linear(100, |count| {
            let preceding = if slides { count / 2 } else { count };
            let start = slides.then(|| (preceding as i64).into());
            let frame = RunningFrame { is_range: false, start, end: 0.into() };
            let calls = vec![RunningCall { aggregate: median(distinct), frame, default: None }];
            let spec = RunningAggregateSpec { keys: vec![], order_by: vec![], calls };
            let spec = OperatorSpec::RunningAggregate(spec);
            let mut test = Harness::new(spec, &["v:float"], "v:float m:float");
            let values = values(count);
            for (nth, value) in values.iter().enumerate() {
                test.rows(&format!("+ {value}"));
                let inside = &values[nth.saturating_sub(preceding)..=nth];
                assert_eq!(last_result(&mut test), Some(expected(inside, distinct)));
                if nth == count * 2 / 3 {
                    let state = test.snapshot();
                    test = test.restored(&state, 0, 1);
                }
            }
        });
    }
}

#[test]
fn the_median_of_an_updating_group_is_linear() {
    use ChangelogMode::{AppendOnly, Retract};
    for (input, distinct) in [(AppendOnly, false), (Retract, false), (Retract, true)] {
        work::assert_near_linear(100, |count| {
            let spec = GroupAggregateSpec {
                keys: Vec::new(),
                aggregates: vec![median(distinct)],
                input,
                emit: Emit::Changes,
                ttl: None,
                weights: None,
            };
            let spec = OperatorSpec::GroupAggregate(spec);
            let mut test = Harness::new(spec, &["v:float"], "m:float");
            let (values, mut first, mut shown) = (values(count), 0, None);
            for (nth, value) in values.iter().enumerate() {
                test.rows(&format!("+ {value}\n + ~"));
                if input == Retract && nth % 3 == 2 {
                    // The second retraction overtakes its row.
                    test.rows(&format!("- {}\n - 0.25\n + 0.25", values[first]));
                    first += 1;
                }
                test.flush();
                shown = last_result(&mut test).or(shown);
                assert_eq!(shown, Some(expected(&values[first..=nth], distinct)));
            }
        });
    }
}
