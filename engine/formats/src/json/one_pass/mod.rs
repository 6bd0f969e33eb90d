//! The fast path: decodes objects in one pass, and parses only the values that are read.
//!
//! Arrow's reader, which copies every token first, remains the reference. A batch with unusual or
//! invalid input falls back to it, so this module never reports an error.

mod columns;
mod members;
mod scanner;
#[cfg(test)]
mod tests;
mod times;
mod tokens;

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::SchemaRef;

use self::columns::Columns;
use self::scanner::Scanner;

/// How the keys of some objects refer to a column.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct KeyUse {
    /// Whether a key is its name.
    pub(super) is_exact: bool,
    /// Whether it or a field inside it has a NULL, and a key that matches no field is that name in
    /// another letter case.
    pub(super) has_other_case: bool,
}

/// What the fast path has seen in some objects, apart from their values.
#[derive(Debug)]
pub(super) struct Seen {
    /// For each column.
    pub keys: Vec<KeyUse>,
    /// Whether a number was read as a timestamp, in the unit of its type.
    pub(super) has_numeric_times: bool,
    /// If the columns were inferred, the objects that may deviate from the sample: those with a
    /// value that its type changes, and those in which a key that is not read first occurs.
    pub suspects: Vec<usize>,
}

/// Decodes objects, or returns `None` to leave them to Arrow. A map keeps its duplicate keys.
pub(super) fn decode(
    schema: &SchemaRef,
    objects: &[&str],
    is_inferred: bool,
) -> Option<(RecordBatch, Seen)> {
    let (fields, count) = (schema.fields(), objects.len());
    let mut scanner = Scanner::new(Columns::new(fields, count, is_inferred)?);
    let mut suspects = Vec::new();
    for (row, text) in objects.iter().enumerate() {
        scanner.row(text, fields.len(), row)?;
        if is_inferred && scanner.is_suspect {
            suspects.push(row);
        }
    }
    let Scanner { mut columns, has_numeric_times, .. } = scanner;
    let arrays = columns.finish(0..fields.len(), count, 0)?;
    let keys = columns.0[..fields.len()].iter().map(|column| column.keys).collect();
    let options = RecordBatchOptions::new().with_row_count(Some(count));
    let rows = RecordBatch::try_new_with_options(Arc::clone(schema), arrays, &options).ok()?;
    Some((rows, Seen { keys, has_numeric_times, suspects }))
}
