//! The row kinds `+I`, `-U`, `+U` and `-D`, in which changes are presented to users.

use arrow::array::{Array, DynComparator, Int8Array, RecordBatch, make_comparator};
use arrow::compute::SortOptions;
use datafusion::common::exec_err;

use crate::{Error, Result};

/// The kind of a change, with Flink's names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowKind {
    /// `+I`: the row is inserted.
    Insert,
    /// `-U`: the old row of an update. The new row follows.
    UpdateBefore,
    /// `+U`: the new row of an update.
    UpdateAfter,
    /// `-D`: the row is deleted.
    Delete,
}

impl RowKind {
    /// Parses the row kind of a changelog record.
    #[doc(hidden)]
    pub fn of(symbol: Option<&str>) -> datafusion::error::Result<Self> {
        match symbol {
            Some("+I") => Ok(Self::Insert),
            Some("-U") => Ok(Self::UpdateBefore),
            Some("+U") => Ok(Self::UpdateAfter),
            Some("-D") => Ok(Self::Delete),
            other => {
                exec_err!("invalid row kind {}: expected +I, -U, +U or -D", other.unwrap_or("NULL"))
            }
        }
    }

    /// Returns whether the change adds a row rather than retracting one.
    #[doc(hidden)]
    pub fn adds(self) -> bool {
        matches!(self, Self::Insert | Self::UpdateAfter)
    }

    /// Returns the two-character symbol, such as `+I`.
    #[must_use]
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Insert => "+I",
            Self::UpdateBefore => "-U",
            Self::UpdateAfter => "+U",
            Self::Delete => "-D",
        }
    }
}

/// Derives the kind of each row from the weights.
///
/// A retraction directly followed by an insertion is an update if both rows agree in `key`, the
/// upsert key of the stream, or if no key is known. Row kinds are only presentation: no result
/// depends on them.
///
/// # Errors
/// `Compute` if a column of the key cannot be compared.
pub fn row_kinds(
    rows: &RecordBatch,
    weights: Option<&Int8Array>,
    key: Option<&[usize]>,
) -> Result<Vec<RowKind>> {
    let count = rows.num_rows();
    let Some(weights) = weights else { return Ok(vec![RowKind::Insert; count]) };
    let same = comparators(rows, key.unwrap_or_default())?;
    let mut kinds = Vec::with_capacity(count);
    while kinds.len() < count {
        let (row, next) = (kinds.len(), kinds.len() + 1);
        let is_retraction = weights.value(row) < 0;
        let replaced = is_retraction
            && next < count
            && weights.value(next) > 0
            && same.iter().all(|compare| compare(row, next).is_eq());
        match (replaced, is_retraction) {
            (true, _) => kinds.extend([RowKind::UpdateBefore, RowKind::UpdateAfter]),
            (false, true) => kinds.push(RowKind::Delete),
            (false, false) => kinds.push(RowKind::Insert),
        }
    }
    Ok(kinds)
}

fn comparators(rows: &RecordBatch, key: &[usize]) -> Result<Vec<DynComparator>> {
    let compare = |index: &usize| {
        let column: &dyn Array = rows.column(*index);
        make_comparator(column, column, SortOptions::default())
    };
    let compare = key.iter().map(compare).collect::<Result<_, _>>();
    compare.map_err(|error| Error::compute("compare the keys of changes", error))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int64Array};

    use super::*;

    fn check(keys: &[Option<i64>], weights: &[i8], key: Option<&[usize]>, expected: &str) {
        let keys: ArrayRef = Arc::new(Int64Array::from(keys.to_vec()));
        let rows = RecordBatch::try_from_iter([("k", keys)]).unwrap();
        let kinds = row_kinds(&rows, Some(&Int8Array::from(weights.to_vec())), key).unwrap();
        let symbols = kinds.into_iter().map(RowKind::symbol).collect::<Vec<_>>();
        assert_eq!(symbols.join(" "), expected);
    }

    #[test]
    fn a_row_that_is_retracted_is_updated_by_the_next_of_its_key() {
        let keys = [Some(1), Some(1), Some(1), Some(2), None, None, Some(2)];
        let weights = [1, -1, 1, -1, -1, 1, -1];
        check(&keys, &weights, Some(&[0]), "+I -U +U -D -U +U -D");
    }

    #[test]
    fn a_row_of_another_key_is_no_update() {
        check(&[Some(1), Some(2)], &[-1, 1], Some(&[0]), "-D +I");
        check(&[Some(1), Some(2)], &[-1, 1], Some(&[]), "-U +U");
        check(&[Some(1), Some(2)], &[-1, 1], None, "-U +U");
    }
}
