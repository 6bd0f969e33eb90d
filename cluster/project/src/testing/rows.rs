//! Compares the rows of a relation with those that a test expects.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use arrow::array::{Array, ArrayRef};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, TimeUnit};
use arrow::error::ArrowError;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use rainstorm_catalog::text_sql;
use rainstorm_sql_service::Answer;

/// How many missing rows are shown, and how many extra ones.
const SHOWN_ROWS_MAX: usize = 20;

/// Says which rows are missing and which are extra, if any. The order of the rows does not matter.
pub(super) fn differences(
    expected: &Answer,
    actual: &Answer,
) -> Result<Option<String>, ArrowError> {
    let types: Vec<_> = actual.schema.fields().iter().map(|field| field.data_type()).collect();
    let mut counts = BTreeMap::<String, i64>::new();
    for (answer, weight) in [(expected, -1), (actual, 1)] {
        for batch in &answer.rows {
            let columns = batch.columns().iter().zip(&types).map(|(column, to)| texts(column, to));
            let columns = columns.collect::<Result<Vec<_>, _>>()?;
            for row in 0..batch.num_rows() {
                let values: Vec<_> = columns.iter().map(|column| column[row].as_str()).collect();
                *counts.entry(values.join(", ")).or_default() += weight;
            }
        }
    }
    let mut text = String::new();
    for (label, sign) in [("missing", -1), ("extra  ", 1)] {
        let rows: Vec<_> = counts.iter().filter(|(_, count)| count.signum() == sign).collect();
        for (row, count) in rows.iter().take(SHOWN_ROWS_MAX) {
            let times =
                if count.abs() > 1 { format!(" {} times", count.abs()) } else { String::new() };
            // Writing into a string does not fail.
            let _ = write!(text, "\n  {label} ({row}){times}");
        }
        if rows.len() > SHOWN_ROWS_MAX {
            let _ = write!(text, "\n  {label} {} more", rows.len() - SHOWN_ROWS_MAX);
        }
    }
    let names: Vec<_> = actual.schema.fields().iter().map(|field| field.name().as_str()).collect();
    Ok((!text.is_empty()).then(|| format!("\n  columns ({}){text}", names.join(", "))))
}

/// Formats values in a type. One that the type cannot hold keeps its own form, and so equals no actual value.
fn texts(values: &ArrayRef, to: &DataType) -> Result<Vec<String>, ArrowError> {
    let convert = |values: &dyn Array, to: &DataType| {
        cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() })
    };
    let own = formatted(values)?;
    let from = values.data_type();
    let mixes_truth_and_number =
        [from, to].contains(&&DataType::Boolean) && (from.is_numeric() || to.is_numeric());
    if from == to || mixes_truth_and_number {
        return Ok(own);
    }
    let exact_types = if from.is_string() { finest(to) } else { vec![from.clone()] };
    let exactly = |value: &dyn Array, exact: &DataType| {
        convert(value, exact).and_then(|it| formatted(&it)).ok()
    };
    let converted = |(row, own): (usize, String)| {
        let given = values.slice(row, 1);
        let Ok(value) = convert(&given, to) else { return Ok(own) };
        let is_exact = exact_types.iter().all(|exact| {
            let both = exactly(&given, exact).zip(exactly(&value, exact));
            both.is_none_or(|(one, other)| one == other)
        });
        Ok(if is_exact { formatted(&value)?.swap_remove(0) } else { own })
    };
    own.into_iter().enumerate().map(converted).collect()
}

/// Returns types that keep the digits which the cast of a string to this type would drop.
fn finest(data_type: &DataType) -> Vec<DataType> {
    // Nanoseconds reach only from the year 1677 to 2262.
    let timestamps = |zone: Option<_>| {
        let units = [TimeUnit::Microsecond, TimeUnit::Nanosecond];
        units.map(|unit| DataType::Timestamp(unit, zone.clone())).to_vec()
    };
    match data_type {
        DataType::Timestamp(_, zone) => timestamps(zone.clone()),
        DataType::Date32 => timestamps(None),
        DataType::Time32(_) | DataType::Time64(_) => vec![DataType::Time64(TimeUnit::Nanosecond)],
        DataType::Decimal128(..) => vec![DataType::Decimal256(76, 38)],
        other => vec![other.clone()],
    }
}

fn formatted(values: &ArrayRef) -> Result<Vec<String>, ArrowError> {
    let options = FormatOptions::new()
        .with_null("NULL")
        .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"))
        .with_timestamp_tz_format(Some("%Y-%m-%d %H:%M:%S%.f%:z"));
    let formatter = ArrayFormatter::try_new(values, &options)?;
    let data_type = values.data_type();
    let has_quotes = data_type.is_string() || data_type.is_temporal();
    let text = |row| {
        let text = formatter.value(row).try_to_string()?;
        Ok(if has_quotes && values.is_valid(row) { text_sql(&text) } else { text })
    };
    (0..values.len()).map(text).collect()
}
