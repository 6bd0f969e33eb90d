//! The sink. Each [`writer`] stages segments in the [`target`] table. The [`committer`] keeps them
//! [`pending`] until the commit interval has passed, commits them, and maintains the table.

mod committer;
mod evolution;
mod pending;
mod target;
mod writer;

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::connector::outbox::{Checkpoint, Staging, TableCommit, TableCommitter};
use rainstorm_core::connector::{
    CommitId, Committable, ConnectorContext, Sink, SinkRef, SinkWriter, TableOptions,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::option::OptionResult;
use rainstorm_core::{Error, JobId, OperatorId, Result};
use tokio::sync::Mutex;

use self::committer::Committer;
pub(crate) use self::target::Target;
use self::writer::Writer;
use crate::write::names::Owner;

struct IcebergSink {
    id: OperatorId,
    target: Arc<Target>,
    committer: Mutex<Committer>,
}

pub(crate) fn create(spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
    let SinkTarget::Connector { options, partition_by, primary_key, .. } = spec.target.clone()
    else {
        return Err(Error::Internal("a sink has no connector".to_owned()).into());
    };
    let (table, table_schema) = (spec.table.clone(), Arc::clone(&spec.schema));
    let table = TableOptions { table, options, table_schema, partition_by, primary_key };
    let staging = Staging::find(&context.storage, spec.id);
    let target = Arc::new(Target::new(&table, staging.as_ref(), context)?);
    let committer = Mutex::new(Committer::new(&target, &table.options, staging, context)?);
    Ok(Arc::new(IcebergSink { id: spec.id, target, committer }))
}

impl IcebergSink {
    fn named<T>(&self, result: Result<T>) -> Result<T> {
        result.map_err(|error| self.target.handle.named(&error))
    }
}

impl fmt::Debug for IcebergSink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.target.handle.fmt(f)
    }
}

#[async_trait]
impl Sink for IcebergSink {
    fn committer(&self) -> Option<&dyn TableCommitter> {
        Some(self)
    }

    async fn check_target(&self) -> Result<()> {
        self.named(self.target.prepare().await).map(drop)
    }

    async fn take_warnings(&self) -> Vec<String> {
        let warnings = std::mem::take(&mut self.committer.lock().await.warnings);
        warnings.iter().map(|warning| format!("{}: {warning}", self.target.handle.name)).collect()
    }

    async fn writer(&self, _subtask: usize, attempt: &str) -> Result<Box<dyn SinkWriter>> {
        let parse = || match attempt.rsplitn(4, '-').collect::<Vec<_>>()[..] {
            [_stage, number, generation, run] => {
                Some((run, (generation.parse().ok()?, number.parse().ok()?)))
            }
            _ => None,
        };
        let (run, attempt) = parse().unwrap_or((attempt, (0, 0)));
        Ok(Box::new(Writer::new(&self.target, Owner::new(run, self.id), attempt)))
    }

    async fn commit(&self, id: &CommitId, committables: &[Committable]) -> Result<()> {
        let commit = TableCommit {
            run: id.job.clone(),
            checkpoint: Checkpoint { generation: id.generation, epoch: id.epoch },
            committables: committables.to_vec(),
            is_due: true,
            is_last: id.last,
        };
        self.publish(&commit).await.map(drop)
    }

    /// Other engines may have read or compacted the rows, so a rollback is refused beforehand.
    async fn roll_back(&self, _id: &CommitId) -> Result<()> {
        Ok(())
    }
}

#[async_trait]
impl TableCommitter for IcebergSink {
    async fn check_restore(&self, run: &JobId, restored: Checkpoint) -> Result<()> {
        let owner = Owner::new(run.as_str(), self.id);
        self.named(self.committer.lock().await.check_restore(&owner, restored).await)
    }

    async fn publish(&self, commit: &TableCommit) -> Result<bool> {
        let owner = Owner::new(commit.run.as_str(), self.id);
        self.named(self.committer.lock().await.publish(&owner, commit).await)
    }

    async fn run_maintenance(&self, run: &JobId) -> Result<()> {
        let owner = Owner::new(run.as_str(), self.id);
        self.named(self.committer.lock().await.maintain(&owner).await)
    }
}
