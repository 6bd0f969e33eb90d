//! Joins a few rows with those that an index has for their keys.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray as _, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{and, filter, filter_record_batch, take_arrays};
use rainstorm_core::batch::record_batch;
use rainstorm_planner::indexed::{IndexJoin, Kept};
use rainstorm_relation::index::encode;

use super::values::converted;
use super::{Declined, Executor, Result};

/// The position of an outer row, and that of an inner row.
type Pair = (u32, u32);

impl Executor<'_> {
    pub(super) async fn join(&mut self, join: &IndexJoin) -> Result<RecordBatch> {
        let outer = self.run(&join.outer).await?;
        let mut kept = self.keeping(&join.inner, None);
        let mut outer_keys = Vec::new();
        if outer.num_rows() > 0 {
            let keys = join.on.iter().map(|(key, _)| self.evaluate(key, &outer));
            outer_keys = keys.collect::<Result<_>>()?;
            self.look_up(&join.index, &probed_values(join, &outer_keys)?, &mut kept).await?;
        }
        let (inner, mut pairs) = (kept.finish()?, Vec::new());
        if inner.num_rows() > 0 {
            let keys = join.on.iter().map(|(_, key)| self.evaluate(key, &inner));
            pairs = self.equal_keys(&outer_keys, &keys.collect::<Result<Vec<_>>>()?)?;
        }
        let rows_of = |pairs: &[(u32, Option<u32>)]| paired_rows(join, &outer, &inner, pairs);
        let whole = |pairs: &[Pair]| -> Vec<_> {
            pairs.iter().map(|(outer, inner)| (*outer, Some(*inner))).collect()
        };
        if let Some(condition) = join.filter.as_ref().filter(|_| !pairs.is_empty()) {
            let is_met = self.evaluate(condition, &rows_of(&whole(&pairs))?)?;
            let mut is_met = is_met.as_boolean_opt().ok_or(Declined)?.iter();
            pairs.retain(|_| is_met.next() == Some(Some(true)));
        }
        let mut is_matched = [vec![false; outer.num_rows()], vec![false; inner.num_rows()]];
        for (outer, inner) in &pairs {
            is_matched[0][*outer as usize] = true;
            is_matched[1][*inner as usize] = true;
        }
        let [of_outer, of_inner] = is_matched;
        Ok(match join.kept {
            Kept::Pairs => rows_of(&whole(&pairs))?,
            Kept::PairsAndOuter => {
                let mut all = whole(&pairs);
                all.extend(
                    (0..)
                        .zip(of_outer)
                        .filter(|(_, has_pair)| !has_pair)
                        .map(|(row, _)| (row, None)),
                );
                all.sort_unstable();
                rows_of(&all)?
            }
            Kept::MatchedOuter => filter_record_batch(&outer, &of_outer.into())?,
            Kept::UnmatchedOuter => filter_record_batch(
                &outer,
                &of_outer.iter().map(|has_pair| Some(!has_pair)).collect(),
            )?,
            Kept::MatchedInner => filter_record_batch(&inner, &of_inner.into())?,
        })
    }

    /// Returns the pairs of rows with equal keys. NULL equals nothing.
    fn equal_keys(&self, outer: &[ArrayRef], inner: &[ArrayRef]) -> Result<Vec<Pair>> {
        let is_plain = |(outer, inner): (&ArrayRef, &ArrayRef)| {
            outer.data_type() == inner.data_type() && !outer.data_type().is_nested()
        };
        outer.iter().zip(inner).all(is_plain).then_some(()).ok_or(Declined)?;
        let nulls: Vec<_> = inner.iter().filter_map(Array::logical_nulls).collect();
        let (outer, inner) = (encode(outer)?, encode(inner)?);
        let mut rows_by_key = HashMap::<_, Vec<u32>>::new();
        for (row, key) in inner.iter().enumerate() {
            if nulls.iter().all(|nulls| nulls.is_valid(row)) {
                rows_by_key.entry(key.data()).or_default().push(row as u32);
            }
        }
        let mut pairs = Vec::new();
        for (key, row) in outer.iter().zip(0..) {
            pairs.extend(
                rows_by_key.get(key.data()).into_iter().flatten().map(|other| (row, *other)),
            );
            (pairs.len() <= self.limits.rows).then_some(()).ok_or(Declined)?;
        }
        Ok(pairs)
    }
}

/// Returns the keys of the outer side that the index may have, in its types.
fn probed_values(join: &IndexJoin, keys: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
    let mut is_possible = BooleanArray::from(vec![true; keys[0].len()]);
    let mut values = Vec::with_capacity(join.probed);
    for (column, key) in join.index.iter().zip(&keys[..join.probed]) {
        let (key, is_exact) =
            converted(key, join.inner.relation.schema.field(*column).data_type())?;
        is_possible = and(&is_possible, &is_exact)?;
        values.push(key);
    }
    values.iter().map(|column| Ok(filter(column, &is_possible)?)).collect()
}

/// Returns the left and then the right columns of pairs. A missing inner row has NULLs.
fn paired_rows(
    join: &IndexJoin,
    outer: &RecordBatch,
    inner: &RecordBatch,
    pairs: &[(u32, Option<u32>)],
) -> Result<RecordBatch> {
    let of_outer: UInt32Array = pairs.iter().map(|(row, _)| *row).collect();
    let of_inner: UInt32Array = pairs.iter().map(|(_, row)| *row).collect();
    let mut sides = [
        take_arrays(outer.columns(), &of_outer, None)?,
        take_arrays(inner.columns(), &of_inner, None)?,
    ];
    if !join.is_outer_left {
        sides.reverse();
    }
    Ok(record_batch(Arc::clone(&join.pairs), sides.concat(), pairs.len())?)
}
