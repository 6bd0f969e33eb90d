//! The input of a delta join: a relation's changes at each tick, and its rows through the node's indexes.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::cast;
use async_trait::async_trait;
use datafusion::physical_expr::PhysicalExprRef;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::indexed::{Found, IndexedInput, InputAtTick};
use rainstorm_core::connector::share::Share;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::sync::lock;
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use tokio::runtime::Handle;
use tokio::sync::OnceCell;

use super::change::Change;
use super::client::{Reply, Request, TimelineLink, unexpected_reply};
use super::following::Scan;
use super::index::{Indexes, KeyRange};
use super::part::Part;
use super::rows::columns::{failed, has_column};
use super::scan::pieces::side_by_side;
use super::snapshot::Snapshot;

/// How long the changes of ticks are added to a snapshot. The leader may have newer files by then.
const KEPT: Duration = Duration::from_secs(10);
/// More changes of ticks are joined, so that a lookup searches few runs.
const CHANGES_MAX: usize = 16;
/// A scan is cheaper than a lookup of more than this share of the rows, unless they are few.
const SCAN_DIVISOR: u64 = 32;
const FEW_ROWS: u64 = 16 << 10;
/// Fetching a block of an index costs about as much as scanning half this many rows. A lookup that gives up
/// has thus spent half a scan on filling the cache.
const ROWS_PER_FETCH: u64 = 4 << 10;
const FEW_FETCHES: u64 = 256;
/// A lookup of some rows of each key reads at least this many at a time for each key, to need few steps.
const STEP_ROWS_PER_KEY: usize = 4;
/// The most bytes that a lookup returns.
const FOUND_BYTES_MAX: usize = 32 << 20;
/// The most pieces that a scan reads at once.
const READERS_MAX: usize = 8;

/// The extension of a node's storage through which its views share one cache of indexes. The cache lasts as
/// long as any of them.
#[derive(Debug, Default)]
pub struct SharedIndexes(Mutex<Weak<Indexes>>);

fn indexes_of(context: &ConnectorContext) -> Arc<Indexes> {
    let Some(shared) = context.storage.extension::<SharedIndexes>() else {
        return Indexes::new(context);
    };
    let mut shared = lock(&shared.0);
    let indexes = shared.upgrade().unwrap_or_else(|| Indexes::new(context));
    *shared = Arc::downgrade(&indexes);
    indexes
}

/// A relation that a delta join reads.
#[derive(Clone)]
pub(super) struct IndexedRelation {
    scan: Arc<Scan>,
    link: TimelineLink,
    indexes: Arc<Indexes>,
    kept: Arc<Mutex<Option<Kept>>>,
}

/// The rows at the last tick. With them, a lookup needs no request to the leader.
struct Kept {
    snapshot: Snapshot,
    tick: Timestamp,
    expires: Instant,
}

impl IndexedRelation {
    pub(super) fn new(scan: &Arc<Scan>) -> Result<Self> {
        let (link, indexes) = (scan.link()?, indexes_of(&scan.context));
        indexes.want(&scan.relation, &scan.columns);
        Ok(Self { scan: Arc::clone(scan), link, indexes, kept: Arc::default() })
    }

    /// Brings the kept snapshot to the next tick, or drops it.
    fn follow(&self, after: Option<Timestamp>, tick: Timestamp, reply: &Reply) {
        let (mut kept, now) = (lock(&self.kept), self.scan.context.clock.instant());
        // A subtask that reads only divided ticks misses the changes between them.
        kept.take_if(|kept| kept.expires <= now || after > Some(kept.tick));
        if let Some(kept) = kept.as_mut() {
            kept.tick = tick;
        }
        match (reply, kept.as_mut()) {
            (Reply::Changes { parts, .. }, _) if parts.is_empty() => {}
            (Reply::Changes { parts, changed }, Some(Kept { snapshot, .. }))
                if parts.iter().all(|part| can_extend(snapshot, part)) =>
            {
                let change = Change { at: *changed, parts: parts.clone(), ..Change::default() };
                snapshot.changes.push(Arc::new(change));
                if snapshot.changes.len() > CHANGES_MAX {
                    join_changes(&mut snapshot.changes, 1);
                }
            }
            _ => *kept = None,
        }
    }
}

fn is_inline(part: &Part) -> bool {
    matches!(part, Part::Rows(_))
}

