//! Compares two sorted streams of rows.

use std::cmp::Ordering;
use std::sync::Arc;
use std::sync::atomic::{self, AtomicU64};

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::datatypes::{DataType, Float32Type, Float64Type};
use arrow::row::{Row, RowConverter, Rows, SortField};
use futures::TryStreamExt as _;
use futures::stream::BoxStream;
use rainstorm_core::{Error, Result};

use crate::script::differences::Side;

/// By how much two floats may differ, relative to the larger of their magnitudes and 1. A sum depends on
/// the order of its terms.
pub(super) const DOUBLE_TOLERANCE: f64 = 1e-9;
pub(super) const FLOAT_TOLERANCE: f64 = 1e-5;
/// How many unmatched rows may still find a partner among rows with the same exact columns.
const UNMATCHED_MAX: usize = 1000;

pub(super) type Batches = BoxStream<'static, Result<RecordBatch>>;

/// A batch, with its exact columns as bytes in their order.
struct Chunk {
    rows: RecordBatch,
    exact: Rows,
}

/// One row of a stream.
#[derive(Clone)]
pub(super) struct RowRef {
    chunk: Arc<Chunk>,
    pub(super) index: usize,
}

impl RowRef {
    pub(super) fn rows(&self) -> &RecordBatch {
        &self.chunk.rows
    }

    fn exact(&self) -> Row<'_> {
        self.chunk.exact.row(self.index)
    }

    fn float(&self, column: usize) -> Option<(f64, f64)> {
        let values = self.rows().column(column);
        values.is_valid(self.index).then(|| match values.data_type() {
            DataType::Float32 => {
                (values.as_primitive::<Float32Type>().value(self.index).into(), FLOAT_TOLERANCE)
            }
            _ => (values.as_primitive::<Float64Type>().value(self.index), DOUBLE_TOLERANCE),
        })
    }
}

/// The rows of two streams that are sorted by their `exact` columns and then by their `floats`.
pub(super) struct Merge {
    streams: [Batches; 2],
    /// The next row of each stream.
    heads: [Option<RowRef>; 2],
    converter: Option<RowConverter>,
    exact: Vec<usize>,
    floats: Vec<usize>,
    /// Floats that are close may be sorted in another order on each side, so these rows wait.
    unmatched: Vec<(Side, RowRef)>,
    /// Counts the rows of the first stream.
    expected_rows: Arc<AtomicU64>,
}

fn failed(error: arrow::error::ArrowError) -> Error {
    Error::compute("compare rows", error)
}

impl Merge {
    /// Begins to compare the rows that a relation should have with those that it has.
    pub(super) async fn new(
        streams: [Batches; 2],
        [exact, floats]: [Vec<usize>; 2],
        expected_rows: Arc<AtomicU64>,
    ) -> Result<Self> {
        let mut merge = Self {
            streams,
            heads: [None, None],
            converter: None,
            exact,
            floats,
            unmatched: Vec::new(),
            expected_rows,
        };
        merge.read(0).await?;
        merge.read(1).await?;
        Ok(merge)
    }

    async fn read(&mut self, side: usize) -> Result<()> {
        while let Some(rows) = self.streams[side].try_next().await? {
            if rows.num_rows() == 0 {
                continue;
            }
            let mut columns = rows.project(&self.exact).map_err(failed)?.columns().to_vec();
            if columns.is_empty() {
                columns.push(arrow::array::new_null_array(&DataType::Boolean, rows.num_rows()));
            }
            let fields = columns.iter().map(|column| SortField::new(column.data_type().clone()));
            let converter = match self.converter.take() {
                Some(converter) => converter,
                None => RowConverter::new(fields.collect()).map_err(failed)?,
            };
            let exact =
                self.converter.insert(converter).convert_columns(&columns).map_err(failed)?;
            if side == 0 {
                self.expected_rows.fetch_add(rows.num_rows() as u64, atomic::Ordering::Relaxed);
            }
            self.heads[side] = Some(RowRef { chunk: Arc::new(Chunk { rows, exact }), index: 0 });
            break;
        }
        Ok(())
    }

    async fn take(&mut self, side: usize) -> Result<Option<RowRef>> {
        let Some(row) = self.heads[side].take() else { return Ok(None) };
        if row.index + 1 < row.rows().num_rows() {
            self.heads[side] = Some(RowRef { index: row.index + 1, ..row.clone() });
        } else {
            self.read(side).await?;
        }
        Ok(Some(row))
    }

