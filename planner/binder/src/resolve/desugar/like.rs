//! Rewrites `LIKE … ESCAPE`, because DataFusion supports only the backslash as an escape character.

use rainstorm_functions::{LIKE_PATTERN, like_pattern};
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse::call;
use sqlparser::ast::{Expr, Spanned, Value};

/// Converts the pattern of a LIKE with ESCAPE to use backslashes. A literal that then has one keeps
/// `ESCAPE '\'`, so that it means the same in both dialects.
///
/// # Errors
/// `Type` if ESCAPE is not one character, or a literal pattern ends with it.
pub(in crate::resolve) fn rewrite_escape(expr: &mut Expr) -> Result<(), SqlError> {
    let (Expr::Like { pattern, escape_char, .. } | Expr::ILike { pattern, escape_char, .. }) = expr
    else {
        return Ok(());
    };
    let Some(escape) = escape_char.take() else { return Ok(()) };
    let wrong = |found: String| {
        let message = format!("ESCAPE takes a string of one character, not {found}");
        SqlError::at(SqlErrorCode::Type, escape.span, message)
    };
    let Value::SingleQuotedString(text) = &escape.value else {
        return Err(wrong(escape.value.to_string()));
    };
    let mut characters = text.chars();
    let (character, None) = (characters.next(), characters.next()) else {
        return Err(wrong(format!("'{text}'")));
    };
    let span = pattern.span();
    let Some(written) = written(pattern) else {
        let inner = std::mem::replace(pattern.as_mut(), Expr::value(Value::Null));
        **pattern = call(LIKE_PATTERN, vec![inner, Expr::Value(escape)], span);
        return Ok(());
    };
    let mut escaped = String::new();
    if !like_pattern(written, character, &mut escaped) {
        let message = format!("the pattern '{written}' ends with its escape character");
        return Err(SqlError::at(SqlErrorCode::Type, span, message));
    }
    let backslash = Value::SingleQuotedString("\\".to_owned()).with_span(escape.span);
    *escape_char = escaped.contains('\\').then_some(backslash);
    *written = escaped;
    Ok(())
}

/// Returns the pattern if it is a literal.
fn written(pattern: &mut Expr) -> Option<&mut String> {
    match pattern {
        Expr::Nested(inner) => written(inner),
        Expr::Value(value) => match &mut value.value {
            Value::SingleQuotedString(text) => Some(text),
            _ => None,
        },
        _ => None,
    }
}
