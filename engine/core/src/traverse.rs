//! Traversals of DataFusion's plans and expressions.
//!
//! DataFusion's traversals are generic, so each closure compiles them again, with a branch for every kind
//! of node. These wrappers pass closures as trait objects. They fail if the closure fails.

#![allow(clippy::disallowed_methods, reason = "all other code uses these wrappers")]

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};

type Visitor<'a, T> = &'a mut dyn FnMut(&T) -> Result<TreeNodeRecursion>;
type Rule<'a, T> = &'a mut dyn FnMut(T) -> Result<Transformed<T>>;

/// The methods of [`TreeNode`]. Import this trait instead.
pub trait Traverse: Sized {
    /// See [`TreeNode::apply`].
    fn apply<'n>(
        &'n self,
        visit: impl FnMut(&'n Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion>;

    /// See [`TreeNode::apply_children`].
    fn apply_children<'n>(
        &'n self,
        visit: impl FnMut(&'n Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion>;

    /// See [`TreeNode::exists`].
    fn exists(&self, test: impl FnMut(&Self) -> Result<bool>) -> Result<bool>;

    /// See [`TreeNode::map_children`].
    fn map_children(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>>;

    /// See [`TreeNode::transform_up`].
    fn transform_up(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>>;

    /// See [`TreeNode::transform_down`].
    fn transform_down(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>>;
}

impl<T: TreeNode> Traverse for T {
    fn apply<'n>(
        &'n self,
        mut visit: impl FnMut(&'n Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        TreeNode::apply(self, &mut visit as &mut dyn FnMut(&'n Self) -> _)
    }

    fn apply_children<'n>(
        &'n self,
        mut visit: impl FnMut(&'n Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        TreeNode::apply_children(self, &mut visit as &mut dyn FnMut(&'n Self) -> _)
    }

    fn exists(&self, mut test: impl FnMut(&Self) -> Result<bool>) -> Result<bool> {
        TreeNode::exists(self, &mut test as &mut dyn FnMut(&Self) -> _)
    }

    fn map_children(
        self,
        mut rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        TreeNode::map_children(self, &mut rule as Rule<'_, Self>)
    }

    fn transform_up(
        self,
        mut rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        TreeNode::transform_up(self, &mut rule as Rule<'_, Self>)
    }

    fn transform_down(
        self,
        mut rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        TreeNode::transform_down(self, &mut rule as Rule<'_, Self>)
    }
}

/// The traversals of [`LogicalPlan`]. They have other names, because inherent methods take precedence.
pub trait TraversePlan: Sized {
    /// See [`LogicalPlan::apply_expressions`].
    fn walk_expressions(
        &self,
        visit: impl FnMut(&Expr) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion>;

    /// See [`LogicalPlan::apply_subqueries`].
    fn walk_subqueries(
        &self,
        visit: impl FnMut(&Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion>;

    /// See [`LogicalPlan::apply_with_subqueries`].
    fn walk_with_subqueries(
        &self,
        visit: impl FnMut(&Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion>;

    /// See [`LogicalPlan::map_expressions`].
    fn replace_expressions(
        self,
        rule: impl FnMut(Expr) -> Result<Transformed<Expr>>,
    ) -> Result<Transformed<Self>>;

    /// See [`LogicalPlan::map_subqueries`].
    fn replace_subqueries(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>>;

    /// See [`LogicalPlan::transform_up_with_subqueries`].
    fn replace_up_with_subqueries(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>>;

    /// See [`LogicalPlan::transform_down_with_subqueries`].
    fn replace_down_with_subqueries(
        self,
        rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>>;
}

impl TraversePlan for LogicalPlan {
    fn walk_expressions(
        &self,
        mut visit: impl FnMut(&Expr) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.apply_expressions(&mut visit as Visitor<'_, Expr>)
    }

    fn walk_subqueries(
        &self,
        mut visit: impl FnMut(&Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.apply_subqueries(&mut visit as Visitor<'_, Self>)
    }

    fn walk_with_subqueries(
        &self,
        mut visit: impl FnMut(&Self) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.apply_with_subqueries(&mut visit as Visitor<'_, Self>)
    }

    fn replace_expressions(
        self,
        mut rule: impl FnMut(Expr) -> Result<Transformed<Expr>>,
    ) -> Result<Transformed<Self>> {
        self.map_expressions(&mut rule as Rule<'_, Expr>)
    }

    fn replace_subqueries(
        self,
        mut rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.map_subqueries(&mut rule as Rule<'_, Self>)
    }

    fn replace_up_with_subqueries(
        self,
        mut rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_up_with_subqueries(&mut rule as Rule<'_, Self>)
    }

    fn replace_down_with_subqueries(
        self,
        mut rule: impl FnMut(Self) -> Result<Transformed<Self>>,
    ) -> Result<Transformed<Self>> {
        self.transform_down_with_subqueries(&mut rule as Rule<'_, Self>)
    }
}
