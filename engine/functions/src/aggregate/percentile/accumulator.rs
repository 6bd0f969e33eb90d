//! The percentile accumulator. It supports retraction and can be evaluated after every change.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ArrowPrimitiveType, AsArray, ListArray, PrimitiveArray};
use arrow::buffer::OffsetBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Field, Float64Type};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::Accumulator;

use super::Fraction;
use super::sorted_values::SortedValues;

/// Creates the accumulator for a percentile of DOUBLE values.
pub(super) fn of_doubles(fraction: Fraction, distinct: bool) -> Box<dyn Accumulator> {
    Box::new(Percentile::<Float64Type>::new(DataType::Float64, fraction, distinct))
}

/// Creates the accumulator for a median of decimals, which are cast to the result type.
pub(super) fn of_decimals(result: DataType, distinct: bool) -> Box<dyn Accumulator> {
    Box::new(Percentile::<Decimal128Type>::new(result, Fraction::HALF, distinct))
}

/// A numeric type that supports percentiles.
trait Number: ArrowPrimitiveType + Debug + Send + Sync {
    /// An integer with the same order as the numbers.
    type Key: Ord + Copy + Debug + Send + Sync;

    /// Returns the key of a number. With `distinct`, numbers that GROUP BY treats as equal share
    /// one.
    fn key(number: Self::Native, distinct: bool) -> Self::Key;

    fn number(key: Self::Key) -> Self::Native;

    /// Returns the number that lies `part` of the way between two different numbers.
    fn between(below: Self::Native, above: Self::Native, part: f64) -> Self::Native;
}

