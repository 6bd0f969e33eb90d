//! The forms of TRIM and POSITION that sqlparser lacks.

use sqlparser::ast::{Expr, Value};
use sqlparser::dialect::{Dialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::tree::call;

/// Parses `TRIM([side] FROM s)` or `POSITION(part IN s FROM start)`, if one of them is next.
pub(super) fn parse(
    parser: &mut Parser,
    dialect: &dyn Dialect,
) -> Option<Result<Expr, ParserError>> {
    if parser.peek_nth_token_ref(1).token != Token::LParen {
        return None;
    }
    match keyword(parser, 0) {
        Keyword::TRIM => {
            let has_side =
                matches!(keyword(parser, 2), Keyword::BOTH | Keyword::LEADING | Keyword::TRAILING);
            let lacks_characters = keyword(parser, 2 + usize::from(has_side)) == Keyword::FROM;
            lacks_characters.then(|| parse_trim(parser, has_side))
        }
        Keyword::POSITION => has_start(parser).then(|| parse_position(parser, dialect)),
        _ => None,
    }
}

fn keyword(parser: &Parser, ahead: usize) -> Keyword {
    keyword_of(&parser.peek_nth_token_ref(ahead).token)
}

fn keyword_of(token: &Token) -> Keyword {
    if let Token::Word(word) = token { word.keyword } else { Keyword::NoKeyword }
}

/// Parses a TRIM that has FROM but no characters. It is kept as the TRIM of a space, because
/// sqlparser would print it without FROM.
fn parse_trim(parser: &mut Parser, has_side: bool) -> Result<Expr, ParserError> {
    parser.next_token();
    parser.expect_token(&Token::LParen)?;
    let trim_where = has_side.then(|| parser.parse_trim_where()).transpose()?;
    parser.expect_keyword_is(Keyword::FROM)?;
    let expr = Box::new(parser.parse_expr()?);
    parser.expect_token(&Token::RParen)?;
    let trim_what = Some(Box::new(Expr::value(Value::SingleQuotedString(" ".to_owned()))));
    Ok(Expr::Trim { expr, trim_where, trim_what, trim_characters: None })
}

/// Returns whether the parentheses of the next call directly contain FROM, other than in
/// IS DISTINCT FROM.
fn has_start(parser: &Parser) -> bool {
    let (mut depth, mut previous) = (0_usize, Keyword::NoKeyword);
    for index in parser.index().. {
        let token = &parser.token_at(index).token;
        match token {
            Token::Whitespace(_) => continue,
            Token::LParen => depth += 1,
            Token::RParen if depth > 1 => depth -= 1,
            Token::RParen | Token::EOF => break,
            _ if depth == 1 && keyword_of(token) == Keyword::FROM => {
                return previous != Keyword::DISTINCT;
            }
            _ => {}
        }
        previous = keyword_of(token);
    }
    false
}

/// Parses `POSITION(part IN s FROM start)` as the call `POSITION(part, s, start)`.
fn parse_position(parser: &mut Parser, dialect: &dyn Dialect) -> Result<Expr, ParserError> {
    let name = parser.parse_identifier()?;
    parser.expect_token(&Token::LParen)?;
    let part = parser.parse_subexpr(dialect.prec_value(Precedence::Between))?;
    parser.expect_keyword_is(Keyword::IN)?;
    let text = parser.parse_expr()?;
    parser.expect_keyword_is(Keyword::FROM)?;
    let start = parser.parse_expr()?;
    parser.expect_token(&Token::RParen)?;
    Ok(call(&name.value, vec![part, text, start], name.span))
}
