//! Consolidates a changelog into its final rows by applying the retractions.

use std::collections::HashMap;

use arrow::array::{Int8Array, RecordBatch, UInt32Array};
use arrow::compute::{
    SortColumn as ArrowSortColumn, SortOptions, concat_batches, interleave_record_batch,
    lexsort_to_indices, take_record_batch,
};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::row::{OwnedRow, RowConverter, SortField};
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::batch::views::compact;
use rainstorm_proto::client::RowsStarted;

/// The number of changes below which retracted rows are not worth dropping.
const COMPACTION_ROWS: usize = 1 << 16;

/// Collects the rows of a bounded result. An append-only result is stored without an index.
pub struct Consolidator {
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    changes: Option<Changes>,
    /// The size of `batches`.
    bytes: usize,
}

/// The multiplicity of each distinct row of a result with retractions.
struct Changes {
    converter: RowConverter,
    /// Each row's index in `slots`.
    index: HashMap<OwnedRow, usize>,
    /// Each row's batch, position and multiplicity, in order of first appearance.
    slots: Vec<(usize, usize, i64)>,
    /// How many more changes are accepted before the next compaction.
    room: usize,
    /// The number of retractions that matched no row.
    unmatched: u64,
}

impl Consolidator {
    /// Creates a consolidator without rows.
    ///
    /// # Errors
    /// If a column's type cannot be compared.
    pub fn new(schema: SchemaRef, retracts: bool) -> Result<Self, ArrowError> {
        let changes = if retracts {
            let fields =
                schema.fields().iter().map(|field| SortField::new(field.data_type().clone()));
            let converter = RowConverter::new(fields.collect())?;
            Some(Changes {
                converter,
                index: HashMap::new(),
                slots: Vec::new(),
                room: COMPACTION_ROWS,
                unmatched: 0,
            })
        } else {
            None
        };
        Ok(Self { schema, batches: Vec::new(), changes, bytes: 0 })
    }

    /// Adds rows. A weight of -1 marks a retraction.
    ///
    /// # Errors
    /// If a column's type cannot be compared.
    pub fn push(
        &mut self,
        rows: RecordBatch,
        weights: Option<&Int8Array>,
    ) -> Result<(), ArrowError> {
        if let Some(changes) = &mut self.changes {
            if changes.room == 0 {
                self.batches = vec![changes.compact(&self.batches)?];
                self.bytes = self.batches.iter().map(held_bytes).sum();
            }
            changes.push(self.batches.len(), &rows, weights)?;
        }
        self.bytes += held_bytes(&rows);
        self.batches.push(rows);
        Ok(())
    }

    /// Estimates its memory. The index has a second copy of each distinct row.
    pub(super) fn memory_bytes(&self) -> usize {
        const ENTRY_BYTES: usize = 96;
        let index = self.changes.as_ref().map(|it| self.bytes + ENTRY_BYTES * it.slots.len());
        self.bytes + index.unwrap_or(0)
    }

    /// Returns a warning about the retractions that matched no row, if there were any.
    pub fn warning(&self) -> Option<String> {
        let count = self.changes.as_ref().map(|it| it.unmatched).filter(|count| *count > 0)?;
        let noun = if count == 1 { "retraction" } else { "retractions" };
        Some(format!(
            "{count} {noun} matched no row of the result; if a deletion has only its key, set \
             'table.exec.source.cdc-events-duplicate'"
        ))
    }

    /// Returns the current rows, with all their columns.
    ///
    /// # Errors
    /// If the rows do not fit into one batch.
    pub fn current_rows(&self) -> Result<RecordBatch, ArrowError> {
        match &self.changes {
            None => concat_batches(&self.schema, &self.batches),
            Some(changes) => changes.current_rows(&self.schema, &self.batches),
        }
    }

    /// Returns the current rows after ORDER BY, OFFSET and LIMIT, without the hidden sort columns.
    ///
    /// # Errors
    /// If the rows do not fit into one batch.
    pub fn result(&self, started: &RowsStarted) -> Result<RecordBatch, ArrowError> {
        let rows = sort(self.current_rows()?, started)?;
        let offset = (started.offset as usize).min(rows.num_rows());
        let rest = rows.num_rows() - offset;
        let length = started.limit.map_or(rest, |limit| rest.min(limit as usize));
        let visible = (0..started.visible as usize).collect::<Vec<_>>();
        rows.slice(offset, length).project(&visible)
    }
}

impl Changes {
    fn push(
        &mut self,
        batch: usize,
        rows: &RecordBatch,
        weights: Option<&Int8Array>,
    ) -> Result<(), ArrowError> {
        let keys = self.converter.convert_columns(rows.columns())?;
        for (row, key) in keys.iter().enumerate() {
            let weight = weights.map_or(1, |weights| i64::from(weights.value(row)));
            let next = self.slots.len();
            let slot = *self.index.entry(key.owned()).or_insert(next);
            if slot == next {
                self.slots.push((batch, row, 0));
            }
            // A changelog that is read from its middle retracts rows that it never inserted.
            let count = self.slots[slot].2 + weight;
            self.unmatched += u64::from(count < 0);
            self.slots[slot].2 = count.max(0);
        }
        self.room = self.room.saturating_sub(rows.num_rows());
        Ok(())
    }

