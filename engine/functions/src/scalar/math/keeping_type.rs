//! Flink's CEIL, FLOOR, ROUND, TRUNCATE and SIGN, whose results are the same kind of number as
//! their arguments. A rounded decimal has only the fractional digits that remain.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Decimal128Array, Float64Array, Int64Array};
use arrow::compute::{CastOptions, binary, cast, cast_with_options, try_binary};
use arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, DecimalType, Field, FieldRef, Float64Type,
    Int64Type,
};
use datafusion::common::{ScalarValue, internal_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility,
};
use rainstorm_core::condition::Condition;
use rainstorm_core::wording::type_sql;

use crate::internal::arithmetic::rounded_quotient;
use crate::overrides::rounding::{cut_float, digits, round_float};

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let of = |operation| {
        let signature = Signature::user_defined(Volatility::Immutable);
        Arc::new(ScalarUDF::from(KeepingType { operation, signature }))
    };
    [Operation::Ceil, Operation::Floor, Operation::Round, Operation::Truncate, Operation::Sign]
        .map(of)
        .to_vec()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Operation {
    Ceil,
    Floor,
    Round,
    Truncate,
    Sign,
}

impl Operation {
    /// Flink rounds and truncates floats as decimals, which have no negative zero.
    fn of_float(self, number: f64, digits: i64) -> f64 {
        match self {
            Self::Ceil => number.ceil(),
            Self::Floor => number.floor(),
            Self::Round => round_float(number, digits) + 0.0,
            Self::Truncate => cut_float(number, digits) + 0.0,
            Self::Sign if number == 0.0 => number,
            Self::Sign => number.signum(),
        }
    }

    /// Computes on the unscaled value of a decimal. Returns `None` on overflow.
    fn of_decimal(self, number: i128, digits: i64, scales: (i8, i8)) -> Option<i128> {
        let power = |exponent: i64| 10_i128.checked_pow(u32::try_from(exponent).ok()?);
        let digits = digits.min(scales.0.into());
        // Dropping more digits than any decimal has leaves nothing.
        let Some(unit) = power(i64::from(scales.0).saturating_sub(digits)) else { return Some(0) };
        let kept = match self {
            Self::Ceil => -(-number).div_euclid(unit),
            Self::Floor => number.div_euclid(unit),
            Self::Round => rounded_quotient(number, unit),
            Self::Truncate => number / unit,
            Self::Sign => number.signum(),
        };
        kept.checked_mul(power(i64::from(scales.1) - digits)?)
    }

    /// Returns the type for a decimal. `digits` is `None` if it is not a constant.
    fn decimal_type(self, precision: u8, scale: i8, digits: Option<i64>) -> DataType {
        let whole = i64::from(precision) - i64::from(scale);
        let (whole, scale) = match (self, digits) {
            (Self::Sign, _) => (whole.max(1), scale.into()),
            (Self::Ceil | Self::Floor, _) => (precision.into(), 0),
            (_, Some(digits)) if digits >= scale.into() => (whole, scale.into()),
            (_, digits) => (whole + 1, digits.map_or(scale.into(), |digits| digits.max(0))),
        };
        let precision = (whole + scale).min(DECIMAL128_MAX_PRECISION.into());
        DataType::Decimal128(precision as u8, scale as i8)
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct KeepingType {
    operation: Operation,
    signature: Signature,
}

impl KeepingType {
    fn of_decimals(
        &self,
        numbers: &Decimal128Array,
        digits: &Int64Array,
        (precision, scale): (u8, i8),
    ) -> Result<ArrayRef> {
        let to = DataType::Decimal128(precision, scale);
        let results: Decimal128Array = try_binary(numbers, digits, |number, digits| {
            let result = self.operation.of_decimal(number, digits, (numbers.scale(), scale));
            let fits = |it: &i128| Decimal128Type::is_valid_decimal_precision(*it, precision);
            result.filter(fits).ok_or_else(|| {
                Condition::OutOfRange
                    .arrow_error(format!("the result does not fit {}", type_sql(&to)))
            })
        })?;
        Ok(Arc::new(results.with_data_type(to)))
    }
}

impl ScalarUDFImpl for KeepingType {
    fn name(&self) -> &'static str {
        match self.operation {
            Operation::Ceil => "flink_ceil_number",
            Operation::Floor => "flink_floor_number",
            Operation::Round => "flink_round",
            Operation::Truncate => "flink_truncate",
            Operation::Sign => "flink_sign",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let takes_digits = matches!(self.operation, Operation::Round | Operation::Truncate);
        let fits = |number: &DataType| number.is_numeric() || number.is_null();
        match types {
            [number] if fits(number) => {}
            [number, digits]
                if takes_digits && fits(number) && (digits.is_integer() || digits.is_null()) => {}
            _ => return plan_err!("{} does not take these arguments", self.name()),
        }
        Ok(types.iter().map(|it| if it.is_null() { DataType::Int32 } else { it.clone() }).collect())
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of a rounded number depends on the number of digits")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let digits = match args.scalar_arguments.get(1) {
            None => Some(0),
            Some(literal) => match literal.map(|digits| digits.cast_to(&DataType::Int64)) {
                Some(Ok(ScalarValue::Int64(digits))) => digits,
                _ => None,
            },
        };
        let data_type = match *args.arg_fields[0].data_type() {
            DataType::Decimal128(precision, scale) => {
                self.operation.decimal_type(precision, scale, digits)
            }
            ref other => other.clone(),
        };
        Ok(Arc::new(Field::new(self.name(), data_type, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (numbers, digits) = (args.args[0].to_array(args.number_rows)?, digits(&args)?);
        let (digits, to) = (digits.as_primitive::<Int64Type>(), args.return_field.data_type());
        let results = match *to {
            DataType::Decimal128(precision, scale) => {
                self.of_decimals(numbers.as_primitive(), digits, (precision, scale))?
            }
            _ if to.is_floating() => {
                let doubles = cast(&numbers, &DataType::Float64)?;
                let compute = |number, digits| self.operation.of_float(number, digits);
                let results: Float64Array =
                    binary(doubles.as_primitive::<Float64Type>(), digits, compute)?;
                Arc::new(results)
            }
            _ => {
                let decimals = cast(&numbers, &DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0))?;
                self.of_decimals(decimals.as_primitive(), digits, (DECIMAL128_MAX_PRECISION, 0))?
            }
        };
        let strictly = CastOptions { safe: false, ..CastOptions::default() };
        Ok(ColumnarValue::Array(cast_with_options(&results, to, &strictly)?))
    }
}
