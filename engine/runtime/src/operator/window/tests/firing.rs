//! Tests of all kinds of windows with each EMIT policy.

use std::collections::BTreeMap;

use datafusion::functions_aggregate::sum::sum_udaf;
use proptest::prelude::*;
use rainstorm_core::graph::{
    ChangelogMode, OperatorSpec, SessionAssignSpec, UpdatingSessionAssignSpec,
    UpdatingWindowAggregateSpec, Window, WindowAggregateSpec, WindowSpec, WindowUpdates,
};

use crate::operator::testing::{Harness, call};
use crate::operator::window::slicing::Slicing as _;

/// Each `v` is another power of two, so a sum names its rows.
const INPUT: &str = "k:int t:ts v:int";
const GAP_MS: i64 = 6;
/// `None` stands for sessions.
const WINDOWS: [Option<Window>; 4] = [
    Some(Window::Tumble { size_ms: 10, offset_ms: 3 }),
    Some(Window::Hop { size_ms: 15, slide_ms: 5, offset_ms: 0 }),
    Some(Window::Cumulate { size_ms: 20, step_ms: 5, offset_ms: 0 }),
    None,
];
const ONCE: WindowUpdates = WindowUpdates { is_early: false, lateness_ms: 0 };
const POLICIES: [WindowUpdates; 4] = [
    ONCE,
    WindowUpdates::OF_INPUT,
    WindowUpdates { is_early: false, lateness_ms: 8 },
    WindowUpdates { is_early: true, lateness_ms: 8 },
];

/// The sum of `v` by key, start and end.
type Sums = BTreeMap<[i64; 3], i64>;

fn operator(window: Option<Window>, updates: WindowUpdates) -> Harness {
    let sessions = SessionAssignSpec { keys: vec![0], time: 1, gap_ms: GAP_MS };
    let aggregate = window.map(|window| WindowAggregateSpec {
        window: WindowSpec::EventTime { window, time: 1 },
        keys: vec![0],
        aggregates: vec![call("v:int", sum_udaf(), &[("v", 2)])],
    });
    let assigned = "k:int t:ts v:int ws:ts we:ts wt:ts";
    let (spec, output) = match aggregate {
        None if updates == ONCE => (OperatorSpec::SessionAssign(sessions), assigned),
        None => (UpdatingSessionAssignSpec { sessions, updates }.into(), assigned),
        Some(aggregate) if updates == ONCE => {
            (OperatorSpec::WindowAggregate(aggregate), "k:int v:int ws:ts we:ts wt:ts")
        }
        Some(aggregate) => (
            UpdatingWindowAggregateSpec { aggregate, input: ChangelogMode::AppendOnly, updates }
                .into(),
            "k:int ws:ts we:ts wt:ts v:int",
        ),
    };
    Harness::new(spec, &[INPUT], output)
}

/// Adds the output of an operator to `sums`. No change may be behind the watermark that it has passed on.
fn collect(test: &mut Harness, sums: &mut Sums, passed: i64) {
    for batch in test.batches() {
        for line in crate::operator::testing::text(&batch) {
            let cell = |name| {
                line.split(' ')
                    .nth(batch.schema().index_of(name).unwrap() + 1)
                    .unwrap()
                    .parse::<i64>()
                    .unwrap()
            };
            assert!(cell("wt") > passed, "{line} follows the watermark {passed}");
            let sum = sums.entry(["k", "ws", "we"].map(cell)).or_default();
            let is_insertion = line.starts_with('+');
            assert_eq!(*sum & cell("v"), if is_insertion { 0 } else { cell("v") }, "{line}");
            *sum ^= cell("v");
        }
    }
    sums.retain(|_, sum| *sum != 0);
}

