//! Decides whether two plans of an expression can give different results, and says how.

use std::ops::ControlFlow;

use arrow::datatypes::{DataType, Schema};
use rainstorm_functions::{Applies, Variant, variants};
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::types::type_sql;
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast::{Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Value};

use super::outcome::Outcome;
use super::samples::{Search, search};

/// A call or operator whose operands are constants or columns.
pub(super) struct Site<'a> {
    pub(super) expr: &'a Expr,
    /// The columns.
    pub(super) schema: &'a Schema,
    /// Whether the session's time zone is UTC.
    pub(super) is_utc: bool,
}

/// The starts of the names of constructs that match a string against a pattern.
const WITH_PATTERN: &[&str] = &["REGEXP", "TO_DATE", "TO_TIMESTAMP", "UNIX_TIMESTAMP"];

/// The functions whose calls never have equal plans.
const RANDOM: &[&str] = &["RAND", "RANDOM", "RAND_INTEGER", "SEEDED_RAND", "UUID"];

type Planned = Result<Outcome, SqlErrors>;

/// Builds the message for a construct that does one thing by default and another in Flink.
pub(super) fn contrast(subject: &str, default: &str, flink: &str) -> String {
    format!("{subject} {default} in the default dialect, but {flink} in the Flink dialect")
}

/// Returns the message for a site, or `None` if the dialects agree on it.
pub(super) fn describe(site: &Site<'_>, default: &Planned, flink: &Planned) -> Option<String> {
    let subject = subject(site);
    let refused = |errors: &SqlErrors| {
        format!("is an error ({})", errors.0.first().map_or("", |error| &error.message))
    };
    let (default, flink) = match (default, flink) {
        (Ok(default), Ok(flink)) => (default, flink),
        (Ok(_), Err(errors)) => return Some(contrast(&subject, "is valid", &refused(errors))),
        (Err(errors), Ok(_)) => return Some(contrast(&subject, &refused(errors), "is valid")),
        (Err(_), Err(_)) => return None,
    };
    let types = [default, flink].map(|outcome| outcome.field.data_type());
    if default.exprs == flink.exprs && types[0] == types[1] || is_called(site.expr, RANDOM) {
        return None;
    }
    let names = &flink.functions;
    let variant = flink_variants().find(|variant| names.iter().any(|it| it == variant.function));
    let reason = variant.map_or_default(|variant| format!(", where it {}", variant.difference));
    let found = match (default.exprs.as_slice(), flink.exprs.as_slice()) {
        // The samples would not have a value for each key. Only a repeated key matters.
        _ if is_called(site.expr, &["MAP"]) && !site.schema.fields().is_empty() => {
            if has_constant_keys(site.expr) {
                Search::Agree
            } else {
                Search::Impossible
            }
        }
        ([default], [flink]) => search([default, flink], site.schema, &texts(site.expr)),
        _ => Search::Impossible,
    };
    let message = match found {
        Search::Differ { arguments, results: [default, flink] } => {
            let given = if arguments.is_empty() { "" } else { " for " };
            let [default, flink] = [(default, types[0]), (flink, types[1])].map(|(value, of)| {
                if is_retyped(types) { format!("{value} ({})", type_sql(of)) } else { value }
            });
            let subject = format!("{subject}{given}{}", arguments.join(", "));
            contrast(&subject, &format!("gives {default}"), &flink)
        }
        _ if is_retyped(types) => {
            contrast(&subject, &format!("returns {}", type_sql(types[0])), &type_sql(types[1]))
        }
        Search::Agree if are_samples_enough(site) => return None,
        _ if is_called(site.expr, &["FIRST_VALUE", "LAST_VALUE"]) => {
            let is_nullable = site.schema.fields().first().is_some_and(|field| field.is_nullable());
            return is_nullable.then(|| contrast(&subject, "keeps NULLs", "skips them"));
        }
        // Flink's statistics differ only in their types.
        Search::Impossible if is_statistic(site) => return None,
        _ => format!("{subject} may give other results in the Flink dialect"),
    };
    Some(message + &reason)
}

