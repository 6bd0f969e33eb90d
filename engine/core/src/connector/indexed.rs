//! How a delta join reads a managed relation: its changes, and the rows that they match.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use async_trait::async_trait;
use datafusion::physical_expr::PhysicalExprRef;
use futures::StreamExt as _;
use futures::stream::BoxStream;

use super::share::Share;
use super::timeline::Timestamp;
use crate::Result;
use crate::batch::Batch;

/// One input of a delta join. Its rows have the columns of its source.
#[async_trait]
pub trait IndexedInput: Send + Sync {
    /// Returns the relation at a tick that is in progress. `after` is the
    /// [last change](InputAtTick::changed) that the join has, or `None` if it has no rows yet.
    ///
    /// # Errors
    /// `External`, which is transient if the job can continue from its last checkpoint.
    async fn advance(
        &self,
        after: Option<Timestamp>,
        tick: Timestamp,
    ) -> Result<Arc<dyn InputAtTick>>;
}

/// A relation at one tick.
#[async_trait]
pub trait InputAtTick: Send + Sync {
    /// Returns the timestamp of its last change.
    fn changed(&self) -> Timestamp;

    /// Returns whether it may have changed since the previous tick.
    fn has_changes(&self) -> bool;

    /// Reads the net changes since the previous tick, with the retractions first.
    fn changes(&self) -> BoxStream<'_, Result<Batch>>;

    /// Estimates the number of its rows. It is known only at the first tick.
    fn estimated_rows(&self) -> u64;

    /// Reads its rows in any order. It may leave out those that fail `filter`, which cannot raise an error.
    fn scan(&self, filter: Option<&PhysicalExprRef>) -> BoxStream<'_, Result<Batch>>;

    /// Like [`scan`](Self::scan), for one share of the rows. With the same filter, the shares have each row once.
    #[doc(hidden)]
    fn scan_share(
        &self,
        filter: Option<&PhysicalExprRef>,
        share: Share,
    ) -> BoxStream<'_, Result<Batch>> {
        let select = move |batch: Result<Batch>| {
            let batch = batch?;
            share.select(&batch, &(0..batch.rows().num_columns()).collect::<Vec<_>>())
        };
        self.scan(filter).map(select).boxed()
    }

    /// Returns at least the rows whose `columns` equal a row of `keys`, each as often as the relation has it.
    /// Returns `None` if no index is ready, or if a scan is cheaper.
    async fn look_up(&self, columns: &[usize], keys: &[ArrayRef]) -> Option<Vec<RecordBatch>>;

    /// Like [`look_up`](Self::look_up), but may leave out rows of the keys that have more than about
    /// `rows_per_key`.
    #[doc(hidden)]
    async fn look_up_some(
        &self,
        columns: &[usize],
        keys: &[ArrayRef],
        _rows_per_key: usize,
    ) -> Option<Found> {
        Some(Found { rows: self.look_up(columns, keys).await?, is_cut: false })
    }
}

/// The result of a lookup that may be incomplete.
#[doc(hidden)]
#[derive(Debug)]
pub struct Found {
    /// Rows of the relation.
    pub rows: Vec<RecordBatch>,
    /// Whether some may have been left out.
    pub is_cut: bool,
}
