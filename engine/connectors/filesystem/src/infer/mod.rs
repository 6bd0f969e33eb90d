//! Infers the columns and options of a table from its files.
//!
//! Inference only proposes a definition. The ordinary source then reads the table with it. The
//! definition has the option `inference.strict`, so a value outside the sample that would have given
//! its column another type makes a malformed row, and an unknown column gets a warning.
//!
//! - `described` takes the definition from the commit log of a result, which needs no sample.
//! - `sample` chooses the files, and reads and decodes their beginnings.
//! - `csv`, `json` and `footer` (Parquet) derive the columns, and `csv_layout` finds the header.
//! - `lines` derives those of other text, such as a log.
//! - `record` keeps the results, so that a job is planned again with the same columns.

mod csv;
mod csv_layout;
mod described;
mod footer;
mod json;
mod lines;
mod record;
mod sample;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use object_store::ObjectMeta;
pub use rainstorm_core::connector::files::InferredTable;
use rainstorm_core::storage::Storage;
use rainstorm_core::{Error, Result};
use rainstorm_formats::Kind;
use rainstorm_macros::boxed;
use rainstorm_table::options::is_read_once;
use rainstorm_table::partition;
use rainstorm_table::specs::STRICT;
use rainstorm_table::table_root::TableRoot;

pub use self::described::contents;
pub(super) use self::footer::compare_footer;
pub use self::record::InferredTables;
use self::sample::{Detected, Sampler, Values, refused};

/// The maximum number of inferred columns.
const COLUMNS_MAX: usize = 10_000;

/// The column that orders the rows in the files of an upsert table. The table does not have it.
pub(super) const SEQUENCE: &str = "_sequence";

/// Infers a table from a sample of its files. `options` has at least the `path`, as a URL.
///
/// # Errors
/// `Invalid` if there are no files, or if their content is ambiguous or contradictory. `Storage` if
/// they cannot be read.
#[boxed]
pub async fn infer(storage: &Storage, options: &BTreeMap<String, String>) -> Result<InferredTable> {
    // Compaction may replace a file between the listing and the read.
    const ATTEMPTS: usize = 4;
    let path = options.get("path").ok_or_else(|| Error::Invalid("there is no 'path'".into()))?;
    if is_read_once(options) {
        return Err(refused(path, "it can be read only once; declare the columns in CREATE TABLE"));
    }
    let root = TableRoot::resolve(path, &storage.for_table(options))?;
    let mut files = match (root.files().await, &root.announcement) {
        (Err(Error::Invalid(_)), Some(_)) => Vec::new(),
        (files, _) => files?,
    };
    if let Some(table) = described::table(&root, &files, options).await? {
        return Ok(table);
    }
    for _ in 1..ATTEMPTS {
        let error = match of_files(&root, &files, options).await {
            Ok(table) => return Ok(table),
            Err(error) => error,
        };
        let before = std::mem::replace(&mut files, root.files().await?);
        if before == files {
            return Err(error);
        }
    }
    of_files(&root, &files, options).await
}

async fn of_files(root: &TableRoot, files: &[ObjectMeta], given: &Values) -> Result<InferredTable> {
    let mut sampler = Sampler::new(root, files, given)?;
    let mut columns = match sampler.format().await? {
        Detected::Parquet => {
            let files = sampler.files().to_vec();
            footer::columns(root, &files, &mut sampler.options).await?
        }
        Detected::Json => json::columns(&sampler.texts().await?),
        Detected::Csv => csv::columns(&sampler.texts().await?, &mut sampler.options)?,
        Detected::Raw => lines::columns(&sampler.texts().await?, &sampler.options)?,
        Detected::Text => lines::table_or_lines(&sampler.texts().await?, &mut sampler.options)?,
    };
    let problem = if columns.is_empty() {
        Some("no column was found in the sample".to_owned())
    } else if columns.len() > COLUMNS_MAX {
        Some(format!("it has more than {COLUMNS_MAX} columns"))
    } else {
        columns.iter().any(|(name, _)| name.is_empty()).then(|| "a column has no name".to_owned())
    };
    if let Some(problem) = problem {
        return Err(refused(
            root.url(),
            &format!("{problem}; declare the columns in CREATE TABLE"),
        ));
    }
    for (name, kind) in folder_columns(root, files) {
        if columns.iter().all(|(known, _)| *known != name) {
            columns.push((name, kind.sql().to_owned()));
        }
    }
    let mut options = sampler.options;
    options.insert(STRICT.key.to_owned(), true.to_string());
    options.retain(|key, _| !given.contains_key(key));
    let mut table = InferredTable::default();
    table.columns = columns;
    table.partitioned_by = partitioned_by(root, files);
    table.options = options;
    Ok(table)
}

/// Returns the columns that directories supply, with the kinds of all their values.
fn folder_columns(root: &TableRoot, files: &[ObjectMeta]) -> Vec<(String, Kind)> {
    let mut columns: Vec<(String, Kind)> = Vec::new();
    // As in the source, a pattern also takes values from the directories above its first wildcard.
    let paths = files.iter().map(|file| &file.location);
    let paths =
        paths.map(|path| if root.is_pattern() { path.as_ref() } else { root.relative(path) });
    for (name, value) in paths.flat_map(partition::values) {
        let kind = value.map_or(Kind::Null, |value| Kind::of_field(&value, '.'));
        match columns.iter_mut().find(|(known, _)| *known == name) {
            Some((_, known)) => *known = known.merge(kind),
            None if name.is_empty() => {}
            None => columns.push((name, kind)),
        }
    }
    columns
}

/// Returns the partition columns below the root, if all files have the same ones.
fn partitioned_by(root: &TableRoot, files: &[ObjectMeta]) -> Vec<String> {
    let mut each = files.iter().map(|file| {
        let names = partition::values(root.relative(&file.location)).map(|(name, _)| name);
        names.filter(|name| !name.is_empty()).collect::<Vec<_>>()
    });
    let first = each.next().unwrap_or_default();
    if each.all(|other| other == first) { first } else { Vec::new() }
}
