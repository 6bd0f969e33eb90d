//! The handle of the timeline, and the tasks that commit its records and issue its ticks.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use async_trait::async_trait;
use object_store::ObjectStore;
use rainstorm_base::sync::lock;
use rainstorm_base::threads::{cores, spawn_heavy};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use rainstorm_relation::Part;
use rainstorm_relation::index::Indexes;
use rainstorm_sdfs::{is_using_reserve, using_reserve};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::encoding::encode;
use crate::group::Group;
use crate::keyed::KeyedStore;
use crate::log::{Log, Refusal, superseded};
use crate::schedule::{Common, DemandId, Effect, Now, RelationId};
use crate::state::State;
use crate::state::record::{Entries, Entry, Record, VERSION_4};
use crate::state::summary::Summary;
use crate::view_check::ViewCheck;
use crate::written::RecentWrites;

/// A record takes no more writes once it has this many bytes of rows.
const RECORD_BYTES: u64 = 4 << 20;
/// The log is summarized after this many records, or after this many bytes if the summary is smaller.
const SUMMARY_RECORDS: u64 = 2000;
const SUMMARY_BYTES: usize = 16 << 20;

/// Tables and views at common timestamps, for one term of a leader.
pub struct Timeline {
    pub(crate) context: ConnectorContext,
    pub(crate) log: Log,
    pub(crate) term: u64,
    pub(crate) keyed: KeyedStore,
    pub(crate) indexes: Arc<Indexes>,
    pub(crate) followers: Arc<Followers>,
    /// Limit the large tasks that the leader runs itself.
    pub(crate) local_flushes: Semaphore,
    pub(crate) local_compactions: Semaphore,
    recent_writes: RecentWrites,
    started: Instant,
    shared: Mutex<Shared>,
    /// Holds at most one commit for each statement and each view, because they wait for it.
    commits: mpsc::UnboundedSender<Commit>,
    ticker: Notify,
    /// Notified after each change of the state that feeds may have to pass on.
    pub(crate) polled: watch::Sender<()>,
    /// The leader, if this is the timeline of a replica.
    pub(crate) upstream: Option<Arc<dyn Upstream>>,
    /// Notified when there may be changes to merge or to store.
    pub(crate) maintenance: Notify,
    /// Cancelled when the master no longer leads.
    pub(crate) stopped: CancellationToken,
}

impl std::fmt::Debug for Timeline {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Timeline").field("term", &self.term).finish_non_exhaustive()
    }
}

/// The leader, as a replica calls it.
#[async_trait]
pub trait Upstream: Send + Sync {
    /// Waits for an update that the leader has made after this call, and after checking that it still leads.
    ///
    /// # Errors
    /// If the replica has ended.
    async fn confirm(&self) -> Result<()>;
}

/// What the running jobs follow.
#[derive(Debug, Default)]
pub(crate) struct Followers {
    /// The URLs of the directories whose files they follow.
    pub(crate) files: Tokens,
    /// The names of their cursors.
    pub(crate) cursors: Tokens,
    /// The URLs of the relations whose replaced files they may read, or [`ANY_RELATION`].
    pub(crate) leases: Tokens,
}

/// Stands for the URLs of all relations.
pub(crate) const ANY_RELATION: &str = "*";

impl Followers {
    /// Returns whether a job may read any replaced file of a relation.
    pub(crate) fn lease_all_files_of(&self, url: &str) -> bool {
        let leased = self.leases.names();
        leased.contains(url) || leased.contains(ANY_RELATION)
    }
}

/// A set of names, each of which lasts while somebody holds its token.
#[derive(Debug, Default)]
pub(crate) struct Tokens(Mutex<BTreeMap<String, Weak<()>>>);

impl Tokens {
    pub(crate) fn add(&self, name: &str) -> Arc<()> {
        let mut tokens = lock(&self.0);
        let token = tokens.get(name).and_then(Weak::upgrade).unwrap_or_default();
        tokens.insert(name.to_owned(), Arc::downgrade(&token));
        token
    }

    pub(crate) fn names(&self) -> BTreeSet<String> {
        let mut tokens = lock(&self.0);
        tokens.retain(|_, token| token.strong_count() > 0);
        tokens.keys().cloned().collect()
    }
}

/// Runs when a demand has ended, with the common timestamp if there is one.
pub(crate) type Answer = Box<dyn FnOnce(&State, Option<Common>) + Send>;

