//! Parses PostgreSQL's operators that sqlparser lacks, or gives another precedence.

use sqlparser::ast::{BinaryOperator, Expr};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

/// Above `*`, and below `::` and AT TIME ZONE.
const POWER: u8 = 41;
/// That of `*`, which `||` has too outside PostgreSQL's dialect.
const PRODUCT: u8 = 40;
/// Between `+` and the comparisons.
const OTHER: u8 = 25;

/// Returns the precedence of the next token, if it is such an operator.
pub(super) fn precedence(parser: &Parser) -> Option<u8> {
    match &parser.peek_token_ref().token {
        Token::CustomBinaryOperator(name) => Some(if name == "^" { POWER } else { OTHER }),
        Token::Arrow
        | Token::LongArrow
        | Token::HashArrow
        | Token::HashLongArrow
        | Token::HashMinus => Some(PRODUCT),
        Token::Placeholder(name) if name == "?" => Some(OTHER),
        Token::Sharp => Some(OTHER),
        _ => None,
    }
}

/// Parses `?`, `?|`, `?&` or `#`, and its right operand.
pub(super) fn parse_infix(
    parser: &mut Parser,
    left: &Expr,
    precedence: u8,
) -> Option<Result<Expr, ParserError>> {
    if !matches!(&parser.peek_token_ref().token, Token::Placeholder(_) | Token::Sharp) {
        return None;
    }
    let mut name = parser.next_token().to_string();
    if name == "?" && ["|", "&"].contains(&&*parser.peek_token_ref().to_string()) {
        name += &parser.next_token().to_string();
    }
    let (left, op) = (Box::new(left.clone()), BinaryOperator::Custom(name));
    Some(parser.parse_subexpr(precedence).map(|right| Expr::BinaryOp {
        left,
        op,
        right: Box::new(right),
    }))
}
