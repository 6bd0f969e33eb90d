//! Interprets the names of rotated logs.

use rainstorm_formats::Compression;

/// Returns the paths that a path extends by a number or a date, shortest first: `app.log` for
/// `app.log.1` and `app.log-2024-01-31`.
pub(super) fn originals(path: &str) -> impl Iterator<Item = &str> {
    let stem = path.trim_end_matches(|it: char| it.is_ascii_digit() || ".-".contains(it)).len();
    path[stem..].match_indices(['.', '-']).map(move |(at, _)| &path[..stem + at])
}

/// Returns the path without its rotation suffix.
pub(super) fn sequence_of(path: &str) -> &str {
    originals(path).next().unwrap_or(path)
}

/// Returns the 2 of `app.log.2`. A higher number means an older file.
pub(super) fn generation(path: &str) -> Option<u8> {
    path[sequence_of(path).len()..].strip_prefix('.')?.parse().ok()
}

/// Returns whether a path has a suffix that rotation tools give: a small number or a date. A port
/// or a process id marks the log of another program.
pub(super) fn is_rotation(path: &str) -> bool {
    const DATE_DIGITS: usize = 8;
    let suffix = path[sequence_of(path).len()..].bytes();
    generation(path).is_some() || suffix.filter(u8::is_ascii_digit).count() >= DATE_DIGITS
}

/// Returns whether a log may have been renamed from one path to another. The inode alone does not
/// say so: the next new file gets the inode of a removed one.
pub(super) fn may_be_renamed(from: &str, to: &str) -> bool {
    let (from, to) = (file_name(from), file_name(to));
    let stem = from.split('.').next().unwrap_or(from);
    (to.starts_with(stem) || to.contains(from))
        && Compression::of_file_name(to) == Compression::None
}

/// Returns the path of the directory, with its last slash.
pub(super) fn directory_of(path: &str) -> &str {
    &path[..path.len() - file_name(path).len()]
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
