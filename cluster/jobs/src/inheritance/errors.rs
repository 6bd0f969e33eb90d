//! What the errors of a view mean for its replacement.
//!
//! The old state lacks the skipped rows, on which the new query may not fail. So a view with errors reads its
//! input again. `KEEP STATE` accepts the loss of rows that can never be retracted, and keeps their errors.

use rainstorm_core::connector::view_errors::ErrorCounts;
use rainstorm_core::graph::{Node, NodeKind, OperatorSpec};

use super::derived::Derivation;
use super::matching::{Match, Transfer};
use super::{Fate, Inheritance};

pub(super) fn is_collector(node: &Node<'_>) -> bool {
    matches!(&node.kind, NodeKind::Operator(operator) if matches!(operator.spec, OperatorSpec::CollectErrors(_)))
}

impl Inheritance<'_> {
    pub(super) fn obstacle_of_errors(&self) -> Option<&'static str> {
        let errors = self.predecessor.errors;
        if errors.correctable > 0 {
            Some("the view has errors that have yet to be corrected")
        } else {
            (errors != ErrorCounts::default() && !self.keeps_state)
                .then_some("the view has skipped rows")
        }
    }

    pub(super) fn fate_of_errors(&self) -> Fate {
        match self
            .old
            .iter()
            .position(is_collector)
            .filter(|_| self.predecessor.errors.expiring > 0)
        {
            Some(old) => Fate::Kept(
                old,
                Match { transfer: Transfer::Whole, outputs: None, emitting: Some(Transfer::Whole) },
            ),
            None => Fate::New("the view has no errors".to_owned()),
        }
    }

    /// Refuses a derivation that would have to skip rows. The leader computes it, and cannot do that.
    pub(super) fn unless_skipping(&self, derivation: Derivation) -> Result<Derivation, String> {
        if self.graph.errors_stage().is_some() && derivation.can_fail() {
            return Err("a new expression may fail on the view's rows".to_owned());
        }
        Ok(derivation)
    }
}
