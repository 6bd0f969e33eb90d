//! Tells what a directory holds before a job adds rows to it.

use std::collections::BTreeMap;

use rainstorm_core::Result;
use rainstorm_core::results::{CSV_HEADER, Contents, Description};
use rainstorm_core::storage::Storage;
use rainstorm_macros::boxed;
use rainstorm_table::commit::log::{CommitLog, Since};
use rainstorm_table::commit::names::without_run;
use rainstorm_table::specs::ADDED_COLUMNS;
use rainstorm_table::table_root::TableRoot;

use crate::infer::infer;

type Values = BTreeMap<String, String>;

/// The files that a directory has.
#[derive(Debug)]
pub struct EarlierRows {
    /// The number of their rows, if the commit log has it.
    pub rows: Option<u64>,
    /// The job that has committed last, if the commit log names it.
    pub job: Option<String>,
    /// How they were written, and how the new job writes instead.
    pub difference: Option<(String, String)>,
}

impl EarlierRows {
    /// Examines the directory of a sink with these options. Returns `None` if it has no files.
    ///
    /// # Errors
    /// `Invalid` or `Storage` if it cannot be listed.
    #[boxed]
    pub async fn find(
        storage: &Storage,
        options: &Values,
        description: &Description,
    ) -> Result<Option<Self>> {
        let path = options.get("path").map_or("", String::as_str);
        let root = TableRoot::resolve(path, &storage.for_table(options))?;
        if root.is_pattern() || root.is_taken_by_file().await? {
            return Ok(None);
        }
        let mut log = CommitLog::list(&root, Since::LastOverwrite).await?;
        let has_files = if log.is_empty() {
            !root.files_so_far(&mut log).await?.is_empty()
        } else {
            !log.entries().is_empty()
        };
        if !has_files {
            return Ok(None);
        }
        let rows: Option<u64> = log.entries().iter().map(|entry| entry.rows).sum();
        let contents = log.end().state().contents.as_ref();
        let difference = match contents {
            Some(contents) => recorded_difference(contents, options, description),
            None => header_difference(storage, options, description).await,
        };
        Ok(Some(Self {
            rows: rows.filter(|_| !log.is_empty()),
            job: contents.map(|contents| without_run(&contents.job).to_owned()),
            difference,
        }))
    }
}

/// Ignores the columns that ALTER TABLE has added, and those that the last job has left out too.
fn recorded_difference(
    contents: &Contents,
    options: &Values,
    new: &Description,
) -> Option<(String, String)> {
    let mut earlier = contents.description.clone();
    earlier
        .columns
        .retain(|(name, _)| new.type_of(name).is_some() || !contents.added_columns.contains(name));
    let mut new = new.clone();
    new.columns.retain(|(name, _)| earlier.type_of(name).is_some() || !is_added(options, name));
    earlier.conflict(&new).or_else(|| earlier.column_difference(&new))
}

fn is_added(options: &Values, column: &str) -> bool {
    options.get(ADDED_COLUMNS.key).is_some_and(|added| added.split(';').any(|name| name == column))
}

/// Compares the header of a new job with that of CSV files which no commit log describes.
async fn header_difference(
    storage: &Storage,
    options: &Values,
    new: &Description,
) -> Option<(String, String)> {
    if new.format() != "csv" || !new.has_names() {
        return None;
    }
    let mut request = options.clone();
    request.remove(CSV_HEADER);
    let found = infer(storage, &request).await.ok()?;
    if found.options.get(CSV_HEADER).is_some_and(|has_header| has_header == "false") {
        return Some(("no header".to_owned(), "a header".to_owned()));
    }
    let header = |names: &mut dyn Iterator<Item = &str>| {
        let is_stored = |name: &&str| !new.partitioned_by.iter().any(|other| other == name);
        let names = names.filter(is_stored).filter(|name| !is_added(options, name));
        format!("the header ({})", names.collect::<Vec<_>>().join(", "))
    };
    let earlier = header(&mut found.columns.iter().map(|(name, _)| name.as_str()));
    let own = header(&mut new.kind_column.as_deref().into_iter().chain(new.names()));
    (earlier != own).then_some((earlier, own))
}
