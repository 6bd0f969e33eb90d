//! Tests of `SessionAssign`.

use proptest::prelude::*;
use rainstorm_core::graph::OperatorSpec;

use super::*;
use crate::operator::testing::{Harness, own_key};
use crate::state::StateKind;

const INPUT: &str = "k:int t:ts n:int";

fn sessions(keys: Vec<usize>) -> Harness {
    let spec = SessionAssignSpec { keys, time: 1, gap_ms: 10 };
    let output = format!("{INPUT} ws:ts we:ts wt:ts");
    Harness::new(OperatorSpec::SessionAssign(spec), &[INPUT], &output)
}

#[test]
fn rows_come_out_when_nothing_has_come_for_the_gap() {
    let mut test = sessions(vec![0]);
    test.rows("+ 1 100 0\n + 2 101 1\n + 1 110 2\n + 1 121 3");
    assert_eq!(test.watermark(110), 109);
    test.expect("");
    assert_eq!(test.watermark(111), 110);
    test.expect("+ 2 101 1 101 111 110");
    test.watermark(119);
    test.expect("");
    test.watermark(120);
    // Rows exactly one gap apart belong to the same session.
    test.expect("+ 1 100 0 100 120 119\n + 1 110 2 100 120 119");
    test.watermark(i64::MAX);
    test.expect("+ 1 121 3 121 131 130");
}

#[test]
fn a_row_between_two_sessions_puts_them_together() {
    let mut test = sessions(vec![]);
    test.rows("+ 1 100 0\n + 2 120 1\n + 3 140 2");
    test.rows("+ 4 110 3\n + 5 130 4");
    test.watermark(150);
    let of_one =
        |n: &str, t: i64| format!("+ {n} {t} {} 100 150 149", n.parse::<i64>().unwrap() - 1);
    let expected = [("1", 100), ("2", 120), ("3", 140), ("4", 110), ("5", 130)];
    test.expect(&expected.map(|(n, t)| of_one(n, t)).join("\n"));
}

#[test]
fn a_row_is_late_only_if_its_session_is_over() {
    let mut test = sessions(vec![0]);
    test.rows("+ 1 100 0\n + 2 100 0");
    test.watermark(105);
    // The row's own window is closed, but the previous row's window is still open.
    test.rows("+ 1 91 1\n + 2 89 2\n + 3 95 3\n + 3 ~ 4");
    test.watermark(i64::MAX);
    test.expect("+ 1 100 0 91 110 109\n + 1 91 1 91 110 109\n + 2 100 0 100 110 109");
    assert_eq!((test.operator().counts().late_rows, test.operator().counts().untimed_rows), (2, 1));
}

#[test]
fn a_row_is_late_whose_session_has_fired_although_its_own_would_be_open() {
    for (keys, restores) in [(vec![0], false), (vec![0], true), (vec![], true)] {
        let mut test = sessions(keys);
        test.rows("+ 1 100 0");
        test.watermark(112);
        test.expect("+ 1 100 0 100 110 109");
        if restores {
            let state = test.snapshot();
            test = test.restored(&state, 0, 1);
        }
        test.rows("+ 1 105 1\n + 1 110 2\n + 1 111 3\n + 1 120 4");
        // The row would merge the open session with the one that has fired.
        test.watermark(125);
        test.rows("+ 1 108 5");
        test.watermark(130);
        test.expect("+ 1 111 3 111 130 129\n + 1 120 4 111 130 129");
        assert_eq!(test.operator().counts().late_rows, 3);
        test.watermark(140);
        assert!(test.snapshot().iter().all(|table| table.kind == StateKind::Full));
    }
}

#[test]
fn rows_behind_the_watermark_do_not_reach_back_into_a_session_that_is_forgotten() {
    let mut test = sessions(vec![0]);
    test.rows("+ 1 0 0");
    test.watermark(25);
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows("+ 1 26 1\n + 1 17 2\n + 1 9 3");
    test.watermark(i64::MAX);
    test.expect("+ 1 26 1 17 36 35\n + 1 17 2 17 36 35");
    assert_eq!(test.operator().counts().late_rows, 1);
}

