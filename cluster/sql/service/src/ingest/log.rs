//! One log on the leader. It commits requests to the timeline, and copies them to the log's files later.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use rainstorm_base::sync::lock;
use rainstorm_builtin::http::{
    Admitted, Append, IdempotencyKey, Keys, LogSettings, Outcome, RequestSize, Requests, Space,
    StoredLog, log_definition,
};
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::time::TimestampMs;
use rainstorm_relation::{Change, ChangeFile, Part, WorkerTask};
use rainstorm_sdfs::using_reserve;
use rainstorm_timeline::{Access, Definition, Locks, Opener, Timeline, Timestamp, Write};
use serde::{Deserialize, Serialize};
use tokio::sync::{MappedMutexGuard, Mutex as AsyncMutex, MutexGuard, Notify};

use super::readers::Readers;
use crate::own_thread::on_own_thread;

/// Commits are copied to the files at this age, size or number.
const FLUSH_AGE: Duration = Duration::from_secs(30);
const FLUSH_BYTES: u64 = 4 << 20;
const FLUSH_COMMITS: usize = 1024;
/// The size of the commits at which a request waits until they have been copied.
const UNSTORED_BYTES_MAX: u64 = 64 << 20;
/// The shortest time between two searches for the files of failed commits.
const SWEEP_INTERVAL_MS: i64 = 3_600_000;

/// What all logs share.
pub(super) struct Shared {
    pub(super) context: ConnectorContext,
    pub(super) timeline: Arc<Opener>,
    pub(super) readers: Readers,
    /// Notified when a log has enough commits to copy.
    pub(super) flushes: Notify,
}

/// The outcomes of the requests of one commit.
pub(super) struct Committed {
    pub(super) outcomes: Vec<Outcome>,
    /// The table has their rows at this timestamp.
    pub(super) at: Timestamp,
}

/// A request that the log has admitted, and that its sender commits.
pub(super) struct Prepared {
    pub(super) admitted: Admitted,
    pub(super) write: Write,
    _locks: Locks,
}

/// Copies commits to the files of a log.
#[derive(Serialize, Deserialize)]
pub(crate) struct LogFlush {
    url: String,
    changes: Vec<Arc<Change>>,
    size_limit: u64,
}

impl WorkerTask for LogFlush {
    const NAME: &'static str = "log flush";
    type Output = ();

    fn run(self, context: ConnectorContext) -> BoxFuture<'static, Result<()>> {
        Box::pin(async move {
            StoredLog::new(&self.url, &context).store(&self.changes, self.size_limit).await
        })
    }
}

/// The sizes of a log's rows.
#[derive(Default)]
struct Sizes {
    stored: u64,
    /// The files have the commits up to this timestamp.
    stored_at: Timestamp,
    /// The later commits, oldest first, and their sum.
    commits: VecDeque<(Timestamp, u64)>,
    unstored: u64,
}

impl Sizes {
    fn add(&mut self, at: Timestamp, bytes: u64) {
        // A flush may have been faster.
        if at > self.stored_at {
            self.commits.push_back((at, bytes));
            self.unstored += bytes;
        }
    }

    fn note_stored(&mut self, at: Timestamp) {
        self.stored_at = at;
        let count = self.commits.partition_point(|(committed, _)| *committed <= at);
        self.unstored -= self.commits.drain(..count).map(|(_, bytes)| bytes).sum::<u64>();
    }

    fn used(&self) -> u64 {
        self.stored + self.unstored
    }

    fn needs_flush(&self) -> bool {
        self.unstored >= FLUSH_BYTES || self.commits.len() >= FLUSH_COMMITS
    }
}

/// One log, for one term of a leader.
pub(super) struct Log {
    shared: Arc<Shared>,
    definition: Arc<Definition>,
    /// Held during a commit. `None` before the first. It is locked before `files`.
    keys: AsyncMutex<Option<Keys>>,
    files: AsyncMutex<StoredLog>,
    /// Whether the timeline is known to have all rows of the files.
    is_open: AtomicBool,
    sizes: Mutex<Sizes>,
    swept_ms: AtomicI64,
}

impl Log {
    pub(super) fn new(shared: &Arc<Shared>, name: &str, url: &str) -> Self {
        Self {
            shared: Arc::clone(shared),
            definition: Arc::new(log_definition(name, url)),
            keys: AsyncMutex::default(),
            files: AsyncMutex::new(StoredLog::new(url, &shared.context)),
            is_open: AtomicBool::new(false),
            sizes: Mutex::default(),
            swept_ms: AtomicI64::new(0),
        }
    }

