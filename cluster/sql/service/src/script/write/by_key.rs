//! Runs a statement that names its rows by their keys, or has them as values.
//!
//! An UPDATE or a DELETE by key locks those keys as an INSERT does, and not the table. So statements for
//! different keys run at once, and share one record of the timeline.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use futures::future::OptionFuture;
use futures::{FutureExt as _, StreamExt as _, stream};
use rainstorm_core::batch::size::row_bytes;
use rainstorm_planner::indexed::{Arguments, Node};
use rainstorm_planner::transaction::TransactionLimits;
use rainstorm_planner::write::{OnLocked, WritePlan};
use rainstorm_timeline::{Timeline, Timestamp};

use super::Writes;
use super::errors::failed;
use super::writer::{Prepared, Writer, confirmation, offload};
use crate::direct::{Executor, Limits};
use crate::events::{Events, Stop};
use crate::script::transaction::state::Transaction;
use crate::session::clients::Client;
use crate::statements::Listing;

/// Fewer bytes of rows are not worth a thread.
const TINY_BYTES: usize = 16 << 10;

/// The outcome of a statement that returns no rows.
pub(crate) struct Written {
    pub(crate) count: u64,
    pub(crate) message: String,
    /// The timestamp of its commit, or 0 in a transaction.
    pub(crate) at: Timestamp,
}

/// The rows of an INSERT, or those that another statement affects.
pub(in crate::script) enum Rows<'a> {
    Given(RecordBatch),
    Computed(&'a Node, &'a Arguments),
}

/// A statement whose plan is cached.
pub(in crate::script) struct Repeated<'a> {
    pub(in crate::script) plan: Arc<WritePlan>,
    pub(in crate::script) rows: Rows<'a>,
    pub(in crate::script) timeline: Arc<Timeline>,
    pub(in crate::script) transaction: Option<Arc<Transaction>>,
    pub(in crate::script) client: Option<Arc<Client>>,
    pub(in crate::script) limits: TransactionLimits,
    /// The count of alterations from before its plan was found to be valid.
    pub(in crate::script) alterations: u64,
}

impl Writes {
    /// Runs a statement. Returns `None`, and has changed nothing, if it must run in the ordinary way.
    pub(in crate::script) async fn repeat(
        &self,
        repeated: Repeated<'_>,
        timeout: Option<Duration>,
        listing: Listing<'_>,
        events: &Events,
    ) -> Result<Option<Written>, Stop> {
        let Repeated { plan, rows, timeline, transaction, client, limits, alterations } = repeated;
        let _turn = OptionFuture::from(transaction.as_ref().map(|open| open.turn.lock())).await;
        transaction.as_ref().map_or(Ok(()), |open| open.check_not_aborted())?;
        let writer = self.writer(plan, timeline, transaction.clone(), client, limits);
        let prepare = async {
            let (node, arguments) = match rows {
                Rows::Given(rows) => return self.prepare_values(&writer, rows, alterations).await,
                Rows::Computed(node, arguments) => (node, arguments),
            };
            if !writer.plan.kind.reads_table() {
                let mut executor =
                    Executor::new(&writer.timeline, &self.context, arguments, Limits::INLINE);
                let Ok(rows) = executor.run(node).await else { return Ok(None) };
                return self.prepare_values(&writer, rows, alterations).await;
            }
            if !self.lock_unaltered(&writer, alterations).await? {
                return Ok(None);
            }
            writer.prepare_by_key(node, arguments).await
        };
        let prepare = self.statements.with_timeout(timeout, prepare.boxed());
        let Some(prepared) = self.statements.supervise(listing, events, prepare).await? else {
            return Ok(None);
        };
        writer.finish(prepared).await.map(Some)
    }

    /// Locks the table of a statement. Returns `false` if it has been altered since that count.
    async fn lock_unaltered(&self, writer: &Writer, alterations: u64) -> Result<bool, Stop> {
        writer.lock_table().await?;
        Ok(!self.sessions.transactions.alterations.affect(&writer.plan.table, alterations))
    }

    /// Prepares an INSERT of these rows, unless its plan is outdated or its transaction is nearly full.
    async fn prepare_values(
        &self,
        writer: &Writer,
        rows: RecordBatch,
        alterations: u64,
    ) -> Result<Option<Prepared>, Stop> {
        let bytes = row_bytes(&rows);
        let has_room = |open: &Arc<Transaction>| {
            open.has_room(rows.num_rows(), bytes, writer.limits.bytes_max)
        };
        if !writer.transaction.as_ref().is_none_or(has_room)
            || !self.lock_unaltered(writer, alterations).await?
        {
            return Ok(None);
        }
        let own = writer.clone();
        let prepare = async move {
            let rows = own.clone().collect_inserted(stream::iter([Ok(rows)]).boxed()).await?;
            own.prepare_insert(rows).await
        };
        if bytes < TINY_BYTES { prepare.boxed().await } else { offload(prepare).await }.map(Some)
    }
}

impl Writer {
    /// Commits a statement that returns no rows.
    async fn finish(&self, prepared: Prepared) -> Result<Written, Stop> {
        let count = prepared.outcome.count;
        let at = self.commit(prepared).await?.unwrap_or_default();
        Ok(Written { count, message: confirmation(&self.plan, count), at })
    }

    /// Locks the keys of an UPDATE, a DELETE or FOR UPDATE, and prepares it. `node` finds its rows. Returns
    /// `None` unless it names all of them by their keys.
    pub(super) async fn prepare_by_key(
        &self,
        node: &Node,
        arguments: &Arguments,
    ) -> Result<Option<Prepared>, Stop> {
        let (plan, table) = (&self.plan, &self.plan.table);
        let is_possible = !plan.changes_key()
            && plan.changed_unique().next().is_none()
            && !plan.has_versions
            && plan.on_locked != OnLocked::Skip
            && !self
                .transaction
                .as_ref()
                .is_some_and(|open| open.is_repeatable() || open.has_definitions());
        let lookup = node.only_lookup().filter(|(read, access)| {
            is_possible && read.relation.url() == table.url() && access.index == table.key
        });
        let (Some((read, access)), Some(change)) = (lookup, &plan.change) else { return Ok(None) };
        let executor =
            || Executor::new(&self.timeline, &self.queries.context, arguments, Limits::INLINE);
        let Ok(keys) = executor().index_values(read, access) else { return Ok(None) };
        let keys =
            RecordBatch::try_from_iter(keys.into_iter().map(|key| ("", key))).map_err(failed)?;
        loop {
            let guards = self.lock_keys(&keys).await?;
            // A transaction that has one of the rows may commit between the read and the claim.
            let was_free = self.are_free(&keys)?;
            let mut executor = executor();
            executor.snapshots.insert(table.url().to_owned(), self.latest()?);
            let Ok(found) = executor.run(node).await else { return Ok(None) };
            let rows = self.collect_changed(change, stream::iter([Ok(found)]).boxed()).await?;
            if self.overflows(&rows).is_some() {
                return Ok(None);
            }
            match self.claim(&rows.removed, &rows.added).await? {
                Some(row) => {
                    drop(guards);
                    self.wait_for(row).await?;
                }
                None if was_free || rows.count == 0 => {
                    return self.clone().prepare(rows, guards).await.map(Some);
                }
                None => {}
            }
        }
    }
}
