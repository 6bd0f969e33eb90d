//! Estimates the rows of a table from the sizes of its files, for the planner.

use std::collections::BTreeMap;

use rainstorm_core::Result;
use rainstorm_core::storage::Storage;
use rainstorm_macros::boxed;
use rainstorm_table::options::{Options, is_read_once};
use rainstorm_table::table_root::TableRoot;

/// The assumed size of a value in Parquet or CSV.
const VALUE_BYTES: u64 = 6;
/// A JSON value also has its key.
const JSON_VALUE_BYTES: u64 = 18;

/// Estimates the rows of a table with this many columns. Returns `None` for a pipe.
///
/// # Errors
/// `Invalid` or `Storage` if its files cannot be listed.
#[boxed]
pub async fn estimated_rows(
    storage: &Storage,
    options: &BTreeMap<String, String>,
    columns: usize,
) -> Result<Option<u64>> {
    if is_read_once(options) {
        return Ok(None);
    }
    let root = TableRoot::resolve(&Options::parse(options)?.path, &storage.for_table(options))?;
    let bytes: u64 = root.files().await?.iter().map(|file| file.size).sum();
    let is_json = options.get("format").is_some_and(|format| format.ends_with("json"));
    Ok(Some(rows_in(if is_json { bytes * VALUE_BYTES / JSON_VALUE_BYTES } else { bytes }, columns)))
}

/// Estimates the rows in this many bytes of Parquet or CSV.
pub fn rows_in(bytes: u64, columns: usize) -> u64 {
    bytes / VALUE_BYTES / columns.max(1) as u64
}
