//! The task of one shared source. It follows the log, and commits all its tables at once.

mod events;

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::format::Format;
use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_catalog::SharedSource;
use rainstorm_core::connector::LeaseStore;
use rainstorm_core::connector::upstream::{HasHistory, Upstream};
use rainstorm_core::{Error, ErrorKind, JobId, Result};
use rainstorm_pipelines::source::{ConnectionEvent, Key};
use rainstorm_timeline::{Definition, MirrorWrite, Timeline};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use super::open::OpenTransaction;
use super::ranges::Copied;
use super::remote_log::{Next, Reader, RemoteLog, Traffic};
use super::removal::{holder, remove};
use super::status::{Source, Status};
use super::tables::Tables;
use super::transactions::Transactions;
use crate::inference::upstream_of;
use crate::script::pipelines::Pipelines;

const FORMAT: Format = Format::new("source position", 1);
/// How often a position without changes is stored, so that the database can discard its log.
const IDLE_INTERVAL: Duration = Duration::from_secs(5);
/// How often the status is published and replaced generations are looked at.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
const DETACHED: &str = "the restore of a backup has stopped it, because the original cluster may still \
    use its replication slot; ALTER SOURCE … SET with any of its options resumes it";

/// What the timeline stores about a source.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Position {
    version: u32,
    /// The [`SharedSource::restarts`] with which it began.
    restarts: u64,
    log: String,
}

/// Mirrors a source until it has been dropped, and then removes what it has stored.
pub(super) async fn run(pipelines: Arc<Pipelines>, source: Arc<Source>) {
    let mut changes = pipelines.planner.catalog.changes();
    loop {
        let mut definition = None;
        let error = match Box::pin(attempt(&pipelines, &source, &mut definition)).await {
            Ok(true) => break,
            Ok(false) => continue,
            Err(error) => error,
        };
        let cause = [vec![error.to_string()], error.causes()].concat().join(": ");
        let event = match error.kind() {
            ErrorKind::Retry | ErrorKind::Unavailable => ConnectionEvent::Interrupted(cause),
            _ => ConnectionEvent::Failed(cause),
        };
        source.status.send_modify(|status| {
            status.definition = definition;
            if status.connection.handle(event) {
                tracing::warn!(source = source.id, %error, "a source cannot read its database; retrying");
            }
        });
        let pause = source.status.borrow().connection.pause();
        tokio::select! {
            () = pipelines.node.clock.sleep(pause) => {}
            _ = changes.changed() => {}
        }
    }
    lock(&pipelines.sources.0).remove(&source.id);
    source.removed.cancel();
}

/// Mirrors a source from what the timeline has, while its options stay the same. Returns whether it is gone.
async fn attempt(
    pipelines: &Arc<Pipelines>,
    source: &Arc<Source>,
    definition: &mut Option<SharedSource>,
) -> Result<bool> {
    let mut changes = pipelines.planner.catalog.changes();
    let (timeline, snapshot) =
        (pipelines.timeline().await?, pipelines.planner.catalog.snapshot().await?);
    let Some(own) = snapshot.catalog.source_with_id(&source.id) else {
        if snapshot.has_dropped(&source.id) {
            remove(pipelines, &timeline, &source.id).await?;
        }
        return Ok(true);
    };
    let record = definition.insert(own.record.clone()).clone();
    if record.is_detached {
        return Err(Error::Invalid(DETACHED.to_owned()));
    }
    let (upstream, relation) = (
        upstream_of(&record, &pipelines.node.connectors)?,
        own.position().ok_or_else(|| unreadable(own))?,
    );
    let tables = Tables::load(pipelines, &timeline, &upstream, (source, &snapshot.catalog))?;
    *lock(&source.upstream) = Some(Arc::clone(&upstream));
    let (position, stored_at) = (String::new(), pipelines.node.clock.instant());
    let (source, pipelines) = (Arc::clone(source), Arc::clone(pipelines));
    let (events, copies, open) = Default::default();
    let mut mirror = Mirror {
        traffic: Traffic::new(&pipelines.node.connectors),
        pipelines,
        source,
        timeline,
        upstream,
        relation,
        tables,
        record: record.clone(),
        position,
        stored: String::new(),
        stored_at,
        events,
        resolved: Vec::new(),
        open,
        copies,
        is_connected: false,
    };
    let planner = Arc::clone(&mirror.pipelines.planner);
    // A call to the database may wait for long, and must not outlast the options that it was made with.
    let is_altered = async {
        loop {
            let _ = changes.changed().await;
            let Ok(snapshot) = planner.catalog.snapshot().await else { continue };
            let now = snapshot.catalog.source_with_id(&record.id).map(|now| now.record.clone());
            if now.is_none_or(|now| {
                (now.options, now.restarts) != (record.options.clone(), record.restarts)
            }) {
                return;
            }
        }
    };
    let ended = tokio::select! {
        failed = Box::pin(mirror.follow()) => failed,
        () = is_altered => Ok(()),
    };
    // The next attempt must see a commit that this one has stopped waiting for.
    mirror.timeline.write_mirror(Vec::new()).await?;
    ended.map(|()| false)
}

