//! Parsing of Flink's SQL types into Arrow types.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Fields, IntervalUnit, TimeUnit};
use datafusion::logical_expr::planner::TypePlanner;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::sql_type::{Length, MICROTIME, SqlType};
use rainstorm_core::time::{instant_type, without_instants};
use sqlparser::ast::TimezoneInfo;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Token, Tokenizer};

use super::dialect::RainstormDialect;
use super::error::{REFUSED, SUGGESTION, UNKNOWN_TYPE};
use super::split::adapt_tokens;
use super::tokens::{BARE_NUMERIC, WIDE_FLOAT, is_word};
use crate::error::suggest;

/// Names of types, for suggestions.
const TYPE_NAMES: &[&str] = &[
    "ARRAY",
    "BIGINT",
    "BINARY",
    "BOOLEAN",
    "BYTES",
    "CHAR",
    "DATE",
    "DECIMAL",
    "DOUBLE",
    "FLOAT",
    "INT",
    "INTEGER",
    "MAP",
    "NUMERIC",
    "ROW",
    "SMALLINT",
    "STRING",
    "TIME",
    "TIMESTAMP",
    "TIMESTAMP_LTZ",
    "TINYINT",
    "VARBINARY",
    "VARCHAR",
];

/// The type of an INTERVAL column. No other type can contain it.
pub const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// Flink types that are not supported for columns.
const UNSUPPORTED_TYPES: &[&str] =
    &["BITMAP", "DESCRIPTOR", "INTERVAL", "MULTISET", "NULL", "RAW", "STRUCTURED", "VARIANT"];

/// Makes DataFusion map Flink's types to the same Arrow types that table columns have.
#[derive(Debug)]
pub struct FlinkTypePlanner(pub SemanticsVersion);

impl TypePlanner for FlinkTypePlanner {
    fn plan_type_field(
        &self,
        sql_type: &sqlparser::ast::DataType,
    ) -> datafusion::error::Result<Option<FieldRef>> {
        let is_instant =
            matches!(sql_type, sqlparser::ast::DataType::Timestamp(_, TimezoneInfo::Tz));
        let data_type = type_from_text(&sql_type.to_string()).filter(|_| !is_instant);
        let data_type = if self.0 < SemanticsVersion::V2 {
            data_type.map(|data_type| without_instants(&data_type))
        } else {
            data_type.or_else(|| timestamptz(sql_type))
        };
        Ok(data_type.map(|data_type| Arc::new(Field::new("", nullable(&data_type), true))))
    }
}

/// Returns the type of PostgreSQL's `TIMESTAMPTZ`, with the precision that DataFusion gives it.
fn timestamptz(sql_type: &sqlparser::ast::DataType) -> Option<DataType> {
    let sqlparser::ast::DataType::Timestamp(digits, TimezoneInfo::Tz) = sql_type else {
        return None;
    };
    type_from_text(&format!("TIMESTAMP_LTZ({})", digits.unwrap_or(9)))
}

/// Makes all nested fields of a type nullable, so that any value can be cast to it.
fn nullable(data_type: &DataType) -> DataType {
    let inside = |field: &FieldRef, is_nullable: bool| {
        let data_type = nullable(field.data_type());
        Arc::new(Field::new(field.name(), data_type, is_nullable))
    };
    match data_type {
        DataType::Struct(fields) => {
            DataType::Struct(fields.iter().map(|field| inside(field, true)).collect())
        }
        DataType::List(item) => DataType::List(inside(item, true)),
        DataType::Map(entries, sorted) => {
            let DataType::Struct(pair) = entries.data_type() else { return data_type.clone() };
            let pair = Fields::from(vec![inside(&pair[0], false), inside(&pair[1], true)]);
            let entries = Field::new(entries.name(), DataType::Struct(pair), false);
            DataType::Map(Arc::new(entries), *sorted)
        }
        other => other.clone(),
    }
}

/// Parses a type from a string. Returns `None` if it is not one of Flink's types.
pub fn type_from_text(text: &str) -> Option<DataType> {
    parse_text(text, parse_type)
}

