//! Reads relations at a timestamp that they have in common.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_builtin::http::log_definition;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{Part, Reply, Request, Snapshot, TimelineClient};
use tokio::sync::{OwnedMutexGuard, oneshot};

use crate::files::{busy, dropped};
use crate::log::superseded;
use crate::schedule::{Common, DemandId};
use crate::state::State;
use crate::state::relation::Relation;
use crate::timeline::Timeline;

/// How long a request for the new rows of an `http` table waits for one.
const TAIL_TIMEOUT: Duration = Duration::from_secs(5);
/// Its reply takes no further change once it has this many bytes of rows.
const TAIL_BYTES: u64 = 4 << 20;

/// The rows that a statement reads.
#[derive(Debug, Clone, Default)]
pub struct Moment {
    /// The session's later reads must not be before this timestamp.
    pub floor: Timestamp,
    /// The relations, by their URLs.
    pub snapshots: BTreeMap<String, Snapshot>,
    /// The views that did not reach the timestamp. If there are any, each relation has its newest
    /// rows, and they may disagree.
    pub behind: Vec<Behind>,
}

/// A view that a statement has not waited for any longer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Behind {
    /// Its URL.
    pub url: String,
    /// Whether it or one of its inputs is down. Otherwise the time has run out.
    pub is_blocked: bool,
}

/// Ends a demand when its reader stops waiting.
struct Waiting<'a>(&'a Timeline, DemandId);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut shared = self.0.shared();
        shared.state.schedule.cancel(self.1);
        shared.readers.remove(&self.1);
    }
}

impl Timeline {
    /// Returns the rows of relations at their newest common timestamp from `floor` on. If there is none,
    /// it asks for a tick and waits for at most `timeout`.
    ///
    /// # Errors
    /// `Invalid` if `floor` is in the future or a relation has been dropped; `Storage`.
    #[boxed]
    pub async fn read(
        self: &Arc<Self>,
        relations: &[Arc<Definition>],
        floor: Timestamp,
        timeout: Duration,
    ) -> Result<Moment> {
        let mut handles = Vec::with_capacity(relations.len());
        for relation in relations {
            handles.push(self.load(relation).await?);
        }
        if floor > self.shared().state.schedule.issued() {
            // A later leader may have issued it.
            self.confirmed_now().await?;
        }
        let urls: Vec<String> = handles.iter().map(|handle| handle.url.clone()).collect();
        let (reply, answer) = oneshot::channel();
        let demand = {
            let mut shared = self.shared();
            let state = &mut shared.state;
            if self.stopped.is_cancelled() {
                return Err(superseded());
            }
            if floor > state.schedule.issued() {
                return Err(Error::Invalid(format!("no write has had the timestamp {floor} yet")));
            }
            let (ids, floor) = state.readable(&urls, floor).map_err(dropped)?;
            if let Some(common) = state.schedule.common(&ids, floor) {
                return moment(state, &urls, Some(common));
            }
            let (demand, urls) = (state.schedule.demand(ids, floor), urls.clone());
            let answer =
                move |state: &State, common| drop(reply.send(moment(state, &urls, common)));
            shared.readers.insert(demand, Box::new(answer));
            demand
        };
        let _waiting = self.change(|_| Waiting(self, demand));
        tokio::select! {
            biased;
            answer = answer => answer.unwrap_or_else(|_| Err(superseded())),
            () = self.stopped.cancelled() => Err(superseded()),
            () = self.context.clock.sleep(timeout) => moment(&self.shared().state, &urls, None),
        }
    }

    /// Like [`read`](Self::read), and writes the changes of each snapshot to its files. A job can then
    /// read these, which stay for their grace period.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    #[boxed]
    pub async fn read_files(
        self: &Arc<Self>,
        relations: &[Arc<Definition>],
        floor: Timestamp,
        timeout: Duration,
    ) -> Result<Moment> {
        self.hold_files(relations, floor, timeout).await.map(|(moment, _)| moment)
    }

    /// Like [`read_files`](Self::read_files). No later change is written to the files, merged or
    /// dropped until the second result is dropped.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    #[boxed]
    pub async fn hold_files(
        self: &Arc<Self>,
        relations: &[Arc<Definition>],
        floor: Timestamp,
        timeout: Duration,
    ) -> Result<(Moment, Vec<OwnedMutexGuard<()>>)> {
        let mut handles = BTreeMap::new();
        for relation in relations.iter().filter(|relation| !relation.is_log) {
            // This absorbs any foreign commit, and leaves little to write under the locks.
            Box::pin(self.flush(relation)).await?;
            handles.insert(relation.url(), self.load(relation).await?);
        }
        // Nobody else may write later changes to the files.
        let mut guards = Vec::with_capacity(handles.len());
        for handle in handles.values() {
            guards.push(Arc::clone(&handle.files).lock_owned().await);
        }
        let floor = floor.max(self.now());
        let mut moment = self.read(relations, floor, timeout).await?;
        for (url, snapshot) in moment.snapshots.iter_mut().filter(|(_, it)| !it.relation.is_log) {
            if !self.store(url, snapshot.changed).await? {
                return Err(busy(url));
            }
            let files = self.with(url, |relation| relation.files().cloned())?;
            (snapshot.files, snapshot.changes) = (files.ok_or_else(|| busy(url))?, Vec::new());
        }
        Ok((moment, guards))
    }

