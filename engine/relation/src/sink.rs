//! The sink of a view. Its committables are parts as JSON, which the leader commits to the timeline.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::{Definition, ManagedSink};
use rainstorm_core::connector::view_errors::{self, ErrorCounts};
use rainstorm_core::connector::{
    CommitId, Committable, ConnectorContext, Sink, SinkRef, SinkWriter,
};
use rainstorm_core::graph::{CollectErrorsSpec, SinkSpec, SinkTarget};
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};
use serde::{Deserialize, Serialize};

use super::part::Part;
use super::writer::PartWriter;

/// Returns the sink of a view, or `None` if the spec is that of another table.
pub(crate) fn view_sink(spec: &SinkSpec, context: &ConnectorContext) -> Option<SinkRef> {
    let SinkTarget::Connector { options, .. } = &spec.target else { return None };
    let mark = ManagedSink::of(options).transpose()?;
    if mark.as_ref().is_ok_and(|mark| mark.is_external) {
        return None;
    }
    let relation = mark.map(|mark| mark.relation);
    Some(Arc::new(ViewSink { relation, context: context.clone() }))
}

#[derive(Debug)]
struct ViewSink {
    /// An error if the mark cannot be read. The tasks then fail, and nothing is written.
    relation: Result<Arc<Definition>>,
    context: ConnectorContext,
}

#[async_trait]
impl Sink for ViewSink {
    async fn writer(&self, _subtask: usize, _attempt: &str) -> Result<Box<dyn SinkWriter>> {
        let relation = self.relation.clone()?;
        let errors = view_errors::view_url(relation.url()).map(|_| ErrorCounts::default());
        Ok(Box::new(ViewWriter { parts: PartWriter::new(&relation, &self.context), errors }))
    }

    async fn commit(&self, _id: &CommitId, _committables: &[Committable]) -> Result<()> {
        Ok(())
    }

    /// A view only ever resumes from its last checkpoint.
    async fn roll_back(&self, _id: &CommitId) -> Result<()> {
        Ok(())
    }
}

/// The changes of a view's errors between two barriers: the committable of their sink.
#[doc(hidden)]
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ErrorChanges {
    /// The changes of the rows.
    pub parts: Vec<Part>,
    /// The changes of their numbers.
    pub counts: ErrorCounts,
}

struct ViewWriter {
    parts: PartWriter,
    /// Present if it writes the errors of a view.
    errors: Option<ErrorCounts>,
}

fn count_errors(batch: &Batch, counts: &mut ErrorCounts) {
    for row in 0..batch.num_rows() {
        let weight = batch.weights().map_or(1, |weights| i64::from(weights.value(row)));
        if batch.column(CollectErrorsSpec::EXPIRES_AT).is_null(row) {
            counts.correctable += weight;
        } else {
            counts.expiring += weight;
            counts.expired += i64::from(weight < 0);
        }
    }
}

fn encode(output: &impl Serialize) -> Result<Committable> {
    let json = serde_json::to_string(output).map(Committable);
    json.map_err(|error| Error::Internal(format!("encode the output of a view: {error}")))
}

#[async_trait]
impl SinkWriter for ViewWriter {
    fn set_parallelism(&mut self, writers: usize) {
        self.parts.share_commits_with(writers);
    }

    async fn write(&mut self, batch: Batch) -> Result<()> {
        if let Some(counts) = &mut self.errors {
            count_errors(&batch, counts);
        }
        self.parts.push(batch).await
    }

    async fn prepare(&mut self, _: Epoch, _: Option<Watermark>) -> Result<Vec<Committable>> {
        let parts = self.parts.finish().await?;
        match self.errors.as_mut().filter(|_| !parts.is_empty()) {
            Some(counts) => {
                Ok(vec![encode(&ErrorChanges { parts, counts: std::mem::take(counts) })?])
            }
            None => parts.iter().map(encode).collect(),
        }
    }

    fn memory_bytes(&self) -> usize {
        self.parts.memory_bytes()
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
