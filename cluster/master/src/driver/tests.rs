//! Tests of the driver, with fake workers and an in-memory store.

use std::time::Duration;

use arrow::datatypes::{DataType, Field, Schema};
use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_core::connector::{
    self, Capabilities, Committable, Connector, SourceReader, SourceRef, Split, SplitEnumerator,
    SplitState, TableOptions,
};
use rainstorm_core::graph::{
    ChangelogMode, JobGraph, JobSettings, SinkSpec, SinkTarget, SourceSpec, Stage,
};
use rainstorm_core::option::{OptionResult, OptionSpec};
use rainstorm_core::{Attempt, Epoch, Error, Generation, JobId, OperatorId, StageId};
use rainstorm_jobs::{RestorePoint, WorkerMessage, WorkerSnapshot};
use rainstorm_runtime::task::TaskId;

use super::*;
use crate::testing::{Answer, FakeMembers, FakeWorker, files, master};

const SOURCE: OperatorId = OperatorId(1);
const SINK: OperatorId = OperatorId(2);
const TASK: TaskId = TaskId { stage: StageId(0), subtask: 0 };

/// Creates a job with one task, which takes checkpoints on request and at its end.
fn graph(connector: &str) -> SharedGraph {
    let schema = Arc::new(Schema::new(vec![Field::new("n", DataType::Int64, true)]));
    let source = SourceSpec {
        id: SOURCE,
        table: "numbers".into(),
        connector: connector.into(),
        options: BTreeMap::new(),
        table_schema: Arc::clone(&schema),
        schema: Arc::clone(&schema),
        filters: vec![],
        limit: None,
        prepare: vec![],
        watermark: None,
        query: None,
    };
    let sink = SinkSpec {
        id: SINK,
        table: "out".into(),
        target: SinkTarget::Client,
        schema,
        changelog: ChangelogMode::AppendOnly,
        upsert_key: None,
    };
    let stage = Stage {
        id: TASK.stage,
        parallelism: 1,
        source: Some(source),
        chain: vec![],
        sink: Some(sink),
    };
    let settings = JobSettings { checkpoint_interval: None, ..JobSettings::default() };
    Arc::new(JobGraph { stages: vec![stage], edges: vec![], settings })
}

/// A running driver, whose workers the test impersonates.
struct Test {
    members: Arc<FakeMembers>,
    files: Arc<dyn ObjectStore>,
    store: CheckpointStore,
    job: Arc<Job>,
    generation: Generation,
}

impl Test {
    async fn start(connector: &str) -> Self {
        Self::start_over_files(connector, files(), None).await
    }

    /// Starts the job on a new master over existing files.
    async fn start_over_files(
        connector: &str,
        files: Arc<dyn ObjectStore>,
        restore: Option<RestorePoint>,
    ) -> Self {
        let members = Arc::new(FakeMembers::default());
        let master = master(&members, &files).await;
        let store = CheckpointStore::new(Arc::clone(&files), Path::from("jobs/copy/steps/1"), "m");
        let id = JobId::new("copy");
        let (job, messages) = master.jobs.add(id.clone(), "copy", true, 0).unwrap();
        let run = JobRun {
            resumes: false,
            graph: graph(connector),
            semantics: Semantics::default(),
            choices: rainstorm_jobs::PlanChoices::new(),
            config: JobConfig { restore, ..JobConfig::new(id) },
            store: store.clone(),
            supersedes: vec![],
            results: None,
            is_named: true,
            submission: None,
            last_attempt: None,
        };
        rainstorm_base::spawn(master.runner.clone().drive(Arc::clone(&job), run, messages));
        let generation = Generation(if restore.is_some() { 2 } else { 1 });
        Self { members, files, store, job, generation }
    }

    /// Adds a worker to the cluster.
    async fn join(&self, name: &str) -> FakeWorker {
        let worker = FakeWorker::default();
        self.members.join(name, 1, &worker.serve().await);
        worker
    }

    fn says(&self, worker: &str, attempt: u32, message: WorkerMessage) {
        let (worker, attempt) = (WorkerId::new(worker), Attempt(attempt));
        self.job.send(Message::Worker(worker, self.generation, attempt, message));
    }

    /// Reports a worker's snapshot for a checkpoint.
    fn saves(&self, worker: &str, attempt: u32, epoch: u64) {
        self.makes_ready(worker, attempt, epoch, &[], None);
    }

