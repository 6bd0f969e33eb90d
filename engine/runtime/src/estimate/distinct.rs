//! Estimates the distinct values of columns.

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use rainstorm_core::Result;
use rainstorm_core::hash::hash_columns;

use super::Sample;

impl Sample {
    /// Estimates the distinct values of some columns in all rows, from the share of the sampled values that
    /// occur once (Haas and Stokes). A value counts once in each block, because neighbors often share it.
    pub(super) fn distinct(&self, columns: &[usize]) -> Result<f64> {
        let mut blocks_of_value = BTreeMap::<u64, usize>::new();
        for block in &self.blocks {
            for value in values(block, columns)? {
                *blocks_of_value.entry(value).or_default() += 1;
            }
        }
        let occurrences: usize = blocks_of_value.values().sum();
        let single = blocks_of_value.values().filter(|blocks| **blocks == 1).count();
        let single = single as f64 / occurrences.max(1) as f64;
        Ok(blocks_of_value.len() as f64 / (1.0 - (1.0 - self.share()) * single))
    }

    /// Returns its share of all rows.
    pub(super) fn share(&self) -> f64 {
        let sampled: usize = self.blocks.iter().map(RecordBatch::num_rows).sum();
        (sampled as f64 / self.rows as f64).min(1.0)
    }
}

/// Counts the distinct values of some columns.
pub(super) fn distinct_in(rows: &RecordBatch, columns: &[usize]) -> Result<f64> {
    Ok(values(rows, columns)?.len() as f64)
}

/// Returns how many of the `values` in a number of `rows` are left in a random `share` of these rows.
pub(super) fn remaining(values: f64, rows: f64, share: f64) -> f64 {
    values * (1.0 - (1.0 - share.min(1.0)).powf((rows / values).max(1.0)))
}

/// Returns the hash of each distinct value.
fn values(rows: &RecordBatch, columns: &[usize]) -> Result<Vec<u64>> {
    let columns: Vec<_> = columns.iter().map(|column| rows.column(*column).clone()).collect();
    let mut hashes = Vec::new();
    hash_columns(&columns, &mut hashes)?;
    hashes.resize(rows.num_rows(), 0);
    hashes.sort_unstable();
    hashes.dedup();
    Ok(hashes)
}
