//! Whole timelines: group commits, changes of leader, and foreign commits.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use futures::future::try_join_all;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::maintenance::Maintenance;
use rainstorm_core::connector::timeline::Following;
use rainstorm_core::connector::{self, ConnectorContext};
use rainstorm_core::storage::Storage;
use rainstorm_core::time::SystemClock;
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Reply, Request, Snapshot};
use tokio::task::coop::unconstrained;

use super::store::{Fault, FaultyStore};
use crate::simulation::model::{Rows, definition};
use crate::{
    Access, Definition, Input, Opener, Timeline, Timestamp, ViewCommit, ViewJob, ViewSpec, Write,
};

const TIMEOUT: Duration = Duration::from_mins(1);

/// A leader of a cluster with one table.
pub(super) struct Leader {
    opener: Arc<Opener>,
    pub(super) timeline: Arc<Timeline>,
    pub(super) table: Arc<Definition>,
}

/// The job of a view that copies the table.
pub(super) struct Copier {
    pub(super) job: ViewJob,
    /// The URL that it reads.
    input: String,
    position: Option<Timestamp>,
    /// The changes of each tick that had any.
    pub(super) received: Vec<Rows>,
}

impl Drop for Leader {
    fn drop(&mut self) {
        self.opener.stop();
    }
}

impl Leader {
    pub(super) async fn open(store: &Arc<FaultyStore>, term: u64) -> Self {
        let storage = Storage::new([("sdfs".to_owned(), store.as_dyn())]);
        let context = ConnectorContext { storage, clock: Arc::new(SystemClock) };
        let opener = Opener::new(&store.as_dyn(), &context, term);
        let timeline = opener.open().await.unwrap();
        Self { opener, timeline, table: definition("t") }
    }

    pub(super) async fn insert(&self, value: i64) -> Result<Timestamp> {
        let locks = self.timeline.lock(&[(Arc::clone(&self.table), Access::Insert)]).await?;
        let write = Write { parts: Rows::of(&[value]).parts(), ..Write::default() };
        self.timeline.write(self.table.url(), write, locks).await
    }

    pub(super) async fn rows_of(&self, snapshot: &Snapshot) -> Rows {
        let mut batches = snapshot.read(&self.table.schema, &self.timeline.context);
        let mut rows = Rows::default();
        while let Some(batch) = batches.try_next().await.unwrap() {
            rows.add_batch(&Batch::insert(batch));
        }
        rows
    }

    /// Reads relations at one timestamp from `floor` on.
    pub(super) async fn read(&self, names: &[&str], floor: Timestamp) -> Vec<Rows> {
        let relations: Vec<_> = names.iter().map(|name| definition(name)).collect();
        let moment = self.timeline.read(&relations, floor, TIMEOUT).await.unwrap();
        assert_eq!(moment.behind, []);
        let mut rows = Vec::new();
        for relation in relations {
            rows.push(self.rows_of(&moment.snapshots[relation.url()]).await);
        }
        rows
    }

    /// Starts the job of a view. The view `hook` takes each refresh.
    pub(super) async fn start_view(&self, name: &str) -> Copier {
        self.start_view_of(name, &self.table).await
    }

    pub(super) async fn start_view_of(&self, name: &str, read: &Arc<crate::Definition>) -> Copier {
        let input = Input { relation: Arc::clone(read), following: Following::Changes };
        let spec = ViewSpec { inputs: vec![input], period_ms: 1, uses_clock: false };
        let view = definition(name);
        self.timeline.define_view(&view, spec).await.unwrap();
        let checkpoint = self.timeline.checkpoint(view.url());
        let position = checkpoint.map(|checkpoint| Timestamp(checkpoint.manifest.parse().unwrap()));
        let job = self.timeline.attach(view.url(), false).unwrap();
        let input = read.url().to_owned();
        Copier {
            job: job.taking_each_refresh(name == "hook"),
            input,
            position,
            received: Vec::new(),
        }
    }

