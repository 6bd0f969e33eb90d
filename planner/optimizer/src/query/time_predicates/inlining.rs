//! Moves the current time into the comparisons that read it through a column or a scalar subquery.
//!
//! ```text
//! Filter: age < 1 h                            Filter: NOW() - operand < 1 h
//!   Projection: NOW() - ts AS age       =>       Projection: NOW() - ts AS age, ts AS operand
//! ```

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, JoinType};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, SubqueryAlias, ident};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::follows_clock;
use rainstorm_parser::visit::Rewrite as _;

use super::comparisons::{is_comparison, is_computed_column, reads_time};
use super::{rewrite_parts, with_inputs};

/// Applies the rewrite to the comparisons of one node.
pub(super) fn inline_current_time(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if follows_clock(&node) {
        return Ok(Transformed::no(node));
    }
    rewrite_parts(node, |part, inputs| {
        if is_comparison(&part) { inlined(part, inputs) } else { Ok(Transformed::no(part)) }
    })
}

/// Replaces the parts of an expression that are computed from the current time by their definitions. The inputs
/// get the further columns that these need.
pub(super) fn inlined(expr: Expr, inputs: &mut [LogicalPlan]) -> Result<Transformed<Expr>> {
    expr.rewrite_up(|part| {
        let found = match &part {
            Expr::Column(column) => {
                let input = inputs.iter_mut().find(|input| input.schema().has_column(column));
                input.map(|input| definition(input, column)).transpose()?.flatten()
            }
            Expr::ScalarSubquery(query)
                if query.outer_ref_columns.is_empty() && is_one_row(&query.subquery) =>
            {
                let mut row = query.subquery.as_ref().clone();
                match &row.schema().columns()[..] {
                    [column] => {
                        definition(&mut row, column)?.filter(|value| !value.any_column_refs())
                    }
                    _ => None,
                }
            }
            _ => None,
        };
        Ok(found.map_or(Transformed::no(part), Transformed::yes))
    })
}

fn is_one_row(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(Projection { input, .. })
        | LogicalPlan::SubqueryAlias(SubqueryAlias { input, .. }) => is_one_row(input),
        LogicalPlan::EmptyRelation(rows) => rows.produce_one_row,
        _ => false,
    }
}

/// If a column is computed from the current time, returns that computation over the columns of the plan, to
/// which it adds those that are missing.
fn definition(plan: &mut LogicalPlan, column: &Column) -> Result<Option<Expr>> {
    let index = plan.schema().index_of_column(column)?;
    let mut inputs: Vec<_> = plan.inputs().into_iter().cloned().collect();
    let (rebuilt, value) = match &*plan {
        LogicalPlan::Projection(select) if is_computed_column(plan, &select.expr[index]) => {
            return Ok(None);
        }
        LogicalPlan::Projection(select) => {
            let value = inlined(select.expr[index].clone().unalias(), &mut inputs)?.data;
            if !reads_time(&value) {
                return Ok(None);
            }
            with_operands(select, inputs.remove(0), value)?
        }
        LogicalPlan::SubqueryAlias(alias) => {
            let inner = alias.input.schema().qualified_field(index).into();
            let Some(value) = definition(&mut inputs[0], &inner)? else { return Ok(None) };
            let renamed = SubqueryAlias::try_new(Arc::new(inputs.remove(0)), alias.alias.clone())?;
            let value = map_columns(value, |column| {
                let index = renamed.input.schema().index_of_column(&column)?;
                Ok(renamed.schema.qualified_field(index).into())
            })?;
            (LogicalPlan::SubqueryAlias(renamed), value)
        }
        node => {
            let Some(port) = inputs.iter().position(|input| input.schema().has_column(column))
            else {
                return Ok(None);
            };
            if !passes_rows(node, port) {
                return Ok(None);
            }
            let Some(value) = definition(&mut inputs[port], column)? else { return Ok(None) };
            (with_inputs(node.clone(), inputs)?, value)
        }
    };
    *plan = rebuilt;
    Ok(Some(value))
}

/// Returns whether a node has all columns of an input, and never pads them with NULL.
fn passes_rows(node: &LogicalPlan, port: usize) -> bool {
    match node {
        LogicalPlan::Filter(_)
        | LogicalPlan::Sort(_)
        | LogicalPlan::Limit(_)
        | LogicalPlan::Window(_) => true,
        LogicalPlan::Join(join) => {
            [JoinType::Inner, [JoinType::Left, JoinType::Right][port]].contains(&join.join_type)
        }
        other => follows_clock(other),
    }
}

/// Makes a projection select the columns that a value reads. Returns it, and the value over its columns.
fn with_operands(
    select: &Projection,
    input: LogicalPlan,
    value: Expr,
) -> Result<(LogicalPlan, Expr)> {
    let mut exprs = select.expr.clone();
    let value = map_columns(value, |column| {
        let name = internal_name(format!("operand {} {column}", exprs.len()), &[&select.schema]);
        exprs.push(Expr::Column(column).alias(&name));
        Ok(ident(name))
    })?;
    Ok((LogicalPlan::Projection(Projection::try_new(exprs, Arc::new(input))?), value))
}

fn map_columns(value: Expr, mut map: impl FnMut(Column) -> Result<Expr>) -> Result<Expr> {
    let mapped = value.rewrite_up(|part| match part {
        Expr::Column(column) => map(column).map(Transformed::yes),
        other => Ok(Transformed::no(other)),
    })?;
    Ok(mapped.data)
}
