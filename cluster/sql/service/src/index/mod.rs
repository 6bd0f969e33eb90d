//! Indexes of materialized views, in the leader's memory. The first lookup in a view builds one.
//!
//! An index polls the view's commits, so it is a little behind a scan. A client must not see an
//! older state after a newer one. Each scan therefore [counts](Indexes::note_read), and a lookup
//! waits for a poll that began after the last of them.

mod rows;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::array::ArrayRef;
use arrow::error::ArrowError;
use futures::future::BoxFuture;
use rainstorm_base::sync::lock;
use rainstorm_base::threads::spawn_blocking;
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::connector::filesystem::feed::Feed;
use rainstorm_engine::memory::{MemoryBudget, ProcessBudget, Reservation};
use rainstorm_engine::{Error, Result};
use rainstorm_planner::prepared::lookup::Target;
use tokio::runtime::Handle;
use tokio::sync::{Notify, RwLock, mpsc, watch};
use tokio_util::sync::CancellationToken;

use self::rows::{Layer, Rows};
use crate::own_thread::on_own_thread;
use crate::planning::ScriptPlanner;

/// How often the commit log is read.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// An index is dropped after this many polls without a lookup: ten minutes or a little more.
const IDLE_POLLS: usize = 24_000;
/// How long lookups scan a view after its index has failed.
const RETRY_DELAY: Duration = Duration::from_mins(1);
/// The most indexes. Each has a thread.
const INDEXES_MAX: usize = 64;
/// All indexes together get at most the process's memory limit divided by this, and their copies
/// half of that.
const MEMORY_DIVISOR: usize = 4;
const MEMORY_HOLDER: &str = "the indexes of materialized views";

/// The indexes of one leader.
pub(crate) struct Indexes {
    /// By the path of the view's served build.
    open: Mutex<HashMap<String, Arc<Index>>>,
    /// Counts the statements that may have returned rows of a view without its index.
    reads: AtomicU64,
    memory: Arc<MemoryBudget>,
    /// The memory of the copies that clients are reading.
    exports: Arc<MemoryBudget>,
    planner: Arc<ScriptPlanner>,
    context: ConnectorContext,
    runtime: Handle,
    stopped: CancellationToken,
}

struct Index {
    rows: Rows,
    /// Written while the rows change, and read while they are copied.
    changing: Arc<RwLock<()>>,
    state: watch::Sender<State>,
    is_used: AtomicBool,
    /// Ends the pause between two polls.
    is_awaited: Notify,
}

/// The rows of a view as of one checkpoint.
pub(crate) struct Export {
    /// Its bound is the reservation.
    batches: mpsc::UnboundedReceiver<Result<Vec<ArrayRef>, ArrowError>>,
    /// Tells whether all rows were copied.
    copying: BoxFuture<'static, bool>,
    _held: Reservation,
}

#[derive(Clone, Copy)]
enum State {
    Loading,
    /// It has all commits that this many reads could see.
    Current(u64),
    Ended,
}

impl Indexes {
    pub(crate) fn new(
        planner: &Arc<ScriptPlanner>,
        context: ConnectorContext,
        stopped: CancellationToken,
    ) -> Arc<Self> {
        let limit_bytes = ProcessBudget::global().limit_bytes();
        Arc::new(Self {
            open: Mutex::default(),
            reads: AtomicU64::new(0),
            memory: Arc::new(MemoryBudget::in_process(limit_bytes / MEMORY_DIVISOR)),
            exports: Arc::new(MemoryBudget::in_process(limit_bytes / MEMORY_DIVISOR / 2)),
            planner: Arc::clone(planner),
            context,
            runtime: Handle::current(),
            stopped,
        })
    }

