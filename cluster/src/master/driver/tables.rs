//! How the sinks of a job publish.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::connector::{self, CommitId, Committable, SinkRef};
use rainstorm_engine::graph::{JobGraph, SinkSpec, SinkTarget};
use rainstorm_engine::{ErrorKind, OperatorId, Result};

/// How often a commit that failed is repeated before the job fails.
const COMMIT_RETRIES_MAX: u32 = 3;
/// How much longer each pause before that is than the one before.
const COMMIT_PAUSE: Duration = Duration::from_millis(200);

/// The sinks of a job that are tables. They remember from one commit to the next what they know of
/// their table.
pub(super) struct Tables {
    connectors: ConnectorContext,
    sinks: Mutex<BTreeMap<OperatorId, SinkRef>>,
}

impl Tables {
    pub(super) fn new(connectors: ConnectorContext) -> Self {
        Self { connectors, sinks: Mutex::default() }
    }

    fn get(&self, spec: &SinkSpec) -> Result<SinkRef> {
        let mut sinks = self.sinks.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(sink) = sinks.get(&spec.id) {
            return Ok(Arc::clone(sink));
        }
        let sink = connector::sink(spec, &self.connectors)?;
        sinks.insert(spec.id, Arc::clone(&sink));
        Ok(sink)
    }

    /// Has the sinks publish what they made ready: all of them where the commit is the last.
    pub(super) async fn publish(
        &self,

        graph: &JobGraph,
        id: &CommitId,
        committables: &BTreeMap<OperatorId, Vec<Committable>>,
    ) -> Result<()> {
        for spec in tables(graph) {
            let made_ready = committables.get(&spec.id);
            if id.last || made_ready.is_some() {
                let sink = self.get(spec)?;
                self.commit(&sink, id, made_ready.map_or(&[], Vec::as_slice)).await?;
            }
        }
        Ok(())
    }

    /// Publishes, and tries again where that may help: committing is idempotent.
    async fn commit(
        &self,
        sink: &SinkRef,
        id: &CommitId,
        made_ready: &[Committable],
    ) -> Result<()> {
        let mut retries = 0;
        loop {
            match sink.commit(id, made_ready).await {
                Err(error) if error.kind() == ErrorKind::Retry && retries < COMMIT_RETRIES_MAX => {
                    retries += 1;
                    tracing::warn!(job_id = %id.job, epoch = id.epoch.0, %error, "commit is repeated");
                    self.connectors.clock.sleep(retries * COMMIT_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// Has the sinks take back what they published after a commit.
    pub(super) async fn roll_back(&self, graph: &JobGraph, id: &CommitId) -> Result<()> {
        for spec in tables(graph) {
            self.get(spec)?.roll_back(id).await?;
        }
        Ok(())
    }
}

/// Returns the sinks that are tables.
fn tables(graph: &JobGraph) -> impl Iterator<Item = &SinkSpec> {
    let sinks = graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
    sinks.filter(|spec| matches!(spec.target, SinkTarget::Connector { .. }))
}
