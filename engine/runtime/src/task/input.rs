//! The input of a task: a source or the input gate.

use std::future::poll_fn;
use std::sync::Arc;

use rainstorm_core::graph::{LOOKUP_TABLE, Stage};
use rainstorm_core::memory::MemoryUsage;
use rainstorm_core::{Epoch, Result};

use super::chain::Ports;
use super::exchange::gate::{Event, Gate};
use super::source::SourceEvent;
use super::source::task_source::TaskSource;
use super::{LocalSources, Meter, Task};
use crate::operator::OperatorContext;

/// A command that the event loop handles.
pub(super) enum Command {
    /// Emit this barrier.
    Barrier(Epoch),
    /// Stop at the current position.
    End,
}

pub(super) enum LoopEvent {
    Command(Command),
    Input(Event),
    InputEnded,
    Source(SourceEvent),
    /// A timer or buffer timeout is due.
    Timer,
    /// The operator with this index has the answer to its oldest request.
    Answer(usize, Option<Vec<arrow::array::RecordBatch>>),
}

pub(super) enum TaskInput {
    Gate(Gate),
    Source(TaskSource),
}

impl TaskInput {
    /// Returns the memory of the queued input.
    pub(super) fn memory(&self) -> MemoryUsage {
        match self {
            Self::Gate(gate) => ("Exchange", gate.queued_bytes()),
            Self::Source(source) => ("Source", source.memory_bytes()),
        }
    }

    pub(super) fn is_source(&self) -> bool {
        matches!(self, Self::Source(..))
    }

    /// Returns the next event. It is cancellation safe.
    pub(super) async fn next(&mut self, ports: Ports, meter: &Meter) -> Result<LoopEvent> {
        match self {
            Self::Gate(gate) => {
                let event = poll_fn(|context| gate.poll_next(context, ports)).await?;
                Ok(match event {
                    Event::Ended => LoopEvent::InputEnded,
                    event => LoopEvent::Input(event),
                })
            }
            Self::Source(source) => meter.time_polls(source.next()).await.map(LoopEvent::Source),
        }
    }
}

pub(super) async fn open_input(
    task: &mut Task,
    stage: &Stage,
    context: &OperatorContext,
    sources: &LocalSources,
) -> Result<TaskInput> {
    if let Some(spec) = &stage.source {
        return TaskSource::open(task, spec, context, sources).await.map(TaskInput::Source);
    }
    let clock = Arc::clone(&task.connectors.clock);
    let gate = Gate::new(std::mem::take(&mut task.inputs), clock);
    let table = stage.looks_up_changes().then_some(LOOKUP_TABLE);
    let is_ticked = || task.graph.sources_of(stage.id).iter().all(|it| sources.is_ticked(it));
    Ok(TaskInput::Gate(gate.catching_up_on(table).led_by(table.filter(|_| is_ticked()))))
}
