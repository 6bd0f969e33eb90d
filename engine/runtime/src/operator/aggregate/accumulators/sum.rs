//! `SUM` and `AVG`.
//!
//! Sums of integers and decimals are wider than their results, so an intermediate overflow that a
//! retraction undoes is not an error. Retractable floats are in [`moments`](super::moments).

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray, Decimal128Array, Float64Array,
    PrimitiveArray,
};
use arrow::buffer::NullBuffer;
use arrow::datatypes::{
    DECIMAL128_MAX_PRECISION, DataType, Decimal128Type, Decimal256Type, DecimalType, Float64Type,
    Int64Type, UInt64Type,
};
use arrow::error::ArrowError;
use rainstorm_core::graph::AggregateCall;
use rainstorm_core::wording::aggregate_sql;
use rainstorm_core::{Error, Result};
use rainstorm_functions::{SumResult, Total, rounded_quotient, total_type};

use super::{GroupAccumulator, Merge, each_row, integers, mismatch, pick};
use crate::state::memory::pages::Pages;

/// The extra digits that DataFusion requires in the sum for a decimal average.
const AVERAGE_HEADROOM_DIGITS: u8 = 13;

/// Computes results from the sums (NULL for groups without values) and the counts.
type Finish<T> = Box<dyn Fn(PrimitiveArray<T>, &[i64]) -> Result<ArrayRef> + Send>;

/// Sums values of type `T` in the wider type `W`. State: the sum and the count.
struct Sum<T, W: ArrowPrimitiveType> {
    sums: Pages<W::Native>,
    counts: Pages<i64>,
    /// The type of sums.
    kind: DataType,
    finish: Finish<W>,
    values: std::marker::PhantomData<fn() -> T>,
}

/// Creates the accumulator for `SUM`, if `kind` is supported here.
pub(super) fn sum(call: &AggregateCall, kind: &DataType) -> Option<Box<dyn GroupAccumulator>> {
    fn of<T, W>(call: &AggregateCall, held_in: &DataType) -> Box<dyn GroupAccumulator>
    where
        T: ArrowPrimitiveType<Native: Into<W::Native>>,
        W: Total,
    {
        let name = aggregate_sql(call.function.name(), &call.args);
        let result = SumResult::new(call.function.name(), &name, call.output.data_type());
        let failed = format!("compute {name}");
        let finish: Finish<W> = Box::new(move |sums, _| {
            result.column(&sums).map_err(|error| Error::compute(failed.clone(), error))
        });
        Box::new(Sum::<T, W>::new(held_in, finish))
    }
    if *kind == DataType::Float64 {
        let finish: Finish<Float64Type> = Box::new(|sums, _| Ok(Arc::new(sums)));
        let sum = Sum::<Float64Type, Float64Type>::new(kind, finish);
        return Some(Box::new(sum));
    }
    let held_in = total_type(kind)?;
    match (kind, &held_in) {
        (DataType::Int64, _) => Some(of::<Int64Type, Decimal128Type>(call, &held_in)),
        (DataType::UInt64, _) => Some(of::<UInt64Type, Decimal128Type>(call, &held_in)),
        (_, DataType::Decimal256(..)) => Some(of::<Decimal128Type, Decimal256Type>(call, &held_in)),
        _ => Some(of::<Decimal128Type, Decimal128Type>(call, &held_in)),
    }
}

/// Creates the accumulator for `AVG`, if `kind` is supported here.
pub(super) fn average(kind: &DataType, output: &DataType) -> Option<Box<dyn GroupAccumulator>> {
    match (kind, output) {
        (DataType::Float64, DataType::Float64) => {
            let finish: Finish<Float64Type> = Box::new(|sums, counts| {
                let averages =
                    sums.iter().zip(counts).map(|(sum, count)| Some(sum? / *count as f64));
                Ok(Arc::new(averages.collect::<Float64Array>()))
            });
            Some(Box::new(Sum::<Float64Type, Float64Type>::new(kind, finish)))
        }
        (DataType::Decimal128(digits, scale), DataType::Decimal128(precision, to_scale))
            if digits + AVERAGE_HEADROOM_DIGITS <= DECIMAL128_MAX_PRECISION
                && to_scale >= scale =>
        {
            let (precision, to_scale) = (*precision, *to_scale);
            let factor = 10_i128.pow(u32::from((to_scale - scale).unsigned_abs()));
            let finish: Finish<Decimal128Type> = Box::new(move |sums, counts| {
                decimal_averages(&sums, counts, factor, precision, to_scale)
                    .map_err(|error| Error::compute("compute an average", error))
            });
            Some(Box::new(Sum::<Decimal128Type, Decimal128Type>::new(kind, finish)))
        }
        _ => None,
    }
}