    /// Lets a job complete its next tick.
    pub(super) async fn copy(&self, copier: &mut Copier) -> Result<()> {
        let (url, at) = (copier.input.clone(), copier.job.next_tick().await);
        let request = match copier.position {
            Some(after) => Request::Changes { url, after, until: at },
            None => Request::Snapshot { url, at },
        };
        let (rows, changed) = match self.timeline.answer(request).await? {
            Reply::Snapshot(snapshot) => (self.rows_of(&snapshot).await, snapshot.changed),
            Reply::Replaced { .. } => panic!("no relation is replaced"),
            Reply::Changes { parts, changed } => {
                let mut rows = Rows::default();
                for part in parts {
                    let mut batches = part.read(&self.table.schema, &self.timeline.context);
                    while let Some(batch) = batches.try_next().await? {
                        rows.add_batch(&batch);
                    }
                }
                (rows, changed)
            }
            Reply::Tail { .. } => panic!("no request has asked for that"),
        };
        copier.position = Some(changed);
        let (manifest, parts) = (changed.to_string().into(), rows.parts());
        copier.received.extend((!parts.is_empty()).then_some(rows));
        let commit = ViewCommit { tick: Some(at), number: 1, manifest, parts, is_restless: false };
        copier.job.commit(commit).await
    }

    /// Empties the files of the table, but does not get to tell the timeline.
    async fn truncate_and_crash(self) {
        self.timeline.flush(&self.table).await.unwrap();
        self.opener.stop();
        let sink = connector::sink(&self.table.sink_spec(), &self.timeline.context).unwrap();
        sink.maintain(&Maintenance::Truncate).await.unwrap();
    }

    fn records(&self) -> u64 {
        self.timeline.shared().state.next_record()
    }
}

#[tokio::test]
async fn the_number_of_records_does_not_grow_with_the_number_of_writers() {
    let leader = Leader::open(&Arc::default(), 1).await;
    leader.insert(0).await.unwrap();
    for writers in [1, 10, 100] {
        let (before, leader) = (leader.records(), &leader);
        let write = |value| async move {
            for _ in 0..5 {
                leader.insert(value).await?;
            }
            Ok::<_, Error>(())
        };
        // Each writer is a task of its own in the program, with its own budget of polls.
        unconstrained(try_join_all((0..writers).map(write))).await.unwrap();
        assert!(leader.records() - before <= 10, "{} for {writers}", leader.records() - before);
    }
}

#[tokio::test]
async fn the_number_of_records_does_not_grow_with_the_number_of_views() {
    let leader = Leader::open(&Arc::default(), 1).await;
    let mut copiers = Vec::new();
    for number in 0..20 {
        copiers.push(leader.start_view(&format!("v{number}")).await);
    }
    try_join_all(copiers.iter_mut().map(|copier| leader.copy(copier))).await.unwrap();
    let (at, before) = (leader.insert(7).await.unwrap(), leader.records());
    try_join_all(copiers.iter_mut().map(|copier| leader.copy(copier))).await.unwrap();
    assert!(leader.records() - before <= 2, "{}", leader.records() - before);
    assert_eq!(leader.read(&["v0", "v19"], at).await, [Rows::of(&[7]), Rows::of(&[7])]);
}

#[tokio::test]
async fn a_new_leader_has_every_acknowledged_write_and_fences_the_former_one() {
    let store: Arc<FaultyStore> = Arc::default();
    let former = Leader::open(&store, 1).await;
    former.insert(1).await.unwrap();
    former.timeline.flush(&former.table).await.unwrap();
    store.inject(&[Fault::Full]);
    former.insert(2).await.unwrap_err();
    store.inject(&[Fault::ReplyLost]);
    let last = former.insert(3).await.unwrap();

    let leader = Leader::open(&store, 2).await;
    assert!(leader.timeline.opened() > last);
    assert_eq!(
        former.insert(4).await.unwrap_err().to_string(),
        "the master is no longer the leader"
    );
    former.timeline.confirmed_now().await.unwrap_err();
    assert_eq!(leader.read(&["t"], last).await, [Rows::of(&[1, 3])]);
}

