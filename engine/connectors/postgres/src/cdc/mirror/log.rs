//! Follows the log for the subscriptions of a source.
//!
//! A task reads the log, so the connection stays alive between the leader's calls. An ordinary commit
//! is passed on without any query. A table is checked if the log describes or truncates it, or if its
//! digest changes. The digests are read twice a second, on another connection.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use rainstorm_core::connector::upstream::{
    HasHistory, Log, LogEvent, Revision, Subscription, TransactionId,
};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;

use super::catalog::{Catalog, Digests};
use super::stored::{SourcePosition, State};
use super::table::Table;
use super::writers::POLL_INTERVAL;
use super::{Source, lock};
use crate::cdc::changes::incompatible;
use crate::cdc::cursor::{Change, Cursor, Tables};
use crate::cdc::fingerprint::await_visibility;
use crate::cdc::history::{Replay, Replayed};
use crate::cdc::log::{HEARTBEAT_INTERVAL, Heartbeat, Monitor};
use crate::cdc::pgoutput::{self, Begin, Relation};
use crate::cdc::position::Witness;
use crate::cdc::publication::SOURCE_PREFIX;
use crate::cdc::session::Feedback;
use crate::cdc::slot::{Slot, check_position, confirmed, start_command};
use crate::connection::replication::{Incoming, Lsn, Replication};
use crate::copy::BATCH_ROWS;
use crate::error::{of_client, transient};

/// How often a busy slot is looked at before that is an error. The server notices within a moment
/// that the previous log has been dropped.
const BUSY_ATTEMPTS: usize = 100;

const END_READER: &str = "SELECT pg_terminate_backend(a.pid) FROM pg_replication_slots s \
    JOIN pg_stat_activity a ON a.pid = s.active_pid WHERE s.slot_name::text = $1 \
    AND a.usename = current_user AND a.application_name = 'rainstorm'";

const MERGED_HISTORY: &str = "a table was truncated while its source was behind; the histories of \
    the source's tables get the transactions up to that truncation as one change";

type Events = Vec<LogEvent>;
/// A table with the index of its subscription, that subscription, and its own state.
type Member = ((usize, Subscription), State);

/// Checks the server and the slot, and starts to read.
pub(super) async fn follow(
    source: &Arc<Source>,
    mut position: SourcePosition,
    subscriptions: Vec<Subscription>,
    has_history: HasHistory,
) -> Result<Box<dyn Log>> {
    let (server, mut tables) = (&source.server, Vec::new());
    for (index, mut subscription) in subscriptions.into_iter().enumerate() {
        for state in State::decode(&subscription.state)?.into_members() {
            lock(&source.subscribed).insert((subscription.name.clone(), state.oid));
            tables.push(((index, subscription.clone()), state));
            // An heir may have columns of its own.
            subscription.ignores_new_columns = true;
        }
    }
    let (checks, watches, mut replication) = tokio::try_join!(
        Box::pin(Catalog::connect(server)),
        Box::pin(Catalog::connect(server)),
        Box::pin(Replication::connect(server))
    )?;
    check_position(&checks, &mut replication, &position).await?;
    await_free_slot(source, &checks, &position.slot).await?;
    let Witness { lsn, commit } = position.witness;
    let is_read = |(_, oid): (_, u32)| {
        tables.iter().any(|(_, state)| state.oid == oid && state.is_followed && state.from <= lsn)
    };
    // The table that the witness has changed may have been removed since.
    if !commit.is_none_or(is_read) {
        position.witness = Witness::none_before(Lsn(position.lsn));
    }
    let from = Lsn(position.witness.lsn);
    replication.command(&start_command(&position.slot, from, &[&source.publication.name])).await?;
    // Nobody else can advance the slot now.
    let confirmed = confirmed(&checks, &position).await?;
    let (feedback, (sender, received)) = (Arc::<Feedback>::default(), mpsc::channel(1));
    let session = Session {
        source: Arc::clone(source),
        feedback: Arc::clone(&feedback),
        replay: Replay { witness: position.witness, confirmed, end: Lsn(position.lsn) },
        position,
        checks,
        watches,
        has_history,
        sender,
    };
    let task = rainstorm_base::spawn(async move {
        if let Err(error) = Box::pin(session.run(replication, tables)).await {
            drop(session.sender.send(Err(error)).await);
        }
    });
    Ok(Box::new(SourceLog {
        source: Arc::clone(source),
        feedback,
        received,
        ready: VecDeque::new(),
        _task: AbortOnDropHandle::new(task),
    }))
}

