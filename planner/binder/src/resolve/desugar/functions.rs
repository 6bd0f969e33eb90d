//! Rewrites functions that are shorthand for another expression, such as `IF(p, a, b)` for a CASE.

use datafusion::logical_expr::Operator;
use rainstorm_core::semantics::Dialect;
use rainstorm_functions::any_function;
use rainstorm_parser::error::{SqlError, SqlErrorCode, counted};
use rainstorm_parser::parse::{call, snippet, tree};
use rainstorm_parser::syntax::DEFAULT_DATABASE;
use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{
    BinaryOperator, CaseWhen, DateTimeField, Expr, ExtractSyntax, Function, FunctionArg,
    FunctionArgExpr, FunctionArguments, Ident, ObjectName, ObjectNamePart, Spanned, UnaryOperator,
    Value, ValueWithSpan,
};
use sqlparser::tokenizer::Span;

use super::dates::timestamp_add;
use crate::resolve::expression::plain_arguments;

/// The functions that are rewritten to other expressions, each with its number of arguments.
pub const REWRITTEN_FUNCTIONS: &[(&str, usize)] = &[
    ("CEILING", 1),
    ("CURRENT_DATABASE", 0),
    ("DAYOFMONTH", 1),
    ("DAYOFWEEK", 1),
    ("DAYOFYEAR", 1),
    ("HOUR", 1),
    ("IF", 3),
    ("MINUTE", 1),
    ("MOD", 2),
    ("MONTH", 1),
    ("QUARTER", 1),
    ("RAND_INTEGER", 1),
    ("SECOND", 1),
    ("TIMESTAMPADD", 3),
    ("WEEK", 1),
    ("YEAR", 1),
];

/// Flink's names for functions, each with DataFusion's name.
pub const RENAMED_FUNCTIONS: &[(&str, &str)] = &[
    ("GROUPING_ID", "grouping"),
    ("GROUP_CONCAT", "string_agg"),
    ("LISTAGG", "string_agg"),
    ("SIGN", "signum"),
    ("TRUNCATE", "trunc"),
    ("VARIANCE", "var_samp"),
];

/// Renames a function from Flink's name to DataFusion's. The separator of LISTAGG defaults to a
/// comma.
pub(in crate::resolve) fn rename(function: &mut Function) {
    let Some((name, span)) = upper_name(function) else { return };
    let renamed = RENAMED_FUNCTIONS.iter().find(|(known, _)| *known == name);
    // RAND with a seed is a function of its own. RAND() keeps its name, which operator ids contain.
    let is_seeded =
        name == "RAND" && plain_arguments(&function.args).is_some_and(|it| !it.is_empty());
    let Some((_, renamed)) = renamed.or(is_seeded.then_some(&("RAND", "seeded_rand"))) else {
        return;
    };
    function.name = ObjectName::from(vec![Ident::with_span(span, *renamed)]);
    if let FunctionArguments::List(list) = &mut function.args
        && name == "LISTAGG"
        && list.args.len() == 1
    {
        list.args.push(FunctionArg::Unnamed(FunctionArgExpr::Expr(text(",", span))));
    }
}

/// Returns the name of a function in upper case, if it is unqualified.
fn upper_name(function: &Function) -> Option<(String, Span)> {
    match function.name.0.as_slice() {
        [ObjectNamePart::Identifier(name)] => Some((name.value.to_uppercase(), name.span)),
        _ => None,
    }
}

/// Quotes the unit of TIMESTAMPDIFF and TIMESTAMPADD, so that it is not resolved as a column.
pub(in crate::resolve) fn quote_unit(function: &mut Function) {
    let name = upper_name(function).map(|(name, _)| name);
    if !matches!(name.as_deref(), Some("TIMESTAMPDIFF" | "TIMESTAMPADD")) {
        return;
    }
    if let FunctionArguments::List(list) = &mut function.args
        && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(unit))) = list.args.first_mut()
        && let Expr::Identifier(name) = unit
    {
        *unit = text(&name.value, name.span);
    }
}