fn unreadable(source: &rainstorm_catalog::SourceDefinition) -> Error {
    Error::Invalid(format!(
        "the definition of '{}' is damaged or belongs to a newer release",
        source.name()
    ))
}

struct Mirror {
    pipelines: Arc<Pipelines>,
    source: Arc<Source>,
    timeline: Arc<Timeline>,
    upstream: Arc<dyn Upstream>,
    /// The relation that has its position.
    relation: Arc<Definition>,
    record: SharedSource,
    tables: Tables,
    /// The position after `events`, and the one that the timeline has, since when.
    position: String,
    stored: String,
    stored_at: Instant,
    /// The events of whole transactions that are not committed yet, and those of the next transaction.
    events: Transactions,
    open: OpenTransaction,
    /// The writes of the transactions that a worker has kept apart.
    resolved: Vec<Vec<MirrorWrite>>,
    copies: JoinSet<(Key, Result<Copied>)>,
    traffic: Traffic,
    /// Whether the log has had an end. A log that is not the source's may fail only after it is opened.
    is_connected: bool,
}

impl Mirror {
    /// Follows the log until an error.
    async fn follow(&mut self) -> Result<()> {
        self.report(None);
        self.begin().await?;
        loop {
            self.tables.reconcile().await?;
            // The catalog must have the new columns of a table before the table gets rows with them.
            if self.commit().await? {
                continue;
            }
            let (keys, subscriptions) = self.tables.followed();
            let log = self
                .upstream
                .follow(&self.position, subscriptions, self.has_history(&keys))
                .await?;
            Box::pin(self.read(Reader::Own(log), &keys)).await?;
            self.open = OpenTransaction::default();
        }
    }

    /// Lets the log ask about these generations, since a history can be set while it is read.
    fn has_history(&self, keys: &[Key]) -> HasHistory {
        let url = |key| self.tables.generations[key].relation.url().to_owned();
        let (urls, timeline) =
            (keys.iter().map(url).collect::<Vec<_>>(), Arc::clone(&self.timeline));
        Arc::new(move |index| timeline.has_history(&urls[index]))
    }

    /// Finds the position in the log. A new source, or one that is told to, begins at its end.
    async fn begin(&mut self) -> Result<()> {
        let stored = self.timeline.checkpoint(self.relation.url());
        let stored = stored.map(|it| FORMAT.decode::<Position>(it.manifest.as_bytes()));
        let stored = stored.transpose().map_err(|error| Error::restore("a source", error))?;
        let (context, name) = (&self.pipelines.node.connectors, holder(&self.source.id));
        if stored.as_ref().is_some_and(|stored| stored.restarts != self.record.restarts) {
            self.pipelines.runner.release_leases(&name).await?;
        }
        // It has the present address and password, also if the slot exists.
        let leases = Vec::from_iter(
            self.upstream.lease().await?.map(|it| (self.record.connector.clone(), it)),
        );
        if !leases.is_empty() {
            LeaseStore::open(context)?.hold(&name, &JobId::new(&name), &leases).await?;
        }
        if let Some(stored) = stored.filter(|stored| stored.restarts == self.record.restarts) {
            (self.position, self.stored) = (stored.log.clone(), stored.log);
        } else {
            self.report(Some(ConnectionEvent::PositionRequested));
            self.position = self.upstream.begin().await?;
            self.tables.stop_all("its source has begun again");
            self.stored_at = Instant::MIN;
            self.commit().await?;
        }
        self.source.status.send_modify(|status| status.has_begun = true);
        Ok(())
    }