    /// Stores requests that have the same columns with one commit. It is not cancel safe.
    pub(super) async fn append(
        self: &Arc<Self>,
        settings: &LogSettings,
        requests: &[Append],
    ) -> Result<Committed> {
        let timeline = &self.shared.timeline.open().await?;
        let (context, url) = (&self.shared.context, self.definition.url());
        let mut keys = self.keys(timeline, settings).await?;
        let requests = Requests::new(requests, context.clock.now_ms())?;
        let space = Box::pin(self.space_for(timeline, requests.bytes(), settings)).await?;
        let admitted = keys.admit(requests, &space)?;
        let (parts, notes) = admitted.to_change(url, context).await?;
        let locks = timeline.lock(&[(Arc::clone(&self.definition), Access::Insert)]).await?;
        let at = timeline.write(url, Write { parts, notes, is_update: false }, locks).await?;
        keys.add(&admitted);
        self.count_commit(at, admitted.bytes);
        Ok(Committed { outcomes: admitted.outcomes, at })
    }

    /// Stores a request whose rows another master holds. `write` has it write them with a time. Returns `None`
    /// if that has failed. It is not cancel safe.
    pub(super) async fn append_remote<F: Future<Output = Option<ChangeFile>>>(
        self: &Arc<Self>,
        settings: &LogSettings,
        size: RequestSize,
        key: Option<IdempotencyKey>,
        write: impl FnOnce(TimestampMs) -> F,
    ) -> Result<Option<(Outcome, Timestamp)>> {
        let timeline = &self.shared.timeline.open().await?;
        let mut keys = self.keys(timeline, settings).await?;
        let time_ms = self.shared.context.clock.now_ms();
        let space = Box::pin(self.space_for(timeline, size.bytes, settings)).await?;
        let mut admitted = keys.admit_remote(size, key, time_ms, &space);
        let outcome = admitted.outcomes.remove(0);
        if !matches!(outcome, Outcome::Stored(1..)) {
            return Ok(Some((outcome, timeline.now())));
        }
        let Some(file) = write(time_ms).await else { return Ok(None) };
        let change =
            Write { parts: vec![Part::File(file)], notes: admitted.notes()?, is_update: false };
        let locks = timeline.lock(&[(Arc::clone(&self.definition), Access::Insert)]).await?;
        let at = timeline.write(self.definition.url(), change, locks).await?;
        keys.add(&admitted);
        self.count_commit(at, admitted.bytes);
        Ok(Some((outcome, at)))
    }

    /// Admits a request whose change the caller commits with those of other relations. No other
    /// request may have its key until [`note_committed`](Self::note_committed) has been called.
    pub(super) async fn prepare(
        self: &Arc<Self>,
        settings: &LogSettings,
        request: Append,
    ) -> Result<Prepared> {
        let timeline = &self.shared.timeline.open().await?;
        let context = &self.shared.context;
        let requests = Requests::new(&[request], context.clock.now_ms())?;
        let space = Space { used: 0, limit: settings.size_limit, slowest: None };
        let admitted = self.keys(timeline, settings).await?.admit(requests, &space)?;
        let (parts, notes) = admitted.to_change(self.definition.url(), context).await?;
        let locks = timeline.lock(&[(Arc::clone(&self.definition), Access::Insert)]).await?;
        Ok(Prepared { admitted, write: Write { parts, notes, is_update: false }, _locks: locks })
    }

    /// Adds the key of a [prepared](Self::prepare) request after its commit.
    pub(super) async fn note_committed(&self, admitted: &Admitted, at: Timestamp) {
        if let Some(keys) = self.keys.lock().await.as_mut() {
            keys.add(admitted);
        }
        self.count_commit(at, admitted.bytes);
    }

