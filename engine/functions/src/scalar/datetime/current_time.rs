//! Functions of the current time, such as NOW and PROCTIME.

use std::cell::Cell;
use std::sync::Arc;

use arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::{ScalarValue, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::{ClockRef, DAY_MS, INSTANT_ZONE, TimestampMs, instant_type, is_instant};

use super::conversion::{MICROS, MILLIS, NANOS, TEXT, epoch_seconds};
use super::java_pattern::Style;
use super::pattern::Rules;
use crate::udf::{coerce_strictly, identified_by};
use crate::variant::{Applies, Variant};

/// The part of the current time that a function returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Part {
    /// TIMESTAMP(3)
    Timestamp,
    /// TIMESTAMP_LTZ(3)
    Instant,
    /// DATE
    Date,
    /// TIME
    Time,
    /// Seconds since 1970: of the arguments if there are any, and otherwise of the current time.
    Seconds(Rules),
}

/// Names and what they return.
const FUNCTIONS: &[(&str, Part)] = &[
    ("current_timestamp", Part::Timestamp),
    ("now", Part::Timestamp),
    ("localtimestamp", Part::Timestamp),
    ("current_row_timestamp", Part::Timestamp),
    ("proctime", Part::Timestamp),
    ("current_date", Part::Date),
    ("today", Part::Date),
    ("current_time", Part::Time),
    ("localtime", Part::Time),
    ("unix_timestamp", Part::Seconds(Rules::earlier(Style::V1))),
    ("unix_timestamp_v2", Part::Seconds(Rules::earlier(Style::V2))),
    ("unix_timestamp_v3", Part::Seconds(Rules::corrected(Style::V2))),
    ("flink_unix_timestamp", Part::Seconds(Rules::earlier(Style::JavaText))),
    ("flink_unix_timestamp_v3", Part::Seconds(Rules::corrected(Style::JavaText))),
    ("current_timestamp_v2", Part::Instant),
    ("now_v2", Part::Instant),
    ("current_row_timestamp_v2", Part::Instant),
    ("proctime_v2", Part::Instant),
];

/// The functions that return an instant, where release 0.1.0 returned a TIMESTAMP.
pub(crate) const VARIANTS: &[Variant] = &[
    as_instant(&["current_timestamp"], "current_timestamp_v2"),
    as_instant(&["now"], "now_v2"),
    as_instant(&["current_row_timestamp"], "current_row_timestamp_v2"),
    as_instant(&["proctime"], "proctime_v2"),
];

const fn as_instant(sql_names: &'static [&'static str], function: &'static str) -> Variant {
    let applies = Applies::Since(SemanticsVersion::V2);
    Variant { sql_names, function, applies, difference: "returns a TIMESTAMP_LTZ" }
}

/// The signatures of UNIX_TIMESTAMP with arguments.
const SECONDS_OF: &[&[DataType]] = &[
    &[TEXT],
    &[TEXT, TEXT],
    &[TEXT, TEXT, TEXT],
    &[MILLIS],
    &[MICROS],
    &[NANOS],
    &[DataType::Date32],
];

/// Returns whether a function reads the current time. All such calls give the same time for one
/// row.
#[must_use]
pub fn is_current_time(name: &str) -> bool {
    FUNCTIONS.iter().any(|(known, _)| known.eq_ignore_ascii_case(name))
}

/// Returns whether a function of the current time advances within a transaction in every dialect.
#[must_use]
pub fn is_row_time(name: &str) -> bool {
    ["current_row_timestamp", "proctime"].contains(&crate::sql_name(name))
}

thread_local! {
    /// The processing time of the batch that this thread is evaluating.
    static BATCH_TIME: Cell<Option<TimestampMs>> = const { Cell::new(None) };
}

/// Runs `compute` with the current time of all expressions on this thread fixed at `batch_time`.
#[doc(hidden)]
pub fn with_current_time<T>(batch_time: TimestampMs, compute: impl FnOnce() -> T) -> T {
    let _restored = Restored(BATCH_TIME.replace(Some(batch_time)));
    compute()
}

/// Restores the previous time when it is dropped, also if an expression panics.
struct Restored(Option<TimestampMs>);

impl Drop for Restored {
    fn drop(&mut self) {
        BATCH_TIME.set(self.0);
    }
}

