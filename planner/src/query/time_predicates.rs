//! Predicates that compare a row with the current time.
//!
//! By default they are evaluated once, when the row arrives. With `table.exec.time-predicates` set
//! to `continuous`, as in a materialized view, each becomes a node that follows the clock:
//!
//! ```text
//! Filter: amount > 0 AND ts > NOW() - 5 min        TimeFilter: ts > NOW() - 5 min
//!   TableScan                                        Filter: amount > 0
//!                                                      TableScan
//! ```

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::Operator::{Eq, Gt, GtEq, Lt, LtEq, Minus, Multiply, NotEq, Plus};
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    Expr, ExprSchemable as _, Filter, LogicalPlan, Operator, binary_expr,
};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::{is_current_time, sql_name};
use sqlparser::tokenizer::Span;

use super::recent::reads_system;
use crate::error::{fail, unsupported};
use crate::stream::{Results, TimeFilter, derive, node_of, plan_of, unaliased};
use crate::visit::Rewrite as _;
use crate::walk::any_part;

/// A value of the row, how it compares, and a bound that grows with the current time.
type Comparison = (Expr, Operator, Expr);

/// Makes the comparisons with the current time in a bound plan follow the clock.
///
/// # Errors
/// `Unsupported` if one of them cannot.
pub(super) fn make_continuous(plan: LogicalPlan) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_up(|node| match node {
        _ if !has_time_predicate(&node)? => Ok(Transformed::no(node)),
        LogicalPlan::Filter(filter) => with_time_filters(&filter).map(Transformed::yes),
        _ => Err(refusal()),
    })?;
    Ok(rewritten.data)
}

/// Returns the warning for an unbounded job that evaluates such a predicate once.
pub(super) fn warning(plan: &LogicalPlan) -> Result<Option<String>> {
    let filters = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::Filter(_))
            && has_time_predicate(node)?
            && !reads_system(node))
    };
    Ok(plan.exists(filters)?.then(|| {
        "a predicate on the current time is evaluated once for each row, so rows do not expire; \
         use a materialized view, or SET 'table.exec.time-predicates' = 'continuous'"
            .to_owned()
    }))
}

fn refusal() -> datafusion::error::DataFusionError {
    let message = "keeping this comparison with the current time up to date is not supported";
    fail(unsupported(Span::empty(), message).with_help(
        "in WHERE or HAVING, write ts > NOW() - INTERVAL '5' MINUTE, joined to other predicates \
         by AND",
    ))
}

fn with_time_filters(filter: &Filter) -> Result<LogicalPlan> {
    let (mut others, mut comparisons) = (Vec::new(), Vec::new());
    for part in split_conjunction(&filter.predicate) {
        if part.exists(|it| Ok(compares_with_time(it)))? {
            comparisons.extend(comparisons_of(part).ok_or_else(refusal)?);
        } else {
            others.push(part.clone());
        }
    }
    if derive(&filter.input, Results::Changes)?.properties.bounded {
        let message = "expiring the rows of bounded input as time passes is not supported";
        let help = "copy the rows into a table that was created without a connector";
        return Err(fail(unsupported(Span::empty(), message).with_help(help)));
    }
    let mut plan = match conjunction(others) {
        Some(rest) => LogicalPlan::Filter(Filter::try_new(rest, Arc::clone(&filter.input))?),
        None => filter.input.as_ref().clone(),
    };
    for (value, op, bound) in comparisons {
        let (predicate, expires) = (binary_expr(value, op, bound), matches!(op, Gt | GtEq));
        plan = plan_of(TimeFilter { input: plan, predicate, expires });
    }
    Ok(plan)
}

/// Splits a predicate into inequalities.
fn comparisons_of(predicate: &Expr) -> Option<Vec<Comparison>> {
    let (value, bounds) = match unaliased(predicate) {
        Expr::Between(it) if !it.negated => (&it.expr, vec![(GtEq, &it.low), (LtEq, &it.high)]),
        Expr::BinaryExpr(it) => {
            let (value, op, bound) = if reads_time(&it.left) {
                (&it.right, it.op.swap()?, &it.left)
            } else {
                (&it.left, it.op, &it.right)
            };
            match op {
                Eq => (value, vec![(GtEq, bound), (LtEq, bound)]),
                Gt | GtEq | Lt | LtEq => (value, vec![(op, bound)]),
                _ => return None,
            }
        }
        _ => return None,
    };
    let is_valid = !value.is_volatile() && bounds.iter().all(|(_, bound)| grows(bound));
    is_valid.then(|| {
        bounds.into_iter().map(|(op, bound)| (*value.clone(), op, *bound.clone())).collect()
    })
}

/// Returns whether an expression uses no column, and never decreases as time passes.
fn grows(expr: &Expr) -> bool {
    let is_constant = |it: &Expr| !it.is_volatile() && !it.any_column_refs();
    let is_time = || {
        let found = expr.get_type(&DFSchema::empty());
        matches!(found, Ok(DataType::Timestamp(..) | DataType::Date32))
    };
    match expr {
        Expr::ScalarFunction(call) if is_time_call(expr) => {
            is_time() || sql_name(call.name()) == "unix_timestamp"
        }
        Expr::ScalarFunction(call) => {
            let varying: Vec<_> = call.args.iter().filter(|it| !is_constant(it)).collect();
            is_time() && matches!(varying.as_slice(), [only] if grows(only))
        }
        Expr::Cast(cast) => is_time() && grows(&cast.expr),
        Expr::BinaryExpr(it) => match (it.op, &*it.right) {
            (Plus, right) if is_constant(&it.left) => grows(right),
            (Plus | Minus, right) => is_constant(right) && grows(&it.left),
            (Multiply, Expr::Literal(factor, _)) => {
                factor.to_string().parse::<u64>().is_ok() && grows(&it.left)
            }
            _ => false,
        },
        _ => false,
    }
}

fn has_time_predicate(node: &LogicalPlan) -> Result<bool> {
    Ok(any_part(node, compares_with_time)? && node_of::<TimeFilter>(node).is_none())
}

fn compares_with_time(expr: &Expr) -> bool {
    let is_comparison = match expr {
        Expr::BinaryExpr(it) => matches!(it.op, Eq | NotEq | Gt | GtEq | Lt | LtEq),
        other => matches!(other, Expr::Between(_) | Expr::InList(_)),
    };
    is_comparison && reads_time(expr)
}

fn reads_time(expr: &Expr) -> bool {
    expr.exists(|it| Ok(is_time_call(it))).unwrap_or(false)
}

/// PROCTIME() is the time at which a row arrived, so it does not advance.
fn is_time_call(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call)
        if call.args.is_empty() && is_current_time(call.name()) && sql_name(call.name()) != "proctime")
}
