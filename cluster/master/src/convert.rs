//! Converts between the job manager's types and their wire forms.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::{Committable, Split, SplitState};
use rainstorm_core::graph::JobGraph;
use rainstorm_core::{Epoch, JobId, OperatorId, Result, StageId};
use rainstorm_jobs::codec::encode_graph;
use rainstorm_jobs::codec::reports::decode_kind;
use rainstorm_jobs::{Deployment, Failure, StatePlace, WorkerId, WorkerMessage, WorkerSnapshot};
use rainstorm_proto::current::master::report_request::Report;
use rainstorm_proto::current::master::{FailedReport, Progress, SnapshotReport};
use rainstorm_proto::current::worker::DeployRequest;
use rainstorm_proto::worker as wire;
use rainstorm_proto::worker::StateReference;
use rainstorm_proto::worker::state_reference::Location;
use rainstorm_runtime::state::Counts;
use rainstorm_runtime::task::TaskId;
use tonic::Status;

/// Builds the request that deploys a job's tasks on one worker. `peers` has the addresses of all
/// workers of the attempt.
pub(crate) fn deploy_request(
    attempt: wire::Attempt,
    writes_as: &JobId,
    is_view: bool,
    worker: &WorkerId,
    deployment: &Deployment,
    peers: &BTreeMap<WorkerId, String>,
    state_directory: &str,
) -> Result<DeployRequest> {
    let here = |task: &TaskId| deployment.placement.get(task) == Some(worker);
    let placement = |(task, worker): (&TaskId, &WorkerId)| wire::Placement {
        task: Some(task_id(*task)),
        worker_id: worker.as_str().to_owned(),
    };
    let peer = |(worker, address): (&WorkerId, &String)| wire::Peer {
        worker_id: worker.as_str().to_owned(),
        address: address.clone(),
    };
    let splits = deployment.splits.iter().filter(|(task, _)| here(task));
    let mut graph = encode_graph(&deployment.graph.0)?;
    graph.settings.get_or_insert_default().is_view = is_view;
    Ok(DeployRequest {
        attempt: Some(attempt),
        graph: Some(graph),
        tasks: deployment.placement.iter().map(placement).collect(),
        workers: peers.iter().map(peer).collect(),
        splits: splits
            .map(|(task, splits)| wire::TaskSplits {
                task: Some(task_id(*task)),
                splits: splits.iter().map(split_to_wire).collect(),
            })
            .collect(),
        state: deployment.state.iter().map(state_to_wire).collect(),
        state_directory: state_directory.to_owned(),
        writes_as: writes_as.as_str().to_owned(),
        known_splits: Vec::new(),
        uses_links: true,
        semantics_version: None,
    })
}

/// Decodes a worker's report. Returns `None` if it has only progress.
pub(crate) fn report(report: Option<Report>) -> Result<Option<WorkerMessage>, Status> {
    Ok(match report {
        None => None,
        Some(Report::Snapshot(report)) => {
            let epoch = Epoch(report.epoch);
            Some(WorkerMessage::Snapshot(epoch, Box::new(snapshot(report)?)))
        }
        Some(Report::Satisfied(report)) => Some(WorkerMessage::Satisfied(task(report.task)?)),
        Some(Report::Finished(report)) => Some(WorkerMessage::Finished(task(report.task)?)),
        Some(Report::Failed(report)) => Some(WorkerMessage::Failed(failure(report))),
    })
}

fn task(task: Option<wire::TaskId>) -> Result<TaskId, Status> {
    task.map(task_from_wire).ok_or_else(|| Status::invalid_argument("the report names no task"))
}

pub(crate) fn task_from_wire(task: wire::TaskId) -> TaskId {
    TaskId { stage: StageId(task.stage), subtask: task.subtask as usize }
}

fn snapshot(report: SnapshotReport) -> Result<WorkerSnapshot, Status> {
    let state = report.state.into_iter().map(state_from_wire).collect::<Result<_, _>>()?;
    let sources = report.sources.into_iter();
    let sinks = report.sinks.into_iter();
    Ok(WorkerSnapshot {
        state,
        reserved: report.reserved,
        splits: sources
            .map(|source| {
                let splits = source.splits.into_iter().map(split_from_wire).collect();
                (OperatorId(source.operator_id), splits)
            })
            .collect(),
        committables: sinks
            .map(|sink| {
                let staged = sink.committables.into_iter();
                let staged = staged.map(|made| (Epoch(made.epoch), Committable(made.text)));
                (OperatorId(sink.operator_id), staged.collect())
            })
            .collect(),
        counts: counts(&report.progress.unwrap_or_default()),
        failure: report.failure.map(failure),
    })
}

/// Decodes row counts.
pub(crate) fn counts(progress: &Progress) -> Counts {
    Counts {
        rows_in: progress.rows_in,
        rows_out: progress.rows_out,
        late_rows: progress.late_rows,
        untimed_rows: progress.untimed_rows,
        skipped_rows: progress.skipped_rows,
        unmatched_retractions: progress.unmatched_retractions,
        expired_retractions: progress.expired_retractions,
        crowded_keys: progress.crowded_keys,
    }
}

fn failure(report: FailedReport) -> Failure {
    let kind = decode_kind(&report);
    Failure { message: report.message, causes: report.causes, kind }
}

fn task_id(task: TaskId) -> wire::TaskId {
    wire::TaskId { stage: task.stage.0, subtask: task.subtask as u32 }
}

fn split_to_wire(state: &SplitState) -> wire::SplitState {
    wire::SplitState {
        id: state.split.id.clone(),
        position: state.split.position.clone(),
        watermark_ms: state.watermark,
        finished: state.finished,
    }
}

fn split_from_wire(state: wire::SplitState) -> SplitState {
    SplitState {
        split: Split { id: state.id, position: state.position },
        watermark: state.watermark_ms,
        finished: state.finished,
    }
}

fn state_to_wire(state: &StatePlace) -> StateReference {
    match state {
        StatePlace::Inline(bytes) => StateReference {
            location: Some(Location::Inline(bytes.clone())),
            size_bytes: bytes.len() as u64,
        },
        StatePlace::File { path, size_bytes } => {
            StateReference { location: Some(Location::Path(path.clone())), size_bytes: *size_bytes }
        }
    }
}

fn state_from_wire(reference: StateReference) -> Result<StatePlace, Status> {
    match reference.location {
        Some(Location::Inline(bytes)) => Ok(StatePlace::Inline(bytes)),
        Some(Location::Path(path)) => {
            Ok(StatePlace::File { path, size_bytes: reference.size_bytes })
        }
        None => Err(Status::invalid_argument("a state reference has no location")),
    }
}

/// A job's graph, shared by everything that drives it.
pub(crate) type SharedGraph = Arc<JobGraph>;
