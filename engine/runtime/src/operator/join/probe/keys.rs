//! Compares join keys and reads event times.

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch, make_comparator};
use arrow::buffer::{NullBuffer, ScalarBuffer};
use arrow::compute::kernels::cmp;
use arrow::compute::{cast, filter_record_batch};
use arrow::datatypes::{DataType, Int64Type};
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::time::{TimestampMs, text};
use rainstorm_core::{Error, Result};

use crate::operator::Output;
use crate::operator::late_rows::without_late_rows;

/// Returns which rows have no NULL in `columns`; `None` if no row has one.
pub(crate) fn without_nulls(
    rows: &RecordBatch,
    columns: impl IntoIterator<Item = usize>,
) -> Option<NullBuffer> {
    columns.into_iter().fold(None, |nulls, column| {
        let column = rows.column(column).logical_nulls().filter(|nulls| nulls.null_count() > 0);
        NullBuffer::union(nulls.as_ref(), column.as_ref())
    })
}

/// Divides rows into those for which the mask is true and the others.
pub(crate) fn split_by_mask(
    rows: &RecordBatch,
    mask: &BooleanArray,
) -> Result<(RecordBatch, RecordBatch)> {
    let others = BooleanArray::new(!mask.values(), None);
    let select = |mask: &BooleanArray| {
        filter_record_batch(rows, mask)
            .map_err(|error| Error::compute("divide the rows of a join", error))
    };
    Ok((select(mask)?, select(&others)?))
}

/// Compares two non-null key columns row by row.
pub(crate) fn equal(left: &ArrayRef, right: &ArrayRef) -> Result<BooleanArray> {
    let failed = |error| Error::compute("compare the keys of a join", error);
    if left.data_type().is_nested() {
        let compare = make_comparator(left, right, arrow::compute::SortOptions::default());
        let compare = compare.map_err(failed)?;
        let equal = (0..left.len()).map(|row| Some(compare(row, row).is_eq()));
        return Ok(equal.collect());
    }
    let (left, right) = alike(left, right)?;
    cmp::eq(&left, &right).map_err(failed)
}

/// Casts both columns to one type, and normalises zeros and NaNs.
fn alike(left: &ArrayRef, right: &ArrayRef) -> Result<(ArrayRef, ArrayRef)> {
    let right = if left.data_type() == right.data_type() {
        right.clone()
    } else {
        cast(right, left.data_type())
            .map_err(|error| Error::compute("compare the keys of a join", error))?
    };
    Ok((normalise(left), normalise(&right)))
}

/// Compares two key columns row by row, treating NULLs as equal.
pub(crate) fn not_distinct(left: &ArrayRef, right: &ArrayRef) -> Result<BooleanArray> {
    if left.data_type().is_nested() {
        return equal(left, right);
    }
    let (left, right) = alike(left, right)?;
    cmp::not_distinct(&left, &right)
        .map_err(|error| Error::compute("compare the keys of a join", error))
}

/// Removes the rows for which `is_late(row, time)` holds. Returns the others and the number
/// removed. A NULL time is never late.
pub(crate) fn without_late(
    rows: &RecordBatch,
    time: TimeColumn,
    is_late: impl Fn(usize, i64) -> bool,
    out: &mut Output,
) -> Result<(RecordBatch, u64)> {
    let times = time.values(rows)?;
    if !times.iter().enumerate().any(|(row, time)| is_late(row, *time)) {
        return Ok((rows.clone(), 0));
    }
    let nulls = rows.column(time.column).logical_nulls();
    let is_null = |row: usize| nulls.as_ref().is_some_and(|nulls| nulls.is_null(row));
    let on_time: BooleanArray = times
        .iter()
        .enumerate()
        .map(|(row, time)| Some(is_null(row) || !is_late(row, *time)))
        .collect();
    let late = on_time.false_count() as u64;
    Ok((without_late_rows(rows, &on_time, out)?, late))
}

/// A column of event times, read in a unit that both sides share.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TimeColumn {
    column: usize,
    /// The number of shared units in one unit of the column.
    factor: i64,
}

/// The unit of time that both sides of a join share: the finer of theirs, at least milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SharedUnit {
    per_ms: i64,
}

impl SharedUnit {
    /// Converts a length or point in time.
    pub(crate) fn of_ms(self, ms: i64) -> i64 {
        ms.saturating_mul(self.per_ms)
    }

    /// Converts back, rounding up.
    pub(crate) fn to_ms(self, time: i64) -> TimestampMs {
        time.div_euclid(self.per_ms) + i64::from(time.rem_euclid(self.per_ms) > 0)
    }
}

/// Finds the unit in which the times of both sides are integers.
///
/// # Errors
/// `Invalid` if a column is not a timestamp.
pub(crate) fn time_columns(
    left: (&DataType, usize),
    right: (&DataType, usize),
) -> Result<(SharedUnit, TimeColumn, TimeColumn)> {
    let (left_per_second, right_per_second) = (per_second(left.0)?, per_second(right.0)?);
    let shared = left_per_second.max(right_per_second).max(1000);
    let column = |column, per_second| TimeColumn { column, factor: shared / per_second };
    Ok((
        SharedUnit { per_ms: shared / 1000 },
        column(left.1, left_per_second),
        column(right.1, right_per_second),
    ))
}

fn per_second(data_type: &DataType) -> Result<i64> {
    match data_type {
        DataType::Timestamp(unit, _) => Ok(text::per_second(*unit)),
        other => Err(Error::Invalid(format!("a join's time column is {other}, not a timestamp"))),
    }
}

impl TimeColumn {
    /// Returns the column's index.
    pub(crate) fn column(self) -> usize {
        self.column
    }

    /// Returns the time of each row; the value is arbitrary for NULL.
    pub(crate) fn values(self, rows: &RecordBatch) -> Result<ScalarBuffer<i64>> {
        let values = cast(rows.column(self.column), &DataType::Int64)
            .map_err(|error| Error::compute("read the times of a join", error))?;
        let values = values.as_primitive::<Int64Type>().values().clone();
        if self.factor == 1 {
            return Ok(values);
        }
        Ok(values.iter().map(|value| value.saturating_mul(self.factor)).collect())
    }
}
