//! Stores the combined snapshot of an attempt's local tasks, and builds its report.

use std::sync::Arc;

use futures::TryStreamExt as _;
use rainstorm_core::connector::SplitState;
use rainstorm_core::{Epoch, ErrorKind, OperatorId, Result};
use rainstorm_proto::master::{
    Committable, Progress, SinkCommittables, SnapshotReport, SourceSplits,
};
use rainstorm_proto::worker as wire;
use rainstorm_proto::worker::StateReference;
use rainstorm_runtime::state::{StateKind, StateTables};

use super::reporter::failed_report;
use super::{Attempt, Shared};
use crate::progress;
use crate::snapshots::collector::CombinedSnapshot;
use crate::snapshots::delta_chain::DeltaChain;
use crate::snapshots::state_files::{PartWriter, parts};

/// Stores the snapshot of all local tasks for a checkpoint, and returns its report.
///
/// # Errors
/// If the error is permanent, so that the next checkpoint would fail too.
pub(crate) async fn report(
    attempt: &Attempt,
    shared: &Shared,
    chain: &mut DeltaChain,
    epoch: Epoch,
    gathered: CombinedSnapshot,
) -> Result<SnapshotReport> {
    let CombinedSnapshot {
        tables,
        spilled,
        is_full,
        splits,
        committables,
        holds: _holds,
        held_bytes,
        counts,
        source_counts,
        alignment,
    } = gathered;
    chain.add_spilled(spilled);
    let prefix = prefix_of(attempt, &shared.config.id, epoch);
    let writer = PartWriter::new(Arc::clone(&shared.config.state), prefix);
    let (state, reserved, failure) = match write(chain, tables, is_full, &writer).await {
        Ok(state) => (state, chain.compact(held_bytes, &writer), None),
        // The tasks continue without this checkpoint, and the next one covers their committables.
        Err(error) if error.kind() == ErrorKind::Retry => {
            (Vec::new(), None, Some(failed_report(None, &error)))
        }
        Err(error) => return Err(error),
    };
    Ok(SnapshotReport {
        epoch: epoch.0,
        state,
        reserved,
        written_bytes: writer.written_bytes(),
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
        progress: Some(Progress { sources: source_counts, ..progress::to_wire(counts) }),
        alignment_ms: alignment.as_millis() as u64,
        has_backlog: attempt.metrics().values().any(|task| task.had_backlog_at(epoch)),
    })
}

/// Writes the state of all tasks. Full tables get their own files, which are deleted with their
/// checkpoint.
async fn write(
    chain: &mut DeltaChain,
    tables: StateTables,
    is_full: bool,
    writer: &PartWriter,
) -> Result<Vec<StateReference>> {
    let (full, deltas) = tables.into_iter().partition(|(_, table)| table.kind == StateKind::Full);
    let mut state = chain.append(deltas, writer).await?;
    if is_full {
        state = chain.rewrite(writer).await?;
    }
    state.extend(writer.write_all(parts(full)).try_collect::<Vec<_>>().await?);
    Ok(state)
}

/// Returns a path prefix that is unique to this worker's files of this checkpoint.
fn prefix_of(attempt: &Attempt, worker: &str, epoch: Epoch) -> String {
    let id = attempt.id();
    let name = format!("{}-{}-{epoch}-{worker}+", id.generation, id.attempt);
    attempt.state_directory().clone().join(name).to_string()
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
