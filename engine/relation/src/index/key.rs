//! The keys of indexes as bytes that sort like their values, and ranges of such keys.
//!
//! NULL sorts last. The encoding of some columns is a prefix of that with more columns. It may change with
//! the version of Arrow, so it is never stored.

use std::ops::{Bound, Range};

use arrow::array::ArrayRef;
use arrow::compute::SortOptions;
use arrow::row::{RowConverter, Rows, SortField};
use rainstorm_core::Result;
use rainstorm_core::batch::columns::normalise;

use crate::rows::columns::failed;

/// The first byte of NULL. That of any other value is less.
const NULL: u8 = 0xFF;

/// Encodes the key of each row.
///
/// # Errors
/// `Compute` if a type has no order.
pub fn encode(columns: &[ArrayRef]) -> Result<Rows> {
    let order = SortOptions { descending: false, nulls_first: false };
    let columns: Vec<_> = columns.iter().map(normalise).collect();
    let field = |column: &ArrayRef| SortField::new_with_options(column.data_type().clone(), order);
    let converter = RowConverter::new(columns.iter().map(field).collect());
    converter.and_then(|converter| converter.convert_columns(&columns)).map_err(failed)
}

/// The keys from `start` up to `end`, without that.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRange {
    start: Vec<u8>,
    end: Option<Vec<u8>>,
}

impl KeyRange {
    /// Returns the ascending ranges of the keys that begin with the values in a row of these columns.
    /// Without columns, that is the range of all keys.
    ///
    /// # Errors
    /// As [`encode`].
    pub fn of_values(columns: &[ArrayRef]) -> Result<Vec<Self>> {
        if columns.is_empty() {
            return Ok(vec![Self::default()]);
        }
        let keys = encode(columns)?;
        let mut ranges: Vec<_> =
            keys.iter().map(|key| Self::of_prefix(key.data().to_vec())).collect();
        ranges.sort_unstable();
        ranges.dedup();
        Ok(ranges)
    }

    fn of_prefix(start: Vec<u8>) -> Self {
        let last = start.iter().rposition(|byte| *byte < u8::MAX);
        let end = last.map(|last| [&start[..last], &[start[last] + 1]].concat());
        Self { start, end }
    }

    /// Narrows a range [of values](Self::of_values) to the keys whose next column is NULL.
    #[must_use]
    pub fn then_null(&self) -> Self {
        Self::of_prefix([&self.start[..], &[NULL]].concat())
    }

    /// Narrows a range [of values](Self::of_values) to the keys whose next column is within bounds, which
    /// are [encoded](encode) values. NULL is within none.
    #[must_use]
    pub fn then_between(&self, lower: Bound<&[u8]>, upper: Bound<&[u8]>) -> Self {
        let first = |value: &[u8]| [&self.start[..], value].concat();
        let null = first(&[NULL]);
        let after =
            |value: &[u8]| Self::of_prefix(first(value)).end.unwrap_or_else(|| null.clone());
        let start = match lower {
            Bound::Included(value) => first(value),
            Bound::Excluded(value) => after(value),
            Bound::Unbounded => self.start.clone(),
        };
        let end = match upper {
            Bound::Included(value) => after(value),
            Bound::Excluded(value) => first(value),
            Bound::Unbounded => null.clone(),
        };
        Self { start, end: Some(end.min(null)) }
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.ends_after(&self.start)
    }

    fn ends_after(&self, key: &[u8]) -> bool {
        self.end.as_deref().is_none_or(|end| key < end)
    }

    pub(super) fn includes(&self, other: &Self) -> bool {
        self.intersection(other) == *other
    }

    fn intersection(&self, other: &Self) -> Self {
        let end = self.end.iter().chain(&other.end).min().cloned();
        Self { start: (&self.start).max(&other.start).clone(), end }
    }

    /// Returns the keys that it has in common with `other`, if a reader meets those first.
    pub(super) fn beginning_in(&self, other: &Self, is_descending: bool) -> Option<Self> {
        let common = self.intersection(other);
        let is_first =
            if is_descending { common.end == self.end } else { common.start == self.start };
        (is_first && !common.is_empty()).then_some(common)
    }

    /// Returns what is left once a reader has read its `beginning`, except for the `unread` part of that.
    pub(super) fn after(
        &self,
        beginning: Self,
        unread: Option<Self>,
        is_descending: bool,
    ) -> Option<Self> {
        let rest = if is_descending {
            Self {
                start: self.start.clone(),
                end: unread.map_or(Some(beginning.start), |rest| rest.end),
            }
        } else {
            Self { start: unread.map(|rest| rest.start).or(beginning.end)?, end: self.end.clone() }
        };
        (!rest.is_empty()).then_some(rest)
    }

    /// Keeps the keys that a reader meets after this one.
    pub(super) fn pass(&mut self, key: &[u8], is_descending: bool) {
        if is_descending && self.ends_after(key) {
            self.end = Some(key.to_vec());
        } else if !is_descending && *self.start <= *key {
            self.start = [key, &[0]].concat();
        }
    }
}

/// Returns those of some ascending ranges that have a key from `first` to `last`.
pub(super) fn overlapping<'a>(ranges: &'a [KeyRange], first: &[u8], last: &[u8]) -> &'a [KeyRange] {
    let ranges = &ranges[ranges.partition_point(|range| !range.ends_after(first))..];
    &ranges[..ranges.partition_point(|range| *range.start <= *last)]
}

/// Returns the ascending positions of the sorted keys that are in one of some ascending ranges.
pub(super) fn within(keys: &Rows, mut ranges: &[KeyRange]) -> Vec<Range<usize>> {
    let (mut found, mut next) = (Vec::new(), 0);
    while next < keys.num_rows() {
        ranges =
            &ranges[ranges.partition_point(|range| !range.ends_after(keys.row(next).data()))..];
        let Some(range) = ranges.first() else { break };
        let positions = positions(keys, next, range);
        (next, ranges) = (positions.end, &ranges[1..]);
        found.extend((!positions.is_empty()).then_some(positions));
    }
    found
}

/// Returns the positions from `first` on of the sorted keys that are in a range.
pub(super) fn positions(keys: &Rows, first: usize, range: &KeyRange) -> Range<usize> {
    let start = partition_point(keys, first, |key| *key < *range.start);
    start..partition_point(keys, start, |key| range.ends_after(key))
}

fn partition_point(keys: &Rows, first: usize, is_before: impl Fn(&[u8]) -> bool) -> usize {
    let (mut low, mut high) = (first, keys.num_rows());
    while low < high {
        let middle = low.midpoint(high);
        if is_before(keys.row(middle).data()) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}
