//! The functions that take Java's regular expressions: those that only Flink has, and the Flink
//! dialect's variants of the others.
//!
//! An invalid constant pattern is an error at planning time. As in Flink, an invalid pattern in a
//! column gives NULL.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanArray, Int32Array, ListBuilder, StringViewArray, StringViewBuilder,
};
use arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use super::TEXT;
use super::java::{JavaRegex, Patterns, compiled, valid};
use crate::overrides::size_limit::{ELEMENT_BYTES, SizeCheck};
use crate::scalar::string::output::strings;
use crate::udf::{Body, Check, Integers, Returns, SimpleUdf, Strings};
use crate::variant::Variant;

const JAVA: &str = r"takes Java's patterns, in which \d, \s and \w match only ASCII";

pub(crate) const VARIANTS: &[Variant] = &[
    Variant::in_flink(
        &["regexp_replace"],
        "flink_regexp_replace",
        r"replaces every match, and does not expand $1 or \1 in the replacement",
    ),
    Variant::in_flink(&["regexp_extract"], "flink_regexp_extract", JAVA),
    Variant::in_flink(&["regexp_count"], "flink_regexp_count", JAVA),
    Variant::in_flink(&["regexp_instr"], "flink_regexp_instr", JAVA),
];

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    use DataType::{Boolean, Int32, Int64};
    let check: Check = |pattern, _| valid(&compiled(pattern)?).map(drop);
    let function = |name, takes: &[&[DataType]], returns: Returns, body: Body| {
        SimpleUdf::strict(name, takes, returns, body).checking(1, check).udf()
    };
    let pattern: &[&[DataType]] = &[&[TEXT, TEXT]];
    let group: &[&[DataType]] = &[&[TEXT, TEXT], &[TEXT, TEXT, Int64]];
    vec![
        function("regexp", pattern, |_| Boolean, regexp),
        function("regexp_substr", pattern, |_| TEXT, extract),
        function("regexp_extract_all", group, |_| DataType::new_list(TEXT, true), extract_all),
        function("flink_regexp_extract", group, |_| TEXT, extract),
        function("flink_regexp_replace", &[&[TEXT, TEXT, TEXT]], |_| TEXT, replace),
        function("flink_regexp_count", pattern, |_| Int32, count),
        function("flink_regexp_instr", pattern, |_| Int32, instr),
    ]
}

/// Computes a value from the string and the pattern of each row, if neither is NULL or invalid.
fn each_row<'a, T, C: FromIterator<Option<T>>>(
    args: &'a ScalarFunctionArgs,
    compute: impl Fn(&'a str, &JavaRegex, usize) -> Option<T>,
) -> Result<C> {
    let (texts, patterns) = (Strings::new(args, 0)?, Patterns::new(Strings::new(args, 1)?)?);
    let of_row = |row| {
        let Some(text) = texts.get(row) else { return Ok(None) };
        Ok(patterns.get(row)?.and_then(|pattern| compute(text, (*pattern).as_ref().ok()?, row)))
    };
    (0..args.number_rows).map(of_row).collect()
}

/// REGEXP(string, pattern). An invalid pattern matches nothing.
fn regexp(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, patterns) = (Strings::new(args, 0)?, Patterns::new(Strings::new(args, 1)?)?);
    let of_row = |row| {
        let Some(text) = texts.get(row) else { return Ok(None) };
        let pattern = patterns.get(row)?;
        Ok(pattern.map(|pattern| (*pattern).as_ref().is_ok_and(|it| it.regex.is_match(text))))
    };
    Ok(Arc::new((0..args.number_rows).map(of_row).collect::<Result<BooleanArray>>()?))
}

fn extract(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let groups = Integers::or(args, 2, 0)?;
    let found: StringViewArray = each_row(args, |text, pattern, row| {
        pattern.group(text, 0, pattern.group_number(groups.get(row)?)?)
    })?;
    Ok(Arc::new(found))
}

fn count(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let counts: Int32Array =
        each_row(args, |text, pattern, _| Some(pattern.matches(text).count() as i32))?;
    Ok(Arc::new(counts))
}

fn instr(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let positions: Int32Array = each_row(args, |text, pattern, _| {
        let found = pattern.regex.find(text);
        Some(found.map_or(0, |found| text[..found.start()].chars().count() as i32 + 1))
    })?;
    Ok(Arc::new(positions))
}

/// REGEXP_EXTRACT_ALL(string, pattern [, group]): a group of every match, by default the first.
fn extract_all(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, patterns) = (Strings::new(args, 0)?, Patterns::new(Strings::new(args, 1)?)?);
    let groups = Integers::or(args, 2, 1)?;
    let mut lists = ListBuilder::new(StringViewBuilder::new());
    let mut sizes = SizeCheck::new("regexp_extract_all");
    for row in 0..args.number_rows {
        let pattern = patterns.get(row)?;
        let read = || {
            let pattern = pattern.as_deref()?.as_ref().ok()?;
            Some((texts.get(row)?, pattern, pattern.group_number(groups.get(row)?)?))
        };
        let Some((text, pattern, group)) = read() else {
            lists.append_null();
            continue;
        };
        let mut bytes = 0;
        for found in pattern.matches(text) {
            bytes += found.len() + ELEMENT_BYTES;
            sizes.check(bytes)?;
            let part = match group {
                0 => Some(found.as_str()),
                _ => pattern.group(text, found.start(), group),
            };
            lists.values().append_option(part);
        }
        sizes.add(bytes)?;
        lists.append(true);
    }
    Ok(Arc::new(lists.finish()))
}

/// Replaces every match. Flink quotes the replacement, so it cannot refer to groups.
fn replace(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, patterns) = (Strings::new(args, 0)?, Patterns::new(Strings::new(args, 1)?)?);
    let replacements = Strings::new(args, 2)?;
    let read = |row| Some((texts.get(row)?, replacements.get(row)?, row));
    strings("regexp_replace", args.number_rows, read, |(text, replacement, row), out| {
        let pattern = patterns.get(row)?;
        let Some(Ok(pattern)) = pattern.as_deref() else { return Ok(false) };
        let mut copied = 0;
        for found in pattern.matches(text) {
            out.push(&text[copied..found.start()])?;
            out.push(replacement)?;
            copied = found.end();
        }
        out.push(&text[copied..])?;
        Ok(true)
    })
}
