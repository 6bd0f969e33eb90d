//! Type-checks and prints standalone expressions: computed columns, watermarks and function bodies.

use arrow::datatypes::{FieldRef, Schema};
use datafusion::common::DFSchema;
use datafusion::logical_expr::Expr as BoundExpr;
use rainstorm_binder::bind::bind_expression;
use rainstorm_binder::context::QueryContext;
pub use rainstorm_catalog::syntax::print::expression_sql;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use sqlparser::ast::{Expr, Spanned};

use crate::analyzer::analyze_expression;
use crate::diagnose::from_datafusion_in;

/// Returns the type and nullability that a query would give to an expression over `schema`.
///
/// # Errors
/// The first type error, or an error if the expression has an aggregate, OVER or a subquery.
pub fn expression_type(
    context: QueryContext<'_>,
    expr: &Expr,
    schema: &Schema,
) -> std::result::Result<FieldRef, SqlErrors> {
    let place = |error| from_datafusion_in(&error, expr);
    let schema = DFSchema::try_from(schema.clone()).map_err(place)?;
    let bound = bind_expression(context, expr, &schema).map_err(place)?;
    if bound.exists(|part| Ok(is_not_of_one_row(part))).unwrap_or(false) {
        let message = format!("'{expr}' is not a scalar expression");
        return Err(SqlError::at(SqlErrorCode::InvalidStatement, expr.span(), message)
            .with_help("aggregates, OVER and subqueries are not allowed here")
            .into());
    }
    let typed = analyze_expression(bound, schema, context);
    typed.map(|(_, column)| column).map_err(place)
}

fn is_not_of_one_row(expr: &BoundExpr) -> bool {
    matches!(
        expr,
        BoundExpr::AggregateFunction(_)
            | BoundExpr::WindowFunction(_)
            | BoundExpr::ScalarSubquery(_)
            | BoundExpr::InSubquery(_)
            | BoundExpr::Exists(_)
    )
}

#[cfg(test)]
mod tests;
