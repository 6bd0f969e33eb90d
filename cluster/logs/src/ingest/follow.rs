//! Follows the log files of other services on this machine.
//!
//! Files are identified by inode, so a renamed file is still followed, and a new file under the old
//! name is read from the start. So is a file that was truncated or whose first bytes changed. This
//! covers both modes of logrotate, `create` and `copytruncate`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};
use std::{io, thread};

use rainstorm_base::disk::write_atomically;
use rainstorm_base::format::Format;

use super::background::Background;
use super::format::LineFormat;
use super::lines::LineBuffer;
use super::queue::Queue;

/// The interval between polls for new lines.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a renamed or deleted file is still read. Its writer may not have reopened it yet.
const UNLINKED_GRACE: Duration = Duration::from_mins(5);
/// The number of leading bytes in a file's fingerprint.
const FINGERPRINT_BYTES: u64 = 256;
/// The file that stores the read positions.
const OFFSETS_FILE: &str = "followed";
/// The format of that file. Later versions begin with a line `version N`.
const FORMAT: Format = Format::new("followed", 1);

/// A set of log files of another service.
#[derive(Debug, Clone)]
pub struct LogFiles {
    /// An absolute path, which may contain the shell patterns `*`, `?`, `[…]` and `**`.
    pub pattern: PathBuf,
    /// The format of their lines.
    pub format: LineFormat,
}

/// Queues the new lines of log files until it is dropped.
#[derive(Debug)]
pub struct Follower(#[expect(dead_code, reason = "it ends with this")] Option<Background>);

impl Follower {
    /// Starts following the files that match `patterns`. Read positions are saved in `directory`.
    ///
    /// # Errors
    /// If no thread can be started, or a newer release has written the positions.
    pub fn start(
        patterns: Vec<LogFiles>,
        directory: &Path,
        queue: Arc<Queue>,
        now_us: fn() -> i64,
    ) -> io::Result<Self> {
        if patterns.is_empty() || !queue.is_fed() {
            return Ok(Self(None));
        }
        check_version(directory)?;
        let mut files = Files::new(patterns, directory);
        let follow = move |should_stop: &AtomicBool| {
            let mut kept = None;
            while !should_stop.load(Ordering::Acquire) {
                files.poll(now_us, &queue);
                // If the process is killed between these two writes, some lines are read again.
                let offsets = Some(files.offsets());
                if offsets != kept && queue.wait_until_written() {
                    files.save_offsets();
                    kept = offsets;
                }
                thread::park_timeout(POLL_INTERVAL);
            }
        };
        Background::start("log files", follow).map(|thread| Self(Some(thread)))
    }
}

/// Refuses positions that a newer release has written.
fn check_version(directory: &Path) -> io::Result<()> {
    let path = directory.join(OFFSETS_FILE);
    let text = fs::read_to_string(&path).unwrap_or_default();
    let version = text.lines().next().and_then(|line| line.strip_prefix("version ")?.parse().ok());
    FORMAT.check(version.unwrap_or(1)).map_err(|newer| {
        io::Error::other(format!("cannot read '{}': {newer}, or remove the file", path.display()))
    })
}

/// The device and inode numbers of a file.
type Inode = (u64, u64);

/// The saved read position of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Offset {
    position: u64,
    /// A checksum of its first bytes, because inodes are reused.
    fingerprint: u32,
}

#[derive(Debug)]
struct Files {
    patterns: Vec<LogFiles>,
    directory: PathBuf,
    /// The positions saved by an earlier process. `None` on the first start.
    offsets: Option<BTreeMap<Inode, Offset>>,
    open: BTreeMap<Inode, Followed>,
    has_polled: bool,
    /// The paths that have been reported as impossible to follow.
    refused: BTreeSet<PathBuf>,
}

