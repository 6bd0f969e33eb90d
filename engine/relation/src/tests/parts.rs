//! Tests of parts, their writer and their sum.

use arrow::array::{
    Array as _, Float64Array, Int32Builder, ListBuilder, MapBuilder, StringViewBuilder, StructArray,
};
use arrow::datatypes::Field;
use proptest::prelude::*;

use super::*;
use crate::net;
use crate::stored::file_table::FileTable;

/// Returns rows of nested types, whose floating-point numbers differ only in their bits.
fn nested_rows(count: usize) -> RecordBatch {
    let mut maps = MapBuilder::new(None, StringViewBuilder::new(), Int32Builder::new());
    let mut lists = ListBuilder::new(StringViewBuilder::new());
    for row in 0..count {
        let text = format!("a string that is too long for a view: {}", row / 4);
        maps.keys().append_value(&text);
        maps.values().append_null();
        maps.append(true).unwrap();
        lists.append_value([Some(text)]);
    }
    let floats = [0.0, -0.0, f64::NAN, -f64::NAN].into_iter().cycle().take(count);
    let (maps, lists): (ArrayRef, ArrayRef) = (Arc::new(maps.finish()), Arc::new(lists.finish()));
    let field = Arc::new(Field::new("list", lists.data_type().clone(), true));
    let rows: ArrayRef = Arc::new(StructArray::from(vec![(field, lists)]));
    let floats: ArrayRef = Arc::new(Float64Array::from_iter_values(floats));
    RecordBatch::try_from_iter([("map", maps), ("row", rows), ("float", floats)]).unwrap()
}

fn weighted(rows: RecordBatch, weights: &[i8]) -> Batch {
    Batch::changes(rows, Int8Array::from(weights.to_vec())).unwrap()
}

#[test]
fn the_json_of_a_slice_has_only_its_own_rows() {
    let batch = weighted(nested_rows(5000).slice(1000, 2), &[1, -1]);
    let json = serde_json::to_string(&Part::Rows(batch.clone())).unwrap();
    assert!(json.len() < 3000, "{}", json.len());
    let Part::Rows(read) = serde_json::from_str(&json).unwrap() else { panic!("{json}") };
    assert_eq!((read.rows(), read.weights()), (batch.rows(), batch.weights()));
}

