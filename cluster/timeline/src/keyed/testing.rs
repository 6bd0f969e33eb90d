//! Relations of two columns, for the tests of the keyed store and of its readers.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{DataType, Field, Int64Type, Schema, SchemaRef};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::CHANGELOG_MODE;
use rainstorm_core::connector::timeline::{DIRECTORY, Definition};

/// The values of `id` and `text`.
pub(crate) type Row = (Option<i64>, Option<String>);

fn schema() -> SchemaRef {
    let fields = [("id", DataType::Int64), ("text", DataType::Utf8View)];
    Arc::new(Schema::new(fields.map(|(name, of)| Field::new(name, of, true)).to_vec()))
}

pub(crate) fn relation(name: &str, key: &[usize]) -> Arc<Definition> {
    let path = format!("{DIRECTORY}/{name}-0123456789ab-1-1");
    let mut options = vec![("path", path.as_str()), ("format", "parquet")];
    options.extend((!key.is_empty()).then_some((CHANGELOG_MODE, "upsert")));
    Arc::new(Definition {
        name: name.to_owned(),
        options: options.iter().map(|(key, it)| ((*key).to_owned(), (*it).to_owned())).collect(),
        schema: schema(),
        key: key.to_vec(),
        partition_by: Vec::new(),
        kind_column: (!key.is_empty()).then(|| "_change".to_owned()),
        is_log: false,
    })
}

pub(crate) fn batch_of(rows: &[Row]) -> RecordBatch {
    let ids: ArrayRef = Arc::new(rows.iter().map(|row| row.0).collect::<Int64Array>());
    let texts = Arc::new(rows.iter().map(|row| row.1.as_deref()).collect::<StringViewArray>());
    RecordBatch::try_new(schema(), vec![ids, texts]).unwrap()
}

/// Returns the retractions of `old`, followed by the insertions of `new`.
pub(crate) fn changes_of(old: &[Row], new: &[Row]) -> Batch {
    let weights = [vec![-1_i8; old.len()], vec![1; new.len()]].concat();
    Batch::changes(batch_of(&[old, new].concat()), weights.into()).unwrap()
}

pub(crate) fn rows_of(batch: &RecordBatch) -> Vec<Row> {
    let texts = batch.column(1).as_string_view().iter().map(|text| text.map(str::to_owned));
    batch.column(0).as_primitive::<Int64Type>().iter().zip(texts).collect()
}