/// The state, and those who wait for its effects.
pub(crate) struct Shared {
    pub(crate) state: State,
    pub(crate) readers: BTreeMap<DemandId, Answer>,
    /// The jobs of views, each with a number that no earlier job has.
    pub(crate) jobs: BTreeMap<RelationId, (u64, mpsc::UnboundedSender<Timestamp>)>,
    /// The checks of the views that have one, by their URLs.
    pub(crate) checks: BTreeMap<String, Arc<dyn ViewCheck>>,
    /// The last number of a job or a follower.
    pub(crate) last_number: u64,
    /// The newest timestamp after whose issue this master is known to have led.
    pub(crate) confirmed: Timestamp,
}

/// Entries that wait for a record.
pub(crate) struct Commit {
    /// The entries of each of its timestamps.
    steps: Vec<Entries>,
    /// Dropped after the entries are applied, even if their writer has stopped waiting.
    guard: Box<dyn Any + Send>,
    reply: oneshot::Sender<Result<Timestamp>>,
}

impl Timeline {
    /// Reads the timeline and fences the earlier leaders. Its tasks run until `stopped` is cancelled.
    pub(crate) async fn open(
        store: &Arc<dyn ObjectStore>,
        context: &ConnectorContext,
        term: u64,
        followers: &Arc<Followers>,
        stopped: &CancellationToken,
    ) -> Result<Arc<Self>> {
        let log = Log::new(store, &context.clock);
        let (summary, unsummarized) = log.open(term).await?;
        let next_record = summary.next_record;
        let (timeline, queue) = Self::new(log, summary, context, term, followers, stopped);
        let timeline = Arc::new(timeline);
        if let Some(lead) = timeline.lead() {
            tracing::warn!(
                seconds = lead.as_secs(),
                "the timeline is ahead of this master's clock"
            );
        }
        timeline.spawn(Arc::clone(&timeline).commit_all(queue, next_record, unsummarized));
        timeline.spawn(Arc::clone(&timeline).tick());
        timeline.spawn(Arc::clone(&timeline).maintain());
        Ok(timeline)
    }

    /// Creates a timeline without tasks. Also returns the queue of its commits.
    pub(crate) fn new(
        log: Log,
        summary: Summary,
        context: &ConnectorContext,
        term: u64,
        followers: &Arc<Followers>,
        stopped: &CancellationToken,
    ) -> (Self, mpsc::UnboundedReceiver<Commit>) {
        let (commits, queue) = mpsc::unbounded_channel();
        let timeline = Self {
            context: context.clone(),
            log,
            term,
            keyed: KeyedStore::default(),
            indexes: Indexes::new(context),
            followers: Arc::clone(followers),
            local_flushes: Semaphore::new(local_tasks()),
            local_compactions: Semaphore::new(local_tasks() / 2),
            recent_writes: RecentWrites::default(),
            started: context.clock.instant(),
            shared: Mutex::new(Shared {
                state: State::new(summary),
                readers: BTreeMap::new(),
                jobs: BTreeMap::new(),
                checks: BTreeMap::new(),
                last_number: 0,
                confirmed: Timestamp::default(),
            }),
            commits,
            ticker: Notify::new(),
            polled: watch::Sender::default(),
            upstream: None,
            maintenance: Notify::new(),
            stopped: stopped.child_token(),
        };
        (timeline, queue)
    }