    /// Forgets retracted rows and returns the others as the only batch. Without this, the memory of
    /// a query over an open pipe would grow with its changes instead of its result.
    fn compact(&mut self, batches: &[RecordBatch]) -> Result<RecordBatch, ArrowError> {
        let kept = self.slots.iter().filter(|(_, _, count)| *count != 0);
        let places: Vec<_> = kept.clone().map(|(batch, row, _)| (*batch, *row)).collect();
        let rows = interleave_record_batch(&batches.iter().collect::<Vec<_>>(), &places)?;
        self.slots = kept.enumerate().map(|(row, (_, _, count))| (0, row, *count)).collect();
        let keys = self.converter.convert_columns(rows.columns())?;
        self.index = keys.iter().map(|key| key.owned()).zip(0..).collect();
        self.room = COMPACTION_ROWS.max(2 * rows.num_rows());
        Ok(compact(&rows))
    }

    fn current_rows(
        &self,
        schema: &SchemaRef,
        batches: &[RecordBatch],
    ) -> Result<RecordBatch, ArrowError> {
        let places = self
            .slots
            .iter()
            .flat_map(|(batch, row, count)| {
                std::iter::repeat_n((*batch, *row), usize::try_from(*count).unwrap_or(0))
            })
            .collect::<Vec<_>>();
        if places.is_empty() {
            return Ok(RecordBatch::new_empty(schema.clone()));
        }
        interleave_record_batch(&batches.iter().collect::<Vec<_>>(), &places)
    }
}

fn sort(rows: RecordBatch, started: &RowsStarted) -> Result<RecordBatch, ArrowError> {
    if started.order_by.is_empty() || rows.num_rows() < 2 {
        return Ok(rows);
    }
    let columns = started
        .order_by
        .iter()
        .map(|sort| ArrowSortColumn {
            values: rows.column(sort.index as usize).clone(),
            options: Some(SortOptions {
                descending: sort.descending,
                nulls_first: sort.nulls_first,
            }),
        })
        .collect::<Vec<_>>();
    let indices: UInt32Array = lexsort_to_indices(&columns, None)?;
    take_record_batch(&rows, &indices)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{AsArray, Int64Array};
    use arrow::datatypes::{DataType, Field, Int64Type, Schema};
    use rainstorm_proto::client::SortColumn;

    use super::*;

    /// Consolidates batches of `(value, weight)` changes and returns the final values.
    fn check(batches: &[&[(i64, i8)]], started: &RowsStarted) -> Vec<i64> {
        let rows = consolidate(batches, started).result(started).expect("rows");
        rows.column(0).as_primitive::<Int64Type>().values().to_vec()
    }

    fn consolidate(batches: &[&[(i64, i8)]], started: &RowsStarted) -> Consolidator {
        let schema = Arc::new(Schema::new(vec![Field::new("a", DataType::Int64, false)]));
        let mut consolidator =
            Consolidator::new(schema.clone(), started.retracts).expect("a plain schema");
        for batch in batches {
            let values = Int64Array::from_iter_values(batch.iter().map(|(value, _)| *value));
            let weights = Int8Array::from_iter_values(batch.iter().map(|(_, weight)| *weight));
            let rows = RecordBatch::try_new(schema.clone(), vec![Arc::new(values)]).expect("rows");
            consolidator
                .push(rows, started.retracts.then_some(&weights))
                .expect("rows of the schema");
        }
        consolidator
    }

    fn started() -> RowsStarted {
        RowsStarted { visible: 1, retracts: true, bounded: true, ..RowsStarted::default() }
    }

    #[test]
    fn a_retracted_row_is_removed() {
        assert_eq!(check(&[&[(1, 1), (2, 1)], &[(1, -1), (3, 1)]], &started()), [2, 3]);
    }

    #[test]
    fn a_retraction_without_a_row_does_not_remove_a_later_row() {
        assert_eq!(check(&[&[(1, -1)], &[(1, 1), (2, 1)]], &started()), [1, 2]);
    }

    #[test]
    fn duplicate_rows_keep_their_multiplicity() {
        assert_eq!(check(&[&[(1, 1), (1, 1), (1, 1), (1, -1)]], &started()), [1, 1]);
    }

    #[test]
    fn retracted_rows_are_dropped_and_the_others_keep_their_counts() {
        let updates = 2 * COMPACTION_ROWS as i64;
        let mut changes = vec![(-1, 1), (-1, 1), (-2, 1), (0, 1)];
        changes.extend((0..updates).flat_map(|count| [(count, -1), (count + 1, 1)]));
        changes.push((-2, -1));
        let consolidator = consolidate(&changes.chunks(1000).collect::<Vec<_>>(), &started());
        let held: usize = consolidator.batches.iter().map(RecordBatch::num_rows).sum();
        assert!(held < COMPACTION_ROWS + 2000, "{held} rows are held");
        let rows = consolidator.result(&started()).expect("rows");
        assert_eq!(rows.column(0).as_primitive::<Int64Type>().values(), &[-1, -1, updates]);
    }

    #[test]
    fn order_offset_and_limit_apply_to_the_final_rows() {
        let order_by = vec![SortColumn { index: 0, descending: true, nulls_first: true }];
        let started =
            RowsStarted { order_by, offset: 1, limit: Some(2), retracts: false, ..started() };
        assert_eq!(check(&[&[(1, 1), (4, 1)], &[(3, 1), (2, 1)]], &started), [3, 2]);
    }
}
