//! Sources that emit changes, and the operators that their retractions reach.

use std::collections::BTreeSet;

use super::{ChangelogMode, JobGraph, OperatorSpec, SourceSpec};
use crate::OperatorId;

/// The option with which the planner marks a source whose rows have weights.
pub const EMITS_CHANGES: &str = "emits changes";

impl SourceSpec {
    /// Returns whether the source emits retractions or deletions. The rows of each split must then
    /// stay in order, in one subtask.
    #[must_use]
    pub fn emits_changes(&self) -> bool {
        self.options.contains_key(EMITS_CHANGES)
    }
}

impl JobGraph {
    /// Returns the operators that may receive the retraction of a row that they never received,
    /// because a changelog is read from its middle.
    pub(crate) fn receivers_of_unmatched(&self) -> BTreeSet<OperatorId> {
        let (mut receivers, mut senders) = (BTreeSet::new(), BTreeSet::new());
        for stage in &self.stages {
            let mut retracting =
                self.inputs(stage.id).filter(|edge| edge.changelog == ChangelogMode::Retract);
            let mut is_reached = stage.source.as_ref().is_some_and(SourceSpec::emits_changes)
                || retracting.any(|edge| senders.contains(&edge.from));
            for node in &stage.chain {
                receivers.extend(is_reached.then_some(node.id));
                is_reached &= !emits_only_matched(&node.spec);
            }
            senders.extend(is_reached.then_some(stage.id));
        }
        receivers
    }
}

fn emits_only_matched(spec: &OperatorSpec) -> bool {
    matches!(
        spec,
        OperatorSpec::ChangelogEncode(_)
            | OperatorSpec::ChangelogJoin(_)
            | OperatorSpec::ChangelogNormalize(_)
            | OperatorSpec::GroupAggregate(_)
            | OperatorSpec::Materialize(_)
            | OperatorSpec::OverAggregate(_)
            | OperatorSpec::TopN(_)
    )
}
