//! Lists local directories of regular files with one `stat` call per file.

use std::fs::{self, Metadata};
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::path::Path as FilePath;

use object_store::ObjectMeta;
use object_store::path::Path;

/// Lists the files below `directory`, whose path in the store is `path`. Returns `None` if an entry
/// needs `object_store`'s special handling: a link, a pipe or an unusual name.
///
/// # Errors
/// An I/O error. A path that is missing or is not a directory gives an empty list.
pub(super) fn plain_files(
    directory: &FilePath,
    path: &Path,
    etag_of: impl Fn(&Metadata) -> std::io::Result<String>,
) -> std::io::Result<Option<Vec<ObjectMeta>>> {
    let mut found = Vec::new();
    let mut open = vec![(directory.to_owned(), path.as_ref().to_owned())];
    while let Some((directory, path)) = open.pop() {
        let entries = match fs::read_dir(&directory) {
            Err(error) if matches!(error.kind(), NotFound | NotADirectory) => continue,
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let (kind, name) = (entry.file_type()?, entry.file_name());
            let Some(name) = name.to_str().filter(|name| name.bytes().all(is_plain)) else {
                return Ok(None);
            };
            let path = if path.is_empty() { name.to_owned() } else { format!("{path}/{name}") };
            if kind.is_dir() {
                open.push((entry.path(), path));
                continue;
            }
            if !kind.is_file() {
                return Ok(None);
            }
            let metadata = match entry.metadata() {
                Err(error) if error.kind() == NotFound => continue,
                metadata => metadata?,
            };
            let Ok(location) = Path::parse(&path) else { return Ok(None) };
            found.push(ObjectMeta {
                location,
                last_modified: metadata.modified()?.into(),
                size: metadata.len(),
                e_tag: Some(etag_of(&metadata)?),
                version: None,
            });
        }
    }
    Ok(Some(found))
}

/// Returns whether a character needs no special handling at any position in a name.
fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'=')
}
