//! SIMILAR TO, whose pattern is translated to a regular expression.

use std::rc::Rc;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray};
use arrow::datatypes::DataType;
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::condition::Condition;
use regex::Regex;

use super::java::push_literal;
use super::{TEXT, compiled};
use crate::udf::{SimpleUdf, Strings};

/// `similar_to(string, pattern, escape)` is SIMILAR TO. An empty `escape` means none.
pub const SIMILAR_TO: &str = "similar_to";

pub(super) fn function() -> Arc<ScalarUDF> {
    SimpleUdf::strict(SIMILAR_TO, &[&[TEXT, TEXT, TEXT]], |_| DataType::Boolean, similar_to).udf()
}

fn similar_to(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, patterns) = (Strings::new(args, 0)?, Strings::new(args, 1)?);
    let escapes = Strings::new(args, 2)?;
    let mut buffer = String::new();
    let mut last: Option<((&str, &str), Rc<Regex>)> = None;
    let of_row = |row| {
        let (Some(text), Some(written)) = (texts.get(row), patterns.get(row).zip(escapes.get(row)))
        else {
            return Ok(None);
        };
        let (_, regex) = match &last {
            Some(known) if known.0 == written => known,
            _ => last.insert((written, compile(written.0, written.1, &mut buffer)?)),
        };
        Ok(Some(regex.is_match(text)))
    };
    Ok(Arc::new((0..args.number_rows).map(of_row).collect::<Result<BooleanArray>>()?))
}

fn compile(pattern: &str, escape: &str, buffer: &mut String) -> Result<Rc<Regex>> {
    let mut characters = escape.chars();
    let (character, None) = (characters.next(), characters.next()) else {
        return exec_err!("ESCAPE takes a string of one character, not '{escape}'");
    };
    buffer.clear();
    let regex = translate(pattern, character, buffer).and_then(|()| compiled(buffer).ok());
    regex.ok_or_else(|| {
        Condition::InvalidPattern
            .error(format!("'{pattern}' is not a valid pattern for SIMILAR TO"))
    })
}

/// Writes a regular expression that matches whole strings. Returns `None` for an invalid pattern.
fn translate(pattern: &str, escape: Option<char>, out: &mut String) -> Option<()> {
    out.push_str("(?s)^(?:");
    let (mut rest, mut is_in_class, mut open_groups) = (pattern.chars(), false, 0_usize);
    while let Some(character) = rest.next() {
        match (character, is_in_class) {
            _ if Some(character) == escape => match rest.next()? {
                // As in PostgreSQL.
                class @ ('d' | 'D' | 's' | 'S' | 'w' | 'W') => out.extend(['\\', class]),
                literal => push_literal(literal, out),
            },
            ('%', false) => out.push_str("(?:.*)"),
            ('_', false) => out.push('.'),
            ('(', false) => {
                open_groups += 1;
                out.push_str("(?:");
            }
            (')', false) => {
                open_groups = open_groups.checked_sub(1)?;
                out.push(')');
            }
            ('[', true) if rest.as_str().starts_with(':') => {
                let (name, after) = rest.as_str()[1..].split_once(":]")?;
                out.push_str(named_class(name)?);
                rest = after.chars();
            }
            ('[', false) | (']', true) => {
                is_in_class = !is_in_class;
                out.push(character);
            }
            ('^', true) if out.ends_with('[') => out.push('^'),
            ('-', true) if !out.ends_with('-') => out.push('-'),
            ('|' | '*' | '+' | '?' | '{' | ',' | '}', false) => out.push(character),
            _ => push_literal(character, out),
        }
    }
    out.push_str(")$");
    Some(())
}

/// Returns the class for a name in `[:…:]`.
fn named_class(name: &str) -> Option<&'static str> {
    const CLASSES: &[(&str, &str)] = &[
        ("alnum", "[:alnum:]"),
        ("alpha", "[:alpha:]"),
        ("digit", "[:digit:]"),
        ("lower", "[:lower:]"),
        ("punct", "[:punct:]"),
        ("space", "[:space:]"),
        ("upper", "[:upper:]"),
        ("whitespace", "[:space:]"),
        ("xdigit", "[:xdigit:]"),
    ];
    CLASSES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, class)| *class)
}
