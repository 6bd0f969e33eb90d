//! Conversions between instants and local time.
//!
//! The planner inserts these functions, and passes the time zone as their last argument. Arrow's
//! own conversions fail on repeated and skipped local times, which here resolve as in Java.
//! See <https://github.com/apache/arrow-rs/issues/11037>.

mod arithmetic;
mod cast;

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::datatypes::{DataType, Field, FieldRef, Int64Type, TimeUnit};
use arrow::error::ArrowError;
use datafusion::common::{ScalarValue, internal_err, plan_datafusion_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, lit,
};
use rainstorm_core::condition::Condition;
use rainstorm_core::time::{Zone, instant_type};
pub use rainstorm_core::wording::function_names::{
    ADD_IN_ZONE, AS_INSTANT, AT_TIME_ZONE, CAST_IN_ZONE, INSTANT_NEAR, TRY_CAST_IN_ZONE,
    WITH_TIME_ZONE,
};
use rainstorm_core::wording::type_sql;

pub use self::cast::shown_in_zone;

/// The names of the functions.
pub const ZONE_FUNCTIONS: [&str; 7] = [
    ADD_IN_ZONE,
    AS_INSTANT,
    AT_TIME_ZONE,
    CAST_IN_ZONE,
    INSTANT_NEAR,
    TRY_CAST_IN_ZONE,
    WITH_TIME_ZONE,
];

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    use Kind::{Add, At, Cast, Instant, Near, TryCast, With};
    let function = |(kind, arguments): (Kind, usize)| {
        let signature = Signature::any(arguments, Volatility::Immutable);
        Arc::new(ScalarUDF::from(InZone { kind, signature }))
    };
    [(Cast, 3), (TryCast, 3), (Add, 3), (Near, 3), (At, 2), (With, 2), (Instant, 2)]
        .map(function)
        .into()
}

/// Converts an instant to its local time in a zone, or a local time to its instant.
#[must_use]
pub fn at_time_zone(time: Expr, zone: Zone) -> Expr {
    let function = InZone { kind: Kind::At, signature: Signature::any(2, Volatility::Immutable) };
    ScalarUDF::from(function).call(vec![time, lit(zone.to_string())])
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Cast,
    TryCast,
    Add,
    Near,
    At,
    With,
    Instant,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct InZone {
    kind: Kind,
    signature: Signature,
}

impl ScalarUDFImpl for InZone {
    fn name(&self) -> &'static str {
        match self.kind {
            Kind::Cast => CAST_IN_ZONE,
            Kind::TryCast => TRY_CAST_IN_ZONE,
            Kind::Add => ADD_IN_ZONE,
            Kind::Near => INSTANT_NEAR,
            Kind::At => AT_TIME_ZONE,
            Kind::With => WITH_TIME_ZONE,
            Kind::Instant => AS_INSTANT,
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of {} depends on its arguments", self.name())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let [first, second, ..] = args.arg_fields else {
            return internal_err!("{} takes a value and a time zone", self.name());
        };
        let data_type = match self.kind {
            Kind::Cast | Kind::TryCast | Kind::Near => second.data_type().clone(),
            Kind::Add => first.data_type().clone(),
            Kind::At => type_at_zone(first.data_type(), None)?,
            Kind::Instant => {
                type_at_zone(first.data_type(), None).map(|_| instant_type(TimeUnit::Nanosecond))?
            }
            Kind::With => {
                let zone = zone_of(args.scalar_arguments.last().copied().flatten())?;
                type_at_zone(first.data_type(), Some(zone))?
            }
        };
        let nullable = first.is_nullable()
            || self.kind == Kind::TryCast
            || (self.kind == Kind::Add && second.is_nullable());
        Ok(Arc::new(Field::new(self.name(), data_type, nullable)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let Some((ColumnarValue::Scalar(zone), values)) = args.args.split_last() else {
            return internal_err!("{} takes a constant time zone", self.name());
        };
        let (zone, to) = (zone_of(Some(zone))?, args.return_field.data_type());
        // The current time is a scalar, and is converted only once.
        let is_scalar = values.iter().all(|value| matches!(value, ColumnarValue::Scalar(_)));
        let array =
            |index: usize| values[index].to_array(if is_scalar { 1 } else { args.number_rows });
        let result = match self.kind {
            Kind::Cast | Kind::At | Kind::With | Kind::Instant => {
                cast::cast_in_zone(&array(0)?, to, zone, false)?
            }
            Kind::TryCast => cast::cast_in_zone(&array(0)?, to, zone, true)?,
            Kind::Add => arithmetic::add(&array(0)?, &array(1)?, zone)?,
            Kind::Near => arithmetic::instants_near(&array(0)?, &array(1)?, zone)?,
        };
        Ok(if is_scalar {
            ColumnarValue::Scalar(ScalarValue::try_from_array(&result, 0)?)
        } else {
            ColumnarValue::Array(result)
        })
    }
}

fn zone_of(name: Option<&ScalarValue>) -> Result<Zone> {
    let Some(name) = name.and_then(ScalarValue::try_as_str).flatten() else {
        return plan_err!("a time zone must be a string literal");
    };
    name.parse().map_err(|error| plan_datafusion_err!("{error}"))
}

/// Returns the type of AT TIME ZONE. With `kept`, a local time becomes a zoned timestamp.
fn type_at_zone(from: &DataType, kept: Option<Zone>) -> Result<DataType> {
    let unit = match from {
        DataType::Timestamp(unit, Some(_)) => return Ok(DataType::Timestamp(*unit, None)),
        DataType::Timestamp(unit, None) => *unit,
        DataType::Date32 | DataType::Null => TimeUnit::Millisecond,
        text if text.is_string() => TimeUnit::Microsecond,
        other => return plan_err!("AT TIME ZONE does not take {}", type_sql(other)),
    };
    let zoned = |zone: String| DataType::Timestamp(TimeUnit::Nanosecond, Some(zone.into()));
    Ok(match kept {
        None => instant_type(unit),
        Some(Zone::UTC) => zoned(UTC_OFFSET.to_owned()),
        Some(zone) => zoned(zone.to_string()),
    })
}

/// The zone of a zoned timestamp in UTC. It differs from that of an instant.
const UTC_OFFSET: &str = "+00:00";

/// Returns the numbers that a timestamp column stores, without copying them.
fn numbers(times: &ArrayRef) -> Result<Int64Array, ArrowError> {
    Ok(arrow::compute::cast(times, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

fn out_of_range() -> ArrowError {
    Condition::TimeOutOfRange.arrow_error("timestamp out of range")
}