    /// Returns a timestamp that no write is later than, whichever leader has acknowledged it.
    ///
    /// # Errors
    /// If this master no longer leads.
    #[boxed]
    pub async fn confirmed_now(&self) -> Result<Timestamp> {
        if let Some(upstream) = &self.upstream {
            return upstream.confirm().await.map(|()| self.now());
        }
        // If that record is this leader's own, it is committed after this call began.
        let next_record = self.shared().state.next_record();
        if self.log.is_fenced(next_record, self.term).await? {
            self.stopped.cancel();
        }
        if self.stopped.is_cancelled() { Err(superseded()) } else { Ok(self.now()) }
    }

    /// Checks that no later leader has a change at or before an issued timestamp. A master that has been replaced
    /// issues ticks until it learns of that.
    ///
    /// # Errors
    /// If this master no longer leads.
    #[doc(hidden)]
    #[boxed]
    pub async fn confirm(&self, at: Timestamp) -> Result<()> {
        let known = {
            let shared = self.shared();
            shared.confirmed.max(shared.state.recorded())
        };
        if at > known { self.confirm_now().await } else { Ok(()) }
    }

    /// Like [`confirm`](Self::confirm), for the present. It always asks whether this master still leads.
    ///
    /// # Errors
    /// If this master no longer leads.
    #[boxed]
    pub async fn confirm_now(&self) -> Result<()> {
        let issued = self.now();
        self.confirmed_now().await?;
        let mut shared = self.shared();
        shared.confirmed = shared.confirmed.max(issued);
        Ok(())
    }

    /// Answers the source of a job.
    ///
    /// # Errors
    /// `External` if the job must restart from its last checkpoint.
    #[boxed]
    pub async fn answer(self: &Arc<Self>, request: Request) -> Result<Reply> {
        let url = match &request {
            Request::Follow { after, name } => return Box::pin(self.advance(after, name)).await,
            Request::Flush { url } => return Box::pin(self.flush_versions(url)).await,
            Request::Snapshot { url, .. }
            | Request::Changes { url, .. }
            | Request::Tail { url, .. } => url,
        };
        if let Request::Tail { next_row, until: None, .. } = request {
            self.await_row(url, next_row).await?;
        }
        let relation = self.current(url).ok_or_else(|| dropped(url))?;
        self.load(&relation).await?;
        if let Request::Changes { after, .. } = &request
            && let Some(read) = self.read_at(url, *after).filter(|it| it.url() != relation.url())
        {
            self.load(&read).await?;
        }
        let mut reply =
            pinned_reply(&mut self.shared().state, &request).ok_or_else(|| Error::External {
                message: format!("the leader no longer has the changes of '{}'", relation.name),
                is_transient: true,
            })?;
        if let Reply::Changes { parts, .. } = &mut reply {
            *parts = Part::coalesce(std::mem::take(parts));
        }
        Ok(reply)
    }

    /// Writes the changes of a relation to its files, and replies with the timestamp of the last.
    async fn flush_versions(self: &Arc<Self>, url: &str) -> Result<Reply> {
        let relation = self.current(url).ok_or_else(|| dropped(url))?;
        let handle = self.load(&relation).await?;
        let (changed, has_unstored) =
            self.with(&handle.url, |it| (it.stored.changed, it.unstored().next().is_some()))?;
        // A statement that holds the files may be waiting for this tick.
        if has_unstored {
            self.flush(&relation).await?;
        }
        Ok(Reply::Changes { parts: Vec::new(), changed })
    }

    /// Registers an `http` table. If its next row will have this offset, it waits some time for that.
    async fn await_row(self: &Arc<Self>, url: &str, offset: u64) -> Result<()> {
        let log = Arc::new(log_definition(url, url));
        let mut changed = self.load(&log).await?.changed.subscribe();
        let end_row = self.with(url, |relation| relation.stored.rows)?;
        if offset == end_row {
            tokio::select! {
                _ = changed.changed() => {}
                () = self.context.clock.sleep(TAIL_TIMEOUT) => {}
                () = self.stopped.cancelled() => {}
            }
            // If it has been dropped meanwhile, its reader learns that from its files.
            self.load(&log).await?;
        } else if offset > end_row && offset != u64::MAX {
            // The reader may have its rows from a later leader.
            self.confirmed_now().await?;
        }
        if self.stopped.is_cancelled() { Err(superseded()) } else { Ok(()) }
    }
}

/// A client in the leader's own process.
#[derive(Debug)]
pub(crate) struct LocalClient(pub(crate) Arc<Timeline>);