/// Like [`type_from_text`], but also returns the SQL type, with its modifiers.
pub fn sql_type_from_text(text: &str) -> Option<(DataType, SqlType)> {
    parse_text(text, parse_declared)
}

fn parse_text<T>(text: &str, parse: fn(&mut Parser) -> Result<T, ParserError>) -> Option<T> {
    let tokens = Tokenizer::new(&RainstormDialect, text).tokenize_with_location().ok()?;
    let tokens = adapt_tokens(tokens);
    let mut parser = Parser::new(&RainstormDialect).with_tokens_with_locations(tokens);
    let parsed = parse(&mut parser).ok()?;
    (parser.peek_token_ref().token == Token::EOF).then_some(parsed)
}

/// Returns whether a word begins a type of Flink or a built-in one of PostgreSQL, supported or not.
pub(super) fn is_type_name(word: &str) -> bool {
    is_own_type(word) || crate::pg_schema::types::Type::parse(word).is_some()
}

/// Returns whether a word begins a type that [`parse_type`] knows or refuses.
pub(super) fn is_own_type(word: &str) -> bool {
    let is = |name: &&str| name.eq_ignore_ascii_case(word);
    TYPE_NAMES.iter().chain(UNSUPPORTED_TYPES).chain(&["STRUCT"]).any(is)
        || type_from_text(word).is_some()
}

/// Like [`parse_declared`], but also accepts INTERVAL without units or a precision.
pub(super) fn parse_column_type(parser: &mut Parser) -> Result<(DataType, SqlType), ParserError> {
    let next = parser.peek_nth_token_ref(1);
    let words = ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND", "ARRAY", "MULTISET"];
    let continues = matches!(next.token, Token::LParen | Token::LBracket)
        || words.iter().any(|word| is_word(next, word));
    if !continues && parser.parse_keyword(Keyword::INTERVAL) {
        return Ok((INTERVAL, SqlType::Interval));
    }
    parse_declared(parser)
}

/// Parses a type, and returns its Arrow type and its SQL type. The elements of an array keep their
/// length or precision only if it is written as `t[]`.
pub fn parse_declared(parser: &mut Parser) -> Result<(DataType, SqlType), ParserError> {
    let start = parser.index();
    let data_type = parse_type(parser)?;
    let tokens: Vec<_> = (start..parser.index()).map(|index| parser.token_at(index)).collect();
    let has = |word: &str| tokens.iter().any(|token| is_word(token, word));
    let size = tokens.iter().find_map(|token| match &token.token {
        Token::Number(digits, _) => digits.parse::<u64>().ok(),
        _ => None,
    });
    let leaf = match &data_type {
        DataType::List(item) => item.data_type(),
        other => other,
    };
    let is_varying = has("VARYING") || has("VARCHAR") || has("VARBINARY");
    let length = size.map(if is_varying { Length::Max } else { Length::Fixed });
    let element = match leaf {
        DataType::Utf8View if has("UUID") => SqlType::Uuid,
        DataType::Utf8View if has("JSON") => SqlType::Json,
        DataType::Utf8View if has("JSONB") => SqlType::Jsonb,
        _ if leaf.is_nested() || has("ARRAY") => SqlType::of_arrow(leaf),
        DataType::Utf8View if has("BPCHAR") => SqlType::Bpchar(size),
        DataType::Utf8View if length.is_some() || has("VARYING") => {
            SqlType::Varchar(length.unwrap_or(Length::Any))
        }
        DataType::Binary if !has("BYTES") => SqlType::Bytes(length.unwrap_or(Length::Any)),
        DataType::Time32(_) => SqlType::Time(None),
        _ => SqlType::with_digits(leaf, size.map(|digits| digits as u32)),
    };
    let sql_type = if *leaf == data_type { element } else { element.array() };
    Ok((data_type, sql_type))
}

