//! Recognizes the correlated subqueries that DataFusion decorrelates correctly.
//!
//! DataFusion pulls each correlated predicate up to the root of the subquery, where it becomes the
//! condition of a join. It does so through almost any node, also where that changes the result. The
//! list here is therefore explicit: any other subquery gets a [dependent join](super::dependent).
//! See <https://github.com/apache/datafusion/issues/25519>
//! and <https://github.com/apache/datafusion/pull/25284>.

use std::collections::BTreeSet;

use datafusion::common::{Column, DFSchema, JoinType};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, Expr, ExprSchemable, Join, LogicalPlan, Operator,
};
use rainstorm_binder::inspect::references::{
    free_beyond, free_columns, has_independent_subqueries, is_dependent, is_lateral,
};
use rainstorm_binder::walk::is_subquery;
use rainstorm_core::traverse::Traverse as _;

use super::correlation::{count_of, has_grouping_sets};

/// What the enclosing query takes from a subquery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    /// Whether it has a row.
    Exists,
    /// Its distinct values, for IN, ANY or ALL.
    Values,
    /// Its rows, for a scalar or LATERAL subquery.
    Rows,
}

/// Returns whether DataFusion may pull up the correlated predicates of a subquery.
pub(super) fn can_pull_up(subquery: &LogicalPlan, usage: Usage) -> bool {
    let check = Check { usage, outer: free_columns(subquery) };
    check.pulled(subquery, true).is_some_and(|pulled| {
        let mut output = subquery.schema().columns();
        output.extend(pulled.columns.iter().cloned());
        pulled.keep_their_names(&output)
    })
}

/// The correlated predicates that have been pulled up to a node.
#[derive(Default)]
struct Pulled {
    /// The columns of the subquery that they read.
    columns: Vec<Column>,
    /// Whether any does more than equate a column with an outer value.
    has_other_comparison: bool,
    /// Whether they have passed an aggregate without GROUP BY.
    is_total: bool,
}

impl Pulled {
    /// Returns whether the columns can be found by name once `output` is given an alias. Of several
    /// columns with one name, only the first keeps it.
    fn keep_their_names(&self, output: &[Column]) -> bool {
        self.columns.iter().all(|own| output.iter().find(|it| it.name == own.name) == Some(own))
    }
}

struct Check {
    usage: Usage,
    /// The outer columns that the subquery reads.
    outer: BTreeSet<Column>,
}

impl Check {
    /// Returns `None` if the predicates cannot be pulled up to this node. `is_top` says that only
    /// projections and aliases are above it.
    fn pulled(&self, plan: &LogicalPlan, is_top: bool) -> Option<Pulled> {
        if !is_dependent(plan) {
            return Some(Pulled::default());
        }
        has_independent_subqueries(plan).then_some(())?;
        match plan {
            LogicalPlan::Filter(filter) => {
                let below = self.pulled(&filter.input, false)?;
                // DataFusion would forget the columns of the predicates directly below.
                let is_stacked = filter.predicate.contains_outer()
                    && !below.columns.is_empty()
                    && matches!(
                        *filter.input,
                        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Filter(_)
                    );
                (!is_stacked).then_some(())?;
                with_predicate(below, &filter.predicate, filter.input.schema())
            }
            LogicalPlan::Join(join) => self.of_join(join),
            _ if plan.contains_outer_reference() => None,
            LogicalPlan::Projection(select) => {
                // The row of a total over no rows would get NULL in place of a constant.
                let has_constant = !select.expr.iter().all(Expr::any_column_refs);
                self.pulled(&select.input, is_top).filter(|it| !(it.is_total && has_constant))
            }
            LogicalPlan::SubqueryAlias(alias) => {
                let mut pulled = self.pulled(&alias.input, is_top)?;
                pulled.keep_their_names(&alias.input.schema().columns()).then_some(())?;
                for column in &mut pulled.columns {
                    column.relation = Some(alias.alias.clone());
                }
                // An outer column of the same name would be taken for the subquery's.
                (!pulled.columns.iter().any(|it| self.outer.contains(it))).then_some(pulled)
            }
            LogicalPlan::Aggregate(groups) => self.of_aggregate(groups, is_top),
            LogicalPlan::Distinct(Distinct::All(input)) => self.grouped(input, false),
            LogicalPlan::Limit(limit) if is_top && self.usage == Usage::Exists => {
                let skips = count_of(limit.skip.as_deref()).ok()?.is_some_and(|count| count > 0);
                let is_empty = count_of(limit.fetch.as_deref()).ok()? == Some(0);
                self.pulled(&limit.input, false).filter(|_| !skips && !is_empty)
            }
            _ => None,
        }
    }

