//! Reads a busy log on a worker, and turns its transactions into changes of whole rows.
//!
//! The worker finds the old rows in a replica of the source's tables. It sends one *step* at a time, and continues once
//! the leader has committed that and has updated the replica. At anything unusual it ends, and the leader reads the
//! log from the last step on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _};
use rainstorm_catalog::SharedSource;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{Log, LogEvent};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Conversation, Part};
use rainstorm_timeline::{ReplicaTimeline, Update};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::changes::TableEvent;
use super::generation::{Generation, SentGeneration};
use super::open::{COMMIT_ROWS, OpenTransaction, held_bytes_max};
use super::status::Key;
use super::transactions::Transactions;
use crate::inference::upstream_of;
use crate::own_thread::on_new_thread;

/// How often the worker sends an empty message, and looks for an obstacle of the log.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// The leader's first message. An [`Update`] follows it. After each step, the leader sends the position that it has
/// stored, and another update.
#[derive(Serialize, Deserialize)]
pub(super) struct Start {
    pub(super) source: SharedSource,
    pub(super) position: String,
    pub(super) tables: Vec<(Key, SentGeneration)>,
    /// Whether each of the tables has a history.
    pub(super) histories: Vec<bool>,
}

/// Whole transactions.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Step {
    /// The changes of each transaction that a history needs apart, by the URLs of their tables.
    pub(super) apart: Vec<Vec<(String, Vec<Part>)>>,
    /// The changes of the later transactions.
    pub(super) parts: Vec<(Key, Vec<Part>)>,
    /// The position after them, and the connector's states that are stored with it, oldest first.
    pub(super) position: String,
    pub(super) states: Vec<(Key, String)>,
    pub(super) complete_until: Option<TimestampMs>,
    /// The leases of the replica that have ended.
    pub(super) released: Vec<u64>,
}

/// The leader of a replica that serves no clients.
struct NoReaders;

#[async_trait]
impl rainstorm_timeline::Upstream for NoReaders {
    async fn confirm(&self) -> Result<()> {
        Err(Error::Closed)
    }
}

struct LogWorker {
    sender: mpsc::UnboundedSender<Bytes>,
    received: BoxStream<'static, Bytes>,
    context: ConnectorContext,
    log: Box<dyn Log>,
    replica: ReplicaTimeline,
    /// In the order of the log's subscriptions.
    keys: Vec<Key>,
    histories: Vec<bool>,
    generations: BTreeMap<Key, Generation>,
    open: OpenTransaction,
    /// The next step, once a transaction has ended, with the events that it lacks so far and their size.
    step: Option<Step>,
    events: Transactions,
    rows: usize,
    bytes: usize,
    /// Whether the step may take no further transaction.
    is_full: bool,
}

fn leader_only(what: &str) -> Error {
    Error::Invalid(format!("the log has {what}"))
}

pub(super) fn not_encoded(error: &serde_json::Error) -> Error {
    Error::Internal(error.to_string())
}

/// Reads a log for the leader, until that must take over.
pub(crate) fn serve(
    conversation: Conversation,
    context: ConnectorContext,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (sender, clock) = (conversation.sender.clone(), Arc::clone(&context.clock));
        let beat = async move {
            while sender.send(Bytes::new()).is_ok() {
                clock.sleep(HEARTBEAT).await;
            }
        };
        tokio::select! {
            biased;
            Err(error) = on_new_thread(follow(conversation, context).boxed()) => {
                tracing::info!(%error, "this worker returns the log of a source to the leader");
            }
            () = beat => {}
        }
    })
}

async fn follow(conversation: Conversation, context: ConnectorContext) -> Result<()> {
    let Conversation { sender, mut received } = conversation;
    let start = received.next().await.ok_or(Error::Closed)?;
    let Start { source, position, tables, histories } =
        serde_json::from_slice(&start).map_err(|error| not_encoded(&error))?;
    let update = Update::decode(&received.next().await.ok_or(Error::Closed)?)?;
    let keys: Vec<_> = tables.iter().map(|(key, _)| *key).collect();
    let generations = tables.into_iter().map(|(key, table)| Ok((key, table.received()?)));
    let generations: BTreeMap<_, _> = generations.collect::<Result<_>>()?;
    let subscriptions = keys.iter().map(|key| generations[key].subscription().clone()).collect();
    let upstream = upstream_of(&source, &context)?;
    let kept = histories.clone();
    let log = upstream.follow(&position, subscriptions, Arc::new(move |table| kept[table])).await?;
    let stopped = CancellationToken::new();
    let _stops = stopped.clone().drop_guard();
    let (files, _) = context.storage.resolve("sdfs:///")?;
    let mut worker = LogWorker {
        replica: ReplicaTimeline::new(update, &files, &context, Arc::new(NoReaders), &stopped),
        sender,
        received,
        context,
        log,
        keys,
        histories,
        generations,
        open: OpenTransaction::default(),
        step: None,
        events: Transactions::default(),
        rows: 0,
        bytes: 0,
        is_full: false,
    };
    loop {
        worker.advance().await?;
    }
}

