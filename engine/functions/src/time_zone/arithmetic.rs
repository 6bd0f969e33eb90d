//! Calendar arithmetic on instants.

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::compute::{cast, try_binary};
use arrow::datatypes::{IntervalMonthDayNano, IntervalMonthDayNanoType};
use arrow::error::ArrowError;
use rainstorm_core::time::calendar::months_later;
use rainstorm_core::time::{Zone, nanos_of_unit, without_instants};

use super::{numbers, out_of_range};
use crate::internal::floor_cast::floor_cast;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// Adds intervals to instants, as PostgreSQL does: months and days in the zone's calendar, and the
/// rest as elapsed time.
pub(super) fn add(
    instants: &ArrayRef,
    intervals: &ArrayRef,
    zone: Zone,
) -> Result<ArrayRef, ArrowError> {
    let intervals = intervals
        .as_primitive_opt::<IntervalMonthDayNanoType>()
        .ok_or_else(|| ArrowError::ComputeError("expected an interval".to_owned()))?;
    let nanos = nanos_of_unit(instants.data_type());
    let per_second = NANOS_PER_SECOND / nanos;
    let per_day = 86_400 * per_second;
    let sum = |mut time: i64, by: IntervalMonthDayNano| {
        if by.months != 0 || by.days != 0 {
            let local = months_later(zone.to_local(time, per_second)?, per_day, by.months.into());
            let local = local + i128::from(by.days) * i128::from(per_day);
            time = zone.to_instant(local.try_into().ok()?, per_second)?;
        }
        time.checked_add(by.nanoseconds.div_euclid(nanos))
    };
    let sums: Int64Array = try_binary(&numbers(instants)?, intervals, |time, by| {
        sum(time, by).ok_or_else(out_of_range)
    })?;
    cast(&sums, instants.data_type())
}

/// Converts rounded local times to instants. A repeated local time takes the offset of the instant in
/// `near`, so that rounding within a repeated hour stays in the same pass through it.
pub(super) fn instants_near(
    local: &ArrayRef,
    near: &ArrayRef,
    zone: Zone,
) -> Result<ArrayRef, ArrowError> {
    let per_second = NANOS_PER_SECOND / nanos_of_unit(near.data_type());
    let local = numbers(&floor_cast(local, &without_instants(near.data_type()))?)?;
    let instant = |local: i64, near: i64| {
        let offset = zone.offset_at(near.div_euclid(per_second));
        let alike = local.checked_sub(i64::from(offset) * per_second)?;
        if alike >= near || zone.offset_at(alike.div_euclid(per_second)) == offset {
            return Some(alike);
        }
        // A skipped time moves forward, but rounding down must not.
        zone.to_instant(local, per_second).map(|time| if time > near { alike } else { time })
    };
    let instants: Int64Array = try_binary(&local, &numbers(near)?, |local, near| {
        instant(local, near).ok_or_else(out_of_range)
    })?;
    cast(&instants, near.data_type())
}
