//! `Unnest`: one row per array element.

use std::sync::Arc;

use arrow::array::{Array, AsArray, Int8Array, ListArray, RecordBatch, UInt32Array};
use arrow::compute::take;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::wide::copied_row_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_BYTES, TARGET_BATCH_ROWS};
use rainstorm_core::graph::UnnestSpec;
use rainstorm_core::{Error, Result};

use super::adapter::Expansion;
use crate::operator::Output;

/// Repeats each row for the elements of its arrays, pausing after each full batch. It has no state.
pub(crate) struct Unnest {
    spec: UnnestSpec,
    schema: SchemaRef,
    /// The batch in progress, with its next element.
    rest: Option<(Batch, Element)>,
}

/// An input row and an index into its arrays.
type Element = (usize, usize);

impl Unnest {
    /// Creates the operator, whose output has `schema`.
    pub(crate) fn new(spec: &UnnestSpec, schema: &SchemaRef) -> Self {
        Self { spec: spec.clone(), schema: Arc::clone(schema), rest: None }
    }

    fn gather(&self, batch: &Batch, arrays: &[&ListArray], elements: &[Element]) -> Result<Batch> {
        let rows = UInt32Array::from_iter_values(elements.iter().map(|(row, _)| *row as u32));
        let columns = batch.rows().columns().iter().enumerate().map(|(index, column)| {
            match self.spec.arrays.iter().position(|array| *array == index) {
                Some(array) => take(arrays[array].values(), &places(arrays[array], elements), None),
                None => take(column, &rows, None),
            }
        });
        let gathered = columns
            .collect::<Result<_, _>>()
            .and_then(|columns| RecordBatch::try_new(Arc::clone(&self.schema), columns))
            .map_err(|error| Error::compute("expand arrays into rows", error))?;
        let Some(weights) = batch.weights() else { return Ok(Batch::insert(gathered)) };
        let weights = elements.iter().map(|(row, _)| weights.value(*row));
        Batch::changes(gathered, Int8Array::from_iter_values(weights))
    }
}

/// Returns the length of a row's array, `None` if it is null.
fn length(arrays: &ListArray, row: usize) -> Option<usize> {
    arrays.is_valid(row).then(|| arrays.value_length(row) as usize)
}

/// Returns the index of each element in the list's values; NULL past the end of an array.
fn places(arrays: &ListArray, elements: &[Element]) -> UInt32Array {
    let place = |(row, place): &Element| {
        (*place < length(arrays, *row)?)
            .then(|| arrays.value_offsets()[*row] as u32 + *place as u32)
    };
    elements.iter().map(place).collect()
}

impl Expansion for Unnest {
    fn begin(&mut self, batch: Batch, out: &mut Output) -> Result<()> {
        self.rest = Some((batch, (0, 0)));
        self.resume(out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let Some((batch, (first_row, first_place))) = self.rest.take() else { return Ok(()) };
        let arrays = self.spec.arrays.iter().map(|array| batch.column(*array).as_list_opt());
        let arrays: Option<Vec<&ListArray>> = arrays.collect();
        let arrays = arrays
            .ok_or_else(|| Error::Internal("the argument of UNNEST is not an array".to_owned()))?;
        let of_null = usize::from(self.spec.keeps_nulls);
        let mut elements = (first_row..batch.num_rows()).flat_map(|row| {
            let lengths = arrays.iter().map(|arrays| length(arrays, row).unwrap_or(of_null));
            let first = if row == first_row { first_place } else { 0 };
            (first..lengths.max().unwrap_or(0)).map(move |place| (row, place))
        });
        let (mut some, mut bytes) = (Vec::new(), 0);
        let row_bytes = copied_row_bytes(batch.rows(), &self.spec.arrays);
        while some.len() < TARGET_BATCH_ROWS
            && bytes < TARGET_BATCH_BYTES
            && let Some(element) = elements.next()
        {
            bytes += row_bytes(element.0);
            some.push(element);
        }
        let next = elements.next();
        drop(row_bytes);
        if !some.is_empty() {
            out.push(self.gather(&batch, &arrays, &some)?)?;
        }
        if let Some(next) = next {
            self.rest = Some((batch, next));
            out.pause();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::Int64Type;

    use super::*;
    use crate::operator::testing::schema;

    #[test]
    fn a_long_array_is_retracted_in_several_batches() {
        let long = (0..=TARGET_BATCH_ROWS as i64).map(Some).collect();
        let arrays = [Some(vec![Some(-1)]), None, Some(Vec::new()), Some(long)];
        let arrays = ListArray::from_iter_primitive::<Int64Type, _, _>(arrays);
        let rows = RecordBatch::try_from_iter([("a", Arc::new(arrays) as _)]).unwrap();
        let batch = Batch::changes(rows, vec![1, 1, 1, -1].into()).unwrap().slice(1, 3);
        let spec = UnnestSpec { arrays: vec![0], keeps_nulls: true };
        let mut out = Output::default();
        let mut unnest = Unnest::new(&spec, &schema("a:int"));
        unnest.begin(batch, &mut out).unwrap();
        let mut batches: Vec<Batch> = out.drain().collect();
        assert!(batches.len() == 1 && out.take_pause());
        unnest.resume(&mut out).unwrap();
        batches.extend(out.drain());
        assert!(!out.take_pause());
        assert_eq!(batches.iter().map(Batch::num_rows).collect::<Vec<_>>(), [TARGET_BATCH_ROWS, 2]);
        let elements = batches[0].column(0).as_primitive::<Int64Type>();
        assert_eq!(elements.iter().take(3).collect::<Vec<_>>(), [None, Some(0), Some(1)]);
        assert_eq!(batches[0].weights().unwrap().values()[..3], [1, -1, -1]);
    }
}
