//! Reads the checkpoints of earlier releases.
//!
//! A restored job keeps the operator ids of its checkpoint, because state files and commit logs
//! name them. To match them with the operators of today's plan, each release's id computation is
//! kept here, frozen. State tables are converted while they are read, by the steps in `UPGRADES`.
//!
//! The corpus in `tests/compat` pins both.

pub mod release_0_1_0;
pub mod single_node;

use std::ops::Range;

use arrow::array::RecordBatch;
use rainstorm_core::graph::OperatorNode;
use rainstorm_core::{Error, Result};

use crate::state::StateUpgrade;

/// Converts the rows of one state table from one version to the next.
struct Upgrade {
    table: &'static str,
    from: u16,
    apply: fn(&Upgrader, &RecordBatch) -> Result<RecordBatch>,
}

/// Add a step here when you raise the version of a state table.
const UPGRADES: &[Upgrade] = &[
    Upgrade { table: "groups", from: 1, apply: single_node::upgrade_groups },
    Upgrade { table: "slices", from: 1, apply: single_node::upgrade_slices },
    Upgrade { table: "passed", from: 1, apply: single_node::upgrade_watermarks },
];

/// The upgrade hook of one operator: converts its state tables to the versions that it reads.
///
/// A step sees plain rows. Deltas are merged and the rows of other subtasks are dropped before it.
#[derive(Debug, Clone)]
pub(crate) struct Upgrader {
    operator: OperatorNode,
    key_group_count: u16,
}

impl Upgrader {
    pub(crate) fn new(operator: &OperatorNode, key_group_count: u16) -> Self {
        Self { operator: operator.clone(), key_group_count }
    }

    fn failed(&self, reason: impl std::fmt::Display) -> Error {
        Error::Restore {
            what: self.operator.spec.facts().name.to_owned(),
            reason: format!("its state from an earlier release cannot be converted: {reason}"),
        }
    }
}

impl StateUpgrade for Upgrader {
    fn upgrades(&self, table: &str, mut versions: Range<u16>) -> bool {
        !versions.is_empty() && versions.all(|from| step(table, from).is_some())
    }

    fn upgrade(&self, table: &str, versions: Range<u16>, rows: RecordBatch) -> Result<RecordBatch> {
        let mut steps = versions.filter_map(|from| step(table, from));
        steps.try_fold(rows, |rows, step| (step.apply)(self, &rows))
    }
}

fn step(table: &str, from: u16) -> Option<&'static Upgrade> {
    UPGRADES.iter().find(|step| step.table == table && step.from == from)
}