    /// Has a worker report a snapshot with a committable, and optionally with a failure to store
    /// its state.
    fn makes_ready(
        &self,
        worker: &str,
        attempt: u32,
        epoch: u64,
        made: &[(u64, &str)],
        failure: Option<Failure>,
    ) {
        let split = Split { id: "s".into(), position: epoch.to_string() };
        let split = SplitState { split, watermark: i64::MIN, finished: false };
        let splits = BTreeMap::from([(SOURCE, vec![split])]);
        let made =
            made.iter().map(|(epoch, made)| (Epoch(*epoch), Committable((*made).to_owned())));
        let committables = BTreeMap::from([(SINK, made.collect())]);
        let snapshot =
            WorkerSnapshot { splits, committables, failure, ..WorkerSnapshot::default() };
        let snapshot = Box::new(snapshot);
        self.says(worker, attempt, WorkerMessage::Snapshot(Epoch(epoch), snapshot));
    }

    /// Returns the committables of the last checkpoint that `head` names.
    async fn published(&self) -> Vec<String> {
        let held = self.store.head().await.unwrap().expect("the job is claimed");
        let named = held.head.savepoints.iter().chain(&held.head.checkpoints);
        let last = named.max_by_key(|checkpoint| checkpoint.epoch).expect("a checkpoint");
        let manifest = self.store.manifest(last).await.unwrap();
        manifest.sinks.into_values().flatten().collect()
    }

    /// Returns the checkpoints that `head` names, and whether each is the last.
    async fn committed(&self) -> Vec<(u64, bool)> {
        let held = self.store.head().await.unwrap().expect("the job is claimed");
        let named = held.head.savepoints.iter().chain(&held.head.checkpoints);
        named.map(|checkpoint| (checkpoint.epoch, checkpoint.last)).collect()
    }
}

#[tokio::test]
async fn a_job_ends_once_head_names_its_last_checkpoint() {
    let test = Test::start("datagen").await;
    let one = test.join("one").await;
    assert_eq!(one.asked("start").await, ["deploy 1", "start"]);
    let saved = async {
        one.asked("trigger 1").await;
        test.saves("one", 1, 1);
    };
    let (path, ()) = tokio::join!(test.job.save(), saved);
    assert!(path.unwrap().starts_with("/jobs/copy/steps/1/manifests/"));
    test.says("one", 1, WorkerMessage::Finished(TASK));
    one.asked("trigger 2").await;
    assert_eq!(test.job.state(), JobState::Running, "the sink's staged output is not committed");
    test.saves("one", 1, 2);
    assert_eq!(test.job.ended().await, (JobState::Finished, None));
    assert!(test.committed().await.contains(&(2, true)));
    let known = rainstorm_jobs::record::JobRecords::new(&test.files).past_jobs().await.unwrap();
    assert_eq!((&*known[0].id, &*known[0].state), ("copy", "finished"), "the next master lists it");
    one.asked("cancel").await;
}

#[tokio::test]
async fn a_job_resumes_from_its_last_checkpoint_with_another_worker() {
    let test = Test::start("datagen").await;
    let one = test.join("one").await;
    one.asked("start").await;
    let saved = async {
        one.asked("trigger 1").await;
        test.saves("one", 1, 1);
    };
    let (saved, ()) = tokio::join!(test.job.save(), saved);
    saved.unwrap();
    // The worker no longer replies, and the job does not wait for it.
    one.answer("cancel", Answer::Hang);
    test.says("one", 1, WorkerMessage::Failed(Failure::new(ErrorKind::Retry, "a broken channel")));
    one.asked("cancel").await;
    test.members.die("one");
    let two = test.join("two").await;
    assert_eq!(two.asked("start").await, ["deploy 2", "start"]);
    let (restarts, reason) = test.job.restarts();
    assert_eq!((restarts, &*reason), (1, "a broken channel"));
    // A late report of the first attempt is ignored.
    test.says("one", 1, WorkerMessage::Finished(TASK));
    test.says("two", 2, WorkerMessage::Finished(TASK));
    two.asked("trigger 2").await;
    test.saves("two", 2, 2);
    assert_eq!(test.job.ended().await.0, JobState::Finished);
}

