//! Plans one call or operator by itself, in one dialect.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::utils::{find_aggregate_exprs, find_window_exprs};
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan, LogicalPlanBuilder};
use rainstorm_binder::bind::bind_expression;
use rainstorm_binder::check::constants::constant_value;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::resolve::resolve_expression;
use rainstorm_binder::walk::parts_of;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::error::SqlErrors;
use sqlparser::ast::Expr as SqlExpr;

use crate::analyzer::analyze;
use crate::diagnose::from_datafusion_in;

/// What an expression means in a dialect.
#[derive(Debug)]
pub(super) struct Outcome {
    /// The expressions of the analyzed plan, without names.
    pub(super) exprs: Vec<Expr>,
    /// The functions that are called before or after analysis.
    pub(super) functions: Vec<String>,
    /// The type of the result.
    pub(super) field: Field,
    /// The result, if it is a constant.
    pub(super) value: Option<ScalarValue>,
}

impl Outcome {
    /// Plans an expression over the columns of a schema.
    ///
    /// # Errors
    /// If it is invalid in the dialect of `context`.
    pub(super) fn of(
        context: QueryContext<'_>,
        expr: &SqlExpr,
        schema: &Schema,
    ) -> Result<Self, SqlErrors> {
        let resolved = resolve_expression(context, expr, schema)?;
        Self::analyzed(context, &resolved, schema).map_err(|error| from_datafusion_in(&error, expr))
    }

    fn analyzed(context: QueryContext<'_>, expr: &SqlExpr, schema: &Schema) -> Result<Self> {
        let schema = Arc::new(DFSchema::try_from(schema.clone())?);
        let bound = bind_expression(context, expr, &schema)?;
        let mut functions = functions_of(&bound);
        let rows = LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema });
        let (windows, aggregates) = (find_window_exprs([&bound]), find_aggregate_exprs([&bound]));
        let rows = LogicalPlanBuilder::from(rows);
        let plan = if !windows.is_empty() {
            rows.window(windows)?
        } else if !aggregates.is_empty() {
            rows.aggregate(Vec::<Expr>::new(), aggregates)?
        } else {
            rows.project([bound])?
        };
        let plan = analyze(plan.build()?, Engine::Batch, context)?;
        let mut exprs = Vec::new();
        plan.apply(|node| {
            let computed = node.expressions().into_iter().map(|expr| expr.unalias_nested().data);
            exprs.extend(computed.filter(|expr| !matches!(expr, Expr::Column(_))));
            Ok(TreeNodeRecursion::Continue)
        })?;
        let value = if let [only] = exprs.as_slice() { constant_value(only) } else { None };
        let field = plan.schema().field(plan.schema().fields().len() - 1).as_ref().clone();
        functions.extend(exprs.iter().flat_map(functions_of));
        Ok(Self { exprs, functions, field, value })
    }
}

/// Returns the registered names of the functions that an expression calls.
fn functions_of(expr: &Expr) -> Vec<String> {
    let names = parts_of(expr).into_iter().filter_map(|part| match part {
        Expr::ScalarFunction(call) => Some(call.name()),
        Expr::AggregateFunction(call) => Some(call.func.name()),
        Expr::WindowFunction(call) => Some(call.fun.name()),
        _ => None,
    });
    names.map(str::to_owned).collect()
}
