//! The leader's side of a log that a [worker](super::log_worker) reads, and the choice between both.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_catalog::SharedSource;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{Log, LogEvent};
use rainstorm_relation::Conversation;
use rainstorm_timeline::{Feed, Timeline};

use super::generation::{Generation, SentGeneration};
use super::log_worker::{Start, Step, not_encoded};
use super::status::Key;

/// A log is busy once it has had this many rows within [`WINDOW`].
const BUSY_ROWS: usize = 10_000;
const WINDOW: Duration = Duration::from_secs(2);
/// How long the leader keeps a log that a worker has returned. Each further return doubles that, up to the limit.
const FIRST_PAUSE: Duration = Duration::from_mins(1);
const PAUSE_MAX: Duration = Duration::from_hours(1);
/// The leader takes a log back from a worker that has sent no message for this long.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(5);

/// The extension of the storage with which tests lower the rows that make a log busy.
#[derive(Debug, Clone, Copy)]
pub struct BusyLogRows(pub usize);

/// Measures the rows of a log that the leader reads.
pub(super) struct Traffic {
    busy_rows: usize,
    /// The rows from this moment on. It lies ahead during a pause.
    since: Instant,
    rows: usize,
    next_pause: Duration,
}

impl Traffic {
    pub(super) fn new(context: &ConnectorContext) -> Self {
        let busy_rows = context.storage.extension::<BusyLogRows>().map_or(BUSY_ROWS, |it| it.0);
        Self { busy_rows, since: context.clock.instant(), rows: 0, next_pause: FIRST_PAUSE }
    }

    pub(super) fn add(&mut self, rows: usize, now: Instant) {
        if now >= self.since + WINDOW {
            self.since = now;
            self.rows = 0;
        }
        if now >= self.since {
            self.rows += rows;
        }
    }

    /// Returns whether the log has become busy since the last call.
    pub(super) fn take_is_busy(&mut self) -> bool {
        let is_busy = self.rows >= self.busy_rows;
        self.rows = if is_busy { 0 } else { self.rows };
        is_busy
    }

    pub(super) fn pause(&mut self, now: Instant) {
        self.since = now + self.next_pause;
        self.next_pause = PAUSE_MAX.min(2 * self.next_pause);
        self.rows = 0;
    }
}

/// The log of a mirror.
pub(super) enum Reader {
    Own(Box<dyn Log>),
    Remote(Box<RemoteLog>),
}

/// The next piece of a [`Reader`].
pub(super) enum Next {
    Event(LogEvent),
    Step(Step),
    /// The leader must read the log from the last step on.
    Returned,
}

impl Reader {
    /// Waits for the next piece. It is cancel safe.
    pub(super) async fn next(&mut self) -> Result<Next> {
        match self {
            Self::Own(log) => log.next().await.map(Next::Event),
            Self::Remote(log) => Ok(log.next().await.map_or(Next::Returned, Next::Step)),
        }
    }

    /// Reports that all pieces so far are committed, and that the timeline has this position.
    pub(super) fn confirm(&mut self, stored: &str) -> Result<()> {
        match self {
            Self::Own(log) => log.confirm(stored),
            Self::Remote(log) => log.answer(stored)?,
        }
        Ok(())
    }

    pub(super) fn obstacle(&self) -> Option<String> {
        if let Self::Own(log) = self { log.obstacle() } else { None }
    }
}

/// A log that a worker reads.
pub(super) struct RemoteLog {
    conversation: Conversation,
    feed: Feed,
    timeline: Arc<Timeline>,
    urls: Vec<String>,
    /// Whether the worker takes each table to have a history.
    histories: Vec<bool>,
    clock: ClockRef,
    /// Whether the worker waits for the commit of its last step.
    is_awaited: bool,
    heard_at: Instant,
}

impl RemoteLog {
    /// Gives a worker the log after a position, unless only the leader can follow these tables. The worker starts with
    /// the first call of [`Reader::next`], so the leader can close its own log before.
    pub(super) async fn open(
        source: &SharedSource,
        position: &str,
        generations: &BTreeMap<Key, Generation>,
        timeline: &Arc<Timeline>,
        clock: &ClockRef,
    ) -> Result<Option<Self>> {
        let followed = || generations.iter().filter(|(_, table)| !table.is_stopped());
        let urls: Vec<_> = followed().map(|(_, table)| table.relation.url().to_owned()).collect();
        let tables: Option<Vec<(Key, SentGeneration)>> =
            followed().map(|(key, table)| Some((*key, table.for_worker()?))).collect();
        let Some(tables) = tables else { return Ok(None) };
        let Some(conversation) = timeline.workers().and_then(|it| Arc::clone(it).converse()) else {
            return Ok(None);
        };
        let mut feed = Feed::new(timeline);
        for (_, table) in followed() {
            feed.follow(&table.relation).await?;
        }
        let histories: Vec<_> = urls.iter().map(|url| timeline.has_history(url)).collect();
        let start = Start {
            source: source.clone(),
            position: position.to_owned(),
            tables,
            histories: histories.clone(),
        };
        let start = serde_json::to_vec(&start).map_err(|error| not_encoded(&error))?;
        let mut log = Self {
            conversation,
            feed,
            timeline: Arc::clone(timeline),
            urls,
            histories,
            clock: Arc::clone(clock),
            is_awaited: false,
            heard_at: clock.instant(),
        };
        log.send_with_update(start)?;
        // The leader has cached these rows to resolve the updates, which the worker does now.
        log.urls.iter().for_each(|url| timeline.uncache(url));
        tracing::debug!(source = source.id, "a worker reads the log of a source");
        Ok(Some(log))
    }

    /// Returns the next step, or `None` if the leader must take over.
    async fn next(&mut self) -> Option<Step> {
        loop {
            let message = tokio::select! {
                biased;
                message = self.conversation.received.next() => message?,
                () = self.clock.sleep_until(self.heard_at + HEARTBEAT_TIMEOUT) => return None,
            };
            self.heard_at = self.clock.instant();
            if message.is_empty() {
                continue;
            }
            let histories = self.urls.iter().map(|url| self.timeline.has_history(url));
            if histories.ne(self.histories.iter().copied()) {
                return None;
            }
            let step: Step = serde_json::from_slice(&message).ok()?;
            self.feed.release(&step.released);
            self.is_awaited = true;
            return Some(step);
        }
    }

    fn answer(&mut self, stored: &str) -> Result<()> {
        if std::mem::take(&mut self.is_awaited) {
            self.send_with_update(stored.into())?;
        }
        Ok(())
    }

    fn send_with_update(&mut self, message: Vec<u8>) -> Result<()> {
        let mut update = self.feed.update();
        update.catalog = None;
        // The received messages end if the worker is lost.
        drop(self.conversation.sender.send(message.into()));
        drop(self.conversation.sender.send(update.encode()?));
        Ok(())
    }
}
