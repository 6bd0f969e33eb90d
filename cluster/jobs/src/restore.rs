//! Decides whether a query can start from a checkpoint or a savepoint.

use std::collections::BTreeMap;

use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_core::graph::{JobGraph, JobSettings, SinkSpec, SinkTarget, SourceSpec};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::{Error, OperatorId, Result};
use rainstorm_macros::boxed;

use crate::checkpoint::manifest::{Head, Manifest};
use crate::checkpoint::outline::{self, Outline, Start};
use crate::checkpoint::store::read_manifest;

/// The default of `pipeline.max-parallelism` up to release 0.2.
const EARLIER_KEY_GROUPS: u16 = 256;

/// Gives the parts of a graph the ids under which a checkpoint holds their state. The job keeps
/// these ids from then on, since state files and commit logs name them. A job that began with the
/// earlier default number of key groups keeps that too.
pub fn with_stored_ids(graph: &JobGraph, manifest: &Manifest) -> JobGraph {
    let graph = graph.clone().with_ids(&outline::stored_ids(graph, manifest));
    if manifest.key_groups == EARLIER_KEY_GROUPS { with_earlier_key_groups(graph) } else { graph }
}

/// Replaces the default number of key groups with that of release 0.2 and earlier.
#[doc(hidden)]
pub fn with_earlier_key_groups(mut graph: JobGraph) -> JobGraph {
    if graph.settings.key_groups == JobSettings::SQL_KEY_GROUPS {
        graph.settings.key_groups = EARLIER_KEY_GROUPS;
    }
    graph
}

/// Checks that a graph [with stored ids](with_stored_ids) can start from a checkpoint of `head`:
/// the query has no incompatible change, the key groups are the same, and what was published since
/// can be rolled back.
///
/// # Errors
/// `Restore`, naming everything that does not match.
pub fn check(graph: &JobGraph, head: &Head, manifest: &Manifest) -> Result<()> {
    let failed = |reason: String| {
        Err(Error::Restore { what: format!("checkpoint {}", manifest.checkpoint.epoch), reason })
    };
    check_not_rolled_back(graph, head, manifest.checkpoint.epoch)?;
    let ended = head.checkpoints.last().is_some_and(|checkpoint| checkpoint.last);
    if ended
        && !manifest.checkpoint.last
        && let Some(table) = overwritten(graph).next()
    {
        return failed(format!("the job has since finished and replaced table '{table}'"));
    }
    check_query(graph, manifest, Start::OwnCheckpoint).or_else(failed)
}

/// Checks that a graph [with stored ids](with_stored_ids), which was planned with `semantics`, gives
/// the state of a checkpoint the meaning that it had. If the dialect or the time zone has changed,
/// not even an expression that only feeds the state may differ.
///
/// # Errors
/// `Restore`, naming the settings and the operators.
pub fn check_semantics(graph: &JobGraph, semantics: Semantics, manifest: &Manifest) -> Result<()> {
    let before = manifest.semantics;
    let settings = [
        (
            "table.sql-dialect",
            before.dialect.name().to_owned(),
            semantics.dialect.name().to_owned(),
        ),
        ("table.local-time-zone", before.zone.to_string(), semantics.zone.to_string()),
    ];
    let changed: Vec<_> = (settings.into_iter().filter(|(_, was, now)| was != now))
        .map(|(key, was, now)| format!("{key} was '{was}' and is now '{now}'"))
        .collect();
    if changed.is_empty() || manifest.checkpoint.last {
        return Ok(());
    }
    let affected = outline::reinterpreted(&Outline::of(graph), manifest);
    if affected.is_empty() {
        return Ok(());
    }
    let reason = format!(
        "{}, which changes the meaning of the state of {}. Undo the change, or start from the \
         beginning with --fresh",
        changed.join(", and "),
        affected.join(" and of ")
    );
    Err(Error::Restore { what: format!("checkpoint {}", manifest.checkpoint.epoch), reason })
}

/// Checks that the job has not been rolled back past one of its own savepoints.
///
/// # Errors
/// `Restore`.
pub fn check_not_rolled_back(graph: &JobGraph, head: &Head, epoch: u64) -> Result<()> {
    let Some(sink) = tables(graph).next().filter(|_| head.taken_back.contains(&epoch)) else {
        return Ok(());
    };
    let reason = format!(
        "the job has since been restored to an earlier checkpoint, and table '{}' lacks the rows \
         between them; \
         only a job of another name can start from it",
        sink.table
    );
    Err(Error::Restore { what: format!("savepoint {epoch}"), reason })
}

