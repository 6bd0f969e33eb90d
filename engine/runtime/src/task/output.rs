//! The output of a task: outgoing edges, a table or the client.

use arrow::array::Array;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::{self, Committable, SinkWriter};
use rainstorm_core::graph::{OperatorSpec, SinkSpec, SinkTarget, Stage};
use rainstorm_core::memory::MemoryUsage;
use rainstorm_core::time::{Instant, TimestampMs, Watermark};
use rainstorm_core::{Epoch, Error, Result};

use super::exchange::writer::{Control, EdgeWriter, FlushWhen};
use super::{ClientSink, Task};
use crate::reject::{DeadLetter, RejectionLog};

/// Writes to a table and enforces its `NOT NULL` constraints.
pub(crate) struct TableWriter {
    table: String,
    writer: Box<dyn SinkWriter>,
    /// The index and name of each `NOT NULL` column.
    not_null: Vec<(usize, String)>,
    watermark: Watermark,
    /// Whether the input is idle, in which case the watermark is not reported to the sink.
    is_idle: bool,
    log: RejectionLog,
}

impl TableWriter {
    pub(crate) fn new(spec: &SinkSpec, writer: Box<dyn SinkWriter>) -> Self {
        let columns = spec.schema.fields().iter().enumerate();
        let not_null = columns.filter(|(_, field)| !field.is_nullable());
        let not_null = not_null.map(|(index, field)| (index, field.name().clone())).collect();
        let (watermark, is_idle) = (Watermark::MIN, false);
        let (table, log) = (spec.table.clone(), RejectionLog::default());
        Self { table, writer, not_null, watermark, is_idle, log }
    }

    async fn write(&mut self, batch: Batch) -> Result<()> {
        let mut not_null = self.not_null.iter();
        let first_null =
            |index: usize| batch.column(index).nulls()?.iter().position(|valid| !valid);
        if let Some((row, name)) =
            not_null.find_map(|(index, name)| Some((first_null(*index)?, name)))
        {
            let row = row_text(&batch, row);
            return Err(Error::MalformedRow {
                location: format!("insert into table '{}'", self.table),
                reason: format!(
                    "column '{name}' is NOT NULL, but the query produced a NULL in row ({row})"
                ),
            });
        }
        self.is_idle = false;
        self.writer.write(batch).await
    }

    fn rise(&mut self, watermark: Watermark) {
        self.watermark = watermark;
        self.is_idle = false;
    }
}

/// Formats a row for an error message, truncating long values.
fn row_text(batch: &Batch, row: usize) -> String {
    let options = FormatOptions::new().with_null("NULL");
    let value = |column| {
        let text = ArrayFormatter::try_new(column, &options).map(|it| it.value(row).to_string());
        format!("{:.40}", text.unwrap_or_default())
    };
    batch
        .rows()
        .columns()
        .iter()
        .map(|column| value(column.as_ref()))
        .collect::<Vec<_>>()
        .join(", ")
}

/// The destination of the rows that a task's chain emits.
pub(crate) enum TaskOutput {
    /// The outgoing edges. If there are none, rows are dropped.
    Edges(Vec<EdgeWriter>),
    /// A table sink.
    Table(TableWriter),
    /// The client that runs the query.
    Client(Box<dyn ClientSink>),
}

impl TaskOutput {
    /// Opens the output of a task of `stage`.
    pub(crate) async fn open(task: &mut Task, stage: &Stage) -> Result<Self> {
        let Some(spec) = &stage.sink else {
            let (outputs, graph) = (std::mem::take(&mut task.outputs), &task.graph);
            let edges = outputs.into_iter().map(|channels| {
                let edge = &graph.edges[channels.edge];
                // Other operators drop rows before they hash them.
                let first = graph.stage(edge.to).chain.first().map(|operator| &operator.spec);
                let wants_hashes = matches!(first, Some(OperatorSpec::GroupAggregate(_)));
                EdgeWriter::new(edge, channels, graph.settings.key_groups, wants_hashes)
            });
            return Ok(Self::Edges(edges.collect()));
        };
        match &spec.target {
            SinkTarget::Connector { .. } => {
                let sink = connector::sink(spec, &task.connectors)?;
                let attempt =
                    format!("{}-{}-{}-{}", task.job, task.generation, task.attempt, stage.id);
                let mut writer = sink.writer(task.id.subtask, &attempt).await?;
                // A quarter of the budget, assuming that all subtasks are on this worker.
                writer.limit_memory(task.memory.limit_bytes() / 4 / stage.parallelism);
                writer.set_parallelism(stage.parallelism);
                Ok(Self::Table(TableWriter::new(spec, writer)))
            }
            SinkTarget::Client => {
                let client = task.client.take().ok_or_else(|| {
                    Error::Internal("a stage with a client sink has no client".to_owned())
                })?;
                Ok(Self::Client(client))
            }
        }
    }