/// Rewrites a call of one of the [`REWRITTEN_FUNCTIONS`].
pub(in crate::resolve) fn rewrite_call(
    function: &Function,
    dialect: Dialect,
) -> Option<Result<Expr, SqlError>> {
    let (name, span) = upper_name(function)?;
    if name == "TYPEOF" {
        return type_of_literal(&plain_arguments(&function.args)?)
            .map(|name| Ok(text(&name, span)));
    }
    let (_, count) = REWRITTEN_FUNCTIONS.iter().find(|(known, _)| *known == name)?;
    let arguments = plain_arguments(&function.args)?;
    if name == "RAND_INTEGER" && arguments.len() != 1 {
        // With a seed it is a function of its own.
        return None;
    }
    if arguments.len() != *count {
        let takes = counted(*count, "argument");
        let message = format!("{name} takes {takes}, not {}", arguments.len());
        return Some(Err(SqlError::at(SqlErrorCode::Type, span, message)));
    }
    let mut arguments = arguments.into_iter();
    let mut next = || arguments.next().expect("they have been counted");
    let expr = match name.as_str() {
        "MOD" => binary(next(), BinaryOperator::Modulo, next()),
        "CURRENT_DATABASE" => text(DEFAULT_DATABASE, span),
        "IF" => conditional(next(), next(), next()),
        "RAND_INTEGER" => snippet::expression("CAST(RANDOM() * $0 AS INT)", &[next()], None),
        "CEILING" => call("ceil", vec![next()], span),
        "TIMESTAMPADD" => return Some(timestamp_add([next(), next(), next()], span, dialect)),
        // SQL counts weekdays from Sunday = 1. DATE_PART, unlike EXTRACT, counts from 0 in every
        // dialect.
        "DAYOFWEEK" => {
            let one = Expr::Value(Value::Number("1".to_owned(), false).with_span(span));
            let day = call("date_part", vec![text("DOW", Span::empty()), next()], span);
            binary(day, BinaryOperator::Plus, one)
        }
        "YEAR" => extract(DateTimeField::Year, next()),
        "QUARTER" => extract(DateTimeField::Quarter, next()),
        "MONTH" => extract(DateTimeField::Month, next()),
        "WEEK" => extract(DateTimeField::Week(None), next()),
        "DAYOFYEAR" => extract(DateTimeField::Doy, next()),
        "DAYOFMONTH" => extract(DateTimeField::Day, next()),
        "HOUR" => extract(DateTimeField::Hour, next()),
        "MINUTE" => extract(DateTimeField::Minute, next()),
        _ => extract(DateTimeField::Second, next()),
    };
    Some(Ok(expr))
}

/// Returns Flink's type of a string or binary literal, whose length its Arrow type lacks.
fn type_of_literal(arguments: &[Expr]) -> Option<String> {
    let [Expr::Value(literal)] = arguments else { return None };
    match &literal.value {
        Value::SingleQuotedString(text) => Some(format!("CHAR({}) NOT NULL", text.chars().count())),
        Value::HexStringLiteral(digits) => Some(format!("BINARY({}) NOT NULL", digits.len() / 2)),
        _ => None,
    }
}

/// Rewrites ANY and ALL over an array to a function, and `= ANY` and `<> ALL` over a subquery to IN
/// and NOT IN. Other comparisons with subqueries are unchanged.
pub(in crate::resolve) fn rewrite_quantified(expr: &Expr) -> Option<Expr> {
    let (value, op, array, all) = match expr {
        Expr::AnyOp { left, compare_op, right, .. } => (left, compare_op, right, false),
        Expr::AllOp { left, compare_op, right } => (left, compare_op, right, true),
        _ => return None,
    };
    if let Expr::Subquery(subquery) = &**array {
        let negated = match (op, all) {
            (BinaryOperator::Eq, false) => false,
            (BinaryOperator::NotEq, true) => true,
            _ => return None,
        };
        let (expr, subquery) = (value.clone(), subquery.clone());
        return Some(Expr::Nested(Box::new(Expr::InSubquery { expr, subquery, negated })));
    }
    let op = match op {
        BinaryOperator::Eq => Operator::Eq,
        BinaryOperator::NotEq => Operator::NotEq,
        BinaryOperator::Lt => Operator::Lt,
        BinaryOperator::LtEq => Operator::LtEq,
        BinaryOperator::Gt => Operator::Gt,
        BinaryOperator::GtEq => Operator::GtEq,
        _ => return None,
    };
    // All elements satisfy a comparison if none satisfies its negation.
    let op = if all { op.negate()? } else { op };
    let arguments = vec![(**value).clone(), (**array).clone()];
    let any = call(any_function(op)?, arguments, value.span());
    let none = |any| Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(any) };
    Some(Expr::Nested(Box::new(if all { none(any) } else { any })))
}

pub(super) fn text(value: &str, span: Span) -> Expr {
    let value = Value::SingleQuotedString(value.to_owned());
    Expr::Value(ValueWithSpan { value, span })
}

pub(in crate::resolve) fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    let nested = |expr| Box::new(Expr::Nested(Box::new(expr)));
    let operation = Expr::BinaryOp { left: nested(left), op, right: nested(right) };
    Expr::Nested(Box::new(operation))
}

pub(super) fn conditional(condition: Expr, result: Expr, otherwise: Expr) -> Expr {
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: None,
        conditions: vec![CaseWhen { condition, result }],
        else_result: Some(Box::new(otherwise)),
    }
}

fn extract(field: DateTimeField, expr: Expr) -> Expr {
    Expr::Extract { field, syntax: ExtractSyntax::From, expr: Box::new(expr) }
}

pub(in crate::resolve) fn interval(value: &str, span: Span) -> Expr {
    tree::interval(value, span, None)
}
