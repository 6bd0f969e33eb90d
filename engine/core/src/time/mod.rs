//! Watermarks, time units, time zones, and the clock types of `rainstorm-base`.

#[doc(hidden)]
pub mod calendar;
mod instant;
mod local_watermark;
#[doc(hidden)]
pub mod text;
mod zone;

use arrow::datatypes::DataType;
pub use rainstorm_base::time::{
    Clock, ClockRef, Instant, QuietClock, SimulatedClock, SystemClock, TimestampMs,
};

#[doc(hidden)]
pub use self::instant::{INSTANT_ZONE, map_leaf_types};
pub use self::instant::{
    instant_type, is_instant, take_shown_zone, with_shown_zone, without_instants,
};
pub use self::zone::{UnknownZone, Zone};

/// The length of a day in milliseconds.
#[doc(hidden)]
pub const DAY_MS: i64 = 86_400_000;

/// Returns the nanoseconds per unit of a timestamp, time or duration type; 1 for other types.
#[must_use]
pub fn nanos_of_unit(data_type: &DataType) -> i64 {
    match data_type {
        DataType::Timestamp(unit, _)
        | DataType::Time32(unit)
        | DataType::Time64(unit)
        | DataType::Duration(unit) => 1_000_000_000 / text::per_second(*unit),
        _ => 1,
    }
}

/// The progress of event time: any later row with a time at or below it is late.
///
/// [`Watermark::MAX`] is delivered at the end of bounded input and lets every window fire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Watermark(pub TimestampMs);

impl Watermark {
    /// The initial watermark, before any progress.
    pub const MIN: Self = Self(i64::MIN);
    /// The input has ended.
    pub const MAX: Self = Self(i64::MAX);
}
