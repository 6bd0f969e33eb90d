//! Rewrites comparisons of tuples such as `(a, b)`, and `COUNT(DISTINCT a, b)`, to single values.

use std::ops::ControlFlow;

use datafusion::logical_expr::Volatility;
use rainstorm_functions::Registry;
use rainstorm_parser::error::{SqlError, unsupported};
use rainstorm_parser::parse::snippet;
use rainstorm_parser::visit::visit;
use sqlparser::ast::BinaryOperator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or};
use sqlparser::ast::{
    BinaryOperator, DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, Query, Spanned, Visitor,
};

use super::functions::binary;
use crate::inspect::free_name;
use crate::resolve::expression::plain_arguments;

/// Rewrites a multi-column IN. Rows are equal if all their values are equal, and unequal if any
/// differ.
pub(in crate::resolve) fn is_in(
    values: &[Expr],
    rows: &Query,
    negated: bool,
    functions: &Registry,
) -> Result<Expr, SqlError> {
    if let Some(value) = values.iter().find(|it| visit(*it, &mut Immovable(functions)).is_break()) {
        let message = format!("{value} is not supported in a multi-column IN (SELECT …)");
        return Err(unsupported(value.span(), message)
            .with_help("compute it as a column of a subquery first"));
    }
    // The values are moved into the subquery, where its columns would hide theirs.
    let written = list(values, " ", |index| values[index].to_string());
    let name = |index| free_name(format!("value {index}"), |name| written.contains(name));
    let names = list(values, ", ", |index| format!(r#""{}""#, name(index)));
    let equal = list(values, " AND ", |index| format!(r#""{}" = ${index}"#, name(index)));
    let any = format!(r#"SELECT 1 FROM (VALUES (0)) AS "rows of IN" ({names}) WHERE ({equal})"#);
    let not = if negated { "NOT" } else { "" };
    let text = format!(
        "{not} CASE WHEN EXISTS ({any}) THEN TRUE WHEN EXISTS ({any} IS NULL) THEN NULL \
         ELSE FALSE END"
    );
    Ok(snippet::expression(&text, values, Some(rows)))
}

/// Returns the values of `(a, b)` or `ROW(a, b)`.
fn values_of(expr: &Expr) -> Option<Vec<Expr>> {
    match expr {
        Expr::Nested(inner) => values_of(inner),
        Expr::Tuple(values) => Some(values.clone()),
        Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("row") => {
            plain_arguments(&call.args).filter(|all| all.len() > 1)
        }
        _ => None,
    }
}

/// Compares tuples value by value, so that the result is unknown only if it depends on a NULL.
pub(in crate::resolve) fn rewrite_comparison(expr: &Expr) -> Option<Expr> {
    match expr {
        Expr::BinaryOp { left, op, right } => compared(left, op, right),
        Expr::InList { expr, list, negated } => {
            let (op, connective) = if *negated { (NotEq, And) } else { (Eq, Or) };
            connected(
                &connective,
                list.iter().map(|row| compared(expr, &op, row)).collect::<Option<_>>()?,
            )
        }
        _ => None,
    }
}

fn compared(left: &Expr, op: &BinaryOperator, right: &Expr) -> Option<Expr> {
    let left = values_of(left)?;
    let right = values_of(right).filter(|right| right.len() == left.len())?;
    let at = |index: usize, op: &BinaryOperator| {
        let (left, right) = (&left[index], &right[index]);
        compared(left, op, right).unwrap_or_else(|| binary(left.clone(), op.clone(), right.clone()))
    };
    let all = || (0..left.len()).map(|index| at(index, op)).collect();
    let strictly = match op {
        Eq => return connected(&And, all()),
        NotEq => return connected(&Or, all()),
        Lt | LtEq => Lt,
        Gt | GtEq => Gt,
        _ => return None,
    };
    // The first unequal pair decides.
    let last = left.len().checked_sub(1)?;
    Some((0..last).rfold(at(last, op), |rest, index| {
        binary(at(index, &strictly), Or, binary(at(index, &Eq), And, rest))
    }))
}

/// Combines predicates in a balanced tree.
fn connected(op: &BinaryOperator, mut all: Vec<Expr>) -> Option<Expr> {
    if all.len() < 2 {
        return all.pop();
    }
    let right = all.split_off(all.len() / 2);
    Some(binary(connected(op, all)?, op.clone(), connected(op, right)?))
}

/// Combines the arguments of `COUNT(DISTINCT …)` into one, which is NULL if any of them is.
pub(in crate::resolve) fn count_as_one(call: &mut Function) {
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

fn list(values: &[Expr], separator: &str, item: impl Fn(usize) -> String) -> String {
    (0..values.len()).map(item).collect::<Vec<_>>().join(separator)
}

/// Finds calls whose meaning would change if they were moved into a subquery.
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
