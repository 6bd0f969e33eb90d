//! Keeps the first row of a CSV file without a header from being read as one.
//!
//! If readers would take that row for a header, a real header is written before it.

use super::header::{first_record, is_header, names};
use crate::{CsvStyle, CsvSyntax};

/// The maximum number of empty lines that are held back. A file that begins with more gets a header.
const EMPTY_LINES_MAX: usize = 1 << 20;

/// Examines the beginning of one file.
pub(crate) struct FirstRowGuard {
    /// The columns of the table, including its partition columns.
    columns: Vec<String>,
    /// The columns that the file holds.
    in_file: Vec<String>,
    /// The number of empty lines so far. They are NULLs of a single column, which header detection
    /// skips, so they are held back until another line follows.
    empty_lines: usize,
}

impl FirstRowGuard {
    pub(crate) fn new(columns: Vec<String>, in_file: Vec<String>) -> Self {
        Self { columns, in_file, empty_lines: 0 }
    }

    /// Returns whether the file needs a header, given its next complete rows. Returns `None` if
    /// they do not decide it and are held back.
    pub(crate) fn needs_header(
        &mut self,
        rows: &[u8],
        style: &CsvStyle,
        syntax: CsvSyntax,
    ) -> Option<bool> {
        if rows.iter().all(|byte| *byte == b'\n') {
            if self.empty_lines + rows.len() > EMPTY_LINES_MAX {
                return Some(true);
            }
            self.empty_lines += rows.len();
            return None;
        }
        Some(first_record(rows, true, style, syntax).is_some_and(|first| {
            is_header(&names(&first.fields, &self.columns), &self.columns, &self.in_file)
        }))
    }

    /// Returns the rows that were held back.
    pub(crate) fn held_rows(&self) -> Vec<u8> {
        vec![b'\n'; self.empty_lines]
    }
}
