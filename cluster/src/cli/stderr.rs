//! Writes errors, warnings and notes to standard error.

use std::io::{self, Write as _};

use rainstorm_engine::escape;

/// Writes to standard error, with control characters escaped. A closed standard error is ignored.
pub(crate) fn write_stderr(text: &str) {
    let _ = io::stderr().lock().write_all(escape::text(text).as_bytes());
}