/// Waits briefly for the previous reader of a slot. It ends a reader that stays, unless the user has named
/// the slot: that can only be a former leader, whose loss the server would notice after a minute.
async fn await_free_slot(source: &Source, catalog: &Catalog, slot: &str) -> Result<()> {
    for attempt in 0..BUSY_ATTEMPTS {
        if Slot::find(catalog, slot).await?.is_none_or(|slot| slot.user.is_none()) {
            break;
        }
        if attempt == BUSY_ATTEMPTS / 2 && slot.starts_with(SOURCE_PREFIX) {
            catalog.query(END_READER, &[&slot]).await.map_err(of_client)?;
        }
        source.server.context.clock.sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

struct SourceLog {
    source: Arc<Source>,
    feedback: Arc<Feedback>,
    received: mpsc::Receiver<Result<Events>>,
    ready: VecDeque<LogEvent>,
    _task: AbortOnDropHandle<()>,
}

#[async_trait]
impl Log for SourceLog {
    async fn next(&mut self) -> Result<LogEvent> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Ok(event);
            }
            let events = self.received.recv().await;
            self.ready = events.ok_or_else(|| transient("PostgreSQL's log was closed"))??.into();
        }
    }

    fn confirm(&mut self, position: &str) {
        if let Ok(position) = SourcePosition::decode(position) {
            self.feedback.committed.send_modify(|lsn| *lsn = Lsn(position.lsn).max(*lsn));
        }
    }

    fn obstacle(&self) -> Option<String> {
        self.feedback.obstacle.describe(&self.source.server)
    }

    fn complete_until(&self) -> Option<TimestampMs> {
        *self.feedback.complete_until.borrow()
    }
}

/// The task that reads the log.
struct Session {
    source: Arc<Source>,
    feedback: Arc<Feedback>,
    /// The position at which it began.
    position: SourcePosition,
    replay: Replay,
    /// The connection for the checks, for which the log waits.
    checks: Catalog,
    /// The connection for the heartbeats and the digests, for which it does not.
    watches: Catalog,
    has_history: HasHistory,
    sender: mpsc::Sender<Result<Events>>,
}

impl Session {
    /// Reads until a revision or an error.
    async fn run(&self, replication: Replication, tables: Vec<Member>) -> Result<()> {
        let Replication { mut incoming, outgoing } = replication;
        let mut followed = Followed::new(self, tables);
        let oids: Vec<_> = followed.indices.keys().copied().collect();
        let (digests, polled) =
            watch::channel(self.watches.digests(&oids, &self.source.publication).await?);
        let ((heartbeats, beats), is_verified) = (watch::channel(None), &AtomicBool::new(false));
        let monitor = Monitor {
            server: &self.source.server,
            connection: &self.watches,
            slot: self.position.slot.clone(),
            is_verified,
            feedback: &self.feedback,
            heartbeats,
        };
        let read = async {
            let transaction = self.replay.run(&mut incoming, &mut followed, &self.position).await?;
            is_verified.store(true, Ordering::Relaxed);
            let cursor = Cursor::new(self.replay.end, self.replay.witness, transaction);
            self.receive(incoming, followed, cursor, polled, beats).await
        };
        tokio::select! {
            ended = read => ended,
            Err(error) = monitor.run(outgoing) => Err(error),
            Err(error) = self.poll(&oids, &digests) => Err(error),
        }
    }

