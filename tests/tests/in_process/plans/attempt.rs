//! Runs the tasks of a job in this process, with checkpoints and restores.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::{self, ConnectorContext, SplitState};
use rainstorm_core::graph::JobGraph;
use rainstorm_core::memory::{MemoryBudget, SpillDisk};
use rainstorm_core::{Epoch, Error, Generation, JobId, OperatorId, Result};
use rainstorm_runtime::state::{Merger, StateKind, StateTable, StateTables, TaskSnapshot};
use rainstorm_runtime::task::{self, ClientSink, Task, TaskCommand, TaskEvent, TaskId, TaskSplits};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The state that a job resumes from.
#[derive(Default)]
pub(crate) struct Checkpoint {
    state: BTreeMap<OperatorId, Vec<StateTable>>,
    splits: BTreeMap<OperatorId, Vec<SplitState>>,
}

pub(crate) struct Attempt(Vec<Subtask>);

struct Subtask {
    source: Option<OperatorId>,
    commands: UnboundedSender<TaskCommand>,
    events: UnboundedReceiver<TaskEvent>,
    /// All its deltas, and the rest of its last snapshot.
    tables: StateTables,
    splits: Vec<SplitState>,
    has_ended: bool,
}

impl Attempt {
    pub(crate) async fn start(
        graph: &Arc<JobGraph>,
        mut from: Checkpoint,
        connectors: &ConnectorContext,
        client: impl ClientSink + Clone + 'static,
        spill_bytes: usize,
    ) -> Result<Self> {
        let disk = Arc::clone(SpillDisk::global());
        let memory = Arc::new(MemoryBudget::new(1 << 30).spilling_early(spill_bytes, disk));
        let mut subtasks = Vec::new();
        for (id, channels) in task::wire_groups(graph, |_| true, |_| (), |_, _| {}) {
            let ((commands, orders), (reports, events)) =
                (unbounded_channel(), unbounded_channel());
            let task = Task {
                job: JobId::new("test"),
                generation: Generation(1),
                attempt: rainstorm_core::Attempt(1),
                id,
                graph: Arc::clone(graph),
                inputs: channels.inputs,
                outputs: channels.outputs,
                splits: TaskSplits::Own(from.splits_of(graph, id, connectors).await?),
                state: from.state.clone(),
                commands: orders,
                connectors: connectors.clone(),
                client: Some(Box::new(client.clone())),
                memory: Arc::clone(&memory),
                metrics: Arc::default(),
            };
            rainstorm_base::spawn(task::run(task, reports));
            let source = graph.stage(id.stage).source.as_ref().map(|source| source.id);
            let (tables, splits) = Default::default();
            subtasks.push(Subtask { source, commands, events, tables, splits, has_ended: false });
        }
        Ok(Self(subtasks))
    }

    pub(crate) async fn checkpoint(&mut self, epoch: Epoch) -> Result<Checkpoint> {
        for subtask in self.0.iter().filter(|it| it.source.is_some()) {
            // It may have ended.
            let _ = subtask.commands.send(TaskCommand::Checkpoint(epoch));
        }
        self.reports().await?;
        let mut checkpoint = Checkpoint::default();
        for Subtask { source, tables, splits, .. } in &self.0 {
            for (operator, table) in Merger::default().older(tables.clone())? {
                checkpoint.state.entry(operator).or_default().push(table);
            }
            if let Some(source) = source {
                checkpoint.splits.entry(*source).or_default().extend(splits.iter().cloned());
            }
        }
        Ok(checkpoint)
    }

    /// Waits until each task has passed the barrier that is under way, or has ended.
    pub(crate) async fn reports(&mut self) -> Result<()> {
        let mut errors = Vec::new();
        for subtask in self.0.iter_mut().filter(|it| !it.has_ended) {
            errors.extend(subtask.report().await.err());
        }
        errors.into_iter().min_by_key(|error| matches!(error, Error::Closed)).map_or(Ok(()), Err)
    }
}

impl Checkpoint {
    /// Tables have one split here, which the first subtask reads.
    async fn splits_of(
        &mut self,
        graph: &JobGraph,
        task: TaskId,
        connectors: &ConnectorContext,
    ) -> Result<Vec<SplitState>> {
        let (Some(spec), 0) = (&graph.stage(task.stage).source, task.subtask) else {
            return Ok(Vec::new());
        };
        let unread = connector::source(spec, connectors)?.splits(1).await?;
        Ok(self
            .splits
            .remove(&spec.id)
            .unwrap_or_else(|| unread.into_iter().map(SplitState::unread).collect()))
    }
}

impl Subtask {
    async fn report(&mut self) -> Result<()> {
        let mut event = self.events.recv().await;
        // A LIMIT reports that it is satisfied, but the sources still read to their end.
        if matches!(event, Some(TaskEvent::Satisfied)) {
            event = self.events.recv().await;
        }
        self.has_ended = matches!(event, Some(TaskEvent::Finished { .. }));
        let TaskSnapshot { operators, spilled, splits, .. } = match event {
            Some(TaskEvent::Snapshot { snapshot, .. } | TaskEvent::Finished { snapshot, .. }) => {
                snapshot
            }
            Some(TaskEvent::Failed(error)) => return Err(error),
            Some(TaskEvent::Satisfied) | None => {
                return Err(Error::Internal("no report".to_owned()));
            }
        };
        self.splits = splits;
        self.tables.retain(|(_, table)| table.kind != StateKind::Full);
        for (operator, mut delta) in spilled {
            while let Some(piece) = delta.next_piece()? {
                self.tables.push((operator, piece));
            }
        }
        for (operator, tables) in operators {
            self.tables.extend(tables.into_iter().map(|table| (operator, table)));
        }
        Ok(())
    }
}
