//! The accumulator that counts the occurrences of each value, in sorted order.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, Int64Array, MapArray, StructArray, new_empty_array,
};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{CastOptions, SortOptions, cast_with_options};
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use arrow::row::{RowConverter, SortField};
use datafusion::common::utils::SingleRowListArrayBuilder;
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::Accumulator;
use rainstorm_core::condition::Condition;

use crate::aggregate::percentile::Fraction;

/// An estimate of the memory of an entry apart from its key, in bytes.
const ENTRY_BYTES: usize = 64;

/// The result that is read from the counts.
#[derive(Debug)]
pub(super) enum Reading {
    /// A map from each value to its count.
    All,
    /// The first of the values with the highest count.
    MostFrequent,
    /// For each fraction, a number between two neighboring values.
    Interpolated(Vec<f64>),
    /// For each fraction, the first value that reaches it.
    Discrete(Vec<f64>),
}

/// State: a list of the distinct values and a list of their counts. Neither evaluation nor reading
/// the state consumes it, and any value can be retracted.
#[derive(Debug)]
pub(super) struct Counts {
    reading: Reading,
    result: DataType,
    /// Whether each value counts once, however often it occurs.
    distinct: bool,
    converter: RowConverter,
    /// The positive count of each value, by its bytes in Arrow's row format.
    by_value: BTreeMap<Box<[u8]>, i64>,
    key_bytes: usize,
}

impl Counts {
    pub(super) fn new(
        reading: Reading,
        value: &DataType,
        result: &DataType,
        descending: bool,
        distinct: bool,
    ) -> Result<Self> {
        let order = SortOptions::new(descending, !descending);
        let converter = RowConverter::new(vec![SortField::new_with_options(value.clone(), order)])?;
        let result = result.clone();
        Ok(Self { reading, result, distinct, converter, by_value: BTreeMap::new(), key_bytes: 0 })
    }

    /// Adds values, or with a negative `sign` removes them. NULLs are skipped, and so are values
    /// whose frequency is not positive.
    fn add(
        &mut self,
        values: &ArrayRef,
        frequencies: Option<&Int64Array>,
        sign: i64,
    ) -> Result<()> {
        let keys = self.converter.convert_columns(std::slice::from_ref(values))?;
        for row in (0..values.len()).filter(|row| values.is_valid(*row)) {
            let frequency =
                frequencies.map_or(1, |it| if it.is_valid(row) { it.value(row) } else { 0 });
            let (key, change) = (keys.row(row).data(), frequency.max(0) * sign);
            if let Some(count) = self.by_value.get_mut(key) {
                let Some(changed) = count.checked_add(change) else {
                    return Err(Condition::OutOfRange
                        .error("the sum of the frequencies does not fit BIGINT"));
                };
                *count = changed;
                if changed <= 0 {
                    self.by_value.remove(key);
                    self.key_bytes -= key.len();
                }
            } else if change > 0 {
                self.by_value.insert(key.into(), change);
                self.key_bytes += key.len();
            }
        }
        Ok(())
    }

    fn add_arguments(&mut self, arguments: &[ArrayRef], sign: i64) -> Result<()> {
        let frequencies = arguments.get(2).and_then(|it| it.as_primitive_opt::<Int64Type>());
        self.add(&arguments[0], frequencies, sign)
    }

    /// Returns each value with the number of times that it counts.
    fn entries(&self) -> impl Iterator<Item = (&[u8], i64)> {
        self.by_value.iter().map(|(key, count)| (&**key, if self.distinct { 1 } else { *count }))
    }

