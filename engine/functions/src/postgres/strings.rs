//! Strings, bytes and UUIDs.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use datafusion::common::{Result, exec_datafusion_err, exec_err};
use datafusion::logical_expr::ScalarUDF;
use datafusion::sql::sqlparser::keywords::{
    ALL_KEYWORDS, ALL_KEYWORDS_INDEX, RESERVED_FOR_COLUMN_ALIAS,
};
use rainstorm_core::condition::Condition;
use rainstorm_core::postgres::uuid::canonical_uuid;

use super::row::Takes::{Bool, Bytes, Int, Text, Texts};
use super::row::{Row, check_size, invalid_input, strict, with_nulls};
use crate::values::fitted;

/// The length of a line of Base64.
const BASE64_LINE: usize = 76;
/// The reserved words that sqlparser allows as an alias.
const RESERVED: &str = "all and any array as asc both case cast check column constraint create \
    current_date current_user default desc distinct do else false for foreign grant in join left \
    like not null on only or primary references right table then to true unique user using when \
    window";
/// The keywords that PostgreSQL 15 does not allow as every kind of name.
const KEYWORDS: &str = "\
    all analyse analyze and any array as asc asymmetric authorization between bigint binary bit \
    boolean both case cast char character check coalesce collate collation column concurrently \
    constraint create cross current_catalog current_date current_role current_schema \
    current_time current_timestamp current_user dec decimal default deferrable desc distinct do \
    else end except exists extract false fetch float for foreign freeze from full grant greatest \
    group grouping having ilike in initially inner inout int integer intersect interval into is \
    isnull join lateral leading least left like limit localtime localtimestamp national natural \
    nchar none normalize not notnull null nullif numeric offset on only or order out outer \
    overlaps overlay placing position precision primary real references returning right row \
    select session_user setof similar smallint some substring symmetric table tablesample then \
    time timestamp to trailing treat trim true union unique user using values varchar variadic \
    verbose when where window with xmlattributes xmlconcat xmlelement xmlexists xmlforest \
    xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable";

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        strict("postgres_uuid", &[Text], |row| {
            canonical_uuid(row.text(0)).map(Some).ok_or_else(|| invalid_input("uuid", row.text(0)))
        }),
        strict("postgres_bytes", &[Text], |row| match row.text(0).strip_prefix("\\x") {
            Some(digits) => {
                hex::decode(digits).map(Some).map_err(|_| invalid_input("bytea", digits))
            }
            None if row.text(0).contains('\\') => exec_err!("escapes in a bytea are not supported"),
            None => Ok(Some(row.text(0).as_bytes().to_vec())),
        }),
        strict("postgres_fit", &[Text, Int], |row| {
            let length = row.int(1).cast_unsigned();
            Ok(Some(fitted(row.text(0), length, "character varying")?.to_owned()))
        }),
        strict("postgres_enum", &[Text, Texts, Text], enum_position),
        strict("postgres_enum_sorted", &[Texts, Texts, Bool, Bool], |row| {
            Ok(Some(sorted_labels(row)))
        }),
        strict("postgres_byte_length", &[Bytes], |row| Ok(Some(row.bytes(0).len() as i64))),
        strict("postgres_valid_bytes", &[Bytes, Text], valid_bytes),
        strict("postgres_encode", &[Bytes, Text], encode),
        strict("postgres_decode", &[Text, Text], |row| {
            let text: String = row.text(0).split_whitespace().collect();
            let bytes = match row.text(1).to_ascii_lowercase().as_str() {
                "hex" => hex::decode(text).ok(),
                "base64" => BASE64_STANDARD.decode(text).ok(),
                other => return exec_err!("the encoding '{other}' is not supported"),
            };
            bytes.map(Some).ok_or_else(|| invalid_input(row.text(1), row.text(0)))
        }),
        strict("postgres_quote_ident", &[Text], |row| {
            Ok(Some(quote_ident(row.text(0), is_reserved_by_parser)))
        }),
        strict("postgres_quote_ident_v4", &[Text], |row| {
            Ok(Some(quote_ident(row.text(0), is_keyword)))
        }),
        with_nulls("postgres_quote", &[Text], 0, |row| Ok(Some(quote(row.optional_text(0))))),
        strict("postgres_quote_literal", &[Text], |row| Ok(Some(quote(Some(row.text(0)))))),
        strict("postgres_format", &[Text, Texts], |row| {
            format(row.text(0), &row.texts(1), is_reserved_by_parser).map(Some)
        }),
        strict("postgres_format_v4", &[Text, Texts], |row| {
            format(row.text(0), &row.texts(1), is_keyword).map(Some)
        }),
        strict("postgres_size", &[Int], |row| Ok(Some(pretty_size(row.int(0))))),
    ]
}