/// Parses a type. `t[]` and `t [NOT NULL] ARRAY` are other spellings of `ARRAY<t [NOT NULL]>`.
pub(crate) fn parse_type(parser: &mut Parser) -> Result<DataType, ParserError> {
    let mut data_type = parse_named_type(parser)?;
    for _ in 0..=SUFFIXES_MAX {
        if parser.consume_tokens(&[Token::LBracket, Token::RBracket]) {
            data_type = DataType::new_list(data_type, true);
            continue;
        }
        let is = |index, word| is_word(parser.peek_nth_token_ref(index), word);
        let constraint = if is(0, "NOT") && is(1, "NULL") { 2 } else { usize::from(is(0, "NULL")) };
        if is(constraint, "MULTISET") {
            return refused("MULTISET", parser.peek_nth_token_ref(constraint).span.start);
        }
        if !is(constraint, "ARRAY") {
            return Ok(data_type);
        }
        let nullable = parse_nullable(parser);
        parser.advance_token();
        data_type = DataType::List(Arc::new(Field::new_list_field(data_type, nullable)));
    }
    let location = parser.get_current_token().span.start;
    refused(&format!("ARRAY with more than {SUFFIXES_MAX} dimensions"), location)
}

/// The maximum number of times that ARRAY may follow a type.
const SUFFIXES_MAX: usize = 32;

fn refused<T>(name: &str, location: Location) -> Result<T, ParserError> {
    Err(ParserError::ParserError(format!("type {name}{REFUSED}{location}")))
}

/// Parses a type without a suffix. Strings become `Utf8View`, and the precision of a timestamp
/// selects its unit.
fn parse_named_type(parser: &mut Parser) -> Result<DataType, ParserError> {
    let token = parser.next_token();
    let Token::Word(word) = &token.token else { return parser.expected("a type", token) };
    let data_type = match word.value.to_uppercase().as_str() {
        "BOOLEAN" | "BOOL" => DataType::Boolean,
        "TINYINT" => DataType::Int8,
        "SMALLINT" | "INT2" => DataType::Int16,
        "INT" | "INTEGER" | "INT4" => DataType::Int32,
        "BIGINT" | "INT8" => DataType::Int64,
        _ if word.keyword == WIDE_FLOAT => match parse_number(parser)? {
            Some(..=24) => DataType::Float32,
            _ => DataType::Float64,
        },
        "FLOAT" | "REAL" | "FLOAT4" => DataType::Float32,
        "DOUBLE" => {
            let _ = parser.parse_keyword(Keyword::PRECISION);
            DataType::Float64
        }
        "DECIMAL" | "DEC" | "NUMERIC" => parse_decimal(parser, word.keyword == BARE_NUMERIC)?,
        "STRING" | "TEXT" | "UUID" | "JSON" | "JSONB" => DataType::Utf8View,
        "BYTEA" => DataType::Binary,
        "VARCHAR" | "CHAR" | "CHARACTER" | "BPCHAR" => {
            let _ = parser.parse_keyword(Keyword::VARYING);
            parse_number(parser)?;
            DataType::Utf8View
        }
        "BYTES" | "VARBINARY" | "BINARY" => {
            let _ = parser.parse_keyword(Keyword::VARYING);
            parse_number(parser)?;
            DataType::Binary
        }
        "DATE" => DataType::Date32,
        "TIME" => {
            parse_number(parser)?;
            if parser.parse_keyword(Keyword::WITH) {
                return refused("TIME WITH TIME ZONE", token.span.start);
            }
            let _ = parser.parse_keywords(&[Keyword::WITHOUT, Keyword::TIME, Keyword::ZONE]);
            DataType::Time32(TimeUnit::Millisecond)
        }
        "MICROTIME" => parse_number(parser).map(|_| MICROTIME)?,
        "TIMESTAMP" => parse_timestamp(parser, token.span.start)?,
        "TIMESTAMP_LTZ" | "TIMESTAMPTZ" => instant_type(parse_unit(parser, token.span.start)?),
        "ROW" | "STRUCT" => DataType::Struct(parse_fields(parser)?),
        "ARRAY" => {
            parser.expect_token(&Token::Lt)?;
            let (item, nullable) = parse_nested(parser)?;
            parser.expect_token(&Token::Gt)?;
            DataType::List(Arc::new(Field::new_list_field(item, nullable)))
        }
        "MAP" => parse_map(parser)?,
        name if UNSUPPORTED_TYPES.contains(&name) => return refused(name, token.span.start),
        _ => return unknown_type(&word.value, token.span.start),
    };
    Ok(data_type)
}