    fn compare(&self, left: &RowRef, right: &RowRef) -> Ordering {
        let of_float = |column: &usize| match (left.float(*column), right.float(*column)) {
            (Some((left, tolerance)), Some((right, _))) => {
                let difference = (left - right).abs();
                let is_close = difference.is_finite()
                    && difference <= tolerance * left.abs().max(right.abs()).max(1.0);
                if is_close || left.is_nan() && right.is_nan() {
                    Ordering::Equal
                } else {
                    left.total_cmp(&right)
                }
            }
            (left, right) => left.is_some().cmp(&right.is_some()),
        };
        let floats = || {
            self.floats.iter().map(of_float).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        };
        left.exact().cmp(&right.exact()).then_with(floats)
    }

    /// Returns the next row, with the side that has it unless both do. Rows come in the order of their
    /// exact columns.
    pub(super) async fn next(&mut self) -> Result<Option<(Option<Side>, RowRef)>> {
        loop {
            if let Some((_, waiting)) = self.unmatched.first() {
                let may_match =
                    self.heads.iter().flatten().any(|head| head.exact() == waiting.exact());
                if !may_match || self.floats.is_empty() || self.unmatched.len() > UNMATCHED_MAX {
                    let (side, row) = self.unmatched.remove(0);
                    return Ok(Some((Some(side), row)));
                }
            }
            let order = match &self.heads {
                [Some(expected), Some(actual)] => self.compare(expected, actual),
                [Some(_), None] => Ordering::Less,
                [None, _] => Ordering::Greater,
            };
            let (side, index) = if order.is_gt() { (Side::Extra, 1) } else { (Side::Missing, 0) };
            let Some(row) = self.take(index).await? else { return Ok(None) };
            if order.is_eq() {
                self.take(1).await?;
                return Ok(Some((None, row)));
            }
            let is_partner = |(known, other): &(Side, RowRef)| {
                *known != side && self.compare(other, &row).is_eq()
            };
            if let Some(partner) = self.unmatched.iter().position(is_partner) {
                self.unmatched.remove(partner);
                return Ok(Some((None, row)));
            }
            self.unmatched.push((side, row));
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Float64Array, Int32Array};
    use futures::StreamExt as _;

    use super::*;

    type Values = (i32, Option<f64>, f64);

    /// Returns the ids of the differing rows. Each row is a batch of its own.
    async fn differences(expected: &[Values], actual: &[Values]) -> Vec<(Side, i32)> {
        let batch = |&(id, first, second): &Values| {
            let columns: [ArrayRef; 3] = [
                Arc::new(Int32Array::from(vec![id])),
                Arc::new(Float64Array::from(vec![first])),
                Arc::new(Float64Array::from(vec![second])),
            ];
            Ok(RecordBatch::try_from_iter(["id", "x", "y"].into_iter().zip(columns)).unwrap())
        };
        let streams = [expected, actual]
            .map(|rows| futures::stream::iter(rows.iter().map(batch).collect::<Vec<_>>()).boxed());
        let mut merge = Merge::new(streams, [vec![0], vec![1, 2]], Arc::default()).await.unwrap();
        let mut found = Vec::new();
        while let Some((side, row)) = merge.next().await.unwrap() {
            found.extend(side.map(|side| {
                (side, row.rows().column(0).as_primitive::<arrow::datatypes::Int32Type>().value(0))
            }));
        }
        found
    }

    #[tokio::test]
    async fn each_copy_of_a_row_counts_and_floats_may_be_close() {
        let expected = [
            (1, None, 0.0),
            (1, None, 0.0),
            (2, Some(0.3), f64::NAN),
            (3, Some(1.0), 0.0),
            (4, Some(f64::INFINITY), 0.0),
        ];
        let actual = [
            (1, None, 1e-12),
            (2, Some(0.1 + 0.2), f64::NAN),
            (3, Some(1.000_001), 0.0),
            (4, Some(1.0), 0.0),
            (5, None, 0.0),
        ];
        let (missing, extra) = (Side::Missing, Side::Extra);
        assert_eq!(
            differences(&expected, &actual).await,
            [(missing, 1), (missing, 3), (extra, 3), (extra, 4), (missing, 4), (extra, 5)]
        );
    }

    #[tokio::test]
    async fn close_floats_may_be_sorted_in_another_order() {
        let (low, high) = (Some(0.3), Some(0.1 + 0.2));
        assert_eq!(
            differences(&[(1, low, 2.0), (1, high, 1.0)], &[(1, low, 1.0), (1, high, 2.0)]).await,
            []
        );
    }
}
