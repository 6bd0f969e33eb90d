//! Fixes the current time of a query.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::Field;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan, ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::{is_current_time, is_row_time, with_current_time};

/// Returns a query whose current-time functions return this time.
///
/// # Errors
/// If such a function fails.
#[doc(hidden)]
pub fn at_time(query: &BatchQuery, now_ms: i64) -> Result<BatchQuery> {
    let plan = with_current_time(now_ms, || at_one_time((*query.plan).clone(), is_current_time))?;
    Ok(BatchQuery { plan: plan.into(), parallelism: query.parallelism })
}

/// Gives `NOW()` and its relatives the time at which the query's transaction began.
///
/// # Errors
/// If such a function fails.
#[doc(hidden)]
pub fn at_transaction_time(query: &mut Arc<BatchQuery>, began_ms: i64) -> Result<()> {
    let is_meant = |name: &str| is_current_time(name) && !is_row_time(name);
    let is_call =
        |part: &Expr| Ok(matches!(part, Expr::ScalarFunction(call) if is_meant(call.name())));
    let search = |expr: &Expr| {
        Ok(if expr.exists(is_call)? {
            TreeNodeRecursion::Stop
        } else {
            TreeNodeRecursion::Continue
        })
    };
    if query.plan.walk_with_subqueries(|node| node.walk_expressions(search))?
        == TreeNodeRecursion::Stop
    {
        let plan = with_current_time(began_ms, || at_one_time((*query.plan).clone(), is_meant))?;
        *query = Arc::new(BatchQuery { plan: plan.into(), parallelism: query.parallelism });
    }
    Ok(())
}

/// Replaces the chosen current-time functions with literals, so that all rows see the same time.
pub(super) fn at_one_time(plan: LogicalPlan, is_meant: fn(&str) -> bool) -> Result<LogicalPlan> {
    let mut known: BTreeMap<String, ScalarValue> = BTreeMap::new();
    let mut at_one_time = |expr: Expr| {
        let Expr::ScalarFunction(call) = &expr else { return Ok(Transformed::no(expr)) };
        if !call.args.is_empty() || !is_meant(call.name()) {
            return Ok(Transformed::no(expr));
        }
        let value = match known.get(call.name()) {
            Some(value) => value.clone(),
            None => known.entry(call.name().to_owned()).or_insert(value_now(&call.func)?).clone(),
        };
        Ok(Transformed::yes(Expr::Literal(value, None)))
    };
    let changed = plan.replace_up_with_subqueries(|node| {
        let names = NamePreserver::new(&node);
        node.replace_expressions(|expr| {
            let name = names.save(&expr);
            let changed = expr.transform_up(&mut at_one_time)?;
            Ok(changed.update_data(|expr| name.restore(expr)))
        })
    })?;
    Ok(changed.data)
}

/// Calls a function without arguments.
fn value_now(function: &ScalarUDF) -> Result<ScalarValue> {
    let kind = function.return_type(&[])?;
    let value = function.invoke_with_args(ScalarFunctionArgs {
        args: Vec::new(),
        arg_fields: Vec::new(),
        number_rows: 1,
        return_field: Arc::new(Field::new(function.name(), kind, false)),
        config_options: Arc::default(),
    })?;
    ScalarValue::try_from_array(&value.to_array(1)?, 0)
}
