//! EXTRACT, FLOOR and CEIL with Flink's units and types.
//!
//! The default dialect uses these functions only for the units that DataFusion lacks. An instant is
//! read in UTC; the planner converts it first if the session has another zone.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::compute::{DatePart, cast, date_part};
use arrow::datatypes::{DataType, Int64Type, IntervalMonthDayNanoType, IntervalUnit, TimeUnit};
use arrow::error::ArrowError;
use datafusion::common::{exec_datafusion_err, exec_err};
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::condition::Condition;
use rainstorm_core::time::calendar::{civil_from_days, days_from_civil};
use rainstorm_core::time::nanos_of_unit;

use super::conversion::{MICROS, MILLIS, NANOS, TEXT, TIME, instants};
use crate::internal::floor_cast::floor_cast;
use crate::intervals_in_days;
use crate::udf::{Check, SimpleUdf, Strings};

/// The name of `flink_extract(unit, time)`.
pub const FLINK_EXTRACT: &str = "flink_extract";
/// The name of `flink_floor_time(unit, time)`.
pub const FLINK_FLOOR: &str = "flink_floor_time";
/// The name of `flink_ceil_time(unit, time)`.
pub const FLINK_CEIL: &str = "flink_ceil_time";

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const SECOND: i64 = 1_000_000_000;
const DAY: i64 = 86_400 * SECOND;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let times = [MILLIS, MICROS, NANOS, DataType::Date32, TIME].into_iter().chain(instants());
    let units = [TimeUnit::Second, TimeUnit::Millisecond, TimeUnit::Microsecond];
    let durations = units.into_iter().chain([TimeUnit::Nanosecond]).map(DataType::Duration);
    let takes: Vec<_> = times.chain([INTERVAL]).chain(durations).map(|it| [TEXT, it]).collect();
    let takes: Vec<&[DataType]> = takes.iter().map(<[DataType; 2]>::as_slice).collect();
    let is_time = |types: &&[DataType]| !is_length(&types[1]);
    let times: Vec<_> = takes.iter().copied().filter(is_time).collect();
    let check_step: Check = |unit, _| Step::named(unit).map(drop);
    let rounding = |name, body| {
        SimpleUdf::strict(name, &times, |types| types[1].clone(), body).checking(0, check_step)
    };
    let check_field: Check = |unit, fields| {
        let none = arrow::array::new_empty_array(fields[1].data_type());
        // Other types are coerced or refused later.
        if none.data_type().is_temporal() { field(unit, &none).map(drop) } else { Ok(()) }
    };
    let extract = |args: &ScalarFunctionArgs| {
        let values = field(unit_of(args)?, &args.args[1].to_array(args.number_rows)?)?;
        Ok(Arc::new(values) as ArrayRef)
    };
    vec![
        SimpleUdf::strict(FLINK_EXTRACT, &takes, |_| DataType::Int64, extract)
            .checking(0, check_field)
            .udf(),
        rounding(FLINK_FLOOR, |args| round(args, false)).udf(),
        rounding(FLINK_CEIL, |args| round(args, true)).udf(),
    ]
}

fn is_length(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Interval(_) | DataType::Duration(_))
}

fn unit_of(args: &ScalarFunctionArgs) -> Result<&str> {
    let Strings::Scalar(Some(unit)) = Strings::new(args, 0)? else {
        return exec_err!("a unit of time must be a literal");
    };
    Ok(unit)
}

/// Returns a unit in upper case and in the singular.
fn canonical(unit: &str) -> String {
    unit.to_uppercase().trim_end_matches('S').replace("MILLENIUM", "MILLENNIUM")
}

fn field(unit: &str, values: &ArrayRef) -> Result<Int64Array> {
    let unit = canonical(unit);
    let found = if is_length(values.data_type()) {
        field_of_length(&unit, values)?
    } else {
        field_of_time(&unit, values)
    };
    found.ok_or_else(|| {
        let of = rainstorm_core::wording::type_sql(values.data_type());
        exec_datafusion_err!("EXTRACT of {unit} from {of} is not supported")
    })
}

fn field_of_time(unit: &str, times: &ArrayRef) -> Option<Int64Array> {
    let part = |part| numbers(&date_part(times, part).ok()?).ok();
    let of_year = |change: fn(i64) -> i64| Some(part(DatePart::Year)?.unary(change));
    match unit {
        "MILLENNIUM" => of_year(|year| (year + 999).div_euclid(1000)),
        "CENTURY" => of_year(|year| (year + 99).div_euclid(100)),
        "DECADE" => of_year(|year| year.div_euclid(10)),
        "YEAR" => part(DatePart::Year),
        "ISOYEAR" => part(DatePart::YearISO),
        "QUARTER" => part(DatePart::Quarter),
        "MONTH" => part(DatePart::Month),
        "WEEK" => part(DatePart::Week),
        "DOY" | "DAYOFYEAR" => part(DatePart::DayOfYear),
        "DAY" => part(DatePart::Day),
        "DOW" | "DAYOFWEEK" => part(DatePart::DayOfWeekSunday1),
        "ISODOW" => part(DatePart::DayOfWeekMonday1),
        "HOUR" => part(DatePart::Hour),
        "MINUTE" => part(DatePart::Minute),
        "SECOND" => part(DatePart::Second),
        "MILLISECOND" => part(DatePart::Millisecond),
        "MICROSECOND" => part(DatePart::Microsecond),
        "NANOSECOND" => part(DatePart::Nanosecond),
        "EPOCH" => {
            let (counts, nanos) = (numbers(times).ok()?, nanos_per_count(times.data_type()));
            let seconds = |count| (i128::from(count) * i128::from(nanos)).div_euclid(SECOND.into());
            Some(counts.unary(|count| seconds(count) as i64))
        }
        _ => None,
    }
}

