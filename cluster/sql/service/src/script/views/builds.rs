//! What the leader knows of each build, and wakes its reconciler when the catalog changes for it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_base::time::TimestampMs;
use rainstorm_catalog::{Catalog, Materialization, Namespace, TableDefinition};
use rainstorm_core::graph::JobGraph;
use rainstorm_master::registry::job::{Freshness, Job};
use rainstorm_pipelines::build::State;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use crate::session::catalog::Snapshot;

/// The builds of one leader.
#[derive(Default)]
pub(crate) struct Views {
    /// The builds that have a reconciler, by name.
    pub(super) builds: Mutex<BTreeMap<String, Arc<Build>>>,
    /// Locked from reading the catalog until its version is noted, so that versions stay in order.
    pub(super) index: tokio::sync::Mutex<Index>,
    /// Whether the task that follows the catalog has been started.
    pub(super) is_watching: AtomicBool,
    /// Held while a build of release 0.2 moves to the timeline, and whether none is left.
    pub(super) moving: tokio::sync::Mutex<()>,
    pub(super) have_moved: AtomicBool,
    /// Whether a mirrored table has had obstacles under this leader, so that views may be forbidden.
    pub(super) has_obstacles: AtomicBool,
    /// The ids of the drafts whose statements are running. A draft of a switch has the definitions that it reads.
    pub(super) drafting: Mutex<BTreeMap<String, Option<Arc<Catalog>>>>,
}

/// The views of the last version of the catalog.
#[derive(Default)]
pub(super) struct Index {
    pub(super) snapshot: Arc<Snapshot>,
    by_id: BTreeMap<String, Arc<TableDefinition>>,
}

/// One build of a view.
pub(super) struct Build {
    /// The name of the build, its job and its directory.
    pub(super) name: String,
    /// The URL of that directory, by which the timeline knows it.
    pub(super) url: String,
    /// The state that its reconciler has published last.
    pub(super) state: watch::Sender<State>,
    /// The last job that this leader has started for it.
    pub(super) job: watch::Sender<Option<Arc<Job>>>,
    /// Makes its reconciler take another step.
    pub(super) wake: Notify,
    pub(super) removed: CancellationToken,
    pub(super) notes: Mutex<Notes>,
}

/// The facts about a build that nobody waits for.
#[derive(Default)]
pub(super) struct Notes {
    /// The definitions of its view and of its inputs, as its reconciler last saw them.
    seen: Vec<Arc<TableDefinition>>,
    /// The id of its view in the catalog, while it is the newest build.
    pub(super) object: Option<u64>,
    /// How current an earlier job has left its rows.
    freshness: Freshness,
    /// The time of its last checkpoint, if no job has taken one under this leader.
    pub(super) stored_ms: Option<TimestampMs>,
    /// Whether it keeps results of an earlier release, which have been corrected since.
    pub(super) has_old_results: bool,
    /// The transient error that its reconciler is waiting out.
    pub(super) retried_error: Option<String>,
    /// Whether a statement waits for it to recover from a failure.
    pub(super) is_awaited: bool,
    /// The limit of errors with which its job runs, or will be started.
    pub(super) error_limit: Option<u64>,
}

/// What the catalog says about a build.
pub(super) enum Role {
    /// It is the newest build of this view.
    Newest(Arc<TableDefinition>, Box<Materialization>),
    /// It is served while a newer build catches up.
    Served,
    Replaced,
    /// Its view is missing without a DROP, so its files may be needed.
    Orphaned,
    Dropped,
}

/// Returns the URL of the directory of a build.
pub(super) fn url_of(build: &str) -> String {
    format!("sdfs:///{}/{build}", Materialization::DIRECTORY)
}

/// Returns the id of the view that a build belongs to.
pub(super) fn view_id(build: &str) -> &str {
    build.rsplit_once('-').map_or(build, |(id, _)| id)
}

impl Views {
    /// Returns the graph of a view's newest job.
    pub(in crate::script) fn graph_of(&self, record: &Materialization) -> Option<Arc<JobGraph>> {
        self.newest(record)?.job()?.graph()
    }

    /// Returns whether every view is known to be on the timeline.
    pub(in crate::script) fn have_moved(&self) -> bool {
        self.have_moved.load(Ordering::Acquire)
    }

    /// Returns the definitions that the draft of a running switch reads.
    pub(super) fn catalog_of_draft(&self, role: &Role) -> Option<Arc<Catalog>> {
        let Role::Newest(view, record) = role else { return None };
        view.is_draft_of_switch().then(|| lock(&self.drafting).get(&record.id)?.clone())?
    }

    pub(super) fn build(&self, name: &str) -> Option<Arc<Build>> {
        lock(&self.builds).get(name).cloned()
    }

    pub(super) fn newest(&self, record: &Materialization) -> Option<Arc<Build>> {
        self.build(&record.build_name(record.build))
    }