    /// Reads the digests again whenever a transaction has ended on the server.
    async fn poll(&self, oids: &[u32], digests: &watch::Sender<Digests>) -> Result<Infallible> {
        let statement = self.watches.prepare("SELECT txid_current_snapshot()::text").await;
        let (statement, mut known) = (statement.map_err(of_client)?, String::new());
        loop {
            self.source.server.context.clock.sleep(HEARTBEAT_INTERVAL).await;
            self.source.close_idle_connections();
            let snapshot = self.watches.query_one(&statement, &[]).await.map_err(of_client)?.get(0);
            if std::mem::replace(&mut known, snapshot) != known {
                let new = self.watches.digests(oids, &self.source.publication).await?;
                digests.send_if_modified(|old| std::mem::replace(old, new) != *old);
            }
        }
    }

    async fn receive(
        &self,
        mut incoming: Incoming,
        mut followed: Followed<'_>,
        mut cursor: Cursor,
        mut polled: watch::Receiver<Digests>,
        mut heartbeats: watch::Receiver<Option<Heartbeat>>,
    ) -> Result<()> {
        let (server, obstacle) = (&self.source.server, &self.feedback.obstacle);
        let (mut last_end, mut last_beat) = (None, None);
        let mut awaited = VecDeque::new();
        let (mut has_new_digests, mut is_past_end, mut has_warned) = (true, false, false);
        polled.mark_changed();
        while followed.revision.is_none() {
            // The server answers each heartbeat, so it is never silent for long.
            tokio::select! {
                biased;
                message = obstacle.watch(server, pgoutput::next(&mut incoming)) => {
                    message?.map_or(Ok(()), |message| cursor.apply(message, &mut followed))?;
                }
                _ = polled.changed() => has_new_digests = true,
            }
            if followed.revision.is_none() && !followed.events.is_empty() {
                self.send(std::mem::take(&mut followed.events)).await?;
                is_past_end = true;
            }
            if followed.revision.is_some() || cursor.transaction.is_some() {
                continue;
            }
            let is_in_history =
                std::mem::take(&mut followed.changed).into_iter().any(&*self.has_history);
            let is_due = is_past_end || is_in_history || cursor.unsent >= BATCH_ROWS;
            if !is_due && incoming.has_message()? {
                continue;
            }
            let beat = *heartbeats.borrow_and_update();
            let is_beat = std::mem::replace(&mut last_beat, beat) != beat;
            let digests =
                (std::mem::take(&mut has_new_digests) || is_beat).then(|| polled.borrow().clone());
            let check = self.check(&mut followed, cursor.end, digests.as_ref(), is_beat);
            obstacle.watch(server, check).await?;
            let has_doubt = followed.tables.iter().any(|table| table.guard.has_doubt());
            if has_doubt && is_in_history && !has_warned {
                tracing::warn!(slot = self.position.slot, "{MERGED_HISTORY}");
            }
            has_warned = has_doubt && (has_warned || is_in_history);
            awaited.extend(beat.filter(|_| is_beat));
            while let Some((_, time)) = awaited.pop_front_if(|(end, _)| *end <= cursor.end) {
                cursor.time = cursor.time.max(Some(time));
            }
            let has_news = is_beat || last_end != Some(cursor.end);
            if has_news && !has_doubt && followed.revision.is_none() {
                let (lsn, witness) = (cursor.end.0, cursor.witness);
                let position = SourcePosition { lsn, witness, ..self.position.clone() };
                self.feedback.complete_until.send_replace(cursor.time);
                self.send(followed.end(position.encode())?).await?;
                (last_end, is_past_end, cursor.unsent) = (Some(cursor.end), false, 0);
            }
        }
        self.send(Vec::from_iter(followed.revised().await?)).await
    }

