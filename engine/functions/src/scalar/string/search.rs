//! STARTSWITH, ENDSWITH, ELT, and INSTR with a start position.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, Int32Array, new_null_array};
use arrow::compute::interleave;
use arrow::datatypes::DataType;
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};

use super::TEXT;
use super::flink::split_after;
use crate::udf::{Bytes, Integers, SimpleUdf, Strings};

/// The function for INSTR with three or four arguments.
pub const INSTR_FROM: &str = "instr_from";

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    use DataType::{Binary, Boolean, Int32, Int64};
    let pairs: &[&[DataType]] = &[&[TEXT, TEXT], &[Binary, Binary]];
    let searches: &[&[DataType]] = &[&[TEXT, TEXT, Int64], &[TEXT, TEXT, Int64, Int64]];
    let test = |name, body| SimpleUdf::strict(name, pairs, |_| Boolean, body).udf();
    let chosen = |types: &[DataType]| types.last().cloned().unwrap_or(TEXT);
    vec![
        test("startswith", |args| test_pairs(args, <[u8]>::starts_with)),
        test("endswith", |args| test_pairs(args, <[u8]>::ends_with)),
        SimpleUdf::strict(INSTR_FROM, searches, |_| Int32, instr).udf(),
        SimpleUdf::coercing("elt", coerce_elt, chosen, elt).udf(),
    ]
}

fn test_pairs(args: &ScalarFunctionArgs, test: fn(&[u8], &[u8]) -> bool) -> Result<ArrayRef> {
    let (values, ends) = (Bytes::new(args, 0)?, Bytes::new(args, 1)?);
    let results = (0..args.number_rows).map(|row| Some(test(values.get(row)?, ends.get(row)?)));
    Ok(Arc::new(results.collect::<BooleanArray>()))
}

/// INSTR(string, part, start [, n]): the position of the n-th occurrence, or 0. Occurrences may
/// overlap.
fn instr(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (texts, wanted) = (Strings::new(args, 0)?, Strings::new(args, 1)?);
    let (starts, numbers) = (Integers::new(args, 2)?, Integers::or(args, 3, 1)?);
    let read = |row| Some((texts.get(row)?, wanted.get(row)?, starts.get(row)?, numbers.get(row)?));
    let position = |(text, part, start, number): (&str, &str, i64, i64)| {
        if number < 1 {
            return exec_err!("the occurrence of INSTR must be positive, not {number}");
        }
        let offset = match start {
            0 => None,
            1.. => find_forward(text, part, start - 1, number),
            _ => find_backward(text, part, -(start + 1), number),
        };
        Ok(offset.map_or(0, |offset| text[..offset].chars().count() as i32 + 1))
    };
    let positions = (0..args.number_rows).map(|row| read(row).map(position).transpose());
    Ok(Arc::new(positions.collect::<Result<Int32Array>>()?))
}

/// Returns the byte offset of an occurrence that starts after the skipped characters.
fn find_forward(text: &str, part: &str, skipped: i64, number: i64) -> Option<usize> {
    if part.is_empty() {
        return Some(0);
    }
    let mut rest = split_after(text, skipped).1;
    for _ in 1..number {
        rest = split_after(&rest[rest.find(part)?..], 1).1;
    }
    Some(text.len() - rest.len() + rest.find(part)?)
}

/// Returns the byte offset of an occurrence that ends before the skipped characters at the end.
fn find_backward(text: &str, part: &str, skipped: i64, number: i64) -> Option<usize> {
    let Some(last) = part.chars().next_back() else { return Some(text.len()) };
    let mut rest = split_after(text, text.chars().count() as i64 - skipped).0;
    for _ in 1..number {
        rest = &rest[..rest.rfind(part)? + part.len() - last.len_utf8()];
    }
    rest.rfind(part)
}

fn coerce_elt(types: &[DataType]) -> Option<Vec<DataType>> {
    let (index, values) = types.split_first().filter(|(_, values)| !values.is_empty())?;
    let all = |is: fn(&DataType) -> bool| values.iter().all(|it| is(it) || it.is_null());
    let value = if all(DataType::is_string) { TEXT } else { DataType::Binary };
    let fits =
        (index.is_integer() || index.is_null()) && (value == TEXT || all(DataType::is_binary));
    fits.then(|| [vec![DataType::Int64], vec![value; values.len()]].concat())
}

/// ELT(n, value, …): the n-th value, or NULL if there is none.
fn elt(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (rows, indices) = (args.number_rows, Integers::new(args, 0)?);
    let mut columns = vec![new_null_array(args.return_type(), rows)];
    for value in &args.args[1..] {
        columns.push(value.to_array(rows)?);
    }
    let column = |row| usize::try_from(indices.get(row)?).ok().filter(|it| *it < columns.len());
    let picks: Vec<(usize, usize)> = (0..rows).map(|row| (column(row).unwrap_or(0), row)).collect();
    let columns: Vec<&dyn Array> = columns.iter().map(AsRef::as_ref).collect();
    Ok(interleave(&columns, &picks)?)
}
