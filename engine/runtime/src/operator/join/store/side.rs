//! The stored rows of one input of a changelog join.

use std::time::Duration;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::graph::ChangelogMode;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::append_only::AppendOnlyRows;
use super::backlog::probes_until;
use super::checkpoint::SIDES;
use super::counted::CountedRows;
use super::side_checkpoint::VERSION;
use super::table::RowTable;
use crate::operator::join::probe::pairs::Stored;
use crate::state::Counts;
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::table::keyed_table::KeyedTable;

/// An input batch with its key hashes and weights.
pub(crate) struct InputRows {
    pub(crate) rows: RecordBatch,
    /// The hash of each row's keys.
    pub(crate) hashes: Vec<u64>,
    /// +1 or -1 for each row; `None` if all are insertions.
    pub(crate) weights: Option<Vec<i8>>,
    /// The stored row numbers, on a side with retractions.
    pub(crate) ids: Vec<u32>,
}

impl InputRows {
    /// Returns +1 for an insertion and -1 for a retraction.
    #[inline]
    pub(crate) fn weight(&self, row: usize) -> i8 {
        self.weights.as_ref().map_or(1, |weights| weights[row])
    }

    /// Selects rows, preserving their order.
    pub(crate) fn take(self, rows: &[u32]) -> Result<Self> {
        if rows.len() == self.rows.num_rows() {
            return Ok(self);
        }
        let row = |row: &u32| *row as usize;
        Ok(Self {
            rows: take_rows(&self.rows, rows)?,
            hashes: rows.iter().map(|it| self.hashes[row(it)]).collect(),
            weights: self.weights.map(|weights| rows.iter().map(|it| weights[row(it)]).collect()),
            ids: rows.iter().filter_map(|it| self.ids.get(row(it))).copied().collect(),
        })
    }
}

/// Selects rows by ascending indices.
pub(crate) fn take_rows(rows: &RecordBatch, places: &[u32]) -> Result<RecordBatch> {
    if rows.num_columns() == 0 || places.len() == rows.num_rows() {
        return Ok(rows.slice(0, places.len()));
    }
    take_record_batch(rows, &UInt32Array::from(places.to_vec()))
        .map_err(|error| Error::compute("divide the rows of a join", error))
}

/// The stored rows of one side, addressed by number.
pub(crate) struct SideStore {
    pub(crate) rows: StoredRows,
    /// The match count of each row; empty if the side is not tracked.
    pub(crate) matches: Pages<u32>,
    pub(crate) is_tracked: bool,
}

pub(crate) enum StoredRows {
    /// An append-only input.
    AppendOnly(Box<AppendOnlyRows>),
    /// An input with retractions.
    Counted(Box<CountedRows>),
}

impl SideStore {
    /// Creates an empty store. It counts matches if `is_tracked`, and rows expire after `ttl`.
    ///
    /// # Errors
    /// `Invalid` if the input has retractions and its rows cannot be compared.
    pub(crate) fn new(
        side: usize,
        schema: &SchemaRef,
        changes: ChangelogMode,
        is_tracked: bool,
        ttl: Option<Duration>,
    ) -> Result<Self> {
        let rows = match changes {
            ChangelogMode::AppendOnly => StoredRows::AppendOnly(Box::new(AppendOnlyRows::new(ttl))),
            ChangelogMode::Retract => {
                let table = KeyedTable::new(
                    SIDES[side],
                    VERSION,
                    GroupTable::of_rows(schema.fields())?,
                    ttl,
                );
                StoredRows::Counted(Box::new(CountedRows::new(schema, table)))
            }
        };
        Ok(Self { rows, matches: Pages::default(), is_tracked })
    }

    /// Returns whether the input has retractions.
    pub(crate) fn retracts(&self) -> bool {
        matches!(self.rows, StoredRows::Counted(_))
    }

    /// Updates the multiplicities, and returns the rows that affect the other side.
    pub(crate) fn count(&mut self, incoming: InputRows, now: TimestampMs) -> Result<InputRows> {
        match &mut self.rows {
            StoredRows::AppendOnly(_) => Ok(incoming),
            StoredRows::Counted(counted) => {
                let incoming = counted.count(incoming, now)?;
                if self.is_tracked {
                    self.matches.grow(counted.bound(), || 0);
                }
                Ok(incoming)
            }
        }
    }

    /// See [`Operator::expect_unmatched`](crate::operator::Operator::expect_unmatched).
    pub(crate) fn expect_unmatched(&mut self) {
        if let StoredRows::Counted(counted) = &mut self.rows {
            counted.table.expect_unmatched();
        }
    }

    /// Returns the numbers of dropped retractions.
    pub(crate) fn counts(&self) -> Counts {
        match &self.rows {
            StoredRows::AppendOnly(_) => Counts::default(),
            StoredRows::Counted(counted) => counted.counts,
        }
    }

    /// Returns an exclusive upper bound on the numbers of its rows.
    pub(crate) fn number_bound(&self) -> usize {
        match &self.rows {
            StoredRows::AppendOnly(appended) => appended.table.len(),
            StoredRows::Counted(counted) => counted.bound(),
        }
    }

