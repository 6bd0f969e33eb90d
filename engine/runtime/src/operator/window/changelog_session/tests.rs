//! Tests of `ChangelogSession`.

use proptest::prelude::*;
use rainstorm_core::graph::{OperatorSpec, SessionAssignSpec};
use rainstorm_core::work;

use super::*;
use crate::operator::testing::Harness;

const GAP: i64 = 10;

fn sessions() -> Harness {
    let sessions = SessionAssignSpec { keys: vec![0], time: 1, gap_ms: GAP };
    let spec = OperatorSpec::ChangelogSession(ChangelogSessionSpec { sessions, kind: 2 });
    Harness::new(spec, &["k:int t:ts op:text"], "k:int t:ts op:text ws:ts we:ts wt:ts fired:ts")
}

#[test]
fn a_row_that_goes_splits_its_session_also_behind_the_watermark() {
    let mut test = sessions();
    test.rows("+ 1 100 +I\n+ 1 108 +I\n+ 1 116 +I\n+ 1 116 +I");
    test.watermark(115);
    test.rows("+ 1 108 -D");
    test.expect("");
    assert_eq!(test.watermark(117), 117);
    test.expect("+ 1 100 +I 100 110 109 117");
    test.rows("+ 1 100 -D\n+ 1 110 +I\n+ 1 ~ +I");
    test.watermark(126);
    test.expect("+ 1 116 +I 116 126 125 126\n+ 1 116 +I 116 126 125 126");
    let counts = test.operator().counts();
    assert_eq!((counts.late_rows, counts.untimed_rows), (2, 1));
}

#[test]
fn a_retraction_waits_for_its_row_and_keeps_no_session_going() {
    let mut test = sessions();
    test.rows("+ 1 100 -D\n+ 2 100 +I\n+ 2 105 -D\n+ 3 100 -D");
    test.watermark(110);
    test.expect("+ 2 100 +I 100 110 109 110");
    test.rows("+ 1 100 +I");
    test.watermark(i64::MAX);
    test.expect("");
    assert_eq!(test.operator().counts().unmatched_retractions, 2);
}

#[test]
fn a_watermark_and_a_restore_between_the_lines_of_an_update_split_nothing() {
    let mut test = sessions();
    test.rows("+ 1 100 +I\n+ 1 108 +I\n+ 1 116 +I\n+ 1 108 -U");
    test.watermark(115);
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows("+ 1 200 +I");
    test.watermark(116);
    test.rows("+ 1 107 +U");
    test.watermark(117);
    test.expect("");
    // The other half of this update has a different key.
    test.rows("+ 1 107 -U\n+ 2 107 +U");
    test.watermark(126);
    test.expect(
        "+ 1 100 +I 100 110 109 126\n+ 1 116 +I 116 126 125 126\n+ 2 107 +I 107 117 116 126",
    );
    assert_eq!(test.operator().counts(), Counts::default());
}

#[test]
fn an_update_whose_second_line_never_comes_holds_a_session_for_one_gap() {
    let mut test = sessions();
    test.rows("+ 1 100 +I\n+ 1 108 +I\n+ 1 116 +I\n+ 1 108 -U");
    for time in 117..126 {
        test.rows(&format!("+ 1 {time} +I"));
        test.watermark(time);
    }
    test.expect("");
    test.watermark(126);
    test.expect("+ 1 100 +I 100 110 109 126");
}

#[test]
fn keys_whose_rows_have_gone_or_fired_are_forgotten() {
    let mut test = sessions();
    let mut held = Vec::new();
    for first in (0..300_000).step_by(1000) {
        let lines = (first..first + 1000).map(|key| {
            format!("+ {key} {key} +I\n+ {key} {key} {}\n", ["-D", "+I", "-U"][key as usize % 3])
        });
        test.rows(&lines.collect::<Vec<_>>().concat());
        test.watermark(first + 999);
        test.lines();
        held.push(test.operator().memory_bytes());
    }
    let (first, second) = held.split_at(held.len() / 2);
    assert!(second.iter().max() <= first.iter().max().map(|bytes| bytes * 9 / 8).as_ref());
}

