//! Validates CREATE FUNCTION … RETURN and builds its definition.

use arrow::compute::can_cast_types;
use arrow::datatypes::{DataType, Field, Schema};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve::resolve_returned;
use rainstorm_catalog::FunctionDefinition;
use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_optimizer::expression::expression_type;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::syntax::CreateFunction;
use rainstorm_parser::types::type_sql;
use sqlparser::ast::{Expr, Spanned};

/// Returns whether CREATE FUNCTION refuses a name. Only the built-in functions of 0.1.0 are
/// reserved, so that no later one breaks a script: the script's function takes precedence.
pub(super) fn is_reserved(name: &str) -> bool {
    include_str!("reserved_names.txt").split_whitespace().any(|it| it.eq_ignore_ascii_case(name))
}

pub(super) fn define_function(
    context: QueryContext<'_>,
    create: &CreateFunction,
    body: &Expr,
) -> Result<FunctionDefinition, SqlErrors> {
    let mut fields: Vec<Field> = Vec::new();
    for (name, data_type) in &create.args {
        if fields.iter().any(|field| *field.name() == name.value) {
            let message = format!("duplicate argument name '{}'", name.value);
            let code = SqlErrorCode::InvalidStatement;
            return Err(SqlError::at(code, name.span, message).into());
        }
        fields.push(Field::new(&name.value, data_type.clone(), true));
    }
    let args = create.args.iter().map(|(name, data_type)| (name.value.clone(), data_type.clone()));
    let function = FunctionDefinition {
        name: create.name.value.clone(),
        args: args.collect(),
        return_type: create.return_type.clone(),
        body: body.clone().into(),
        temporary: create.mode.temporary,
        python: create.python.clone(),
    };
    if function.python.is_some() {
        return Ok(function);
    }
    let schema = Schema::new(fields);
    let body = resolve_returned(context, body, &schema, &create.return_type)?;
    let result = expression_type(context, &body, &schema)?;
    if !fits(result.data_type(), &create.return_type) {
        let message = format!(
            "function '{}' returns {}, but its body has type {}",
            create.name.value,
            type_sql(&create.return_type),
            type_sql(result.data_type())
        );
        return Err(SqlError::at(SqlErrorCode::Type, create.body.span(), message).into());
    }
    let pin = Pin::of(context.semantics());
    // A pin around the whole body must be the function's own, not that of a function that it calls.
    let body = if Pin::of_expr(&body).is_some() { Expr::Nested(Box::new(body)) } else { body };
    let body = if pin == Pin::IMPLICIT { body } else { pin.wrap(body) };
    Ok(FunctionDefinition { body: body.into(), ..function })
}

/// Returns whether a body can be cast implicitly to the return type. Numbers convert to other
/// numbers, but a string needs an explicit CAST, because the conversion can fail.
fn fits(from: &DataType, to: &DataType) -> bool {
    let same_kind = (from.is_numeric() && to.is_numeric())
        || (from.is_string() && to.is_string())
        || (from.is_temporal() && to.is_temporal())
        || from.is_nested()
        || from.is_null()
        || from == to;
    same_kind && can_cast_types(from, to)
}
