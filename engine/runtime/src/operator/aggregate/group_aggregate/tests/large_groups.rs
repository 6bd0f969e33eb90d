//! Groups whose values are saved as changes.

use datafusion::functions_aggregate::median::median_udaf;
use rainstorm_core::semantics::SemanticsVersion;

use super::*;
use crate::operator::takeover::Repeater;
use crate::operator::testing::{context, run_in_pieces, text};
use crate::state::StateTable;

const OUTPUT: &str = "k:text m:int s:int n:int h:int";

fn calls() -> Vec<AggregateCall> {
    vec![
        call("m:int", max_udaf(), &[("v", 1)]),
        call("s:int", sum_udaf(), &[("v", 1)]),
        distinct(call("n:int", count_udaf(), &[("v", 1)])),
        call("h:int", median_udaf(), &[("v", 1)]),
    ]
}

fn rows(sign: char, key: &str, values: impl Iterator<Item = usize>) -> String {
    values.map(|value| format!("{sign} {key} {value} ~\n")).collect::<Vec<_>>().concat()
}

/// Returns the number of items in the lists of some tables.
fn listed(tables: &[StateTable]) -> usize {
    let columns = tables.iter().flat_map(|table| table.rows.columns());
    let lists =
        columns.filter_map(|column| column.as_any().downcast_ref::<arrow::array::ListArray>());
    lists.map(|list| list.offsets().lengths().sum::<usize>()).sum::<usize>() / 2
}

fn next_snapshot(test: &mut Harness) -> Vec<StateTable> {
    test.flush();
    let mut writer = StateWriter::new(0, None).with_semantics(Some(test.semantics));
    test.operator().snapshot(&mut writer).unwrap();
    writer.finish().0
}

#[test]
fn a_snapshot_writes_only_the_changed_values_if_all_nodes_can_read_them() {
    for (semantics, written) in [(SemanticsVersion::V5, 3 * 2), (SemanticsVersion::V4, 3 * 1000)] {
        let mut test = over(RETRACT, calls(), OUTPUT);
        test.semantics = semantics;
        test.rows(&rows('+', "a", 0..1000));
        assert_eq!(listed(&next_snapshot(&mut test)), 3 * 1000);
        test.rows("- a 7 ~\n + a 2000 ~");
        assert_eq!(listed(&next_snapshot(&mut test)), written);
    }
}

#[test]
fn a_repeated_value_of_append_only_input_is_not_written_again() {
    let mut test = over(APPEND, vec![calls().remove(2)], "k:text n:int");
    test.rows(&rows('+', "a", 0..1000));
    next_snapshot(&mut test);
    test.rows("+ a 7 ~\n + a 2000 ~\n + a 2000 ~");
    assert_eq!(listed(&next_snapshot(&mut test)), 1);
}

#[test]
fn saved_changes_are_replaced_before_they_outnumber_the_values() {
    let mut test = over(RETRACT, calls(), OUTPUT);
    test.rows(&rows('+', "a", 0..200));
    for value in 0..300 {
        test.rows(&format!("- a {value} ~\n + a {} ~", value + 200));
        assert!(listed(&test.snapshot()) <= 2 * 3 * 200);
    }
    test.rows(&rows('-', "a", 300..500));
    assert!(test.snapshot().is_empty());
}

#[test]
fn restored_groups_have_the_sums_of_their_changes() {
    let line = |sign, nth: usize| format!("{sign} k{} {} ~", nth % 2, nth * 7919 % 701);
    let mut lines: Vec<String> = (0..1500).map(|nth| line('+', nth)).collect();
    lines.extend((0..1500).filter(|nth| nth % 3 != 0).map(|nth| line('-', nth)));
    let stays: Vec<_> = (0..1500).step_by(3).map(|nth| line('+', nth)).collect();
    let mut whole = over(RETRACT, calls(), OUTPUT);
    whole.semantics = SemanticsVersion::V4;
    let expected = run_in_pieces(whole, &stays, &[(stays.len(), 2)]);
    assert_eq!(expected.len(), 2);
    let pieces = [(300, 0), (3, 0), (40, 2), (9, 0), (1, 0), (30, 1)];
    assert_eq!(run_in_pieces(over(RETRACT, calls(), OUTPUT), &lines, &pieces), expected);
}

#[test]
fn a_large_group_is_evicted_whole_and_its_results_can_be_repeated() {
    let mut test = over(RETRACT, calls(), OUTPUT);
    test.rows(&(rows('+', "a", 0..301) + "+ b 1 ~"));
    test.snapshot();
    test.rows("- a 300 ~\n - a 0 ~");
    let state = test.snapshot();
    let reader = StateReader::new(state, 0..16);
    let results = ["+ a 299 44850 299 150", "+ b 1 1 1 1"];

    let mut repeater = Repeater::new(&reader, test.node(), &context(0, 1)).unwrap();
    let repeated =
        reader.pieces().unwrap().flat_map(|piece| repeater.results_in(&piece.unwrap()).unwrap());
    let mut repeated: Vec<_> = repeated.flat_map(|batch| text(&batch)).collect();
    repeated.sort();
    assert_eq!(repeated, results);

    let mut spilling = over(RETRACT, calls(), OUTPUT).spilling();
    spilling.operator().restore(&reader).unwrap();
    let state = spilling.snapshot();
    for mut test in [spilling.restored(&state, 0, 1), spilling] {
        test.rows("- a 299 ~\n - a 1 ~");
        test.flush();
        test.expect("- a 299 44850 299 150\n + a 298 44550 297 150");
    }
}
