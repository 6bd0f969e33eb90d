//! Keeps the columns and changes that a query does not need out of its streaming joins.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, JoinType, NullEquality, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{Aggregate, Expr, ExprSchemable, Join, LogicalPlan, lit};
use rainstorm_binder::infer::choose;
use rainstorm_binder::stream::{Results, column_of, derive, is_lookup, unaliased};
use rainstorm_core::graph::ChangelogMode;
use rainstorm_functions::aggregate_name;
use rainstorm_parser::visit::Rewrite;

use crate::rewrite::{Simplify, simplified};

/// Applies both rewrites to a plan whose unused columns have been pruned.
///
/// # Errors
/// If a table's options are invalid.
pub(in crate::rewrite) fn narrow_joins(
    plan: LogicalPlan,
    results: Results,
    simplify: Simplify,
) -> Result<Transformed<LogicalPlan>> {
    plan.rewrite_up(|node| {
        let (subject, narrowed) = match &node {
            LogicalPlan::Aggregate(aggregate) => ("counts of join keys", count_keys(aggregate)?),
            other => ("semi joins with aggregates", filter_by_semi_join(other, results, simplify)?),
        };
        let chosen = narrowed.filter(|_| choose(subject, &|| Some("on".to_owned())).is_some());
        Ok(chosen.map_or(Transformed::no(node), Transformed::yes))
    })
}

/// Turns a join that only compares rows with an aggregate into a semi join. When the aggregate changes,
/// an inner join replaces all its rows, and a semi join only those that enter or leave the result.
///
/// ```text
/// Projection: t.x                     Projection: t.x
///   Inner Join: t.x > a        =>       LeftSemi Join: t.x > a
///     t                                   t
///     Aggregate: AVG(x) AS a              Aggregate: AVG(x) AS a
/// ```
fn filter_by_semi_join(
    node: &LogicalPlan,
    results: Results,
    simplify: Simplify,
) -> Result<Option<LogicalPlan>> {
    let LogicalPlan::Projection(select) = node else { return Ok(None) };
    let (above, input) = match select.input.as_ref() {
        LogicalPlan::Filter(filter) => (Some(&filter.predicate), below_selection(&filter.input)),
        _ => (None, &select.input),
    };
    let LogicalPlan::Join(join) = input.as_ref() else { return Ok(None) };
    let (left, right) = (join.left.schema(), join.right.schema());
    let is_inner = match (join.join_type, above) {
        (JoinType::Inner, None) => join.filter.is_some(),
        (JoinType::Left, Some(predicate)) => drops_unmatched(predicate, right, simplify),
        _ => false,
    };
    let only_filters =
        is_inner && select.expr.iter().flat_map(Expr::column_refs).all(|it| left.has_column(it));
    let keys: Vec<usize> = join.on.iter().filter_map(|(_, key)| column_of(key, right)).collect();
    if !only_filters
        || is_lookup(join)
        || !is_grouped_by(&join.right, &keys)
        || derive(&join.right, results)?.properties.changes != ChangelogMode::Retract
    {
        return Ok(None);
    }
    let (filter, schema) =
        (conjunction(join.filter.iter().chain(above).cloned()), Arc::clone(left));
    let semi = Join { join_type: JoinType::LeftSemi, filter, schema, ..join.clone() };
    let mut select = select.clone();
    select.input = Arc::new(LogicalPlan::Join(semi));
    Ok(Some(LogicalPlan::Projection(select)))
}

/// Returns the input of a projection that only selects columns, and any other node itself.
fn below_selection(node: &Arc<LogicalPlan>) -> &Arc<LogicalPlan> {
    match node.as_ref() {
        LogicalPlan::Projection(select)
            if select.expr.iter().all(|it| it.try_as_col().is_some()) =>
        {
            &select.input
        }
        _ => node,
    }
}