impl Files {
    fn new(patterns: Vec<LogFiles>, directory: &Path) -> Self {
        let offsets = fs::read_to_string(directory.join(OFFSETS_FILE)).ok().map(|text| {
            let mark = |line: &str| {
                let numbers: Vec<u64> = line.split(' ').map_while(|it| it.parse().ok()).collect();
                let [device, inode, position, fingerprint] = *numbers else { return None };
                Some(((device, inode), Offset { position, fingerprint: fingerprint as u32 }))
            };
            text.lines().filter_map(mark).collect()
        });
        let (open, refused) = (BTreeMap::new(), BTreeSet::new());
        Self {
            patterns,
            directory: directory.to_owned(),
            offsets,
            open,
            has_polled: false,
            refused,
        }
    }

    /// Queues new lines while the queue has room.
    fn poll(&mut self, now_us: fn() -> i64, queue: &Queue) {
        self.follow_rotated();
        let mut named = BTreeSet::new();
        for (path, format) in self.patterns.iter().flat_map(found).collect::<Vec<_>>() {
            match fs::metadata(&path).and_then(|metadata| self.follow(&path, &metadata, format)) {
                Ok(inode) => {
                    named.insert(inode);
                }
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) if self.refused.insert(path.clone()) => {
                    tracing::warn!(file = %path.display(), %error, "cannot follow a log file");
                }
                Err(_) => {}
            }
        }
        // Only files found by the very first poll are read from their end.
        self.offsets.get_or_insert_default();
        self.has_polled = true;
        self.open.retain(|inode, file| {
            if file.unmatched_since.is_none() && !named.contains(inode) {
                tracing::info!(file = %file.path.display(), "a followed file was renamed or removed");
            }
            let unmatched_since = || file.unmatched_since.unwrap_or_else(Instant::now);
            file.unmatched_since = (!named.contains(inode)).then(unmatched_since);
            file.unmatched_since.is_none_or(|since| since.elapsed() < UNLINKED_GRACE)
        });
        // Read the rest of a rotated file before the start of its successor.
        let open: BTreeSet<_> = self.open.keys().copied().collect();
        let mut files: Vec<_> = self.open.values_mut().collect();
        files.sort_by_key(|file| (file.unmatched_since.is_none(), file.opened));
        for file in files {
            // A failed read is retried at the next poll.
            let is_at_end = file.read(now_us, queue, &open).unwrap_or(true);
            if !is_at_end && file.unmatched_since.is_some() {
                break;
            }
        }
    }

    /// Reopens the files that an earlier process was reading, even if they have been rotated since.
    fn follow_rotated(&mut self) {
        let Some(offsets) = self.offsets.clone().filter(|_| !self.has_polled) else { return };
        let beside = |files: &LogFiles| {
            found(&LogFiles { pattern: files.pattern.with_file_name("*"), ..files.clone() })
        };
        let mut files: Vec<_> = self.patterns.iter().flat_map(beside).collect();
        files.sort_by_cached_key(|(path, _)| fs::metadata(path).and_then(|it| it.modified()).ok());
        for (path, format) in files {
            if let Ok(metadata) = fs::metadata(&path)
                && let Some(mark) = offsets.get(&(metadata.dev(), metadata.ino()))
                && metadata.is_file()
                // An empty log has no checksum, and another file may have got its inode.
                && (mark.position > 0 || self.is_rotated_log(&path))
                && File::open(&path)
                    .and_then(|file| fingerprint(&file, mark.position))
                    .is_ok_and(|found| found == mark.fingerprint)
            {
                // If the file still has its name, the poll reports the failure.
                let _ = self.follow(&path, &metadata, format);
            }
        }
    }

    /// Returns whether a path is that of a followed log with a number or a date added.
    fn is_rotated_log(&self, path: &Path) -> bool {
        let Some(original) = original_of(path) else { return false };
        let matches = |files: &LogFiles| {
            glob::Pattern::new(&files.pattern.to_string_lossy())
                .is_ok_and(|it| it.matches(original))
        };
        self.patterns.iter().any(matches)
    }

    /// Opens a file unless it is open.
    fn follow(
        &mut self,
        path: &Path,
        metadata: &Metadata,
        format: LineFormat,
    ) -> io::Result<Inode> {
        let inode = (metadata.dev(), metadata.ino());
        if let Some(file) = self.open.get_mut(&inode) {
            path.clone_into(&mut file.path);
            file.format = format;
            return Ok(inode);
        }
        if !metadata.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let file = File::open(path)?;
        let position = match &mut self.offsets {
            None => metadata.len(),
            Some(offsets) => match offsets.remove(&inode) {
                Some(mark) if fingerprint(&file, mark.position)? == mark.fingerprint => {
                    mark.position
                }
                _ => 0,
            },
        };
        let path = path.to_owned();
        let followed = Followed {
            path,
            fingerprint: fingerprint(&file, position)?,
            // A position from an earlier process is at the end of a line.
            is_after_text: position > 0 && (self.offsets.is_some() || !is_hole(&file, position)),
            modified: metadata.modified()?,
            file,
            position,
            format,
            line: LineBuffer::default(),
            opened: Instant::now(),
            copy: None,
            unmatched_since: None,
        };
        self.open.insert(inode, followed);
        Ok(inode)
    }

    /// Saves the read positions. If that fails, some lines are read again after a restart.
    fn save_offsets(&self) {
        let _ = write_atomically(&self.directory, OFFSETS_FILE, self.offsets().as_bytes());
    }

    fn offsets(&self) -> String {
        let mark = |((device, inode), file): (&Inode, &Followed)| {
            let position = file.position - file.line.waiting_bytes() as u64;
            let fingerprint = fingerprint(&file.file, position).ok()?;
            Some(format!("{device} {inode} {position} {fingerprint}\n"))
        };
        self.open.iter().filter_map(mark).collect()
    }
}

