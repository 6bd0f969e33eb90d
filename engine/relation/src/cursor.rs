//! The source of a job that follows a relation. It emits the relation's rows, and then its net changes.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_base::format::Format;
use rainstorm_core::connector::timeline::{Cursor, Definition};
use rainstorm_core::connector::{
    Fetch, SourceReader, SourceRef, Split, SplitEnumerator, enumerated,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use rainstorm_table::options::Options;
use serde::{Deserialize, Serialize};

use super::client::{Reply, Request, TimelineLink};
use super::following::{Reading, Scan};

const FORMAT: Format = Format::new("cursor", 1);
/// The id of the only split. No file path begins with a slash.
const SPLIT: &str = "/cursor";

#[derive(Serialize, Deserialize)]
struct Position {
    version: u32,
    cursor: Cursor,
}

fn position(cursor: &Cursor) -> String {
    serde_json::json!(Position { version: FORMAT.version(), cursor: cursor.clone() }).to_string()
}

/// Returns the cursor in a split of a checkpoint, or `None` for the split of any other source.
///
/// # Errors
/// `Restore` if it cannot be read.
pub fn cursor_of(split: &Split) -> Result<Option<Cursor>> {
    if split.id != SPLIT {
        return Ok(None);
    }
    let position = FORMAT.decode::<Position>(split.position.as_bytes());
    Ok(Some(position.map_err(|error| Error::restore("the position in a table", error))?.cursor))
}

/// Returns the source of a scan that has a cursor.
pub(super) fn cursor_source(spec: &SourceSpec, scan: Scan) -> Result<SourceRef> {
    Ok(enumerated(Arc::new(CursorSource {
        scan: Arc::new(scan),
        opened: Cursor::of(&spec.options)?,
        interval: Options::parse(&spec.options)?.monitor.unwrap_or_default(),
    })))
}

#[derive(Debug)]
struct CursorSource {
    scan: Arc<Scan>,
    /// `None` until the leader starts the job.
    opened: Option<Cursor>,
    /// The shortest time between two requests.
    interval: Duration,
}

impl CursorSource {
    fn opened(&self) -> Result<&Cursor> {
        let name = &self.scan.relation.name;
        let missing = || Error::Invalid(format!("only a cluster can follow '{name}'"));
        self.opened.as_ref().ok_or_else(missing)
    }
}

#[async_trait]
impl SplitEnumerator for CursorSource {
    fn bounded(&self) -> bool {
        false
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        Ok(vec![Split { id: SPLIT.to_owned(), position: position(self.opened()?) }])
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        let cursor = self.opened()?.clone();
        Ok(Box::new(CursorReader {
            link: self.scan.link()?,
            scan: Arc::clone(&self.scan),
            name: cursor.name.clone(),
            cursor,
            interval: self.interval,
            due: Instant::MIN,
            request: None,
            reading: None,
            is_current: false,
        }))
    }
}

struct CursorReader {
    scan: Arc<Scan>,
    link: TimelineLink,
    /// The name of the job's own cursor.
    name: String,
    /// The place after the last reply that has been read to its end.
    cursor: Cursor,
    interval: Duration,
    /// The earliest time of the next request.
    due: Instant,
    request: Option<BoxFuture<'static, Result<Reply>>>,
    /// The present reply, with the URL of the relation whose rows it leads to.
    reading: Option<(Reading, String)>,
    /// Whether it has read a reply since it was created.
    is_current: bool,
}

impl CursorReader {
    fn ask(&self) -> BoxFuture<'static, Result<Reply>> {
        let request = Request::Follow { after: self.cursor.clone(), name: self.name.clone() };
        let (clock, link, due) =
            (Arc::clone(&self.scan.context.clock), self.link.clone(), self.due);
        let reply = async move {
            clock.sleep_until(due).await;
            link.0.call(request).await
        };
        reply.boxed()
    }

    fn begin(&self, reply: Reply) -> Result<(Reading, String)> {
        let url = match &reply {
            Reply::Snapshot(rows) => rows.relation.url(),
            Reply::Replaced { before, after, .. } => {
                check_successor(&self.scan, &before.relation, &after.relation)?;
                after.relation.url()
            }
            Reply::Changes { .. } | Reply::Tail { .. } => &self.cursor.url,
        };
        let url = url.to_owned();
        Ok((self.scan.begin(reply)?, url))
    }
}

/// Refuses the successor of a relation if it lacks the key or a type that the job was planned with.
fn check_successor(scan: &Scan, old: &Definition, new: &Definition) -> Result<()> {
    let (planned, name) = (&scan.relation, &scan.relation.name);
    let type_in = |relation: &Definition, column: &str| {
        relation.schema.field_with_name(column).ok().map(|field| field.data_type().clone())
    };
    let mut columns = scan.columns.fields().iter().map(|field| field.name());
    let changed = match columns.find(|column| type_in(old, column) != type_in(new, column)) {
        Some(column) => format!("column '{column}'"),
        None if planned.key.is_empty() || planned.key_names() == new.key_names() => return Ok(()),
        None => "the key".to_owned(),
    };
    Err(Error::Invalid(format!(
        "cannot follow '{name}' any further: {changed} has changed; start the job again with --fresh"
    )))
}

#[async_trait]
impl SourceReader for CursorReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let what = || format!("the position in '{}'", self.scan.relation.name);
        let missing = || Error::restore(what(), "it is that of a job which follows files");
        self.cursor = cursor_of(split)?.ok_or_else(missing)?;
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        loop {
            if let Some((reading, url)) = &mut self.reading {
                if let Some(fetch) = self.scan.next(reading).await? {
                    return Ok(fetch);
                }
                let (name, url) = (self.name.clone(), std::mem::take(url));
                self.cursor = Cursor { name, url, changed: Some(reading.changed) };
                (self.reading, self.is_current) = (None, true);
                return Ok(self.scan.end());
            }
            let request = self.request.take().unwrap_or_else(|| self.ask());
            let reply = self.request.insert(request).await;
            self.request = None;
            self.due = self.scan.context.clock.instant() + self.interval;
            self.reading = Some(self.begin(reply?)?);
        }
    }

    fn position(&self, _split: usize) -> String {
        position(&self.cursor)
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        (self.is_current && self.can_checkpoint()).then_some(0)
    }

    fn can_checkpoint(&self) -> bool {
        self.reading.is_none()
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
