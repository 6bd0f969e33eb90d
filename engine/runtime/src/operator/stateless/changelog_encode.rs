//! `ChangelogEncode`: converts changes to append-only changelog records.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::{Batch, RowKind, row_kinds};
use rainstorm_core::{Error, Result};

use crate::operator::{Output, Transform};

/// Prepends the row kind to each change and emits it as an insertion. It has no state.
pub(crate) struct ChangelogEncode {
    /// The upsert key, which distinguishes an update from a deletion and an insertion.
    key: Vec<usize>,
    schema: SchemaRef,
}

impl ChangelogEncode {
    /// Creates the operator, whose output has `schema`.
    pub(crate) fn new(key: &[usize], schema: &SchemaRef) -> Self {
        Self { key: key.to_vec(), schema: Arc::clone(schema) }
    }
}

impl Transform for ChangelogEncode {
    fn transform(&mut self, batch: Batch, out: &mut Output) -> Result<()> {
        let kinds = row_kinds(batch.rows(), batch.weights(), Some(&self.key))?;
        let kinds = StringViewArray::from_iter_values(kinds.into_iter().map(RowKind::symbol));
        let columns = [&[Arc::new(kinds) as ArrayRef], batch.rows().columns()].concat();
        let lines = RecordBatch::try_new(Arc::clone(&self.schema), columns)
            .map_err(|error| Error::compute("add the row kind to changes", error))?;
        out.push(Batch::insert(lines))
    }
}
