//! Parses the scalar columns of CSV, with the spellings of spreadsheets if repairs are allowed.

use arrow::array::ArrayRef;
use arrow::datatypes::DataType;

use crate::field::{parse_column, parse_repaired_column};
use crate::{Kind, ValueRules};

/// Parses a column. An invalid field becomes NULL and is passed to `misfit` with its row. Returns
/// `None` for unsupported types.
pub(super) fn parse_scalars(
    data_type: &DataType,
    fields: &[Option<&str>],
    rules: ValueRules,
    misfit: &mut impl FnMut(usize, &str),
) -> Option<ArrayRef> {
    match rules.decimal_separator.filter(|_| data_type.is_numeric()) {
        Some(b',') => parse_with_commas(data_type, fields, misfit),
        Some(_) => parse_with_points(data_type, fields.iter().copied(), fields, misfit),
        None if rules.repairs => parse_repaired_column(data_type, fields.iter().copied(), misfit),
        None => parse_column(data_type, fields.iter().copied(), misfit),
    }
}

/// Replaces the fields that an inferred type would change with NULL, and passes them to `misfit`.
pub(super) fn refuse_changed(
    data_type: &DataType,
    fields: &mut [Option<&str>],
    rules: ValueRules,
    misfit: &mut impl FnMut(usize, &str),
) {
    let Some(kind) = Kind::of_column(data_type) else { return };
    let point = rules.decimal_separator.map_or('.', char::from);
    for (row, field) in fields.iter_mut().enumerate() {
        if let Some(text) = field.take_if(|text| !kind.keeps(text, point)) {
            misfit(row, text);
        }
    }
}

/// Parses numbers whose point is known to separate no thousands. `written` is for messages.
fn parse_with_points<'a>(
    data_type: &DataType,
    fields: impl Iterator<Item = Option<&'a str>>,
    written: &[Option<&str>],
    misfit: &mut impl FnMut(usize, &str),
) -> Option<ArrayRef> {
    let whole = |text: &'a str| {
        text.trim_end().strip_suffix(".000").filter(|_| may_be_thousands(text)).unwrap_or(text)
    };
    let mut misfit = |row: usize, _: &str| misfit(row, written[row].unwrap_or_default());
    parse_repaired_column(data_type, fields.map(|field| field.map(whole)), &mut misfit)
}

/// Exchanges commas and points, so that a number with a point is invalid.
fn parse_with_commas(
    data_type: &DataType,
    fields: &[Option<&str>],
    misfit: &mut impl FnMut(usize, &str),
) -> Option<ArrayRef> {
    let exchange = |character| match character {
        ',' => '.',
        '.' => ',',
        other => other,
    };
    let all: String = fields.iter().flatten().flat_map(|text| text.chars()).map(exchange).collect();
    let mut rest = all.as_str();
    let mut next = |text: &str| {
        let field;
        (field, rest) = rest.split_at(text.len());
        field
    };
    parse_with_points(data_type, fields.iter().map(|field| field.map(&mut next)), fields, misfit)
}

/// Returns whether a number such as `12.000` would be an integer with a thousands separator.
fn may_be_thousands(text: &str) -> bool {
    let whole = text.trim().trim_start_matches(['-', '+']).strip_suffix(".000");
    whole.is_some_and(|it| it.len() <= 3 && is_digits(it))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns the option or the notation that would make an invalid field of a file valid.
pub(super) fn advice(data_type: &DataType, text: &str, rules: ValueRules) -> Option<String> {
    let text = text.trim();
    let is_split_by = |separator: char| {
        let parts = text.trim_start_matches(['-', '+']).split_once(separator);
        parts.is_some_and(|(whole, fraction)| is_digits(whole) && is_digits(fraction))
    };
    let has_commas = rules.decimal_separator == Some(b',');
    let has_digits = text.bytes().any(|byte| byte.is_ascii_digit());
    let advice = match data_type {
        _ if ["NaN", "NaT", "NA", "N/A", "#N/A", "NULL", "\\N"]
            .iter()
            .any(|word| word.eq_ignore_ascii_case(text)) =>
        {
            return Some(format!("if it means NULL, set 'csv.null-literal' = '{text}'"));
        }
        DataType::Date32 if has_digits => "dates are written as 2026-03-02",
        DataType::Time32(_) if has_digits => "times are written as 10:00:00",
        DataType::Timestamp(..) if has_digits && text.as_bytes().get(4) != Some(&b'-') => {
            "timestamps are written as 2026-03-02 10:00:00"
        }
        _ if !data_type.is_numeric() => return None,
        _ if has_commas && text.contains('.') => {
            "'csv.decimal-separator' is ',', and thousands separators are not supported"
        }
        _ if !has_commas && is_split_by(',') => {
            "thousands separators are not supported; if ',' is the decimal separator, set \
             'csv.decimal-separator' = ','"
        }
        _ if data_type.is_integer()
            && rules.decimal_separator.is_none()
            && may_be_thousands(text) =>
        {
            "if '.' does not separate thousands, set 'csv.decimal-separator' = '.'"
        }
        _ => return None,
    };
    Some(advice.to_owned())
}
