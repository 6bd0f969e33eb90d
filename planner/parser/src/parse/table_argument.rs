//! Parsing of the first argument of a windowing table function: `TABLE t` or a subquery, with an
//! optional PARTITION BY.

use sqlparser::ast::{Expr, Ident};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

/// The prefix that marks `t PARTITION BY key, …`. The table and its keys follow as a tuple.
pub const PARTITION: &str = "PARTITION";

/// Parses `TABLE t`.
pub(super) fn parse_table(parser: &mut Parser) -> Result<Expr, ParserError> {
    let prefix = parser.parse_identifier()?;
    let mut names = vec![parser.parse_identifier()?];
    while parser.consume_token(&Token::Period) {
        names.push(parser.parse_identifier()?);
    }
    let table = match <[Ident; 1]>::try_from(names) {
        Ok([name]) => Expr::Identifier(name),
        Err(names) => Expr::CompoundIdentifier(names),
    };
    let table = if partition_follows(parser) { parse_partition(parser, table)? } else { table };
    Ok(Expr::Prefixed { prefix, value: Box::new(table) })
}

/// Returns whether PARTITION BY follows a closing parenthesis, as it does after a subquery.
pub(super) fn partitions_subquery(parser: &Parser) -> bool {
    partition_follows(parser) && parser.get_current_token().token == Token::RParen
}

/// Parses the PARTITION BY after a subquery.
pub(super) fn parse_partitioned_subquery(
    parser: &mut Parser,
    query: &Expr,
) -> Result<Expr, ParserError> {
    match query {
        Expr::Nested(inner) => parse_partitioned_subquery(parser, inner),
        Expr::Subquery(_) => {
            let value = Box::new(parse_partition(parser, query.clone())?);
            Ok(Expr::Prefixed { prefix: Ident::new("TABLE"), value })
        }
        _ => parser.expected("a table or a subquery before PARTITION BY", parser.peek_token()),
    }
}

fn partition_follows(parser: &Parser) -> bool {
    let is = |place, keyword| matches!(&parser.peek_nth_token_ref(place).token, Token::Word(word) if word.keyword == keyword);
    is(0, Keyword::PARTITION) && is(1, Keyword::BY)
}

fn parse_partition(parser: &mut Parser, table: Expr) -> Result<Expr, ParserError> {
    parser.expect_keywords(&[Keyword::PARTITION, Keyword::BY])?;
    let is_listed = parser.consume_token(&Token::LParen);
    let mut parts = vec![table, Expr::Identifier(parser.parse_identifier()?)];
    // The next argument is DESCRIPTOR(…), has a name, or is the time column before the gap.
    while !matches!(parser.peek_nth_token(2).token, Token::LParen | Token::RArrow)
        && (is_listed || !gap_follows_next(parser))
        && parser.consume_token(&Token::Comma)
    {
        parts.push(Expr::Identifier(parser.parse_identifier()?));
    }
    if is_listed {
        parser.expect_token(&Token::RParen)?;
    }
    Ok(Expr::Prefixed { prefix: Ident::new(PARTITION), value: Box::new(Expr::Tuple(parts)) })
}

fn gap_follows_next(parser: &Parser) -> bool {
    super::tokens::is_word(parser.peek_nth_token_ref(3), "INTERVAL")
        && parser.peek_nth_token_ref(4).token != Token::Comma
}
