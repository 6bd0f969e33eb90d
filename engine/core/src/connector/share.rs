//! How the subtasks of a view divide the work of a tick.

use std::collections::BTreeSet;

use arrow::array::BooleanArray;

use super::timeline::Timestamp;
use crate::batch::Batch;
use crate::hash::hash_keys;
use crate::{OperatorId, Result};

/// A tick at which all subtasks of some sources read. At any other, only the first subtask does.
///
/// The other subtasks store no position, so the attempt must end unless this tick is committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DividedTick {
    /// The sources. One source of a delta join stands for the whole join.
    pub sources: BTreeSet<OperatorId>,
    /// The tick that all tasks have completed last; `None` at the first tick.
    pub previous: Option<Timestamp>,
    /// Present if the changes are few, but have many matches in this source of a delta join.
    /// The subtasks then divide a scan of that source, and each reads all changes.
    pub scanned: Option<OperatorId>,
}

/// The part of some work that one subtask does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Share {
    /// The number of the subtask, from 0.
    pub number: usize,
    /// The number of all subtasks.
    pub of: usize,
}

impl Share {
    /// Returns the rows whose keys belong to the share.
    ///
    /// # Errors
    /// If a key cannot be hashed.
    pub fn select(self, batch: &Batch, keys: &[usize]) -> Result<Batch> {
        // Hash tables and exchanges use the lowest and the highest bits.
        let is_own = |hash: u64| (hash >> 24) as u16 as usize % self.of == self.number;
        let hashes = hash_keys(batch.rows(), keys)?.into_iter();
        batch.filter(&BooleanArray::from(hashes.map(is_own).collect::<Vec<_>>()))
    }
}