/// Returns whether a part can be added to a kept snapshot. After DROP COLUMN it cannot: its retractions
/// would lack a value of the snapshot's rows, and so would not cancel them.
fn can_extend(snapshot: &Snapshot, part: &Part) -> bool {
    let Part::Rows(rows) = part else { return false };
    let mut columns = snapshot.relation.schema.fields().iter();
    columns.all(|column| has_column(rows.rows().schema_ref(), column.name()))
}

/// Replaces the changes from `first` on by one. Only their sum counts.
fn join_changes(changes: &mut Vec<Arc<Change>>, first: usize) {
    let joined = changes.split_off(first);
    let parts = Part::coalesce(joined.iter().flat_map(|change| change.parts.clone()).collect());
    let last = joined.last().map(|last| Change { at: last.at, parts, ..Change::default() });
    changes.extend(last.map(Arc::new));
}

#[async_trait]
impl IndexedInput for IndexedRelation {
    async fn advance(
        &self,
        after: Option<Timestamp>,
        tick: Timestamp,
    ) -> Result<Arc<dyn InputAtTick>> {
        let reply = self.link.0.call(self.scan.request(after, tick)).await?;
        self.follow(after, tick, &reply);
        let (changed, stored, changes) = match reply {
            Reply::Snapshot(rows) => (rows.changed, Some(rows), None),
            Reply::Changes { ref parts, changed } => {
                (changed, None, (!parts.is_empty()).then_some(reply))
            }
            Reply::Replaced { ref after, .. } => (after.changed, Some(after.clone()), Some(reply)),
            Reply::Tail { .. } => return Err(unexpected_reply()),
        };
        let stored = OnceCell::new_with(stored);
        Ok(Arc::new(RelationAtTick { relation: self.clone(), tick, changed, changes, stored }))
    }
}

struct RelationAtTick {
    relation: IndexedRelation,
    tick: Timestamp,
    changed: Timestamp,
    /// The leader's reply, if it has changes.
    changes: Option<Reply>,
    /// The rows as the leader holds them for this tick.
    stored: OnceCell<Snapshot>,
}

impl RelationAtTick {
    async fn stored(&self) -> Result<&Snapshot> {
        let IndexedRelation { scan, link, .. } = &self.relation;
        let fetch = || async {
            match link.0.call(scan.request(None, self.tick)).await? {
                Reply::Snapshot(snapshot) => Ok(snapshot),
                _ => Err(unexpected_reply()),
            }
        };
        self.stored.get_or_try_init(fetch).await
    }

    /// Returns the snapshot for lookups, and keeps it for the next ticks.
    async fn kept(&self) -> Result<Snapshot> {
        let IndexedRelation { scan, link, kept, .. } = &self.relation;
        if let Some(kept) = &*lock(kept) {
            return Ok(kept.snapshot.clone());
        }
        let mut snapshot = self.stored().await?.clone();
        if !snapshot.parts().all(is_inline) {
            // Only the runs of files are stored and shared, and a large change gets no run at all.
            let (link, url) = (link.clone(), snapshot.relation.url().to_owned());
            rainstorm_base::spawn(async move { link.0.call(Request::Flush { url }).await });
        }
        join_changes(&mut snapshot.changes, 0);
        let expires = scan.context.clock.instant() + KEPT;
        *lock(kept) = Some(Kept { snapshot: snapshot.clone(), tick: self.tick, expires });
        Ok(snapshot)
    }

    /// Looks up all rows of some keys, or about `rows_per_key` of each.
    async fn find(
        &self,
        columns: &[usize],
        keys: &[ArrayRef],
        rows_per_key: Option<usize>,
    ) -> Option<Found> {
        self.search(columns, keys, rows_per_key).await.unwrap_or_else(|error| {
            // An index is being built, or its files have been replaced.
            tracing::debug!(table = self.relation.scan.relation.name, %error, "a join scans");
            *lock(&self.relation.kept) = None;
            None
        })
    }

