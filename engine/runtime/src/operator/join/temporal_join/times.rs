//! The times of a temporal join, as integers in the same order.

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, TimeUnit};
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::graph::Nearest;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::state::table::due_keys::END_OF_INPUT;

/// Converts a column that a temporal join [can compare](rainstorm_core::graph::TemporalJoinSpec::can_compare).
pub(super) fn ordinals(times: &ArrayRef) -> Result<Int64Array> {
    let as_type = |times: &ArrayRef, data_type| {
        cast(times, &data_type).map_err(|error| Error::compute("read the times of a join", error))
    };
    Ok(match times.data_type() {
        DataType::Decimal128(..) => times.as_primitive::<Decimal128Type>().unary(|it| it as i64),
        floating if floating.is_floating() => {
            let times = normalise(&as_type(times, DataType::Float64)?);
            times.as_primitive::<Float64Type>().unary(|time| {
                let bits = time.to_bits() as i64;
                if bits < 0 { bits ^ i64::MAX } else { bits }
            })
        }
        _ => as_type(times, DataType::Int64)?.as_primitive::<Int64Type>().clone(),
    })
}

/// Says which watermark decides a row.
#[derive(Debug, Clone, Copy)]
pub(super) struct Deadlines(Option<TimeUnit>);

impl Deadlines {
    pub(super) fn new(time: &DataType, nearest: Nearest) -> Self {
        match time {
            DataType::Timestamp(unit, _) if nearest.looks_back() => Self(Some(*unit)),
            _ => Self(None),
        }
    }

    /// Returns the watermark after which no earlier row than one with this ordinal can arrive.
    #[inline]
    pub(super) fn of(self, ordinal: i64) -> TimestampMs {
        let due = match self.0 {
            None => END_OF_INPUT,
            Some(TimeUnit::Second) => ordinal.saturating_mul(1_000),
            Some(TimeUnit::Millisecond) => ordinal,
            Some(TimeUnit::Microsecond) => ordinal.div_euclid(1_000),
            Some(TimeUnit::Nanosecond) => ordinal.div_euclid(1_000_000),
        };
        due.min(END_OF_INPUT)
    }
}