    pub(super) fn served(&self, record: &Materialization) -> Option<Arc<Build>> {
        self.build(&record.build_name(record.served?))
    }

    /// Returns the names of the builds of a view that have a reconciler.
    pub(super) fn builds_of(&self, id: &str) -> Vec<String> {
        lock(&self.builds).keys().filter(|name| view_id(name) == id).cloned().collect()
    }

    /// Records that a build keeps results that have been corrected since.
    pub(in crate::script) fn note_old_results(&self, build: &str) {
        self.build(build).inspect(|build| lock(&build.notes).has_old_results = true);
    }

    /// Records the job of a build, and returns the job that it replaces.
    pub(in crate::script) fn note_job(&self, job: &Arc<Job>) -> Option<Arc<Job>> {
        let build = self.build(&job.script)?;
        let freshness = build.freshness();
        lock(&build.notes).freshness = freshness;
        build.job.send_replace(Some(Arc::clone(job)))
    }

    /// Returns whether a job belongs to a view.
    pub(in crate::script) fn has_job(&self, name: &str) -> bool {
        lock(&self.builds).contains_key(name)
    }

    /// Wakes the reconcilers whose definitions differ in a new version of the catalog.
    pub(super) fn wake_outdated(&self, index: &Index) {
        let is_current = |seen: &Arc<TableDefinition>| {
            let now = index.snapshot.catalog.exact_table(&seen.name);
            now.is_some_and(|now| Arc::ptr_eq(now, seen))
        };
        for build in lock(&self.builds).values() {
            let seen = &lock(&build.notes).seen;
            if seen.is_empty() || !seen.iter().all(is_current) {
                build.wake.notify_one();
            }
        }
    }
}

impl Index {
    /// Moves to another version of the catalog. Returns the newest and the served builds of the
    /// views that have changed. Only their records are parsed.
    pub(super) fn advance(&mut self, snapshot: Arc<Snapshot>) -> Vec<String> {
        let before = std::mem::replace(&mut self.snapshot, snapshot);
        let changes = self.snapshot.catalog.changes_since(&before.catalog);
        let names = changes.iter().filter(|it| it.0 == Namespace::Relation).map(|it| &it.1);
        for id in names.clone().filter_map(|name| before.catalog.exact_table(name)?.view_id()) {
            self.by_id.remove(id);
        }
        let tables = names.filter_map(|name| self.snapshot.catalog.exact_table(name));
        let changed: Vec<_> =
            tables.filter_map(|it| Some((it.view_id()?.to_owned(), Arc::clone(it)))).collect();
        self.by_id.extend(changed.iter().cloned());
        let mut builds = Vec::new();
        for record in changed.iter().filter_map(|(_, view)| view.materialization()) {
            let numbers = record.served.into_iter().chain([record.build]);
            builds.extend(numbers.map(|number| record.build_name(number)));
        }
        builds
    }

    pub(super) fn views_where(
        &self,
        is_wanted: impl Fn(&TableDefinition) -> bool,
    ) -> Vec<Arc<TableDefinition>> {
        self.by_id.values().filter(|view| is_wanted(view)).cloned().collect()
    }

    /// Returns the role of a build, and notes the definitions that its reconciler acts on.
    pub(super) fn role_of(&self, build: &Build) -> Role {
        let (id, catalog) = (view_id(&build.name), &self.snapshot.catalog);
        let view = self.by_id.get(id).and_then(|view| Some((view, view.materialization()?)));
        let Some((view, record)) = view else {
            let mut notes = lock(&build.notes);
            notes.seen.clear();
            notes.object = None;
            return if self.snapshot.has_dropped(id) { Role::Dropped } else { Role::Orphaned };
        };
        let inputs = record.inputs().iter().filter_map(|name| catalog.exact_table(name));
        let is_newest = record.build_name(record.build) == build.name;
        let mut notes = lock(&build.notes);
        notes.seen = inputs.chain([view]).cloned().collect();
        notes.object = catalog.id(Namespace::Relation, &view.name).filter(|_| is_newest);
        if is_newest {
            Role::Newest(Arc::clone(view), Box::new(record))
        } else if record.served.is_some_and(|served| record.build_name(served) == build.name) {
            Role::Served
        } else {
            Role::Replaced
        }
    }
}

impl Build {
    pub(super) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            url: url_of(name),
            state: watch::Sender::default(),
            job: watch::Sender::default(),
            wake: Notify::new(),
            removed: CancellationToken::new(),
            notes: Mutex::default(),
        }
    }

    pub(super) fn state(&self) -> State {
        self.state.borrow().clone()
    }

    pub(super) fn job(&self) -> Option<Arc<Job>> {
        self.job.borrow().clone()
    }

    /// Returns how current its rows are, as far as the jobs of this leader have shown.
    pub(super) fn freshness(&self) -> Freshness {
        let own = self.job().map(|job| job.freshness()).filter(|it| it.as_of_ms.is_some());
        own.unwrap_or_else(|| lock(&self.notes).freshness)
    }
}
