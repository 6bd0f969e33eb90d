//! The archive of all nodes' logs in SDFS, which outlives their machines.
//!
//! Each segment is one file, which is overwritten while the segment grows. A reader therefore sees
//! each line once.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use chrono::{DateTime, NaiveDateTime};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::path::{Path, PathPart};
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::disk::write_atomically;
use rainstorm_macros::boxed;
use uuid::Uuid;

use super::journal::{Config, Journal, SEGMENT_AGE_MAX};
use super::segment::Segment;

/// The archive's directory: `/_logs/2001-02-03/worker-1/040506.789012-UUID.log`. Tables ignore
/// directories that start with an underscore.
const DIRECTORY: &str = "_logs";
/// The local file that records up to which segment the log is archived.
const MARK: &str = "archived";

/// A segment in the archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Archived {
    /// The node's name, as encoded in the path.
    node: String,
    /// The node id.
    pub(crate) uuid: Uuid,
    /// The number of its first line, which is the time in µs since 1970.
    pub(crate) first: u64,
    pub(crate) path: Path,
    bytes: u64,
}

impl Archived {
    fn new(node: &str, uuid: Uuid, first: u64, bytes: u64) -> Option<Self> {
        let time = DateTime::from_timestamp_micros(i64::try_from(first).ok()?)?;
        let name = format!("{}-{uuid}.log", time.format("%H%M%S%.6f"));
        let day = time.format("%Y-%m-%d").to_string();
        let path = Path::from_iter([DIRECTORY, &day, node, &name]);
        Some(Self { node: PathPart::from(node).as_ref().to_owned(), uuid, first, path, bytes })
    }

    /// Parses a path. Returns `None` if it is not that of a segment.
    fn parse(path: Path, bytes: u64) -> Option<Self> {
        let parts: Vec<_> = path.parts().collect();
        let [_, day, node, name] = &*parts else { return None };
        let (time, uuid) = name.as_ref().strip_suffix(".log")?.split_once('-')?;
        let time = format!("{} {time}", day.as_ref());
        let time = NaiveDateTime::parse_from_str(&time, "%Y-%m-%d %H%M%S%.f").ok()?;
        let first = u64::try_from(time.and_utc().timestamp_micros()).ok()?;
        let (node, uuid) = (node.as_ref().to_owned(), Uuid::try_parse(uuid).ok()?);
        Some(Self { node, uuid, first, path, bytes })
    }

    /// Returns whether the segment belongs to a node with this name.
    pub(crate) fn is_of(&self, node: &str) -> bool {
        PathPart::from(node).as_ref() == self.node
    }

    /// Returns whether the segment may have lines at or after `since_us`. Imported lines can be
    /// arbitrarily older than their segment.
    pub(crate) fn may_have(&self, since_us: i64) -> bool {
        // Twice the age limit, to allow for clock changes.
        let longest = 2 * SEGMENT_AGE_MAX.as_micros() as i64;
        (self.first as i64).saturating_add(longest) >= since_us
    }

    /// Returns the node's name, as encoded in the path.
    pub(crate) fn node(&self) -> &str {
        &self.node
    }
}

/// Lists all archived segments, by node and number.
///
/// # Errors
/// If the files cannot be listed.
pub(crate) async fn archived(files: &dyn ObjectStore) -> object_store::Result<Vec<Archived>> {
    let listed = files.list(Some(&Path::from(DIRECTORY)));
    let found = listed.try_filter_map(async |meta| Ok(Archived::parse(meta.location, meta.size)));
    let mut found: Vec<_> = found.try_collect().await?;
    found.sort_unstable_by_key(|segment| (segment.uuid, segment.first));
    Ok(found)
}

/// Uploads a node's log to the archive in SDFS.
#[derive(Debug)]
pub struct Archiver {
    journal: Arc<Journal>,
    files: Arc<dyn ObjectStore>,
    node: Uuid,
    /// The complete segments before this number are archived.
    complete: u64,
    /// All lines before this number are archived.
    end: u64,
    /// The bytes of complete segments uploaded since the last cleanup.
    added_bytes: u64,
}

impl Archiver {
    /// Resumes archiving where the node left off.
    pub fn new(journal: Arc<Journal>, files: Arc<dyn ObjectStore>, node: Uuid) -> Self {
        // Without the file, all segments are uploaded again.
        let mark = std::fs::read_to_string(journal.directory().join(MARK)).unwrap_or_default();
        let complete = mark.trim().parse().unwrap_or(0);
        journal.archived(complete);
        Self { journal, files, node, complete, end: 0, added_bytes: 0 }
    }

    /// Uploads everything that is not archived yet.
    ///
    /// # Errors
    /// If a segment cannot be read or written. The next call resumes.
    #[boxed]
    pub async fn upload(&mut self) -> object_store::Result<()> {
        for (first, path) in self.journal.complete_from(self.complete) {
            match tokio::fs::read(&path).await {
                Ok(bytes) => {
                    self.added_bytes += bytes.len() as u64;
                    self.put(first, bytes.into()).await?;
                }
                // Retention has removed it.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(failed(error)),
            }
            self.complete = first + 1;
            self.journal.archived(self.complete);
            let mark = self.complete.to_string();
            // On a full disk, archiving the lines matters more than recording the progress.
            let _ = write_atomically(self.journal.directory(), MARK, mark.as_bytes());
        }
        let end = *self.journal.end().borrow();
        if end > self.end {
            let journal = Arc::clone(&self.journal);
            let open = tokio::task::spawn_blocking(move || journal.open_segment()).await?;
            if let Some((first, bytes)) = open.map_err(failed)? {
                self.put(first, bytes.into()).await?;
            }
            self.end = end;
        }
        Ok(())
    }

