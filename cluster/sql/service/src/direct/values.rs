//! Converts the values that a query compares with the columns of an index to the types of those columns.

use std::ops::Bound;
use std::sync::Arc;

use arrow::array::{
    Array as _, ArrayRef, BooleanArray, UInt32Array, new_empty_array, new_null_array,
};
use arrow::compute::kernels::cmp::eq;
use arrow::compute::{cast, is_not_null, prep_null_mask_filter, take};
use arrow::datatypes::DataType;
use rainstorm_planner::indexed::{Access, ColumnBound, TableRead};
use rainstorm_relation::index::encode;

use super::{Declined, Executor, Result, joined};

/// The encoded lower and upper bound of a column.
pub(super) type Bounds = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// Converts values to a type. Also returns which of them are not NULL, and have kept their value.
pub(super) fn converted(values: &ArrayRef, to: &DataType) -> Result<(ArrayRef, BooleanArray)> {
    if values.data_type() == to {
        return Ok((Arc::clone(values), is_not_null(values)?));
    }
    let converted = cast(values, to)?;
    let is_same = eq(&cast(&converted, values.data_type())?, values)?;
    let has_nulls = is_same.nulls().is_some();
    Ok((converted, if has_nulls { prep_null_mask_filter(&is_same) } else { is_same }))
}

impl Executor<'_> {
    /// Returns all combinations of the values that the first columns of an index may have, by column.
    pub(crate) fn index_values(&self, read: &TableRead, access: &Access) -> Result<Vec<ArrayRef>> {
        let mut lists = Vec::with_capacity(access.values.len());
        for (column, allowed) in access.index.iter().zip(&access.values) {
            let data_type = read.relation.schema.field(*column).data_type();
            let mut list = Vec::with_capacity(allowed.len());
            for value in allowed {
                let Some(value) = value else {
                    list.push(new_null_array(data_type, 1));
                    continue;
                };
                let (value, is_exact) = converted(&self.constant(value)?, data_type)?;
                list.extend(is_exact.value(0).then_some(value));
            }
            lists.push(if list.is_empty() { new_empty_array(data_type) } else { joined(list)? });
        }
        let count = lists.iter().fold(1_usize, |count, list| count.saturating_mul(list.len()));
        if count > self.limits.rows {
            return Err(Declined);
        }
        let mut period = 1;
        let combine = |list: ArrayRef| {
            let positions = (0..count).map(|row| (row / period % list.len()) as u32);
            let column = if count == list.len() {
                Arc::clone(&list)
            } else {
                take(&list, &positions.collect::<UInt32Array>(), None)?
            };
            period *= list.len();
            Ok(column)
        };
        lists.into_iter().map(combine).collect()
    }

    /// Returns the closest of some bounds, or `None` if no value is within them.
    pub(super) fn bounds(&self, all: &[ColumnBound], column: &DataType) -> Result<Option<Bounds>> {
        let (mut lower, mut upper) = (Bound::Unbounded, Bound::Unbounded);
        for ColumnBound { value, is_lower, is_inclusive } in all {
            let value = self.constant(value)?;
            if value.logical_null_count() > 0 {
                return Ok(None);
            }
            let (value, is_exact) = converted(&value, column)?;
            // It is beyond the range of the type.
            if value.is_null(0) {
                continue;
            }
            let key = encode(&[value])?.row(0).data().to_vec();
            let known: &mut Bound<Vec<u8>> = if *is_lower { &mut lower } else { &mut upper };
            if let Bound::Included(other) | Bound::Excluded(other) = known
                && (key <= *other) == *is_lower
            {
                continue;
            }
            // No value of the column is between a rounded bound and the real one.
            let is_inclusive = *is_inclusive || !is_exact.value(0);
            *known = if is_inclusive { Bound::Included(key) } else { Bound::Excluded(key) };
        }
        Ok(Some((lower, upper)))
    }
}
