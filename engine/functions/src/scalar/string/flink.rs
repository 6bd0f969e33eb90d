//! The string functions of the Flink dialect that differ from the default ones.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array};
use arrow::compute::is_not_null;
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::functions::{string, unicode};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::output::{parts, strings};
use super::{TEXT, position, split};
use crate::derived::{Derived, invoked, null_on_null, with_nulls};
use crate::overrides::size_limit::{from_zero, string_argument};
use crate::udf::{Integers, SimpleUdf, Strings};
use crate::variant::Variant;

const EMPTY: &str = "returns the empty string for a negative length";
const NO_PADDING: &str = "returns NULL for a negative length or an empty fill string";

/// LOCATE with Flink's meaning, which `POSITION(… FROM start)` has in both dialects.
pub const FLINK_LOCATE: &str = "flink_locate";

pub(crate) const VARIANTS: &[Variant] = &[
    Variant::in_flink(&["concat"], "flink_concat", "returns NULL if any argument is NULL"),
    Variant::in_flink(&["left"], "flink_left", EMPTY),
    Variant::in_flink(&["right"], "flink_right", EMPTY),
    Variant::in_flink(&["lpad"], "flink_lpad", NO_PADDING),
    Variant::in_flink(&["rpad"], "flink_rpad", NO_PADDING),
    Variant::in_flink(
        &["substring", "substr"],
        "flink_substring",
        "reads start 0 as 1, counts a negative start from the end, and returns NULL for a \
         negative length",
    ),
    Variant::in_flink(
        &["overlay"],
        "flink_overlay",
        "returns the string unchanged if the start is outside it",
    ),
    Variant::in_flink(
        &["chr"],
        "flink_chr",
        "takes its argument modulo 256, and returns the empty string if it is negative",
    ),
    Variant::in_flink(
        &["locate"],
        FLINK_LOCATE,
        "reads a start below 1 as 1, and always finds the empty string at position 1",
    ),
    Variant::in_flink(
        &["replace"],
        "flink_replace",
        "finds the empty string around every character",
    ),
    Variant::in_flink(
        &["translate"],
        "flink_translate",
        "reads a NULL list of characters as an empty one",
    ),
    Variant::in_flink(
        &["split_index"],
        "flink_split_index",
        "reads an integer delimiter as the code of a character",
    ),
];

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    use DataType::{Int32, Int64};
    let text = |name, takes: &[&[DataType]], body| SimpleUdf::strict(name, takes, |_| TEXT, body);
    let not_negative = |original: &ScalarUDF, mut args: ScalarFunctionArgs| {
        args.args[1] = from_zero(&args.args[1])?;
        invoked(original, args)
    };
    let search: &[&[DataType]] = &[&[TEXT, TEXT], &[TEXT, TEXT, Int64]];
    let placed: &[&[DataType]] = &[&[TEXT, TEXT, Int64], &[TEXT, TEXT, Int64, Int64]];
    let fields: &[&[DataType]] = &[&[TEXT, TEXT, Int64], &[TEXT, Int64, Int64]];
    vec![
        Derived::new("flink_concat", string::concat(), null_on_null).udf(),
        Derived::new("flink_left", unicode::left(), not_negative).udf(),
        Derived::new("flink_right", unicode::right(), not_negative).udf(),
        Derived::new("flink_lpad", unicode::lpad(), pad).udf(),
        Derived::new("flink_rpad", unicode::rpad(), pad).udf(),
        Derived::new("flink_translate", unicode::translate(), translate).udf(),
        text("flink_substring", &[&[TEXT, Int64], &[TEXT, Int64, Int64]], substring).udf(),
        text("flink_overlay", placed, overlay).udf(),
        text("flink_chr", &[&[Int64]], chr).udf(),
        text("flink_replace", &[&[TEXT, TEXT, TEXT]], replace).udf(),
        text("flink_split_index", fields, split_index).udf(),
        SimpleUdf::strict(FLINK_LOCATE, search, |_| Int32, locate).udf(),
    ]
}

fn pad(original: &ScalarUDF, args: ScalarFunctionArgs) -> Result<ArrayRef> {
    let lengths = args.args[1].cast_to(&DataType::Int64, None)?;
    let fills = string_argument(&args, 2, " ")?;
    let (lengths, fills) = (Integers::of(&lengths)?, Strings::of(&fills)?);
    let is_valid = |row| lengths.get(row) >= Some(0) && fills.get(row) != Some("");
    let nulls = (0..args.number_rows).map(is_valid).collect();
    with_nulls(invoked(original, args)?, Some(nulls))
}

