//! Renders types, expressions and errors in SQL terms, so that users never see the names that Arrow
//! and DataFusion use.

mod causes;
#[doc(hidden)]
pub mod function_names;
mod jargon;
pub mod json;
mod literal;
mod operators;
#[cfg(test)]
mod tests;
mod variant_names;

pub mod sentence;
mod shorten;

use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::DataFusionError;
use datafusion::physical_expr::expressions::{CastExpr, Column, Literal};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use datafusion::physical_expr_common::physical_expr::fmt_sql;

pub(crate) use self::causes::library_condition;
use self::function_names::{
    AS_WRITTEN, ASSIGN, ASSIGN_V4, CHAINS, CHECKED_CONCAT, EQUAL_FLOATS, EQUAL_NANS,
    INTERVAL_TIMES, JOIN_KEY, RENAME_FIELDS, SORT_KEY, STAGED, TO_COARSER, aggregate_name,
    arithmetic_operator, operator_of,
};
pub use self::jargon::{has_jargon, unless_jargon};
#[doc(hidden)]
pub use self::shorten::shortened;
#[doc(hidden)]
pub use self::variant_names::use_sql_names;
use self::variant_names::{sql_name, with_sql_names};
use crate::time::text::fraction_digits;
use crate::traverse::Traverse as _;

/// Formats a type as SQL, such as `ROW<a BIGINT, b STRING NOT NULL>`. A type without a SQL name
/// gets its Arrow name.
#[must_use]
pub fn type_sql(data_type: &DataType) -> String {
    match data_type {
        DataType::Null => "NULL".to_owned(),
        DataType::Boolean => "BOOLEAN".to_owned(),
        DataType::Int8 => "TINYINT".to_owned(),
        DataType::Int16 => "SMALLINT".to_owned(),
        DataType::Int32 => "INT".to_owned(),
        DataType::Int64 => "BIGINT".to_owned(),
        DataType::UInt64 => "UNSIGNED BIGINT".to_owned(),
        DataType::Float32 => "FLOAT".to_owned(),
        DataType::Float64 => "DOUBLE".to_owned(),
        DataType::Decimal128(precision, scale) | DataType::Decimal256(precision, scale) => {
            format!("DECIMAL({precision}, {scale})")
        }
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => "STRING".to_owned(),
        DataType::Binary | DataType::LargeBinary | DataType::BinaryView => "BYTES".to_owned(),
        DataType::Date32 => "DATE".to_owned(),
        DataType::Time32(_) | DataType::Time64(_) => "TIME".to_owned(),
        DataType::Timestamp(unit, None) => format!("TIMESTAMP({})", fraction_digits(*unit)),
        DataType::Timestamp(unit, Some(_)) => format!("TIMESTAMP_LTZ({})", fraction_digits(*unit)),
        DataType::Interval(_) | DataType::Duration(_) => "INTERVAL".to_owned(),
        DataType::Struct(fields) => {
            let fields: Vec<String> = fields.iter().map(|field| field_sql(field)).collect();
            format!("ROW<{}>", fields.join(", "))
        }
        DataType::List(item) | DataType::LargeList(item) => format!("ARRAY<{}>", nested_sql(item)),
        DataType::Map(entries, _) => match entries.data_type() {
            DataType::Struct(entry) if entry.len() == 2 => {
                format!("MAP<{}, {}>", type_sql(entry[0].data_type()), nested_sql(&entry[1]))
            }
            other => other.to_string(),
        },
        other => other.to_string(),
    }
}

fn field_sql(field: &Field) -> String {
    format!("{} {}", identifier_sql(field.name()), nested_sql(field))
}

fn nested_sql(field: &Field) -> String {
    let not_null = if field.is_nullable() { "" } else { " NOT NULL" };
    format!("{}{not_null}", type_sql(field.data_type()))
}

