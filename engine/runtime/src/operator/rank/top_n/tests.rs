//! Tests of `TopN`.

use proptest::prelude::*;
use rainstorm_core::graph::{OperatorSpec, SortKey};

use super::*;
use crate::operator::testing::{Harness, oracle, run_in_pieces, table};

const INPUT: &str = "k:text v:int f:float";
const RETRACT: ChangelogMode = ChangelogMode::Retract;
const APPEND: ChangelogMode = ChangelogMode::AppendOnly;

/// The two highest `v` of each `k`, without their numbers.
fn spec(input: ChangelogMode) -> TopNSpec {
    TopNSpec {
        keys: vec![0],
        order_by: vec![SortKey { column: 1, descending: true, nulls_first: false }],
        ranking: Ranking::RowNumber,
        offset: 0,
        window: None,
        last: 2,
        numbered: false,
        input,
        emit: Emit::Changes,
        expects_one: false,
        ttl: None,
    }
}

fn top(spec: TopNSpec) -> Harness {
    let output = if spec.numbered { format!("{INPUT} n:int") } else { INPUT.to_owned() };
    Harness::new(OperatorSpec::TopN(spec), &[INPUT], &output)
}

#[test]
fn the_first_rows_of_each_key_come_out_and_are_replaced() {
    for input in [APPEND, RETRACT] {
        let mut test = top(spec(input));
        test.rows("+ a 1 ~\n + a 5 ~\n + b 2 ~\n + a 3 ~");
        test.flush();
        test.expect("+ a 5 ~\n + a 3 ~\n + b 2 ~");
        test.rows("+ a 4 ~\n + a 2 ~");
        test.flush();
        assert_eq!(test.lines(), ["- a 3 ~", "+ a 4 ~"]);
        test.rows("+ a 0 ~");
        test.flush();
        test.expect("");
    }
}

#[test]
fn rows_without_columns_are_counted() {
    let spec = TopNSpec { keys: vec![], order_by: vec![], ..spec(RETRACT) };
    let mut test = Harness::new(OperatorSpec::TopN(spec), &[""], "");
    test.rows("+\n+\n+");
    let state = test.snapshot();
    assert_eq!(test.lines().len(), 2);
    let mut test = test.restored(&state, 0, 1);
    test.rows("-\n-");
    test.flush();
    assert_eq!(test.lines().concat().trim(), "-");
}

#[test]
fn numbers_are_those_of_the_rows_that_are_there() {
    let mut test = top(TopNSpec { numbered: true, ..spec(RETRACT) });
    test.rows("+ a 1 ~\n + a 5 ~\n + a 3 ~");
    test.flush();
    assert_eq!(test.lines(), ["+ a 5 ~ 1", "+ a 3 ~ 2"]);
    test.rows("- a 5 ~");
    test.flush();
    assert_eq!(test.lines(), ["- a 5 ~ 1", "+ a 3 ~ 1", "- a 3 ~ 2", "+ a 1 ~ 2"]);
    test.rows("- a 3 ~\n - a 1 ~");
    test.flush();
    test.expect("- a 3 ~ 1\n - a 1 ~ 2");
    assert!(test.snapshot().is_empty());
}

#[test]
fn rows_that_are_alike_share_their_rank() {
    let ranked = |ranking| {
        let spec = TopNSpec { ranking, numbered: true, last: 3, ..spec(APPEND) };
        let mut test = top(spec);
        test.rows("+ a 9 1\n + a 9 2\n + a 8 3\n + a 8 4\n + a 7 5\n + a 6 6");
        test.flush();
        test.lines()
    };
    assert_eq!(ranked(Ranking::Rank), ["+ a 9 1.0 1", "+ a 9 2.0 1", "+ a 8 3.0 3", "+ a 8 4.0 3"]);
    let dense = ["+ a 9 1.0 1", "+ a 9 2.0 1", "+ a 8 3.0 2", "+ a 8 4.0 2", "+ a 7 5.0 3"];
    assert_eq!(ranked(Ranking::DenseRank), dense);
}

