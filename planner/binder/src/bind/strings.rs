//! Chooses the functions for string and array syntax whose meaning depends on the dialect or on the
//! form of a call.
//!
//! The steps of a staged expression pass through here twice, so every rewrite is idempotent.

use rainstorm_functions::{
    DECODE_CHARSET, ENCODE_CHARSET, FLINK_ARRAY_SLICE, FLINK_LOCATE, INSTR_FROM, LIKE_PATTERN,
    SIMILAR_TO, is_charset,
};
use rainstorm_parser::parse::call;
use rainstorm_parser::visit::change_expressions;
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectNamePart,
    Spanned, UnaryOperator, Value, ValueWithSpan, VisitMut,
};

use crate::context::QueryContext;
use crate::resolve::is_unexpanded;

/// Rewrites the expressions in a part of a statement.
pub(super) fn rewrite(node: &mut impl VisitMut, context: QueryContext<'_>) {
    let is_flink = context.semantics().is_flink();
    change_expressions(node, |expr| match expr {
        _ if is_unexpanded(context, expr) => {}
        Expr::Like { pattern, escape_char, .. } | Expr::ILike { pattern, escape_char, .. } => {
            settle_escape(pattern, escape_char, is_flink);
        }
        Expr::Function(function) => choose_form(function, is_flink),
        Expr::SimilarTo { .. } => *expr = as_call(taken(expr), is_flink),
        Expr::Substring { .. } | Expr::Overlay { .. } if is_flink => {
            *expr = as_call(taken(expr), is_flink);
        }
        _ => {}
    });
}

fn taken(expr: &mut Expr) -> Expr {
    std::mem::replace(expr, Expr::value(Value::Null))
}

fn string(text: &str) -> ValueWithSpan {
    Value::SingleQuotedString(text.to_owned()).with_empty_span()
}

/// Returns the text of a string literal.
fn literal(expr: &mut Expr) -> Option<&mut String> {
    match expr {
        Expr::Nested(inner) => literal(inner),
        Expr::Value(ValueWithSpan { value: Value::SingleQuotedString(text), .. }) => Some(text),
        _ => None,
    }
}

/// Gives a LIKE without ESCAPE the meaning of the dialect. In Flink's, a backslash is an ordinary
/// character. Resolving has converted any other pattern to backslash escapes, and has marked it
/// with `ESCAPE '\'` or a call of [`LIKE_PATTERN`].
fn settle_escape(pattern: &mut Expr, escape: &mut Option<ValueWithSpan>, is_flink: bool) {
    if !is_flink {
        escape.take_if(|escape| escape.value == string("\\").value);
        return;
    }
    let is_converted = matches!(pattern, Expr::Function(it) if it.name.to_string() == LIKE_PATTERN);
    if escape.is_some() || is_converted {
        return;
    }
    if let Some(text) = literal(pattern) {
        *escape = text.contains('\\').then(|| string("\\"));
        *text = text.replace('\\', r"\\");
    } else {
        let span = pattern.span();
        *pattern = call(LIKE_PATTERN, vec![taken(pattern), Expr::Value(string(""))], span);
    }
}

/// Converts special syntax to a call, for which the binder then finds the dialect's function.
fn as_call(expr: Expr, is_flink: bool) -> Expr {
    match expr {
        Expr::SimilarTo { negated, expr, pattern, escape_char } => {
            let escape = escape_char.unwrap_or_else(|| string(if is_flink { "" } else { "\\" }));
            let span = expr.span();
            let test = call(SIMILAR_TO, vec![*expr, *pattern, Expr::Value(escape)], span);
            if negated { Expr::UnaryOp { op: UnaryOperator::Not, expr: test.into() } } else { test }
        }
        Expr::Substring { expr, substring_from, substring_for, .. } => {
            let first = || Expr::value(Value::Number("1".to_owned(), false));
            let (span, start) = (expr.span(), substring_from.map_or_else(first, |start| *start));
            let arguments = [*expr, start].into_iter().chain(substring_for.map(|it| *it));
            call("substring", arguments.collect(), span)
        }
        Expr::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
            let span = expr.span();
            let arguments = [expr, overlay_what, overlay_from].into_iter().chain(overlay_for);
            call("overlay", arguments.map(|it| *it).collect(), span)
        }
        other => other,
    }
}

/// Renames a call that has one of Flink's forms of a function.
fn choose_form(function: &mut Function, is_flink: bool) {
    let ([ObjectNamePart::Identifier(name)], FunctionArguments::List(list)) =
        (function.name.0.as_mut_slice(), &function.args)
    else {
        return;
    };
    let chosen = match (name.value.to_lowercase().as_str(), list.args.as_slice()) {
        ("instr", [_, _, _, ..]) => INSTR_FROM,
        ("position", [_, _, _]) => FLINK_LOCATE,
        ("array_slice", [_, _]) => FLINK_ARRAY_SLICE,
        ("encode", [_, encoding]) if names_charset(encoding, is_flink) => ENCODE_CHARSET,
        ("decode", [_, encoding]) if names_charset(encoding, is_flink) => DECODE_CHARSET,
        _ => return,
    };
    *name = Ident::with_span(name.span, chosen);
}

/// Returns whether the second argument of ENCODE or DECODE is a character set. Unless it is a
/// literal that tells, the dialect decides.
fn names_charset(argument: &FunctionArg, is_flink: bool) -> bool {
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) = argument else { return false };
    let Expr::Value(ValueWithSpan { value: Value::SingleQuotedString(name), .. }) = expr else {
        return is_flink;
    };
    is_charset(name) || is_flink && !["hex", "base64", "base64pad"].contains(&name.as_str())
}