    fn decoded<'a>(&self, keys: impl IntoIterator<Item = &'a [u8]>) -> Result<ArrayRef> {
        let parser = self.converter.parser();
        let rows: Vec<_> = keys.into_iter().map(|key| parser.parse(key)).collect();
        Ok(self.converter.convert_rows(rows)?.swap_remove(0))
    }

    fn total(&self) -> i128 {
        self.entries().map(|(_, count)| i128::from(count)).sum()
    }

    /// Returns the value of a rank that is counted from 0, or else the last value.
    fn at_rank(&self, mut rank: i128) -> &[u8] {
        let mut found: &[u8] = &[];
        for (key, count) in self.entries() {
            (found, rank) = (key, rank - i128::from(count));
            if rank < 0 {
                break;
            }
        }
        found
    }

    /// Interpolates in the order of operations that gives Flink's last digit.
    fn interpolated(&self, fraction: f64) -> Result<f64> {
        let position = fraction * (self.total() - 1) as f64 + 1.0;
        let (lower, upper) = (position.floor(), position.ceil());
        let keys = [lower, upper].map(|rank| self.at_rank(rank as i128 - 1));
        let numbers = self.decoded(keys)?;
        let numbers = numbers.as_primitive::<Float64Type>();
        if keys[0] == keys[1] {
            return Ok(numbers.value(0));
        }
        Ok((upper - position) * numbers.value(0) + (position - lower) * numbers.value(1))
    }

    /// Returns the only value, or all of them if an array of fractions was given.
    fn one_or_all(&self, values: ArrayRef, fractions: &[f64]) -> Result<ScalarValue> {
        match fractions {
            [_] if *values.data_type() == self.result => ScalarValue::try_from_array(&values, 0),
            _ => Ok(list(values)),
        }
    }
}

fn list(values: ArrayRef) -> ScalarValue {
    SingleRowListArrayBuilder::new(values).build_list_scalar()
}

/// Returns a map without entries.
pub(super) fn empty_map(data_type: &DataType) -> Result<ScalarValue> {
    let no_maps = new_empty_array(data_type);
    map(data_type, no_maps.as_map().entries().columns().to_vec())
}

fn map(data_type: &DataType, keys_and_values: Vec<ArrayRef>) -> Result<ScalarValue> {
    let DataType::Map(field, _) = data_type else { return internal_err!("{data_type} is no map") };
    let DataType::Struct(pair) = field.data_type() else { return internal_err!("no entries") };
    let entries = StructArray::try_new(pair.clone(), keys_and_values, None)?;
    let offsets = OffsetBuffer::from_lengths([entries.len()]);
    let map = MapArray::try_new(Arc::clone(field), offsets, entries, None, false)?;
    Ok(ScalarValue::Map(Arc::new(map)))
}

impl Accumulator for Counts {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add_arguments(values, 1)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add_arguments(values, -1)
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        match &self.reading {
            Reading::All => {
                let counts = Int64Array::from_iter_values(self.entries().map(|(_, count)| count));
                let strictly = CastOptions { safe: false, ..CastOptions::default() };
                let counts = cast_with_options(&counts, &DataType::Int32, &strictly)?;
                map(&self.result, vec![self.decoded(self.entries().map(|(key, _)| key))?, counts])
            }
            _ if self.by_value.is_empty() => ScalarValue::try_from(&self.result),
            Reading::MostFrequent => {
                let most = self.entries().min_by_key(|(_, count)| Reverse(*count));
                ScalarValue::try_from_array(&self.decoded(most.map(|(key, _)| key))?, 0)
            }
            Reading::Interpolated(fractions) => {
                let numbers = fractions.iter().map(|fraction| self.interpolated(*fraction));
                let numbers = Float64Array::from(numbers.collect::<Result<Vec<_>>>()?);
                self.one_or_all(Arc::new(numbers), fractions)
            }
            Reading::Discrete(fractions) => {
                let total = self.total();
                let reaching = |it: &f64| self.at_rank(Fraction::new(*it).rounded_up(total) - 1);
                self.one_or_all(self.decoded(fractions.iter().map(reaching))?, fractions)
            }
        }
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let values = self.decoded(self.by_value.keys().map(|key| &**key))?;
        let counts = Int64Array::from_iter_values(self.by_value.values().copied());
        Ok(vec![list(values), list(Arc::new(counts))])
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let (values, counts) = (states[0].as_list::<i32>(), states[1].as_list::<i32>());
        for pair in values.iter().zip(counts.iter()) {
            if let (Some(values), Some(counts)) = pair {
                self.add(&values, Some(counts.as_primitive()), 1)?;
            }
        }
        Ok(())
    }

    fn size(&self) -> usize {
        size_of_val(self)
            + self.converter.size()
            + self.key_bytes
            + self.by_value.len() * ENTRY_BYTES
    }
}