/// Returns the fingerprint of a file that has been read up to `position`.
fn fingerprint(file: &File, position: u64) -> io::Result<u32> {
    let mut bytes = vec![0; position.min(FINGERPRINT_BYTES) as usize];
    match file.read_exact_at(&mut bytes, 0) {
        Ok(()) => Ok(crc32c::crc32c(&bytes)),
        // The file has been truncated.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
        Err(error) => Err(error),
    }
}

/// Returns whether the byte before a position is NUL, as in a file that was truncated and then
/// written at its old offset.
fn is_hole(file: &File, position: u64) -> bool {
    let mut byte = [1];
    position > 0 && file.read_exact_at(&mut byte, position - 1).is_ok() && byte == [0]
}

/// Returns the path without the number or date that rotation has added, if it has one.
fn original_of(path: &Path) -> Option<&str> {
    let path = path.to_str()?;
    let stem = path.trim_end_matches(|it: char| it.is_ascii_digit() || ".-".contains(it)).len();
    Some(&path[..stem + path[stem..].find(['.', '-'])?])
}

#[derive(Debug)]
struct Followed {
    path: PathBuf,
    file: File,
    opened: Instant,
    /// A copy made before the file was truncated, whose remainder is read first.
    copy: Option<File>,
    position: u64,
    /// The fingerprint, as in an [`Offset`].
    fingerprint: u32,
    /// Whether the byte before the position was not NUL. A checksum of NUL bytes survives a
    /// truncation.
    is_after_text: bool,
    /// Its modification time at the last poll.
    modified: SystemTime,
    format: LineFormat,
    line: LineBuffer,
    /// Since when no pattern has matched its name.
    unmatched_since: Option<Instant>,
}

impl Followed {
    fn rewind(&mut self) {
        (self.position, self.fingerprint, self.line) = (0, 0, LineBuffer::default());
        self.is_after_text = false;
    }

    /// Returns whether `file` still has the content that has been read so far.
    fn is_read_from(&self, file: &File) -> io::Result<bool> {
        Ok(file.metadata()?.len() >= self.position
            && fingerprint(file, self.position)? == self.fingerprint
            && !(self.is_after_text && is_hole(file, self.position)))
    }