    async fn search(
        &self,
        columns: &[usize],
        keys: &[ArrayRef],
        rows_per_key: Option<usize>,
    ) -> Result<Option<Found>> {
        let (snapshot, wanted) = (self.kept().await?, &self.relation.scan.columns);
        let stored = &snapshot.relation.schema;
        let is_complete = wanted.fields().iter().all(|field| has_column(stored, field.name()));
        let index = snapshot.relation.index_on(wanted, columns).filter(|_| is_complete);
        let Some(index) = index else { return Ok(None) };
        let mut values = Vec::with_capacity(index.len());
        for field in index.iter().map(|column| stored.field(*column)) {
            let is_indexed = |column: &usize| wanted.field(*column).name() == field.name();
            let Some(keys) = columns.iter().position(is_indexed).map(|position| &keys[position])
            else {
                return Ok(None);
            };
            let (from, to) = (keys.data_type(), field.data_type());
            if from != to && !(from.is_string() && to.is_string()) {
                return Ok(None);
            }
            values.push(cast(keys, to).map_err(failed)?);
        }
        let ranges = KeyRange::of_values(&values)?;
        let rows_max = (snapshot.estimated_rows() / SCAN_DIVISOR).max(FEW_ROWS) as usize;
        if ranges.len() > rows_max {
            return Ok(None);
        }
        let fetches_max = (snapshot.estimated_rows() / ROWS_PER_FETCH).max(FEW_FETCHES);
        let reads_few_blocks = rows_per_key.is_some() && ranges.len() as u64 <= FEW_FETCHES;
        let mut reader =
            self.relation.indexes.read_wanted(&snapshot, &index, ranges, wanted).await?;
        if !reads_few_blocks && Box::pin(reader.would_flood_cache(fetches_max)).await? {
            return Ok(None);
        }
        let mut found = Found { rows: Vec::new(), is_cut: false };
        let (mut rows, mut bytes) = (0, 0);
        loop {
            let keys_left = reader.ranges_left();
            let step =
                rows_per_key.map_or(usize::MAX, |rows| rows.max(STEP_ROWS_PER_KEY * keys_left));
            let Some(batch) = reader.next(step).await? else { return Ok(Some(found)) };
            if rows_per_key.is_some() && reader.ranges_left() == keys_left {
                reader.skip_range();
                found.is_cut = true;
            }
            if reader.fetched_blocks() > fetches_max && !reader.has_ended() {
                return Ok(None);
            }
            (rows, bytes) = (rows + batch.num_rows(), bytes + row_bytes(&batch));
            if rows > rows_max || bytes > FOUND_BYTES_MAX {
                return Ok(None);
            }
            found.rows.push(batch);
        }
    }
}

#[async_trait]
impl InputAtTick for RelationAtTick {
    fn changed(&self) -> Timestamp {
        self.changed
    }

    fn has_changes(&self) -> bool {
        self.changes.is_some()
    }

    fn changes(&self) -> BoxStream<'_, Result<Batch>> {
        match self.changes.clone().map(|reply| self.relation.scan.begin(reply)) {
            None => stream::empty().boxed(),
            Some(Ok(reading)) => reading.into_batches(),
            Some(Err(error)) => stream::iter([Err(error)]).boxed(),
        }
    }

    fn estimated_rows(&self) -> u64 {
        self.stored.get().map_or(0, Snapshot::estimated_rows)
    }

    fn scan(&self, filter: Option<&PhysicalExprRef>) -> BoxStream<'_, Result<Batch>> {
        self.scan_share(filter, Share { number: 0, of: 1 })
    }

    fn scan_share(
        &self,
        filter: Option<&PhysicalExprRef>,
        share: Share,
    ) -> BoxStream<'_, Result<Batch>> {
        let filter = filter.cloned();
        let rows = async move {
            let cores = Handle::current().metrics().num_workers().min(READERS_MAX);
            // All subtasks must get the same pieces, whatever their cores.
            let (count, readers) = if share.of > 1 { (share.of, 1) } else { (cores, cores) };
            let (scan, snapshot) = (&self.relation.scan, self.stored().await?);
            let pieces = scan.pieces(snapshot, filter.as_ref(), count).await?.into_iter();
            Ok::<_, Error>(side_by_side(
                pieces.skip(share.number).step_by(share.of).collect(),
                readers,
            ))
        };
        stream::once(rows).try_flatten().boxed()
    }

    async fn look_up(&self, columns: &[usize], keys: &[ArrayRef]) -> Option<Vec<RecordBatch>> {
        Some(self.find(columns, keys, None).await?.rows)
    }

    async fn look_up_some(
        &self,
        columns: &[usize],
        keys: &[ArrayRef],
        rows_per_key: usize,
    ) -> Option<Found> {
        self.find(columns, keys, Some(rows_per_key)).await
    }
}
