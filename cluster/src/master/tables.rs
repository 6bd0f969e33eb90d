//! What is done to a job's checkpoints and tables before it runs, and how its sinks publish.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rainstorm_engine::batch_query::source_of;
use rainstorm_engine::connector::{self, CommitId, Committable, SinkRef, SplitState};
use rainstorm_engine::graph::{JobGraph, SinkSpec, SinkTarget};
use rainstorm_engine::memory::MemoryBudget;
use rainstorm_engine::{Epoch, ErrorKind, Generation, OperatorId, Result, StageId};

use super::Shared;
use super::adoption::adopt;
use super::attempts::LastAttempt;
use super::convert::SharedGraph;
use crate::fs::timeline_start;
use crate::job::{
    CheckpointStore, Head, HeldHead, Homes, JobConfig, Manifest, Prepared, RestorePoint, restore,
};

/// How often a commit that failed is repeated before the job fails.
const COMMIT_RETRIES_MAX: u32 = 3;
/// How much longer each pause before that is than the one before.
const COMMIT_PAUSE: Duration = Duration::from_millis(200);
/// With so many splits for each subtask, workers get about the same without cutting any.
const SPLITS_PER_SUBTASK: usize = 4;

/// The sinks of a job that are tables. They remember from one commit to the next what they know of
/// their table.
#[derive(Debug, Default)]
pub(super) struct TableSinks(Mutex<BTreeMap<OperatorId, SinkRef>>);

impl TableSinks {
    fn get(&self, spec: &SinkSpec, shared: &Shared) -> Result<SinkRef> {
        let mut sinks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(sink) = sinks.get(&spec.id) {
            return Ok(Arc::clone(sink));
        }
        let sink = connector::sink(spec, &shared.connectors)?;
        sinks.insert(spec.id, Arc::clone(&sink));
        Ok(sink)
    }
}

/// Has the sinks publish what they made ready: all of them where the commit is the last.
pub(super) async fn publish(
    shared: &Shared,
    sinks: &TableSinks,
    graph: &JobGraph,
    id: &CommitId,
    committables: &BTreeMap<OperatorId, Vec<Committable>>,
) -> Result<()> {
    for spec in tables(graph) {
        let made_ready = committables.get(&spec.id);
        if id.last || made_ready.is_some() {
            let sink = sinks.get(spec, shared)?;
            commit(shared, &sink, id, made_ready.map_or(&[], Vec::as_slice)).await?;
        }
    }
    Ok(())
}

/// Publishes, and tries again where that may help: committing is idempotent.
async fn commit(
    shared: &Shared,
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
                shared.node.clock.sleep(retries * COMMIT_PAUSE).await;
            }
            result => return result,
        }
    }
}

/// Adopts or claims a job and finds out where it starts; see [`Effect::Prepare`](crate::job::Effect::Prepare).
pub(super) async fn prepare(
    shared: &Shared,
    sinks: &TableSinks,
    store: &CheckpointStore,
    graph: &SharedGraph,
    config: &JobConfig,
    last: Option<&LastAttempt>,
) -> Result<(Option<HeldHead>, Prepared)> {
    if let Some(last) = last
        && !is_before_recovery(shared, last.head.generation)
        && let Some((held, adopted)) = adopt(shared, store, &config.job, last).await?
    {
        let start = match held.head.checkpoints.last() {
            Some(latest) if !last.has_no_checkpoint(&held.head) => {
                at(store.manifest(latest).await?)
            }
            _ => beginning(shared, graph, config).await?,
        };
        return Ok(under(held, Prepared { adopted: Some(adopted), ..start }));
    }
    if !config.durable {
        let start = beginning(shared, graph, config).await?;
        let generation = Generation(timeline_start(shared.jobs.leader_epoch()) + 1);
        return Ok((None, Prepared { generation, ..start }));
    }
    // Before the claim: a job that cannot even find its files does not take the place of the
    // checkpoints of its last run.
    let anew = match config.restore {
        None => Some(beginning(shared, graph, config).await?),
        Some(_) => None,
    };
    let (held, restored) = claim(shared, sinks, store, graph, config).await?;
    let start = match anew.or(restored.map(at)) {
        Some(start) => start,
        None => beginning(shared, graph, config).await?,
    };
    Ok(under(held, start))
}

/// Returns where a job starts that has no checkpoint: at a savepoint, or with the first rows.
async fn beginning(shared: &Shared, graph: &SharedGraph, config: &JobConfig) -> Result<Prepared> {
    Ok(match &config.from {
        Some(path) => at(restore::savepoint(&*shared.node.files, path, graph).await?),
        None => Prepared { splits: list_splits(shared, graph).await?, ..Prepared::default() },
    })
}

/// Returns the start at a checkpoint.
fn at(checkpoint: Manifest) -> Prepared {
    Prepared { restored: Some(Arc::new(checkpoint)), ..Prepared::default() }
}

/// Completes a start by what `head` says.
fn under(held: HeldHead, start: Prepared) -> (Option<HeldHead>, Prepared) {
    let (generation, committed) = (Generation(held.head.generation), Epoch(held.head.last_epoch));
    (Some(held), Prepared { generation, committed, ..start })
}