#[test]
fn rows_after_an_offset_move_up() {
    let mut test = top(TopNSpec { keys: vec![], offset: 1, last: 3, ..spec(RETRACT) });
    test.rows("+ a 1 ~\n + b 5 ~\n + c 3 ~\n + d 2 ~");
    test.flush();
    test.expect("+ c 3 ~\n + d 2 ~");
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows("- b 5 ~");
    test.flush();
    test.expect("- c 3 ~\n + a 1 ~");
}

#[test]
fn final_rows_come_once_and_at_the_end() {
    let mut test = top(TopNSpec { emit: Emit::Final, ..spec(APPEND) });
    test.rows("+ a 1 ~\n + a 5 ~\n + b 2 ~");
    test.flush();
    test.expect("");
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows("+ a 4 ~");
    test.end(0);
    let batches = test.batches();
    assert!(batches.iter().all(|batch| batch.weights().is_none()));
    assert_eq!(batches.iter().map(Batch::num_rows).sum::<usize>(), 3);
    assert!(test.snapshot().is_empty());
}

#[test]
fn keys_unused_for_longer_than_the_ttl_are_forgotten() {
    let spec = OperatorSpec::TopN(spec(APPEND));
    let mut test = Harness::with_state_ttl(spec, INPUT, INPUT, 1000);
    test.rows("+ a 5 ~\n + b 5 ~");
    for now in [400, 800, 1200, 1600] {
        test.time(now);
        test.rows(&format!("+ b {now} ~"));
    }
    test.flush();
    test.lines();
    assert!(test.snapshot()[0].rows.num_rows() == 2, "b's rows are left");
    test.rows("+ a 1 ~");
    test.flush();
    test.expect("+ a 1 ~");
}

fn cell<T: ToString>(value: Option<T>) -> String {
    value.map_or("~".to_owned(), |value| value.to_string())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    /// Compared with DataFusion's batch engine, for any order, flushes and restores.
    #[test]
    fn the_answer_is_that_of_a_batch_window(
        rows in proptest::collection::vec(
            (0..4_u8, proptest::option::of(0..5_i64), proptest::option::of(0..3_i64), any::<bool>()),
            1..60,
        ),
        cuts in proptest::collection::vec((1_usize..20, 0_u8..3), 1..10),
        retracts in any::<bool>(),
        numbered in any::<bool>(),
        ranking in 0..3_usize,
        last in 1..5_u64,
    ) {
        let line = |sign: char, (k, v, f, _): &(u8, Option<i64>, Option<i64>, bool)| {
            let k = if *k == 0 { "~".to_owned() } else { format!("k{k}") };
            format!("{sign} {k} {} {}", cell(*v), cell(*f))
        };
        let mut lines: Vec<String> = rows.iter().map(|row| line('+', row)).collect();
        let mut stays = lines.clone();
        if retracts {
            lines.extend(rows.iter().filter(|row| row.3).map(|row| line('-', row)));
            stays = rows.iter().filter(|row| !row.3).map(|row| line('+', row)).collect();
            // A retraction may also arrive before its insertion.
            let middle = lines.len() / 2;
            lines.rotate_left(middle);
        }
        let (kind, name) = [
            (Ranking::RowNumber, "row_number"),
            (Ranking::Rank, "rank"),
            (Ranking::DenseRank, "dense_rank"),
        ][ranking];
        let input = if retracts { RETRACT } else { APPEND };
        let test = top(TopNSpec { ranking: kind, last, numbered, ..spec(input) });
        let found = run_in_pieces(test, &lines, &cuts);

        let order = match kind {
            // Ties are broken by the other columns.
            Ranking::RowNumber => "v DESC NULLS LAST, f NULLS FIRST",
            _ => "v DESC NULLS LAST",
        };
        let number = if numbered { ", CAST(n AS BIGINT)" } else { "" };
        let sql = format!(
            "SELECT k, v, f{number} FROM
             (SELECT *, {name}() OVER (PARTITION BY k ORDER BY {order}) AS n FROM input) WHERE n <= {last}"
        );
        let mut expected = oracle(&table(INPUT, &stays.join("\n")), &sql);
        expected.sort();
        prop_assert_eq!(found, expected);
    }
}