    /// Checks the tables that the log or the `polled` digests call in question. At a heartbeat it
    /// also checks the next table in turn, since probes are most exact with a recent fingerprint.
    async fn check(
        &self,
        followed: &mut Followed<'_>,
        read: Lsn,
        polled: Option<&Digests>,
        is_beat: bool,
    ) -> Result<()> {
        followed.beats += usize::from(is_beat);
        let turn = followed.beats.checked_rem(followed.tables.len()).filter(|_| is_beat);
        let is_due = |(index, table): &(usize, &mut Table<'_>)| {
            let has_changed = |digests: &Digests| table.needs_check(digests.get(&table.state.oid));
            table.guard.is_due_at(read) || polled.is_some_and(has_changed) || turn == Some(*index)
        };
        let due: Vec<_> = followed.tables.iter_mut().enumerate().filter(is_due).collect();
        if due.is_empty() {
            return Ok(());
        }
        let unchecked: Vec<_> = due.iter().filter_map(|(_, it)| it.guard.unchecked()).collect();
        let is_visible = unchecked.is_empty()
            || await_visibility(&self.source.server, &self.checks, &unchecked).await?;
        let oids: Vec<_> = due.iter().map(|(_, table)| table.state.oid).collect();
        let digests = self.checks.digests(&oids, &self.source.publication).await?;
        for (index, table) in due {
            table.guard.end_wait(is_visible);
            if turn == Some(index) || table.needs_check(digests.get(&table.state.oid)) {
                let checked = Box::pin(table.check(read)).await;
                if let Some(revision) = checked.or_else(|error| of_error(error).map(Some))? {
                    followed.revision = Some((table.index, revision));
                    break;
                }
            }
        }
        Ok(())
    }

    async fn send(&self, events: Events) -> Result<()> {
        self.sender.send(Ok(events)).await.map_err(|_| Error::Cancelled)
    }
}

/// Converts an error about one table, unless it is transient.
fn of_error(error: Error) -> Result<Revision> {
    match error {
        Error::External { message, is_transient: false } => Ok(Revision::Incompatible(message)),
        other => Err(other),
    }
}

/// The subscriptions, and what the log has had for them.
struct Followed<'a> {
    tables: Vec<Table<'a>>,
    /// The indices in `tables`, by oid.
    indices: BTreeMap<u32, Vec<usize>>,
    /// The last transaction that had a change, with its id as a text.
    transaction: (u32, TransactionId),
    /// The subscriptions that the present transaction has changed.
    changed: BTreeSet<usize>,
    /// The events that do not wait for the next end.
    events: Events,
    revision: Option<(usize, Revision)>,
    /// The number of heartbeats so far.
    beats: usize,
}

impl<'a> Followed<'a> {
    fn new(session: &'a Session, subscriptions: Vec<Member>) -> Self {
        let (mut tables, mut indices) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (subscription, state) in subscriptions {
            indices.entry(state.oid).or_default().push(tables.len());
            let start = session.replay.end;
            tables.push(Table::new(&session.source, &session.checks, subscription, state, start));
        }
        for members in tables
            .chunk_by_mut(|one, other| one.index == other.index)
            .filter(|members| members.len() > 1)
        {
            for table in members {
                table.has_relatives = true;
            }
        }
        let (transaction, changed) = ((0, "0".into()), BTreeSet::new());
        Self { tables, indices, transaction, changed, events: Vec::new(), revision: None, beats: 0 }
    }

    fn id(&mut self, transaction: Begin) -> TransactionId {
        if self.transaction.0 != transaction.id {
            self.transaction = (transaction.id, transaction.id.to_string().into());
        }
        Arc::clone(&self.transaction.1)
    }

