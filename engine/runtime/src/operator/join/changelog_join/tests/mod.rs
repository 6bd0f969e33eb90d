//! Tests of `ChangelogJoin`.

mod ranges;

use std::collections::BTreeMap;

use arrow::array::{Int8Array, UInt32Array};
use arrow::compute::{concat_batches, take_record_batch};
use datafusion::common::JoinType;
use proptest::prelude::*;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::graph::{ChangelogMode, OneSidedBound, OperatorSpec};
use rainstorm_core::work;

use super::*;
use crate::operator::join::testing::{compare, greater, may_equal};
use crate::operator::testing::Harness;

const APPEND: ChangelogMode = ChangelogMode::AppendOnly;
const RETRACT: ChangelogMode = ChangelogMode::Retract;

fn spec(join_type: JoinType, inputs: [ChangelogMode; 2]) -> ChangelogJoinSpec {
    ChangelogJoinSpec {
        join_type,
        on: vec![(0, 0)],
        equal_nulls: false,
        filter: None,
        inputs,
        ttl: [None; 2],
        horizon: None,
    }
}

/// A join whose sides each have a key column and an integer column.
fn small(join_type: JoinType, inputs: [ChangelogMode; 2]) -> Harness {
    let output = match join_type {
        JoinType::LeftSemi | JoinType::LeftAnti => "k:int n:int",
        _ => "k:int n:int rk:int rn:int",
    };
    let spec = OperatorSpec::ChangelogJoin(spec(join_type, inputs));
    Harness::new(spec, &["k:int n:int", "k:int n:int"], output)
}

#[test]
fn rows_meet_whenever_they_come() {
    let mut test = small(JoinType::Inner, [APPEND; 2]);
    test.rows_at(0, "+ 1 10\n + 2 20\n + ~ 30");
    test.expect("");
    test.rows_at(1, "+ 1 5\n + 1 6\n + ~ 7");
    test.expect("+ 1 10 1 5\n + 1 10 1 6");
    test.rows_at(0, "+ 1 11");
    test.expect("+ 1 11 1 5\n + 1 11 1 6");
    assert!(test.batches().iter().all(|batch| batch.weights().is_none()));
}

#[test]
fn a_row_without_match_is_retracted_when_one_comes() {
    let mut test = small(JoinType::Full, [APPEND, RETRACT]);
    test.rows_at(0, "+ 1 10\n + ~ 20");
    test.expect("+ 1 10 ~ ~\n + ~ 20 ~ ~");
    test.rows_at(1, "+ 1 5\n + 2 6");
    assert_eq!(test.lines(), ["- 1 10 ~ ~", "+ 1 10 1 5", "+ ~ ~ 2 6"]);
    // The match is replaced within one batch, so the row is never unmatched.
    test.rows_at(1, "- 1 5\n + 1 7");
    assert_eq!(test.lines(), ["- 1 10 1 5", "+ 1 10 1 7"]);
    test.rows_at(1, "- 1 7");
    assert_eq!(test.lines(), ["- 1 10 1 7", "+ 1 10 ~ ~"]);
}

#[test]
fn a_row_with_a_null_key_is_not_retracted_before_it_has_come_out() {
    let mut test = small(JoinType::Left, [RETRACT; 2]);
    test.rows_at(0, "+ ~ 1\n + 5 2\n - ~ 1\n - ~ 3");
    assert_eq!(test.lines(), ["- ~ 3 ~ ~", "+ 5 2 ~ ~", "+ ~ 1 ~ ~", "- ~ 1 ~ ~"]);
}

#[test]
fn a_row_that_is_retracted_before_it_comes_is_never_seen() {
    for join_type in [JoinType::Inner, JoinType::Left, JoinType::Right] {
        let mut test = small(join_type, [RETRACT; 2]);
        test.rows_at(0, "- 1 10");
        test.rows_at(1, "- 1 5\n - 1 5");
        let state = test.snapshot();
        let mut test = test.restored(&state, 0, 1);
        test.rows_at(1, "+ 1 5");
        test.rows_at(0, "+ 1 10");
        test.rows_at(1, "+ 1 5");
        test.expect("");
        assert!(test.snapshot().is_empty());
    }
}

