//! The optimizer rules for batch queries: DataFusion's, with the incorrect ones omitted or
//! replaced. A rule that DataFusion adds does not run until it is listed here.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator};
use datafusion::optimizer::Optimizer;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::inspect::can_fail;
use rainstorm_binder::stream::Results;
use rainstorm_binder::walk::{any_expression, any_node, has_expression};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::aggregate_name;

use super::expression::staged::compile_staged_expressions;
use super::overrides::eliminate_empty::EliminateEmpty;
use super::overrides::extract_join_keys::ExtractJoinKeys;
use super::overrides::generated_names::has_distinct_alias;
use super::overrides::prune_projections::PruneProjections;
use super::overrides::push_down_filters::PushDownFilters;
use super::{JoinOrder, Optimization, Rule, Rules, run, with_ordered_joins};
use crate::subquery::mark_joins::MarkSubqueries;

/// This rule gives all join keys the NULL semantics of the last one, so it can turn `=` into IS NOT
/// DISTINCT FROM.
pub(super) const ELIMINATE_CROSS_JOIN: &str = "eliminate_cross_join";

/// The rules that hold for every query, some of them in our corrected form. The two that extract and
/// push down nested fields are missing, because their column names do not survive serialization.
const ALWAYS_RIGHT: &[&str] = &[
    "rewrite_set_comparison",
    "optimize_unions",
    "simplify_expressions",
    "replace_distinct_aggregate",
    "decorrelate_predicate_subquery",
    "scalar_subquery_to_join",
    "decorrelate_lateral_join",
    "extract_equijoin_predicate",
    "eliminate_duplicated_expr",
    "eliminate_filter",
    "eliminate_limit",
    "propagate_empty_relation",
    "eliminate_outer_join",
    "push_down_limit",
    "push_down_filter",
    "eliminate_group_by_constant",
    "optimize_projections",
];

/// Optimizes the plan of a [`Step::Batch`](crate::steps::Step).
///
/// # Errors
/// If a rule fails.
pub(crate) fn optimize_batch(plan: &LogicalPlan, how: Optimization) -> Result<LogicalPlan> {
    let plan =
        run(batch_rules(plan, how)?, compile_staged_expressions(plan.clone(), how.simplify)?)?;
    with_ordered_joins(plan, how.order, Engine::Batch, Results::Final)
}

fn batch_rules(plan: &LogicalPlan, how: Optimization) -> Result<Rules> {
    let adds_up = has_sum(plan)?;
    let has_alias = has_distinct_alias(plan)?;
    let guards = has_guards(plan)?;
    let compares_nulls = compares_nulls(plan)?;
    let is_volatile = has_expression(plan, Expr::is_volatile_node)?;
    let is_right = |name: &str| match name {
        // With a DISTINCT aggregate and a SUM, it sums partial sums, each of which would have to
        // fit the result type.
        "single_distinct_aggregation_to_group_by" => !adds_up && !has_alias,
        // It evaluates a subexpression of the first predicate for all rows, but guarding may move
        // other predicates before that one.
        "common_sub_expression_eliminate" => !guards,
        // Below DISTINCT it treats the rows that a join repeats as equal, even if volatile calls
        // give them different values.
        "eliminate_join" => !is_volatile,
        ELIMINATE_CROSS_JOIN => !compares_nulls && how.order != JoinOrder::Written,
        other => ALWAYS_RIGHT.contains(&other),
    };
    let rules = Optimizer::new().rules.into_iter().filter(|rule| is_right(rule.name()));
    let mended = |rule: Rule| -> Rule {
        match rule.name() {
            "extract_equijoin_predicate" => Arc::new(ExtractJoinKeys::default()),
            "push_down_filter" => Arc::new(PushDownFilters::new(how.version)),
            "propagate_empty_relation" => Arc::new(EliminateEmpty::default()),
            "simplify_expressions" => Arc::new(how.simplify),
            "optimize_projections" => Arc::new(PruneProjections::default()),
            _ => rule,
        }
    };
    let mut rules: Rules = rules.map(mended).collect();
    let joins = rules.iter().position(|rule| rule.name() == "scalar_subquery_to_join");
    rules.insert(joins.unwrap_or_default(), Arc::new(MarkSubqueries));
    Ok(rules)
}

/// Returns whether an expression with AND or OR can fail.
fn has_guards(plan: &LogicalPlan) -> Result<bool> {
    let is_logic = |part: &Expr| {
        Ok(matches!(part, Expr::BinaryExpr(it) if matches!(it.op, Operator::And | Operator::Or)))
    };
    any_node(plan, |node| {
        let schema = merge_schema(&node.inputs());
        any_expression(node, |expr| Ok(expr.exists(is_logic)? && can_fail(expr, &schema)))
    })
}

/// Returns whether a plan uses IS NOT DISTINCT FROM.
pub(super) fn compares_nulls(plan: &LogicalPlan) -> Result<bool> {
    has_expression(
        plan,
        |part| matches!(part, Expr::BinaryExpr(binary) if binary.op == Operator::IsNotDistinctFrom),
    )
}

fn has_sum(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| {
        Ok(matches!(node, LogicalPlan::Aggregate(it) if it.aggr_expr.iter().any(is_sum)))
    })
}

fn is_sum(expr: &Expr) -> bool {
    matches!(expr, Expr::AggregateFunction(call)
        if !call.params.distinct && aggregate_name(call.func.name()) == "sum")
}