/// Quotes an identifier with backticks.
#[must_use]
pub fn identifier_sql(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Formats an expression as SQL: columns by name, nested fields with dots, and internal functions
/// as the syntax that they stand for.
#[must_use]
pub fn expression_sql(expr: &Arc<dyn PhysicalExpr>) -> String {
    if let Some(column) = expr.downcast_ref::<Column>() {
        return column_sql(column).unwrap_or_else(|| column.name().to_owned());
    }
    let written = Arc::clone(expr).transform_down(|expr| {
        Ok(match readable(&expr) {
            Some(text) => {
                let text: Arc<dyn PhysicalExpr> = Arc::new(Column::new(&text, 0));
                Transformed::new(text, true, TreeNodeRecursion::Jump)
            }
            None => match operators::of_expr(&expr) {
                Some(written) => Transformed::yes(operators::with_brackets(written).data),
                None => operators::with_brackets(expr),
            },
        })
    });
    let expr = written.map_or_else(|_| Arc::clone(expr), |written| written.data);
    fmt_sql(expr.as_ref()).to_string()
}

/// Formats an expression without widening numeric casts, most of which are implicit.
#[must_use]
pub fn written_sql(expr: &Arc<dyn PhysicalExpr>, schema: &Schema) -> String {
    let widens = |cast: &CastExpr| {
        let from = cast.expr().data_type(schema);
        from.is_ok_and(|from| holds_all(cast.cast_type(), &from))
    };
    let written = Arc::clone(expr).transform_down(|expr| {
        Ok(match expr.downcast_ref::<CastExpr>() {
            Some(cast) if widens(cast) => Transformed::yes(Arc::clone(cast.expr())),
            _ => Transformed::no(expr),
        })
    });
    expression_sql(&written.map_or_else(|_| Arc::clone(expr), |written| written.data))
}

/// Returns whether the numeric type `kind` has at least the integer digits of `other`.
fn holds_all(kind: &DataType, other: &DataType) -> bool {
    let whole_digits = |kind: &DataType| match kind {
        DataType::Int8 => Some(3),
        DataType::Int16 => Some(5),
        DataType::Int32 => Some(10),
        DataType::Int64 => Some(19),
        DataType::Decimal128(precision, scale) => Some(i16::from(*precision) - i16::from(*scale)),
        DataType::Float32 | DataType::Float64 => Some(i16::MAX),
        _ => None,
    };
    whole_digits(kind).zip(whole_digits(other)).is_some_and(|(kind, other)| kind >= other)
}

fn readable(expr: &Arc<dyn PhysicalExpr>) -> Option<String> {
    if let Some(column) = expr.downcast_ref::<Column>() {
        return column_sql(column).map(|written| operand_sql(&written));
    }
    if let Some(literal) = expr.downcast_ref::<Literal>() {
        return literal::value_sql(literal.value());
    }
    if let Some(cast) = expr.downcast_ref::<CastExpr>() {
        let of = expression_sql(cast.expr());
        return Some(format!("CAST({of} AS {})", type_sql(cast.cast_type())));
    }
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    if [ASSIGN, ASSIGN_V4].contains(&call.name()) {
        let of = expression_sql(call.args().first()?);
        return Some(format!("CAST({of} AS {})", type_sql(call.return_type())));
    }
    if let Some(cast) = operators::cast_sql(call) {
        return Some(cast);
    }
    let is_operator = CHAINS.contains(&call.name()) || call.name() == INTERVAL_TIMES;
    if arithmetic_operator(call.name()).is_some() || is_operator {
        return None;
    }
    if [AS_WRITTEN, EQUAL_FLOATS, EQUAL_NANS, JOIN_KEY, RENAME_FIELDS, SORT_KEY]
        .contains(&call.name())
    {
        return Some(expression_sql(call.args().first()?));
    }
    if call.name() == "get_field"
        && let Some(path) = field_path(call)
    {
        return Some(path);
    }
    if call.name() == STAGED {
        let description =
            call.args().first()?.downcast_ref::<Literal>()?.value().try_as_str()??;
        let arguments: Vec<String> = call.args().iter().skip(3).map(expression_sql).collect();
        return Some(format!("STAGED({description}; {})", arguments.join(", ")));
    }
    let args: Vec<String> = call.args().iter().map(expression_sql).collect();
    if let Some(sql) = json::call_sql(call.name(), &args, call.return_type()) {
        return Some(sql);
    }
    if call.name() == CHECKED_CONCAT {
        return Some(args.join(" || "));
    }
    if let (Some(op), [value, array]) = (operator_of(call.name()), args.as_slice()) {
        return Some(format!("{value} {op} ANY({array})"));
    }
    if let (TO_COARSER, [value, _]) = (call.name(), args.as_slice()) {
        return Some(format!("CAST({value} AS {})", type_sql(call.return_type())));
    }
    Some(format!("{}({})", sql_name(call.name()).to_uppercase(), args.join(", ")))
}

/// Returns the name of a column that is an expression.
fn column_sql(column: &Column) -> Option<String> {
    let name = column.name();
    if !name.contains('(') {
        return None;
    }
    let written = with_sql_types(name);
    Some(match written.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
        Some(inside) if operand_sql(inside) == written => inside.to_owned(),
        _ => written,
    })
}

