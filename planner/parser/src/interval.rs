//! Conversion of intervals and durations to milliseconds.

use datafusion::common::ScalarValue;

/// Returns the length of an interval, if it is a fixed and exact number of milliseconds.
pub fn interval_ms(value: &ScalarValue) -> Option<i64> {
    floor_ms(value).filter(|(_, is_whole)| *is_whole).map(|(ms, _)| ms)
}

/// Returns the length of a fixed-length interval in milliseconds, rounded down, and whether it is
/// exact.
pub fn floor_ms(value: &ScalarValue) -> Option<(i64, bool)> {
    let floor = |number: i64, of_ms: i64| (number.div_euclid(of_ms), number % of_ms == 0);
    match value {
        ScalarValue::IntervalMonthDayNano(Some(interval)) => {
            let (ms, is_whole) = floor(interval.nanoseconds, 1_000_000);
            let days_ms = i64::from(interval.days) * 86_400_000;
            (interval.months == 0).then_some((days_ms + ms, is_whole))
        }
        ScalarValue::IntervalDayTime(Some(interval)) => {
            let days_ms = i64::from(interval.days) * 86_400_000;
            Some((days_ms + i64::from(interval.milliseconds), true))
        }
        ScalarValue::DurationSecond(Some(seconds)) => Some((seconds * 1000, true)),
        ScalarValue::DurationMillisecond(Some(ms)) => Some((*ms, true)),
        ScalarValue::DurationMicrosecond(Some(us)) => Some(floor(*us, 1000)),
        ScalarValue::DurationNanosecond(Some(ns)) => Some(floor(*ns, 1_000_000)),
        _ => None,
    }
}
