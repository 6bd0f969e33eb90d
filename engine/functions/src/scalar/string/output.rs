//! Builds the results of string functions within the size limits.

use std::sync::Arc;

use arrow::array::{ArrayRef, StringViewBuilder};
use datafusion::error::Result;

use crate::overrides::size_limit::SizeCheck;

/// The string of one row.
pub(crate) struct Output {
    text: String,
    sizes: SizeCheck<'static>,
}

impl Output {
    /// Checks that the string can grow by a number of bytes.
    pub(crate) fn check_room(&self, bytes: usize) -> Result<()> {
        self.sizes.check(self.text.len().saturating_add(bytes))
    }

    /// Appends a part.
    pub(crate) fn push(&mut self, part: &str) -> Result<()> {
        self.check_room(part.len())?;
        self.text.push_str(part);
        Ok(())
    }

    /// Returns the string, to append parts that are at most a few times as long as an argument.
    /// Its size is checked afterwards.
    pub(crate) fn text(&mut self) -> &mut String {
        &mut self.text
    }
}

/// Builds a string for each row. It is NULL if `read` finds no arguments, or `write` returns false.
/// Size errors name the SQL function `name`.
pub(crate) fn strings<A>(
    name: &'static str,
    rows: usize,
    read: impl Fn(usize) -> Option<A>,
    mut write: impl FnMut(A, &mut Output) -> Result<bool>,
) -> Result<ArrayRef> {
    let mut column = StringViewBuilder::with_capacity(rows);
    let mut out = Output { text: String::new(), sizes: SizeCheck::new(name) };
    for row in 0..rows {
        out.text.clear();
        if read(row).map_or(Ok(false), |arguments| write(arguments, &mut out))? {
            out.sizes.add(out.text.len())?;
            column.append_value(&out.text);
        } else {
            column.append_null();
        }
    }
    Ok(Arc::new(column.finish()))
}

/// Collects a part of an argument for each row, which needs no size check.
pub(crate) fn parts<'a>(rows: usize, part: impl Fn(usize) -> Option<&'a str>) -> ArrayRef {
    let mut column = StringViewBuilder::with_capacity(rows);
    (0..rows).for_each(|row| column.append_option(part(row)));
    Arc::new(column.finish())
}