/// Parenthesizes formatted arithmetic, so that it can be the operand of another operator.
#[must_use]
pub fn operand_sql(written: &str) -> String {
    let (mut depth, mut is_quoted) = (0_usize, false);
    let has_operator = written.split(' ').any(|word| {
        let stands_alone = depth == 0 && !is_quoted;
        for character in word.chars() {
            match character {
                '\'' => is_quoted = !is_quoted,
                '(' if !is_quoted => depth += 1,
                ')' if !is_quoted => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
        stands_alone && ["+", "-", "*", "/", "%", "||"].contains(&word)
    });
    if has_operator { format!("({written})") } else { written.to_owned() }
}

fn field_path(call: &ScalarFunctionExpr) -> Option<String> {
    let (base, names) = call.args().split_first()?;
    let mut path = match base.downcast_ref::<Column>() {
        Some(column) => column.name().to_owned(),
        None => expression_sql(base),
    };
    for name in names {
        path.push('.');
        path.push_str(name.downcast_ref::<Literal>()?.value().try_as_str().flatten()?);
    }
    Some(path)
}

/// Formats an aggregate call as SQL. The arguments are elided if any is a generated column.
#[must_use]
pub fn aggregate_sql(function: &str, arguments: &[Arc<dyn PhysicalExpr>]) -> String {
    let is_made = |expr: &Arc<dyn PhysicalExpr>| {
        let name = expr.downcast_ref::<Column>().map(Column::name);
        // DataFusion rewrites DISTINCT to a GROUP BY whose key has this name.
        name.is_some_and(|name| name.contains('(') || name == "alias1")
    };
    let function = sql_name(aggregate_name(function)).to_uppercase();
    if arguments.iter().any(is_made) {
        return format!("{function}(…)");
    }
    let arguments: Vec<String> = arguments.iter().map(expression_sql).collect();
    format!("{function}({})", arguments.join(", "))
}

/// Formats a duration in the largest unit that divides it, such as `5 min`.
#[must_use]
pub fn describe_ms(ms: i64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min"), (1000, "s")];
    match units.into_iter().find(|(unit, _)| ms != 0 && ms % unit == 0) {
        Some((unit, name)) => format!("{} {name}", ms / unit),
        None => format!("{ms} ms"),
    }
}

/// A DataFusion or Arrow error that displays in SQL terms.
#[derive(Debug)]
pub struct ComputeFailure(pub DataFusionError);

impl fmt::Display for ComputeFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&reason(&self.0))
    }
}

impl std::error::Error for ComputeFailure {}

/// Returns the message of a DataFusion or Arrow error in SQL terms.
#[must_use]
pub fn reason(error: &DataFusionError) -> String {
    unless_jargon(describe_error(error), "an expression cannot be computed")
}

fn describe_error(error: &DataFusionError) -> String {
    match error {
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => {
            describe_error(inner)
        }
        DataFusionError::Shared(inner) => describe_error(inner),
        DataFusionError::Collection(all) => all.first().map_or_else(String::new, describe_error),
        DataFusionError::ArrowError(error, _) => arrow_reason(error),
        DataFusionError::External(inner) => {
            let message = inner.to_string();
            causes::translate(&message).unwrap_or(message)
        }
        DataFusionError::Execution(message)
        | DataFusionError::Plan(message)
        | DataFusionError::NotImplemented(message)
        | DataFusionError::Configuration(message)
        | DataFusionError::ResourcesExhausted(message)
        | DataFusionError::Internal(message) => tidy(message),
        other => tidy(&other.strip_backtrace()),
    }
}

fn arrow_reason(error: &ArrowError) -> String {
    match error {
        ArrowError::DivideByZero => "division by zero".to_owned(),
        ArrowError::CastError(message)
        | ArrowError::ParseError(message)
        | ArrowError::ComputeError(message)
        | ArrowError::InvalidArgumentError(message)
        | ArrowError::NotYetImplemented(message) => tidy(message),
        ArrowError::ArithmeticOverflow(message) => {
            let of = message.rsplit_once("on: ").map_or("", |(_, of)| of);
            if of.is_empty() { "overflow".to_owned() } else { causes::overflow(of) }
        }
        ArrowError::ExternalError(inner) => match inner.downcast_ref::<DataFusionError>() {
            Some(inner) => describe_error(inner),
            None => inner.to_string(),
        },
        other => tidy(&other.to_string()),
    }
}