fn translate(original: &ScalarUDF, mut args: ScalarFunctionArgs) -> Result<ArrayRef> {
    for characters in &mut args.args[1..] {
        let empty = ScalarValue::new_default(&characters.data_type())?;
        match characters {
            ColumnarValue::Scalar(value) if value.is_null() => *value = empty,
            ColumnarValue::Scalar(_) => {}
            ColumnarValue::Array(values) => {
                *values = zip(&is_not_null(values)?, &*values, &empty.to_scalar()?)?;
            }
        }
    }
    invoked(original, args)
}

/// Splits a string after a number of characters, or at its end if it has fewer.
pub(super) fn split_after(text: &str, characters: i64) -> (&str, &str) {
    let count = usize::try_from(characters).unwrap_or(0).min(text.len());
    if text.as_bytes()[..count].is_ascii() {
        return text.split_at(count);
    }
    text.split_at(text.char_indices().nth(count).map_or(text.len(), |(offset, _)| offset))
}

fn substring(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, starts) = (Strings::new(args, 0)?, Integers::new(args, 1)?);
    let lengths = Integers::or(args, 2, i64::MAX)?;
    Ok(parts(args.number_rows, |row| {
        let (text, start) = (texts.get(row)?, starts.get(row)?);
        let length = lengths.get(row).filter(|length| *length >= 0)?;
        let skipped =
            if start < 0 { text.chars().count() as i64 + start } else { start.max(1) - 1 };
        Some(if skipped < 0 { "" } else { split_after(split_after(text, skipped).1, length).0 })
    }))
}

fn overlay(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, placed) = (Strings::new(args, 0)?, Strings::new(args, 1)?);
    let starts = Integers::new(args, 2)?;
    let lengths = (args.args.len() > 3).then(|| Integers::new(args, 3)).transpose()?;
    let read = |row| {
        let new = placed.get(row)?;
        let length = lengths.map_or_else(|| Some(new.chars().count() as i64), |it| it.get(row))?;
        Some((texts.get(row)?, new, starts.get(row)?, length))
    };
    strings("overlay", args.number_rows, read, |(text, new, start, length), out| {
        let (before, rest) = split_after(text, start.saturating_sub(1));
        if start < 1 || rest.is_empty() {
            out.text().push_str(text);
        } else {
            let after = if length < 0 { "" } else { split_after(rest, length).1 };
            out.text().extend([before, new, after]);
        }
        Ok(true)
    })
}

fn chr(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let codes = Integers::new(args, 0)?;
    let read = |row| codes.get(row);
    strings("chr", args.number_rows, read, |code, out| {
        out.text().extend((code >= 0).then_some(char::from(code as u8)));
        Ok(true)
    })
}

fn replace(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, olds, news) =
        (Strings::new(args, 0)?, Strings::new(args, 1)?, Strings::new(args, 2)?);
    let read = |row| Some((texts.get(row)?, olds.get(row)?, news.get(row)?));
    strings("replace", args.number_rows, read, |(text, old, new), out| {
        for (index, kept) in text.split(old).enumerate() {
            out.push(if index == 0 { "" } else { new })?;
            out.push(kept)?;
        }
        Ok(true)
    })
}

fn split_index(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let Ok(codes) = Integers::new(args, 1) else { return super::split_index(args) };
    let (texts, indices) = (Strings::new(args, 0)?, Integers::new(args, 2)?);
    Ok(parts(args.number_rows, |row| {
        let code = u8::try_from(codes.get(row)?).ok().filter(|code| *code > 0)?;
        let text = texts.get(row).filter(|text| !text.is_empty())?;
        let index = usize::try_from(indices.get(row)?).ok()?;
        split(text, char::from(code).encode_utf8(&mut [0; 4]), index)
    }))
}

fn locate(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (wanted, texts) = (Strings::new(args, 0)?, Strings::new(args, 1)?);
    let starts = Integers::or(args, 2, 1)?;
    let found = |row| {
        let (wanted, text, start) = (wanted.get(row)?, texts.get(row)?, starts.get(row)?);
        Some(if wanted.is_empty() { 1 } else { position(wanted, text, start.max(1)) })
    };
    Ok(Arc::new((0..args.number_rows).map(found).collect::<Int32Array>()))
}