#[test]
fn open_sessions_continue_after_a_restore_at_another_parallelism() {
    let mut test = sessions(vec![0]);
    let keys = [own_key(0, 2), own_key(1, 2)];
    for key in keys {
        test.rows(&format!("+ {key} 100 0\n + {key} 50 9"));
    }
    test.watermark(70);
    test.lines();
    let state = test.snapshot();
    for (subtask, key) in keys.into_iter().enumerate() {
        let mut test = test.restored(&state, subtask, 2);
        test.rows(&format!("+ {key} 91 1\n + {key} 60 2"));
        assert_eq!(test.operator().counts().late_rows, 1);
        test.watermark(i64::MAX);
        test.expect(&format!("+ {key} 100 0 91 110 109\n + {key} 91 1 91 110 109"));
        assert!(test.snapshot().iter().all(|table| table.kind == StateKind::Full));
    }
}

#[test]
fn a_row_is_written_once_however_long_it_waits() {
    let mut test = sessions(vec![0]);
    test.rows("+ 1 100 0\n + 2 50 1\n + 1 101 2");
    assert_eq!(test.delta_rows(), 3);
    test.rows("+ 3 55 3\n + 1 102 4");
    test.watermark(75);
    assert_eq!(test.delta_rows(), 1);
    assert_eq!(test.delta_rows(), 0);
}

#[test]
fn merged_sessions_keep_the_rows_of_the_newer_one_first() {
    for (first, second) in [(100, 120), (120, 100)] {
        let mut test = sessions(vec![0]);
        test.rows(&format!("+ 1 {first} 0\n + 1 {second} 1\n + 1 110 2"));
        test.watermark(i64::MAX);
        let rows = [(second, 1), (110, 2), (first, 0)];
        assert_eq!(test.lines(), rows.map(|(time, n)| format!("+ 1 {time} {n} 100 130 129")));
    }
}

#[test]
fn work_is_linear_in_the_open_sessions_of_a_key() {
    let orders: [fn(usize, usize) -> usize; 3] =
        [|nth, _| nth, |nth, count| count - 1 - nth, |nth, count| nth * 7919 % count];
    for order in orders {
        work::assert_near_linear(200, |count| {
            let mut test = sessions(vec![0]);
            for nth in 0..count {
                test.rows(&format!("+ 1 {} 0", 100 * order(nth, count)));
            }
            for nth in 1..=count {
                test.watermark(100 * nth as i64);
            }
            assert_eq!(test.lines().len(), count);
        });
    }
}

/// Splits the sorted times of one key into sessions.
fn expected(rows: &[(i64, i64)]) -> Vec<String> {
    let mut lines = Vec::new();
    for key in 0..3 {
        let mut times: Vec<i64> = rows.iter().filter(|row| row.0 == key).map(|row| row.1).collect();
        times.sort_unstable();
        for session in times.chunk_by(|one, next| next - one <= 10) {
            let (start, end) = (session[0], session[session.len() - 1] + 10);
            lines.extend(
                session.iter().map(|time| format!("+ {key} {time} 0 {start} {end} {}", end - 1)),
            );
        }
    }
    lines.sort();
    lines
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_order_of_rows_makes_no_difference(
        rows in proptest::collection::vec((0..3_i64, 0..200_i64), 1..60),
        cuts in proptest::collection::vec((1_usize..20, any::<bool>()), 1..8),
    ) {
        let mut test = sessions(vec![0]);
        let mut found = Vec::new();
        let mut rest = rows.as_slice();
        for (length, restores) in cuts.iter().cycle() {
            let (now, later) = rest.split_at((*length).min(rest.len()));
            let lines = now.iter().map(|(key, time)| format!("+ {key} {time} 0"));
            test.rows(&lines.collect::<Vec<_>>().join("\n"));
            // No later row is late.
            let least = later.iter().map(|row| row.1).min().unwrap_or(0);
            test.watermark(least - 1);
            found.extend(test.lines());
            let state = test.snapshot();
            if *restores {
                test = test.restored(&state, 0, 1);
            }
            rest = later;
            if rest.is_empty() { break; }
        }
        test.watermark(i64::MAX);
        found.extend(test.lines());
        found.sort();
        prop_assert_eq!(found, expected(&rows));
        prop_assert_eq!(test.operator().counts().late_rows, 0);
    }
}