/// Returns whether a predicate is never true for a row whose right columns are all NULL. DataFusion
/// does not see that through our functions, such as those around a comparison of floats.
fn drops_unmatched(predicate: &Expr, right: &DFSchema, simplify: Simplify) -> bool {
    let is_null = |operand: &Expr| -> Result<bool> {
        let padded = operand.clone().rewrite_up(|part| {
            if part.try_as_col().is_none() {
                return Ok(Transformed::no(part));
            }
            Ok(Transformed::yes(lit(ScalarValue::try_from(part.get_type(right)?)?)))
        })?;
        Ok(simplified(padded.data, right, simplify)?.as_literal().is_some_and(ScalarValue::is_null))
    };
    let is_comparison = |op| [Eq, NotEq, Lt, LtEq, Gt, GtEq].contains(op);
    !predicate.is_volatile()
        && split_conjunction(predicate).into_iter().any(|part| match part {
            Expr::BinaryExpr(it) if is_comparison(&it.op) => {
                // An operand with a left column has no type here.
                [&it.left, &it.right].into_iter().any(|it| is_null(it).unwrap_or(false))
            }
            _ => false,
        })
}

/// Returns whether an aggregation ensures one row for each value of these columns. A declared key would
/// not do, because nothing enforces that of an external table.
fn is_grouped_by(plan: &LogicalPlan, columns: &[usize]) -> bool {
    match plan {
        LogicalPlan::SubqueryAlias(alias) => is_grouped_by(&alias.input, columns),
        LogicalPlan::Filter(filter) => is_grouped_by(&filter.input, columns),
        LogicalPlan::Projection(select) => {
            let below = |column: &usize| column_of(&select.expr[*column], select.input.schema());
            is_grouped_by(&select.input, &columns.iter().filter_map(below).collect::<Vec<_>>())
        }
        LogicalPlan::Join(join) if join.join_type == JoinType::Inner => {
            is_grouped_by(&join.left, &[]) && is_grouped_by(&join.right, &[])
        }
        LogicalPlan::Aggregate(aggregate) => {
            aggregate.group_expr.iter().enumerate().all(|(index, key)| match unaliased(key) {
                Expr::Literal(..) => true,
                Expr::GroupingSet(_) => false,
                _ => columns.contains(&index),
            })
        }
        _ => false,
    }
}

/// Counts the matches of a join by their join key, and not by another column that is never NULL. The
/// join then stores a count for each key instead of each row, if it needs no other column.
///
/// ```text
/// Aggregate: c.id, COUNT(o.id)             Aggregate: c.id, COUNT(o.customer)
///   Left Join: c.id = o.customer    =>       Left Join: c.id = o.customer
/// ```
fn count_keys(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    let input = below_selection(&aggregate.input);
    let LogicalPlan::Join(join) = input.as_ref() else { return Ok(None) };
    let mut calls = aggregate.aggr_expr.clone();
    for written in &mut calls {
        if let Expr::AggregateFunction(call) = unaliased(written)
            && aggregate_name(call.func.name()) == "count"
            && !call.params.distinct
            && let [Expr::Column(counted)] = call.params.args.as_slice()
            && let Some(key) = key_beside(join, counted)
        {
            let mut call = call.clone();
            call.params.args = vec![key.clone()];
            let (table, name) = written.qualified_name();
            *written = Expr::AggregateFunction(call).alias_qualified(table, name);
        }
    }
    if calls == aggregate.aggr_expr {
        return Ok(None);
    }
    let (keys, schema) = (aggregate.group_expr.clone(), Arc::clone(&aggregate.schema));
    let counted = Aggregate::try_new_with_schema(Arc::clone(input), keys, calls, schema)?;
    Ok(Some(LogicalPlan::Aggregate(counted)))
}

/// Returns a join key that is NULL in the same rows of the join as a column of its right side.
fn key_beside<'a>(join: &'a Join, column: &Column) -> Option<&'a Expr> {
    let counted = Expr::Column(column.clone());
    let is_plain = matches!(join.join_type, JoinType::Inner | JoinType::Left)
        && join.null_equality == NullEquality::NullEqualsNothing
        && !is_lookup(join)
        && counted.nullable(join.right.schema()).is_ok_and(|is_nullable| !is_nullable);
    let mut keys = join.on.iter().map(|(_, key)| key).filter(|key| key.try_as_col().is_some());
    keys.clone().next().filter(|_| is_plain && keys.all(|key| *key != counted))
}
