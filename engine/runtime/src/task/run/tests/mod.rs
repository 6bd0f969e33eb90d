//! Tests of the event loop of a task, on a simulated clock.

mod ticks;

use std::collections::BTreeMap;
use std::time::Duration;

use arrow::array::{RecordBatch, TimestampMillisecondArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, col, lit};
use rainstorm_core::connector::{ConnectorContext, Split, SplitState};
use rainstorm_core::graph::{
    ChangelogJoinSpec, ChangelogMode, Edge, JobGraph, JobSettings, OperatorNode, OperatorSpec,
    Partitioning, SourceSpec, Stage, WatermarkSpec,
};
use rainstorm_core::storage::Storage;
use rainstorm_core::time::{Clock, SimulatedClock};
use rainstorm_core::{Attempt, Generation, JobId, OperatorId, StageId};

use super::testing::settle;
use super::*;
use crate::operator::testing;
use crate::task::{InputChannel, Message, OutputChannels, Receiver, TaskId, TaskSplits, channel};

const THREE_ROWS: &str = "{\"ts\": \"1970-01-01 00:00:00.010\"}\n
{\"ts\": \"1970-01-01 00:00:00.020\"}\n
{\"ts\": \"1970-01-01 00:00:00.030\"}";

fn schema() -> SchemaRef {
    let time = DataType::Timestamp(TimeUnit::Millisecond, None);
    Arc::new(Schema::new(vec![Field::new("ts", time, true)]))
}

/// A table of three rows, 100 ms apart, that stays open forever.
fn source() -> SourceSpec {
    let options = [("rows", THREE_ROWS), ("bounded", "false"), ("batch-interval-ms", "100")];
    let own = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    SourceSpec {
        id: OperatorId(1),
        table: "t".to_owned(),
        connector: "values".to_owned(),
        options: options.map(own).into(),
        table_schema: schema(),
        schema: schema(),
        filters: Vec::new(),
        limit: None,
        prepare: Vec::new(),
        watermark: Some(WatermarkSpec { time: 0, expr: col("ts", &schema()).expect("a column") }),
        query: None,
    }
}

fn graph() -> JobGraph {
    let stage = |id, source| Stage {
        id: StageId(id),
        parallelism: 1,
        source,
        chain: Vec::new(),
        sink: None,
    };
    let edge = Edge {
        from: StageId(0),
        to: StageId(1),
        port: 0,
        partitioning: Partitioning::Forward,
        schema: schema(),
        changelog: ChangelogMode::AppendOnly,
    };
    let idle_timeout = Some(Duration::from_secs(1));
    JobGraph {
        stages: vec![stage(0, Some(source())), stage(1, None)],
        edges: vec![edge],
        settings: JobSettings { idle_timeout, ..JobSettings::default() },
    }
}

/// A source task running in isolation, and its output.
struct Case {
    clock: Arc<SimulatedClock>,
    receiver: Receiver,
    _commands: mpsc::UnboundedSender<TaskCommand>,
}

/// Creates the task of the first stage, which sends to one receiver.
fn task(
    graph: JobGraph,
    split: SplitState,
    clock: &Arc<SimulatedClock>,
    capacity_bytes: usize,
) -> (Task, Receiver, mpsc::UnboundedSender<TaskCommand>) {
    let (sender, receiver) = channel(capacity_bytes);
    let (commands, taken) = mpsc::unbounded_channel();
    let task = Task {
        job: JobId::new("test"),
        generation: Generation(1),
        attempt: Attempt(0),
        id: TaskId { stage: StageId(0), subtask: 0 },
        graph: Arc::new(graph),
        inputs: Vec::new(),
        outputs: vec![OutputChannels { edge: 0, senders: vec![sender] }],
        splits: TaskSplits::Own(vec![split]),
        state: BTreeMap::new(),
        commands: taken,
        connectors: ConnectorContext { storage: Storage::default(), clock: Arc::clone(clock) as _ },
        client: None,
        memory: Arc::new(MemoryBudget::new(1 << 20)),
        metrics: Arc::new(TaskMetrics::default()),
    };
    (task, receiver, commands)
}

impl Case {
    /// Starts the task from a split's state. Its channel holds only one message.
    fn start(split: SplitState) -> Self {
        Self::of_graph(graph(), split)
    }

    fn of_graph(graph: JobGraph, split: SplitState) -> Self {
        let clock = Arc::new(SimulatedClock::new(0));
        let (task, receiver, commands) = task(graph, split, &clock, 1);
        rainstorm_base::spawn(run(task, mpsc::unbounded_channel().0));
        Self { clock, receiver, _commands: commands }
    }

    /// Lets the task run while the clock advances, without receiving from it.
    async fn block_until(&self, time: TimestampMs) {
        for now in (0..=time).step_by(50) {
            self.clock.advance_to(now);
            settle().await;
        }
    }

    /// Receives the task's output until it has none left, including buffered rows.
    async fn take(&mut self) -> Vec<String> {
        let mut taken = Vec::new();
        let mut is_late = false;
        loop {
            settle().await;
            match futures::FutureExt::now_or_never(self.receiver.recv()) {
                Some(Some(Message::Data(batch))) => {
                    taken.push(format!("{} rows", batch.num_rows()));
                }
                Some(Some(Message::Watermark(time))) => taken.push(format!("watermark {}", time.0)),
                Some(Some(other)) => taken.push(format!("{other:?}")),
                Some(None) => panic!("the task has ended"),
                None if is_late => return taken,
                None => {
                    is_late = true;
                    self.clock.advance_to(self.clock.now_ms() + 10);
                }
            }
        }
    }
}

fn unread() -> Split {
    Split { id: "0".to_owned(), position: "0".to_owned() }
}

#[tokio::test]
async fn a_source_that_was_held_back_is_not_idle() {
    let mut case = Case::start(SplitState::unread(unread()));
    case.block_until(10_000).await;
    let taken = case.take().await;
    let expected = ["1 rows", "watermark 9", "1 rows", "watermark 19", "1 rows", "watermark 29"];
    assert_eq!(taken, expected, "held back for ten timeouts, and not idle");
    case.clock.advance_to(10_900);
    assert_eq!(case.take().await, Vec::<String>::new(), "asked for less than the timeout");
    case.clock.advance_to(11_100);
    assert_eq!(case.take().await, ["Idle"]);
}

#[tokio::test]
async fn a_restored_source_says_how_far_time_was_before_its_first_row() {
    let split = SplitState { split: unread(), watermark: 15, finished: false };
    let mut case = Case::start(split);
    let taken = case.take().await;
    assert_eq!(taken[..2], ["watermark 15", "1 rows"], "{taken:?}");
}

#[tokio::test]
async fn rows_wait_for_no_others_where_those_are_filtered_out() {
    let mut rows = THREE_ROWS.replace(".030", ".020");
    rows.push_str(&"\n\n{\"ts\": \"1970-01-01 00:00:01\"}".repeat(10_000));
    let mut graph = graph();
    let source = graph.stages[0].source.as_mut().expect("a source");
    source.options = [("rows".to_owned(), rows), ("bounded".to_owned(), "false".to_owned())].into();
    let early = lit(ScalarValue::TimestampMillisecond(Some(500), None));
    let early = BinaryExpr::new(col("ts", &schema()).expect("a column"), Operator::Lt, early);
    source.prepare = vec![OperatorNode {
        id: OperatorId(2),
        spec: OperatorSpec::Filter(Arc::new(early)),
        inputs: vec![schema()],
        output: schema(),
    }];
    let mut case = Case::of_graph(graph, SplitState::unread(unread()));
    // The clock is stopped, and the source always has more to read.
    let mut received = Vec::new();
    for _ in 0..6 {
        settle().await;
        received.extend(futures::FutureExt::now_or_never(case.receiver.recv()).flatten());
    }
    let rows = received.iter().map(|message| match message {
        Message::Data(batch) => batch.num_rows(),
        _ => 0,
    });
    assert_eq!(rows.sum::<usize>(), 3, "{received:?}");
}

#[tokio::test]
async fn many_batches_are_off_the_books_once_they_are_sent() {
    let clock = Arc::new(SimulatedClock::new(0));
    let (task, receiver, _commands) = task(graph(), SplitState::unread(unread()), &clock, 1 << 30);
    let memory = Arc::clone(&task.memory);
    let mut running = Running::start(task, None, &LocalSources::isolated()).await.expect("starts");
    let times = TimestampMillisecondArray::from_value(0, 8192);
    let rows = RecordBatch::try_new(schema(), vec![Arc::new(times)]).expect("a column");
    running.push(0, Batch::insert(rows)).await.expect("is sent");
    running.account().expect("it fits");
    assert!(receiver.queued_bytes() >= 8192 * 8);
    assert_eq!(memory.held_bytes(), 0);
}

#[tokio::test]
async fn a_barrier_overtakes_rows_that_a_join_has_put_off() {
    let keys = testing::schema("k:int");
    let spec = OperatorSpec::ChangelogJoin(ChangelogJoinSpec {
        join_type: datafusion::common::JoinType::Inner,
        on: vec![(0, 0)],
        equal_nulls: false,
        filter: None,
        inputs: [ChangelogMode::AppendOnly; 2],
        ttl: [None; 2],
        horizon: None,
    });
    let (mut graph, output) = (graph(), testing::schema("l:int r:int"));
    graph.edges[0].schema = Arc::clone(&output);
    graph.stages[0].source = None;
    graph.stages[0].chain =
        vec![OperatorNode { id: OperatorId(2), spec, inputs: vec![keys.clone(); 2], output }];
    let split = SplitState::unread(Split { id: String::new(), position: String::new() });
    let (mut task, mut output, commands) = task(graph, split, &Arc::new(SimulatedClock::new(0)), 1);
    let mut senders = Vec::new();
    for (port, rows) in [1024, 2100].into_iter().enumerate() {
        let (mut sender, receiver) = channel(1 << 20);
        sender.send(Message::Data(testing::batch(&keys, &"+ 1\n".repeat(rows)))).await.unwrap();
        sender.send(Message::Barrier(Epoch(1))).await.unwrap();
        task.inputs.push(InputChannel { port, receiver });
        senders.push(sender);
    }
    commands.send(TaskCommand::Checkpoint(Epoch(1))).unwrap();
    rainstorm_base::spawn(run(task, mpsc::unbounded_channel().0));
    let (mut rows, mut before_barrier) = (0, None);
    while rows < 1024 * 2096 {
        match output.recv().await.unwrap() {
            Message::Data(batch) => rows += batch.num_rows(),
            _ => before_barrier = Some(rows),
        }
    }
    assert_eq!(before_barrier, Some(1024 * 1024));
}
