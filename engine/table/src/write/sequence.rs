//! The column by which other tools order the changes in the Parquet files of an upsert table.
//!
//! Rainstorm orders changes by commit and does not read this column. A sequence number is the
//! wall-clock time in microseconds, raised where necessary to exceed the writer's previous number
//! and the table's *floor*. The floor is the highest number that was committed, so the order
//! survives a restart on a machine whose clock is behind.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use object_store::ObjectStoreExt;
use object_store::path::Path;
use rainstorm_base::format::Format;
use rainstorm_core::connector::Committable;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use serde_json::{Value, json};

use crate::commit::packs::FOLDER;
use crate::table_root::{TableRoot, is_hidden};

/// The name of the column, and of the floor's file in the folder of the commits.
const NAME: &str = "_sequence";
/// The field of the floor's file and of committables that holds the highest number.
pub(super) const FIELD: &str = "sequence";
/// The format of the floor's file.
const FORMAT: Format = Format::new("upsert sequence", 1);

/// Returns the sequence column of a table. It gets more underscores if the table has its name.
pub(crate) fn column_of(table: &Schema) -> FieldRef {
    let mut name = NAME.to_owned();
    while table.fields().iter().any(|field| field.name().eq_ignore_ascii_case(&name)) {
        name.push('_');
    }
    Arc::new(Field::new(name, DataType::Int64, true))
}

/// Returns a table's schema followed by its sequence column.
pub(crate) fn with_column(table: &Schema) -> SchemaRef {
    let fields = table.fields().iter().cloned().chain([column_of(table)]);
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// Numbers the rows of one writer.
#[derive(Debug)]
pub struct Sequence {
    last: i64,
}

impl Sequence {
    /// Continues the sequence of a table. Returns `None` if its files have no such column, because
    /// other tools fail on a directory whose files differ in their columns.
    #[boxed]
    pub async fn open(root: &TableRoot) -> Result<Option<Self>> {
        if let Some(last) = floor(root).await? {
            return Ok(Some(Self { last }));
        }
        if root.list(&root.path).await?.keys().all(|name| is_hidden(name)) {
            return Ok(Some(Self { last: 0 }));
        }
        // The first commit may have come in between. It writes the floor before it moves files.
        Ok(floor(root).await?.map(|last| Self { last }))
    }

    /// Returns the last number that was used.
    pub fn last(&self) -> i64 {
        self.last
    }

    /// Takes the numbers of the next rows.
    pub(super) fn next_numbers(&mut self, count: usize, now_ms: TimestampMs) -> Result<ArrayRef> {
        let before = self.last.max(now_ms.saturating_mul(1000));
        let last = before.checked_add(count as i64);
        self.last =
            last.ok_or_else(|| Error::Invalid(format!("column '{NAME}' has overflowed")))?;
        Ok(Arc::new(Int64Array::from_iter_values((before..self.last).map(|number| number + 1))))
    }

    /// Appends the next numbers to rows. The result has `schema`.
    pub fn number(
        &mut self,
        rows: &RecordBatch,
        schema: &SchemaRef,
        now_ms: TimestampMs,
    ) -> Result<RecordBatch> {
        let mut columns = rows.columns().to_vec();
        columns.push(self.next_numbers(rows.num_rows(), now_ms)?);
        RecordBatch::try_new(Arc::clone(schema), columns)
            .map_err(|error| Error::compute("write rows into a table", error))
    }
}

/// Raises the floor of a table to the numbers in these committables, if they have any.
#[boxed]
pub async fn raise_floor(root: &TableRoot, committables: &[Committable]) -> Result<()> {
    let last = |it: &Committable| serde_json::from_str::<Value>(&it.0).ok()?.get(FIELD)?.as_i64();
    let Some(last) = committables.iter().filter_map(last).max() else { return Ok(()) };
    if floor(root).await? >= Some(last) {
        return Ok(());
    }
    let (path, content) = (floor_path(root), json!({ "version": FORMAT.version(), FIELD: last }));
    let put = root.store.put(&path, content.to_string().into()).await;
    put.map(drop).map_err(|error| Error::storage(format!("write '{}'", root.display(&path)), error))
}

async fn floor(root: &TableRoot) -> Result<Option<i64>> {
    let path = floor_path(root);
    let Some(content) = root.get(&path).await? else { return Ok(None) };
    let refused = |newer| Error::unreadable(format!("'{}'", root.display(&path)), newer);
    let record = FORMAT.parse(content).map_err(refused)?;
    // If the file is damaged, the clock alone orders the changes until the next commit.
    Ok(Some(record.get(FIELD).and_then(Value::as_i64).unwrap_or(0)))
}

fn floor_path(root: &TableRoot) -> Path {
    root.path.clone().join(FOLDER).join(NAME)
}
