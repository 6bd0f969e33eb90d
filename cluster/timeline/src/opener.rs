//! Opens the timeline when it is first needed.

use std::sync::Arc;

use object_store::ObjectStore;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_macros::boxed;
use rainstorm_relation::{Leased, TaskWorkers, WorkerLink};
use tokio::runtime::Handle;
use tokio::sync::OnceCell;
use tokio_util::sync::CancellationToken;

use crate::log::superseded;
use crate::timeline::{ANY_RELATION, Followers, Timeline};

/// The timeline of one term of a leader, which may not be open yet.
pub struct Opener {
    store: Arc<dyn ObjectStore>,
    context: ConnectorContext,
    workers: WorkerLink,
    term: u64,
    timeline: OnceCell<Arc<Timeline>>,
    followers: Arc<Followers>,
    /// Runs the timeline's tasks, whichever thread opens it.
    runtime: Handle,
    stopped: CancellationToken,
}

impl std::fmt::Debug for Opener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Opener").field("term", &self.term).finish_non_exhaustive()
    }
}

impl Opener {
    /// Creates the opener of a term.
    pub fn new(store: &Arc<dyn ObjectStore>, context: &ConnectorContext, term: u64) -> Arc<Self> {
        let workers = WorkerLink::default();
        let storage = context.storage.clone().with_extension(workers.clone());
        Arc::new(Self {
            store: Arc::clone(store),
            context: ConnectorContext { storage, ..context.clone() },
            workers,
            term,
            timeline: OnceCell::new(),
            followers: Arc::default(),
            runtime: Handle::current(),
            stopped: CancellationToken::new(),
        })
    }

    /// Gives large flushes, compactions and index builds to workers from now on.
    pub fn use_workers(&self, workers: Arc<dyn TaskWorkers>) {
        self.workers.0.get_or_init(|| workers);
    }

    /// Returns the timeline, and opens it at the first call.
    ///
    /// # Errors
    /// If its log cannot be read, or this master no longer leads.
    #[boxed]
    pub async fn open(self: &Arc<Self>) -> Result<Arc<Timeline>> {
        if let Some(timeline) = self.if_open() {
            return Ok(timeline);
        }
        let this = Arc::clone(self);
        let open = async move {
            let open = || {
                Timeline::open(
                    &this.store,
                    &this.context,
                    this.term,
                    &this.followers,
                    &this.stopped,
                )
            };
            this.timeline.get_or_try_init(open).await.cloned()
        };
        let open = rainstorm_base::spawn_on(
            &self.runtime,
            self.stopped.clone().run_until_cancelled_owned(open),
        );
        open.await.ok().flatten().ok_or_else(superseded)?
    }

    /// Returns the timeline if it has been opened.
    pub fn if_open(&self) -> Option<Arc<Timeline>> {
        self.timeline.get().cloned()
    }

    /// Has the changes of a relation written to its files at once, for as long as the result is kept.
    /// A job that follows the files needs that.
    pub fn follow_files(&self, url: &str) -> Arc<()> {
        self.followers.files.add(url)
    }

    /// Keeps the replaced files of a relation, or of all relations, for as long as the result is kept. A restored
    /// job needs that, because only its checkpoint names its files.
    pub fn lease_all_files(&self, url: Option<&str>) -> Arc<()> {
        self.followers.leases.add(url.unwrap_or(ANY_RELATION))
    }

    /// Returns the files of a relation that readers need.
    pub(crate) fn leased_files(&self, url: &str) -> Leased {
        match self.timeline.get() {
            Some(timeline) => timeline.leased_files(url),
            None if self.followers.lease_all_files_of(url) => Leased::All,
            None => Leased::default(),
        }
    }

    /// Marks a cursor as that of a running job, for as long as the result is kept.
    pub fn use_cursor(&self, name: &str) -> Arc<()> {
        self.followers.cursors.add(name)
    }

    /// Stops the timeline, because the master no longer leads.
    pub fn stop(&self) {
        self.stopped.cancel();
    }
}
