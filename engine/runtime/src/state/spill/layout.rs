//! What an operator declares about its state, so that the state can be spilled.

use std::fmt::{self, Debug};
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::plan::{ALL_PORTS, PortSet};
use super::position;

/// Returns for each row of a table the watermark at which the operator must see it again, if any.
/// The second argument is a watermark that the operator has already reached.
type DueTimes =
    Arc<dyn Fn(&RecordBatch, TimestampMs) -> Result<Vec<Option<TimestampMs>>> + Send + Sync>;

/// The due time of rows that the operator must see at once.
pub(crate) const NOW: TimestampMs = TimestampMs::MIN;

/// The keys of an operator's input and state. Rows with different keys must not affect each other.
#[derive(Debug, Clone)]
pub struct SpillLayout {
    /// The key columns of each port.
    pub(crate) input_keys: Vec<Vec<usize>>,
    /// The tables that are spilled. Any others stay in memory.
    pub(crate) tables: Vec<TableLayout>,
    /// The memory that emitting the state takes, as a multiple of its size.
    pub(crate) headroom: usize,
    /// Whether the state is part of checkpoints after the input has ended.
    pub(crate) outlives_input: bool,
}

impl SpillLayout {
    /// Returns the layout of an operator with these keys for each port; `None` if it has no keys.
    pub(crate) fn new(input_keys: &[Vec<usize>], tables: Vec<TableLayout>) -> Option<Self> {
        let input_keys = input_keys.to_vec();
        let has_keys = input_keys.iter().all(|keys| !keys.is_empty());
        has_keys.then_some(Self { input_keys, tables, headroom: 0, outlives_input: false })
    }

    /// Returns the number of the spilled table with this name.
    pub(crate) fn find(&self, name: &str) -> Option<usize> {
        self.tables.iter().position(|table| table.name == name)
    }
}

/// One keyed table of an operator's state.
#[derive(Clone)]
pub(crate) struct TableLayout {
    pub(crate) name: &'static str,
    pub(crate) version: u16,
    keys: Vec<usize>,
    /// The columns that determine a row's key group.
    partition_by: Vec<usize>,
    /// How long a row lives after the time in its `$written` column.
    pub(crate) lifetime_ms: Option<i64>,
    pub(crate) due: Option<DueTimes>,
    /// The ports whose rows need the rows of their key in this table.
    pub(super) needed_by: PortSet,
    /// Whether its rows only add to those of another table, and so must be restored after them.
    pub(crate) is_restored_last: bool,
}

impl Debug for TableLayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TableLayout").field("name", &self.name).finish_non_exhaustive()
    }
}

impl TableLayout {
    pub(crate) fn new(
        name: &'static str,
        version: u16,
        keys: impl IntoIterator<Item = usize>,
    ) -> Self {
        let keys: Vec<usize> = keys.into_iter().collect();
        let (partition_by, needed_by) = (keys.clone(), ALL_PORTS);
        Self {
            name,
            version,
            partition_by,
            keys,
            lifetime_ms: None,
            due: None,
            needed_by,
            is_restored_last: false,
        }
    }

    /// Declares that input on `port` neither reads nor changes the rows in this table, although it
    /// may add others.
    pub(crate) fn ignored_by(self, port: usize) -> Self {
        Self { needed_by: self.needed_by & !(1 << port), ..self }
    }

    /// See [`is_restored_last`](Self::is_restored_last).
    pub(crate) fn restored_last(self) -> Self {
        Self { is_restored_last: true, ..self }
    }

    /// Declares that key groups are computed from other columns than the keys.
    pub(crate) fn partitioned_by(self, columns: &[usize]) -> Self {
        Self { partition_by: columns.to_vec(), ..self }
    }

    /// Declares a TTL. Spilled rows live a quarter longer, because a join's write times are that
    /// coarse.
    pub(crate) fn expiring(self, ttl: Option<Duration>) -> Self {
        let lifetime = |ttl: Duration| (ttl.as_millis() as i64 / 4).max(1).saturating_mul(5);
        Self { lifetime_ms: ttl.map(lifetime), ..self }
    }

    /// Declares when rows are due; see [`DueTimes`].
    pub(crate) fn due_by(
        self,
        due: impl Fn(&RecordBatch, TimestampMs) -> Result<Vec<Option<TimestampMs>>>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        Self { due: Some(Arc::new(due)), ..self }
    }

    /// Declares that all rows are due at `time`.
    pub(crate) fn due_at(self, time: TimestampMs) -> Self {
        self.due_by(move |rows, _| Ok(vec![Some(time); rows.num_rows()]))
    }

    /// Declares that a row is due `delay_ms` after the time in a column.
    pub(crate) fn due_after(self, column: usize, delay_ms: i64) -> Self {
        self.due_by(move |rows, _| {
            let times = milliseconds(rows.column(column))?;
            Ok(times.iter().map(|time| Some(time?.saturating_add(delay_ms))).collect())
        })
    }

    /// Returns the position of each row's key.
    pub(super) fn positions(&self, rows: &RecordBatch) -> Result<Vec<u64>> {
        if self.keys.iter().any(|key| *key >= rows.num_columns()) {
            let what = format!("state table {}", self.name);
            return Err(Error::Restore { what, reason: "it lacks a key column".to_owned() });
        }
        Ok(hash_keys(rows, &self.keys)?.into_iter().map(position).collect())
    }

    /// Returns the key group of each row, out of `count`.
    pub(super) fn key_groups(&self, rows: &RecordBatch, count: u16) -> Result<Vec<u16>> {
        let hashes = hash_keys(rows, &self.partition_by)?.into_iter();
        Ok(hashes.map(|hash| key_group(hash, count)).collect())
    }
}