#[test]
fn a_snapshot_has_the_rows_that_came_or_found_a_match() {
    for changes in [APPEND, RETRACT] {
        let mut test = small(JoinType::Left, [changes; 2]);
        test.rows_at(0, "+ 1 10\n + 2 20\n + 3 30");
        assert_eq!([test.delta_rows(), test.delta_rows()], [3, 0]);
        test.rows_at(1, "+ 2 5");
        assert_eq!(test.delta_rows(), 2);
    }
}

#[test]
fn rows_keep_their_age_over_a_restore() {
    for changes in [APPEND, RETRACT] {
        let spec = OperatorSpec::ChangelogJoin(spec(JoinType::Inner, [changes; 2]));
        let mut test = Harness::with_ports_and_ttl(
            spec,
            &["k:int n:int"; 2],
            "k:int n:int rk:int rn:int",
            1000,
        );
        test.rows_at(0, "+ 1 10\n + 3 30\n + 4 40");
        test.time(900);
        test.rows_at(0, "+ 2 20");
        let state = test.snapshot();
        let mut test = test.restored(&state, 0, 1);
        test.time(1300);
        test.rows_at(1, "+ 1 5\n + 2 6");
        test.expect("+ 2 20 2 6");
    }
}

#[test]
fn equal_rows_count_as_often_as_they_are_there() {
    let mut test = small(JoinType::Left, [RETRACT; 2]);
    test.rows_at(0, "+ 1 10\n + 1 10");
    test.rows_at(1, "+ 1 5\n + 1 5");
    test.lines();
    test.rows_at(1, "- 1 5");
    test.expect("- 1 10 1 5\n - 1 10 1 5");
    test.rows_at(0, "- 1 10");
    test.expect("- 1 10 1 5");
    test.rows_at(1, "- 1 5");
    test.expect("- 1 10 1 5\n + 1 10 ~ ~");
}

#[test]
fn who_has_a_match_comes_out_once() {
    let mut test = small(JoinType::LeftSemi, [APPEND; 2]);
    test.rows_at(0, "+ 1 10");
    test.rows_at(1, "+ 1 5\n + 1 6");
    test.rows_at(1, "+ 1 7");
    test.rows_at(0, "+ 1 11");
    assert_eq!(test.lines(), ["+ 1 10", "+ 1 11"]);
    let mut test = small(JoinType::LeftAnti, [RETRACT; 2]);
    test.rows_at(0, "+ 1 10\n + 2 20");
    test.rows_at(1, "+ 1 5\n + 1 6");
    test.rows_at(1, "- 1 5");
    test.rows_at(1, "- 1 6");
    test.rows_at(0, "- 1 10");
    assert_eq!(test.lines(), ["+ 1 10", "+ 2 20", "- 1 10", "+ 1 10", "- 1 10"]);
}

#[test]
fn zeros_that_differ_in_their_sign_are_different_rows_of_one_key() {
    let spec = OperatorSpec::ChangelogJoin(spec(JoinType::Inner, [RETRACT, APPEND]));
    let mut test = Harness::new(spec, &["k:int f:float", "k:int"], "k:int f:float rk:int");
    test.rows_at(0, "+ 1 0.0\n + 1 -0.0\n + 1 NaN");
    test.rows_at(0, "- 1 0.0\n - 1 NaN");
    test.rows_at(1, "+ 1");
    test.expect("+ 1 -0.0 1");
}

