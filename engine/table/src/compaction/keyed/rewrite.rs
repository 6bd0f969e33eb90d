//! Rewrites files of one partition as base files.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, RecordBatch, new_null_array};
use arrow::compute::{filter_record_batch, not};
use arrow::datatypes::FieldRef;
use arrow::error::ArrowError;
use futures::{StreamExt, TryStreamExt, stream};
use rainstorm_core::batch::RowKind;
use rainstorm_core::{Error, Result};

use super::base::{Kind, SortedWriter, Target};
use super::input::Inputs;
use super::merge::{Batches, Keys, checked, failed, merge};
use super::sort::last_changes;
use crate::commit::record::TableFile;

/// The compaction of consecutive files of one partition.
pub(super) struct KeyedCompaction<'a> {
    pub(super) target: Target<'a>,
    /// The names of the files, in the order of their changes.
    pub(super) inputs: &'a [String],
    /// How many of the first files are one base, and so are sorted already.
    pub(super) base_files: usize,
    /// Whether no earlier file of the partition has rows, so that the base needs no deletions.
    pub(super) is_first: bool,
    /// How much memory the deltas may take before they are spilled.
    pub(super) memory_bytes: usize,
}

impl KeyedCompaction<'_> {
    /// Writes the deletion files and the base files, under their hidden names. Returns `None` if an
    /// input is gone, or has columns that the table's definition would lose.
    pub(super) async fn run(&self) -> Result<Option<Vec<TableFile>>> {
        let Target { table, root, .. } = self.target;
        let Some(inputs) = Inputs::open(table, root, self.inputs).await? else { return Ok(None) };
        let keys = Keys::new(&inputs.schema, &table.key)?;
        let base = checked(read(&inputs, 0..self.base_files), &keys, || {
            Error::Invalid(format!(
                "cannot compact the table at '{}': its base files are not sorted by the declared \
                 PRIMARY KEY; declare the key with which the table was written",
                root.url()
            ))
        });
        let deltas = read(&inputs, self.base_files..self.inputs.len());
        let deltas = last_changes(deltas, &keys, self.memory_bytes).await?;
        let mut changes = merge(vec![base, deltas], &keys);
        let mut base = SortedWriter::new(self.target, Kind::Base, &inputs.schema);
        let mut deletions = SortedWriter::new(self.target, Kind::Deletions, &inputs.schema);
        while let Some(mut rows) = changes.try_next().await? {
            let adds = adding(&rows)?;
            if self.is_first && adds.false_count() > 0 {
                deletions.write(self.deletions(&rows, &adds).map_err(failed)?).await?;
                rows = filter_record_batch(&rows, &adds).map_err(failed)?;
            }
            base.write(rows).await?;
            // Merging and encoding rarely wait, and the thread has other tasks.
            tokio::task::yield_now().await;
        }
        let mut files = deletions.finish().await?;
        files.extend(base.finish().await?);
        Ok(Some(files))
    }

    /// Returns the lines that are deletions, with NULL in place of the deleted values.
    fn deletions(
        &self,
        lines: &RecordBatch,
        adds: &BooleanArray,
    ) -> Result<RecordBatch, ArrowError> {
        let lines = filter_record_batch(lines, &not(adds)?)?;
        let column = |(index, (field, column)): (usize, (&FieldRef, &ArrayRef))| {
            if index == 0 || self.target.table.key.contains(&index) || !field.is_nullable() {
                Arc::clone(column)
            } else {
                new_null_array(field.data_type(), column.len())
            }
        };
        let columns = lines.schema_ref().fields().iter().zip(lines.columns());
        RecordBatch::try_new(lines.schema(), columns.enumerate().map(column).collect())
    }
}

/// Reads inputs one after another.
fn read<'a>(inputs: &'a Inputs<'a>, indices: Range<usize>) -> Batches<'a> {
    let of_input = move |index: usize| stream::once(inputs.read(index)).try_flatten().boxed();
    stream::iter(indices).flat_map(of_input).boxed()
}

/// Returns which lines give their key a row.
fn adding(lines: &RecordBatch) -> Result<BooleanArray> {
    let kinds = lines.column(0).as_string_view().iter();
    let adds = kinds.map(|kind| RowKind::of(kind).map(|kind| Some(kind.adds())));
    adds.collect::<Result<_, _>>().map_err(|error| Error::compute("read a changelog", error))
}