    fn of_aggregate(&self, groups: &Aggregate, is_top: bool) -> Option<Pulled> {
        if !groups.group_expr.is_empty() {
            let pulled = self.grouped(&groups.input, !groups.aggr_expr.is_empty());
            return pulled.filter(|_| !has_grouping_sets(groups));
        }
        // A total has a row even if no row matches, which DataFusion adds only at the root.
        match self.usage {
            _ if !is_top => None,
            Usage::Exists => Some(Pulled::default()),
            _ => Some(Pulled { is_total: true, ..self.grouped(&groups.input, true)? }),
        }
    }

    /// The columns of the predicates become keys of the groups. That splits a group unless each has
    /// one value for an outer row.
    fn grouped(&self, input: &LogicalPlan, has_calls: bool) -> Option<Pulled> {
        let may_split = !has_calls && self.usage != Usage::Rows;
        self.pulled(input, false).filter(|pulled| may_split || !pulled.has_other_comparison)
    }

    /// Predicates may come from one side, if the join never replaces that side's rows with NULLs.
    fn of_join(&self, join: &Join) -> Option<Pulled> {
        let enclosing: &[&LogicalPlan] = if is_lateral(join) { &[&join.left] } else { &[] };
        let is_right_dependent = !free_beyond(&join.right, enclosing).is_empty();
        // DataFusion also changes the limits and aggregates that it visits after a predicate.
        let is_changed = |node: &LogicalPlan| {
            Ok(matches!(
                node,
                LogicalPlan::Limit(_) | LogicalPlan::Aggregate(_) | LogicalPlan::Distinct(_)
            ))
        };
        if shares_filtered_rows(&join.left, &join.right)?
            || shares_filtered_rows(&join.right, &join.left)?
        {
            return None;
        }
        let below = match (is_dependent(&join.left), is_right_dependent, join.join_type) {
            (false, false, JoinType::Inner) => Pulled::default(),
            (true, false, JoinType::Inner | JoinType::Left)
                if !join.right.exists(is_changed).ok()? =>
            {
                self.pulled(&join.left, false)?
            }
            (false, true, JoinType::Inner | JoinType::Right) if enclosing.is_empty() => {
                self.pulled(&join.right, false)?
            }
            _ => return None,
        };
        (!join.filter.as_ref().is_some_and(Expr::contains_outer)).then_some(below)
    }
}

/// Returns whether the input of a correlated filter on one side of a join also occurs on the other.
/// DataFusion finds the columns of a predicate by comparing plans, and would take those of both.
fn shares_filtered_rows(side: &LogicalPlan, other: &LogicalPlan) -> Option<bool> {
    let is_shared = |node: &LogicalPlan| match node {
        LogicalPlan::Filter(filter) if filter.predicate.contains_outer() => {
            other.exists(|rows| Ok(*rows == *filter.input))
        }
        _ => Ok(false),
    };
    side.exists(is_shared).ok()
}

/// Adds the correlated conjuncts of a filter.
fn with_predicate(mut pulled: Pulled, predicate: &Expr, schema: &DFSchema) -> Option<Pulled> {
    for conjunct in split_conjunction(predicate).into_iter().filter(|it| it.contains_outer()) {
        if conjunct.exists(|part| Ok(is_subquery(part))).ok()? {
            return None;
        }
        let columns: BTreeSet<_> = conjunct.column_refs().into_iter().cloned().collect();
        pulled.columns.extend(columns);
        pulled.has_other_comparison |= !equates_column(conjunct, schema);
    }
    Some(pulled)
}

/// Returns whether a predicate holds for at most one value of a column, for each outer row.
fn equates_column(predicate: &Expr, schema: &DFSchema) -> bool {
    let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) = predicate else {
        return false;
    };
    let is_column = |side: &Expr| match side {
        // Other casts may give equal results for different values.
        Expr::Cast(cast) => {
            matches!(*cast.expr, Expr::Column(_))
                && cast.expr.get_type(schema).is_ok_and(|from| from.is_integer())
                && cast.field.data_type().is_integer()
        }
        side => matches!(side, Expr::Column(_)),
    };
    (is_column(left) && !right.any_column_refs()) || (is_column(right) && !left.any_column_refs())
}