#[test]
fn nulls_are_equal_where_that_is_asked_for() {
    for changes in [APPEND, RETRACT] {
        let spec =
            ChangelogJoinSpec { equal_nulls: true, ..spec(JoinType::LeftAnti, [changes; 2]) };
        let sides = ["k:int n:int"; 2];
        let mut test = Harness::new(OperatorSpec::ChangelogJoin(spec), &sides, sides[0]);
        test.rows_at(0, "+ ~ 1\n + 0 2");
        test.rows_at(1, "+ ~ 3");
        assert_eq!(test.lines(), ["+ ~ 1", "+ 0 2", "- ~ 1"]);
    }
}

#[test]
fn what_nobody_will_ask_for_is_not_kept() {
    let mut test = small(JoinType::Left, [APPEND; 2]);
    test.rows_at(0, "+ 1 10");
    test.rows_at(1, "+ 1 5");
    test.end(0);
    test.rows_at(1, "+ 2 6\n + 1 7");
    test.expect("+ 1 10 ~ ~\n - 1 10 ~ ~\n + 1 10 1 5\n + 1 10 1 7");
    assert_eq!(test.snapshot().len(), 1, "only the left side's rows");
    test.end(1);
    assert!(test.snapshot().is_empty());
    assert_eq!(test.operator().memory_bytes(), 0);
}

#[test]
fn one_row_with_many_matches_comes_out_in_batches_of_bounded_size() {
    let mut test = small(JoinType::Inner, [APPEND; 2]);
    let rows = (0..30_000).map(|n| format!("+ 1 {n}")).collect::<Vec<_>>();
    test.rows_at(0, &rows.join("\n"));
    test.rows_at(1, "+ 1 5");
    let batches = test.batches();
    assert_eq!(batches.iter().map(Batch::num_rows).sum::<usize>(), 30_000);
    assert!(batches.iter().all(|batch| batch.num_rows() <= 2 * TARGET_BATCH_ROWS));
}

#[test]
fn rows_that_are_older_than_the_ttl_are_forgotten() {
    for changes in [APPEND, RETRACT] {
        let node = |ttl_ms| {
            let spec = OperatorSpec::ChangelogJoin(spec(JoinType::Left, [changes; 2]));
            Harness::with_ports_and_ttl(
                spec,
                &["k:int n:int"; 2],
                "k:int n:int rk:int rn:int",
                ttl_ms,
            )
        };
        let mut test = node(1000);
        test.rows_at(0, "+ 1 10");
        let state = test.snapshot();
        let mut test = test.restored(&state, 0, 1);
        test.time(500);
        test.rows_at(0, "+ 2 20");
        test.lines();
        for now in (600..=2400).step_by(100) {
            test.time(now);
        }
        test.rows_at(1, "+ 1 5\n + 2 6");
        test.expect("");
        for now in (2400..=5000).step_by(100) {
            test.time(now);
        }
        assert!(test.snapshot().is_empty(), "{changes:?}");
        assert_eq!(test.operator().next_timer(), None);
    }
}

#[test]
fn rows_that_were_dropped_at_the_end_of_the_other_side_do_not_expire_again() {
    let spec = OperatorSpec::ChangelogJoin(spec(JoinType::LeftSemi, [APPEND; 2]));
    let mut test = Harness::with_ports_and_ttl(spec, &["k:int n:int"; 2], "k:int n:int", 1000);
    test.rows_at(0, "+ 1 10");
    test.end(1);
    test.time(5000);
    assert_eq!(test.operator().next_timer(), None);
}

/// A linear congruential generator is random enough to vary a test.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % bound
    }
}

