//! Parsing of `BETWEEN SYMMETRIC` and of `CASE x WHEN a, b`.
//!
//! sqlparser has no nodes for them, so an operand gets a prefix, which name resolution expands.

use sqlparser::ast::helpers::attached_token::AttachedToken;
use sqlparser::ast::{CaseWhen, Expr, Ident};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::tokens::is_word;

/// The prefix of the lower bound of BETWEEN SYMMETRIC.
pub const SYMMETRIC: &str = "SYMMETRIC";
/// The prefix of the values of one WHEN, which follow as a tuple.
pub const WHEN_IN: &str = "IN";

/// Parses `[NOT] BETWEEN {SYMMETRIC | ASYMMETRIC} low AND high`, if that follows.
pub(super) fn parse_between(parser: &mut Parser, expr: &Expr) -> Option<Result<Expr, ParserError>> {
    let negated = is_word(parser.peek_token_ref(), "NOT");
    let token = |index| parser.peek_nth_token_ref(index + usize::from(negated));
    if !is_word(token(0), "BETWEEN") {
        return None;
    }
    let is_symmetric = is_word(token(1), SYMMETRIC);
    let is_column = is_word(token(2), "AND") || token(2).token == Token::Period;
    if !(is_symmetric || is_word(token(1), "ASYMMETRIC")) || is_column {
        return None;
    }
    for _ in 0..2 + usize::from(negated) {
        parser.advance_token();
    }
    let mut between = parser.parse_between(expr.clone(), negated);
    if let (true, Ok(Expr::Between { low, .. })) = (is_symmetric, &mut between) {
        **low = Expr::Prefixed { prefix: Ident::new(SYMMETRIC), value: low.clone() };
    }
    Some(between)
}

/// Returns whether the CASE at the next token has a WHEN with several values.
pub(super) fn has_value_list(parser: &Parser) -> bool {
    let (mut depth, mut is_in_when) = (0_usize, false);
    let mut index = parser.index();
    loop {
        let token = parser.token_at(index);
        let is_field = index > 0 && parser.token_at(index - 1).token == Token::Period;
        let is = |word| !is_field && is_word(token, word);
        match token.token {
            Token::EOF => return false,
            Token::Comma if depth == 1 => return is_in_when,
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
            _ if is("CASE") => depth += 1,
            _ if is("END") => depth = depth.saturating_sub(1),
            _ if depth == 1 && (is("WHEN") || is("THEN")) => is_in_when = is("WHEN"),
            _ => {}
        }
        if depth == 0 {
            return false;
        }
        index += 1;
    }
}

/// Parses `CASE x WHEN a, b THEN … END`.
pub(super) fn parse_case(parser: &mut Parser) -> Result<Expr, ParserError> {
    let case_token = AttachedToken(parser.next_token());
    let operand = Some(Box::new(parser.parse_expr()?));
    parser.expect_keyword_is(Keyword::WHEN)?;
    let mut conditions = Vec::new();
    loop {
        let value = Box::new(Expr::Tuple(parser.parse_comma_separated(Parser::parse_expr)?));
        parser.expect_keyword_is(Keyword::THEN)?;
        let condition = Expr::Prefixed { prefix: Ident::new(WHEN_IN), value };
        conditions.push(CaseWhen { condition, result: parser.parse_expr()? });
        if !parser.parse_keyword(Keyword::WHEN) {
            break;
        }
    }
    let otherwise = parser.parse_keyword(Keyword::ELSE).then(|| parser.parse_expr().map(Box::new));
    let else_result = otherwise.transpose()?;
    let end_token = AttachedToken(parser.expect_keyword(Keyword::END)?);
    Ok(Expr::Case { case_token, end_token, operand, conditions, else_result })
}