    /// Locks the keys, which the first call reads. It waits if too many commits are not in the files.
    async fn keys(
        self: &Arc<Self>,
        timeline: &Arc<Timeline>,
        settings: &LogSettings,
    ) -> Result<MappedMutexGuard<'_, Keys>> {
        let mut keys = self.keys.lock().await;
        let is_behind = lock(&self.sizes).unstored >= UNSTORED_BYTES_MAX;
        if keys.is_none() || is_behind {
            // The commits of earlier leaders have keys too.
            self.flush(timeline, settings.size_limit).await?;
        }
        if keys.is_none() {
            let mut files = self.files(timeline).await?;
            *keys = Some(Box::pin(files.keys()).await?);
        }
        Ok(MutexGuard::map(keys, Option::get_or_insert_default))
    }

    fn count_commit(&self, at: Timestamp, bytes: u64) {
        let mut sizes = lock(&self.sizes);
        if bytes > 0 {
            sizes.add(at, bytes);
        }
        if sizes.needs_flush() {
            self.shared.flushes.notify_one();
        }
    }

    /// Returns the space of the log. If more bytes would not fit, it first removes rows that have been
    /// read.
    async fn space_for(
        self: &Arc<Self>,
        timeline: &Arc<Timeline>,
        wanted: u64,
        settings: &LogSettings,
    ) -> Result<Space> {
        let (limit, used) = (settings.size_limit, lock(&self.sizes).used());
        if used + wanted <= limit {
            return Ok(Space { used, limit, slowest: None });
        }
        let (read, slowest) = self.shared.readers.slowest(timeline, &settings.url).await?.unzip();
        if let Some(read) = read {
            self.flush(timeline, limit).await?;
            let mut files = self.files(timeline).await?;
            files.make_room(wanted, limit, read).await?;
            self.measure(&files);
        }
        Ok(Space { used: lock(&self.sizes).used(), limit, slowest })
    }

    /// Locks the files. The first call creates them, or takes over those of release 0.2.
    async fn files(&self, timeline: &Arc<Timeline>) -> Result<MutexGuard<'_, StoredLog>> {
        let mut files = self.files.lock().await;
        if !self.is_open.load(Ordering::Acquire) {
            let end_row = Box::pin(using_reserve(files.open())).await?;
            Box::pin(timeline.define_log(&self.definition, end_row)).await?;
            self.measure(&files);
            self.is_open.store(true, Ordering::Release);
        }
        Ok(files)
    }

    fn measure(&self, files: &StoredLog) {
        if let Some(bytes) = files.bytes() {
            lock(&self.sizes).stored = bytes;
        }
    }

    /// Copies all commits to the files, so that the timeline can drop them.
    pub(super) async fn flush(
        self: &Arc<Self>,
        timeline: &Arc<Timeline>,
        size_limit: u64,
    ) -> Result<()> {
        let (log, timeline) = (Arc::clone(self), Arc::clone(timeline));
        on_own_thread(Box::pin(async move { log.store(&timeline, size_limit).await })).await
    }

    async fn store(&self, timeline: &Arc<Timeline>, size_limit: u64) -> Result<()> {
        let (mut files, url) = (self.files(timeline).await?, self.definition.url());
        let changes = timeline.latest(url)?.changes;
        let Some(at) = changes.last().map(|change| change.at) else { return Ok(()) };
        let bytes: u64 = changes.iter().flat_map(|it| &it.parts).map(Part::bytes).sum();
        if let Some(workers) = timeline.workers().filter(|_| bytes >= FLUSH_BYTES) {
            let task = LogFlush { url: url.to_owned(), changes: changes.clone(), size_limit };
            // The next call reads the files again, and stores what the worker has left.
            *files = StoredLog::new(url, &self.shared.context);
            Box::pin(workers.run(task)).await;
        }
        files.store(&changes, size_limit).await?;
        drop(changes);
        {
            let mut sizes = lock(&self.sizes);
            sizes.note_stored(at);
            sizes.stored = files.bytes().unwrap_or_default();
        }
        timeline.note_stored(url, at)?;
        let now_ms = self.shared.context.clock.now_ms();
        if now_ms - self.swept_ms.load(Ordering::Relaxed) >= SWEEP_INTERVAL_MS {
            self.swept_ms.store(now_ms, Ordering::Relaxed);
            files.sweep().await?;
        }
        Ok(())
    }

    /// Removes the rows and keys that have expired, and copies the commits that are due. After its first
    /// call it does no I/O if there are none.
    pub(super) async fn maintain(self: &Arc<Self>, settings: &LogSettings) -> Result<()> {
        let timeline = self.shared.timeline.open().await?;
        drop(self.files(&timeline).await?);
        let first = timeline.latest(&settings.url)?.changes.first().map(|change| change.at.ms());
        let age_ms = FLUSH_AGE.min(settings.retention).as_millis() as i64;
        let is_old =
            first.is_some_and(|first| (self.shared.context.clock.now_ms() - first).abs() >= age_ms);
        let is_due = is_old || lock(&self.sizes).needs_flush();
        let flushed =
            if is_due { self.flush(&timeline, settings.size_limit).await } else { Ok(()) };
        // If the disks are full, this frees them.
        flushed.and(Box::pin(using_reserve(self.expire(&timeline, settings))).await)
    }

    async fn expire(&self, timeline: &Arc<Timeline>, settings: &LogSettings) -> Result<()> {
        let mut files = self.files(timeline).await?;
        if files.has_expired_rows(settings.retention) {
            let slowest = self.shared.readers.slowest(timeline, &settings.url).await?;
            files
                .expire_rows(settings.retention, slowest.map_or(u64::MAX, |(read, _)| read))
                .await?;
            self.measure(&files);
        }
        let has_expired_keys = files.expire_keys().await?;
        drop(files);
        if has_expired_keys && let Some(keys) = self.keys.lock().await.as_mut() {
            keys.expire(self.shared.context.clock.now_ms());
        }
        Ok(())
    }
}
