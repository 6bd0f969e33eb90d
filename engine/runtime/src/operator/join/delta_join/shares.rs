//! Divides the work of a tick among the subtasks of a delta join.
//!
//! One term may retract a row that another has inserted. Both therefore stay in one subtask: changes are divided
//! by the keys of one join, and the joins above it only look up rows that have not changed.

use futures::StreamExt as _;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::share::Share;
use rainstorm_core::delta_join::DeltaNode;
use rainstorm_core::graph::OperatorSpec;
use rainstorm_core::{OperatorId, Result};

use super::chunk::Side;
use super::{Rows, Tick};

/// The rows of which a subtask handles only its share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Division {
    /// The first subtask does all the work.
    Whole,
    /// The rows of the input with this index, which has no changes. It is scanned, and never looked up.
    Scan(usize, Share),
    /// The rows of both sides of one join. Each side has the address of its node, and its keys.
    Keys([(usize, Vec<usize>); 2], Share),
}

fn address(node: &DeltaNode) -> usize {
    std::ptr::from_ref(node).addr()
}

/// Returns the sides of a node, if it is a join.
fn sides_of(node: &DeltaNode) -> Result<Option<[Side; 2]>> {
    let DeltaNode::Operator(operator, _) = node else { return Ok(None) };
    let OperatorSpec::ChangelogJoin(spec) = &operator.spec else { return Ok(None) };
    let left = Side::new(operator, spec, 0)?;
    let right = left.other();
    Ok(Some([left, right]))
}

/// Lists each use of an input below a node, and whether the result is the sum of those for parts of its rows.
fn list_inputs(node: &DeltaNode, is_additive: bool, inputs: &mut Vec<(usize, bool)>) -> Result<()> {
    let ports = match node {
        DeltaNode::Input(index) => {
            inputs.push((*index, is_additive));
            return Ok(());
        }
        DeltaNode::Operator(_, ports) => ports,
    };
    let sides = sides_of(node)?;
    for (port, input) in ports.iter().enumerate() {
        let decides_matches = sides.as_ref().is_some_and(|sides| sides[1 - port].is_tracked());
        list_inputs(input, is_additive && !decides_matches, inputs)?;
    }
    Ok(())
}

impl Tick {
    /// Chooses the division of the tick. All subtasks make the same choice.
    pub(super) fn divide(&self, share: Share, scanned: Option<OperatorId>) -> Result<Division> {
        if !self.is_first && scanned.is_none() {
            return self.divide_changes(&self.plan.root, share);
        }
        let mut inputs = Vec::new();
        list_inputs(&self.plan.root, true, &mut inputs)?;
        let is_used_once =
            |index: &usize| inputs.iter().filter(|(other, _)| other == index).count() == 1;
        let additive =
            inputs.iter().filter(|(_, is_additive)| *is_additive).map(|(index, _)| *index);
        let is_chosen = |index: &usize| {
            scanned.is_none_or(|id| {
                self.plan.inputs[*index].id == id && !self.inputs[*index].has_changes()
            })
        };
        let largest = additive
            .filter(is_used_once)
            .filter(is_chosen)
            .max_by_key(|index| self.inputs[*index].estimated_rows());
        Ok(largest.map_or(Division::Whole, |index| Division::Scan(index, share)))
    }

    /// Chooses the lowest join that has all changes below it, and whose rows cannot change the matches of others.
    fn divide_changes(&self, node: &DeltaNode, share: Share) -> Result<Division> {
        let DeltaNode::Operator(_, ports) = node else { return Ok(Division::Whole) };
        let Some(sides) = sides_of(node)? else { return self.divide_changes(&ports[0], share) };
        for (port, other) in [(0, 1), (1, 0)] {
            if !self.has_changes(&ports[other]) && !sides[other].is_tracked() {
                let lower = self.divide_changes(&ports[port], share)?;
                if lower != Division::Whole {
                    return Ok(lower);
                }
            }
        }
        Ok(Division::Keys(
            sides.map(|side| (address(&ports[side.port]), side.keys().to_vec())),
            share,
        ))
    }

    /// Returns the share of an input that this subtask scans, if it does not scan all of it.
    pub(super) fn scanned_share(&self, index: usize) -> Option<Share> {
        match self.division {
            Division::Scan(divided, share) if divided == index => Some(share),
            _ => None,
        }
    }

    /// Returns those rows of a node that this subtask handles.
    pub(super) fn own_rows<'a>(&'a self, node: &DeltaNode, rows: Rows<'a>) -> Rows<'a> {
        let Division::Keys(sides, share) = &self.division else { return rows };
        match sides.iter().find(|(side, _)| *side == address(node)) {
            Some((_, keys)) => {
                rows.map(move |batch: Result<Batch>| share.select(&batch?, keys)).boxed()
            }
            None => rows,
        }
    }
}
