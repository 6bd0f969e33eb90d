//! Compares the versions of cached rows with lists of rows, under random changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, Float64Array, Int64Array, ListArray, RecordBatch, StringViewArray};
use arrow::datatypes::Float64Type;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::time::Instant;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::testing::{Row, batch_of, changes_of, relation, rows_of};
use super::{KeySet, PinnedRows, Writer};

fn writer(key: &[usize]) -> (Writer, Arc<MemoryBudget>) {
    let budget = Arc::new(MemoryBudget::new(1 << 30));
    let mut writer = Writer::new(&relation("t", key), &budget);
    writer.set_indexes(&[vec![0], vec![1]]).unwrap();
    writer.publish(Timestamp(0), Timestamp(0), Instant::from_millis(0)).unwrap();
    (writer, budget)
}

/// Publishes a change at a timestamp, which is also the time in milliseconds.
fn change(writer: &mut Writer, at: u64, old: &[Row], new: &[Row]) {
    writer.apply(&changes_of(old, new)).unwrap();
    writer.publish(Timestamp(at), Timestamp(at), Instant::from_millis(at as i64)).unwrap();
}

fn scanned(rows: &PinnedRows) -> Vec<Row> {
    let visible = rows.visible.clone().scan().map(|(rows, mask)| match mask {
        Some(mask) => Batch::insert(rows).filter(&mask).unwrap().into_parts().0,
        None => rows,
    });
    visible.flat_map(|rows| rows_of(&rows)).collect()
}

/// Returns the rows that agree with one of `probes` in a column.
fn found(rows: &PinnedRows, column: usize, probes: &[Row]) -> Vec<Row> {
    let values = [Arc::clone(batch_of(probes).column(column))];
    let places = rows.find(&[column], &values, 10_000).unwrap().unwrap();
    let columns = rows.visible.columns_at(&places, &[0, 1]).unwrap();
    rows_of(&RecordBatch::try_from_iter(columns.into_iter().map(|column| ("", column))).unwrap())
}

fn random_row(random: &mut StdRng) -> Row {
    let mut value = |count: i64| Some(random.random_range(0..count)).filter(|value| *value > 0);
    (value(60), value(4).map(|group| format!("a group with a long name, number {group}")))
}

fn check(rows: &PinnedRows, expected: &[Row], random: &mut StdRng) {
    assert_eq!(scanned(rows), expected);
    let probes = [random_row(random), random_row(random)];
    let matching = |is_match: &dyn Fn(&Row, &Row) -> bool| {
        let rows = expected.iter().filter(|row| probes.iter().any(|probe| is_match(row, probe)));
        rows.cloned().collect::<Vec<_>>()
    };
    assert_eq!(found(rows, 0, &probes), matching(&|row, probe| row.0 == probe.0));
    assert_eq!(found(rows, 1, &probes), matching(&|row, probe| row.1 == probe.1));
}

#[test]
fn every_version_has_the_rows_of_its_timestamp() {
    for (seed, key) in [(1, &[0][..]), (2, &[]), (3, &[0]), (4, &[])] {
        let (mut random, (mut writer, budget)) = (StdRng::seed_from_u64(seed), writer(key));
        let (mut model, mut history) = (Vec::<Row>::new(), BTreeMap::new());
        let mut pinned = None;
        for at in (1..150).map(|step| step * 200) {
            let mut old = Vec::new();
            for _ in 0..random.random_range(0..6_usize).min(model.len()) {
                let row = model[random.random_range(0..model.len())].clone();
                old.push(model.remove(model.iter().position(|it| *it == row).unwrap()));
            }
            let count = random.random_range(0..7_usize);
            let new: Vec<_> = (0..count).map(|_| random_row(&mut random)).collect();
            for row in &new {
                model.retain(|other| key.is_empty() || other.0 != row.0);
                model.push(row.clone());
            }
            change(&mut writer, at, &old, &new);
            history.insert(at, model.clone());
            if random.random_bool(0.3) {
                writer.compact(Instant::from_millis(at as i64)).unwrap();
            }
            let past = at - random.random_range(0..2500_u64).min(at - 200);
            let expected = history.range(..=past).next_back().unwrap().1;
            check(&writer.rows().at(Timestamp(past)).unwrap(), expected, &mut random);
            if at % 6000 == 0
                && let Some((rows, at)) =
                    pinned.replace((writer.rows().at(Timestamp(at)).unwrap(), at))
            {
                check(&rows, &history[&at], &mut random);
            }
        }
        drop((pinned, writer));
        assert_eq!(budget.held_bytes(), 0);
    }
}

