//! The source of a view's managed input. It emits the relation's rows at the view's first tick, and at
//! each later one the net changes since the tick before.

use std::future::pending;
use std::sync::Arc;

use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_base::format::Format;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::connector::{
    Fetch, SourceReader, SourceRef, Split, SplitEnumerator, SplitState, enumerated,
};
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use super::client::{Reply, Request, TimelineLink};
use super::following::{Reading, Scan};

const FORMAT: Format = Format::new("position in the timeline", 1);

#[derive(Serialize, Deserialize)]
struct Position {
    version: u32,
    /// The timestamp of the last change that has been emitted. `None` before the first tick.
    changed: Option<Timestamp>,
}

fn position(changed: Option<Timestamp>) -> String {
    serde_json::json!(Position { version: FORMAT.version(), changed }).to_string()
}

/// Returns the split with which a follower that has read all its files continues on the timeline.
/// The files have the changes up to `changed`.
#[must_use]
pub fn split_on_timeline(table: &str, splits: &[SplitState], changed: Timestamp) -> SplitState {
    let split = Split { id: table.to_owned(), position: position(Some(changed)) };
    // The watermark of a finished file is not that of its rows.
    let watermarks = splits.iter().filter(|state| !state.finished).map(|state| state.watermark);
    let start = SplitState::unread(split);
    SplitState { watermark: watermarks.max().unwrap_or(start.watermark), ..start }
}

/// Returns the source of a scan that follows ticks.
pub(super) fn ticked_source(scan: Scan) -> SourceRef {
    enumerated(Arc::new(TickedSource(Arc::new(scan))))
}

#[derive(Debug)]
struct TickedSource(Arc<Scan>);

#[async_trait]
impl SplitEnumerator for TickedSource {
    fn bounded(&self) -> bool {
        false
    }

    fn is_ticked(&self) -> bool {
        true
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        Ok(vec![Split { id: self.0.relation.name.clone(), position: position(None) }])
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(TickedReader {
            link: self.0.link()?,
            scan: Arc::clone(&self.0),
            changed: None,
            due: None,
            request: None,
            reading: None,
            has_ticked: false,
        }))
    }
}

struct TickedReader {
    scan: Arc<Scan>,
    link: TimelineLink,
    /// See [`Position::changed`].
    changed: Option<Timestamp>,
    /// The tick that it has yet to begin.
    due: Option<Timestamp>,
    /// The request of the present tick, and then its reply.
    request: Option<BoxFuture<'static, Result<Reply>>>,
    reading: Option<Reading>,
    has_ticked: bool,
}

impl TickedReader {
    /// Asks for what the reader lacks at a tick.
    fn ask(&self, tick: Timestamp) -> BoxFuture<'static, Result<Reply>> {
        let (url, link) = (self.scan.relation.url().to_owned(), self.link.clone());
        let request = match self.changed {
            None => Request::Snapshot { url, at: tick },
            Some(after) => Request::Changes { url, after, until: tick },
        };
        async move { link.0.call(request).await }.boxed()
    }
}

#[async_trait]
impl SourceReader for TickedReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let position = FORMAT.decode::<Position>(split.position.as_bytes());
        let what = || format!("the position in '{}'", split.id);
        self.changed = position.map_err(|error| Error::restore(what(), error))?.changed;
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        let is_between_ticks = self.request.is_none() && self.reading.is_none();
        if let Some(at) = self.due.take_if(|_| is_between_ticks) {
            self.request = Some(self.ask(at));
        }
        if let Some(request) = &mut self.request {
            let reply = request.await;
            self.request = None;
            self.reading = Some(self.scan.begin(reply?)?);
        }
        let Some(reading) = &mut self.reading else { return pending().await };
        if let Some(fetch) = self.scan.next(reading).await? {
            return Ok(fetch);
        }
        (self.changed, self.has_ticked) = (Some(reading.changed), true);
        self.reading = None;
        Ok(self.scan.end())
    }

    fn position(&self, _split: usize) -> String {
        position(self.changed)
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        (self.has_ticked && self.can_checkpoint()).then_some(0)
    }

    fn can_checkpoint(&self) -> bool {
        self.due.is_none() && self.request.is_none() && self.reading.is_none()
    }

    fn tick(&mut self, at: Timestamp) {
        self.due = Some(at);
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