    /// Writes a batch that the chain has emitted.
    pub(crate) async fn write(&mut self, batch: Batch, now: Instant) -> Result<()> {
        match self {
            Self::Table(table) => table.write(batch).await,
            Self::Client(client) => client.send(batch).await,
            Self::Edges(edges) => {
                for edge in edges {
                    edge.write(&batch, now).await?;
                }
                Ok(())
            }
        }
    }

    pub(crate) async fn watermark(&mut self, watermark: Watermark) -> Result<()> {
        if let Self::Table(table) = self {
            table.rise(watermark);
        }
        for edge in self.edges() {
            edge.watermark(watermark).await?;
        }
        Ok(())
    }

    /// Sends the rows buffered on the edges; see [`FlushWhen`].
    pub(crate) async fn flush(&mut self, when: FlushWhen) -> Result<()> {
        for edge in self.edges() {
            edge.flush(when).await?;
        }
        Ok(())
    }

    /// Flushes a table sink because the input has paused.
    pub(crate) async fn show(&mut self) -> Result<()> {
        match self {
            Self::Table(table) => table.writer.flush().await,
            Self::Edges(_) | Self::Client(_) => Ok(()),
        }
    }

    pub(crate) async fn idle(&mut self) -> Result<()> {
        if let Self::Table(table) = self {
            table.is_idle = true;
        }
        for edge in self.edges() {
            edge.broadcast(&Control::Idle).await?;
        }
        Ok(())
    }

    /// Forwards a barrier and returns the sink's committables for its checkpoint.
    pub(crate) async fn barrier(&mut self, epoch: Epoch) -> Result<Vec<Committable>> {
        for edge in self.edges() {
            edge.broadcast(&Control::Barrier(epoch)).await?;
        }
        self.prepare(epoch).await
    }

    /// Signals the end of the stream and returns the sink's committables since the last barrier.
    pub(crate) async fn end(&mut self, epoch: Epoch) -> Result<Vec<Committable>> {
        for edge in self.edges() {
            edge.broadcast(&Control::End).await?;
        }
        if let Self::Table(table) = self {
            table.rise(Watermark::MAX);
        }
        self.prepare(epoch).await
    }

    /// Returns a dead letter for each row that the table has rejected since the last call.
    pub(crate) fn take_dead_letters(&mut self, now: TimestampMs) -> Vec<DeadLetter> {
        let Self::Table(TableWriter { table, writer, log, .. }) = self else { return Vec::new() };
        let rejected = writer.take_rejected().into_iter();
        rejected.inspect(|row| log.note(table, row, now)).map(DeadLetter::from).collect()
    }

    /// Returns when the oldest unsent data was buffered.
    pub(crate) fn waiting_since(&self) -> Option<Instant> {
        match self {
            Self::Edges(edges) => edges.iter().filter_map(EdgeWriter::waiting_since).min(),
            Self::Table(_) | Self::Client(_) => None,
        }
    }

    /// Returns an estimate of the memory of the buffered output.
    pub(crate) fn memory(&self) -> MemoryUsage {
        match self {
            Self::Edges(edges) => ("Exchange", edges.iter().map(EdgeWriter::memory_bytes).sum()),
            Self::Table(table) => ("Sink", table.writer.memory_bytes()),
            // At most a few batches are queued for the client.
            Self::Client(_) => ("Client", 0),
        }
    }

    async fn prepare(&mut self, epoch: Epoch) -> Result<Vec<Committable>> {
        match self {
            Self::Table(table) => {
                let watermark = (!table.is_idle).then_some(table.watermark);
                table.writer.prepare(epoch, watermark).await
            }
            Self::Edges(_) | Self::Client(_) => Ok(Vec::new()),
        }
    }

    fn edges(&mut self) -> &mut [EdgeWriter] {
        match self {
            Self::Edges(edges) => edges,
            Self::Table(_) | Self::Client(_) => &mut [],
        }
    }
}
