//! Reads the lines of a changelog table as upserts, in their order.

use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray, Int8Array, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use async_trait::async_trait;
use rainstorm_core::batch::{RowKind, record_batch};
use rainstorm_core::connector::options::has_order_columns;
use rainstorm_core::connector::{Read, RowDetails, Source, SourceRef, Split, SplitReader};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::graph::{ScanRequest, SourceSpec};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::ORDER_COLUMNS;

/// Returns the source of the lines, if they are to be read as upserts. Their first column is the kind.
#[doc(hidden)]
pub fn lines_of(spec: &SourceSpec) -> Option<SourceSpec> {
    let mut lines = spec.clone();
    let kind = ScanRequest::update(&mut lines.options, |scan| scan.upsert_kind_column.take())?;
    let kind = Arc::new(Field::new(kind, DataType::Utf8View, true));
    let with_kind = |schema: &SchemaRef| {
        let fields = [Arc::clone(&kind)].into_iter().chain(schema.fields().iter().cloned());
        Arc::new(Schema::new(fields.collect::<Vec<FieldRef>>()))
    };
    (lines.table_schema, lines.schema) = (with_kind(&spec.table_schema), with_kind(&spec.schema));
    if has_order_columns(&lines.options) {
        // Such a table declares them, although they are not read here.
        let types = [DataType::Int64, DataType::Utf8View, DataType::Int64];
        let order =
            ORDER_COLUMNS.into_iter().zip(types).map(|(name, it)| Field::new(name, it, true));
        let fields = lines.table_schema.fields().iter().cloned().chain(order.map(Arc::new));
        lines.table_schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    }
    Some(lines)
}

/// Turns the first column of a source into weights, and leaves out the old rows of updates.
#[derive(Debug)]
#[doc(hidden)]
pub struct Upserts {
    pub lines: SourceRef,
    pub schema: SchemaRef,
}

#[async_trait]
impl Source for Upserts {
    fn bounded(&self) -> bool {
        self.lines.bounded()
    }

    fn waits(&self) -> bool {
        self.lines.waits()
    }

    fn split_name(&self, id: &str) -> String {
        self.lines.split_name(id)
    }

    fn rank(&self, split: &Split) -> Option<i64> {
        self.lines.rank(split)
    }

    async fn splits(&self, parallelism: usize) -> Result<Vec<Split>> {
        self.lines.splits(parallelism).await
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        self.lines.check_restore(splits).await
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let (lines, schema) = (self.lines.open(split).await?, Arc::clone(&self.schema));
        Ok(Box::new(UpsertReader { lines, schema, weights: None }))
    }
}

struct UpsertReader {
    lines: Box<dyn SplitReader>,
    schema: SchemaRef,
    weights: Option<Int8Array>,
}

impl UpsertReader {
    fn decode(&mut self, lines: &RecordBatch) -> datafusion::error::Result<RecordBatch> {
        let kinds = lines.column(0).as_string_view().iter().map(RowKind::of);
        let kinds = kinds.collect::<datafusion::error::Result<Vec<_>>>()?;
        let is_kept = |kind: &RowKind| *kind != RowKind::UpdateBefore;
        let weights =
            kinds.iter().filter(|it| is_kept(it)).map(|it| if it.adds() { 1 } else { -1 });
        self.weights = Some(Int8Array::from_iter_values(weights));
        let columns = lines.columns()[1..].to_vec();
        let rows = record_batch(Arc::clone(&self.schema), columns, lines.num_rows())?;
        Ok(filter_record_batch(
            &rows,
            &BooleanArray::new(kinds.iter().map(is_kept).collect(), None),
        )?)
    }
}

#[async_trait]
#[deny(clippy::missing_trait_methods, reason = "a default would hide the wrapped reader's method")]
impl SplitReader for UpsertReader {
    async fn read(&mut self) -> Result<Read> {
        match self.lines.read().await? {
            Read::Rows(lines) => (self.decode(&lines).map(Read::Rows))
                .map_err(|error| Error::compute("read a changelog", error)),
            other => Ok(other),
        }
    }

    fn take_details(&mut self) -> RowDetails {
        // The origins are those of the lines, of which some are left out.
        RowDetails { weights: self.weights.take(), origins: None, ..self.lines.take_details() }
    }

    fn position(&self) -> String {
        self.lines.position()
    }

    fn take_notes(&mut self) -> InputNotes {
        self.lines.take_notes()
    }

    fn watermark(&self) -> Option<TimestampMs> {
        self.lines.watermark()
    }

    fn joins_inputs(&self) -> bool {
        self.lines.joins_inputs()
    }

    fn skipped_rows(&self) -> u64 {
        self.lines.skipped_rows()
    }

    fn memory_bytes(&self) -> usize {
        self.lines.memory_bytes()
    }
}