    /// Runs a task until it ends or the timeline stops.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        rainstorm_base::spawn(self.stopped.clone().run_until_cancelled_owned(Box::pin(task)));
    }

    /// Locks the state.
    pub(crate) fn shared(&self) -> MutexGuard<'_, Shared> {
        lock(&self.shared)
    }

    /// Locks the state for a change that the schedule may have to act on.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Shared) -> T) -> T {
        let result = change(&mut self.shared());
        self.ticker.notify_one();
        result
    }

    /// Returns the timestamp up to which all tables are complete. No acknowledged write is later.
    pub fn now(&self) -> Timestamp {
        self.shared().state.schedule.now()
    }

    /// Returns a timestamp that is later than every write and read under earlier leaders.
    pub fn opened(&self) -> Timestamp {
        self.shared().state.opened
    }

    /// Returns whether an earlier leader has opened it.
    pub fn has_predecessor(&self) -> bool {
        self.shared().state.fences() > 1
    }

    /// Returns whether this master no longer leads.
    pub fn has_stopped(&self) -> bool {
        self.stopped.is_cancelled()
    }

    /// Returns the writes with which open transactions may conflict.
    pub fn recent_writes(&self) -> &RecentWrites {
        &self.recent_writes
    }

    /// Returns the time since it was opened.
    pub fn elapsed(&self) -> Duration {
        self.context.clock.instant().since(self.started)
    }

    /// Stores entries in one record, applies them, and returns their timestamp.
    pub(crate) async fn commit(
        &self,
        entries: Entries,
        guard: impl Any + Send,
    ) -> Result<Timestamp> {
        self.commit_steps(vec![entries], guard).await
    }

    /// Like [`commit`](Self::commit), for entries at consecutive timestamps. Returns the last of those.
    pub(crate) async fn commit_steps(
        &self,
        steps: Vec<Entries>,
        guard: impl Any + Send,
    ) -> Result<Timestamp> {
        let (reply, outcome) = oneshot::channel();
        let commit = Commit { steps, guard: Box::new(guard), reply };
        self.commits.send(commit).map_err(|_| superseded())?;
        outcome.await.unwrap_or_else(|_| Err(in_doubt()))
    }

    /// Writes one record at a time, with everything that has become ready during the one before.
    async fn commit_all(
        self: Arc<Self>,
        mut queue: mpsc::UnboundedReceiver<Commit>,
        mut number: u64,
        mut records: u64,
    ) {
        let (mut bytes, mut summary_bytes, mut summaries) = (0, 0, JoinSet::new());
        let mut deferred = None;
        loop {
            let first = if deferred.is_some() { deferred.take() } else { queue.recv().await };
            let Some(first) = first else { return };
            let (mut size, mut group) = (inline_bytes(&first), vec![first]);
            while size < RECORD_BYTES
                && let Ok(commit) = queue.try_recv()
            {
                // On a full disk, a commit that frees space would be refused with the others.
                if commit.frees_space() != group[0].frees_space() {
                    deferred = Some(commit);
                    break;
                }
                size += inline_bytes(&commit);
                group.push(commit);
            }
            let (record, offsets) = self.begin_record(&mut group);
            let first_at = record.first_at();
            let outcome = match self.write_record(number, record).await {
                Ok(size) => {
                    (number, records, bytes) = (number + 1, records + 1, bytes + size);
                    Ok(())
                }
                Err(Refusal::Full(error)) => Err(error),
                Err(Refusal::Fenced) => {
                    self.stopped.cancel();
                    Err(superseded())
                }
            };
            for (Commit { guard, reply, .. }, offset) in group.into_iter().zip(offsets) {
                drop(guard);
                // The writer may have stopped waiting.
                let _ = reply.send(outcome.clone().map(|()| Timestamp(first_at.0 + offset)));
            }
            if let Some(Ok(size)) = summaries.try_join_next() {
                summary_bytes = size;
            }
            let is_due = records >= SUMMARY_RECORDS || bytes >= SUMMARY_BYTES.max(summary_bytes);
            if is_due && summaries.is_empty() {
                (records, bytes) = (0, 0);
                summaries.spawn(Arc::clone(&self).summarize());
            }
            if self.stopped.is_cancelled() {
                return;
            }
        }
    }

    /// Takes the entries of commits, and issues their timestamps. Returns the record, and how far the last
    /// timestamp of each commit is after the record's first.
    fn begin_record(&self, commits: &mut [Commit]) -> (Record, Vec<u64>) {
        let (mut group, mut offsets) = (Group::default(), Vec::new());
        let is_read_apart = |url: &str| self.is_read_apart(url);
        for commit in commits {
            let steps = std::mem::take(&mut commit.steps);
            offsets.push(group.add(steps, is_read_apart));
        }
        let mut steps = group.finish();
        let entries = steps.pop().unwrap_or_default();
        let schedule = &mut self.shared().state.schedule;
        let first_at = schedule.begin_record(self.context.clock.now_ms());
        let at = schedule.extend_record(steps.len() as u64);
        let earlier = (first_at.0..).map(Timestamp).zip(steps).collect();
        let record =
            Record { version: VERSION_4, term: self.term, at, is_fence: false, earlier, entries };
        (record, offsets)
    }

    /// Returns whether the history of a relation, or a subscriber, takes each of its changes apart.
    fn is_read_apart(&self, url: &str) -> bool {
        self.with(url, |relation| relation.is_read_apart()).unwrap_or(false)
    }

    /// Stores and applies a record, and returns its size.
    async fn write_record(&self, number: u64, record: Record) -> Result<usize, Refusal> {
        let append = async {
            let body = encode(&record).map_err(Refusal::Full)?;
            let (size, append) = (body.len(), self.log.append(number, body));
            let frees_space = record.all_entries().all(frees_space);
            if frees_space { using_reserve(append).await } else { append.await }.map(|()| size)
        };
        let outcome = append.await;
        self.change(|shared| match outcome {
            Ok(_) => shared.state.apply(record),
            Err(Refusal::Full(_)) => shared.state.schedule.end_record(),
            // The tables are not complete beyond the last record of this leader.
            Err(Refusal::Fenced) => {}
        });
        self.maintenance.notify_one();
        outcome
    }

    /// Stores a summary, and returns its size.
    async fn summarize(self: Arc<Self>) -> usize {
        let summary = Arc::new(self.shared().state.summary());
        let encoded = Arc::clone(&summary);
        let stored = async {
            let body = on_thread(async move { encode(&*encoded) }).await?;
            self.log.summarize(&summary, body).await
        };
        stored.await.unwrap_or_else(|error| {
            tracing::warn!(%error, "the timeline keeps its records until the next summary");
            0
        })
    }

    /// Polls the schedule after each change and when a view is due, and performs its effects.
    async fn tick(self: Arc<Self>) {
        let (clock, mut effects) = (&self.context.clock, Vec::new());
        loop {
            let now = Now { wall_ms: clock.now_ms(), elapsed: self.elapsed() };
            let due = {
                let mut shared = self.shared();
                let due = shared.state.schedule.poll(now, &mut effects);
                effects.drain(..).for_each(|effect| shared.perform(effect));
                due
            };
            // This fails if there is no feed.
            let _ = self.polled.send(());
            tokio::select! {
                () = self.ticker.notified() => {}
                () = clock.sleep_until(self.started + due.unwrap_or_default()), if due.is_some() => {}
            }
        }
    }
}