#[test]
fn the_first_rows_of_a_window_come_once_when_it_is_over_and_cost_nothing_after() {
    let spec = TopNSpec {
        keys: vec![0],
        order_by: vec![SortKey { column: 1, descending: true, nulls_first: false }],
        ranking: Ranking::RowNumber,
        offset: 0,
        last: 1,
        numbered: false,
        input: ChangelogMode::AppendOnly,
        emit: Emit::Final,
        window: Some((0, -1)),
        expects_one: false,
        ttl: None,
    };
    let mut test = Harness::new(OperatorSpec::TopN(spec), &["end:ts v:int"], "end:ts v:int");
    test.rows("+ 10 1\n+ 20 5\n+ 10 3");
    test.watermark(8);
    test.snapshot();
    test.expect("");
    assert_eq!(test.watermark(9), 9);
    test.expect("+ 10 3");
    let state = test.snapshot();
    let mut test = test.restored(&state, 0, 1);
    test.rows("+ 10 9\n+ 20 4");
    test.end(0);
    test.expect("+ 20 5");
    assert_eq!(test.operator().counts().late_rows, 1);
    assert!(
        test.snapshot()
            .iter()
            .all(|table| ["passed", "fired times"].contains(&table.name.as_str()))
    );
}

fn numbered_rows(sign: char, key: &str, values: impl Iterator<Item = usize>) -> String {
    values.map(|value| format!("{sign} {key} {value} ~\n")).collect::<Vec<_>>().concat()
}

#[test]
fn a_snapshot_writes_only_the_changed_rows_of_a_large_group() {
    let mut test = top(spec(RETRACT));
    test.rows(&numbered_rows('+', "a", 0..1000));
    assert_eq!(test.delta_rows(), 1000);
    test.rows("+ a 5 ~\n - a 999 ~\n + a 2000 ~\n + a 3000 ~\n - a 3000 ~");
    assert_eq!(test.delta_rows(), 2);
    assert_eq!(test.delta_rows(), 0);
    let state = test.snapshot();
    assert_eq!(state.iter().map(|table| table.rows.num_rows()).sum::<usize>(), 1000);

    // The id of the emptied group is given to another.
    test.rows(&numbered_rows('-', "a", (0..999).chain([5, 2000])));
    test.flush();
    test.rows("+ b 1 ~");
    let state = test.snapshot();
    assert_eq!(state.iter().map(|table| table.rows.num_rows()).sum::<usize>(), 1);
}

#[test]
fn large_groups_are_restored_from_their_changed_rows() {
    let line = |sign, nth: usize| format!("{sign} k{} {} ~", nth % 2, nth * 7919 % 701);
    let mut lines: Vec<String> = (0..1500).map(|nth| line('+', nth)).collect();
    lines.extend((0..1500).filter(|nth| nth % 50 > 1).map(|nth| line('-', nth)));
    let stays: Vec<_> = (0..1500).filter(|nth| nth % 50 <= 1).map(|nth| line('+', nth)).collect();
    let all = || top(TopNSpec { last: 25, ..spec(RETRACT) });
    let expected = run_in_pieces(all(), &stays, &[(stays.len(), 2)]);
    assert_eq!(expected.len(), 50);
    let pieces = [(200, 0), (3, 0), (40, 2), (9, 0), (1, 0), (30, 1)];
    assert_eq!(run_in_pieces(all(), &lines, &pieces), expected);
}
