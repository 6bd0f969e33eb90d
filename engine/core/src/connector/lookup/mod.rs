//! Tables that a lookup join asks for rows, instead of reading them once.

mod cache;
mod reload;

use arrow::array::RecordBatch;
use async_trait::async_trait;

pub use self::cache::{CachePolicy, CachedLookup};
pub use self::reload::ReloadedTable;
use crate::Result;

/// Answers the lookups of one subtask.
#[async_trait]
pub trait LookupSource: Send {
    /// Returns the rows that have any of these keys, each row once, and perhaps others. Keys may be
    /// repeated or NULL. `None` means that the last answer holds for these keys too.
    ///
    /// # Errors
    /// Those of the connector.
    async fn look_up(&mut self, keys: &RecordBatch) -> Result<Option<Vec<RecordBatch>>>;

    /// Returns the estimated memory held between lookups, in bytes.
    fn memory_bytes(&self) -> usize {
        0
    }
}