#[tokio::test]
async fn a_former_leader_confirms_no_tick_after_its_last_record() {
    let store = Arc::default();
    let former = Leader::open(&store, 1).await;
    let last = former.insert(1).await.unwrap();
    let _successor = Leader::open(&store, 2).await;
    former.timeline.confirm(last).await.unwrap();
    former.timeline.confirm(Timestamp(last.0 + 1)).await.unwrap_err();
}

#[tokio::test]
async fn a_former_leader_does_not_adopt_the_files_of_a_later_one() {
    let store = Arc::default();
    let former = Leader::open(&store, 1).await;
    let leader = Leader::open(&store, 2).await;
    leader.insert(1).await.unwrap();
    leader.timeline.flush(&leader.table).await.unwrap();
    let tables = [Arc::clone(&former.table)];
    let error = former.timeline.read(&tables, Timestamp(0), TIMEOUT).await.unwrap_err();
    assert_eq!(error.to_string(), "the master is no longer the leader");
}

#[tokio::test]
async fn a_foreign_commit_reaches_a_view_as_an_ordinary_change() {
    let leader = Leader::open(&Arc::default(), 1).await;
    leader.insert(1).await.unwrap();
    let mut copier = leader.start_view("v").await;
    leader.copy(&mut copier).await.unwrap();
    leader.insert(2).await.unwrap();
    leader.copy(&mut copier).await.unwrap();

    let sink = leader.opener.sink(&leader.table.sink_spec(), &leader.timeline.context).unwrap();
    sink.maintain(&Maintenance::Truncate).await.unwrap();
    leader.copy(&mut copier).await.unwrap();
    let at = leader.insert(3).await.unwrap();
    leader.copy(&mut copier).await.unwrap();
    assert_eq!(leader.read(&["t", "v"], at).await, [Rows::of(&[3]), Rows::of(&[3])]);
}

#[tokio::test]
async fn the_next_leader_absorbs_a_foreign_commit_that_a_crash_has_interrupted() {
    let store = Arc::default();
    let crashed = Leader::open(&store, 1).await;
    crashed.insert(1).await.unwrap();
    crashed.copy(&mut crashed.start_view("v").await).await.unwrap();
    crashed.truncate_and_crash().await;

    let leader = Leader::open(&store, 2).await;
    let mut copier = leader.start_view("v").await;
    // The view is exact before the commit, but the table's files from then are not known.
    let (rows, copied) =
        tokio::join!(leader.read(&["t", "v"], leader.timeline.opened()), leader.copy(&mut copier));
    copied.unwrap();
    assert_eq!(rows, [Rows::default(), Rows::default()]);
    assert_eq!(leader.timeline.why_broken(definition("v").url()), None);
}

#[tokio::test]
async fn a_writer_sees_a_foreign_commit_that_could_not_be_absorbed() {
    let store: Arc<FaultyStore> = Arc::default();
    let leader = Leader::open(&store, 1).await;
    leader.insert(1).await.unwrap();
    let sink = leader.opener.sink(&leader.table.sink_spec(), &leader.timeline.context).unwrap();
    store.inject(&[Fault::Full]);
    sink.maintain(&Maintenance::Truncate).await.unwrap_err();

    let tables = [(Arc::clone(&leader.table), Access::Update)];
    let _locks = leader.timeline.lock(&tables).await.unwrap();
    let latest = leader.timeline.latest(leader.table.url()).unwrap();
    assert_eq!(leader.rows_of(&latest).await, Rows::default());
}

#[tokio::test]
async fn a_job_that_has_been_replaced_cannot_complete_a_tick() {
    let leader = Leader::open(&Arc::default(), 1).await;
    let at = leader.insert(1).await.unwrap();
    let mut replaced = leader.start_view("v").await;
    let tick = replaced.job.next_tick().await;
    let mut copier = leader.start_view("v").await;
    replaced.job.unchanged(tick, false);
    assert!(leader.timeline.behind_since(definition("v").url()).is_some());
    leader.copy(&mut copier).await.unwrap();
    assert_eq!(leader.read(&["v"], at).await, [Rows::of(&[1])]);
}
