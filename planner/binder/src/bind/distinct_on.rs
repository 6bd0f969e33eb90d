//! Plans DISTINCT ON as a deduplication, which both engines support.
//!
//! ```text
//! SELECT DISTINCT ON (k) … ORDER BY k, t DESC
//!   =>  SELECT … QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY t DESC) = 1 ORDER BY k, t DESC
//! ```
//!
//! Over unbounded input, ORDER BY only chooses the rows, unless there is a LIMIT.

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::common::Column;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Distinct, DistinctOn, Expr, ExprFunctionExt, Limit, LogicalPlan, LogicalPlanBuilder, Sort,
    WindowFunctionDefinition, lit,
};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_functions::Registry;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};
use rainstorm_parser::visit::{Rewrite, visit_mut};
use sqlparser::ast::{
    self, Expr as SqlExpr, OrderByKind, Query, SelectItem, SetExpr, Spanned, Value, VisitorMut,
};

use crate::inspect::{describe, internal_name};

/// Puts the keys of each DISTINCT ON in front of its ORDER BY, where DataFusion requires them.
/// Returns whether the query has a DISTINCT ON.
///
/// # Errors
/// If a key is the position of no column.
pub(super) fn prepare(query: &mut Query) -> Result<bool> {
    let mut keys = KeysFirst { found: false };
    match visit_mut(query, &mut keys) {
        ControlFlow::Continue(()) => Ok(keys.found),
        ControlFlow::Break(error) => Err(fail(error)),
    }
}

struct KeysFirst {
    found: bool,
}