    async fn put(&self, first: u64, bytes: Bytes) -> object_store::Result<()> {
        let segment = Segment::from_bytes(bytes.clone()).map_err(failed)?;
        // A segment without an intact block is not worth archiving.
        let Some(node) = segment.node() else { return Ok(()) };
        let Some(place) = Archived::new(&node, self.node, first, 0) else { return Ok(()) };
        // An existing copy predates the damage, so keep it.
        if segment.damaged_bytes > 0 {
            match self.files.head(&place.path).await {
                Err(object_store::Error::NotFound { .. }) => {}
                found => return found.map(drop),
            }
        }
        self.files.put(&place.path, bytes.into()).await.map(drop)
    }

    /// Returns whether an eighth of the size limit has been uploaded since this last returned true.
    pub fn needs_cleanup(&mut self) -> bool {
        let is_much = self.added_bytes > self.journal.config().kept_bytes / 8;
        if is_much {
            self.added_bytes = 0;
        }
        is_much
    }

    /// Deletes expired segments of all nodes, and this node's oldest ones beyond the size limit.
    ///
    /// # Errors
    /// If files cannot be listed or deleted.
    #[boxed]
    pub async fn remove_old(&self, config: Config, now_us: i64) -> object_store::Result<()> {
        let oldest = now_us.saturating_sub(config.kept_time.as_micros() as i64);
        let mut bytes = 0;
        let mut removed = Vec::new();
        for segment in archived(&*self.files).await?.into_iter().rev() {
            let is_own = segment.uuid == self.node;
            bytes += if is_own { segment.bytes } else { 0 };
            if !segment.may_have(oldest) || (is_own && bytes > config.kept_bytes) {
                removed.push(Ok(segment.path));
            }
        }
        let removed = stream::iter(removed).boxed();
        self.files.delete_stream(removed).try_for_each(async |_| Ok(())).await
    }
}

fn failed(error: io::Error) -> object_store::Error {
    object_store::Error::Generic { store: "log", source: Box::new(error) }
}

#[cfg(test)]
mod tests {
    use std::ops::ControlFlow;
    use std::time::Duration;

    use object_store::memory::InMemory;

    use super::*;
    use crate::record::{Level, Record, Text};
    use crate::search::Search;
    use crate::search::query::Query;
    use crate::storage::block::Builder;
    use crate::storage::part::Part;

    const START_US: i64 = 981_173_106_000_007;

    fn say(journal: &Journal, message: &str, now_us: i64) {
        let text = Text::new(format_args!("{message}"));
        let record = Record { time_us: now_us, level: Level::Info, target: "test".into(), text };
        let mut lines = Builder::new("worker-1".into());
        lines.push((&record).into());
        journal.append(&mut lines, now_us).unwrap();
    }

    /// Returns all archived lines, in order.
    async fn lines(files: &dyn ObjectStore) -> String {
        let mut parts = Vec::new();
        for segment in archived(files).await.unwrap() {
            let bytes = files.get(&segment.path).await.unwrap().bytes().await.unwrap();
            parts.push(Part::Fetched(segment.path.to_string().into(), bytes));
        }
        let mut lines = Vec::new();
        let _ = Search::new(Query::default(), false).run(&parts, |outcome| {
            lines.extend(outcome.found.iter().map(|found| found.record.text.line().to_owned()));
            ControlFlow::Continue(())
        });
        lines.join(" ")
    }

    #[tokio::test]
    async fn each_line_is_kept_once_however_often_its_segment_is_written() {
        let directory = tempfile::tempdir().unwrap();
        let journal = Arc::new(Journal::open(directory.path(), Config::default(), 0).unwrap());
        let files: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let uuid = Uuid::from_u128(7);
        let archiver = || Archiver::new(Arc::clone(&journal), Arc::clone(&files), uuid);
        let mut first = archiver();
        say(&journal, "a", START_US);
        first.upload().await.unwrap();
        assert_eq!(lines(&*files).await, "a");
        say(&journal, "b", START_US);
        first.upload().await.unwrap();
        journal.complete(START_US).unwrap();
        say(&journal, "c", START_US + 9);
        first.upload().await.unwrap();
        say(&journal, "d", START_US + 10);
        journal.complete(START_US).unwrap();
        archiver().upload().await.unwrap();
        assert_eq!(lines(&*files).await, "a b c d");
        let segments = archived(&*files).await.unwrap();
        let path =
            "_logs/2001-02-03/worker-1/040506.000007-00000000-0000-0000-0000-000000000007.log";
        assert_eq!((segments.len(), segments[0].path.as_ref()), (2, path));
        assert!(segments[0].is_of("worker-1") && !segments[0].is_of("worker-2"));
        let (since, hour) = (START_US, SEGMENT_AGE_MAX.as_micros() as i64);
        assert!(segments[0].may_have(since + hour));
        assert!(!segments[0].may_have(since + 3 * hour));

        let config = Config { kept_time: Duration::from_hours(10), ..Config::default() };
        archiver().remove_old(config, START_US + 11 * hour).await.unwrap();
        assert_eq!(lines(&*files).await, "a b c d");
        let few = Config { kept_bytes: segments[1].bytes, ..config };
        archiver().remove_old(few, START_US).await.unwrap();
        assert_eq!(lines(&*files).await, "c d");
        archiver().remove_old(config, START_US + 13 * hour).await.unwrap();
        assert_eq!(lines(&*files).await, "");
    }
}