/// Claims a generation, and leaves the tables as they were at the checkpoint that it goes on from.
async fn claim(
    shared: &Shared,
    sinks: &TableSinks,
    store: &CheckpointStore,
    graph: &SharedGraph,
    config: &JobConfig,
) -> Result<(HeldHead, Option<Manifest>)> {
    let last = match config.restore {
        Some(RestorePoint::Epoch(_)) => latest(store).await?,
        _ => None,
    };
    let fits = |head: &Head, manifest: &Manifest| restore::check(graph, head, manifest);
    let (held, manifest) = store.claim(shared.jobs.leader_epoch(), config.restore, fits).await?;
    let Some(manifest) = manifest else { return Ok((held, None)) };
    if let Some(last) = last.filter(|last| last.checkpoint != manifest.checkpoint) {
        // What the last run had begun to publish is finished, so that all of it can be taken back:
        // files that no commit names would stay.
        let job = held.head.writes_as(&config.job);
        let (id, committables) = (last.commit_id(&job), last.committables());
        if let Err(error) = publish(shared, sinks, graph, &id, &committables).await {
            // As where the table has been emptied: nothing is there to be taken back.
            tracing::warn!(job_id = %config.job, %error, "an unfinished commit stays as it is");
        }
    }
    roll_back(shared, sinks, graph, config, &held.head, &manifest).await?;
    Ok((held, Some(manifest)))
}

/// Reads the latest checkpoint of a job.
async fn latest(store: &CheckpointStore) -> Result<Option<Manifest>> {
    let head = store.head().await?;
    match head.as_ref().and_then(|held| held.head.checkpoints.last()) {
        Some(last) => store.manifest(last).await.map(Some),
        None => Ok(None),
    }
}

/// Has the sinks take back what was published after the checkpoint that the job goes back to.
async fn roll_back(
    shared: &Shared,
    sinks: &TableSinks,
    graph: &SharedGraph,
    config: &JobConfig,
    head: &Head,
    manifest: &Manifest,
) -> Result<()> {
    let epoch = manifest.checkpoint.epoch;
    if head.last_epoch == epoch && !is_before_recovery(shared, manifest.checkpoint.generation) {
        return Ok(());
    }
    let generation = Generation(head.generation);
    let (job, epoch) = (head.writes_as(&config.job), Epoch(epoch));
    let id = CommitId { job, generation, epoch, last: false, ancestors: Vec::new() };
    for spec in tables(graph) {
        sinks.get(spec, shared)?.roll_back(&id).await?;
    }
    Ok(())
}

/// Tells whether the masters were recovered since a generation began: it may have got further than `head` says.
fn is_before_recovery(shared: &Shared, generation: u64) -> bool {
    generation < timeline_start(shared.jobs.leader_epoch())
}

/// Returns the sinks that are tables.
fn tables(graph: &JobGraph) -> impl Iterator<Item = &SinkSpec> {
    let sinks = graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
    sinks.filter(|spec| matches!(spec.target, SinkTarget::Connector { .. }))
}

/// Finds the workers that have those splits of a start on their disks which are files of the cluster.
pub(super) fn homes(shared: &Shared, start: &Prepared) -> Homes {
    let Some(records) = &shared.node.records else { return Homes::new() };
    let members = shared.node.members.members().into_iter();
    let names: BTreeMap<_, _> = members.map(|(member, _)| (member.uuid, member.id)).collect();
    let restored = start.restored.iter().flat_map(|manifest| manifest.sources.values());
    let splits = restored.map(|source| &source.splits).chain(start.splits.values()).flatten();
    let homes = |state: &SplitState| {
        let nodes = records.homes(&state.split.id);
        (state.split.id.clone(), nodes.iter().filter_map(|node| names.get(node).cloned()).collect())
    };
    splits.filter(|state| !state.finished).map(homes).collect()
}

async fn list_splits(
    shared: &Shared,
    graph: &SharedGraph,
) -> Result<BTreeMap<StageId, Vec<SplitState>>> {
    // Lists hold none of it.
    let memory = Arc::new(MemoryBudget::new(graph.settings.memory_budget_bytes));
    let mut splits = BTreeMap::new();
    for stage in &graph.stages {
        let Some(spec) = &stage.source else { continue };
        let source = source_of(spec, &shared.connectors, &memory)?;
        let mut found = source.splits(stage.parallelism).await?;
        // Under a watermark the rows of a later part would wait in state for all that is before it.
        let is_ordered = spec.watermark.is_some() || graph.shows_order(stage.id);
        let are_few = found.len() < SPLITS_PER_SUBTASK * stage.parallelism;
        if are_few && !is_ordered && shared.workers.staying().len() > 1 {
            let parts = found.into_iter().map(|split| source.cut(split, stage.parallelism));
            found = futures::future::try_join_all(parts).await?.concat();
        }
        splits.insert(stage.id, found.into_iter().map(SplitState::unread).collect());
    }
    Ok(splits)
}
