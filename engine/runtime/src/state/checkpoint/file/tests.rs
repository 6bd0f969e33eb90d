//! Tests of state files: round trips, selective reads and corruption.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, DictionaryArray, Float32Array, Float64Array, Int64Array, ListBuilder,
    RecordBatch, StringViewArray, StringViewBuilder,
};
use arrow::datatypes::{Int32Type, Int64Type};
use bytes::Bytes;
use object_store::ObjectStoreExt;
use object_store::memory::InMemory;
use object_store::path::Path;
use rainstorm_core::OperatorId;
use rainstorm_core::batch::size::{held_bytes, row_bytes};

use super::{Selection, decode, read};
use crate::state::{StateKind, StateTable};

fn rows(values: impl Iterator<Item = i64> + Clone) -> RecordBatch {
    let names: StringViewArray =
        values.clone().map(|value| Some(format!("the name of value {value}"))).collect();
    let kinds = values.clone().map(|value| if value % 2 == 0 { "even" } else { "odd" });
    let kinds: DictionaryArray<Int32Type> = kinds.collect();
    let values: Int64Array = values.collect();
    RecordBatch::try_from_iter([
        ("value", Arc::new(values) as ArrayRef),
        ("name", Arc::new(names)),
        ("kind", Arc::new(kinds)),
    ])
    .unwrap()
}

fn encode<'a>(
    tables: impl IntoIterator<Item = (OperatorId, &'a StateTable)>,
) -> Result<Bytes, rainstorm_core::Error> {
    super::encode(tables).map(|pieces| pieces.concat().into())
}

/// A table whose row n has value n and key group n mod 256.
fn keyed(count: i64) -> StateTable {
    StateTable {
        name: "groups".into(),
        version: 3,
        kind: StateKind::Delta { subtask: 2 },
        rows: rows(0..count),
        key_groups: Some((0..count).map(|value| (value % 256) as u16).collect()),
    }
}

fn list() -> StateTable {
    StateTable {
        name: "firing".into(),
        version: 1,
        kind: StateKind::Full,
        rows: rows(7..9),
        key_groups: None,
    }
}

const KEYED: OperatorId = OperatorId(1);
const LISTED: OperatorId = OperatorId(u64::MAX);

fn everything() -> Selection {
    let mut selection = Selection::default();
    selection.add(KEYED, 0..256);
    selection.add(LISTED, 0..1);
    selection
}

fn values(table: &StateTable) -> Vec<i64> {
    table.rows.column(0).as_primitive::<Int64Type>().values().to_vec()
}

#[test]
fn rows_come_back_in_their_order_with_their_key_groups() {
    let file = encode([(KEYED, &keyed(1000)), (LISTED, &list())]).unwrap();
    let tables = decode("a file", &file, &everything()).unwrap();
    let [(KEYED, groups), (LISTED, firing)] = tables.as_slice() else { panic!("{tables:?}") };
    assert_eq!(
        (groups.name.as_str(), groups.version, groups.kind),
        ("groups", 3, StateKind::Delta { subtask: 2 })
    );
    assert_eq!((&groups.rows, &groups.key_groups), (&keyed(1000).rows, &keyed(1000).key_groups));
    assert_eq!((firing.kind, firing.key_groups.as_ref()), (StateKind::Full, None));
    assert_eq!(firing.rows, list().rows);
}