/// Converts between the bits of a float and an integer in IEEE 754's total order, in both
/// directions.
fn in_total_order(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

impl Number for Float64Type {
    type Key = i64;

    fn key(number: f64, distinct: bool) -> i64 {
        let number = match number {
            _ if distinct && number.is_nan() => f64::NAN,
            0.0 if distinct => 0.0,
            other => other,
        };
        in_total_order(number.to_bits() as i64)
    }

    fn number(key: i64) -> f64 {
        f64::from_bits(in_total_order(key) as u64)
    }

    fn between(below: f64, above: f64, part: f64) -> f64 {
        let width = above - below;
        // The difference of very large numbers overflows.
        let far = width.is_infinite() && below.is_finite() && above.is_finite();
        if far { below * (1.0 - part) + above * part } else { below + width * part }
    }
}

impl Number for Decimal128Type {
    type Key = i128;

    fn key(number: i128, _distinct: bool) -> i128 {
        number
    }

    fn number(key: i128) -> i128 {
        key
    }

    /// For decimals, only the median is supported.
    fn between(below: i128, above: i128, _part: f64) -> i128 {
        below.midpoint(above)
    }
}

/// The state is an unordered list of the numbers. Neither evaluation nor reading the state consumes
/// it, and any number can be retracted.
#[derive(Debug)]
struct Percentile<T: Number> {
    data_type: DataType,
    fraction: Fraction,
    values: SortedValues<T::Key>,
    /// With DISTINCT, the count of each number, which `values` then holds once.
    copies: Option<BTreeMap<T::Key, usize>>,
}

impl<T: Number> Percentile<T> {
    fn new(data_type: DataType, fraction: Fraction, distinct: bool) -> Self {
        let copies = distinct.then(BTreeMap::new);
        Self { data_type, fraction, values: SortedValues::default(), copies }
    }

    fn numbers(&self, values: &ArrayRef) -> Result<PrimitiveArray<T>> {
        if values.data_type() == &self.data_type {
            return Ok(values.as_primitive::<T>().clone());
        }
        Ok(cast(values, &self.data_type)?.as_primitive::<T>().clone())
    }

    fn result(&mut self) -> Option<T::Native> {
        let Fraction { numerator, denominator } = self.fraction;
        let steps = self.values.len().checked_sub(1)? as i128 * numerator;
        let (rank, rest) = (steps / denominator, steps % denominator);
        Some(match self.values.neighbours(rank as usize) {
            (below, Some(above)) if rest != 0 && above != below => {
                T::between(T::number(below), T::number(above), rest as f64 / denominator as f64)
            }
            (below, _) => T::number(below),
        })
    }
}

impl<T: Number> Accumulator for Percentile<T> {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        let numbers = self.numbers(&values[0])?;
        match &mut self.copies {
            Some(copies) => {
                let keys = numbers.iter().flatten().map(|number| T::key(number, true));
                self.values.extend(keys.filter(|key| {
                    let copies = copies.entry(*key).or_default();
                    *copies += 1;
                    *copies == 1
                }));
            }
            None if numbers.null_count() == 0 => {
                self.values.extend(numbers.values().iter().map(|number| T::key(*number, false)));
            }
            None => self.values.extend(numbers.iter().flatten().map(|it| T::key(it, false))),
        }
        Ok(())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        ScalarValue::new_primitive::<T>(self.result(), &self.data_type)
    }

    fn size(&self) -> usize {
        // The nodes of a tree are at least half full.
        let copies = 2 * self.copies.as_ref().map_or(0, BTreeMap::len);
        size_of_val(self) + self.values.memory_bytes() + copies * size_of::<(T::Key, usize)>()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = PrimitiveArray::<T>::from_iter_values(self.values.iter().map(T::number));
        let values = values.with_data_type(self.data_type.clone());
        let offsets = OffsetBuffer::from_lengths([values.len()]);
        let field = Arc::new(Field::new_list_field(self.data_type.clone(), true));
        let list = ListArray::try_new(field, offsets, Arc::new(values), None)?;
        Ok(vec![ScalarValue::List(Arc::new(list))])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        states[0].as_list::<i32>().iter().flatten().try_for_each(|list| self.update_batch(&[list]))
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        for number in self.numbers(&values[0])?.iter().flatten() {
            let key = T::key(number, self.copies.is_some());
            if let Some(copies) = &mut self.copies {
                if let Some(copies) = copies.get_mut(&key).filter(|copies| **copies > 1) {
                    *copies -= 1;
                    continue;
                }
                copies.remove(&key);
            }
            self.values.remove(key);
        }
        Ok(())
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{Decimal128Array, Float64Array};

    use super::*;

    fn doubles(values: &[f64]) -> [ArrayRef; 1] {
        [Arc::new(Float64Array::from(values.to_vec()))]
    }

    fn percentile(fraction: Fraction, distinct: bool, values: &[f64]) -> ScalarValue {
        let mut accumulator = of_doubles(fraction, distinct);
        accumulator.update_batch(&doubles(values)).unwrap();
        let first = accumulator.evaluate().unwrap();
        assert_eq!(accumulator.evaluate().unwrap(), first, "sorting agrees with selecting");
        first
    }

    #[test]
    fn values_between_are_interpolated_as_the_fraction_is_written() {
        let nines = |last: f64| [vec![0.0; 9], vec![last]].concat();
        for (fraction, values, expected) in [
            (0.9, nines(1e9), 100_000_000.0),
            (0.9, nines(1e300), 1e299),
            (0.5, vec![4.0, 1.0, 2.0, 3.0], 2.5),
            (0.5, vec![-4.0, -1.0, -2.0, 3.0], -1.5),
            (0.0, vec![3.0, 1.0], 1.0),
            (1.0, vec![3.0, 1.0], 3.0),
            (0.3, vec![7.0], 7.0),
            (0.5, vec![-1.7e308, 1.7e308], 0.0_f64),
        ] {
            let found = percentile(Fraction::new(fraction), false, &values);
            assert_eq!(found, expected.into(), "{fraction}");
        }
        let tenths: Vec<f64> = (0..=10).map(f64::from).collect();
        for tenth in 0..=10 {
            let fraction = Fraction::new(f64::from(tenth) / 10.0);
            assert_eq!(percentile(fraction, false, &tenths), f64::from(tenth).into());
            assert_eq!(percentile(fraction.turned(), false, &tenths), f64::from(10 - tenth).into());
        }
        assert!(percentile(Fraction::HALF, false, &[]).is_null());
        assert_eq!(Fraction::new(1e-300), Fraction { numerator: 0, denominator: 10_i128.pow(18) });
    }

    #[test]
    fn a_state_resumes_where_another_has_stopped() {
        let values: ArrayRef = Arc::new(Float64Array::from(vec![Some(1.0), None, Some(1.0)]));
        for (distinct, expected) in [(false, 1.0_f64), (true, 2.5)] {
            let mut first = of_doubles(Fraction::HALF, distinct);
            first.update_batch(&[Arc::clone(&values)]).unwrap();
            let state = first.state().unwrap()[0].to_array().unwrap();
            let mut second = of_doubles(Fraction::HALF, distinct);
            second.merge_batch(&[state]).unwrap();
            second.update_batch(&doubles(&[4.0])).unwrap();
            assert_eq!(second.evaluate().unwrap(), expected.into());
        }
    }

    #[test]
    fn distinct_numbers_are_those_that_grouping_tells_apart() {
        let values = [1.0, 1.0, 0.0, -0.0, f64::NAN, -f64::NAN, f64::NAN];
        assert_eq!(percentile(Fraction::HALF, true, &values), 1.0_f64.into());
    }

    #[test]
    fn a_distinct_number_stays_until_its_last_copy_is_retracted() {
        let mut accumulator = of_doubles(Fraction::HALF, true);
        accumulator.update_batch(&doubles(&[1.0, 1.0, 3.0])).unwrap();
        for expected in [2.0_f64, 3.0] {
            accumulator.retract_batch(&doubles(&[1.0])).unwrap();
            assert_eq!(accumulator.evaluate().unwrap(), expected.into());
        }
    }

    #[test]
    fn the_middle_of_two_decimals_is_rounded_towards_zero_and_does_not_overflow() {
        let (data_type, most) = (DataType::Decimal128(38, 0), 10_i128.pow(38) - 1);
        for (values, expected) in [([-1, -2], -1), ([1, 2], 1), ([most, most - 1], most - 1)] {
            let values = Decimal128Array::from(values.to_vec()).with_data_type(data_type.clone());
            let mut accumulator = of_decimals(data_type.clone(), false);
            accumulator.update_batch(&[Arc::new(values)]).unwrap();
            let expected = ScalarValue::Decimal128(Some(expected), 38, 0);
            assert_eq!(accumulator.evaluate().unwrap(), expected);
        }
    }
}