#[test]
fn updates_do_not_make_the_rows_grow() {
    let (mut writer, budget) = writer(&[0]);
    let row = |step: u64| (Some(step as i64 % 10), Some(format!("a long text, of step {step}")));
    for step in 1..1000 {
        change(&mut writer, step * 100, &[], &[row(step)]);
        writer.compact(Instant::from_millis(step as i64 * 100)).unwrap();
        assert!(writer.held_rows() < 60 && budget.held_bytes() < 30_000, "step {step}");
    }
    assert!(writer.rows().at(Timestamp(50_000)).is_none());
    writer.compact(Instant::from_millis(200_000)).unwrap();
    assert!(!writer.has_history());
}

#[test]
fn neither_an_unpublished_change_nor_the_inside_of_a_merged_one_is_seen() {
    let (mut writer, _) = writer(&[0]);
    let [old, new] = ["old", "new"].map(|text| [(Some(1), Some(text.to_owned()))]);
    change(&mut writer, 10, &[], &old);
    writer.apply(&changes_of(&old, &new)).unwrap();
    assert_eq!(found(&writer.rows().at(Timestamp(10)).unwrap(), 0, &new), old);
    writer.publish(Timestamp(20), Timestamp(30), Instant::from_millis(30)).unwrap();
    let at = |at| writer.rows().at(Timestamp(at)).map(|rows| scanned(&rows));
    assert_eq!([19, 20, 29, 30].map(at), [Some(old.to_vec()), None, None, Some(new.to_vec())]);
}

#[test]
fn a_value_of_many_rows_is_left_to_a_scan() {
    let (mut writer, _) = writer(&[0]);
    change(&mut writer, 1, &[], &(0..5).map(|key| (Some(key), None)).collect::<Vec<_>>());
    let (rows, null) = (writer.rows().at(Timestamp(1)).unwrap(), StringViewArray::new_null(1));
    let values: [ArrayRef; 1] = [Arc::new(null)];
    let count = |max| rows.find(&[1], &values, max).unwrap().map(|places| places.len());
    assert_eq!([4, 5].map(count), [None, Some(5)]);
}

#[test]
fn floats_are_keys_as_in_group_by_but_a_retraction_takes_the_identical_row() {
    let floats = [Some(0.0), Some(-0.0), Some(f64::NAN), Some(-f64::NAN), None];
    let plain: ArrayRef = Arc::new(Float64Array::from(floats.to_vec()));
    let nested = ListArray::from_iter_primitive::<Float64Type, _, _>(floats.map(|it| Some([it])));
    for column in [plain, Arc::new(nested)] {
        let number: ArrayRef = Arc::new(Int64Array::from_value(7, 5));
        let rows = RecordBatch::try_from_iter([("x", Arc::clone(&column)), ("n", number)]).unwrap();
        let positions = KeySet::new(vec![column]).unwrap().positions(&rows, &[0]).unwrap();
        assert_eq!(positions, [1, 1, 3, 3, 4].map(Some));

        let table = Definition { schema: rows.schema(), ..Definition::clone(&relation("t", &[])) };
        let mut writer = Writer::new(&table, &Arc::new(MemoryBudget::new(1 << 20)));
        writer.apply(&Batch::insert(rows.clone())).unwrap();
        let retraction = Batch::changes(rows.slice(1, 1), vec![-1].into()).unwrap();
        writer.apply(&retraction).unwrap();
        writer.publish(Timestamp(1), Timestamp(1), Instant::from_millis(0)).unwrap();
        let (_, mask) = writer.rows().at(Timestamp(1)).unwrap().visible.scan().next().unwrap();
        assert_eq!(mask, Some(vec![true, false, true, true, true].into()));
        assert!(writer.apply(&retraction).is_err());
    }
}
