//! The side outputs of a task, which lead to dead-letter tables.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{JobGraph, SideOutput, Stage};
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, Result};

use super::Task;
use super::exchange::writer::{Control, EdgeWriter, FlushWhen};
use crate::reject::{DeadLetter, letter_rows};

/// A batch of letters ends once it has this many bytes.
const BATCH_BYTES: usize = 1 << 20;

/// The side edges of one task. They carry barriers but no watermarks, and buffer nothing.
pub(super) struct DeadLetterOutput {
    edges: Vec<SideEdge>,
    clock: ClockRef,
}

struct SideEdge {
    kind: SideOutput,
    /// The value of the column `source`.
    source: String,
    schema: SchemaRef,
    writer: EdgeWriter,
}

impl SideEdge {
    async fn write(&mut self, rows: RecordBatch, clock: &ClockRef) -> Result<()> {
        let now = clock.instant();
        self.writer.write(&Batch::insert(rows), now).await?;
        self.writer.flush(FlushWhen::WaitingSince(now)).await
    }
}

impl DeadLetterOutput {
    /// Takes the side edges out of a task's outputs.
    pub(super) fn open(task: &mut Task, stage: &Stage) -> Self {
        let (graph, mut edges) = (&task.graph, Vec::new());
        for channels in std::mem::take(&mut task.outputs) {
            let edge = &graph.edges[channels.edge];
            match edge.side_output() {
                Some(kind) => edges.push(SideEdge {
                    kind,
                    source: source_name(graph, stage, kind),
                    schema: Arc::clone(&edge.schema),
                    writer: EdgeWriter::new(edge, channels, graph.settings.key_groups, false),
                }),
                None => task.outputs.push(channels),
            }
        }
        Self { edges, clock: Arc::clone(&task.connectors.clock) }
    }

    /// Returns whether the task has no side edge.
    pub(super) fn is_empty(&self) -> bool {
        self.edges.is_empty()
    }

    /// Sends letters of one kind.
    pub(super) async fn send(&mut self, kind: SideOutput, letters: Vec<DeadLetter>) -> Result<()> {
        let Some(edge) = self.edges.iter_mut().find(|edge| edge.kind == kind) else {
            return Ok(());
        };
        let mut rest = letters.as_slice();
        while !rest.is_empty() {
            let (first, later) = rest.split_at(batch_length(rest));
            let rows = letter_rows(&edge.schema, kind, &edge.source, first, self.clock.now_ms())?;
            edge.write(rows, &self.clock).await?;
            rest = later;
        }
        Ok(())
    }

    /// Sends the rows that a view has skipped.
    pub(super) async fn send_skipped(&mut self, batches: Vec<RecordBatch>) -> Result<()> {
        let Some(edge) = self.edges.iter_mut().find(|edge| edge.kind == SideOutput::Skipped) else {
            return Ok(());
        };
        for rows in batches {
            let rows = rows.with_schema(Arc::clone(&edge.schema));
            edge.write(
                rows.map_err(|error| Error::compute("send skipped rows", error))?,
                &self.clock,
            )
            .await?;
        }
        Ok(())
    }

    /// Sends a barrier, or the end of the stream.
    pub(super) async fn broadcast(&mut self, message: Control) -> Result<()> {
        for edge in &mut self.edges {
            edge.writer.broadcast(&message).await?;
        }
        Ok(())
    }
}

/// Returns how many of the letters fit into one batch: at least one.
fn batch_length(letters: &[DeadLetter]) -> usize {
    let mut bytes = 0;
    let has_room = |letter: &&DeadLetter| {
        let before = bytes;
        bytes += letter.bytes();
        before < BATCH_BYTES
    };
    letters.iter().take(TARGET_BATCH_ROWS).take_while(has_room).count()
}

/// Names the table that refused the rows, or else the tables that they were read from.
fn source_name(graph: &JobGraph, stage: &Stage, kind: SideOutput) -> String {
    if let (SideOutput::Unwritable, Some(sink)) = (kind, &stage.sink) {
        return sink.table.clone();
    }
    let mut tables: Vec<_> = graph.sources_of(stage.id).iter().map(|it| &*it.table).collect();
    tables.sort_unstable();
    tables.dedup();
    tables.join(", ")
}