#[tokio::test]
async fn only_the_rows_of_wanted_key_groups_are_read() {
    let table = keyed(300_000);
    let of_another_subtask = StateTable { key_groups: Some(vec![7; 10]), ..keyed(10) };
    let file = encode([(KEYED, &table), (LISTED, &list()), (KEYED, &of_another_subtask)]).unwrap();
    let (store, path) = (InMemory::new(), Path::from("jobs/flights/state/1"));
    let size = file.len() as u64;
    store.put(&path, file.into()).await.unwrap();
    let mut selection = Selection::default();
    selection.add(KEYED, 250..256);
    let tables = read(&store, &path, size, &selection).await.unwrap();
    assert_eq!(tables.len(), 5, "the blocks of the first table");
    let found: Vec<i64> = tables.iter().flat_map(|(_, table)| values(table)).collect();
    assert_eq!(found, (0..300_000).filter(|value| value % 256 >= 250).collect::<Vec<_>>());
    let held: usize = tables.iter().map(|(_, table)| held_bytes(&table.rows)).sum();
    assert!(held < row_bytes(&table.rows) / 10, "{held} bytes are held");
    let all = read(&store, &path, size, &everything()).await.unwrap();
    assert_eq!(all.iter().map(|(_, table)| table.rows.num_rows()).sum::<usize>(), 300_012);
}

#[test]
fn columns_are_compressed_only_where_that_halves_them() {
    let noise = (1..=10_000_u64).map(|row| (row as f64).sqrt());
    let columns: [(&str, ArrayRef); 2] = [
        ("noise", Arc::new(Float64Array::from_iter_values(noise))),
        ("calm", Arc::new(Float32Array::from_value(0.5, 10_000))),
    ];
    let table = StateTable { rows: RecordBatch::try_from_iter(columns).unwrap(), ..list() };
    let file = encode([(LISTED, &table)]).unwrap();
    let noise = table.rows.column(0).to_data().buffers()[0].clone();
    assert!(memchr::memmem::find(&file, &noise).is_some());
    assert!(file.len() < 85_000, "{} bytes", file.len());
    assert_eq!(decode("a file", &file, &everything()).unwrap()[0].1.rows, table.rows);
}

#[test]
fn rows_of_long_lists_have_blocks_of_their_own_and_are_written_once() {
    let mut lists = ListBuilder::new(StringViewBuilder::new());
    for row in 0..4 {
        for value in 0..40_000 {
            lists
                .values()
                .append_value(format!("a text that is too long for a view: {row} {value}"));
        }
        lists.append(true);
    }
    let rows = RecordBatch::try_from_iter([("all", Arc::new(lists.finish()) as ArrayRef)]).unwrap();
    let bytes = row_bytes(&rows);
    for key_groups in [vec![1, 2, 3, 4], vec![4, 3, 2, 1]] {
        let table =
            StateTable { rows: rows.clone(), key_groups: Some(key_groups.clone()), ..keyed(0) };
        let file = encode([(KEYED, &table)]).unwrap();
        assert!(file.len() < bytes, "{} bytes of {bytes}", file.len());
        let tables = decode("a file", &file, &everything()).unwrap();
        let found = tables.iter().map(|(_, table)| table.key_groups.as_deref().unwrap());
        assert!(found.eq(key_groups.chunks(1)));
        let lengths =
            tables.iter().map(|(_, table)| table.rows.column(0).as_list::<i32>().value(0).len());
        assert_eq!(lengths.sum::<usize>(), 160_000);
    }
}

#[test]
fn every_damaged_byte_is_found() {
    let file = encode([(KEYED, &keyed(5)), (LISTED, &list())]).unwrap();
    for place in 0..file.len() {
        let mut damaged = file.to_vec();
        damaged[place] ^= 0x10;
        let error = decode("state file 7", &damaged.into(), &everything());
        let error = error.expect_err("a damaged byte went unnoticed").to_string();
        assert!(error.starts_with("cannot restore state file 7: "), "{error}");
    }
    for length in 0..file.len() {
        decode("a file", &file.slice(..length), &everything()).expect_err("it is cut off");
    }
}

#[test]
fn a_file_without_tables_is_read_as_empty() {
    let file: Bytes = encode([]).unwrap();
    assert!(decode("a file", &file, &everything()).unwrap().is_empty());
}

#[test]
fn tables_with_too_few_key_groups_are_refused() {
    let mut table = keyed(3);
    table.key_groups = Some(vec![1]);
    assert!(encode([(KEYED, &table)]).is_err());
}
