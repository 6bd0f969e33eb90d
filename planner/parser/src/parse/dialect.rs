//! The sqlparser dialect for Flink SQL.

use std::any::TypeId;

use arrow::datatypes::DataType as ArrowType;
use rainstorm_core::sql_type::{MICROTIME, SqlType};
use sqlparser::ast::{CastKind, DataType, Expr};
use sqlparser::dialect::{Dialect, GenericDialect};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::tree::{call, custom_type};
use super::{comparison, failures, interval, json, operators, table_argument, types};

/// The dialect of queries and expressions. Other statements have their own parsers in
/// [`crate::parse`].
///
/// sqlparser enables some syntax by the type of the dialect, so this one reports the type id of the
/// generic dialect.
#[derive(Debug)]
pub struct RainstormDialect;

impl Dialect for RainstormDialect {
    fn dialect(&self) -> TypeId {
        TypeId::of::<GenericDialect>()
    }

    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        ch == '`' || ch == '"'
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        ch.is_alphabetic() || ch == '_'
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        ch.is_alphanumeric() || ch == '_' || ch == '$'
    }

    fn parse_prefix(&self, parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
        if let Some(literal) = super::instant_literal::parse(parser) {
            return Some(literal);
        }
        if let Some(call) = super::strings::parse(parser, self) {
            return Some(call);
        }
        if let Some(call) = json::parse_prefix(parser) {
            return Some(call);
        }
        let [first, second] = parser.peek_tokens();
        let Token::Word(word) = first else { return None };
        match (word.keyword, second) {
            (Keyword::TABLE, Token::Word(_) | Token::SingleQuotedString(_)) => {
                Some(table_argument::parse_table(parser))
            }
            (Keyword::CAST, Token::LParen) => Some(parse_cast(parser, CastKind::Cast)),
            (Keyword::INTERVAL, Token::SingleQuotedString(_)) => Some(interval::parse(parser)),
            (Keyword::MAP, Token::LBracket) if !is_element(parser) => Some(parse_map(parser)),
            (Keyword::ARRAY, Token::LBracket) => {
                parser.next_token();
                parser.next_token();
                Some(parser.parse_array_expr(true))
            }
            (Keyword::TRY_CAST, Token::LParen) => Some(parse_cast(parser, CastKind::TryCast)),
            // After an error, sqlparser would take CASE for a column and parse its arms again.
            (Keyword::CASE, Token::Word(next)) if next.keyword == Keyword::WHEN => {
                parser.next_token();
                Some(parser.parse_case_expr())
            }
            (Keyword::CASE, _) if comparison::has_value_list(parser) => {
                Some(comparison::parse_case(parser))
            }
            (_, Token::LParen)
                if word.value.eq_ignore_ascii_case("ceiling") && has_unit(parser) =>
            {
                parser.next_token();
                Some(parser.parse_ceil_floor_expr(true))
            }
            (Keyword::NoKeyword, _) => None,
            _ => failures::parse_operand(parser),
        }
    }

    fn get_next_precedence(&self, parser: &Parser) -> Option<Result<u8, ParserError>> {
        let partition = table_argument::partitions_subquery(parser).then_some(u8::MAX);
        partition
            .or_else(|| json::precedence(parser))
            .or_else(|| operators::precedence(parser))
            .map(Ok)
    }

    /// sqlparser would parse everything after `IS DISTINCT FROM` as its operand, even AND and OR.
    fn parse_infix(
        &self,
        parser: &mut Parser,
        expr: &Expr,
        precedence: u8,
    ) -> Option<Result<Expr, ParserError>> {
        if table_argument::partitions_subquery(parser) {
            return Some(table_argument::parse_partitioned_subquery(parser, expr));
        }
        if parser.parse_keywords(&[Keyword::IS, Keyword::DISTINCT, Keyword::FROM]) {
            let other = parser.parse_subexpr(precedence);
            return Some(
                other.map(|other| Expr::IsDistinctFrom(Box::new(expr.clone()), Box::new(other))),
            );
        }
        if parser.parse_keywords(&[Keyword::IS, Keyword::NOT, Keyword::DISTINCT, Keyword::FROM]) {
            let other = parser.parse_subexpr(precedence);
            return Some(
                other.map(|other| Expr::IsNotDistinctFrom(Box::new(expr.clone()), Box::new(other))),
            );
        }
        comparison::parse_between(parser, expr)
            .or_else(|| json::parse_infix(parser, expr))
            .or_else(|| operators::parse_infix(parser, expr, precedence))
    }

    fn allow_extract_single_quotes(&self) -> bool {
        true
    }

    fn supports_array_typedef_with_brackets(&self) -> bool {
        true
    }

    fn supports_bitwise_shift_operators(&self) -> bool {
        true
    }

    fn supports_select_expr_star(&self) -> bool {
        true
    }

    fn supports_comma_separated_trim(&self) -> bool {
        true
    }

    fn supports_filter_during_aggregation(&self) -> bool {
        true
    }

    fn supports_group_by_expr(&self) -> bool {
        true
    }

    fn supports_window_clause_named_window_reference(&self) -> bool {
        true
    }

    fn supports_window_function_null_treatment_arg(&self) -> bool {
        true
    }

    fn supports_match_recognize(&self) -> bool {
        true
    }

    fn supports_table_versioning(&self) -> bool {
        true
    }

    fn supports_parens_around_table_factor(&self) -> bool {
        true
    }

    fn supports_select_wildcard_except(&self) -> bool {
        true
    }

    fn supports_select_wildcard_exclude(&self) -> bool {
        true
    }

    fn supports_unicode_string_literal(&self) -> bool {
        true
    }

    fn supports_struct_literal(&self) -> bool {
        true
    }

    fn supports_try_convert(&self) -> bool {
        false
    }
}

