//! Plans the CHECK constraints and the identity columns of a table for a statement that changes rows.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::logical_expr::Expr as Logical;
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_binder::bind::bind_expression;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve::{parse_constraint, resolve_expression, written_columns};
use rainstorm_binder::walk::parts_of;
use rainstorm_catalog::TableDefinition;
use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_core::sql_type::SqlType;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::syntax::{Identity, Insert, is_default};
use sqlparser::ast::SetExpr;
use sqlparser::tokenizer::Span;

use crate::analyzer::analyze_expression;
use crate::diagnose::from_datafusion;
use crate::expression::expression_type;
use crate::lower::physical;
use crate::rewrite::{Simplify, simplified};

/// Binds the stored SQL of a CHECK to the physical columns of its table.
///
/// # Errors
/// If it is not a condition on one row.
pub fn bind_check(
    context: QueryContext<'_>,
    table: &TableDefinition,
    sql: &str,
) -> Result<Arc<dyn PhysicalExpr>, SqlErrors> {
    let pin = Pin { dialect: Some(table.dialect()), zone: None };
    let session = context.session.with_semantics(pin.within(context.session.settings.semantics()));
    let (context, schema) =
        (QueryContext { session: &session, ..context }, table.physical_schema());
    let expr = resolve_expression(context, &parse_constraint(sql, false)?, &schema)?;
    if *expression_type(context, &expr, &schema)?.data_type() != DataType::Boolean {
        let message = "a CHECK must be a condition";
        return Err(SqlError::at(SqlErrorCode::Type, Span::empty(), message).into());
    }
    let bind = || {
        let schema = DFSchema::try_from(Arc::clone(&schema))?;
        let bound = bind_expression(context, &expr, &schema)?;
        let (mut typed, _) = analyze_expression(bound, schema.clone(), context)?;
        // Only the optimizer makes some calls executable, such as COALESCE and the steps of a deep expression.
        if parts_of(&typed).into_iter().any(|part| matches!(part, Logical::ScalarFunction(_))) {
            typed = simplified(typed, &schema, Simplify::of(&context.session.settings))?;
        }
        physical(&typed, &schema)
    };
    bind().map_err(|error| from_datafusion(&error, Span::empty()))
}

/// Returns the identity columns that an INSERT leaves out or sets to DEFAULT, which plans as NULL.
/// `resolved` is the INSERT after name resolution.
///
/// # Errors
/// If it has a value for a column that is GENERATED ALWAYS, unless it `overrides` that.
pub(super) fn generated_columns(
    table: &TableDefinition,
    insert: &Insert,
    resolved: &Insert,
    overrides: bool,
) -> Result<Vec<String>, SqlError> {
    let (written, mut generated) = (written_columns(table, resolved), Vec::new());
    for (name, identity) in table.constraints.identities.clone() {
        let position = written.iter().position(|column| *column == name);
        let defaults: Vec<bool> = match (position, &*insert.source.body) {
            (None, _) => vec![true],
            (Some(index), SetExpr::Values(values)) => values
                .rows
                .iter()
                .map(|row| row.content.get(index).is_none_or(is_default))
                .collect(),
            (Some(_), _) => vec![false],
        };
        if identity == Identity::Always && defaults.contains(&false) && !overrides {
            return Err(always_generated(&name, insert.table.span));
        }
        generated.extend(defaults.contains(&true).then_some(name));
    }
    Ok(generated)
}

pub(super) fn always_generated(column: &str, span: Span) -> SqlError {
    let message = format!("column '{column}' is GENERATED ALWAYS, and cannot be given a value");
    SqlError::at(SqlErrorCode::GeneratedValue, span, message)
}

/// Returns a condition for each enum column, with the name of its type. It fails for any other string.
///
/// # Errors
/// If a type does not exist.
pub(super) fn label_checks(
    context: QueryContext<'_>,
    table: &TableDefinition,
) -> Result<Vec<(String, String)>, SqlError> {
    let columns = table.physical_columns().filter_map(|column| match table.type_of(column) {
        SqlType::Enum(of) => Some((&column.name, of)),
        _ => None,
    });
    let checks = columns.map(|(column, of)| {
        let position = rainstorm_binder::resolve::enum_position_sql(
            context.session,
            &of,
            &rainstorm_parser::types::identifier_sql(column),
        )?;
        Ok((of.name.clone(), format!("{position} > 0")))
    });
    checks.collect()
}