    /// Returns the numbers of all present rows.
    pub(crate) fn numbers(&self) -> Vec<u32> {
        match &self.rows {
            StoredRows::AppendOnly(appended) => (0..appended.table.len() as u32).collect(),
            StoredRows::Counted(counted) => counted.numbers(),
        }
    }

    /// Returns the numbers of the rows stored by the last call of [`keep`](Self::keep).
    pub(crate) fn numbers_of_last(&self, incoming: &InputRows) -> Vec<u32> {
        match &self.rows {
            StoredRows::AppendOnly(appended) => {
                let end = appended.table.len() as u32;
                (end - incoming.rows.num_rows() as u32..end).collect()
            }
            StoredRows::Counted(_) => incoming.ids.clone(),
        }
    }

    /// Returns the multiplicity of a row.
    pub(crate) fn copies(&self, number: u32) -> usize {
        match &self.rows {
            StoredRows::AppendOnly(_) => 1,
            StoredRows::Counted(counted) => counted.joined(number),
        }
    }

    /// Gathers rows by their numbers, each once.
    pub(crate) fn gather(&self, schema: &SchemaRef, numbers: &[u32]) -> Result<RecordBatch> {
        match &self.rows {
            StoredRows::AppendOnly(appended) => appended.table.gather(schema, numbers),
            StoredRows::Counted(counted) => counted.rows(numbers),
        }
    }

    /// Prepares the index for `probes` lookups.
    pub(crate) fn prepare(&mut self, probes: usize) {
        if let StoredRows::AppendOnly(appended) = &mut self.rows {
            appended.table.prepare(probes);
        }
    }

    /// Visits the rows with the given key hash.
    #[inline]
    pub(crate) fn find(&self, hash: u64, visit: impl FnMut(u32)) {
        match &self.rows {
            StoredRows::AppendOnly(appended) => appended.table.find(hash, visit),
            StoredRows::Counted(counted) => counted.find(hash, visit),
        }
    }

    /// Returns how many of `hashes` must be probed to find `candidates` pairs, or all of them.
    pub(crate) fn probes_until(&self, hashes: &[u64], candidates: usize) -> usize {
        match &self.rows {
            StoredRows::AppendOnly(appended) => {
                RowTable::probes_until(&[&appended.table], hashes, candidates)
            }
            StoredRows::Counted(_) => {
                probes_until(hashes, candidates, |hash, found| self.find(hash, |_| *found += 1))
            }
        }
    }

    /// Marks rows whose match counts may change.
    pub(crate) fn mark(&mut self, rows: &[Stored]) {
        match &mut self.rows {
            _ if !self.is_tracked => {}
            StoredRows::AppendOnly(appended) => {
                for it in rows {
                    appended.changed.mark(*it);
                }
            }
            StoredRows::Counted(counted) => counted.table.mark(rows),
        }
    }

    /// Stores rows that were joined, with their match counts if the side is tracked.
    pub(crate) fn keep(
        &mut self,
        incoming: &InputRows,
        found: &[u32],
        now: TimestampMs,
    ) -> Result<()> {
        match &mut self.rows {
            StoredRows::AppendOnly(appended) => {
                appended.push(&incoming.rows, &incoming.hashes, now)?;
                for found in found {
                    self.matches.push(*found);
                }
            }
            StoredRows::Counted(counted) => {
                for (row, found) in found.iter().enumerate() {
                    if incoming.weight(row) > 0 {
                        self.matches[incoming.ids[row] as usize] = *found;
                    }
                }
                counted.free_gone();
            }
        }
        Ok(())
    }

    /// Drops append-only rows, which are no longer needed once the other side has ended.
    pub(crate) fn forget_appended(&mut self) {
        if let StoredRows::AppendOnly(appended) = &mut self.rows {
            appended.clear();
            self.matches = Pages::default();
        }
    }

    /// Returns the time of the next TTL sweep.
    pub(crate) fn next_sweep(&self) -> Option<TimestampMs> {
        match &self.rows {
            StoredRows::AppendOnly(appended) => appended.next_sweep(),
            StoredRows::Counted(counted) => counted.table.next_sweep(),
        }
    }

    /// Drops the expired rows, without retracting their output.
    pub(crate) fn sweep(&mut self, now: TimestampMs) {
        match &mut self.rows {
            StoredRows::AppendOnly(appended) => {
                let dropped = appended.sweep(now);
                if dropped > 0 {
                    let mut rest = Pages::default();
                    (dropped..self.matches.len()).for_each(|row| rest.push(self.matches[row]));
                    self.matches = rest;
                }
            }
            StoredRows::Counted(counted) => counted.sweep(now),
        }
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        let rows = match &self.rows {
            StoredRows::AppendOnly(appended) => appended.table.memory_bytes(),
            StoredRows::Counted(counted) => counted.memory_bytes(),
        };
        rows + self.matches.memory_bytes()
    }
}