/// Returns the batch result of rows, each with its key, time, value, and the time up to which windows had closed.
fn expected(window: Option<Window>, rows: &mut [[i64; 4]]) -> Sums {
    let Some(window) = window else {
        rows.sort_unstable();
        let sessions = rows.chunk_by(|one, next| one[0] == next[0] && next[1] <= one[1] + GAP_MS);
        return sessions
            .map(|rows| {
                (
                    [rows[0][0], rows[0][1], rows[rows.len() - 1][1] + GAP_MS],
                    rows.iter().map(|row| row[2]).sum(),
                )
            })
            .collect();
    };
    let mut sums = Sums::new();
    for [key, time, value, closed] in rows.iter().copied() {
        let slice = window.slice(time);
        let windows = (0..window.window_count(slice)).map(|nth| window.nth_window(slice, nth));
        for span in windows.filter(|span| span.end - 1 > closed) {
            *sums.entry([key, span.start, span.end]).or_default() += value;
        }
    }
    sums
}

/// Each step is a row's key, its delay, and what follows the row.
fn check(window: Option<Window>, updates: WindowUpdates, steps: &[(i64, i64, u8)], spills: bool) {
    let mut test = operator(window, updates);
    if spills {
        test = test.spilling();
    }
    let mut rows = Vec::new();
    let mut sums = Sums::new();
    let mut watermark = -100;
    let mut passed = i64::MIN;
    for (number, (key, delay, action)) in (0..).zip(steps.iter().copied().chain([(0, 0, u8::MAX)]))
    {
        let row = [key, 2 * number - delay, 1 << number, updates.closed_at(watermark)];
        let late = test.operator().event_time().late_rows;
        test.rows(&format!("+ {key} {} {}", row[1], row[2]));
        if test.operator().event_time().late_rows == late {
            rows.push(row);
        } else {
            assert!(
                row[1] <= row[3] && (window.is_none() || expected(window, &mut [row]).is_empty())
            );
        }
        let before = passed;
        if action % 2 == 1 {
            watermark = if action == u8::MAX { i64::MAX } else { 2 * number - 3 };
            passed = test.watermark(watermark);
        }
        let state = (action >= 6).then(|| test.snapshot());
        collect(&mut test, &mut sums, before);
        let Some(state) = state else { continue };
        let mut fired = expected(window, &mut rows);
        fired.retain(|[.., end], _| {
            updates.is_early || end - i64::from(window.is_some()) <= watermark
        });
        assert_eq!(sums, fired, "{window:?}, {updates:?}, row {number}");
        if action >= 10 && (!spills || number > 30) {
            test = test.restored(&state, 0, 1);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn shuffled_rows_with_restores_give_the_batch_result_apart_from_late_rows(
        steps in prop::collection::vec((0..3_i64, 0..35_i64, 0..12_u8), 1..60),
        spills in prop::bool::weighted(0.2),
    ) {
        for window in WINDOWS {
            for updates in POLICIES {
                check(window, updates, &steps, spills);
            }
        }
    }
}

#[test]
fn a_watermark_fires_many_keys_in_few_batches_and_frees_them() {
    let rows: Vec<_> = (0..5000).map(|key| format!("+ {key} {key} 1")).collect();
    for window in WINDOWS {
        for updates in POLICIES {
            let mut test = operator(window, updates);
            test.rows(&rows.join("\n"));
            test.watermark(10_000);
            let state_rows: usize = test.snapshot().iter().map(|table| table.rows.num_rows()).sum();
            let sizes: Vec<_> =
                test.batches().iter().map(rainstorm_core::batch::Batch::num_rows).collect();
            let total: usize = sizes.iter().sum();
            assert!(
                total >= 5000 && total / sizes.len() >= 800,
                "{window:?}, {updates:?}: {} batches",
                sizes.len()
            );
            assert!(state_rows < 100, "{window:?}, {updates:?}: {state_rows} rows of state");
        }
    }
}

#[test]
fn a_window_that_fires_between_two_checkpoints_is_corrected_after_a_restore() {
    check(WINDOWS[1], POLICIES[2], &[(1, 1, 6), (0, 0, 11), (1, 5, 0)], false);
}