/// Returns the message for a call whose operands have unknown types, if it has a variant.
pub(super) fn without_types(expr: &Expr) -> Option<String> {
    let variant = flink_variants().find(|variant| is_called(expr, variant.sql_names))?;
    let name = variant.sql_names.first()?.to_uppercase();
    Some(format!("{name} may differ in the Flink dialect, where it {}", variant.difference))
}

fn flink_variants() -> impl Iterator<Item = &'static Variant> {
    variants().filter(|variant| variant.applies == Applies::InFlink)
}

fn is_called(expr: &Expr, names: &[&str]) -> bool {
    matches!(expr, Expr::Function(call)
        if names.iter().any(|name| name.eq_ignore_ascii_case(&call.name.to_string())))
}

fn has_constant_keys(map: &Expr) -> bool {
    let Expr::Function(Function { args: FunctionArguments::List(list), .. }) = map else {
        return false;
    };
    let keys = list.args.first();
    !matches!(keys, Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(_)))))
}

/// Returns whether two types differ in more than the range of their numbers.
fn is_retyped(types: [&DataType; 2]) -> bool {
    match types {
        [DataType::Decimal128(_, default), DataType::Decimal128(_, flink)] => default != flink,
        [default, flink] if default.is_integer() && flink.is_integer() => false,
        [default, flink] => type_sql(default) != type_sql(flink),
    }
}

fn is_statistic(site: &Site<'_>) -> bool {
    let name = subject(site);
    ["AVG", "MEAN", "SUM", "VAR", "STDDEV"].iter().any(|start| name.starts_with(start))
}

/// Returns whether agreement on the samples shows agreement on all values. It does not if the
/// samples may match no pattern, or miss the days on which the clocks change.
fn are_samples_enough(site: &Site<'_>) -> bool {
    let has = |is: fn(&DataType) -> bool| site.schema.fields().iter().any(|it| is(it.data_type()));
    let name = subject(site);
    let has_pattern = match site.expr {
        Expr::Like { .. } | Expr::ILike { .. } | Expr::SimilarTo { .. } => {
            texts(site.expr).iter().any(|it| it.contains('\\'))
        }
        _ => WITH_PATTERN.iter().any(|start| name.starts_with(start)),
    };
    let follows_zone = !site.is_utc && has(|it| matches!(it, DataType::Timestamp(_, Some(_))));
    !(follows_zone || has_pattern && has(DataType::is_string))
}

/// Returns the string literals of an expression, and strings that contain them several times.
fn texts(expr: &Expr) -> Vec<String> {
    let mut texts = Vec::new();
    let _ = visit_expressions(expr, |part| {
        if let Expr::Value(literal) = part
            && let Value::SingleQuotedString(text) = &literal.value
        {
            texts.extend([text.clone(), format!("{text}1{text}{text}2")]);
        }
        ControlFlow::<()>::Continue(())
    });
    texts
}

/// Names a construct.
fn subject(site: &Site<'_>) -> String {
    match site.expr {
        Expr::Function(call) => call.name.to_string().to_uppercase(),
        Expr::BinaryOp { op, .. } => format!("the operator {op}"),
        Expr::UnaryOp { op, .. } => format!("the operator {op}"),
        Expr::Cast { data_type, .. } => format!("CAST to {data_type}"),
        Expr::Extract { field, .. } => format!("EXTRACT({field})"),
        Expr::Substring { shorthand: true, .. } => "SUBSTR".to_owned(),
        Expr::Like { .. } => "LIKE".to_owned(),
        Expr::ILike { .. } => "ILIKE".to_owned(),
        Expr::SimilarTo { .. } => "SIMILAR TO".to_owned(),
        Expr::AtTimeZone { .. } => "AT TIME ZONE".to_owned(),
        Expr::TypedString(_) => "a TIMESTAMP_LTZ literal".to_owned(),
        Expr::CompoundFieldAccess { .. } => "a subscript".to_owned(),
        // The others begin with their keyword.
        other => other.to_string().chars().take_while(char::is_ascii_alphabetic).collect(),
    }
}