    /// Finds a copy with lines that were written and truncated away since the last poll, when the
    /// log was empty.
    fn find_copy_of_unread(&self, open: &BTreeSet<Inode>) -> Option<File> {
        fs::read_dir(self.path.parent()?).ok()?.flatten().find_map(|entry| {
            let (path, found) = (entry.path(), entry.metadata().ok()?);
            let is_new_copy = original_of(&path).is_some_and(|it| self.path == Path::new(it))
                && found.is_file()
                && found.modified().ok()? > self.modified
                && !open.contains(&(found.dev(), found.ino()));
            let copy = is_new_copy.then(|| File::open(path).ok())??;
            let checksum = |file| fingerprint(file, found.len()).ok();
            (checksum(&copy) != checksum(&self.file)).then_some(copy)
        })
    }

    /// Finds the newest sibling whose name and content start like this file's did.
    fn find_copy(&self) -> Option<File> {
        let stem = self.path.file_stem()?.as_encoded_bytes();
        let copies = fs::read_dir(self.path.parent()?).ok()?.flatten().filter_map(|entry| {
            let is_named = entry.file_name().as_encoded_bytes().starts_with(stem);
            let found = entry.metadata().ok().filter(|it| is_named && it.is_file())?;
            let copy = File::open(entry.path()).ok()?;
            self.is_read_from(&copy).ok()?.then_some((found.modified().ok()?, copy))
        });
        copies.max_by_key(|(modified, _)| *modified).map(|(_, copy)| copy)
    }

    /// Reads while the queue has room, and returns whether it reached the end. `open` has all
    /// followed files.
    fn read(
        &mut self,
        now_us: fn() -> i64,
        queue: &Queue,
        open: &BTreeSet<Inode>,
    ) -> io::Result<bool> {
        let modified = self.file.metadata()?.modified()?;
        if self.copy.is_none() && !self.is_read_from(&self.file)? {
            self.copy = self.find_copy();
            if self.copy.is_none() {
                self.rewind();
            }
        } else if self.copy.is_none() && self.position == 0 && modified != self.modified {
            self.copy = self.find_copy_of_unread(open);
        }
        self.modified = modified;
        let mut bytes = vec![0; 64 << 10];
        while queue.has_room() {
            let length =
                self.copy.as_ref().unwrap_or(&self.file).read_at(&mut bytes, self.position)?;
            if length == 0 {
                if self.copy.take().is_none() {
                    return Ok(true);
                }
                self.rewind();
                continue;
            }
            self.is_after_text = bytes[length - 1] != 0;
            let first = FINGERPRINT_BYTES.saturating_sub(self.position) as usize;
            self.fingerprint = crc32c::crc32c_append(self.fingerprint, &bytes[..first.min(length)]);
            self.position += length as u64;
            let file = self.path.to_string_lossy();
            self.line.push(&bytes[..length], |line| {
                queue.offer(self.format.record(line, &file, now_us()));
            });
        }
        Ok(false)
    }
}

