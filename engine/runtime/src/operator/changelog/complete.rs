//! `ChangelogComplete`: supplies the values that a database leaves out of its log.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int8Array, RecordBatch, UInt32Array};
use arrow::compute::{SortOptions, take_arrays};
use arrow::datatypes::{Int8Type, SchemaRef};
use arrow::error::ArrowError;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::size::allocated_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::connector::RowAction;
use rainstorm_core::graph::{ChangelogCompleteSpec, OperatorNode};
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::operator::{Operator, Output};
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::memory::row_codec::RowCodec;
use crate::state::table::columns::unnamed_batch;
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{Counts, StateReader, StateWriter};

const VERSION: u16 = 1;

/// Passes complete changes through, and applies the other [actions](RowAction) to the rows that it
/// keeps by key. A retraction has the metadata of its action.
///
/// State: the keyed delta `rows`, version 1, with the stored columns and the key. A key change or a
/// truncation affects other keys than its own, so the state has one subtask and cannot spill.
pub(crate) struct ChangelogComplete {
    stored: usize,
    schema: SchemaRef,
    table: KeyedTable,
    /// Encode the stored columns and the key: of a batch, and of one completed row.
    codecs: [RowCodec; 2],
    /// By key. It is empty if the key has no row.
    rows: Pages<Box<[u8]>>,
    rows_bytes: usize,
    /// The action of a truncation in progress, and the next key to delete.
    truncation: Option<(RecordBatch, usize)>,
    counts: Counts,
}

/// Encoded changes, each with the index of its action.
#[derive(Default)]
struct Changes {
    bytes: Vec<u8>,
    ends: Vec<usize>,
    actions: Vec<u32>,
    weights: Vec<i8>,
}

impl Changes {
    fn push(&mut self, row: &[u8], action: usize, weight: i8) {
        self.bytes.extend_from_slice(row);
        self.ends.push(self.bytes.len());
        self.actions.push(action as u32);
        self.weights.push(weight);
    }
}

impl ChangelogComplete {
    pub(crate) fn new(spec: ChangelogCompleteSpec, node: &OperatorNode) -> Result<Self> {
        let (fields, width) = (node.inputs[0].fields(), node.output.fields().len());
        let key = Arc::clone(&fields[width + 1]);
        let encoded = fields[..spec.stored].iter().chain([&key]);
        let encoded: Vec<_> =
            encoded.map(|field| (field.data_type().clone(), SortOptions::default())).collect();
        let codec = || RowCodec::new(&encoded).map_err(failed);
        Ok(Self {
            stored: spec.stored,
            schema: Arc::clone(&node.output),
            table: KeyedTable::new("rows", VERSION, GroupTable::new(&[key])?, None),
            codecs: [codec()?, codec()?],
            rows: Pages::default(),
            rows_bytes: 0,
            truncation: None,
            counts: Counts::default(),
        })
    }

    /// Encodes the stored columns and the key, which is the last. Returns the id of each key.
    fn stage(&mut self, columns: &[ArrayRef]) -> Result<Vec<u32>> {
        self.codecs[0].encode(columns, None).map_err(failed)?;
        let (keys, mut hashes, mut ids) = (&columns[self.stored..], Vec::new(), Vec::new());
        hash_columns(keys, &mut hashes)?;
        self.table.intern(hashes.len(), keys, &hashes, &mut ids)?;
        self.table.mark(&ids);
        self.rows.grow(self.table.id_bound(), Box::default);
        Ok(ids)
    }

    fn replace(&mut self, id: u32, row: Box<[u8]>) -> Box<[u8]> {
        self.rows_bytes += allocated_bytes(row.len());
        let old = std::mem::replace(&mut self.rows[id as usize], row);
        self.rows_bytes -= allocated_bytes(old.len());
        old
    }

    /// Encodes one row of `new`, with the `unchanged` columns from the `old` row.
    fn merge(&mut self, new: &[ArrayRef], row: usize, unchanged: &[u8], old: &[u8]) -> Result<()> {
        let is_unchanged = |column: &usize| unchanged.get(*column).is_some_and(|it| *it != 0);
        if old.is_empty() {
            let column = (0..self.stored).find(is_unchanged).unwrap_or_default();
            return Err(Error::Invalid(format!(
                "an update does not repeat the large value of column '{}', and the job has not \
                 seen the row: read the table with its snapshot, or have the database send whole \
                 rows",
                self.schema.field(column).name()
            )));
        }
        let mut columns = self.codecs[1].decode([old].into_iter()).map_err(failed)?;
        for column in (0..columns.len()).filter(|column| !is_unchanged(column)) {
            columns[column] = new[column].slice(row, 1);
        }
        self.codecs[1].encode(&columns, None).map_err(failed)
    }