fn decimal_averages(
    sums: &Decimal128Array,
    counts: &[i64],
    factor: i128,
    precision: u8,
    scale: i8,
) -> Result<ArrayRef, ArrowError> {
    let average = |(sum, count): (Option<i128>, &i64)| {
        let Some(sum) = sum else { return Ok(None) };
        let average = rounded_quotient(sum.mul_checked(factor)?, i128::from(*count));
        Decimal128Type::validate_decimal_precision(average, precision, scale)?;
        Ok(Some(average))
    };
    let averages: Decimal128Array =
        sums.iter().zip(counts).map(average).collect::<Result<_, ArrowError>>()?;
    Ok(Arc::new(averages.with_precision_and_scale(precision, scale)?))
}

impl<T, W: ArrowPrimitiveType> Sum<T, W> {
    fn new(kind: &DataType, finish: Finish<W>) -> Self {
        let kind = kind.clone();
        let (sums, counts) = <_>::default();
        let values = std::marker::PhantomData;
        Self { sums, counts, kind, finish, values }
    }

    fn sums(&self, ids: &[u32], nulls: Option<NullBuffer>) -> PrimitiveArray<W> {
        let sums = ids.iter().map(|id| self.sums[*id as usize]).collect();
        PrimitiveArray::new(sums, nulls).with_data_type(self.kind.clone())
    }
}

impl<T, W> GroupAccumulator for Sum<T, W>
where
    T: ArrowPrimitiveType<Native: Into<W::Native>>,
    W: ArrowPrimitiveType,
{
    fn grow(&mut self, groups: usize) {
        self.sums.grow(groups, || W::Native::ZERO);
        self.counts.grow(groups, || 0);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let values = args[0]
            .as_primitive_opt::<T>()
            .ok_or_else(|| Error::Internal(format!("a sum of {}", args[0].data_type())))?;
        let (nulls, values) = (values.nulls(), values.values());
        each_row(ids, nulls, weights, |row, id, weight| {
            let (sum, value) = (&mut self.sums[id], values[row].into());
            *sum = if weight > 0 { sum.add_wrapping(value) } else { sum.sub_wrapping(value) };
            self.counts[id] += weight;
        });
        Ok(())
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        let counts = pick(&self.counts, ids);
        let filled: NullBuffer = counts.values().iter().map(|count| *count > 0).collect();
        let nulls = (filled.null_count() > 0).then_some(filled);
        (self.finish)(self.sums(ids, nulls), counts.values())
    }

    fn is_zero(&self, id: u32) -> bool {
        self.counts[id as usize] == 0 && self.sums[id as usize].is_zero()
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            self.sums[*id as usize] = W::Native::ZERO;
            self.counts[*id as usize] = 0;
        }
    }

    fn state_columns(&self) -> usize {
        2
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        Ok(vec![Arc::new(self.sums(ids, None)), Arc::new(pick(&self.counts, ids))])
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        self.free(ids);
        self.merge(ids, state)
    }

    fn memory_bytes(&self) -> usize {
        self.sums.memory_bytes() + self.counts.memory_bytes()
    }

    fn mergeable(&mut self) -> Option<&mut dyn Merge> {
        Some(self)
    }
}

impl<T, W: ArrowPrimitiveType> Merge for Sum<T, W> {
    fn merge(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        let [sums, counts] = state else {
            return Err(Error::Internal(format!(
                "SUM expects 2 state columns, found {}",
                state.len()
            )));
        };
        let sums = sums.as_primitive_opt::<W>().ok_or_else(|| mismatch("a sum", sums))?;
        let values = sums.values().iter().zip(integers(counts)?.values());
        for (id, (sum, count)) in ids.iter().zip(values) {
            self.sums[*id as usize] = self.sums[*id as usize].add_wrapping(*sum);
            self.counts[*id as usize] += *count;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;

    use super::*;

    #[test]
    fn a_state_has_all_its_columns_and_no_more() {
        let doubles: ArrayRef = Arc::new(Float64Array::from(vec![3.0]));
        let counts: ArrayRef = Arc::new(Int64Array::from(vec![2]));
        let state = [Arc::clone(&doubles), counts, Arc::clone(&doubles), doubles];
        let double = DataType::Float64;
        for columns in 0..=state.len() {
            let mut sum = average(&double, &double).expect("an average of doubles");
            sum.grow(1);
            assert_eq!(sum.restore(&[0], &state[..columns]).is_ok(), columns == 2, "{columns}");
        }
    }
}