fn unknown_type<T>(name: &str, location: Location) -> Result<T, ParserError> {
    let hint = suggest(name, TYPE_NAMES.iter().copied())
        .map_or_else(String::new, |known| format!("{SUGGESTION}'{known}'?"));
    Err(ParserError::ParserError(format!("{UNKNOWN_TYPE}{name}'{hint}{location}")))
}

fn parse_decimal(parser: &mut Parser, is_postgres: bool) -> Result<DataType, ParserError> {
    let location = parser.peek_token_ref().span.start;
    let (mut precision, mut scale) = if is_postgres { (38, 18) } else { (10, 0) };
    if parser.consume_token(&Token::LParen) {
        (precision, scale) = (parser.parse_literal_uint()?, 0);
        if parser.consume_token(&Token::Comma) {
            scale = parser.parse_literal_uint()?;
        }
        parser.expect_token(&Token::RParen)?;
    }
    if precision == 0 || precision > 38 || scale > precision {
        let reason = format!(
            "DECIMAL({precision}, {scale}): the precision must be between 1 and 38, and the \
             scale at most the precision"
        );
        return Err(ParserError::ParserError(format!("{reason}{location}")));
    }
    Ok(DataType::Decimal128(precision as u8, scale as i8))
}

fn parse_number(parser: &mut Parser) -> Result<Option<u64>, ParserError> {
    if !parser.consume_token(&Token::LParen) {
        return Ok(None);
    }
    let number = parser.parse_literal_uint()?;
    parser.expect_token(&Token::RParen)?;
    Ok(Some(number))
}

fn parse_timestamp(parser: &mut Parser, location: Location) -> Result<DataType, ParserError> {
    let unit = parse_unit(parser, location)?;
    if parser.parse_keyword(Keyword::WITH) {
        let _ = parser.parse_keyword(Keyword::LOCAL);
        parser.expect_keywords(&[Keyword::TIME, Keyword::ZONE])?;
        return Ok(instant_type(unit));
    }
    if parser.parse_keyword(Keyword::WITHOUT) {
        parser.expect_keywords(&[Keyword::TIME, Keyword::ZONE])?;
    }
    Ok(DataType::Timestamp(unit, None))
}

fn parse_unit(parser: &mut Parser, location: Location) -> Result<TimeUnit, ParserError> {
    match parse_number(parser)?.unwrap_or(6) {
        0..=3 => Ok(TimeUnit::Millisecond),
        4..=6 => Ok(TimeUnit::Microsecond),
        7..=9 => Ok(TimeUnit::Nanosecond),
        precision => Err(ParserError::ParserError(format!(
            "TIMESTAMP({precision}): the precision must be between 0 and 9{location}"
        ))),
    }
}

fn parse_fields(parser: &mut Parser) -> Result<Fields, ParserError> {
    if matches!(parser.peek_tokens(), [Token::Neq, _] | [Token::LParen, Token::RParen]) {
        return refused("ROW without fields", parser.peek_token_ref().span.start);
    }
    let end = if parser.consume_token(&Token::LParen) {
        Token::RParen
    } else {
        parser.expect_token(&Token::Lt)?;
        Token::Gt
    };
    let fields = parser.parse_comma_separated(|parser| {
        let name = parser.parse_identifier()?;
        let (data_type, nullable) = parse_nested(parser)?;
        let is_described = matches!(parser.peek_token_ref().token, Token::SingleQuotedString(_));
        if is_described || parser.parse_keyword(Keyword::COMMENT) {
            parser.parse_literal_string()?;
        }
        Ok(Field::new(name.value, data_type, nullable))
    })?;
    parser.expect_token(&end)?;
    Ok(fields.into())
}