/// Checks that a job may start from its own savepoint although its INSERTs changed, so that nothing
/// can be rolled back.
///
/// # Errors
/// `Restore` if rows that it has written since the savepoint would be written again.
pub fn check_nothing_repeats(graph: &JobGraph, head: &Head, saved: &Manifest) -> Result<()> {
    let epoch = saved.checkpoint.epoch;
    let table = outline::shared_table(&Outline::of(graph), saved);
    let Some(table) = table.filter(|_| head.last_epoch > epoch) else { return Ok(()) };
    let reason = format!(
        "an INSERT or a branch of a UNION was added, removed or moved, so the rows written to \
         {table} since \
         the savepoint cannot be rolled back and would be written again. Undo the change, write \
         to another \
         table, or start from the beginning with --fresh"
    );
    Err(Error::Restore { what: format!("savepoint {epoch}"), reason })
}

/// Reads a savepoint of any job.
///
/// # Errors
/// `Restore` if it does not exist; `Storage`.
#[boxed]
pub async fn read_savepoint(store: &dyn ObjectStore, path: &str) -> Result<Manifest> {
    read_manifest(store, &Path::from(path)).await?.ok_or_else(|| Error::Restore {
        what: format!("savepoint {path}"),
        reason: "it does not exist".to_owned(),
    })
}

/// Checks that a graph [with stored ids](with_stored_ids) can start from the savepoint at `path`,
/// and returns what it starts with. The savepoint's own job publishes what its sinks had staged.
///
/// # Errors
/// `Restore`.
pub fn savepoint(graph: &JobGraph, path: &str, manifest: Manifest) -> Result<Manifest> {
    let failed = |reason| Error::Restore { what: format!("savepoint {path}"), reason };
    if let Some(table) = overwritten(graph).next() {
        return Err(failed(format!(
            "INSERT OVERWRITE of '{table}' can resume only under its own job name; use --restore \
             with the savepoint's number"
        )));
    }
    check_query(graph, &manifest, Start::Savepoint).map_err(failed)?;
    Ok(Manifest { sinks: BTreeMap::new(), ancestors: Vec::new(), ..manifest })
}

/// Returns the tables that INSERT OVERWRITE replaces.
fn overwritten(graph: &JobGraph) -> impl Iterator<Item = &str> {
    let overwrites =
        |sink: &SinkSpec| matches!(sink.target, SinkTarget::Connector { overwrite: true, .. });
    tables(graph).filter(move |sink| overwrites(sink)).map(|sink| sink.table.as_str())
}

/// Describes every incompatible change of the query, and the remedies.
fn check_query(graph: &JobGraph, manifest: &Manifest, start: Start) -> Result<(), String> {
    let mut changes = outline::incompatible_changes(&Outline::of(graph), manifest, start);
    if graph.settings.key_groups != manifest.key_groups {
        changes.push(format!(
            "pipeline.max-parallelism is {}, but the checkpoint has {} key groups",
            graph.settings.key_groups, manifest.key_groups
        ));
    }
    if changes.is_empty() {
        return Ok(());
    }
    Err(format!(
        "it does not fit the query: {}. Undo the change, or start from the beginning with --fresh",
        changes.join("; ")
    ))
}

/// Returns the sinks.
pub(crate) fn tables(graph: &JobGraph) -> impl Iterator<Item = &SinkSpec> {
    graph.stages.iter().filter_map(|stage| stage.sink.as_ref())
}

/// Returns the stateful operators with their names.
pub(crate) fn stateful(graph: &JobGraph) -> impl Iterator<Item = (OperatorId, &'static str)> {
    graph
        .stages
        .iter()
        .flat_map(|stage| &stage.chain)
        .filter(|node| node.spec.facts().state.is_some())
        .map(|node| (node.id, node.spec.facts().name))
}

/// Returns the sources.
pub(crate) fn sources(graph: &JobGraph) -> impl Iterator<Item = &SourceSpec> {
    graph.stages.iter().filter_map(|stage| stage.source.as_ref())
}

#[cfg(test)]
mod tests {
    use rainstorm_core::connector::{Split, SplitState};

