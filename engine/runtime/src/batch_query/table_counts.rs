//! Counts the rows that a batch query reads from each table.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::sync::lock;

/// The rows that a query has read from one table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableRows {
    /// The rows that were passed to the query.
    pub accepted: u64,
    /// The rows that were skipped.
    pub rejected: u64,
}

/// The counters of one query. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct TableCounts {
    /// The rejected rows of all tables.
    skipped_rows: Arc<AtomicU64>,
    tables: Arc<Mutex<BTreeMap<String, TableRows>>>,
    /// The warnings about the input of all tables.
    notes: Arc<Mutex<InputNotes>>,
}

impl TableCounts {
    /// Creates counters that add all rejected rows to `skipped_rows`.
    pub(super) fn adding_to(skipped_rows: Arc<AtomicU64>) -> Self {
        Self { skipped_rows, ..Self::default() }
    }

    /// Makes the counters add the warnings about their tables to `notes`.
    pub(super) fn noting_in(self, notes: Arc<Mutex<InputNotes>>) -> Self {
        Self { notes, ..self }
    }

    /// Records the warnings of one read.
    pub(crate) fn note(&self, table: &str, notes: InputNotes) {
        if !notes.is_empty() {
            lock(&self.notes).add_of_table(table, notes);
        }
    }

    /// Returns the warnings about all tables.
    pub(crate) fn notes(&self) -> InputNotes {
        lock(&self.notes).clone()
    }

    /// Counts the rows of one read.
    pub(super) fn add(&self, table: &str, accepted: u64, rejected: u64) {
        self.skipped_rows.fetch_add(rejected, Relaxed);
        let mut tables = lock(&self.tables);
        let rows = tables.entry(table.to_owned()).or_default();
        rows.accepted += accepted;
        rows.rejected += rejected;
    }

    /// Returns the number of rejected rows of all tables.
    pub(super) fn skipped_rows(&self) -> u64 {
        self.skipped_rows.load(Relaxed)
    }

    /// Returns the counts of each table that has been read.
    pub(crate) fn by_table(&self) -> BTreeMap<String, TableRows> {
        lock(&self.tables).clone()
    }
}
