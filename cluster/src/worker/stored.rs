//! Puts what the tasks of an attempt keep at a checkpoint where it outlives the worker.

use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectStoreExt, PutPayload};
use rainstorm_engine::connector::SplitState;
use rainstorm_engine::memory::Hold;
use rainstorm_engine::state::{StateTable, file};
use rainstorm_engine::{Epoch, Error, ErrorKind, OperatorId, Result};
use rainstorm_proto::master::{Committable, SinkCommittables, SnapshotReport, SourceSplits};
use rainstorm_proto::worker::state_reference::Location;
use rainstorm_proto::worker::{self as wire, StateReference};

use super::attempt::Attempt;
use super::reporter::failed_report;
use super::snapshots::Gathered;
use super::{Shared, progress};

/// Smaller state files travel inside the report, in bytes.
const INLINE_BYTES: usize = 64 << 10;

/// Stores what all tasks here keep at a checkpoint, and returns the report of it.
///
/// # Errors
/// Where the tasks cannot go on either, as the state does not fit the budget of memory.
pub(super) async fn report(
    attempt: Arc<Attempt>,
    shared: Arc<Shared>,
    epoch: Epoch,
    gathered: Gathered,
) -> Result<SnapshotReport> {
    let Gathered { tables, splits, committables, holds, counts, alignment } = gathered;
    let (state, failure) = match write(&attempt, &shared, epoch, tables, holds).await {
        Ok(state) => (state, None),
        // Tasks can do without a checkpoint, and what sinks made ready belongs to the next one.
        Err(error) if error.kind() == ErrorKind::Retry => (None, Some(failed_report(None, &error))),
        Err(error) => return Err(error),
    };
    Ok(SnapshotReport {
        epoch: epoch.0,
        state,
        failure,
        sources: splits.into_iter().map(|(id, splits)| source_splits(id, splits)).collect(),
        sinks: committables
            .into_iter()
            .map(|(id, made)| SinkCommittables {
                operator_id: id.0,
                committables: made
                    .into_iter()
                    .map(|(epoch, made)| Committable { epoch: epoch.0, text: made.0 })
                    .collect(),
            })
            .collect(),
        progress: Some(progress::to_wire(counts)),
        alignment_ms: alignment.as_millis() as u64,
    })
}

/// Writes the state of all tasks as one file. The tables go as soon as it is made of them.
async fn write(
    attempt: &Attempt,
    shared: &Shared,
    epoch: Epoch,
    tables: Vec<(OperatorId, StateTable)>,
    holds: Vec<Arc<Hold>>,
) -> Result<Option<StateReference>> {
    if tables.is_empty() {
        return Ok(None);
    }
    let encode = move || {
        let mut of_file = Vec::new();
        let tables = tables.iter().map(|(id, table)| (*id, table));
        let pieces = file::encode(tables, |bytes| {
            of_file.extend(holds.first().map(|hold| hold.beside(bytes)).transpose()?);
            Ok(())
        })?;
        let bytes = pieces.iter().map(Bytes::len).sum::<usize>();
        Ok((pieces, bytes, of_file))
    };
    let (pieces, bytes, _holds) = shared.compute.run(encode).await?;
    let size_bytes = bytes as u64;
    if bytes < INLINE_BYTES {
        let location = Some(Location::Inline(pieces.concat().into()));
        return Ok(Some(StateReference { location, size_bytes }));
    }
    let path = path_of(attempt, &shared.config.id, epoch);
    let payload = pieces.into_iter().collect::<PutPayload>();
    shared
        .config
        .state
        .put(&path, payload)
        .await
        .map_err(|error| Error::storage(format!("write state file {path}"), error))?;
    let location = Some(Location::Path(path.to_string()));
    Ok(Some(StateReference { location, size_bytes }))
}

/// Returns where the state of a checkpoint is. The name is never used twice.
fn path_of(attempt: &Attempt, worker: &str, epoch: Epoch) -> Path {
    let id = attempt.id();
    let name = format!("{}-{}-{epoch}-{worker}.state", id.generation, id.attempt);
    attempt.state_directory().clone().join(name)
}

fn source_splits(id: OperatorId, splits: Vec<SplitState>) -> SourceSplits {
    let split = |state: SplitState| wire::SplitState {
        id: state.split.id,
        position: state.split.position,
        watermark_ms: state.watermark,
        finished: state.finished,
    };
    SourceSplits { operator_id: id.0, splits: splits.into_iter().map(split).collect() }
}