/// Returns its bytes, unless they are invalid in the encoding UTF8. DECODE would replace those.
fn valid_bytes(row: Row<'_>) -> Result<Option<Vec<u8>>> {
    let (bytes, encoding) = (row.bytes(0), row.text(1));
    let is_utf8 = ["utf8", "utf-8"].iter().any(|name| encoding.eq_ignore_ascii_case(name));
    if is_utf8 && let Err(error) = str::from_utf8(bytes) {
        let byte = bytes[error.valid_up_to()];
        let message = format!("invalid byte sequence for encoding UTF8: {byte:#04x}");
        return Err(Condition::InvalidEncoding.error(message));
    }
    Ok(Some(bytes.to_vec()))
}

fn encode(row: Row<'_>) -> Result<Option<String>> {
    match row.text(1).to_ascii_lowercase().as_str() {
        "hex" => Ok(Some(hex::encode(row.bytes(0)))),
        "base64" => {
            let line = |bytes: &[u8]| {
                let line = BASE64_STANDARD.encode(bytes);
                if bytes.len() == BASE64_LINE / 4 * 3 { line + "\n" } else { line }
            };
            Ok(Some(row.bytes(0).chunks(BASE64_LINE / 4 * 3).map(line).collect()))
        }
        other => exec_err!("the encoding '{other}' is not supported"),
    }
}

fn is_keyword(name: &str) -> bool {
    KEYWORDS.split(' ').any(|word| word == name)
}

fn is_reserved_by_parser(name: &str) -> bool {
    let keyword = ALL_KEYWORDS.binary_search(&name.to_ascii_uppercase().as_str());
    RESERVED.split(' ').any(|word| word == name)
        || keyword.is_ok_and(|at| RESERVED_FOR_COLUMN_ALIAS.contains(&ALL_KEYWORDS_INDEX[at]))
}

fn quote_ident(name: &str, is_reserved: fn(&str) -> bool) -> String {
    let is_plain = |letter: char| matches!(letter, 'a'..='z' | '0'..='9' | '_');
    if name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(is_plain)
        && !is_reserved(name)
    {
        return name.to_owned();
    }
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn quote(text: Option<&str>) -> String {
    let Some(text) = text else { return "NULL".to_owned() };
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\'', "''").replace('\\', "\\\\"))
}

/// Fills the specifiers `%[position$][-][width]{s|I|L}`.
fn format(pattern: &str, values: &[Option<&str>], is_reserved: fn(&str) -> bool) -> Result<String> {
    let invalid = || exec_datafusion_err!("FORMAT has an invalid specifier or too few arguments");
    let (mut text, mut rest, mut next) = (String::new(), pattern, 0);
    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);
        let end = after.find(|it: char| !it.is_ascii_digit() && !"$-".contains(it));
        let (options, after) = after.split_at(end.ok_or_else(invalid)?);
        let kind = after.chars().next().ok_or_else(invalid)?;
        rest = &after[kind.len_utf8()..];
        if kind == '%' {
            text.push('%');
            continue;
        }
        let (position, width) =
            options.split_once('$').map_or((None, options), |(at, width)| (Some(at), width));
        next = position.map_or(Ok(next + 1), str::parse::<usize>).map_err(|_| invalid())?;
        let value = match (kind, *values.get(next.wrapping_sub(1)).ok_or_else(invalid)?) {
            ('s', value) => value.unwrap_or_default().to_owned(),
            ('I', Some(name)) => quote_ident(name, is_reserved),
            ('L', value) => quote(value),
            _ => return Err(invalid()),
        };
        let padding = width.trim_start_matches('-').parse::<usize>().unwrap_or(0);
        check_size(text.len().saturating_add(padding))?;
        let padding = " ".repeat(padding.saturating_sub(value.chars().count()));
        text.extend(if width.starts_with('-') { [value, padding] } else { [padding, value] });
    }
    Ok(text + rest)
}

fn pretty_size(bytes: i64) -> String {
    if bytes.unsigned_abs() < 10 << 10 {
        return format!("{bytes} bytes");
    }
    // Counts half units, to round at the end.
    let (mut halves, mut units) = (bytes / 512, ["kB", "MB", "GB", "TB", "PB"].as_slice());
    while halves.unsigned_abs() >= (20 << 10) - 1 && units.len() > 1 {
        (halves, units) = (halves / 1024, &units[1..]);
    }
    format!("{} {}", i64::midpoint(halves, halves.signum()), units[0])
}

/// Sorts an array by the positions of its elements in another. Also takes whether it descends, and whether NULL is first.
fn sorted_labels(row: Row<'_>) -> Vec<Option<String>> {
    let labels = row.texts(1);
    let mut values = row.texts(0);
    values.sort_by_cached_key(|value| labels.iter().position(|label| label == value));
    if row.bool(2) {
        values.reverse();
    }
    values.sort_by_key(|value| value.is_none() != row.bool(3));
    values.into_iter().map(|value| value.map(str::to_owned)).collect()
}

/// Returns the position of a label among those of the enum type that the last argument names.
fn enum_position(row: Row<'_>) -> Result<Option<i64>> {
    let (label, name) = (row.text(0), row.text(2));
    let Some(position) = row.texts(1).into_iter().position(|known| known == Some(label)) else {
        return Err(Condition::InvalidText
            .error(format!("invalid input value for enum {name}: '{label:.100}'")));
    };
    Ok(Some(position as i64 + 1))
}
