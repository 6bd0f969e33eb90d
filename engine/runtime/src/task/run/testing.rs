//! A ticked source, and a job that tests drive from tick to tick on a clock that stands still.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::options::OptionResult;
use rainstorm_core::connector::timeline::{Definition, Following, ManagedScan, Reads, Timestamp};
use rainstorm_core::connector::{
    self, Capabilities, Connector, ConnectorContext, Fetch, RowDetails, SourceReader, SourceRef,
    Split, SplitEnumerator, SplitState, TableOptions,
};
use rainstorm_core::graph::{
    ChangelogMode, Edge, JobGraph, JobSettings, OperatorNode, OperatorSpec, Partitioning, SinkSpec,
    SinkTarget, SourceSpec, Stage,
};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::option::OptionSpec;
use rainstorm_core::storage::Storage;
use rainstorm_core::sync::lock;
use rainstorm_core::time::{SimulatedClock, TimestampMs};
use rainstorm_core::{Attempt, Epoch, Generation, JobId, OperatorId, Result, StageId};
use tokio::sync::mpsc;

use crate::operator::testing::{batch, schema, text};
use crate::state::{StateTable, TaskSnapshot};
use crate::task::{
    ClientSink, LocalSources, Task, TaskCommand, TaskEvent, TaskId, TaskSplits, run_with,
    wire_groups,
};

/// The columns of every table.
pub(super) fn columns() -> SchemaRef {
    schema("ts:ts n:int")
}

/// A connector whose option `changes` has lines such as `20: + 5 1`: a time, and a change then.
#[derive(Debug)]
struct Ticked;

impl Connector for Ticked {
    fn name(&self) -> &'static str {
        "ticked"
    }

    fn options(&self) -> &'static [OptionSpec] {
        &[]
    }

    fn describe(&self, _table: &TableOptions) -> OptionResult<Capabilities> {
        unreachable!("no table is declared")
    }

    fn source(&self, spec: &SourceSpec, _context: &ConnectorContext) -> OptionResult<SourceRef> {
        let lines = spec.options["changes"].lines().filter_map(|line| line.split_once(':'));
        let changes = lines.map(|(at, row)| (at.trim().parse().unwrap(), row.to_owned())).collect();
        Ok(connector::enumerated(Arc::new(Script { changes, next: 0, until: None })))
    }
}

#[derive(Debug, Clone)]
struct Script {
    changes: Vec<(TimestampMs, String)>,
    next: usize,
    until: Option<TimestampMs>,
}

#[async_trait]
impl SplitEnumerator for Script {
    fn bounded(&self) -> bool {
        false
    }

    fn is_ticked(&self) -> bool {
        true
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        unreachable!("the job deals out its splits")
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(self.clone()))
    }
}

#[async_trait]
impl SourceReader for Script {
    fn add(&mut self, split: &Split) -> Result<()> {
        self.next = split.position.parse().unwrap();
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        let Some(until) = self.until else { return std::future::pending().await };
        let change = self.changes.get(self.next).filter(|(at, _)| *at <= until);
        let (rows, weights) = batch(&columns(), change.map_or("", |(_, row)| row)).into_parts();
        self.next += rows.num_rows();
        self.until = self.until.filter(|_| rows.num_rows() > 0);
        let details = RowDetails { weights, ..RowDetails::default() };
        Ok(Fetch { split: 0, rows, details, is_last: false })
    }

    fn position(&self, _split: usize) -> String {
        self.next.to_string()
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        None
    }

    fn can_checkpoint(&self) -> bool {
        self.until.is_none()
    }

    fn tick(&mut self, at: Timestamp) {
        assert_eq!(self.until.replace(at.ms()), None, "a tick within a tick");
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}

/// Creates a ticked table with these changes.
pub(super) fn table(id: u64, changes: &str) -> SourceSpec {
    connector::register(&Ticked);
    let relation = Arc::new(Definition {
        name: "t".to_owned(),
        options: BTreeMap::new(),
        schema: columns(),
        key: Vec::new(),
        partition_by: Vec::new(),
        kind_column: None,
        is_log: false,
    });
    let mut options = BTreeMap::from([("changes".to_owned(), changes.to_owned())]);
    let reads = Reads::Ticks(Following::Changes);
    ManagedScan { relation, reads, indexes: Vec::new(), files: None }.add_to(&mut options);
    SourceSpec {
        id: OperatorId(id),
        table: "t".to_owned(),
        connector: "ticked".to_owned(),
        options,
        table_schema: columns(),
        schema: columns(),
        filters: Vec::new(),
        limit: None,
        prepare: Vec::new(),
        watermark: None,
        query: None,
    }
}

/// Creates a view. Each table has two subtasks, and feeds its own port of the first operator.
pub(super) fn view(
    tables: Vec<SourceSpec>,
    changelog: ChangelogMode,
    operators: Vec<(OperatorSpec, SchemaRef)>,
) -> JobGraph {
    let (last, mut inputs) = (StageId(tables.len() as u32), vec![columns(); tables.len()]);
    let edge = |port: usize| Edge {
        from: StageId(port as u32),
        to: last,
        port,
        partitioning: Partitioning::Hash(Vec::new()),
        schema: columns(),
        changelog,
    };
    let edges = (0..tables.len()).map(edge).collect();
    let stage = |id, source| Stage { id, parallelism: 2, source, chain: Vec::new(), sink: None };
    let mut stages: Vec<_> =
        (0..).zip(tables).map(|(id, it)| stage(StageId(id), Some(it))).collect();
    let node = |(id, (spec, output)): (u64, (OperatorSpec, SchemaRef))| {
        let inputs = std::mem::replace(&mut inputs, vec![Arc::clone(&output)]);
        OperatorNode { id: OperatorId(id), spec, inputs, output }
    };
    let chain = (10..).zip(operators).map(node).collect();
    let sink = SinkSpec {
        id: OperatorId(99),
        table: "client".to_owned(),
        target: SinkTarget::Client,
        schema: inputs.remove(0),
        changelog: ChangelogMode::Retract,
        upsert_key: None,
    };
    stages.push(Stage { parallelism: 1, chain, sink: Some(sink), ..stage(last, None) });
    JobGraph { stages, edges, settings: JobSettings::default() }
}

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

#[async_trait]
impl ClientSink for Lines {
    async fn send(&mut self, batch: Batch) -> Result<()> {
        lock(&self.0).extend(text(&batch));
        Ok(())
    }
}

/// The running tasks of a job.
pub(super) struct Job {
    pub(super) clock: Arc<SimulatedClock>,
    pub(super) sources: Arc<LocalSources>,
    commands: Vec<mpsc::UnboundedSender<TaskCommand>>,
    events: Vec<mpsc::UnboundedReceiver<TaskEvent>>,
    lines: Lines,
    /// The snapshots of the last checkpoint, by task.
    pub(super) snapshots: Vec<TaskSnapshot>,
}

impl Job {
    /// Starts a job, after the first checkpoint of another if `restored` has its snapshots. The
    /// second subtask of each table has its split.
    pub(super) fn start(graph: &JobGraph, restored: &[TaskSnapshot]) -> Self {
        Self::start_as(graph, restored, true)
    }