/// Returns a field of intervals. Hours carry over to days, and months to years.
fn field_of_length(unit: &str, lengths: &ArrayRef) -> Result<Option<Int64Array>> {
    let part: fn(i128, i128) -> i128 = match unit {
        "YEAR" => |months, _| months / 12,
        "QUARTER" => |months, _| (months % 12 - 1) / 3 + 1,
        "MONTH" => |months, _| months % 12,
        "DAY" => |_, nanos| nanos / i128::from(DAY),
        "HOUR" => |_, nanos| nanos / i128::from(3600 * SECOND) % 24,
        "MINUTE" => |_, nanos| nanos / i128::from(60 * SECOND) % 60,
        "SECOND" => |_, nanos| nanos / i128::from(SECOND) % 60,
        "MILLISECOND" => |_, nanos| nanos / 1_000_000 % 1000,
        "MICROSECOND" => |_, nanos| nanos / 1000 % 1_000_000,
        "NANOSECOND" => |_, nanos| nanos % i128::from(SECOND),
        "EPOCH" => |months, nanos| months * 30 * 86_400 + nanos / i128::from(SECOND),
        _ => return Ok(None),
    };
    let intervals = match lengths.data_type() {
        DataType::Duration(_) => intervals_in_days(lengths)?,
        _ => cast(lengths, &INTERVAL)?,
    };
    Ok(Some(intervals.as_primitive::<IntervalMonthDayNanoType>().unary(|interval| {
        let nanos = i128::from(interval.days) * i128::from(DAY) + i128::from(interval.nanoseconds);
        part(interval.months.into(), nanos) as i64
    })))
}

fn numbers(values: &ArrayRef) -> Result<Int64Array, ArrowError> {
    Ok(cast(values, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

fn nanos_per_count(data_type: &DataType) -> i64 {
    if *data_type == DataType::Date32 { DAY } else { nanos_of_unit(data_type) }
}

/// The distance between the times that a unit rounds to.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// A length, and a boundary, in nanoseconds since 1970.
    Fixed { length: i64, origin: i64 },
    /// A number of months, and a boundary, in months since the year 0.
    Months { length: i64, origin: i64 },
}

impl Step {
    fn named(unit: &str) -> Result<Self> {
        let fixed = |length| Self::Fixed { length, origin: 0 };
        let months = |length| Self::Months { length, origin: 0 };
        Ok(match canonical(unit).as_str() {
            "MILLENNIUM" => Self::Months { length: 12_000, origin: 12 },
            "CENTURY" => Self::Months { length: 1200, origin: 12 },
            "DECADE" => months(120),
            "YEAR" => months(12),
            "QUARTER" => months(3),
            "MONTH" => months(1),
            // The first Sunday of 1970.
            "WEEK" => Self::Fixed { length: 7 * DAY, origin: 3 * DAY },
            "DAY" => fixed(DAY),
            "HOUR" => fixed(3600 * SECOND),
            "MINUTE" => fixed(60 * SECOND),
            "SECOND" => fixed(SECOND),
            "MILLISECOND" => fixed(1_000_000),
            "MICROSECOND" => fixed(1000),
            "NANOSECOND" => fixed(1),
            other => return exec_err!("FLOOR and CEIL have no unit {other}"),
        })
    }

    /// Returns the boundary at or before a time, or the one after that if `next`. Times count
    /// units of `nanos` nanoseconds.
    fn boundary(self, time: i64, nanos: i64, next: bool) -> Option<i64> {
        let start = |value: i64, length: i64, origin: i64| {
            let floor = value.checked_sub(value.checked_sub(origin)?.rem_euclid(length))?;
            floor.checked_add(if next { length } else { 0 })
        };
        match self {
            Self::Fixed { length, origin } => start(time, (length / nanos).max(1), origin / nanos),
            Self::Months { length, origin } => {
                let (year, month, _) = civil_from_days(time.div_euclid(DAY / nanos));
                let months = start(year * 12 + i64::from(month) - 1, length, origin)?;
                days_from_civil(months.div_euclid(12), months.rem_euclid(12) as u32 + 1, 1)
                    .checked_mul(DAY / nanos)
            }
        }
    }
}

/// `FLOOR(time TO unit)`, or `CEIL(time TO unit)` if `up`. The result has the type of the time.
fn round(args: &ScalarFunctionArgs, up: bool) -> Result<ArrayRef> {
    let step = Step::named(unit_of(args)?)?;
    let times = args.args[1].to_array(args.number_rows)?;
    let (data_type, nanos) = (times.data_type(), nanos_per_count(times.data_type()));
    let is_time_of_day = *data_type == TIME;
    let rounded = |time: i64| {
        let floor = step.boundary(time, nanos, false)?;
        let rounded = if up && floor != time { step.boundary(time, nanos, true)? } else { floor };
        Some(if is_time_of_day { rounded.rem_euclid(DAY / nanos) } else { rounded })
    };
    let out_of_range = || Condition::TimeOutOfRange.arrow_error("the rounded time is out of range");
    let rounded: Int64Array =
        numbers(&times)?.try_unary(|time| rounded(time).ok_or_else(out_of_range))?;
    let mut rounded: ArrayRef = Arc::new(rounded);
    if data_type.primitive_width() == Some(4) {
        rounded = floor_cast(&rounded, &DataType::Int32)?;
    }
    Ok(cast(&rounded, data_type)?)
}
