//! Adopts the tasks that the previous leader left running.
//!
//! The workers are asked first, which makes them refuse the previous leader's commands. Then `head`
//! is rewritten, which fences its commits. Everything that it did before is visible in the workers'
//! replies or in `head`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::{Attempt, Epoch, JobId, Result};
use rainstorm_jobs::{Adopted, CheckpointStore, HeldHead, WorkerId};
use rainstorm_proto::worker as wire;
use rainstorm_proto::worker::{AdoptReply, AdoptRequest};

use super::JobRunner;
use crate::convert;
use crate::driver::attempts::{AttemptRecord, LastAttempt};

/// How long workers may take to report their tasks.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Adopts the last attempt of a job. Returns `None` if some of its tasks no longer run.
///
/// # Errors
/// `Storage`.
pub(super) async fn adopt(
    runner: &JobRunner,
    store: &CheckpointStore,
    job: &JobId,
    last: &LastAttempt,
) -> Result<Option<(HeldHead, Adopted)>> {
    let LastAttempt { head, record, graph: Some(graph) } = last else { return Ok(None) };
    if record.generation != head.generation {
        return Ok(None);
    }
    let found = tokio::select! {
        found = find_tasks(runner, job, record, graph) => found,
        () = runner.node.clock.sleep(ANSWER_TIMEOUT) => None,
    };
    let Some(adopted) = found else { return Ok(None) };
    let Some(mut held) = store.adopt(head, runner.jobs.leader_epoch()).await? else {
        return Ok(None);
    };
    held.anew = record.fresh;
    Ok(Some((held, adopted)))
}

/// Asks all workers, until each task is found.
async fn find_tasks(
    runner: &JobRunner,
    job: &JobId,
    record: &AttemptRecord,
    graph: &JobGraph,
) -> Option<Adopted> {
    let AttemptRecord { run, generation, attempt, counts, .. } = *record;
    let (job_id, leader_epoch) = (job.as_str().to_owned(), runner.jobs.leader_epoch());
    let wanted = wire::Attempt { job_id, generation, attempt, run, leader_epoch };
    let workers = runner.workers.staying().into_iter();
    let mut answers: FuturesUnordered<_> = workers.map(|it| ask(runner, it, &wanted)).collect();
    let tasks: usize = graph.stages.iter().map(|stage| stage.parallelism).sum();
    let (mut placement, mut triggered) = (BTreeMap::new(), Epoch(0));
    while placement.len() < tasks {
        let Some((worker, here)) = answers.next().await? else { continue };
        triggered = triggered.max(Epoch(here.last_epoch));
        let tasks = here.tasks.into_iter().map(convert::task_from_wire);
        placement.extend(tasks.map(|task| (task, worker.clone())));
    }
    Some(Adopted { attempt: Attempt(attempt), placement, triggered, counts })
}

/// Returns a worker's tasks of an attempt, if it has any.
async fn ask(
    runner: &JobRunner,
    worker: WorkerId,
    attempt: &wire::Attempt,
) -> Option<(WorkerId, AdoptReply)> {
    let request = AdoptRequest { attempt: Some(attempt.clone()) };
    let reply = runner.workers.current_client(&worker).ok()?.adopt(request).await.ok()?;
    Some((worker, reply.into_inner()))
}