    pub(super) fn start_as(graph: &JobGraph, restored: &[TaskSnapshot], is_view: bool) -> Self {
        let (graph, tasks) =
            (Arc::new(graph.clone()), wire_groups(graph, |_| true, |_| (), |_, _| {}));
        let known = graph.stages.iter().map(|stage| (stage.id, ["0".to_owned()].into())).collect();
        let sources = LocalSources::new(&graph, &tasks.keys().copied().collect(), known).unwrap();
        let mut job = Self {
            clock: Arc::new(SimulatedClock::new(1_000_000)),
            sources: Arc::new(sources.for_view(is_view)),
            commands: Vec::new(),
            events: Vec::new(),
            lines: Lines::default(),
            snapshots: Vec::new(),
        };
        for (index, (id, channels)) in tasks.into_iter().enumerate() {
            let (splits, state) = start_of(id, restored.get(index));
            let (commands, events) = (mpsc::unbounded_channel(), mpsc::unbounded_channel());
            let clock = Arc::clone(&job.clock);
            let task = Task {
                job: JobId::new("test"),
                generation: Generation(1),
                attempt: Attempt(0),
                id,
                graph: Arc::clone(&graph),
                inputs: channels.inputs,
                outputs: channels.outputs,
                splits: TaskSplits::Own(splits),
                state,
                commands: commands.1,
                connectors: ConnectorContext { storage: Storage::default(), clock },
                client: Some(Box::new(job.lines.clone())),
                memory: Arc::new(MemoryBudget::new(1 << 30)),
                metrics: Arc::default(),
            };
            let (sources, reports) = (Arc::clone(&job.sources), events.0);
            rainstorm_base::spawn(async move { run_with(task, &sources, reports).await });
            job.commands.push(commands.0);
            job.events.push(events.1);
        }
        job
    }

    /// Sends the command of a checkpoint to all tasks.
    pub(super) fn command(&self, epoch: u64) {
        for commands in &self.commands {
            // A task may have failed.
            let _ = commands.send(TaskCommand::Checkpoint(Epoch(epoch)));
        }
    }

    pub(super) fn trigger(&self, epoch: u64, at: TimestampMs) {
        self.sources.checkpoint_triggered(Epoch(epoch), Some(Timestamp::from_ms(at)));
        self.command(epoch);
    }

    /// Takes a checkpoint. Returns the rows that precede its barrier, or the error of a task.
    pub(super) async fn tick(&mut self, epoch: u64, at: TimestampMs) -> String {
        self.trigger(epoch, at);
        self.passed(epoch).await
    }

    /// Waits until all tasks have passed a barrier.
    pub(super) async fn passed(&mut self, wanted: u64) -> String {
        self.snapshots.clear();
        for events in &mut self.events {
            loop {
                let event = tokio::time::timeout(Duration::from_mins(1), events.recv()).await;
                match event.expect("no deadlock").expect("a running task") {
                    TaskEvent::Snapshot { epoch, snapshot, .. } if epoch.0 == wanted => {
                        break self.snapshots.push(snapshot);
                    }
                    TaskEvent::Failed(error) => return error.to_string(),
                    _ => {}
                }
            }
        }
        self.lines()
    }

    /// Takes the rows that the job has emitted.
    pub(super) fn lines(&self) -> String {
        std::mem::take(&mut *lock(&self.lines.0)).join(", ")
    }

    /// Returns the error of the last task, if it has failed.
    pub(super) fn failure(&mut self) -> Option<String> {
        match self.events.last_mut()?.try_recv() {
            Ok(TaskEvent::Failed(error)) => Some(error.to_string()),
            _ => None,
        }
    }
}

/// Returns the splits and the state that a task starts with.
fn start_of(
    id: TaskId,
    restored: Option<&TaskSnapshot>,
) -> (Vec<SplitState>, BTreeMap<OperatorId, Vec<StateTable>>) {
    if let Some(snapshot) = restored {
        return (snapshot.splits.clone(), snapshot.operators.clone());
    }
    let split = SplitState::unread(Split { id: "0".to_owned(), position: "0".to_owned() });
    (Vec::from_iter((id.subtask == 1).then_some(split)), BTreeMap::new())
}

/// Lets all tasks run until they wait.
pub(super) async fn settle() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}
