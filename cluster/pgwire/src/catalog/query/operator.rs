//! The operators of catalog queries.

use std::cmp::Ordering;

use rainstorm_sql_service::service::error::Result;
use sqlparser::ast::BinaryOperator;

use super::super::context::{Context, in_range};
use super::super::datum::{BOOL, Base, Datum, INT4, Kind, TEXT, UNKNOWN};
use super::super::error::{bad_data, unsupported};
use super::scope::{Expr, common};

/// Returns the symbol of an operator, which may be written `OPERATOR(~)`.
pub(super) fn symbol(operator: &BinaryOperator) -> String {
    match operator {
        BinaryOperator::PGCustomBinaryOperator(parts) => parts.join("."),
        other => other.to_string(),
    }
}

pub(super) fn binary(symbol: &str, left: Expr, right: Expr, context: &Context) -> Result<Expr> {
    let kinds = [left.kind, right.kind];
    let both = |kind| -> Result<_> {
        Ok([left.clone().coerce(kind, context)?, right.clone().coerce(kind, context)?])
    };
    if let Some(test) = comparison(symbol) {
        let operands = both(common(kinds)?.resolved())?;
        return Ok(Expr::strict(BOOL, operands, move |[left, right], _| {
            Ok(test(left.cmp(&right)).into())
        }));
    }
    Ok(match symbol {
        "AND" | "OR" => logical(both(BOOL)?, symbol == "OR"),
        "~" | "~*" | "!~" | "!~*" => {
            let flags = if symbol.ends_with('*') { "(?i)" } else { "" };
            let test =
                matching(both(TEXT)?, move |pattern| format!("{flags}{}", with_escapes(pattern)));
            if symbol.starts_with('!') { not(test) } else { test }
        }
        "||" if kinds.into_iter().any(Kind::is_array) => {
            let kind = common(kinds)?.base.array();
            let [left, right] = both(kind)?;
            Expr::new(kind, move |env| {
                let (left, right) = (left.value(env)?, right.value(env)?);
                env.context.hold(left.bytes() + right.bytes())?;
                let all = left.elements().iter().chain(right.elements()).cloned();
                Ok((!left.is_null() || !right.is_null()).then(|| all.collect::<Datum>()).into())
            })
        }
        "||" => {
            let operands = [left.cast(TEXT, context)?, right.cast(TEXT, context)?];
            Expr::strict(TEXT, operands, |parts, context| {
                context.hold(parts.iter().map(Datum::bytes).sum())?;
                Ok(parts.iter().filter_map(Datum::text).collect::<String>().into())
            })
        }
        _ => {
            let kind = common(kinds)?;
            let kind = if kind == UNKNOWN { INT4 } else { common([kind, Base::Int2.single()])? };
            arithmetic(symbol, kind, both(kind)?)?
        }
    })
}

/// Replaces the escapes that mean a character in PostgreSQL, but a boundary to `regex`.
fn with_escapes(pattern: &str) -> String {
    let replaced = |part: &str| {
        part.replace(r"\b", r"\x08").replace(r"\B", r"\x5c").replace(r"\<", "<").replace(r"\>", ">")
    };
    pattern.split(r"\\").map(replaced).collect::<Vec<_>>().join(r"\\")
}

fn comparison(symbol: &str) -> Option<fn(Ordering) -> bool> {
    Some(match symbol {
        "=" => Ordering::is_eq,
        "<>" => Ordering::is_ne,
        "<" => Ordering::is_lt,
        "<=" => Ordering::is_le,
        ">" => Ordering::is_gt,
        ">=" => Ordering::is_ge,
        _ => return None,
    })
}

fn arithmetic(symbol: &str, kind: Kind, operands: [Expr; 2]) -> Result<Expr> {
    let compute: fn(i64, i64) -> Option<i64> = match symbol {
        "+" => i64::checked_add,
        "-" => i64::checked_sub,
        "*" => i64::checked_mul,
        "/" => i64::checked_div,
        "%" => i64::checked_rem,
        "&" => |left, right| Some(left & right),
        "|" => |left, right| Some(left | right),
        _ => return Err(unsupported(format!("the operator {symbol}"))),
    };
    let divides = matches!(symbol, "/" | "%");
    Ok(Expr::strict(kind, operands, move |[left, right], _| {
        if divides && right == Datum::Int(0) {
            return Err(bad_data("division by zero"));
        }
        in_range(left.int().zip(right.int()).and_then(|it| compute(it.0, it.1)), kind.base)
    }))
}

/// Returns OR if `decisive` is true, and else AND.
fn logical([left, right]: [Expr; 2], decisive: bool) -> Expr {
    Expr::new(BOOL, move |env| {
        let left = left.value(env)?;
        if left == Datum::Bool(decisive) {
            return Ok(left);
        }
        let right = right.value(env)?;
        Ok(if left.is_null() && right != Datum::Bool(decisive) { left } else { right })
    })
}

pub(super) fn not(operand: Expr) -> Expr {
    Expr::strict(BOOL, [operand], |[value], _| Ok((value == Datum::Bool(false)).into()))
}

/// Binds `left = ANY (all)`, or ALL if `is_any` is false.
pub(super) fn quantified(
    symbol: &str,
    left: Expr,
    all: Expr,
    is_any: bool,
    context: &Context,
) -> Result<Expr> {
    let test =
        comparison(symbol).ok_or_else(|| unsupported(format!("{symbol} with ANY or ALL")))?;
    let kind = common([left.kind, all.kind.base.single()])?.resolved();
    let (left, all) = (left.coerce(kind, context)?, all.coerce(kind.base.array(), context)?);
    Ok(Expr::new(BOOL, move |env| {
        let (left, all) = (left.value(env)?, all.value(env)?);
        let mut is_unknown = all.is_null();
        for element in all.elements() {
            if left.is_null() || element.is_null() {
                is_unknown = true;
            } else if test(left.cmp(element)) == is_any {
                return Ok(is_any.into());
            }
        }
        Ok((!is_unknown).then_some(!is_any).into())
    }))
}

pub(super) fn like(operands: [Expr; 2], escape: Option<char>, ignores_case: bool) -> Expr {
    matching(operands, move |pattern| {
        let mut regex = String::from(if ignores_case { "(?i)^" } else { "^" });
        let mut characters = pattern.chars();
        while let Some(next) = characters.next() {
            let escaped = if Some(next) == escape { characters.next() } else { None };
            match (next, escaped) {
                ('%', None) => regex.push_str(".*"),
                ('_', None) => regex.push('.'),
                _ => regex.push_str(&regex::escape(&escaped.unwrap_or(next).to_string())),
            }
        }
        regex + "$"
    })
}

/// Tests a string against a pattern, which `regex_of` turns into a regular expression.
fn matching(operands: [Expr; 2], regex_of: impl Fn(&str) -> String + 'static) -> Expr {
    Expr::strict(BOOL, operands, move |[text, pattern], context| {
        let pattern = pattern.text().unwrap_or_default();
        context.spend(pattern.len())?;
        context.matches(&regex_of(pattern), text.text().unwrap_or_default()).map(Datum::from)
    })
}