    use super::*;
    use crate::checkpoint::manifest::{
        CheckpointRef, FORMAT, HEAD_FORMAT, OperatorKey, SourceState,
    };
    use crate::simulation::graph as simulated_graph;

    fn split(id: &str, finished: bool) -> SplitState {
        let split = Split { id: id.into(), position: String::new() };
        SplitState { split, watermark: 0, finished }
    }

    fn manifest(operators: &[(u64, &str)], sources: &[(u64, &str)]) -> Manifest {
        let key = |id: &u64| OperatorKey(OperatorId(*id));
        let source = |(id, table): &(u64, &str)| {
            (key(id), SourceState { table: (*table).into(), splits: vec![split("a", false)] })
        };
        Manifest {
            format: FORMAT,
            checkpoint: CheckpointRef { generation: 1, attempt: 1, epoch: 4, last: false },
            ancestors: vec![],
            key_groups: 256,
            operators: operators.iter().map(|(id, name)| (key(id), (*name).into())).collect(),
            reserved: Vec::new(),
            state: vec![],
            sources: sources.iter().map(source).collect(),
            sinks: BTreeMap::new(),
            tables: BTreeMap::new(),
            query: None,
            semantics: Semantics::default(),
            choices: crate::PlanChoices::new(),
        }
    }

    #[test]
    fn everything_that_does_not_fit_is_named() {
        let graph = simulated_graph::graph(1);
        assert_eq!(check(&graph, &manifest(&[], &[(1, "numbers")])), Ok(()));
        let error = check(&graph, &manifest(&[(9, "WindowJoin")], &[(2, "old")]));
        assert_eq!(
            error.expect_err("does not fit"),
            "cannot restore checkpoint 4: it does not fit the query: \
             the name, the WHERE condition or the input of table 'numbers' changed; \
             a WindowJoin was removed, and its state would be lost. \
             Undo the change, or start from the beginning with --fresh"
        );
    }

    #[test]
    fn a_job_resumes_with_the_tables_that_it_has_written_into() {
        let graph = simulated_graph::graph(1);
        let key = |id| OperatorKey(OperatorId(id));
        let of = |tables: &[(u64, &str)]| Manifest {
            tables: tables.iter().map(|(id, table)| (key(*id), (*table).to_owned())).collect(),
            ..manifest(&[], &[(1, "numbers")])
        };
        assert_eq!(check(&graph, &of(&[(2, "out")])), Ok(()));
        let error = check(&graph, &of(&[(7, "other")])).expect_err("other rows");
        assert_eq!(
            error,
            "cannot restore checkpoint 4: it does not fit the query: \
             the INSERT into table 'other' was removed; the INSERT into table 'out' is new. \
             Undo the change, or start from the beginning with --fresh"
        );
    }

    #[test]
    fn a_job_that_has_replaced_a_table_does_not_go_back() {
        let mut graph = (*simulated_graph::graph(1)).clone();
        let sink = graph.stages[0].sink.as_mut().expect("a sink");
        sink.target = SinkTarget::Connector {
            connector: "filesystem".into(),
            options: BTreeMap::new(),
            overwrite: true,
            partition_by: vec![],
            primary_key: vec![],
        };
        let (earlier, mut last) = (manifest(&[], &[(1, "numbers")]), head(9));
        assert_eq!(
            super::check(&graph, &last, &earlier).map_err(|error| error.to_string()),
            Ok(())
        );
        last.checkpoints[0].last = true;
        let error = super::check(&graph, &last, &earlier).expect_err("cannot go back");
        assert_eq!(
            error.to_string(),
            "cannot restore checkpoint 4: the job has since finished and replaced table 'out'"
        );
    }

    fn head(epoch: u64) -> Head {
        Head {
            format: HEAD_FORMAT,
            generation: 1,
            leader_epoch: 1,
            last_epoch: epoch,
            checkpoints: vec![CheckpointRef { generation: 1, attempt: 1, epoch, last: false }],
            savepoints: vec![],
            taken_back: [].into(),
            request_id: String::new(),
            line: String::new(),
            attempt: None,
        }
    }

    fn check(graph: &JobGraph, manifest: &Manifest) -> Result<(), String> {
        super::check(graph, &head(4), manifest).map_err(|error| error.to_string())
    }
}