    /// Applies `action` to each subscription to a table that reads a transaction, and returns whether
    /// there is one. A permanent error becomes the revision.
    fn each(
        &mut self,
        oid: u32,
        transaction: Begin,
        action: impl Fn(&mut Table<'a>, &mut Events) -> Result<()>,
    ) -> Result<bool> {
        let mut is_read = false;
        for index in self.indices.get(&oid).into_iter().flatten() {
            let table = &mut self.tables[*index];
            if table.reads(transaction.lsn) && self.revision.is_none() {
                is_read = true;
                self.changed.insert(table.index);
                if let Err(error) = action(table, &mut self.events) {
                    self.revision = Some((table.index, of_error(error)?));
                }
            }
        }
        Ok(is_read)
    }

    /// Returns the last event, if there is a revision.
    async fn revised(mut self) -> Result<Option<LogEvent>> {
        let Some((index, mut revision)) = self.revision.take() else { return Ok(None) };
        if let Revision::Incompatible(_) = revision
            && let Some(table) =
                self.tables.iter().find(|table| table.index == index && !table.has_relatives)
        {
            let followed = Box::pin(table.follow_names(self.transaction.0)).await;
            revision = followed.or_else(|error| of_error(error).map(|_| None))?.unwrap_or(revision);
        }
        Ok(Some(LogEvent::Revised(index, revision)))
    }

    /// Returns the collected changes, and the end that follows them.
    fn end(&mut self, position: String) -> Result<Events> {
        let (mut events, mut states) = (Vec::new(), Vec::new());
        for members in self.tables.chunk_by_mut(|one, other| one.index == other.index) {
            let mut has_new_state = false;
            for table in &mut *members {
                flush(table, &mut events)?;
                has_new_state |= table.take_news();
            }
            if has_new_state {
                let heirs = members[1..].iter().map(|heir| heir.state.clone()).collect();
                states
                    .push((members[0].index, State { heirs, ..members[0].state.clone() }.encode()));
            }
        }
        events.push(LogEvent::End { position, states });
        Ok(events)
    }
}

fn flush(table: &mut Table<'_>, events: &mut Events) -> Result<()> {
    events.extend(table.rows.take()?.map(|changes| LogEvent::Changes(table.index, changes)));
    Ok(())
}

impl Replayed for Followed<'_> {
    fn has_read(&self, oid: u32, commit: Lsn) -> bool {
        self.indices.get(&oid).into_iter().flatten().any(|index| self.tables[*index].reads(commit))
    }

    fn describe_later(&mut self, relation: &Relation) {
        for index in self.indices.get(&relation.oid).into_iter().flatten() {
            self.tables[*index].pending = Some(relation.clone());
        }
    }
}

impl Tables for Followed<'_> {
    fn describe(&mut self, relation: &Relation, _: Begin) -> Result<()> {
        self.describe_later(relation);
        Ok(())
    }

    fn describe_partition(&mut self, root: u32, part: Relation, transaction: Begin) -> Result<()> {
        self.each(root, transaction, |table, _| {
            table.guard.describe_partition(root, part.clone())
        })?;
        // The server sends each change only once, for the root.
        if part.oid != root {
            self.each(part.oid, transaction, |table, _| {
                Err(incompatible(&table.state.name, "it has become a partition"))
            })?;
        }
        Ok(())
    }

    fn change(&mut self, oid: u32, change: Change<'_>, transaction: Begin) -> Result<bool> {
        let id = self.id(transaction);
        self.each(oid, transaction, |table, events| {
            table.change(change, transaction, &id)?;
            if table.rows.is_full() { flush(table, events) } else { Ok(()) }
        })
    }

    fn truncate(&mut self, oid: u32, transaction: Begin) -> Result<bool> {
        // A truncation that is skipped may still be later than the first fingerprint.
        for index in self.indices.get(&oid).into_iter().flatten() {
            self.tables[*index].guard.truncate(oid, transaction.id);
        }
        let id = self.id(transaction);
        self.each(oid, transaction, |table, events| {
            if table.has_relatives {
                return Err(incompatible(
                    &table.state.name,
                    "it has been truncated, and shares its rows by inheritance",
                ));
            }
            flush(table, events)?;
            events.push(LogEvent::Truncation(table.index, Arc::clone(&id)));
            Ok(())
        })
    }
}
