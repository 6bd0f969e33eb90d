//! The logs of all nodes in the cluster's files, where they outlive their machines.
//!
//! A segment is one file from its first line on, which is written anew while it grows. So whoever reads it has each
//! of its lines once.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use chrono::{DateTime, NaiveDateTime};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::path::{Path, PathPart};
use object_store::{ObjectStore, ObjectStoreExt as _};
use rainstorm_base::disk::write_atomically;
use uuid::Uuid;

use super::journal::{Config, Journal, SEGMENT_AGE_MAX};
use super::segment::Segment;

/// The directory in the cluster's files: `/_logs/2001-02-03/worker-1/040506.789012-UUID.log`. No table has files in
/// one that begins so.
const DIRECTORY: &str = "_logs";
/// Where a node notes up to which segment all are in the cluster's files.
const MARK: &str = "archived";

/// A segment in the cluster's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Archived {
    /// The node's name, as it is written in a path.
    node: String,
    /// The node.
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

    /// Reads what a path says; `None` where it is of something else.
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

    /// Tells whether it is of a node with this name.
    pub(crate) fn is_of(&self, node: &str) -> bool {
        PathPart::from(node).as_ref() == self.node
    }

    /// Tells whether it may have lines from a time on. Those that were imported are older than it by any time.
    pub(crate) fn may_have(&self, since_us: i64) -> bool {
        // Clocks are set, too.
        let longest = 2 * SEGMENT_AGE_MAX.as_micros() as i64;
        (self.first as i64).saturating_add(longest) >= since_us
    }

    /// Returns the node's name, as far as a path has it.
    pub(crate) fn node(&self) -> &str {
        &self.node
    }
}

/// Lists all segments in the cluster's files, by node and number.
///
/// # Errors
/// Where the files cannot be listed.
pub(crate) async fn archived(files: &dyn ObjectStore) -> object_store::Result<Vec<Archived>> {
    let listed = files.list(Some(&Path::from(DIRECTORY)));
    let found = listed.try_filter_map(async |meta| Ok(Archived::parse(meta.location, meta.size)));
    let mut found: Vec<_> = found.try_collect().await?;
    found.sort_unstable_by_key(|segment| (segment.uuid, segment.first));
    Ok(found)
}

/// Puts what a node logs into the cluster's files.
#[derive(Debug)]
pub struct Archiver {
    journal: Arc<Journal>,
    files: Arc<dyn ObjectStore>,
    node: Uuid,
    /// Complete segments before this number are there.
    complete: u64,
    /// All lines before this number are.
    end: u64,
    /// Of the complete segments since the last look for old ones.
    added_bytes: u64,
}

impl Archiver {
    /// Goes on where the node has been.
    pub fn new(journal: Arc<Journal>, files: Arc<dyn ObjectStore>, node: Uuid) -> Self {
        // Without a mark all are written once more.
        let mark = std::fs::read_to_string(journal.directory().join(MARK)).unwrap_or_default();
        let complete = mark.trim().parse().unwrap_or(0);
        journal.archived(complete);
        Self { journal, files, node, complete, end: 0, added_bytes: 0 }
    }

    /// Writes what is not there yet.
    ///
    /// # Errors
    /// Where files cannot be read or written. The next call goes on.
    pub async fn upload(&mut self) -> object_store::Result<()> {
        for (first, path) in self.journal.complete_from(self.complete) {
            match tokio::fs::read(&path).await {
                Ok(bytes) => {
                    self.added_bytes += bytes.len() as u64;
                    self.put(first, bytes.into()).await?;
                }
                // It was removed for it was old.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(failed(error)),
            }
            self.complete = first + 1;
            self.journal.archived(self.complete);
            let mark = self.complete.to_string();
            // On a full disk it matters most that lines go elsewhere.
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
        // Where no block is whole, there is nothing to keep.
        let Some(node) = segment.node() else { return Ok(()) };
        let Some(place) = Archived::new(&node, self.node, first, 0) else { return Ok(()) };
        // What is there was written before the damage.
        if segment.damaged_bytes == 0 || self.files.head(&place.path).await.is_err() {
            self.files.put(&place.path, bytes.into()).await?;
        }
        Ok(())
    }

    /// Tells whether an eighth of what may be kept has been added since it last said so.
    pub fn needs_cleanup(&mut self) -> bool {
        let is_much = self.added_bytes > self.journal.config().kept_bytes / 8;
        if is_much {
            self.added_bytes = 0;
        }
        is_much
    }

    /// Removes what is too old, of any node, and what is too much of this one.
    ///
    /// # Errors
    /// Where files cannot be listed or deleted.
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

    /// Returns all that is archived, in order.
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

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
impl Archiver {
    pub async fn keep(&mut self) -> object_store::Result<()> {
        Self::upload(self).await
    }
    pub fn has_added_much(&mut self) -> bool {
        Self::needs_cleanup(self)
    }
}
