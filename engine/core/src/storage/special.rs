//! Detects special files (pipes, sockets, devices). Files are read up to their length, and these
//! have none.

use std::fs::{self, File, FileType};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

/// Returns why a path cannot be read as a regular file, or `None` if it can, is a directory or does
/// not exist.
///
/// # Errors
/// An I/O error.
pub(super) fn described(path: &Path) -> std::io::Result<Option<String>> {
    let Ok(metadata) = fs::metadata(path) else { return Ok(None) };
    if metadata.is_dir() {
        return Ok(None);
    }
    if !metadata.is_file() {
        let kind = kind(metadata.file_type());
        return Ok(Some(format!("is {kind}, not a regular file")));
    }
    let lacks_length = metadata.len() == 0 && has_content_without_length(path)?;
    Ok(lacks_length.then(|| "has content but no length, so it is not a regular file".to_owned()))
}

/// Returns whether the kernel generates the file's content, as in /proc. An empty log may be
/// written or renamed concurrently, so the length is checked again after content was seen.
fn has_content_without_length(path: &Path) -> std::io::Result<bool> {
    let mut file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        file => file?,
    };
    Ok(file.read(&mut [0])? > 0 && file.metadata()?.len() == 0)
}

/// Finds the pipes, sockets and devices below a directory. Errors are ignored, since the listing of
/// the regular files reports them.
pub(super) fn below(directory: &Path) -> Vec<PathBuf> {
    let (mut found, mut open) = (Vec::new(), vec![directory.to_owned()]);
    while let Some(directory) = open.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(file_type) = entry.file_type() else { continue };
            if file_type.is_dir() {
                open.push(entry.path());
            } else if !file_type.is_file() && !file_type.is_symlink() {
                found.push(entry.path());
            }
        }
    }
    found
}

#[cfg(unix)]
fn kind(file_type: FileType) -> &'static str {
    use std::os::unix::fs::FileTypeExt;
    if file_type.is_fifo() {
        "a pipe"
    } else if file_type.is_socket() {
        "a socket"
    } else {
        "a device"
    }
}

#[cfg(not(unix))]
fn kind(_file_type: FileType) -> &'static str {
    "a device"
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[test]
    fn files_that_are_written_meanwhile_are_files() {
        let directory = tempfile::tempdir().expect("a directory");
        let log = directory.path().join("app.log");
        let written = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for _ in 0..5_000 {
                    fs::write(&log, "a line").expect("write");
                    fs::rename(&log, log.with_extension("1")).expect("rename");
                }
                written.store(true, Ordering::Relaxed);
            });
            while !written.load(Ordering::Relaxed) {
                assert_eq!(described(&log).expect("looked at"), None);
            }
        });
    }
}
