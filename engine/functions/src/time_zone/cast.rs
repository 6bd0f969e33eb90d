//! Casts in which an instant becomes local time, or local time an instant.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{DataType, Schema};
use arrow::error::ArrowError;
use rainstorm_core::batch::record_batch;
use rainstorm_core::time::text::per_second;
use rainstorm_core::time::{Zone, is_instant, map_leaf_types};

use super::{UTC_OFFSET, numbers, out_of_range};
use crate::internal::floor_cast::{floor_cast, loses_time_precision};
use crate::nested::map_leaves;

/// Replaces the instants in rows, also nested ones, with their local time in a session's zone.
///
/// In a UTC session, a zoned timestamp stays one, so that it is shown in UTC with a `Z`.
///
/// # Errors
/// If a local time is out of range.
pub fn shown_in_zone(rows: &RecordBatch, zone: Zone) -> Result<RecordBatch, ArrowError> {
    let shown = |leaf: &DataType| match leaf {
        DataType::Timestamp(unit, Some(_)) => {
            let stays_zoned = zone == Zone::UTC && !is_instant(leaf);
            DataType::Timestamp(*unit, stays_zoned.then(|| UTC_OFFSET.into()))
        }
        other => other.clone(),
    };
    let mut fields = rows.schema_ref().fields().to_vec();
    let mut columns = rows.columns().to_vec();
    for (field, column) in fields.iter_mut().zip(&mut columns) {
        let to = map_leaf_types(field.data_type(), &shown);
        if to != *field.data_type() {
            *column = cast_in_zone(column, &to, zone, false)?;
            *field = Arc::new(field.as_ref().clone().with_data_type(to));
        }
    }
    record_batch(Arc::new(Schema::new(fields)), columns, rows.num_rows())
}

/// Casts values, with local time in `zone`. If `safe`, a value that cannot be cast becomes NULL.
pub(super) fn cast_in_zone(
    values: &ArrayRef,
    to: &DataType,
    zone: Zone,
    safe: bool,
) -> Result<ArrayRef, ArrowError> {
    let cast = ZoneCast { zone, safe };
    map_leaves(values, to, &|values, to| cast.leaf(values, to))
}

struct ZoneCast {
    zone: Zone,
    safe: bool,
}

impl ZoneCast {
    fn leaf(&self, values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        match (values.data_type(), to) {
            (DataType::Timestamp(_, Some(_)), DataType::Timestamp(_, Some(_))) => {
                self.plain(values, to)
            }
            (DataType::Timestamp(unit, Some(_)), to) if !to.is_numeric() => {
                let per_second = per_second(*unit);
                let local = self.shift(values, |_, time| self.zone.to_local(time, per_second))?;
                self.plain(&cast(&local, &DataType::Timestamp(*unit, None))?, to)
            }
            (from, DataType::Timestamp(unit, Some(_))) => {
                let per_second = per_second(*unit);
                let local = self.plain(values, &DataType::Timestamp(*unit, None))?;
                let texts = from.is_string().then(|| cast(values, &DataType::Utf8View));
                let texts = texts.transpose()?;
                let texts = texts.as_ref().map(AsArray::as_string_view);
                // Parsing has converted a string with an offset to UTC.
                let instant = |row, time| match texts {
                    Some(texts) if has_offset(texts.value(row)) => Some(time),
                    _ => self.zone.to_instant(time, per_second),
                };
                cast(&self.shift(&local, instant)?, to)
            }
            _ => self.plain(values, to),
        }
    }

    /// Casts without regard to the zone.
    fn plain(&self, values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        if loses_time_precision(values.data_type(), to) {
            return floor_cast(values, to);
        }
        cast_with_options(values, to, &CastOptions { safe: self.safe, ..CastOptions::default() })
    }

    /// Maps the number of each timestamp, which `change` receives after its row.
    fn shift(
        &self,
        times: &ArrayRef,
        change: impl Fn(usize, i64) -> Option<i64>,
    ) -> Result<Int64Array, ArrowError> {
        let times = numbers(times)?;
        if self.zone == Zone::UTC {
            return Ok(times);
        }
        let shifted: Int64Array =
            times.iter().enumerate().map(|(row, time)| change(row, time?)).collect();
        if !self.safe && shifted.null_count() > times.null_count() {
            return Err(out_of_range());
        }
        Ok(shifted)
    }
}

/// Returns whether a valid timestamp string has an offset or a zone after its time of day.
fn has_offset(text: &str) -> bool {
    let mut time = text.bytes().skip("2001-01-01 ".len());
    time.any(|byte| !matches!(byte, b'0'..=b'9' | b':' | b'.'))
}