#[test]
fn a_part_of_a_newer_version_is_refused() {
    let error = serde_json::from_str::<Part>(r#"{"version":2,"blocks":[]}"#).unwrap_err();
    assert!(error.to_string().contains("version 2 of the format 'part'"), "{error}");
}

#[tokio::test]
async fn nested_rows_and_floats_are_compared_exactly_in_files_too() {
    let rows = nested_rows(8);
    for is_tiny in [false, true] {
        let mut relation = Relation::new(Layout { is_tiny, ..Layout::default() });
        Arc::make_mut(&mut relation.definition).schema = rows.schema();
        let retracted = weighted(rows.slice(1, 3), &[-1, -1, -1]);
        for (at, batch) in (1..).zip([Batch::insert(rows.clone()), retracted]) {
            relation.flush().await;
            let mut writer = PartWriter::new(&relation.definition, &relation.context);
            writer.push(batch).await.unwrap();
            let (at, parts) = (Timestamp(at), writer.finish().await.unwrap());
            relation.changes.push(Arc::new(Change { at, parts, ..Change::default() }));
        }
        let (schema, left) = (rows.schema(), [rows.slice(0, 1), rows.slice(4, 4)]);
        for _ in 0..2 {
            let read = relation.snapshot().await.read(&schema, &relation.context);
            let read: Vec<RecordBatch> = read.try_collect().await.unwrap();
            let joined = |rows| arrow::compute::concat_batches(&schema, rows).unwrap();
            assert_eq!(joined(read.as_slice()), joined(left.as_slice()));
            relation.flush().await;
        }
    }
}

#[tokio::test]
async fn columns_are_read_by_name_widened_and_filled_with_null() {
    for is_tiny in [false, true] {
        let relation = Relation::new(Layout { is_tiny, ..Layout::default() });
        let (parts, context) = (relation.parts(&["1|a|10", "-2|b|20"]).await, &relation.context);
        assert_eq!(matches!(parts[..], [Part::File(_)]), is_tiny);
        let read = read_parts(&parts, "v BIGINT, new STRING, k INT", context).await;
        assert_eq!(read, ["10|NULL|1", "-20|NULL|2"]);
        assert_eq!(read_parts(&parts, "", context).await, ["", "-"]);
    }
}

#[tokio::test]
async fn a_column_that_a_file_lacks_is_read_with_a_wider_type_than_its_definition_has() {
    let mut relation = Relation::new(Layout::default());
    relation.change(&["1|a|10"]).await;
    relation.flush().await;
    let mut definition = Definition::clone(&relation.definition);
    definition.schema = schema(&format!("{COLUMNS}, new INT"));
    definition.options.insert("added-columns".to_owned(), "new".to_owned());
    let table = FileTable::of(&Arc::new(definition), &relation.context);
    let file = &relation.snapshot().await.files.list[0];
    let rows = table.input(file, None).read(&schema("k INT, new BIGINT"));
    let rows: Vec<_> = rows.try_collect().await.unwrap();
    assert_eq!(rows_as_text(rows[0].rows()), ["1|NULL"]);
}

#[tokio::test]
async fn a_writer_cancels_pairs_and_keeps_the_order_of_the_rest() {
    let relation = Relation::new(Layout::default());
    let parts = relation.parts(&["1|a|1", "2|a|1", "-1|a|1", "-3|a|1", "1|a|1"]).await;
    assert_eq!(read_parts(&parts, "k INT", &relation.context).await, ["2", "-3", "1"]);
    assert!(relation.parts(&["1|a|1", "-1|a|1"]).await.is_empty());
}

#[tokio::test]
async fn a_row_has_its_stored_values_from_the_start() {
    let mut relation = Relation::new(Layout { is_partitioned: true, ..Layout::default() });
    relation.change(&["1||1"]).await;
    assert_eq!(relation.rows().await, ["1|NULL|1"]);
    relation.flush().await;
    assert_eq!(relation.rows().await, ["1|NULL|1"]);
}

#[tokio::test]
async fn a_row_that_no_flush_could_write_is_refused() {
    let mut relation = Relation::new(Layout::default());
    let definition = Arc::make_mut(&mut relation.definition);
    definition.schema = schema("line STRING");
    definition.options.insert("format".to_owned(), "raw".to_owned());
    let mut writer = PartWriter::new(&relation.definition, &relation.context);
    writer.push(batch(&relation.definition.schema, &["fine"])).await.unwrap();
    let error = writer.push(batch(&relation.definition.schema, &["NULL"])).await.unwrap_err();
    assert!(error.to_string().contains("cannot hold NULL"), "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn the_sum_of_parts_has_retractions_first_and_no_pairs(
        changes in prop::collection::vec(prop::collection::vec((0..40, any::<bool>()), 0..40), 0..5),
        is_tiny in any::<bool>(),
    ) {
        block_on(async {
            let relation = Relation::new(Layout { is_tiny, ..Layout::default() });
            let (mut parts, mut all) = (Vec::new(), Vec::new());
            for change in &changes {
                let sign = |retracts: bool| if retracts { "-" } else { "" };
                let row = |(v, retracts): &(i32, bool)| format!("{}{v}|a|{}", sign(*retracts), v % 7);
                parts.extend(relation.parts(&change.iter().map(row).collect::<Vec<_>>()).await);
                all.extend(change.iter().map(|(v, retracts)| format!("{}{}", sign(*retracts), v % 7)));
            }
            let sum = net(parts, &schema("v INT"), &relation.context).try_collect::<Vec<_>>();
            let sum = signed(&sum.await.unwrap());
            assert_eq!(sums(&sum), sums(&all));
            assert_eq!(sum.len() as i64, sums(&all).values().map(|it| it.abs()).sum::<i64>());
            assert!(sum.is_sorted_by_key(|row| !row.starts_with('-')), "{sum:?}");
        });
    }
}
