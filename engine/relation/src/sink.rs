//! The sink of a view. Its committables are parts as JSON, which the leader commits to the timeline.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::{Definition, ManagedSink};
use rainstorm_core::connector::{
    CommitId, Committable, ConnectorContext, Sink, SinkRef, SinkWriter,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};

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
        Ok(Box::new(ViewWriter(PartWriter::new(&self.relation.clone()?, &self.context))))
    }

    async fn commit(&self, _id: &CommitId, _committables: &[Committable]) -> Result<()> {
        Ok(())
    }

    /// A view only ever resumes from its last checkpoint.
    async fn roll_back(&self, _id: &CommitId) -> Result<()> {
        Ok(())
    }
}

struct ViewWriter(PartWriter);

#[async_trait]
impl SinkWriter for ViewWriter {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        self.0.push(batch).await
    }

    async fn prepare(&mut self, _: Epoch, _: Option<Watermark>) -> Result<Vec<Committable>> {
        let encode = |part: &Part| {
            let json = serde_json::to_string(part).map(Committable);
            json.map_err(|error| Error::Internal(format!("encode the output of a view: {error}")))
        };
        self.0.finish().await?.iter().map(encode).collect()
    }

    fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }

    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