impl LogWorker {
    /// Takes one event. If none is ready, it first sends the transactions that have ended.
    async fn advance(&mut self) -> Result<()> {
        let has_room = !self.is_full
            && self.rows < COMMIT_ROWS
            && self.bytes + self.open.bytes <= held_bytes_max();
        let event = if let Some(event) = has_room.then(|| self.log.next().now_or_never()).flatten()
        {
            event?
        } else {
            Box::pin(self.commit()).await?;
            self.await_event().await?
        };
        self.take(event)?;
        if self.open.should_spill() {
            Box::pin(self.commit()).await?;
            let timeline = &self.replica.timeline;
            Box::pin(self.open.spill(&mut self.generations, timeline, &self.context)).await?;
        }
        Ok(())
    }

    async fn await_event(&mut self) -> Result<LogEvent> {
        while self.log.obstacle().is_none() {
            tokio::select! {
                biased;
                event = self.log.next() => return event,
                _ = self.received.next() => return Err(Error::Closed),
                () = self.context.clock.sleep(HEARTBEAT) => {}
            }
        }
        Err(leader_only("an obstacle"))
    }

    fn key(&self, table: usize) -> Result<Key> {
        self.keys.get(table).copied().ok_or_else(|| leader_only("an unknown table"))
    }

    fn take(&mut self, event: LogEvent) -> Result<()> {
        match event {
            LogEvent::Changes(table, changes) => {
                let key = self.key(table)?;
                let changes = self.generations[&key].admit(changes)?;
                if !changes.misfits.is_empty() {
                    return Err(leader_only("a value that does not fit"));
                }
                self.rows += changes.rows.num_rows();
                self.open.push(key, TableEvent::Changes(changes));
            }
            LogEvent::Truncation(table, id) => {
                self.open.push(self.key(table)?, TableEvent::Truncation(id));
            }
            LogEvent::End { position, states } => {
                let mut step = self.step.take().unwrap_or_default();
                step.position = position;
                step.complete_until = self.log.complete_until();
                for (table, state) in states {
                    step.states.push((self.key(table)?, state));
                }
                self.step = Some(step);
                self.end_transaction();
            }
            LogEvent::Cascade(..) => return Err(leader_only("the action of a foreign key")),
            LogEvent::Revised(..) => return Err(leader_only("a new definition of a table")),
        }
        Ok(())
    }

    fn end_transaction(&mut self) {
        let OpenTransaction { events, spilled, bytes, .. } = std::mem::take(&mut self.open);
        self.bytes += bytes;
        for (key, event) in events {
            self.events.last.entry(key).or_default().push(event);
        }
        let has_spilled = !spilled.is_empty();
        for (key, parts) in spilled {
            self.generations.entry(key).and_modify(|table| table.add_spilled(parts));
        }
        let mut tables = self.keys.iter().zip(&self.histories);
        let is_apart = tables.any(|(key, is_kept)| *is_kept && self.events.last.contains_key(key));
        self.is_full = has_spilled || is_apart && !self.events.end_step();
    }

    /// Sends the transactions that have ended, and waits until the replica has them.
    async fn commit(&mut self) -> Result<()> {
        self.rows = 0;
        self.bytes = 0;
        self.is_full = false;
        let Some(mut step) = self.step.take() else { return Ok(()) };
        let timeline = &self.replica.timeline;
        for writes in self.events.take_steps(&mut self.generations, timeline, &self.context).await?
        {
            let writes = writes.into_iter();
            step.apart.push(writes.map(|it| (it.relation.url().to_owned(), it.parts)).collect());
        }
        for (key, table) in &mut self.generations {
            let events = self.events.last.remove(key).unwrap_or_default();
            let storage = (&self.replica.timeline, &self.context);
            let write = table.advance(events, |_| true, storage).await?;
            if table.is_stopped() {
                return Err(leader_only("a change that stops a table"));
            }
            step.parts.extend(write.map(|write| (*key, write.parts)));
        }
        step.released = self.replica.take_released();
        let step = serde_json::to_vec(&step).map_err(|error| not_encoded(&error))?;
        self.sender.send(step.into()).map_err(|_| Error::Closed)?;
        let stored = self.received.next().await.ok_or(Error::Closed)?;
        self.log.confirm(&String::from_utf8_lossy(&stored));
        self.replica.apply(Update::decode(&self.received.next().await.ok_or(Error::Closed)?)?);
        self.replica.maintain().await
    }
}
