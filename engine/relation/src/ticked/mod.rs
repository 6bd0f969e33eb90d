//! The source of a view's managed input. It emits the relation's rows at the view's first tick, and at
//! each later one the net changes since the tick before. That of a delta join emits nothing.

mod position;

use std::future::pending;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::physical_expr::PhysicalExprRef;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, stream};
use rainstorm_core::connector::indexed::IndexedInput;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::connector::{
    Fetch, SourceReader, SourceRef, Split, SplitEnumerator, enumerated,
};
use rainstorm_core::{Error, Result};

use self::position::{Share, TickPosition, fingerprint};
pub use self::position::{check_shares, into_shares, reshared, split_on_timeline};
use super::client::{Reply, TimelineLink};
use super::following::{Reading, Scan};
use super::indexed::IndexedRelation;

/// Returns the source of a scan that follows ticks. It `is_silent` if it belongs to a delta join.
pub(super) fn ticked_source(scan: Scan, is_silent: bool) -> SourceRef {
    enumerated(Arc::new(TickedSource { scan: Arc::new(scan), is_silent }))
}

#[derive(Debug)]
struct TickedSource {
    scan: Arc<Scan>,
    is_silent: bool,
}

#[async_trait]
impl SplitEnumerator for TickedSource {
    fn bounded(&self) -> bool {
        false
    }

    fn is_ticked(&self) -> bool {
        true
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let position = TickPosition::new(None, self.is_silent).print();
        Ok(vec![Split { id: self.scan.relation.name.clone(), position }])
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(TickedReader {
            link: self.scan.link()?,
            scan: Arc::clone(&self.scan),
            is_silent: self.is_silent,
            filter: None,
            positions: Vec::new(),
            due: None,
            previous: None,
            request: None,
            reading: None,
            has_ticked: false,
        }))
    }

    fn indexed(&self) -> Result<Option<Box<dyn IndexedInput>>> {
        Ok(Some(Box::new(IndexedRelation::new(&self.scan)?)))
    }
}

/// The rows of a tick, with the fingerprint of their snapshot if they are shares of one.
type TickRows = (Reading, Option<u64>);

struct TickedReader {
    scan: Arc<Scan>,
    link: TimelineLink,
    is_silent: bool,
    /// See [`SourceReader::expect_filter`].
    filter: Option<PhysicalExprRef>,
    /// One for each split.
    positions: Vec<TickPosition>,
    /// The tick that it has yet to begin.
    due: Option<Timestamp>,
    /// The tick before it, if it is divided.
    previous: Option<Timestamp>,
    /// The request of the present tick, and then its reply.
    request: Option<BoxFuture<'static, Result<TickRows>>>,
    reading: Option<TickRows>,
    has_ticked: bool,
}

impl TickedReader {
    /// Returns the position of the split that asks the leader at the next tick, if any does.
    fn asking(&self) -> Option<&TickPosition> {
        let mut positions = self.positions.iter().filter(|position| !position.is_silent);
        positions.find(|position| position.follows_changes() || position.changed.is_none())
    }

    /// Asks for what the reader lacks at a tick.
    fn ask(&self, tick: Timestamp) -> BoxFuture<'static, Result<TickRows>> {
        let after = self.asking().and_then(|position| position.changed).or(self.previous);
        let request = self.scan.request(after, tick);
        let own = self.previous.and(self.positions.first()).and_then(|position| position.share);
        let (scan, link, filter) = (Arc::clone(&self.scan), self.link.clone(), self.filter.clone());
        let shares: Vec<Share> =
            self.positions.iter().filter_map(|position| position.share).collect();
        let rows = async move {
            let snapshot = match link.0.call(request).await? {
                Reply::Snapshot(snapshot) => snapshot,
                changes => match own {
                    Some(own) => return Ok((scan.begin_share(changes, own.into())?, None)),
                    None => return Ok((scan.begin(changes)?, None)),
                },
            };
            let count = shares.first().map_or(1, |share| share.of);
            let mut own = Vec::new();
            for (index, piece) in
                scan.pieces(&snapshot, filter.as_ref(), count).await?.into_iter().enumerate()
            {
                if shares.is_empty() || shares.iter().any(|share| share.number == index % count) {
                    own.push(piece);
                }
            }
            let reading = Reading::new(snapshot.changed, stream::iter(own).flatten().boxed());
            Ok((reading, (!shares.is_empty()).then(|| fingerprint(&snapshot))))
        };
        rows.boxed()
    }

    /// Moves the positions to the end of a tick.
    fn complete(&mut self, changed: Timestamp, snapshot: Option<u64>) {
        for position in &mut self.positions {
            if position.follows_changes() || position.changed.is_none() {
                position.changed = Some(changed);
            }
            if let Some(share) = &mut position.share {
                share.snapshot = share.snapshot.or(snapshot);
            }
        }
        self.has_ticked = true;
    }
}

#[async_trait]
impl SourceReader for TickedReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let position = TickPosition::of(split)?;
        if position.is_silent != self.is_silent {
            let what = format!("the position in '{}'", split.id);
            return Err(Error::restore(what, "its join was planned in another way"));
        }
        self.positions.push(position);
        Ok(())
    }

    fn expect_filter(&mut self, filter: PhysicalExprRef) {
        self.filter = Some(filter);
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        let is_between_ticks = self.request.is_none() && self.reading.is_none();
        if let Some(at) = self.due.take_if(|_| is_between_ticks) {
            self.request = Some(self.ask(at));
        }
        if let Some(request) = &mut self.request {
            let rows = request.await;
            self.request = None;
            self.reading = Some(rows?);
        }
        let Some((reading, snapshot)) = &mut self.reading else { return pending().await };
        if let Some(fetch) = self.scan.next(reading).await? {
            return Ok(fetch);
        }
        let (changed, snapshot) = (reading.changed, *snapshot);
        self.complete(changed, snapshot);
        self.reading = None;
        Ok(self.scan.end())
    }

    fn position(&self, split: usize) -> String {
        self.positions[split].print()
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        (self.has_ticked && self.can_checkpoint()).then_some(0)
    }

    fn can_checkpoint(&self) -> bool {
        self.due.is_none() && self.request.is_none() && self.reading.is_none()
    }

    fn tick(&mut self, at: Timestamp) {
        self.due = self.asking().map(|_| at);
        self.has_ticked |= self.due.is_none();
        self.previous = None;
    }

    fn divided_tick(&mut self, previous: Timestamp, at: Timestamp) {
        self.tick(at);
        // The master divides a tick only if each subtask has one share.
        if self.positions.iter().any(|position| position.share.is_some()) {
            (self.due, self.previous) = (Some(at), Some(previous));
        }
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
