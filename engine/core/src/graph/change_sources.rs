//! Sources that emit changes, and the operators that their retractions reach.

use std::collections::BTreeSet;

use arrow::datatypes::DataType;

use super::{ChangelogMode, JobGraph, OperatorSpec, ScanChanges, SourceSpec, Stage};
use crate::OperatorId;

/// The columns that follow those of each table in a shared source: a `RowAction`; the key, unless
/// the action is complete; and, if a `Put` lacks values, a byte for each column that is not 0 for
/// those.
pub const CONTROL_COLUMNS: [(&str, DataType); 3] = [
    ("action of the row", DataType::Int8),
    ("key of the row", DataType::Binary),
    ("unchanged columns", DataType::Binary),
];

impl SourceSpec {
    /// Returns whether the source emits retractions or deletions. The rows of each split must then
    /// stay in order, in one subtask.
    #[must_use]
    pub fn emits_changes(&self) -> bool {
        self.request().changes.is_some()
    }

    /// Returns whether only the key of a retraction is used. Its other values may be NULL or stale.
    #[doc(hidden)]
    pub fn deletes_by_key(&self) -> bool {
        self.request().changes == Some(ScanChanges::ByKey)
    }
}

impl Stage {
    /// Returns whether the stage joins a stream (port 0) with the present rows of a changing table
    /// (port 1). The stream waits for the table's final watermark, and its end is that of the join.
    #[doc(hidden)]
    pub fn looks_up_changes(&self) -> bool {
        let first = self.chain.first().map(|node| &node.spec);
        matches!(first, Some(OperatorSpec::TemporalJoin(join)) if join.left_time.is_none())
    }
}

impl JobGraph {
    /// Returns the operators that may receive the retraction of a row that they never received,
    /// because a changelog is read from its middle.
    #[doc(hidden)]
    pub fn receivers_of_unmatched(&self) -> BTreeSet<OperatorId> {
        self.receivers_of(SourceSpec::emits_changes)
    }

    /// Returns the operators that receive deletions of which only the key is used.
    #[doc(hidden)]
    pub fn receivers_of_deletions(&self) -> BTreeSet<OperatorId> {
        self.receivers_of(SourceSpec::deletes_by_key)
    }

    /// Returns the operators that the retractions of these sources reach before they are matched.
    fn receivers_of(&self, is_sender: fn(&SourceSpec) -> bool) -> BTreeSet<OperatorId> {
        let (mut receivers, mut senders) = (BTreeSet::new(), BTreeSet::new());
        for stage in &self.stages {
            let mut retracting =
                self.inputs(stage.id).filter(|edge| edge.changelog == ChangelogMode::Retract);
            let mut is_reached = stage.source.as_ref().is_some_and(is_sender)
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
