//! Traversals of syntax trees, and cancellable rewrites of plans and expressions.

mod cancel;

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr as PlannedExpr, LogicalPlan};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};

pub use rainstorm_catalog::syntax::visit::{
    change_expressions, visit, visit_expressions, visit_mut,
};

pub use self::cancel::{CancelScope, check_cancelled};
use crate::error::fail;

/// Cancellable rewrites of logical plans and expressions.
pub trait Rewrite: Sized {
    /// Applies a rule to every node, bottom-up.
    ///
    /// # Errors
    /// If the rule fails.
    fn rewrite_up(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>>;

    /// Applies a rule to every node, top-down.
    ///
    /// # Errors
    /// If the rule fails.
    fn rewrite_down(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>>;
}

/// Makes a rule fail once planning is cancelled.
fn cancellable<T>(
    mut rule: impl FnMut(T) -> Result<Transformed<T>>,
) -> impl FnMut(T) -> Result<Transformed<T>> {
    move |part| {
        check_cancelled().map_err(fail)?;
        rule(part)
    }
}

impl Rewrite for PlannedExpr {
    fn rewrite_up(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_up(cancellable(rule))
    }

    fn rewrite_down(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_down(cancellable(rule))
    }
}

/// Subqueries in expressions are parts of a plan.
impl Rewrite for LogicalPlan {
    fn rewrite_up(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.replace_up_with_subqueries(cancellable(rule))
    }

    fn rewrite_down(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.replace_down_with_subqueries(cancellable(rule))
    }
}