/// Returns a side's rows in random order and batches, mixed with insertions and retractions that
/// cancel out in either order.
fn changes(case: &compare::Case, side: usize, mode: ChangelogMode, seed: u64) -> Vec<Batch> {
    let whole = |case: &compare::Case| {
        let parts = case.split(side, 1);
        concat_batches(&parts[0].schema(), &parts).unwrap()
    };
    let rows = whole(case);
    let passing = whole(&compare::Case::random(seed + 7777, 40));
    let all = concat_batches(&rows.schema(), [&rows, &passing]).unwrap();
    let mut changes: Vec<(u32, i8)> = (0..rows.num_rows() as u32).map(|row| (row, 1)).collect();
    if mode == RETRACT {
        let passing = rows.num_rows() as u32..all.num_rows() as u32;
        changes.extend(passing.flat_map(|row| [(row, 1), (row, -1)]));
    }
    let mut random = Random(seed * 2 + side as u64);
    for last in (1..changes.len()).rev() {
        changes.swap(last, random.below(last + 1));
    }
    let mut batches = Vec::new();
    while !changes.is_empty() {
        let some = changes.split_off(changes.len() - (1 + random.below(30)).min(changes.len()));
        let rows = UInt32Array::from_iter_values(some.iter().map(|(row, _)| *row));
        let rows = take_record_batch(&all, &rows).unwrap();
        let weights = Int8Array::from_iter_values(some.iter().map(|(_, weight)| *weight));
        batches.push(match mode {
            APPEND => Batch::insert(rows),
            RETRACT => Batch::changes(rows, weights).unwrap(),
        });
    }
    batches
}

/// Partitions a batch among subtasks by key.
fn deal_out(tests: &mut [Harness], port: usize, batch: &Batch, keyless: bool) {
    let parallelism = if keyless { 1 } else { tests.len() };
    let hashes = hash_keys(batch.rows(), &[0]).unwrap();
    for (number, test) in tests.iter_mut().enumerate().take(parallelism) {
        let is_own = |hash: &u64| {
            let group = rainstorm_core::hash::key_group(*hash, 16);
            parallelism == 1 || rainstorm_core::hash::subtask_of(group, parallelism, 16) == number
        };
        let mask = hashes.iter().map(|hash| Some(is_own(hash))).collect();
        test.batch_at(port, batch.filter(&mask).unwrap());
    }
}

/// Runs a case in one subtask, then in three after a restore, and returns the final rows. No
/// multiplicity is ever negative, except for rows that a NULL key prevents from joining.
fn run(spec: ChangelogJoinSpec, case: &compare::Case, seed: u64) -> Vec<String> {
    let (join_type, inputs, keyless) = (spec.join_type, spec.inputs, spec.on.is_empty());
    let mut tests = vec![compare::harness(OperatorSpec::ChangelogJoin(spec), join_type)];
    let mut random = Random(seed);
    let mut rest = [0, 1].map(|side| changes(case, side, inputs[side], seed));
    let restore_at = random.below(rest[0].len() + rest[1].len());
    let mut rows: BTreeMap<String, i64> = BTreeMap::new();
    let mut consolidate = |tests: &mut [Harness]| {
        for line in tests.iter_mut().flat_map(Harness::lines) {
            let (sign, row) = line.split_at(1);
            let count = rows.entry(row.to_owned()).or_default();
            *count += if sign == "+" { 1 } else { -1 };
            let mut keys = row.split_whitespace().step_by(4);
            let is_joined = keys.any(|key| !["~", "false"].contains(&key));
            assert!(*count >= 0 || !is_joined, "{join_type}: {line} of what was not there");
        }
    };
    for step in 0.. {
        let side = random.below(2);
        let side = if rest[side].is_empty() { 1 - side } else { side };
        let Some(batch) = rest[side].pop() else { break };
        deal_out(&mut tests, side, &batch, keyless);
        consolidate(&mut tests);
        if step < restore_at {
            tests[0].snapshot();
        } else if step == restore_at {
            let state = tests[0].snapshot();
            tests = (0..3).map(|subtask| tests[0].restored(&state, subtask, 3)).collect();
        }
    }
    for test in &mut tests {
        test.end(0);
        test.end(1);
    }
    consolidate(&mut tests);
    let copies = |(row, count): (String, i64)| {
        std::iter::repeat_n(format!("+{row}"), usize::try_from(count).unwrap())
    };
    rows.into_iter().flat_map(copies).collect()
}