/// Normalizes a library's message: SQL type names, a lower-case start, and no prefix, final period,
/// backtrace or request for a bug report.
#[must_use]
pub fn tidy(message: &str) -> String {
    let message = message.split("\n\nbacktrace:").next().unwrap_or_default();
    let message = message.split("\nThis issue was likely caused by a bug").next().unwrap_or("");
    let mut message = message.trim();
    while let Some(rest) = PREFIXES.iter().find_map(|prefix| message.strip_prefix(prefix)) {
        message = rest;
    }
    let message = message.trim_end_matches('.');
    let message = causes::translate(message).unwrap_or_else(|| with_sql_types(message));
    let mut characters = message.chars();
    match (characters.next(), characters.clone().next()) {
        (Some(first), Some(second)) if first.is_uppercase() && second.is_lowercase() => {
            first.to_lowercase().chain(characters).collect()
        }
        _ => message,
    }
}

/// The prefixes with which DataFusion and Arrow name the failing component.
const PREFIXES: &[&str] = &[
    "Error during planning: ",
    "Execution error: ",
    "Arrow error: ",
    "Internal error: ",
    "This feature is not implemented: ",
    "Cast error: ",
    "Parser error: ",
    "Parquet error: ",
    "Compute error: ",
    "Invalid argument error: ",
];

/// Replaces Arrow type names and the names of variants in a message with their names in SQL.
#[must_use]
pub fn with_sql_types(message: &str) -> String {
    let message = with_sql_names(message);
    let mut out = String::with_capacity(message.len());
    let mut rest = message.as_str();
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
        if let Some((text, length)) = in_parentheses(rest, end) {
            out.push_str(&text);
            rest = &rest[length..];
        } else {
            let (word, after) = rest.split_at(end);
            out.push_str(word_sql(word));
            rest = after;
        }
        let separators = rest.find(char::is_alphanumeric).unwrap_or(rest.len());
        out.push_str(&rest[..separators]);
        rest = &rest[separators..];
    }
    out
}

/// Rewrites a parameterized type such as `List(Int32)`, or a typed literal such as `Int64(1)`. Also
/// returns the length of the original.
fn in_parentheses(text: &str, word_end: usize) -> Option<(String, usize)> {
    if !text[word_end..].starts_with('(') || !text.starts_with(char::is_uppercase) {
        return None;
    }
    let mut depth = 0_usize;
    let length = text[word_end..].char_indices().find_map(|(index, character)| {
        match character {
            '(' => depth += 1,
            ')' => depth -= 1,
            _ => {}
        }
        (depth == 0).then_some(word_end + index + 1)
    })?;
    if let Ok(data_type) = text[..length].parse() {
        return Some((type_sql(&data_type), length));
    }
    let literal = literal::written_sql(&text[..word_end], &text[word_end + 1..length - 1])?;
    Some((literal, length))
}

/// Returns the SQL name of a one-word Arrow type or DataFusion type family.
fn word_sql(word: &str) -> &str {
    match word {
        "Utf8View" | "LargeUtf8" | "Utf8" => "STRING",
        "Boolean" => "BOOLEAN",
        "Int8" => "TINYINT",
        "Int16" => "SMALLINT",
        "Int32" => "INT",
        "Int64" => "BIGINT",
        "UInt8" | "UInt16" | "UInt32" | "UInt64" => "UNSIGNED BIGINT",
        "Float16" | "Float32" => "FLOAT",
        "Float64" => "DOUBLE",
        "Decimal128" | "Decimal256" => "DECIMAL",
        "Date32" => "DATE",
        "Time32" | "Time64" => "TIME",
        "Binary" | "LargeBinary" | "BinaryView" => "BYTES",
        "Null" => "NULL",
        "ScalarValue" => "value",
        word => word,
    }
}

/// Formats an event time, which is in milliseconds since 1970.
#[doc(hidden)]
#[must_use]
pub fn describe_time(ms: i64) -> String {
    let time = chrono::DateTime::from_timestamp_millis(ms);
    time.map_or_else(|| format!("{ms} ms"), |time| time.format("%Y-%m-%d %H:%M:%S%.3f").to_string())
}