/// Parses a cast to a Flink type, some of which sqlparser lacks. The type is kept as a string,
/// which [`types::FlinkTypePlanner`] parses again.
fn parse_cast(parser: &mut Parser, kind: CastKind) -> Result<Expr, ParserError> {
    parser.next_token();
    parser.expect_token(&Token::LParen)?;
    let expr = Box::new(parser.parse_expr()?);
    parser.expect_keyword_is(Keyword::AS)?;
    if parser.peek_nth_token_ref(1).token == Token::RParen
        && parser.parse_keyword(Keyword::INTERVAL)
    {
        parser.advance_token();
        let data_type = DataType::Interval { fields: None, precision: None };
        return Ok(Expr::Cast { kind, expr, data_type, array: false, format: None });
    }
    if matches!(&parser.peek_token_ref().token, Token::Word(word) if word.quote_style.is_some() && !types::is_own_type(&word.value))
    {
        let data_type = parser.parse_data_type()?;
        parser.expect_token(&Token::RParen)?;
        return Ok(Expr::Cast { kind, expr, data_type, array: false, format: None });
    }
    let precision = parser.peek_nth_token(2).token;
    let has_precision = parser.peek_nth_token(1).token == Token::LParen;
    let (stored, sql_type) = types::parse_declared(parser)?;
    let data_type = custom_type(match (&stored, precision) {
        _ if stored == MICROTIME || sql_type == SqlType::Bpchar(None) => {
            sql_type.exact_sql(&stored)
        }
        // The Flink dialect applies the precision of TIME, though only in casts.
        (ArrowType::Time32(_), Token::Number(digits, _)) if has_precision && digits != "0" => {
            format!("TIME({digits})")
        }
        _ => sql_type.sql(&stored),
    });
    // Whether a cast can be NULL depends on its operand alone.
    types::parse_nullable(parser);
    parser.expect_token(&Token::RParen)?;
    Ok(Expr::Cast { kind, expr, data_type, array: false, format: None })
}

/// Returns whether the call at the parser's position has the form `name(time TO unit)`.
fn has_unit(parser: &Parser) -> bool {
    let mut depth = 0;
    for index in parser.index().. {
        match &parser.token_at(index).token {
            Token::LParen => depth += 1,
            Token::RParen if depth > 1 => depth -= 1,
            Token::RParen | Token::EOF => break,
            Token::Word(word) if depth == 1 && word.keyword == Keyword::TO => return true,
            _ => {}
        }
    }
    false
}

/// Returns whether `map[…]` is a subscript of a column, which has a single item in its brackets.
fn is_element(parser: &mut Parser) -> bool {
    let mut found = false;
    // A failure does not advance the parser.
    let _ = parser.maybe_parse(|parser| {
        parser.next_token();
        parser.expect_token(&Token::LBracket)?;
        parser.parse_expr()?;
        found = parser.peek_token_ref().token == Token::RBracket;
        Err::<(), _>(ParserError::ParserError(String::new()))
    });
    found
}

/// Parses `MAP[key, value, …]`.
fn parse_map(parser: &mut Parser) -> Result<Expr, ParserError> {
    let name = parser.parse_identifier()?;
    parser.expect_token(&Token::LBracket)?;
    let entries = parser.parse_comma_separated(Parser::parse_expr)?;
    let end = parser.expect_token(&Token::RBracket)?;
    if entries.len() % 2 == 1 {
        return parser.expected("a value for each key", end);
    }
    let side = |side: usize| entries.iter().skip(side).step_by(2).cloned().collect();
    let array = |side| call("make_array", side, name.span);
    Ok(call("map", vec![array(side(0)), array(side(1))], name.span))
}
