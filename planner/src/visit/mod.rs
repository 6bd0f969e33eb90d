//! Traversals of syntax trees, plans and expressions.
//!
//! DataFusion's traversals are generic, so each rule instantiates them again for every node type.
//! These wrappers call rules through trait objects, so each traversal is compiled once.

mod cancel;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr as PlannedExpr, LogicalPlan};

pub(crate) use rainstorm_catalog::syntax::visit::{
    change_expressions, visit, visit_expressions, visit_mut,
};

pub(crate) use self::cancel::{CancelScope, check_cancelled};
use crate::error::fail;

/// Cancellable rewrites of logical plans and expressions.
pub(crate) trait Rewrite: Sized {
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

/// A type-erased rule.
type Rule<'r, T> = &'r mut dyn FnMut(T) -> Result<Transformed<T>>;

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
        self.transform_up(&mut cancellable(rule) as Rule<'_, Self>)
    }

    fn rewrite_down(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_down(&mut cancellable(rule) as Rule<'_, Self>)
    }
}

/// Subqueries in expressions are parts of a plan.
impl Rewrite for LogicalPlan {
    fn rewrite_up(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_up_with_subqueries(&mut cancellable(rule) as Rule<'_, Self>)
    }

    fn rewrite_down(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_down_with_subqueries(&mut cancellable(rule) as Rule<'_, Self>)
    }
}