impl VisitorMut for KeysFirst {
    type Break = SqlError;

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<SqlError> {
        self.found |= matches!(select.distinct, Some(ast::Distinct::On(_)));
        ControlFlow::Continue(())
    }

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<SqlError> {
        if let (SetExpr::Query(inner), Some(order_by)) = (&*query.body, &query.order_by)
            && ends_in_distinct_on(inner)
        {
            // DataFusion would let this ORDER BY choose the rows.
            let message = "ORDER BY after a parenthesized DISTINCT ON is not supported";
            let help = "write SELECT * FROM (SELECT DISTINCT ON …) ORDER BY …";
            return ControlFlow::Break(unsupported(order_by.span(), message).with_help(help));
        }
        let SetExpr::Select(select) = &mut *query.body else { return ControlFlow::Continue(()) };
        let Some(ast::Distinct::On(keys)) = &mut select.distinct else {
            return ControlFlow::Continue(());
        };
        if let Some(order_by) = &mut query.order_by
            && let OrderByKind::Expressions(by) = &mut order_by.kind
        {
            let sort = |key: &SqlExpr| ast::OrderByExpr {
                expr: key.clone(),
                options: ast::OrderByOptions::default(),
                with_fill: None,
            };
            by.splice(0..0, keys.iter().map(sort));
            for key in by {
                replace_position(&mut key.expr, &select.projection, false)?;
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<SqlError> {
        if let Some(ast::Distinct::On(keys)) = &mut select.distinct {
            for key in keys {
                replace_position(key, &select.projection, true)?;
            }
        }
        ControlFlow::Continue(())
    }
}

fn ends_in_distinct_on(query: &Query) -> bool {
    query.limit_clause.is_none()
        && match &*query.body {
            SetExpr::Select(select) => matches!(select.distinct, Some(ast::Distinct::On(_))),
            SetExpr::Query(inner) => ends_in_distinct_on(inner),
            _ => false,
        }
}

/// Replaces the position of a column with its name. DataFusion knows positions only in ORDER BY.
fn replace_position(key: &mut SqlExpr, items: &[SelectItem], must: bool) -> ControlFlow<SqlError> {
    let SqlExpr::Value(value) = key else { return ControlFlow::Continue(()) };
    let Value::Number(digits, _) = &value.value else { return ControlFlow::Continue(()) };
    let is_single = |item: &&SelectItem| {
        matches!(item, SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. })
    };
    let index = digits.parse::<usize>().ok().and_then(|position| position.checked_sub(1));
    match index.and_then(|index| items.iter().take_while(is_single).nth(index)) {
        Some(SelectItem::UnnamedExpr(expr)) => key.clone_from(expr),
        Some(SelectItem::ExprWithAlias { alias, .. }) => *key = SqlExpr::Identifier(alias.clone()),
        _ if must => {
            let message = format!("DISTINCT ON position {digits} is not in the SELECT list");
            let error = SqlError::at(SqlErrorCode::InvalidStatement, value.span, message);
            return ControlFlow::Break(error.with_help("name the column"));
        }
        _ => {}
    }
    ControlFlow::Continue(())
}

/// Replaces the DISTINCT ON nodes of a bound query. `is_outermost` is false for a view.
///
/// # Errors
/// If a table's options are invalid.
pub(super) fn rewrite(
    plan: LogicalPlan,
    is_outermost: bool,
    functions: &Registry,
) -> Result<LogicalPlan> {
    let plan = match plan {
        LogicalPlan::Distinct(Distinct::On(on)) if is_outermost && is_bounded(&on.input)? => {
            deduplicate(on, true, functions)?
        }
        other => other,
    };
    let rewritten = plan.rewrite_down(|node| match node {
        LogicalPlan::Distinct(Distinct::On(on)) => {
            deduplicate(on, false, functions).map(Transformed::yes)
        }
        LogicalPlan::Limit(limit) => match limit.input.as_ref() {
            LogicalPlan::Distinct(Distinct::On(on)) => {
                let input = Arc::new(deduplicate(on.clone(), true, functions)?);
                Ok(Transformed::yes(LogicalPlan::Limit(Limit { input, ..limit })))
            }
            _ => Ok(Transformed::no(LogicalPlan::Limit(limit))),
        },
        other => Ok(Transformed::no(other)),
    })?;
    Ok(rewritten.data)
}

fn is_bounded(plan: &LogicalPlan) -> Result<bool> {
    let mut bounded = true;
    plan.walk_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node
            && let Some(table) = CatalogTable::definition_of(&scan.source)
        {
            bounded &= describe(table)?.bounded;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(bounded)
}

fn deduplicate(on: DistinctOn, sorts: bool, functions: &Registry) -> Result<LogicalPlan> {
    let DistinctOn { on_expr: keys, select_expr: mut columns, sort_expr, input, schema } = on;
    let order: Vec<_> = sort_expr.into_iter().flatten().skip(keys.len()).collect();
    let within_key: Vec<_> = order.iter().filter(|by| !keys.contains(&by.expr)).cloned().collect();
    let rank = internal_name("__distinct_on", &[input.schema()]);
    let function = WindowFunctionDefinition::WindowUDF(functions.udwf("row_number")?);
    let mut number = Expr::from(WindowFunction::new(function, Vec::new())).partition_by(keys);
    if !within_key.is_empty() {
        number = number.order_by(within_key);
    }
    let first = LogicalPlanBuilder::from(input)
        .window([number.build()?.alias(&rank)])?
        .filter(Expr::Column(Column::new_unqualified(rank)).eq(lit(1_i64)))?;
    if !sorts || order.is_empty() {
        return first.project(columns)?.build();
    }
    let mut expr = Vec::with_capacity(order.len());
    for (index, by) in order.into_iter().enumerate() {
        let name = internal_name(format!("__order_{index}"), &[&schema]);
        expr.push(by.with_expr(Expr::Column(Column::new_unqualified(&name))));
        columns.push(by.expr.alias(name));
    }
    let input = Arc::new(first.project(columns)?.build()?);
    LogicalPlanBuilder::from(LogicalPlan::Sort(Sort { expr, input, fetch: None }))
        .project(schema.columns().into_iter().map(Expr::Column))?
        .build()
}
