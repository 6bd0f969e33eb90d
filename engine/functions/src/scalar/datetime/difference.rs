//! TIMESTAMPDIFF.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::compute::binary;
use arrow::datatypes::{DataType, TimeUnit, TimestampMicrosecondType};
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::time::calendar::{civil_from_days, months_later};
use rainstorm_core::time::instant_type;

use super::calendar::MICROS_PER_DAY;
use super::conversion::{MICROS, MILLIS, NANOS, TEXT, TIME, timestamps};
use crate::udf::{SimpleUdf, Strings};

/// Given two times and the difference of their months, returns whether the last month is
/// incomplete.
type IsIncomplete = fn(i64, i64, i64) -> bool;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let instants = [TimeUnit::Microsecond, TimeUnit::Millisecond].map(instant_type);
    let types = [MILLIS, MICROS, NANOS].into_iter().chain(instants).chain([TIME]);
    let takes: Vec<_> = types.map(|time| [TEXT, time.clone(), time]).collect();
    let takes: Vec<&[DataType]> = takes.iter().map(<[DataType; 3]>::as_slice).collect();
    let function = |name, body| SimpleUdf::new(name, &takes, |_| DataType::Int64, body).udf();
    vec![
        function("timestampdiff", |args| timestampdiff(args, is_earlier_in_month)),
        function("flink_timestampdiff", |args| timestampdiff(args, is_before_anniversary)),
    ]
}

/// TIMESTAMPDIFF(unit, from, to): the number of complete units between two timestamps.
fn timestampdiff(args: &ScalarFunctionArgs, is_incomplete: IsIncomplete) -> Result<ArrayRef> {
    let Strings::Scalar(Some(unit)) = Strings::new(args, 0)? else {
        return exec_err!("TIMESTAMPDIFF takes a unit such as SECOND");
    };
    let upper = unit.to_uppercase();
    let (in_months, length) = match upper.trim_start_matches("SQL_TSI_").trim_end_matches('S') {
        "MICROSECOND" => (false, 1),
        "MILLISECOND" => (false, 1_000),
        "SECOND" => (false, 1_000_000),
        "MINUTE" => (false, 60_000_000),
        "HOUR" => (false, 3_600_000_000),
        "DAY" => (false, MICROS_PER_DAY),
        "WEEK" => (false, 7 * MICROS_PER_DAY),
        "MONTH" => (true, 1),
        "QUARTER" => (true, 3),
        "YEAR" => (true, 12),
        _ => return exec_err!("TIMESTAMPDIFF has no unit '{unit}'"),
    };
    let (from, to) = (timestamps(args, 1)?, timestamps(args, 2)?);
    let from = from.as_primitive::<TimestampMicrosecondType>();
    let to = to.as_primitive::<TimestampMicrosecondType>();
    let differences: Int64Array = if in_months {
        binary(from, to, |from, to| months_between(from, to, is_incomplete) / length)?
    } else {
        binary(from, to, |from, to| to.saturating_sub(from) / length)?
    };
    Ok(Arc::new(differences))
}

/// Returns the number of complete months between two timestamps.
fn months_between(from: i64, to: i64, is_incomplete: IsIncomplete) -> i64 {
    if to < from {
        return -months_between(to, from, is_incomplete);
    }
    let month = |micros: i64| {
        let (year, month, _) = civil_from_days(micros.div_euclid(MICROS_PER_DAY));
        year * 12 + i64::from(month)
    };
    let months = month(to) - month(from);
    months - i64::from(is_incomplete(from, to, months))
}

/// Compares the days of the month, so that no month is complete on the last day of a shorter one.
fn is_earlier_in_month(from: i64, to: i64, _: i64) -> bool {
    let in_month = |micros: i64| {
        (civil_from_days(micros.div_euclid(MICROS_PER_DAY)).2, micros.rem_euclid(MICROS_PER_DAY))
    };
    in_month(to) < in_month(from)
}

/// Flink's rule, by which TIMESTAMPDIFF undoes TIMESTAMPADD.
fn is_before_anniversary(from: i64, to: i64, months: i64) -> bool {
    i128::from(to) < months_later(from, MICROS_PER_DAY, months)
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::Int64Type;
    use datafusion::common::ScalarValue;
    use datafusion::logical_expr::ColumnarValue;

    use super::*;
    use crate::udf::testing::{call, text};

    fn time(millis: i64) -> ColumnarValue {
        ColumnarValue::Scalar(ScalarValue::TimestampMillisecond(Some(millis), None))
    }

    #[test]
    fn differences_are_whole_units() {
        let day = 86_400_000;
        for (unit, from, to, expected) in [
            ("SECOND", 0, 1_999, 1),
            ("minute", 0, -61_000, -1),
            ("DAY", 0, 2 * day - 1, 1),
            ("MONTH", 30 * day, 58 * day, 0),
            ("MONTH", 30 * day, 61 * day, 1),
            ("YEAR", 0, 365 * day, 1),
        ] {
            let args = vec![text(unit), time(from), time(to)];
            let array = call(&functions(), "timestampdiff", args, 1).unwrap();
            assert_eq!(array.as_primitive::<Int64Type>().value(0), expected, "{unit} {from} {to}");
        }
    }
}