pub(crate) fn functions(clock: &ClockRef) -> Vec<Arc<ScalarUDF>> {
    let function = |(name, part): &(&'static str, Part)| {
        let signature = match part {
            Part::Seconds(_) => {
                let takes = vec![TypeSignature::Nullary, TypeSignature::UserDefined];
                Signature::one_of(takes, Volatility::Volatile)
            }
            _ => Signature::nullary(Volatility::Volatile),
        };
        let function = CurrentTime { name, part: *part, signature, clock: Arc::clone(clock) };
        Arc::new(ScalarUDF::from(function))
    };
    FUNCTIONS.iter().map(function).collect()
}

/// Returns the time set by [`with_current_time`], or else the clock's. It is volatile, so that it
/// is never constant-folded.
#[derive(Debug)]
struct CurrentTime {
    name: &'static str,
    part: Part,
    signature: Signature,
    clock: ClockRef,
}

identified_by!(CurrentTime, name);

impl ScalarUDFImpl for CurrentTime {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, found: &[DataType]) -> Result<Vec<DataType>> {
        if matches!(found, [time] if is_instant(time)) {
            return Ok(found.to_vec());
        }
        let fits = SECONDS_OF.iter().find_map(|wanted| coerce_strictly(found, wanted));
        fits.map_or_else(|| plan_err!("{} does not take these arguments", self.name), Ok)
    }

    fn return_type(&self, _arg_types: &[DataType]) -> Result<DataType> {
        Ok(match self.part {
            Part::Timestamp => DataType::Timestamp(TimeUnit::Millisecond, None),
            Part::Instant => instant_type(TimeUnit::Millisecond),
            Part::Date => DataType::Date32,
            Part::Time => DataType::Time32(TimeUnit::Millisecond),
            Part::Seconds(_) => DataType::Int64,
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let (Part::Seconds(rules), [_, ..]) = (self.part, args.args.as_slice()) {
            return epoch_seconds(&args, rules).map(ColumnarValue::Array);
        }
        let now_ms = BATCH_TIME.get().unwrap_or_else(|| self.clock.now_ms());
        Ok(ColumnarValue::Scalar(match self.part {
            Part::Timestamp => ScalarValue::TimestampMillisecond(Some(now_ms), None),
            Part::Instant => {
                ScalarValue::TimestampMillisecond(Some(now_ms), Some(INSTANT_ZONE.into()))
            }
            Part::Date => ScalarValue::Date32(Some(now_ms.div_euclid(DAY_MS) as i32)),
            Part::Time => ScalarValue::Time32Millisecond(Some(now_ms.rem_euclid(DAY_MS) as i32)),
            Part::Seconds(_) => ScalarValue::Int64(Some(now_ms.div_euclid(1000))),
        }))
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::AsArray;
    use arrow::datatypes::{Date32Type, Int64Type, TimestampMillisecondType};
    use rainstorm_core::time::SimulatedClock;

    use super::*;
    use crate::udf::testing::{call, text};

    #[test]
    fn functions_of_the_current_time_read_the_clock_that_is_given() {
        let clock = Arc::new(SimulatedClock::new(86_400_000 + 1_234));
        let clock_ref: ClockRef = clock.clone();
        let functions = functions(&clock_ref);
        let now = |name| {
            let array = call(&functions, name, vec![], 3).unwrap();
            array.as_primitive::<TimestampMillisecondType>().values().to_vec()
        };
        assert_eq!(now("proctime"), [86_401_234; 3]);
        clock.advance_to(86_402_000);
        assert_eq!(now("current_timestamp"), [86_402_000; 3]);
        let date = call(&functions, "current_date", vec![], 1).unwrap();
        assert_eq!(date.as_primitive::<Date32Type>().value(0), 1);
        let seconds = call(&functions, "unix_timestamp", vec![], 1).unwrap();
        assert_eq!(seconds.as_primitive::<Int64Type>().value(0), 86_402);
    }

    #[test]
    fn rows_of_an_operator_have_the_time_at_which_they_were_taken() {
        let clock: ClockRef = Arc::new(SimulatedClock::new(5));
        let functions = functions(&clock);
        let now = || {
            let array = call(&functions, "now", vec![], 1).unwrap();
            array.as_primitive::<TimestampMillisecondType>().value(0)
        };
        assert_eq!(with_current_time(3, || (now(), with_current_time(4, now), now())), (3, 4, 3));
        assert_eq!(now(), 5);
    }

    #[test]
    fn unix_timestamp_of_a_text_is_its_second() {
        let clock: ClockRef = Arc::new(SimulatedClock::new(0));
        let functions = functions(&clock);
        let args = vec![text("2024-01-01 00:00:10")];
        let seconds = call(&functions, "unix_timestamp", args, 1).unwrap();
        assert_eq!(seconds.as_primitive::<Int64Type>().value(0), 1_704_067_210);
    }
}