impl Shared {
    fn perform(&mut self, effect: Effect) {
        let (demand, common) = match effect {
            Effect::Run(view, mut at) => {
                if let Some(cut) = self.state.next_cut(view, at) {
                    self.state.schedule.run_earlier(view, cut);
                    at = cut;
                }
                // A job that has stopped listening is about to detach.
                self.jobs.get(&view).into_iter().for_each(|(_, job)| _ = job.send(at));
                return;
            }
            Effect::Ready(demand, common) => (demand, Some(common)),
            Effect::Refused(demand) => (demand, None),
        };
        if let Some(answer) = self.readers.remove(&demand) {
            answer(&self.state, common);
        }
    }
}

impl Commit {
    fn frees_space(&self) -> bool {
        self.steps.iter().flatten().all(|(_, entry)| frees_space(entry))
    }
}

/// Returns how many large flushes the leader runs at once. It runs half as many compactions.
pub(crate) fn local_tasks() -> usize {
    (cores() / 2).max(2)
}

fn inline_bytes(commit: &Commit) -> u64 {
    let size = |(_, entry): &(String, Entry)| match entry {
        Entry::Write { parts, .. }
        | Entry::Absorb { parts: Some(parts), .. }
        | Entry::Checkpoint { parts, .. } => {
            parts.iter().filter(|part| matches!(part, Part::Rows(_))).map(Part::bytes).sum()
        }
        _ => 0,
    };
    commit.steps.iter().flatten().map(size).sum()
}

fn frees_space(entry: &Entry) -> bool {
    matches!(
        entry,
        Entry::Define { .. }
            | Entry::Absorb { parts: None, .. }
            | Entry::Lose { .. }
            | Entry::StartDefaultHistory { .. }
            | Entry::EndDefaultHistory
            | Entry::Release { .. }
            | Entry::Drop
            | Entry::Catalog { frees_space: true, .. }
    )
}

fn in_doubt() -> Error {
    let message = "the master is no longer the leader; the changes may or may not have been stored";
    Error::External { message: message.to_owned(), is_transient: true }
}

/// Runs work on rows outside the threads that serve Raft and RPC. Dropping the future cancels it.
pub(crate) async fn on_thread<T: Send + 'static>(
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    let cancelled = CancellationToken::new();
    let _cancels = cancelled.clone().drop_guard();
    let (work, may_use_reserve) = (Box::pin(work), is_using_reserve());
    let work = async move { if may_use_reserve { using_reserve(work).await } else { work.await } };
    match spawn_heavy(cancelled.run_until_cancelled_owned(work)).await {
        Ok(Some(result)) => result,
        Err(error) if error.is_panic() => {
            Err(Error::of_panic("the timeline", &*error.into_panic()))
        }
        Ok(None) | Err(_) => Err(superseded()),
    }
}
