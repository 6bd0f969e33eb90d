//! Retractable sums, averages and variances of floats.
//!
//! In floating point, 1e20 + 1 - 1e20 is 0, and an infinity cannot be subtracted again. Sums are
//! therefore exact and non-finite values are counted separately, so a result depends only on the
//! remaining rows.

pub(crate) mod frames;
mod sum;

pub use self::frames::{exact_variant, is_exact_variant};
use self::sum::rounded;
pub use self::sum::{ExactSum, exact_sum_bytes};

/// The statistic that is computed from a group's moments.
#[derive(Debug, Clone, Copy)]
pub enum Statistic {
    /// The sum.
    Sum,
    /// The mean.
    Average,
    /// The sample or population variance, or its square root, the standard deviation.
    Spread {
        /// Whether the values are a sample.
        of_sample: bool,
        /// Whether it is the standard deviation.
        is_root: bool,
    },
}

impl Statistic {
    /// Returns the statistic that an aggregate function computes, if it is one of these.
    #[must_use]
    pub fn named(function: &str) -> Option<Self> {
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
pub const CLASSES: [f64; 4] = [0.0, f64::INFINITY, f64::NEG_INFINITY, f64::NAN];

/// The count, the sum and the sum of squares of some floats.
#[derive(Debug, Default)]
pub struct ExactMoments {
    /// The number of values in each of [`CLASSES`].
    pub counts: [i64; CLASSES.len()],
    /// The sum of the finite values.
    pub sum: ExactSum,
    /// The sum of their squares, if the statistic needs it.
    pub squares: ExactSum,
}

impl ExactMoments {
    /// Adds a value `weight` times, which is 1 or -1.
    pub fn add(&mut self, value: f64, weight: i64, statistic: Statistic) {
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

    /// Returns a statistic, or `None` for NULL.
    #[must_use]
    pub fn result(&self, statistic: Statistic) -> Option<f64> {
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

    /// Returns the size of the sums.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        self.sum.heap_bytes() + self.squares.heap_bytes()
    }
}
