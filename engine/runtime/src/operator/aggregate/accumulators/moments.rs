//! Retractable sums, averages and variances of floats.
//!
//! In floating point, 1e20 + 1 - 1e20 is 0, and an infinity cannot be subtracted again. Sums are
//! therefore exact and non-finite values are counted separately, so a result depends only on the
//! remaining rows.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BinaryArray, Float64Array, Int64Array};
use arrow::datatypes::Float64Type;
use rainstorm_core::{Error, Result};

use super::exact_sum::{ExactSum, rounded};
use super::{GroupAccumulator, each_row, integers, mismatch};
use crate::state::memory::pages::Pages;

/// The statistic that is computed from a group's moments.
#[derive(Debug, Clone, Copy)]
pub(super) enum Statistic {
    Sum,
    Average,
    /// The sample or population variance, or its square root, the standard deviation.
    Spread {
        of_sample: bool,
        is_root: bool,
    },
}

impl Statistic {
    /// Returns the statistic that an aggregate function computes, if it is one of these.
    pub(super) fn named(function: &str) -> Option<Self> {
        Some(match function {
            "sum" => Self::Sum,
            "avg" => Self::Average,
            "var" => Self::Spread { of_sample: true, is_root: false },
            "var_pop" => Self::Spread { of_sample: false, is_root: false },
            "stddev" => Self::Spread { of_sample: true, is_root: true },
            "stddev_pop" => Self::Spread { of_sample: false, is_root: true },
            _ => return None,
        })
    }
}

/// A value of each class that is counted; 0 stands for all finite ones.
const CLASSES: [f64; 4] = [0.0, f64::INFINITY, f64::NEG_INFINITY, f64::NAN];

#[derive(Default)]
struct Group {
    /// The number of values in each of [`CLASSES`].
    counts: [i64; CLASSES.len()],
    sum: ExactSum,
    squares: ExactSum,
}

impl Group {
    fn add(&mut self, value: f64, weight: i64, statistic: Statistic) {
        let class = match value {
            f64::INFINITY => 1,
            f64::NEG_INFINITY => 2,
            _ if value.is_nan() => 3,
            _ => 0,
        };
        self.counts[class] += weight;
        if value.is_finite() {
            self.sum.add(value, weight);
            if matches!(statistic, Statistic::Spread { .. }) {
                self.squares.add_square(value, weight);
            }
        }
    }

    fn result(&self, statistic: Statistic) -> Option<f64> {
        let count: i64 = self.counts.iter().sum();
        let present = CLASSES.into_iter().zip(self.counts).filter(|(_, count)| *count > 0);
        let beyond: f64 = present.map(|(value, _)| value).sum();
        Some(match statistic {
            _ if count <= 0 => return None,
            Statistic::Spread { of_sample: true, .. } if count == 1 => return None,
            Statistic::Sum | Statistic::Average if beyond.is_infinite() => beyond,
            _ if !beyond.is_finite() => f64::NAN,
            Statistic::Sum => rounded(self.sum.value(), 1.0),
            Statistic::Average => rounded(self.sum.value(), count as f64),
            Statistic::Spread { of_sample, is_root } => {
                let variance = self.variance(count, count - i64::from(of_sample));
                if is_root { variance.sqrt() } else { variance }
            }
        })
    }

    /// Returns (n Σx² - (Σx)²) / (n × `freedom`).
    fn variance(&self, count: i64, freedom: i64) -> f64 {
        let ((sum, of_sum), (squares, of_squares)) = (self.sum.value(), self.squares.value());
        let exponent = of_squares.min(2 * of_sum);
        let difference = ((squares * count) << (of_squares - exponent))
            - (sum.pow(2) << (2 * of_sum - exponent));
        // It can be negative while a retraction waits for its insertion.
        rounded((difference, exponent), count as f64 * freedom as f64).max(0.0)
    }

    fn heap_bytes(&self) -> usize {
        self.sum.heap_bytes() + self.squares.heap_bytes()
    }
}

/// Keeps the count, the exact sum and, if needed, the exact sum of squares of each group.
///
/// State: the sum, the sum of squares, then the counts of finite, +∞, -∞ and NaN values.
pub(super) struct Moments {
    statistic: Statistic,
    groups: Pages<Group>,
    heap_bytes: usize,
}

impl Moments {
    /// Creates an instance without groups.
    pub(super) fn new(statistic: Statistic) -> Self {
        Self { statistic, groups: Pages::default(), heap_bytes: 0 }
    }
}

impl GroupAccumulator for Moments {
    fn grow(&mut self, groups: usize) {
        self.groups.grow(groups, Group::default);
    }

    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()> {
        let values = args[0]
            .as_primitive_opt::<Float64Type>()
            .ok_or_else(|| Error::Internal(format!("moments of {}", args[0].data_type())))?;
        each_row(ids, values.nulls(), weights, |row, id, weight| {
            let group = &mut self.groups[id];
            self.heap_bytes -= group.heap_bytes();
            group.add(values.value(row), weight, self.statistic);
            self.heap_bytes += group.heap_bytes();
        });
        Ok(())
    }

    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef> {
        let results = ids.iter().map(|id| self.groups[*id as usize].result(self.statistic));
        Ok(Arc::new(results.collect::<Float64Array>()))
    }

    fn is_zero(&self, id: u32) -> bool {
        let Group { counts, sum, squares } = &self.groups[id as usize];
        *counts == [0; CLASSES.len()] && sum.is_zero() && squares.is_zero()
    }

    fn free(&mut self, ids: &[u32]) {
        for id in ids {
            self.heap_bytes -= std::mem::take(&mut self.groups[*id as usize]).heap_bytes();
        }
    }

    fn state_columns(&self) -> usize {
        2 + CLASSES.len()
    }

    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        let groups = || ids.iter().map(|id| &self.groups[*id as usize]);
        let mut state: Vec<ArrayRef> = vec![
            Arc::new(BinaryArray::from_iter_values(groups().map(|group| group.sum.to_bytes()))),
            Arc::new(BinaryArray::from_iter_values(groups().map(|group| group.squares.to_bytes()))),
        ];
        for class in 0..CLASSES.len() {
            let counts = groups().map(|group| group.counts[class]);
            state.push(Arc::new(Int64Array::from_iter_values(counts)));
        }
        Ok(state)
    }

    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()> {
        let [sums, squares, counts @ ..] = state else {
            return Err(Error::Internal("accumulator state has no sum columns".to_owned()));
        };
        for (row, id) in ids.iter().enumerate() {
            let read = |sums: &ArrayRef| {
                let bytes = sums.as_binary_opt::<i32>().map(|sums| sums.value(row));
                bytes.and_then(ExactSum::from_bytes).ok_or_else(|| mismatch("an exact sum", sums))
            };
            let group = &mut self.groups[*id as usize];
            (group.sum, group.squares) = (read(sums)?, read(squares)?);
            for (count, counts) in group.counts.iter_mut().zip(counts) {
                *count = integers(counts)?.value(row);
            }
            self.heap_bytes += group.heap_bytes();
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes() + self.heap_bytes
    }
}
