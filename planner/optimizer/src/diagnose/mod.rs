//! Converts DataFusion's errors to [`SqlError`]s, with messages in SQL terms and with positions.

mod culprit;
mod locate;
mod translations;
mod words;

use datafusion::common::Diagnostic;
use datafusion::error::DataFusionError;
use rainstorm_binder::check::over_limit::OverLimit;
use rainstorm_binder::context::QueryContext;
use rainstorm_core::condition::Condition;
use rainstorm_core::wording::tidy;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, ViewError, span_from};
use sqlparser::ast::{Query, Spanned, Visit};
use sqlparser::tokenizer::Span;

use self::translations::Place;
pub use self::translations::unused_translations;
use self::words::Diagnosis;

/// Converts an error. Errors without a position get `fallback`.
pub fn from_datafusion(error: &DataFusionError, fallback: Span) -> SqlErrors {
    sorted(collected(error).into_iter().map(|error| error.or_at(fallback)).collect())
}

/// Converts an error in `node`. An error without a position points at the literal, call, operator
/// or clause that its message names.
pub(crate) fn from_datafusion_in<T: Visit + Spanned>(
    error: &DataFusionError,
    node: &T,
) -> SqlErrors {
    sorted(collected(error).into_iter().map(|error| placed(error, node)).collect())
}

/// Converts an error in a query. An error without a position points at the expression that fails by
/// itself, or else at the construct that its message names.
pub(crate) fn from_datafusion_in_query(
    error: &DataFusionError,
    context: QueryContext<'_>,
    query: &Query,
) -> SqlErrors {
    if matches!(error, DataFusionError::External(inner) if inner.is::<OverLimit>()) {
        return from_datafusion(error, query.span());
    }
    let errors = collected(error);
    let is_placed = |error: &SqlError| error.line > 0;
    let is_whole = errors.iter().all(is_placed);
    if is_whole && !errors.iter().any(|error| error.message.contains(LITERALS)) {
        return sorted(errors);
    }
    let errors = match culprit::find(context, query) {
        Some(found) if is_whole => of_literals(errors, &found.0),
        Some(found) => found.0,
        None => errors,
    };
    sorted(errors.into_iter().map(|error| placed(error, query)).collect())
}

/// The type that DataFusion gives to every integer literal.
const LITERALS: &str = "BIGINT";

/// Replaces each message with one from `better` that differs only in the types of literals.
fn of_literals(mut errors: Vec<SqlError>, better: &[SqlError]) -> Vec<SqlError> {
    let plain = |error: &SqlError| error.message.replace(LITERALS, "INT");
    for error in &mut errors {
        if let Some(better) = better.iter().find(|better| plain(better) == plain(error)) {
            error.message.clone_from(&better.message);
        }
    }
    errors
}

fn sorted(mut errors: Vec<SqlError>) -> SqlErrors {
    errors.sort_by_key(|error| (error.line, error.column));
    errors.dedup();
    SqlErrors(errors)
}

/// Gives an error without a position the position of the construct that it names in `node`.
fn placed<T: Visit + Spanned>(error: SqlError, node: &T) -> SqlError {
    if error.line > 0 {
        return error;
    }
    let span = locate::table_in(&error, node)
        .or_else(|| locate::literal_in(&error.message, node))
        .or_else(|| locate::construct_in(&error.message, node))
        .or_else(|| locate::operation_in(&error.message, node));
    error.or_at(span.unwrap_or_else(|| node.span()))
}

/// Flattens a DataFusion error into SQL errors, with the positions that it records.
fn collected(error: &DataFusionError) -> Vec<SqlError> {
    let mut errors = Vec::new();
    collect(error, None, &mut errors);
    errors
}

fn collect(error: &DataFusionError, diagnostic: Option<&Diagnostic>, errors: &mut Vec<SqlError>) {
    match error {
        DataFusionError::Diagnostic(diagnostic, inner) => {
            collect(inner, Some(diagnostic), errors);
        }
        DataFusionError::Context(_, inner) => collect(inner, diagnostic, errors),
        DataFusionError::Shared(inner) => collect(inner, diagnostic, errors),
        DataFusionError::Collection(all) => {
            for error in all {
                collect(error, diagnostic, errors);
            }
        }
        // Our own errors, which passed through DataFusion's planner.
        DataFusionError::External(inner) if inner.is::<SqlErrors>() => {
            errors.extend(
                inner.downcast_ref::<SqlErrors>().into_iter().flat_map(|all| all.0.clone()),
            );
        }
        DataFusionError::External(inner) if inner.is::<ViewError>() => {
            if let Some(error) = inner.downcast_ref::<ViewError>() {
                errors.extend(SqlErrors(collected(&error.cause)).of_view(&error.view).0);
            }
        }
        DataFusionError::External(inner) if inner.is::<SqlError>() => {
            errors.extend(inner.downcast_ref::<SqlError>().cloned());
        }
        DataFusionError::External(inner) if inner.is::<OverLimit>() => {
            errors.extend(inner.downcast_ref::<OverLimit>().map(|error| error.0.clone()));
        }
        other => {
            let Diagnosis { code, message, help, place } = words::describe(other);
            let condition = Condition::of(other).filter(|_| code == SqlErrorCode::Type);
            let code = condition.map_or(code, SqlErrorCode::Constant);
            let span = diagnostic.and_then(|diagnostic| diagnostic.span);
            let span = span.filter(|_| place == Place::Expression);
            let span = span.as_ref().map_or_else(Span::empty, span_from);
            let mut sql_error = SqlError::at(code, span, message);
            sql_error.help = help.or_else(|| {
                let help = diagnostic.and_then(|diagnostic| diagnostic.helps.first());
                help.map(|help| tidy(&help.message))
            });
            errors.push(sql_error);
        }
    }
}