fn parse_map(parser: &mut Parser) -> Result<DataType, ParserError> {
    parser.expect_token(&Token::Lt)?;
    let (key, _) = parse_nested(parser)?;
    parser.expect_token(&Token::Comma)?;
    let (value, nullable) = parse_nested(parser)?;
    parser.expect_token(&Token::Gt)?;
    let entries =
        Fields::from(vec![Field::new("key", key, false), Field::new("value", value, nullable)]);
    Ok(DataType::Map(Arc::new(Field::new("entries", DataType::Struct(entries), false)), false))
}

fn parse_nested(parser: &mut Parser) -> Result<(DataType, bool), ParserError> {
    let data_type = parse_type(parser)?;
    Ok((data_type, parse_nullable(parser)))
}

/// Parses an optional `NOT NULL` or `NULL`, and returns whether the type is nullable.
pub(crate) fn parse_nullable(parser: &mut Parser) -> bool {
    let not_null = parser.parse_keywords(&[Keyword::NOT, Keyword::NULL]);
    if !not_null {
        let _ = parser.parse_keyword(Keyword::NULL);
    }
    !not_null
}

#[cfg(test)]
mod tests {
    use rainstorm_core::wording::type_sql;

    use super::*;

    #[track_caller]
    fn check(text: &str, expected: &DataType, sql: &str) {
        let data_type = type_from_text(text).expect("a type");
        assert_eq!(data_type, *expected);
        assert_eq!(type_sql(&data_type), sql);
        assert_eq!(type_from_text(sql), Some(data_type), "does not survive its own text");
    }

    #[test]
    fn simple_types_map_to_arrow() {
        check("int", &DataType::Int32, "INT");
        check("Varchar(20)", &DataType::Utf8View, "STRING");
        check("DOUBLE PRECISION", &DataType::Float64, "DOUBLE");
        check("DECIMAL(23,3)", &DataType::Decimal128(23, 3), "DECIMAL(23, 3)");
        check("NUMERIC", &DataType::Decimal128(10, 0), "DECIMAL(10, 0)");
        check("BYTES", &DataType::Binary, "BYTES");
    }

    #[test]
    fn timestamps_have_the_unit_of_their_precision() {
        let timestamp = |unit| DataType::Timestamp(unit, None);
        check("TIMESTAMP(3)", &timestamp(TimeUnit::Millisecond), "TIMESTAMP(3)");
        check("TIMESTAMP", &timestamp(TimeUnit::Microsecond), "TIMESTAMP(6)");
        check("TIMESTAMP(9)", &timestamp(TimeUnit::Nanosecond), "TIMESTAMP(9)");
        for local in ["TIMESTAMP_LTZ(3)", "TIMESTAMP(3) WITH LOCAL TIME ZONE"] {
            check(local, &instant_type(TimeUnit::Millisecond), "TIMESTAMP_LTZ(3)");
        }
        assert_eq!(type_from_text("TIMESTAMP(10)"), None);
    }

    #[test]
    fn nested_types_close_with_shift_tokens() {
        let inner = DataType::Struct(Fields::from(vec![
            Field::new("a", DataType::Int64, true),
            Field::new("b", DataType::Utf8View, false),
        ]));
        let list = DataType::List(Arc::new(Field::new_list_field(inner, true)));
        check(
            "ARRAY<ROW<a BIGINT, `b` STRING NOT NULL>>",
            &list,
            "ARRAY<ROW<`a` BIGINT, `b` STRING NOT NULL>>",
        );
        let text = "MAP<STRING, ARRAY<ROW<x INT>>>";
        let map = type_from_text(text).expect("a type");
        assert_eq!(type_sql(&map), "MAP<STRING, ARRAY<ROW<`x` INT>>>");
    }
}
