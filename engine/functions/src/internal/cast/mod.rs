//! The casts that differ from Arrow's: Flink's, and the corrected cast of a string to DECIMAL.

mod binary_length;
mod numbers;
pub(crate) mod parsing;
pub(crate) mod text;
mod times;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, UInt32Array, new_null_array};
use arrow::compute::{cast, concat, take};
use arrow::datatypes::{DataType, Field, FieldRef};
use arrow::error::ArrowError;
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    Volatility, lit, try_cast,
};
use rainstorm_core::semantics::Dialect;
pub(crate) use rainstorm_core::wording::function_names::{CAST_V2, FLINK_CAST};

pub use self::binary_length::BINARY_LENGTH;
use super::floor_cast::floor_cast;
use crate::nested::map_leaves;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    let of = |dialect| Arc::new(CastFunction::udf(dialect));
    vec![of(Dialect::Default), of(Dialect::Flink), binary_length::function()]
}

/// Returns whether Flink's rules define a cast that Arrow may lack. Both dialects accept it.
#[must_use]
pub fn is_own_cast(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::Boolean, DataType::Decimal128(..))
        | (DataType::Decimal128(..), DataType::Boolean)
        | (DataType::Time32(_), DataType::Timestamp(_, None)) => true,
        _ => from.is_nested() && to.is_string(),
    }
}

/// How a cast converts values.
#[derive(Debug, Clone, Copy)]
pub struct Conversion {
    /// The dialect whose rules apply.
    pub dialect: Dialect,
    /// Whether a value that cannot be converted becomes NULL, as in `TRY_CAST`.
    pub is_try: bool,
    /// Whether a number that is too large for an integer type wraps around.
    pub wraps: bool,
    /// The declared precision of a timestamp that is cast to a string, if its unit has more digits.
    pub digits: Option<u8>,
}

impl Conversion {
    /// Returns whether any value of a type is converted differently than by Arrow.
    #[must_use]
    pub fn differs(self, from: &DataType, to: &DataType) -> bool {
        match (from, to) {
            _ if from == to => false,
            (DataType::List(from), DataType::List(to))
            | (DataType::Map(from, _), DataType::Map(to, _)) => {
                self.differs(from.data_type(), to.data_type())
            }
            (DataType::Struct(from), DataType::Struct(to)) => {
                from.iter().zip(to).any(|(from, to)| self.differs(from.data_type(), to.data_type()))
            }
            (_, DataType::Decimal128(..)) if from.is_string() => true,
            _ if self.dialect == Dialect::Default => false,
            _ if to.is_string() => {
                let is_plain = from.is_integer() || from.is_decimal() || from.is_string();
                !is_plain && !matches!(from, DataType::Null | DataType::Date32)
            }
            _ => times::differs(from, to) || numbers::differs(from, to, self.wraps),
        }
    }

    /// Returns the call that casts a value.
    ///
    /// # Errors
    /// If the type has no scalar representation.
    pub fn call(self, value: Expr, to: &DataType) -> Result<Expr> {
        let (to, digits) = (ScalarValue::try_from(to)?, ScalarValue::UInt8(self.digits));
        let args = vec![value, lit(to), lit(self.is_try), lit(self.wraps), lit(digits)];
        Ok(CastFunction::udf(self.dialect).call(args))
    }

    /// Returns the CAST or TRY_CAST that a [`call`](Self::call) stands for.
    #[must_use]
    pub fn written(call: &Expr) -> Option<Expr> {
        let Expr::ScalarFunction(call) = call else { return None };
        call.func.inner().downcast_ref::<CastFunction>()?;
        let [value, to, is_try, ..] = call.args.as_slice() else { return None };
        let (value, to) = (value.clone(), to.as_literal()?.data_type());
        Some(if *is_try == lit(true) {
            try_cast(value, to)
        } else {
            datafusion::logical_expr::cast(value, to)
        })
    }

    fn convert(self, values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        if !self.is_try || !to.is_nested() {
            return map_leaves(values, to, &|values, to| self.convert_leaf(values, to));
        }
        // An array, map or row is NULL as a whole if one of its values cannot be converted.
        let strict = Self { is_try: false, ..self };
        strict.convert(values, to).or_else(|_| {
            let mut rows = vec![new_null_array(to, 0)];
            for row in 0..values.len() as u32 {
                let value = take(values, &UInt32Array::from(vec![row]), None)?;
                rows.push(strict.convert(&value, to).unwrap_or_else(|_| new_null_array(to, 1)));
            }
            concat(&rows.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())
        })
    }

    fn convert_leaf(self, values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        if !self.differs(values.data_type(), to) {
            floor_cast(values, to)
        } else if to.is_string() {
            cast(&text::texts(values, self.digits)?, to)
        } else if times::differs(values.data_type(), to) {
            times::convert(values, to, self.is_try)
        } else {
            numbers::convert(values, to, self)
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct CastFunction {
    dialect: Dialect,
    signature: Signature,
}

impl CastFunction {
    fn udf(dialect: Dialect) -> ScalarUDF {
        Self { dialect, signature: Signature::any(5, Volatility::Immutable) }.into()
    }
}

impl ScalarUDFImpl for CastFunction {
    fn name(&self) -> &'static str {
        match self.dialect {
            Dialect::Default | Dialect::Postgres => CAST_V2,
            Dialect::Flink => FLINK_CAST,
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of a cast depends on its options")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let ([from, to, ..], [_, _, is_try, ..]) = (args.arg_fields, args.scalar_arguments) else {
            return internal_err!("{} takes five arguments", self.name());
        };
        let is_try = *is_try != Some(&ScalarValue::from(false));
        let nullable = from.is_nullable() || is_try;
        Ok(Arc::new(Field::new(self.name(), to.data_type().clone(), nullable)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        use ColumnarValue::Scalar;
        use ScalarValue::{Boolean, UInt8};
        let [
            value,
            _,
            Scalar(Boolean(Some(is_try))),
            Scalar(Boolean(Some(wraps))),
            Scalar(UInt8(digits)),
        ] = args.args.as_slice()
        else {
            return internal_err!("{} takes a value, a NULL and three options", self.name());
        };
        let conversion =
            Conversion { dialect: self.dialect, is_try: *is_try, wraps: *wraps, digits: *digits };
        let values = value.to_array(args.number_rows)?;
        Ok(ColumnarValue::Array(conversion.convert(&values, args.return_field.data_type())?))
    }
}
