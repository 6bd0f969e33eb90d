//! Checks that the store can hold a file's final name.
//!
//! A file is staged under a short name and moved into its partition only after the checkpoint. A
//! name that fails then would fail again at every restart, so writers check it beforehand.

use rainstorm_core::{Error, Result};

use super::writer::join;
use crate::table_root::TableRoot;

/// The longest name of a local file or directory, in bytes.
const LOCAL_NAME_BYTES_MAX: usize = 255;
/// The longest local path, in bytes.
const LOCAL_PATH_BYTES_MAX: usize = 4095;
/// The longest path in SDFS, in bytes. Paths travel in messages of bounded size.
const REMOTE_PATH_BYTES_MAX: usize = 1 << 20;
/// The length of the suffix that the local store may add to a name while writing, in bytes.
const TEMPORARY_SUFFIX_BYTES: usize = 24;
/// How many characters of a name a message shows.
const SHOWN_CHARS: usize = 40;

/// Checks the length of a file's name, which is relative to the table.
///
/// # Errors
/// `MalformedRow` if the name or a part of it is too long.
pub fn check_length(root: &TableRoot, name: &str) -> Result<()> {
    let folder = name.rsplit_once('/').map_or("", |(folder, _)| folder);
    let too_long = |what: &str, text: &str, bytes: usize, limit: usize| {
        let start: String = text.chars().take(SHOWN_CHARS).collect();
        let reason = format!(
            "{what} '{start}…' is too long: it takes {bytes} bytes and the limit is {limit}"
        );
        let advice = if folder.is_empty() { "" } else { "; shorten or hash the partition value" };
        Err(bad_row(root, reason + advice))
    };
    let mut path_bytes_max = REMOTE_PATH_BYTES_MAX;
    if !root.is_remote() {
        path_bytes_max = LOCAL_PATH_BYTES_MAX - TEMPORARY_SUFFIX_BYTES;
        if let Some(long) = folder.split('/').find(|part| part.len() > LOCAL_NAME_BYTES_MAX) {
            return too_long("the partition directory", long, long.len(), LOCAL_NAME_BYTES_MAX);
        }
    }
    let bytes = join(&root.path, name)?.as_ref().len() + 1;
    if bytes > path_bytes_max {
        return too_long("the path of", name, bytes, path_bytes_max);
    }
    Ok(())
}

/// Checks that no local file has the name of a partition directory.
///
/// # Errors
/// `MalformedRow` if one has.
pub(crate) async fn check_not_a_file(root: &TableRoot, folder: &str) -> Result<()> {
    if root.is_remote() || folder.is_empty() {
        return Ok(());
    }
    let ends: Vec<usize> = folder.match_indices('/').map(|(end, _)| end).collect();
    for end in ends.into_iter().chain([folder.len()]) {
        let path = join(&root.path, &folder[..end])?;
        if root.head(&path).await?.is_some() {
            let file = root.display(&path);
            let reason =
                format!("the file '{file}' has the name of a partition directory; move it");
            return Err(bad_row(root, reason));
        }
    }
    Ok(())
}

/// Returns whether every store can hold a file of this name.
pub(crate) fn is_portable(name: &str) -> bool {
    // The local store hides names that end with `#` and digits.
    let is_temporary = name
        .split_once('#')
        .is_some_and(|(_, end)| !end.is_empty() && end.bytes().all(|byte| byte.is_ascii_digit()));
    name.len() <= LOCAL_NAME_BYTES_MAX - TEMPORARY_SUFFIX_BYTES
        && !is_temporary
        && object_store::path::PathPart::parse(name).is_ok()
}

fn bad_row(root: &TableRoot, reason: String) -> Error {
    Error::MalformedRow { location: format!("a row for the table at '{}'", root.url()), reason }
}
