//! The checkpoint format of the rows of a changelog join.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int32Array, RecordBatch, UInt32Array};
use arrow::datatypes::{DataType, Int32Type, SchemaRef, UInt32Type};
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::{Error, Result};

use super::append_only::runs_of;
use super::checkpoint::SIDES;
use super::side::{SideStore, StoredRows, take_rows};
use crate::state::spill::layout::TableLayout;
use crate::state::table::columns::with_column;
use crate::state::{StateReader, StateWriter};

pub(crate) const VERSION: u16 = 1;
/// The columns that follow those of the input.
const COPIES: &str = "__copies";
const MATCHES: &str = "__partners";

/// The index, schema and keys of a side, which determine its state layout.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SideLayout<'a> {
    pub(crate) number: usize,
    pub(crate) schema: &'a SchemaRef,
    pub(crate) keys: &'a [usize],
    /// The number of key groups of the job.
    pub(crate) key_groups: u16,
}

impl SideStore {
    /// Returns the layout of the rows that [`write`](Self::write) writes.
    pub(crate) fn layout(&self, side: usize, keys: &[usize]) -> TableLayout {
        let keys = keys.iter().copied();
        match &self.rows {
            StoredRows::AppendOnly(appended) => {
                TableLayout::new(SIDES[side], VERSION, keys).expiring(appended.ttl())
            }
            StoredRows::Counted(counted) => counted.table.layout(keys),
        }
    }

    /// Writes the changed rows with their counts, batch by batch and mostly without copying.
    pub(crate) fn write(&mut self, side: SideLayout<'_>, writer: &mut StateWriter) -> Result<()> {
        let group = |hash: u64| key_group(hash, side.key_groups);
        let with_matches = |rows: RecordBatch, numbers: &[u32]| {
            if !self.is_tracked {
                return Ok(rows);
            }
            let matches = numbers.iter().map(|number| self.matches[*number as usize]);
            with_column(rows, MATCHES, Arc::new(UInt32Array::from_iter_values(matches)))
        };
        match &mut self.rows {
            StoredRows::AppendOnly(appended) => {
                appended.changed.prepare(writer);
                let (deleted, changed) = appended.changed.take(appended.table.len());
                writer.tombstones(SIDES[side.number], VERSION, &deleted)?;
                for (rows, first, numbers) in appended.table.by_batch(&changed) {
                    let places: Vec<u32> = numbers.iter().map(|number| number - first).collect();
                    let rows = with_matches(take_rows(rows, &places)?, numbers)?;
                    let rows = appended.with_times(rows, numbers)?;
                    let hashes =
                        numbers.iter().map(|number| appended.table.hashes()[*number as usize]);
                    let slots = numbers.iter().map(|number| appended.changed.slot(*number));
                    writer.delta(
                        SIDES[side.number],
                        VERSION,
                        rows,
                        hashes.map(group).collect(),
                        slots.collect(),
                    )?;
                }
            }
            StoredRows::Counted(counted) => {
                for ids in counted.take_changes(writer)?.chunks(TARGET_BATCH_ROWS) {
                    let rows = counted.rows(ids)?;
                    let groups = hash_keys(&rows, side.keys)?.into_iter().map(group).collect();
                    let copies =
                        Int32Array::from_iter_values(ids.iter().map(|id| counted.copies(*id)));
                    let rows = with_matches(with_column(rows, COPIES, Arc::new(copies))?, ids)?;
                    counted.table.save(ids, rows, groups, writer)?;
                }
            }
        }
        Ok(())
    }

    /// Takes an empty snapshot, deleting all saved rows.
    pub(crate) fn write_nothing(
        &mut self,
        side: SideLayout<'_>,
        writer: &mut StateWriter,
    ) -> Result<()> {
        match &mut self.rows {
            StoredRows::AppendOnly(appended) => {
                writer.tombstones(SIDES[side.number], VERSION, &appended.changed.take(0).0)
            }
            StoredRows::Counted(counted) => counted.table.save_nothing(writer),
        }
    }

    /// Restores the rows.
    pub(crate) fn read(&mut self, side: SideLayout<'_>, state: &StateReader) -> Result<()> {
        let (is_tracked, retracts) = (self.is_tracked, self.retracts());
        let split = |rows| RestoredRows::new(side, &rows, retracts, is_tracked);
        match &mut self.rows {
            StoredRows::AppendOnly(appended) => {
                for (time, rows) in runs_of(state.keyed(SIDES[side.number], VERSION)?)? {
                    let saved = split(rows)?;
                    appended.table.push(&saved.rows, &saved.hashes)?;
                    saved.matches.iter().for_each(|count| self.matches.push(*count));
                    if let Some(time) = time {
                        appended.end_run(time);
                    }
                }
            }
            StoredRows::Counted(counted) => {
                for (times, rows) in counted.table.saved(state)? {
                    let saved = split(rows)?;
                    let ids = counted.restore(&saved.rows, &saved.hashes, &saved.copies)?;
                    counted.table.restore_times(&ids, times.as_ref());
                    self.matches.grow(if is_tracked { counted.bound() } else { 0 }, || 0);
                    for (id, count) in ids.iter().zip(saved.matches) {
                        self.matches[*id as usize] = count;
                    }
                }
            }
        }
        Ok(())
    }
}

/// Rows from a checkpoint. Counts that the side does not maintain are empty.
struct RestoredRows {
    rows: RecordBatch,
    hashes: Vec<u64>,
    copies: Vec<i32>,
    matches: Vec<u32>,
}

impl RestoredRows {
    fn new(
        side: SideLayout<'_>,
        rows: &RecordBatch,
        retracts: bool,
        is_tracked: bool,
    ) -> Result<Self> {
        let (rows, more) = split_columns(side, rows)?;
        let copies = more.first().and_then(AsArray::as_primitive_opt::<Int32Type>);
        let matches = more.last().and_then(AsArray::as_primitive_opt::<UInt32Type>);
        let expected = (retracts, is_tracked, usize::from(retracts) + usize::from(is_tracked));
        if (copies.is_some(), matches.is_some(), more.len()) != expected {
            return Err(mismatch(side, "their count columns do not match the join".to_owned()));
        }
        Ok(Self {
            hashes: hash_keys(&rows, side.keys)?,
            rows,
            copies: copies.map_or_else(Vec::new, |column| column.values().to_vec()),
            matches: matches.map_or_else(Vec::new, |column| column.values().to_vec()),
        })
    }
}

fn split_columns(side: SideLayout<'_>, rows: &RecordBatch) -> Result<(RecordBatch, Vec<ArrayRef>)> {
    let columns = side.schema.fields().len();
    let is_number =
        |column: &ArrayRef| matches!(column.data_type(), DataType::Int32 | DataType::UInt32);
    let Some((own, more)) = rows.columns().split_at_checked(columns) else {
        let found = rows.num_columns();
        return Err(mismatch(side, format!("{found} columns instead of {columns}")));
    };
    if !more.iter().all(is_number) {
        return Err(mismatch(side, format!("more than {columns} columns")));
    }
    let own = record_batch(side.schema.clone(), own.to_vec(), rows.num_rows())
        .map_err(|error| mismatch(side, error.to_string()))?;
    Ok((own, more.to_vec()))
}

fn mismatch(side: SideLayout<'_>, reason: String) -> Error {
    Error::Restore { what: format!("the {} rows of a join", SIDES[side.number]), reason }
}