/// Lists the files that match a pattern. An invalid pattern is taken as a literal path.
fn found(files: &LogFiles) -> Vec<(PathBuf, LineFormat)> {
    let paths = match glob::glob(&files.pattern.to_string_lossy()) {
        Ok(paths) => paths.flatten().collect(),
        Err(_) => vec![files.pattern.clone()],
    };
    paths.into_iter().map(|path| (path, files.format.clone())).collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// Returns the lines since the last call.
    fn news(files: &mut Files) -> String {
        let queue = Queue::default();
        files.poll(|| 7, &queue);
        let waiting = queue.writer().unwrap();
        let records = std::iter::from_fn(|| waiting.next());
        records.map(|record| record.text.line().to_owned()).collect::<Vec<_>>().join("|")
    }

    fn text(pattern: PathBuf) -> Vec<LogFiles> {
        vec![LogFiles { pattern, format: LineFormat::Text }]
    }

    fn append(path: &Path, text: &str) {
        let mut file = File::options().create(true).append(true).open(path).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    #[test]
    fn each_line_comes_once_however_files_are_rotated() {
        let (logs, kept) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let path = logs.path().join("a.log");
        append(&path, "old\n");
        let start = || Files::new(text(logs.path().join("*.log")), kept.path());
        let mut files = start();
        assert_eq!(news(&mut files), "");
        append(&path, "one\ntw");
        assert_eq!(news(&mut files), "one");
        append(&path, "o\n");
        append(&logs.path().join("b.log"), "new\n");
        append(&logs.path().join("c.txt"), "other\n");
        assert_eq!(news(&mut files), "two|new");
        // Rotation by renaming, which the service has not noticed yet.
        let renamed = logs.path().join("a.log.1");
        fs::rename(&path, &renamed).unwrap();
        append(&renamed, "late\n");
        append(&path, "next\n");
        assert_eq!(news(&mut files), "late|next");
        // Rotation by `copytruncate`.
        append(&path, "unread\n");
        fs::copy(&path, logs.path().join("a.log.2")).unwrap();
        File::create(&path).unwrap();
        append(&path, "x\n");
        assert_eq!(news(&mut files), "unread|x");
        fs::write(&path, "longer than before\n").unwrap();
        assert_eq!(news(&mut files), "longer than before");
        append(&path, "half");
        assert_eq!(news(&mut files), "");
        files.save_offsets();
        append(&path, " done\n");
        // Rotation while the follower is not running.
        fs::rename(&path, &renamed).unwrap();
        append(&path, "last\n");
        let mut files = start();
        assert_eq!(news(&mut files), "half done|last");
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        assert_eq!(news(&mut files), "");
    }

    #[test]
    fn an_unterminated_line_is_cut() {
        let (logs, kept) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let path = logs.path().join("a.log");
        let mut files = Files::new(text(path.clone()), kept.path());
        assert_eq!(news(&mut files), "");
        append(&path, &"a".repeat(3 << 20));
        append(&path, "\n2001 ERROR b\u{1}\n");
        let lines = news(&mut files);
        let (long, short) = lines.split_once('|').unwrap();
        assert!(
            long.ends_with("a… (3080192 bytes more)") && short == "2001 ERROR b\u{1}",
            "{short}"
        );
    }

    #[test]
    fn the_hole_that_truncation_leaves_is_skipped() {
        let (logs, kept) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let path = logs.path().join("a.log");
        let mut files = Files::new(text(path.clone()), kept.path());
        assert_eq!(news(&mut files), "");
        let mut writer = File::create(&path).unwrap();
        writeln!(writer, "{}", "a".repeat(2 << 20)).unwrap();
        assert!(news(&mut files).starts_with("aaa"));
        for copy in ["a.log.1", "a.log.2"] {
            writeln!(writer, "before {copy}").unwrap();
            fs::copy(&path, logs.path().join(copy)).unwrap();
            writer.set_len(0).unwrap();
            writeln!(writer, "after").unwrap();
            assert_eq!(news(&mut files), format!("before {copy}|after"));
        }
    }

    #[test]
    fn a_log_that_was_empty_is_read_after_its_rotation() {
        let (logs, kept) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let path = logs.path().join("a.log");
        let create = || File::create(&path).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        let start = || Files::new(text(path.clone()), kept.path());
        create();
        let mut files = start();
        assert_eq!(news(&mut files), "");
        append(&path, "copied\n");
        fs::copy(&path, logs.path().join("a.log.1")).unwrap();
        File::create(&path).unwrap();
        assert_eq!(news(&mut files), "copied");
        files.save_offsets();
        drop(files);
        append(&path, "renamed\n");
        fs::rename(&path, logs.path().join("a.log.1")).unwrap();
        append(&path, "next\n");
        assert_eq!(news(&mut start()), "renamed|next");
    }

    #[test]
    fn positions_of_a_newer_version_are_refused() {
        let kept = tempfile::tempdir().unwrap();
        fs::write(kept.path().join(OFFSETS_FILE), "1 2 3 4\n").unwrap();
        check_version(kept.path()).unwrap();
        fs::write(kept.path().join(OFFSETS_FILE), "version 2\n").unwrap();
        let error = check_version(kept.path()).unwrap_err().to_string();
        assert!(error.contains("followed': it has version 2"), "{error}");
    }
}