#[tokio::test]
async fn the_answer_is_that_of_a_batch_join() {
    for join_type in compare::JOIN_TYPES {
        for (on, equal) in [(vec![(0, 0)], "l.k = r.k"), (vec![], "l.n = r.n + 1")] {
            for (seed, inputs) in (0..).zip([
                [APPEND, APPEND],
                [RETRACT, APPEND],
                [APPEND, RETRACT],
                [RETRACT, RETRACT],
                [RETRACT, RETRACT],
            ]) {
                let case = compare::Case::random(seed, 50);
                let filter = (seed % 2 == 0 || on.is_empty()).then(|| greater("n", 5, "n", 1));
                let condition = match (&filter, on.is_empty()) {
                    (_, true) => "l.n < r.n".to_owned(),
                    (Some(_), false) => format!("{equal} AND l.n < r.n"),
                    (None, false) => equal.to_owned(),
                };
                let spec = ChangelogJoinSpec { on: on.clone(), filter, ..spec(join_type, inputs) };
                let expected = case.expected(join_type, &condition).await;
                let found = run(spec, &case, seed);
                assert_eq!(found, expected, "{join_type} on {condition}, {inputs:?}, seed {seed}");
            }
        }
    }
}

#[tokio::test]
async fn marked_rows_are_those_of_a_semi_and_an_anti_join() {
    let modes = [[APPEND, APPEND], [RETRACT, APPEND], [APPEND, RETRACT], [RETRACT, RETRACT]];
    for (seed, inputs) in (0..).zip(modes) {
        let case = compare::Case::random(seed, 50);
        let mut expected = Vec::new();
        for (join_type, mark) in [(JoinType::LeftSemi, true), (JoinType::LeftAnti, false)] {
            let rows = case.expected(join_type, "l.k = r.k AND l.n < r.n").await;
            expected.extend(rows.iter().map(|row| format!("{row} {mark}")));
        }
        expected.sort();
        let filter = Some(greater("n", 5, "n", 1));
        let spec = ChangelogJoinSpec { filter, ..spec(JoinType::LeftMark, inputs) };
        assert_eq!(run(spec, &case, seed), expected, "{inputs:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    /// Holds for any order, batching and restore point.
    #[test]
    fn the_order_of_changes_makes_no_difference(seed in 0_u64..1000, order in 0_u64..1000) {
        let case = compare::Case::random(seed, 40);
        let spec = spec(JoinType::Full, [RETRACT; 2]);
        let once = run(spec.clone(), &case, 0);
        prop_assert_eq!(run(spec, &case, order), once);
    }
}

#[test]
fn rows_go_with_the_watermark_and_one_that_would_miss_them_is_late() {
    let horizon = Some(OneSidedBound { side: 1, times: [1, 1], reach_ms: 5 });
    let spec = ChangelogJoinSpec { horizon, ..spec(JoinType::Inner, [APPEND; 2]) };
    let mut test = Harness::new(
        OperatorSpec::ChangelogJoin(spec),
        &["k:int t:ts"; 2],
        "k:int t:ts l:int u:ts",
    );
    test.rows_at(1, &"+ 1 10\n".repeat(70_000));
    test.rows_at(1, "+ 1 16");
    test.snapshot();
    test.watermark(20);
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows_at(0, "+ 1 15\n+ 1 17");
    test.expect("+ 1 17 1 16");
    assert_eq!(test.operator().counts().late_rows, 1);
}

/// Sums the weights of the output.
fn standing(test: &mut Harness) -> i64 {
    let weight = |batch: &Batch| {
        batch
            .weights()
            .map_or(batch.num_rows() as i64, |it| it.values().iter().map(|it| i64::from(*it)).sum())
    };
    test.batches().iter().map(weight).sum()
}

#[test]
fn rows_that_are_put_off_are_joined_once_after_a_restore() {
    let lines = |sign: char, count: usize| {
        (0..count).map(|n| format!("{sign} {} {n}", n % 8)).collect::<Vec<_>>().join("\n")
    };
    for (changes, retracted) in [(APPEND, 0), (RETRACT, 100)] {
        let mut test = small(JoinType::Left, [changes, APPEND]);
        test.rows_at(1, &lines('+', 8 * 1024));
        test.rows_at(0, &lines('+', 1200));
        test.rows_at(0, &lines('-', retracted));
        test.end(0);
        let state = test.snapshot();
        assert_eq!(standing(&mut test), 1024 * 1024);
        let restored = (0..3).map(|subtask| {
            let mut test = test.restored(&state, subtask, 3);
            test.time(1);
            test.end(0);
            test.end(1);
            standing(&mut test)
        });
        let rest = (176 - retracted as i64) * 1024;
        assert_eq!(restored.sum::<i64>(), rest);
        test.end(1);
        assert_eq!(standing(&mut test), rest);
    }
}

#[test]
fn rows_that_trickle_in_expire_one_by_one() {
    let spec = OperatorSpec::ChangelogJoin(spec(JoinType::Inner, [APPEND; 2]));
    let mut test = Harness::with_ports_and_ttl(spec, &["k:int"; 2], "k:int rk:int", 1000);
    for key in 0..5 {
        test.time(700 * key);
        test.rows_at(0, &format!("+ {key}"));
        test.snapshot();
    }
    let state = test.snapshot();
    for mut test in [test.restored(&state, 0, 1), test] {
        test.rows_at(1, "+ 0\n + 1\n + 2\n + 3\n + 4");
        test.expect("+ 3 3\n + 4 4");
    }
}

#[test]
fn the_copies_of_a_row_come_out_a_batch_at_a_time() {
    let mut test = small(JoinType::Left, [RETRACT, APPEND]);
    test.rows_at(0, &"+ 1 10\n".repeat(5000));
    assert_eq!(standing(&mut test), 5000);
    test.rows_at(1, &"+ 1 5\n".repeat(20));
    assert_eq!(standing(&mut test), 20 * 5000 - 5000);
    assert_eq!(test.most_rows_at_once(), TARGET_BATCH_ROWS);
}

const MODES: [[ChangelogMode; 2]; 4] =
    [[APPEND, APPEND], [RETRACT, APPEND], [APPEND, RETRACT], [RETRACT, RETRACT]];

#[tokio::test]
async fn counting_gives_the_answer_of_a_batch_join() {
    let predicates = [
        (vec![], vec![(1, 5)], false, "(l.n = r.n) IS NOT FALSE"),
        (vec![], vec![(0, 4)], true, "(l.k = r.k) IS NULL"),
        (vec![(0, 0)], vec![(1, 5)], false, "l.k = r.k AND (l.n = r.n) IS NOT FALSE"),
        (vec![], vec![(0, 4), (1, 5)], false, "(l.k = r.k AND l.n = r.n) IS NOT FALSE"),
        (vec![], vec![(0, 4), (1, 5)], true, "(l.k = r.k AND l.n = r.n) IS NULL"),
    ];
    for (on, compared, is_null, condition) in predicates {
        // With few rows, only some cases have a NULL on the right.
        for (seed, rows) in [(1, 3), (2, 6), (3, 12), (4, 30)] {
            let case = compare::Case::random(seed, rows);
            for join_type in [JoinType::LeftAnti, JoinType::LeftSemi] {
                let expected = case.expected(join_type, condition).await;
                for inputs in MODES {
                    let filter = Some(may_equal(&compared, is_null));
                    let spec =
                        ChangelogJoinSpec { on: on.clone(), filter, ..spec(join_type, inputs) };
                    let found = run(spec, &case, seed);
                    assert_eq!(found, expected, "{join_type} on {condition}, {inputs:?}, {seed}");
                }
            }
        }
    }
}

/// `k NOT IN (SELECT k …)`.
fn not_in(inputs: [ChangelogMode; 2], ttl_ms: u64) -> Harness {
    let filter = Some(may_equal(&[(0, 2)], false));
    let spec = ChangelogJoinSpec { on: vec![], filter, ..spec(JoinType::LeftAnti, inputs) };
    let sides = ["k:int n:int"; 2];
    Harness::with_ports_and_ttl(OperatorSpec::ChangelogJoin(spec), &sides, sides[0], ttl_ms)
}

#[test]
fn not_in_follows_the_nulls_of_both_sides() {
    let mut test = not_in([APPEND, RETRACT], 0);
    test.rows_at(0, "+ 1 0\n + 2 0\n + ~ 0");
    test.expect("+ 1 0\n + 2 0\n + ~ 0");
    test.rows_at(1, "+ 1 0");
    test.expect("- 1 0\n - ~ 0");
    test.rows_at(1, "+ ~ 0");
    test.expect("- 2 0");
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows_at(1, "- 1 0");
    test.expect("");
    test.rows_at(1, "- ~ 0\n + 2 0");
    test.expect("+ 1 0");
    test.rows_at(1, "- 2 0");
    test.expect("+ 2 0\n + ~ 0");
}

#[test]
fn not_in_forgets_the_expired_rows_of_both_sides() {
    for inputs in MODES {
        let mut test = not_in(inputs, 1000);
        test.rows_at(0, "+ 1 0");
        test.rows_at(1, "+ 2 0");
        test.time(900);
        test.rows_at(0, "+ 3 0");
        test.expect("+ 1 0\n + 3 0");
        test.time(1500);
        test.rows_at(0, "+ 2 0");
        test.rows_at(1, "+ 1 0\n + 3 0");
        test.expect("+ 2 0\n - 3 0");
    }
}

#[test]
fn the_work_of_not_in_is_linear_with_nulls_and_duplicates() {
    for inputs in MODES {
        work::assert_near_linear(50, |count| {
            let mut test = not_in(inputs, 0);
            for n in 0..count {
                test.rows_at(0, &format!("+ {} {n}\n + ~ {n}\n + 0 {n}", 2 * n + 1));
                test.rows_at(1, &format!("+ {} {n}\n + 0 {n}", 2 * n));
            }
            assert_eq!(standing(&mut test), count as i64);
        });
    }
}

#[test]
fn a_semi_join_with_a_hot_key_begins_to_count() {
    work::assert_near_linear(300, |count| {
        let mut test = small(JoinType::LeftSemi, [RETRACT, APPEND]);
        test.rows_at(0, "+ 2 0");
        for n in 0..count {
            test.rows_at(0, &format!("+ 1 {n}"));
            test.rows_at(1, &format!("+ 1 {n}"));
        }
        assert_eq!(standing(&mut test), count as i64);
        test.rows_at(1, "+ 2 0");
        test.rows_at(0, "- 1 0\n + 3 0");
        test.expect("+ 2 0\n - 1 0");
    });
}

#[test]
fn rows_are_found_after_a_key_has_got_many() {
    let mut test = small(JoinType::Inner, [RETRACT; 2]);
    let all = |sign, rest| (0..30).map(move |n| format!("{sign} 1 {n}{rest}")).collect::<Vec<_>>();
    test.rows_at(0, "+ 2 0\n + 2 0\n - 3 0");
    test.rows_at(0, &all('+', "").join("\n"));
    test.rows_at(1, "+ 1 7\n + 2 7\n + 3 7");
    test.expect(&format!("+ 2 0 2 7\n + 2 0 2 7\n{}", all('+', " 1 7").join("\n")));
    test.rows_at(0, &format!("- 2 0\n + 3 0\n{}", all('-', "").join("\n")));
    test.expect(&format!("- 2 0 2 7\n{}", all('-', " 1 7").join("\n")));
    test.rows_at(1, "+ 1 8\n + 2 8\n + 3 8");
    test.expect("+ 2 0 2 8");
}