    /// Makes later lookups see every commit that exists now.
    pub(crate) fn note_read(&self) {
        self.reads.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns the columns of the view's row with a key, which are empty if there is none. Returns
    /// `None` if the view must be scanned.
    pub(crate) async fn get(
        self: &Arc<Self>,
        target: &Target,
        key: &[ArrayRef],
    ) -> Option<Vec<ArrayRef>> {
        let index = self.settled(target).await?;
        // The rows of an index that has ended may be gone, so its state is read after them.
        index.rows.get(key).ok().filter(|_| index.is_current())
    }

    /// Starts to copy all rows of a view. Returns `None` if the view must be scanned.
    pub(crate) async fn export(self: &Arc<Self>, target: &Target) -> Option<Export> {
        let index = self.settled(target).await?;
        let unchanged = Arc::clone(&index.changing).read_owned().await;
        let held = self.exports.hold(MEMORY_HOLDER, index.rows.memory_bytes()).ok()?;
        // The copy does not wait for the client, because it delays the view's changes.
        let (sender, batches) = mpsc::unbounded_channel();
        index.is_current().then(|| {
            let copying = spawn_blocking(&self.runtime, move || {
                index.rows.export(|columns| sender.send(columns).is_ok());
                drop(unchanged);
            });
            Export { batches, copying: Box::pin(async { copying.await.is_ok() }), _held: held }
        })
    }

    /// Returns the index of a view once it has ended, or has what earlier statements could see.
    async fn settled(self: &Arc<Self>, target: &Target) -> Option<Arc<Index>> {
        let (index, reads) = (self.index_of(target)?, self.reads.load(Ordering::SeqCst));
        index.is_used.store(true, Ordering::Relaxed);
        let is_settled = |state: &State| match *state {
            State::Loading => false,
            State::Current(seen) => seen >= reads,
            State::Ended => true,
        };
        if !is_settled(&index.state.borrow()) {
            index.is_awaited.notify_one();
            index.state.subscribe().wait_for(is_settled).await.ok()?;
        }
        Some(index)
    }

    fn index_of(self: &Arc<Self>, target: &Target) -> Option<Arc<Index>> {
        let (path, mut open) = (target.files.options.get("path")?, lock(&self.open));
        if let Some(index) = open.get(path) {
            return Some(Arc::clone(index));
        }
        if open.len() >= INDEXES_MAX {
            return None;
        }
        let index = Arc::new(Index {
            rows: Rows::new(&target.files).ok()?,
            changing: Arc::default(),
            state: watch::Sender::new(State::Loading),
            is_used: AtomicBool::new(true),
            is_awaited: Notify::new(),
        });
        open.insert(path.clone(), Arc::clone(&index));
        self.runtime.spawn(Arc::clone(self).keep(path.clone(), target.clone(), Arc::clone(&index)));
        Some(index)
    }

    async fn keep(self: Arc<Self>, path: String, target: Target, index: Arc<Index>) {
        let (own, followed, view) =
            (Arc::clone(&self), Arc::clone(&index), target.view.name.clone());
        let work = on_own_thread(async move {
            let ended = own.follow(&target, &followed).await;
            followed.state.send_replace(State::Ended);
            let _changing = followed.changing.write().await;
            followed.rows.clear();
            ended
        });
        let ended = self.stopped.run_until_cancelled(work).await;
        index.state.send_replace(State::Ended);
        if let Some(Err(error)) = ended {
            tracing::warn!(view, %error, "lookups scan this view, because its index has failed");
            self.stopped.run_until_cancelled(self.context.clock.sleep(RETRY_DELAY)).await;
        }
        lock(&self.open).remove(&path);
    }

    /// Applies the view's commits until the index is unused or outdated.
    async fn follow(&self, Target { view, files, .. }: &Target, index: &Index) -> Result<()> {
        let mut feed = Feed::new(files, &self.context)?;
        let (mut held, mut idle_polls) = (self.memory.hold(MEMORY_HOLDER, 0)?, 0);
        while idle_polls < IDLE_POLLS {
            let reads = self.reads.load(Ordering::SeqCst);
            let changes = index.read(&mut feed, &held).await;
            // The files of a build are deleted only after the catalog has stopped naming them.
            let snapshot = self.planner.catalog.snapshot().await?;
            let now = snapshot.catalog.exact_table(&view.name);
            if now.and_then(|it| it.options.get("path")) != view.options.get("path") {
                break;
            }
            let Some(changes) = changes? else { break };
            let visible = || _ = index.state.send_replace(State::Current(reads));
            if changes.is_empty() {
                visible();
            } else {
                let _changing = index.changing.write().await;
                index.rows.publish(changes, visible);
                drop(held);
                held = self.memory.hold(MEMORY_HOLDER, index.rows.memory_bytes())?;
            }
            let is_used = index.is_used.swap(false, Ordering::Relaxed);
            idle_polls = if is_used { 0 } else { idle_polls + 1 };
            tokio::select! {
                biased;
                () = index.is_awaited.notified() => {}
                () = self.context.clock.sleep(POLL_INTERVAL) => {}
            }
        }
        Ok(())
    }
}

impl Export {
    /// Returns the columns of the next rows, or `None` after the last.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<ArrayRef>>> {
        match self.batches.recv().await {
            Some(columns) => columns.map(Some).map_err(failed),
            None if (&mut self.copying).await => Ok(None),
            None => Err(Error::Internal("the copy of a view's rows has failed".to_owned())),
        }
    }
}

impl Index {
    fn is_current(&self) -> bool {
        matches!(*self.state.borrow(), State::Current(_))
    }

    /// Reads the changes of the new commits. Returns `None` if some are lost.
    async fn read(&self, feed: &mut Feed, held: &Reservation) -> Result<Option<Layer>> {
        if feed.advance().await?.is_none() {
            return Ok(None);
        }
        let (mut changes, mut reserved) = (Layer::default(), held.beside(0)?);
        while let Some(lines) = feed.read().await? {
            let before = changes.memory_bytes;
            self.rows.collect(&lines, &mut changes).map_err(failed)?;
            reserved.grow(changes.memory_bytes.saturating_sub(before))?;
        }
        Ok(Some(changes))
    }
}

fn failed(error: ArrowError) -> Error {
    Error::compute("index a view", error)
}
