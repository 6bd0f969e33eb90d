//! The rows that a build must read before it is served: those that its inputs had when it began.
//!
//! The first tick reads those of the managed inputs. The sources of other files than those of polled
//! tables report their backlog with each checkpoint, because only they know which files they have found.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use rainstorm_core::connector::{
    self, ALIGNMENT_GROUP, ConnectorContext, SplitEnumerator, SplitState,
};
use rainstorm_core::graph::{JobGraph, OperatorSpec, SourceSpec, Stage};
use rainstorm_core::{OperatorId, Result};
use rainstorm_filesystem::feed::{History, has_read};
use rainstorm_jobs::{Manifest, OperatorKey};

/// The goal of each source of a build. It is set at the first checkpoint.
#[derive(Default)]
pub(super) struct Backlog(BTreeMap<OperatorId, Goal>);

/// How far a source must read.
enum Goal {
    /// The commits of a polled table before this number.
    Commits(u64),
    /// These offsets, by split.
    Offsets(Arc<dyn SplitEnumerator>, BTreeMap<String, u64>),
    /// The end of a bounded table.
    End,
    /// None that can be seen in a checkpoint, or none that a checkpoint can lack.
    Unknown,
}

impl Backlog {
    /// Returns whether a checkpoint of the job with this graph includes the whole backlog.
    pub(super) async fn is_read_by(
        &mut self,
        checkpoint: &Manifest,
        graph: &JobGraph,
        followed: &[String],
        context: &ConnectorContext,
    ) -> Result<bool> {
        let is_bounded = |spec: &SourceSpec| {
            spec.query.is_some() || connector::source(spec, context).is_ok_and(|it| it.bounded())
        };
        if graph.stages.iter().filter_map(|stage| stage.source.as_ref()).all(is_bounded) {
            // It has no result until its job has finished.
            return Ok(false);
        }
        let mut is_read = true;
        for spec in awaited_sources(graph) {
            let Some(source) = checkpoint.sources.get(&OperatorKey(spec.id)) else { continue };
            if let Entry::Vacant(entry) = self.0.entry(spec.id) {
                let is_followed = followed.contains(&spec.table);
                if let Some(goal) = Goal::of(spec, &source.splits, is_followed, context).await? {
                    entry.insert(goal);
                }
            }
            is_read &= self.0.get(&spec.id).is_some_and(|goal| goal.is_reached(&source.splits));
        }
        Ok(is_read)
    }
}

/// Returns the sources that are certain to read their backlog. A LIMIT may stop a source, and
/// watermark alignment may pause it until another has new rows.
fn awaited_sources(graph: &JobGraph) -> Vec<&SourceSpec> {
    let has_limit = |stage: &&Stage| {
        let mut specs = stage.chain.iter().map(|node| &node.spec);
        specs.any(|spec| matches!(spec, OperatorSpec::Limit(_)))
    };
    let limited = graph.stages.iter().filter(has_limit).map(|stage| stage.id).collect();
    let stoppable = graph.needless_sources(&limited);
    let stages = graph.stages.iter().filter(|stage| !stoppable.contains(&stage.id));
    let is_aligned = |spec: &SourceSpec| {
        spec.watermark.is_some() && spec.options.contains_key(ALIGNMENT_GROUP.key)
    };
    stages.filter_map(|stage| stage.source.as_ref()).filter(|spec| !is_aligned(spec)).collect()
}

impl Goal {
    /// Returns `None` if the source has yet to look at its table.
    async fn of(
        spec: &SourceSpec,
        splits: &[SplitState],
        is_followed: bool,
        context: &ConnectorContext,
    ) -> Result<Option<Self>> {
        if spec.query.is_some() {
            return Ok(Some(Self::End));
        }
        let source = connector::source(spec, context)?;
        if spec.table == SourceSpec::VALUES && source.bounded() {
            return Ok(Some(Self::End));
        }
        let enumerator = source.enumerator();
        if enumerator.as_ref().is_some_and(|it| it.is_ticked()) {
            return Ok(Some(Self::Unknown));
        }
        if is_followed {
            let history = History::read(&spec.options, context).await?;
            return Ok(history.discovered_by(splits).map(Self::Commits));
        }
        Ok(Some(match enumerator {
            Some(table) if table.bounded() => Self::End,
            Some(log) => {
                let ends = log.offsets().await?.into_iter().map(|(id, range)| (id, range.end));
                Self::Offsets(log, ends.collect())
            }
            None => Self::Unknown,
        }))
    }

    fn is_reached(&self, splits: &[SplitState]) -> bool {
        match self {
            Self::Commits(end) => has_read(splits, *end),
            Self::Offsets(log, ends) => splits.iter().all(|SplitState { split, .. }| {
                log.next_offset(split)
                    .zip(ends.get(&split.id))
                    .is_none_or(|(next, end)| next >= *end)
            }),
            Self::End => splits.iter().all(|state| state.finished),
            Self::Unknown => true,
        }
    }
}
