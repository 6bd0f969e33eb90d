//! Several values where DataFusion takes one: `(a, b) IN (SELECT …)` and `COUNT(DISTINCT a, b)`.

use std::ops::ControlFlow;

use datafusion::logical_expr::Volatility;
use rainstorm_engine::function::Registry;
use sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Query,
    Spanned, Visitor,
};

use super::expression::plain_arguments;
use crate::error::{SqlError, unsupported};
use crate::parse::snippet;
use crate::visit::visit;

/// Returns what IN stands for: rows are equal where all values are, and unequal where any are.
pub(super) fn is_in(
    values: &[Expr],
    rows: &Query,
    negated: bool,
    functions: &Registry,
) -> Result<Expr, SqlError> {
    if let Some(value) = values.iter().find(|it| visit(*it, &mut Immovable(functions)).is_break()) {
        let message = format!("IN (SELECT …) of several columns is not supported of {value}");
        return Err(unsupported(value.span(), message).with_help("select it as a column first"));
    }
    let names = list(values, ", ", |index| format!(r#""value {index}""#));
    let equal = list(values, " AND ", |index| format!(r#""value {index}" = ${index}"#));
    let any = format!(r#"SELECT 1 FROM (VALUES (0)) AS "rows of IN" ({names}) WHERE ({equal})"#);
    let not = if negated { "NOT" } else { "" };
    let text = format!(
        "{not} CASE WHEN EXISTS ({any}) THEN TRUE WHEN EXISTS ({any} IS NULL) THEN NULL ELSE FALSE END"
    );
    Ok(snippet::expression(&text, values, Some(rows)))
}

/// Makes one argument of those of a COUNT(DISTINCT …), which is null where any of them is.
pub(super) fn count_as_one(call: &mut Function) {
    if let FunctionArguments::List(arguments) = &call.args
        && arguments.duplicate_treatment == Some(DuplicateTreatment::Distinct)
        && arguments.args.len() > 1
        && call.name.to_string().eq_ignore_ascii_case("count")
        && let Some(values) = plain_arguments(&call.args)
        && let FunctionArguments::List(arguments) = &mut call.args
    {
        let known = list(&values, " AND ", |index| format!("${index} IS NOT NULL"));
        let all = list(&values, ", ", |index| format!("${index}"));
        let row =
            snippet::expression(&format!("CASE WHEN {known} THEN ROW({all}) END"), &values, None);
        arguments.args = vec![FunctionArg::Unnamed(FunctionArgExpr::Expr(row))];
    }
}

fn list(values: &[Expr], separator: &str, item: fn(usize) -> String) -> String {
    (0..values.len()).map(item).collect::<Vec<_>>().join(separator)
}

/// Finds calls that would mean something else within a subquery.
struct Immovable<'a>(&'a Registry);

impl Visitor for Immovable<'_> {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
        match self.0.scalar(&call.name.to_string()) {
            Some(function) if function.signature().volatility != Volatility::Volatile => {
                ControlFlow::Continue(())
            }
            _ => ControlFlow::Break(()),
        }
    }
}
