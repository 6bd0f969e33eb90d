//! The types of running totals, and their checked conversion to results.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, PrimitiveArray};
use arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DECIMAL256_MAX_PRECISION, DataType, Decimal128Type, Decimal256Type,
    DecimalType, Int64Type, UInt64Type,
};
use datafusion::common::internal_err;
use datafusion::error::{DataFusionError, Result};
use rainstorm_core::condition::Condition;
use rainstorm_core::wording::type_sql;

use super::WRAPPING_SUM;

/// Decimals with more digits are summed in 256 bits. With this many, it takes 10¹⁴ rows to overflow
/// 128 bits.
const NARROW_DIGITS: u8 = 24;

/// Returns the type of the running total for an argument type, or `None` if it is the result type.
#[doc(hidden)]
pub fn total_type(kind: &DataType) -> Option<DataType> {
    match kind {
        DataType::Int64 | DataType::UInt64 => {
            Some(DataType::Decimal128(DECIMAL128_MAX_PRECISION, 0))
        }
        DataType::Decimal128(digits, scale) if *digits <= NARROW_DIGITS => {
            Some(DataType::Decimal128(DECIMAL128_MAX_PRECISION, *scale))
        }
        DataType::Decimal128(_, scale) => {
            Some(DataType::Decimal256(DECIMAL256_MAX_PRECISION, *scale))
        }
        _ => None,
    }
}

/// The type of a running total.
#[doc(hidden)]
pub trait Total: DecimalType {
    /// Returns the total in 128 bits, or `None` if it does not fit.
    fn narrow(sum: Self::Native) -> Option<i128>;
}

impl Total for Decimal128Type {
    fn narrow(sum: i128) -> Option<i128> {
        Some(sum)
    }
}

impl Total for Decimal256Type {
    fn narrow(sum: Self::Native) -> Option<i128> {
        sum.to_i128()
    }
}

/// Converts running totals to the result type of a SUM.
#[derive(Debug, Clone)]
#[doc(hidden)]
pub struct SumResult {
    /// The name of the call in messages.
    name: String,
    data_type: DataType,
    wraps: bool,
}

#[doc(hidden)]
impl SumResult {
    /// Creates the converter for a call of `function`. Messages refer to the call as `name`.
    pub fn new(function: &str, name: &str, data_type: &DataType) -> Self {
        let (name, data_type) = (name.to_owned(), data_type.clone());
        Self { name, data_type, wraps: function == WRAPPING_SUM }
    }

    /// Returns the data type of the totals, which have the scale of the result.
    pub(super) fn held_in<W: Total>(&self) -> DataType {
        let scale = match self.data_type {
            DataType::Decimal128(_, scale) => scale,
            _ => 0,
        };
        W::TYPE_CONSTRUCTOR(W::MAX_PRECISION, scale)
    }

    /// Converts totals to results. NULL stays NULL.
    ///
    /// # Errors
    /// A total does not fit the result type.
    pub fn column<W: Total>(&self, sums: &PrimitiveArray<W>) -> Result<ArrayRef> {
        match self.data_type {
            DataType::Int64 => self.converted::<W, Int64Type>(sums, |sum| {
                if self.wraps { Some(sum as i64) } else { i64::try_from(sum).ok() }
            }),
            DataType::UInt64 => self.converted::<W, UInt64Type>(sums, |sum| {
                if self.wraps { Some(sum as u64) } else { u64::try_from(sum).ok() }
            }),
            DataType::Decimal128(digits, _) => {
                let most = 10_i128.pow(u32::from(digits)) - 1;
                let fits = |sum: i128| (-most..=most).contains(&sum).then_some(sum);
                self.converted::<W, Decimal128Type>(sums, fits)
            }
            ref other => internal_err!("a sum of {other}"),
        }
    }

    fn converted<W: Total, R: ArrowPrimitiveType>(
        &self,
        sums: &PrimitiveArray<W>,
        convert: impl Fn(i128) -> Option<R::Native>,
    ) -> Result<ArrayRef> {
        let mut results = Vec::with_capacity(sums.len());
        for (row, sum) in sums.values().iter().enumerate() {
            results.push(match W::narrow(*sum).and_then(&convert) {
                Some(result) => result,
                // The value under a NULL is arbitrary.
                None if sums.is_null(row) => R::Native::default(),
                None => return Err(self.overflow::<W>(*sum)),
            });
        }
        let results = PrimitiveArray::<R>::new(results.into(), sums.nulls().cloned());
        Ok(Arc::new(results.with_data_type(self.data_type.clone())))
    }

    fn overflow<W: Total>(&self, sum: W::Native) -> DataFusionError {
        let scale = match self.data_type {
            DataType::Decimal128(_, scale) => scale,
            _ => 0,
        };
        let sum = W::format_decimal(sum, W::MAX_PRECISION, scale);
        let (name, data_type) = (&self.name, type_sql(&self.data_type));
        Condition::OutOfRange.error(format!("{name} is {sum}, which does not fit {data_type}"))
    }
}