#[boxed]
#[async_trait]
impl TimelineClient for LocalClient {
    async fn call(&self, request: Request) -> Result<Reply> {
        self.0.answer(request).await
    }
}

impl Timeline {
    /// Returns a client for the sources that run in this process.
    pub fn client(self: &Arc<Self>) -> Arc<dyn TimelineClient> {
        Arc::new(LocalClient(Arc::clone(self)))
    }
}

/// Like [`reply`], but repeats the first snapshot of each tick.
fn pinned_reply(state: &mut State, request: &Request) -> Option<Reply> {
    let (url, at, snapshot) = match (request, reply(state, request)?) {
        (Request::Snapshot { url, at }, Reply::Snapshot(snapshot)) => (url, at, snapshot),
        (_, other) => return Some(other),
    };
    let ticks = state.schedule.ticks_of_readers(state.current(url)?.id);
    let url = state.read_at(url, *at)?.handle.url.clone();
    let pinned = &mut state.relations.get_mut(&url)?.pinned;
    pinned.retain(|tick, _| ticks.contains(tick));
    Some(Reply::Snapshot(pinned.entry(*at).or_insert(snapshot).clone()))
}

/// Returns `None` if the relation is not exact at the tick, or lacks changes that the reader needs.
pub(crate) fn reply(state: &State, request: &Request) -> Option<Reply> {
    let exact = |url: &str, at: Timestamp| {
        let relation = state.read_at(url, at)?;
        // A switch removes the spans of the successor, also that of a running tick.
        let is_running = || {
            at < relation.stored.since()
                && state.schedule.ticks_of_readers(relation.id).contains(&at)
        };
        (state.schedule.span(relation.id, at).is_some() || is_running()).then_some(relation)
    };
    // A relation keeps no span for a cut, but each change and the switch make it exact.
    let cut = |url: &str, at: Timestamp| {
        let relation = state.read_at(url, at)?;
        let has_changed = relation.stored.between(at.previous(), at).next().is_some();
        (has_changed || at == relation.stored.switched()).then_some(relation)
    };
    // The position of a reader tells which of the relations that replace each other it has read.
    let position = |relation: &Relation, changed: Timestamp, at| {
        Some(relation.stored.since()).filter(|since| *since <= at).unwrap_or_default().max(changed)
    };
    let rows = |relation: &Relation, at| {
        let snapshot = relation.snapshot(at)?;
        Some(Snapshot { changed: position(relation, snapshot.changed, at), ..snapshot })
    };
    Some(match request {
        Request::Snapshot { url, at } => Reply::Snapshot(rows(exact(url, *at)?, *at)?),
        Request::Changes { url, after, until } => {
            let new = exact(url, *until).or_else(|| cut(url, *until))?;
            let old = state.read_at(url, *after)?;
            if !old.stored.can_follow(*after) || after > until {
                return None;
            }
            let changes = || old.stored.between(*after, *until);
            let parts = changes().flat_map(|change| change.parts.iter().cloned()).collect();
            if old.id == new.id {
                let changed = changes().last().map_or(*after, |it| it.at);
                Reply::Changes { parts, changed: position(new, changed, *until) }
            } else {
                let before = old.snapshot(Timestamp::MAX)?;
                Reply::Replaced { parts, before, after: rows(new, *until)? }
            }
        }
        Request::Tail { url, next_row, until } => {
            let relation = until.map_or_else(|| state.relations.get(url), |at| exact(url, at))?;
            let end_row = relation.end_row(until.unwrap_or(Timestamp::MAX));
            let changes = &relation.stored.changes;
            let start = changes.partition_point(|change| change.first_row <= *next_row);
            let later = changes.range(start.saturating_sub(1)..);
            let mut bytes = 0;
            let later = later.take_while(|change| {
                let has_room = bytes < TAIL_BYTES;
                bytes += change.parts.iter().map(Part::bytes).sum::<u64>();
                has_room && change.first_row < end_row && *next_row < end_row
            });
            Reply::Tail { changes: later.cloned().collect(), end_row }
        }
        Request::Follow { .. } | Request::Flush { .. } => return None,
    })
}

/// Returns the relations at a common timestamp, or else with their newest rows.
pub(crate) fn moment(state: &State, urls: &[String], common: Option<Common>) -> Result<Moment> {
    let (schedule, mut moment) = (&state.schedule, Moment::default());
    let at = common.map_or(Timestamp::MAX, |common| common.at);
    for url in urls {
        let relation = state.relations.get(url).ok_or_else(|| dropped(url))?;
        let snapshot = relation.snapshot(at).ok_or_else(|| dropped(url))?;
        relation.shown.set(relation.shown.get().max(snapshot.changed));
        moment.floor = moment.floor.max(common.map_or(snapshot.changed, |common| common.from));
        moment.snapshots.insert(url.clone(), snapshot);
        if common.is_none() && !schedule.is_open(relation.id) {
            let is_blocked = schedule.is_blocked(&[relation.id]);
            moment.behind.push(Behind { url: url.clone(), is_blocked });
        }
    }
    Ok(moment)
}