    /// Reads the log for these generations, until it has to be opened for others.
    async fn read(&mut self, mut log: Reader, keys: &[Key]) -> Result<()> {
        let clock = Arc::clone(&self.pipelines.node.clock);
        let (mut changes, mut next_report) =
            (self.pipelines.planner.catalog.changes(), Instant::MIN);
        changes.mark_changed();
        loop {
            self.tables.request_copies(&self.position, &self.record, &mut self.copies);
            let (mut is_due, was_connected) = (false, self.is_connected);
            tokio::select! {
                next = log.next() => match (next?, &mut log) {
                    (Next::Event(event), Reader::Own(log)) => {
                        match Box::pin(self.handle(event, log.as_mut(), keys)).await? {
                            Some(has_news) => is_due = has_news,
                            None => return Ok(()),
                        }
                    }
                    (Next::Step(step), _) => self.take_step(step)?,
                    _ => {
                        self.traffic.pause(clock.instant());
                        return Ok(());
                    }
                },
                Some(done) = self.copies.join_next_with_id() => match done {
                    Ok((task, (key, copied))) => self.tables.receive(key, task, copied),
                    Err(error) if error.is_cancelled() => {}
                    Err(error) => return Err(Error::Internal(error.to_string())),
                },
                () = self.tables.subscribed() => is_due = true,
                _ = changes.changed() => is_due = true,
                () = self.source.wake.notified() => is_due = true,
                () = clock.sleep_until(next_report) => is_due = self.tables.is_waiting(),
            }
            is_due |= self.commit().await?;
            log.confirm(&self.stored)?;
            let has_passed = |end: &str| self.upstream.has_passed(&self.position, end);
            let flushes: Vec<_> = lock(&self.source.flushes)
                .extract_if(.., |(end, reply)| reply.is_closed() || has_passed(end))
                .collect();
            is_due |= !flushes.is_empty();
            let is_outdated = is_due && self.tables.reconcile().await?;
            if is_due || self.is_connected != was_connected || clock.instant() >= next_report {
                let interrupted = log.obstacle().map(ConnectionEvent::Interrupted);
                self.report(interrupted.or(self.is_connected.then_some(ConnectionEvent::LogRead)));
                next_report = clock.instant() + REPORT_INTERVAL;
            }
            for (_, reply) in flushes {
                drop(reply.send(self.tables.followed().1));
            }
            if is_outdated || self.tables.followed_keys().ne(keys.iter().copied()) {
                return Ok(());
            }
            if self.traffic.take_is_busy() {
                let generations = &self.tables.generations;
                let remote = RemoteLog::open(
                    &self.record,
                    &self.position,
                    generations,
                    &self.timeline,
                    &clock,
                );
                if let Some(remote) = Box::pin(remote).await? {
                    // The worker reads the open transaction again.
                    self.open = OpenTransaction::default();
                    log = Reader::Remote(Box::new(remote));
                }
            }
        }
    }

    /// Commits the whole transactions and the copied ranges. Returns whether the state of a table has changed.
    async fn commit(&mut self) -> Result<bool> {
        let has_news = self.write().await?;
        self.record_misfits(true).await?;
        Ok(has_news)
    }

    /// Records new misfits, and has the source warn of them although its status is the same.
    async fn record_misfits(&mut self, are_committed: bool) -> Result<()> {
        if self.tables.serving.record_misfits(&self.tables.generations, are_committed).await? {
            self.source.status.send_modify(|_| {});
        }
        Ok(())
    }

    async fn write(&mut self) -> Result<bool> {
        let (mut writes, now) = (Vec::new(), self.pipelines.node.clock.instant());
        let generations = &mut self.tables.generations;
        let mut steps = self
            .events
            .take_steps(generations, &self.timeline, &self.pipelines.node.connectors)
            .await?;
        steps.append(&mut self.resolved);
        let mut has_news = steps.iter().flatten().any(|write| write.ends);
        for (key, generation) in &mut self.tables.generations {
            let (events, was_consistent) =
                (self.events.last.remove(key).unwrap_or_default(), generation.is_consistent());
            let has_passed = |end: &str| self.upstream.has_passed(&self.position, end);
            let write = generation
                .advance(events, has_passed, (&self.timeline, &self.pipelines.node.connectors))
                .await?;
            has_news |= write.is_some()
                && (generation.is_stopped() || generation.is_consistent() != was_consistent);
            writes.extend(write);
        }
        self.events.last.clear();
        let is_due = self.position != self.stored && now >= self.stored_at + IDLE_INTERVAL;
        if writes.is_empty() && steps.is_empty() && !is_due {
            return Ok(false);
        }
        let position = Position {
            version: FORMAT.version(),
            restarts: self.record.restarts,
            log: self.position.clone(),
        };
        let (relation, state) =
            (Arc::clone(&self.relation), Some(serde_json::json!(position).to_string().into()));
        writes.push(MirrorWrite { relation, parts: Vec::new(), state, ends: false });
        steps.push(writes);
        self.record_misfits(false).await?;
        self.timeline.write_mirror_steps(steps).await?;
        (self.stored, self.stored_at) = (position.log, now);
        Ok(has_news)
    }

    /// Publishes the status. Without an event of the connection, an earlier fault stays.
    fn report(&self, event: Option<ConnectionEvent>) {
        self.source.status.send_if_modified(|status| {
            let mut next = Status { tables: self.tables.progress(), ..status.clone() };
            if let Some(event) = event {
                // The catalog may already have options that this connection was not made with.
                let is_own = |it: &&SharedSource| {
                    (&it.options, it.restarts) == (&self.record.options, self.record.restarts)
                };
                let definition = self.tables.definition().filter(is_own);
                next.definition = Some(definition.unwrap_or(&self.record).clone());
                next.connection.handle(event);
            }
            std::mem::replace(status, next.clone()) != next
        });
    }
}