#[tokio::test]
async fn what_sinks_made_ready_is_lost_only_with_the_attempt_whose_rows_come_again() {
    let test = Test::start("datagen").await;
    let one = test.join("one").await;
    one.asked("start").await;
    let failed = || Some(Failure::new(ErrorKind::Retry, "the disk is full"));
    let saved = async {
        one.asked("trigger 1").await;
        test.makes_ready("one", 1, 1, &[(1, "a")], failed());
        one.asked("trigger 2").await;
        test.makes_ready("one", 1, 2, &[(1, "a"), (2, "b")], None);
    };
    let (saved, ()) = tokio::join!(test.job.save(), saved);
    saved.unwrap();
    assert_eq!(test.published().await, ["a", "b"], "of the checkpoint that failed, too");

    // The worker has a committable that no checkpoint names, and dies with its master.
    test.job.send(Message::Savepoint);
    one.asked("trigger 3").await;
    test.makes_ready("one", 1, 3, &[(3, "c")], failed());
    let next =
        Test::start_over_files("datagen", Arc::clone(&test.files), Some(RestorePoint::Latest))
            .await;
    let two = next.join("two").await;
    two.asked("start").await;
    assert_eq!(*two.positions.lock().unwrap(), ["2"], "the rows of c are read again");
    let saved = async {
        two.asked("trigger 3").await;
        next.makes_ready("two", 1, 3, &[(3, "c again")], None);
    };
    let (saved, ()) = tokio::join!(next.job.save(), saved);
    saved.unwrap();
    assert_eq!(next.published().await, ["c again"]);
    // The first master is still alive, but another has rewritten `head`.
    one.asked("trigger 4").await;
    test.makes_ready("one", 1, 4, &[(3, "c"), (4, "d")], None);
    while test.job.state() == JobState::Running {
        tokio::task::yield_now().await;
    }
    assert_eq!(next.published().await, ["c again"]);
}

#[tokio::test]
async fn a_job_that_cannot_be_prepared_claims_nothing() {
    let test = Test::start("nothing").await;
    let (state, failure) = test.job.ended().await;
    assert_eq!(state, JobState::Failed);
    assert!(failure.expect("a reason").text().contains("nothing"));
    assert!(test.store.head().await.unwrap().is_none());
}

#[tokio::test]
async fn a_job_that_is_cancelled_does_not_wait_for_a_worker_that_dies() {
    let test = Test::start("datagen").await;
    let one = test.join("one").await;
    one.asked("start").await;
    one.answer("cancel", Answer::Hang);
    test.job.send(Message::Cancel);
    one.asked("cancel").await;
    test.members.die("one");
    let ended = tokio::time::timeout(Duration::from_secs(5), test.job.ended()).await;
    assert_eq!(ended.expect("at once").0, JobState::Cancelled);
}

/// A connector whose source has an enumerator. The one named `down` cannot list its splits.
#[derive(Debug)]
struct Enumerated(&'static str);

impl Connector for Enumerated {
    fn name(&self) -> &'static str {
        self.0
    }

    fn options(&self) -> &'static [OptionSpec] {
        &[]
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        Capabilities::of_source(self, table)
    }

    fn source(&self, _: &SourceSpec, _: &ConnectorContext) -> OptionResult<SourceRef> {
        Ok(connector::enumerated(Arc::new(Self(self.0))))
    }
}

#[async_trait::async_trait]
impl SplitEnumerator for Enumerated {
    fn bounded(&self) -> bool {
        false
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        if self.0 == "down" {
            return Err(Error::External { message: "no broker".into(), is_transient: true });
        }
        Ok(vec![Split { id: "s".into(), position: "0".into() }])
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Err(Error::Internal("a master reads nothing".into()))
    }
}

#[tokio::test]
async fn readers_learn_of_each_commit_before_their_tasks_are_released() {
    connector::register(&Enumerated("up"));
    let test = Test::start("up").await;
    let one = test.join("one").await;
    one.asked("start").await;
    test.job.send(Message::Savepoint);
    one.asked("trigger 1").await;
    test.saves("one", 1, 1);
    one.answer("committed", Answer::Refuse(tonic::Status::unavailable("a lost notice")));
    test.says("one", 1, WorkerMessage::Finished(TASK));
    assert_eq!(one.asked("trigger 2").await, ["committed 1", "trigger 2"]);
    test.saves("one", 1, 2);
    assert_eq!(one.asked("cancel").await, ["committed 2", "cancel"]);
    assert_eq!(test.job.ended().await, (JobState::Finished, None));
}

#[tokio::test]
async fn a_job_that_waits_for_its_splits_says_why_and_can_be_cancelled() {
    connector::register(&Enumerated("down"));
    let test = Test::start("down").await;
    while test.job.describe().error != "waiting for the splits of table 'numbers': no broker" {
        assert!(!test.job.state().is_end());
        tokio::task::yield_now().await;
    }
    test.job.send(Message::Cancel);
    assert_eq!(test.job.ended().await, (JobState::Cancelled, None));
    assert!(test.store.head().await.unwrap().is_none());
}
