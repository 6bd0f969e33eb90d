//! Parses literals of type `TIMESTAMP_LTZ`, which sqlparser lacks.

use sqlparser::ast::{CastKind, Expr, Value};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::tree::custom_type;

/// Parses `TIMESTAMP WITH LOCAL TIME ZONE '…'` or `TIMESTAMP_LTZ '…'` as a cast of the string. The
/// type has the precision that is written, at least milliseconds.
pub(super) fn parse(parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
    use Keyword::{LOCAL, TIME, TIMESTAMP, WITH, ZONE};
    let is_short = matches!(
        (&parser.peek_token_ref().token, &parser.peek_nth_token_ref(1).token),
        (Token::Word(word), Token::SingleQuotedString(_))
            if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("TIMESTAMP_LTZ")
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
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
    let data_type =
        custom_type(format!("TIMESTAMP_LTZ({})", digits.next_multiple_of(3).clamp(3, 9)));
    let expr = Box::new(Expr::Value(Value::SingleQuotedString(text).with_span(token.span)));
    Some(Ok(Expr::Cast { kind: CastKind::Cast, expr, data_type, array: false, format: None }))
}
