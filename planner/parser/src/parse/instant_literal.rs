//! Parses literals of type `TIMESTAMP_LTZ`, which sqlparser lacks.

use sqlparser::ast::{Expr, TypedString, Value};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::tree::custom_type;

const SHORT: &str = "TIMESTAMP_LTZ";
const LONG: &str = "TIMESTAMP WITH LOCAL TIME ZONE";

/// Parses `TIMESTAMP WITH LOCAL TIME ZONE '…'` or `TIMESTAMP_LTZ '…'`, if one is next.
pub(super) fn parse(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    use Keyword::{LOCAL, TIME, TIMESTAMP, WITH, ZONE};
    let is_short = matches!(
        (&parser.peek_token_ref().token, &parser.peek_nth_token_ref(1).token),
        (Token::Word(word), Token::SingleQuotedString(_))
            if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(SHORT)
    );
    if is_short {
        parser.advance_token();
    } else if !parser.parse_keywords(&[TIMESTAMP, WITH, LOCAL, TIME, ZONE]) {
        return None;
    }
    let token = parser.next_token();
    let Token::SingleQuotedString(text) = token.token else {
        return Some(parser.expected("a string", token));
    };
    let data_type = custom_type(if is_short { SHORT } else { LONG }.to_owned());
    let value = Value::SingleQuotedString(text).with_span(token.span);
    Some(Ok(Expr::TypedString(TypedString { data_type, value, uses_odbc_syntax: false })))
}

/// Returns whether a literal is of type `TIMESTAMP_LTZ`.
pub fn is_instant_literal(literal: &TypedString) -> bool {
    [SHORT, LONG].contains(&literal.data_type.to_string().as_str())
}
