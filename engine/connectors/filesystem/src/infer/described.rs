//! Takes the definition of a result from its commit log.

use object_store::ObjectMeta;
use rainstorm_core::connector::inference::PRIMARY_KEY;
use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE};
use rainstorm_core::option::Options;
use rainstorm_core::results::{CSV_HEADER, Contents, OtherFiles};
use rainstorm_core::storage::Storage;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_table::commit::names::is_written_by_job;
use rainstorm_table::options::is_read_once;
use rainstorm_table::recorded::last_state;
use rainstorm_table::specs::{ADDED_COLUMNS, CURRENT_ROWS, KEEP_SEPARATOR_ROWS, PATTERN};
use rainstorm_table::table_root::TableRoot;

use super::sample::Values;
use super::{InferredTable, SEQUENCE, folder_columns, partitioned_by};

/// Returns what the commit log records about the files of the table with these options.
///
/// # Errors
/// `Invalid` or `Storage` if the log cannot be read.
#[doc(hidden)]
#[boxed]
pub async fn contents(storage: &Storage, options: &Values) -> Result<Option<Contents>> {
    let Some(path) = options.get("path").filter(|_| !is_read_once(options)) else {
        return Ok(None);
    };
    let root = TableRoot::resolve(path, &storage.for_table(options))?;
    Ok(match last_state(&root).await? {
        Some((_, state)) => state.contents,
        None => announced(&root),
    })
}

fn announced(root: &TableRoot) -> Option<Contents> {
    root.announcement.as_ref().map(|announcement| announcement.contents.clone())
}

/// Returns the table that the log describes, or `None` if a sample must decide.
pub(super) async fn table(
    root: &TableRoot,
    files: &[ObjectMeta],
    given: &Values,
) -> Result<Option<InferredTable>> {
    let applies_changes = Options::new(given).boolean(&CURRENT_ROWS)?;
    let is_own = |file: &ObjectMeta| is_written_by_job(file.location.as_ref());
    if !applies_changes && !files.iter().all(is_own) {
        return Ok(None);
    }
    let logged = match last_state(root).await {
        Ok(logged) => logged,
        // The reader may have no right to list anything but its own path.
        Err(_) if !files.iter().any(is_own) => None,
        Err(error) => return Err(error),
    };
    // Any folder that is no partition belongs to another table.
    let is_of_table = |table: &TableRoot| {
        let mut folders =
            files.iter().flat_map(|file| table.relative(&file.location).split('/').rev().skip(1));
        folders.all(|folder| folder.contains('='))
    };
    let contents = match logged.filter(|(table, _)| is_of_table(table)) {
        Some((_, state)) => state.contents,
        None if files.is_empty() => announced(root),
        None if files.iter().any(is_own) => None,
        None => return Ok(None),
    };
    let problem = match &contents {
        None => "no commit log describes its files, as one does since release 0.5.0".to_owned(),
        Some(Contents { other_files: Some(OtherFiles::Conflicting(before, now)), .. }) => {
            format!("some of its files have {before}, and others {now}")
        }
        Some(contents) if applies_changes || describes_lines(contents, given) => {
            return Ok(Some(define(contents, root, files, given, applies_changes)));
        }
        Some(_) => return Ok(None),
    };
    if !applies_changes {
        return Ok(None);
    }
    Err(Error::Invalid(format!(
        "cannot find the current rows of '{}': {problem}; declare the table as its job does, with \
         CREATE TABLE",
        root.url()
    )))
}

/// Returns whether the description says how to read the lines of all files as the reader wants them.
fn describes_lines(contents: &Contents, given: &Values) -> bool {
    let description = &contents.description;
    let options = description.format_options();
    let is_contradicted = |(key, value): (&String, &String)| match options.get(key) {
        Some(recorded) => ["format", CSV_HEADER].contains(&key.as_str()) && recorded != value,
        None => key == PATTERN.key || key == "raw.pattern",
    };
    contents.other_files.is_none()
        && !description.has_change_format()
        && !given.iter().any(is_contradicted)
}

/// Builds the table of the current rows, or else of the lines of the files.
fn define(
    contents: &Contents,
    root: &TableRoot,
    files: &[ObjectMeta],
    given: &Values,
    applies_changes: bool,
) -> InferredTable {
    let description = &contents.description;
    let mut table = InferredTable::default();
    table.options = description.format_options();
    table.columns.clone_from(&description.columns);
    table.partitioned_by.clone_from(&description.partitioned_by);
    let is_partition = |name: &String| description.partitioned_by.contains(name);
    if !files.is_empty() {
        // The path may be that of a partition, whose own directories supply no values.
        let supplied = folder_columns(root, files);
        let is_supplied = |name: &String| supplied.iter().any(|(other, _)| other == name);
        table.columns.retain(|(name, _)| !is_partition(name) || is_supplied(name));
        table.partitioned_by = partitioned_by(root, files);
    }
    let mut added: Vec<String> = contents.added_columns.iter().cloned().collect();
    if description.format() == "csv" {
        // A job writes a row of NULLs as only delimiters.
        table.options.insert(KEEP_SEPARATOR_ROWS.key.to_owned(), true.to_string());
        if !added.is_empty() {
            // Only then does the reader give NULL for a column that a file lacks.
            table.options.insert(CSV_HEADER.to_owned(), "auto".to_owned());
        }
    }
    match &description.kind_column {
        Some(kind) if applies_changes => {
            table.options.insert(CHANGELOG_COLUMN.to_owned(), kind.clone());
            if !description.key.is_empty() {
                let mut key = description.key.clone();
                key.retain(|column| table.columns.iter().any(|(name, _)| name == column));
                table.options.insert(CHANGELOG_MODE.to_owned(), "upsert".to_owned());
                table.options.insert(PRIMARY_KEY.to_owned(), key.join(";"));
            }
        }
        Some(kind) => {
            table.columns.insert(0, (kind.clone(), "STRING".to_owned()));
            let is_numbered = !description.key.is_empty() && description.format() == "parquet";
            if is_numbered && description.type_of(SEQUENCE).is_none() {
                table.columns.push((SEQUENCE.to_owned(), "BIGINT".to_owned()));
                added.push(SEQUENCE.to_owned());
            }
        }
        None => {}
    }
    if !applies_changes {
        table.columns.sort_by_key(|(name, _)| is_partition(name));
    }
    if !added.is_empty() {
        table.options.insert(ADDED_COLUMNS.key.to_owned(), added.join(";"));
    }
    table.options.retain(|key, _| !given.contains_key(key));
    table
}