#[test]
fn a_retraction_does_not_reread_the_rows_of_its_session() {
    work::assert_near_linear(100, |count| {
        let mut test = sessions();
        for time in 0..count as i64 {
            test.rows(&format!("+ 1 {time} +I\n+ 1 {time} +I"));
            test.rows(&format!("+ 1 {} -U", time / 2));
            test.rows(&format!("+ 1 {} +U\n+ 1 {time} -D", time / 2));
            test.watermark(time);
        }
        test.watermark(i64::MAX);
        assert_eq!(test.lines().len(), count);
    });
}

#[test]
fn firing_a_session_does_not_reread_the_other_open_sessions() {
    work::assert_near_linear(100, |count| {
        let mut test = sessions();
        let lines: Vec<_> = (0..count).map(|nth| format!("+ 1 {} +I", 100 * nth)).collect();
        test.rows(&lines.join("\n"));
        for nth in 1..=count {
            test.watermark(100 * nth as i64);
            assert_eq!(test.lines().len(), 1);
        }
    });
}

#[test]
fn many_sessions_of_a_key_fire_a_batch_at_a_time() {
    let mut test = sessions();
    let lines: Vec<_> = (0..20_000).map(|nth| format!("+ 1 {} +I", 100 * nth)).collect();
    test.rows(&lines.join("\n"));
    test.watermark(i64::MAX);
    assert_eq!(test.most_rows_at_once(), TARGET_BATCH_ROWS);
    assert_eq!(test.batches().iter().map(Batch::num_rows).sum::<usize>(), lines.len());
}

proptest! {
    /// The reference model rescans all rows at every watermark.
    #[test]
    fn sessions_are_those_of_the_rows_that_stand_whatever_the_restores(
        steps in prop::collection::vec((0..2_i64, -9..12_i64, prop::option::of(0..99_usize), 0..5), 0..80),
    ) {
        let mut test = sessions();
        let (mut rows, mut ends) = (Vec::<(i64, i64)>::new(), BTreeMap::new());
        let last = (0, 0, None, 0);
        for (step, (key, ahead, goes, then)) in steps.iter().copied().chain([last]).enumerate() {
            let now = 2 * step as i64;
            if let Some(index) = goes.filter(|index| index % 2 == 0 && !rows.is_empty()) {
                let (key, time) = rows.remove(index % rows.len());
                if index % 3 == 0 {
                    rows.push((key, time));
                    test.rows(&format!("+ {key} {time} -U\n+ {key} {time} +U"));
                } else {
                    test.rows(&format!("+ {key} {time} -D"));
                }
            } else {
                test.rows(&format!("+ {key} {} +I", now + ahead));
                rows.extend((ends.get(&key) < Some(&(now + ahead))).then_some((key, now + ahead)));
            }
            if then > 1 {
                continue;
            }
            let watermark = if step == steps.len() { i64::MAX } else { now - 1 };
            test.watermark(watermark);
            rows.sort_unstable();
            let mut expected = Vec::new();
            for session in std::mem::take(&mut rows).chunk_by(|a, b| a.0 == b.0 && b.1 <= a.1 + GAP) {
                let (start, end) = (session[0].1, session[session.len() - 1].1 + GAP);
                if end > watermark {
                    rows.extend(session);
                } else {
                    ends.insert(session[0].0, end);
                    expected.extend(session.iter().map(|(key, time)| format!("+ {key} {time} +I {start} {end} {}", end - 1)));
                }
            }
            let mut found: Vec<_> = test.lines().iter().map(|it| it.rsplit_once(' ').unwrap().0.to_owned()).collect();
            found.sort();
            expected.sort();
            prop_assert_eq!(found, expected);
            let state = test.snapshot();
            test = if then == 0 { test.restored(&state, 0, 1) } else { test };
        }
    }
}