    /// Applies actions, and emits their changes.
    fn apply(&mut self, rows: &RecordBatch, actions: &[i8], out: &mut Output) -> Result<()> {
        let width = self.schema.fields().len();
        let columns = [&rows.columns()[..self.stored], &rows.columns()[width + 1..][..1]].concat();
        let (ids, unchanged) = (self.stage(&columns)?, rows.column(width + 2).as_binary::<i32>());
        let are_whole_rows = unchanged.null_count() == unchanged.len()
            && actions.iter().all(|action| *action == RowAction::Put as i8);
        // Rows whose keys are all new, as in a snapshot, pass without being decoded. Ascending ids
        // prove that no key is repeated.
        if are_whole_rows
            && ids.is_sorted_by(|a, b| a < b)
            && ids.iter().all(|id| self.rows[*id as usize].is_empty())
        {
            for (index, id) in ids.iter().enumerate() {
                self.replace(*id, self.codecs[0].row(index).into());
            }
            return self.push(rows.columns()[..width].to_vec(), vec![1; ids.len()].into(), out);
        }
        let (mut changes, mut deleted) = (Changes::default(), Box::default());
        for (index, (id, action)) in ids.iter().zip(actions).enumerate() {
            let old = self.replace(*id, Box::default());
            if !old.is_empty() {
                changes.push(&old, index, -1);
            }
            if *action == RowAction::Put as i8 {
                let new = if unchanged.is_valid(index) {
                    let old = if old.is_empty() { &deleted } else { &old };
                    self.merge(&columns, index, unchanged.value(index), old)?;
                    self.codecs[1].row(0)
                } else {
                    self.codecs[0].row(index)
                };
                changes.push(new, index, 1);
                self.replace(*id, new.into());
                deleted = Box::default();
            } else if *action == RowAction::Truncate as i8 {
                self.truncation = Some((rows.slice(index, 1), 0));
            } else {
                self.counts.unmatched_retractions += u64::from(old.is_empty());
                deleted = old;
            }
        }
        for id in ids.into_iter().filter(|id| self.rows[*id as usize].is_empty()) {
            self.table.free(id);
        }
        self.emit(changes, rows, out)
    }

    fn emit(&self, changes: Changes, actions: &RecordBatch, out: &mut Output) -> Result<()> {
        let starts = [&0].into_iter().chain(&changes.ends);
        let rows = starts.zip(&changes.ends).map(|(start, end)| &changes.bytes[*start..*end]);
        let mut columns = self.codecs[0].decode(rows).map_err(failed)?;
        columns.pop();
        let metadata = &actions.columns()[self.stored..self.schema.fields().len()];
        let indices = UInt32Array::from(changes.actions);
        columns.extend(take_arrays(metadata, &indices, None).map_err(failed)?);
        self.push(columns, changes.weights.into(), out)
    }

    fn push(&self, columns: Vec<ArrayRef>, weights: Int8Array, out: &mut Output) -> Result<()> {
        let columns = columns.into_iter().zip(self.schema.fields());
        let columns = columns.map(|(it, field)| cast_to_field(it, field)).collect::<Result<_>>()?;
        let rows = record_batch(Arc::clone(&self.schema), columns, weights.len());
        out.push(Batch::changes(rows.map_err(failed)?, weights)?)
    }
}

fn failed(error: ArrowError) -> Error {
    Error::compute("complete the changes of a table", error)
}

impl Operator for ChangelogComplete {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let actions = batch.column(self.schema.fields().len()).as_primitive::<Int8Type>();
        if actions.values().iter().all(|action| action.abs() == 1) {
            return self.push(batch.rows().columns().to_vec(), actions.clone(), out);
        }
        // The exchange may have put further rows behind a truncation.
        let truncates = |action: &i8| *action == RowAction::Truncate as i8;
        let end = actions.values().iter().position(truncates).map_or(actions.len(), |it| it + 1);
        self.apply(&batch.rows().slice(0, end), &actions.values()[..end], out)?;
        if let Some((action, _)) = &mut self.truncation {
            *action = batch.rows().slice(end - 1, actions.len() - end + 1);
            out.pause();
        }
        Ok(())
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let Some((actions, next)) = self.truncation.take() else { return Ok(()) };
        if next == self.rows.len() {
            let rest = actions.slice(1, actions.num_rows() - 1);
            return self.process(0, Batch::insert(rest), 0, out);
        }
        let (mut changes, end) =
            (Changes::default(), self.rows.len().min(next + TARGET_BATCH_ROWS));
        for id in next as u32..end as u32 {
            let old = self.replace(id, Box::default());
            if !old.is_empty() {
                changes.push(&old, 0, -1);
                self.table.free(id);
            }
        }
        self.emit(changes, &actions, out)?;
        self.truncation = Some((actions, end));
        out.pause();
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        for ids in self.table.take_changes(writer)?.chunks(TARGET_BATCH_ROWS) {
            let rows = ids.iter().map(|id| &*self.rows[*id as usize]);
            let rows = unnamed_batch(self.codecs[0].decode(rows).map_err(failed)?, ids.len())?;
            self.table.save(ids, rows, vec![0; ids.len()], writer)?;
        }
        Ok(())
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        for (_, rows) in self.table.saved(state)? {
            if rows.num_columns() != self.stored + 1 {
                let reason = "the query uses other columns of the table".to_owned();
                return Err(Error::Restore { what: "ChangelogComplete".to_owned(), reason });
            }
            for (index, id) in self.stage(rows.columns())?.into_iter().enumerate() {
                self.replace(id, self.codecs[0].row(index).into());
            }
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.rows.memory_bytes() + self.rows_bytes
    }

    fn counts(&self) -> Counts {
        self.counts
    }
}
