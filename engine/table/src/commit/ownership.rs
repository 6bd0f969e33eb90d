//! Decides which files an overwrite may delete among those that no sink of the table wrote.
//!
//! The first commit of a table adopts every file in its directory. Such a file is the table's own
//! only if it has the format's extension and no other table's commit log covers it.

use std::collections::{BTreeMap, BTreeSet};

use object_store::path::Path;
use rainstorm_core::storage::s3;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Compression, Format};

use super::log::{CommitLog, Since};
use super::names::is_written_by_job;
use super::packs::{CommitRange, FOLDER};
use crate::file_format::FileFormat;
use crate::table_root::{TableRoot, is_hidden};
use crate::write::writer::join;

/// Lists the files of a directory that has no commit log, all of which an overwrite may delete.
/// Returns `None` if the directory has a commit log after all.
///
/// # Errors
/// `Invalid` if another file would be read as data. The message names it.
pub(crate) async fn replaceable_files(
    root: &TableRoot,
    format: FileFormat,
) -> Result<Option<Vec<String>>> {
    let (files, system) = root.list_with_system_data().await?;
    if files.keys().any(|name| CommitRange::of_name(name).is_some()) {
        return Ok(None);
    }
    let refuse = |path: &Path, reason: &str| {
        Err(Error::Invalid(format!(
            "cannot overwrite the table at '{}': it contains '{}', which {reason}",
            root.url(),
            root.display(path)
        )))
    };
    let visible = || files.iter().filter(|(name, _)| !is_hidden(name));
    if let Some((_, file)) = visible().find(|(_, file)| system.contains(&file.location)) {
        return refuse(&file.location, "is system data; give the table a directory of its own");
    }
    let names: Vec<&str> = visible().map(|(name, _)| name.as_str()).collect();
    match foreign(root, format, files.keys(), &names).await?.first_key_value() {
        Some((name, reason)) => refuse(&join(&root.path, name)?, reason),
        None => Ok(Some(names.into_iter().map(str::to_owned).collect())),
    }
}

/// Returns the adopted files that may be deleted. The others are only removed from the table.
pub(crate) async fn deletable<'a>(
    root: &TableRoot,
    format: FileFormat,
    mut adopted: Vec<&'a str>,
) -> Result<Vec<&'a str>> {
    if adopted.is_empty() {
        return Ok(adopted);
    }
    let present = root.list(&root.path).await?;
    adopted.retain(|name| present.contains_key(*name));
    let foreign = foreign(root, format, present.keys(), &adopted).await?;
    adopted.retain(|name| !foreign.contains_key(name));
    Ok(adopted)
}

/// Returns the `names` that do not belong to the table, each with a reason and a hint. `listing`
/// has all names below the table's directory.
async fn foreign<'a, 'b>(
    root: &TableRoot,
    format: FileFormat,
    listing: impl Iterator<Item = &'b String>,
    names: &[&'a str],
) -> Result<BTreeMap<&'a str, String>> {
    let mut foreign = BTreeMap::new();
    if names.is_empty() {
        return Ok(foreign);
    }
    let inner: BTreeSet<&str> = listing.filter_map(|name| table_of_commit(name)).collect();
    for name in names {
        let mut folders = name.match_indices('/').map(|(end, _)| &name[..end]);
        let reason = if let Some(table) = folders.find(|folder| inner.contains(folder)) {
            let table = root.display(&join(&root.path, table)?);
            format!("belongs to the table at '{table}'; give each table a directory of its own")
        } else if has_extension(name, format) {
            continue;
        } else {
            let extension = format.name();
            format!("is not a .{extension} file; move it, or give the table a directory of its own")
        };
        foreign.insert(*name, reason);
    }
    let may_be_partition =
        !root.enclosing().is_empty() && names.iter().any(|name| is_written_by_job(name));
    for outer in root.ancestors() {
        let log = match CommitLog::list(&outer, Since::LastOverwrite).await {
            // The keys may be limited to the table's own directory.
            Err(error) if root.is_in_cloud() && s3::is_denied(&error) && !may_be_partition => {
                continue;
            }
            log => log?,
        };
        let committed: BTreeSet<&str> = log.visible().into_iter().collect();
        let (prefix, table) = (outer.relative(&root.path), outer.url());
        for name in names.iter().filter(|name| committed.contains(&*format!("{prefix}/{name}"))) {
            let reason = format!(
                "belongs to the table at '{table}'; overwrite that table with a PARTITION clause"
            );
            foreign.insert(*name, reason);
        }
    }
    Ok(foreign)
}

/// Returns the directory of an inner table if `name` is one of that table's commits.
pub(super) fn table_of_commit(name: &str) -> Option<&str> {
    let table = name.rsplit_once('/')?.0.strip_suffix(FOLDER)?.strip_suffix('/')?;
    CommitRange::of_name(&name[table.len() + 1..]).map(|_| table)
}

/// Returns whether a name has the format's extension, optionally followed by a compression suffix.
fn has_extension(name: &str, format: FileFormat) -> bool {
    let mut extensions = name.rsplit('.').take(name.matches('.').count());
    if format != Format::Parquet && Compression::of_file_name(name) != Compression::None {
        extensions.next();
    }
    extensions.next().is_some_and(|extension| extension.eq_ignore_ascii_case(format.name()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extensions_may_be_followed_by_a_compression() {
        for name in ["a.csv", "p=1/A.CSV", "a.b.csv.gz", "a.csv.zst"] {
            assert!(has_extension(name, FileFormat::Native(Format::Csv)), "{name}");
        }
        for name in ["csv", "csv.gz", "a.gz", "a.csv.bak", "a.json", "a.csv/b"] {
            assert!(!has_extension(name, FileFormat::Native(Format::Csv)), "{name}");
        }
    }
}
