//! The source of the versioned table of a temporal join in a view.
//!
//! The changes of a relation are net ones, and only its files have every version of a row. So at each tick
//! at which the table has changed, the source has the leader write them, and reads their new lines.

use std::future::pending;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_core::connector::timeline::{Definition, ManagedScan, Timestamp};
use rainstorm_core::connector::{
    self, ConnectorContext, Fetch, Read, SourceReader, SourceRef, Split, SplitEnumerator,
    SplitReader, enumerated,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};
use rainstorm_filesystem::MONITOR_INTERVAL;

use super::client::{Reply, Request, TimelineLink, unexpected_reply};
use super::following::no_rows;

/// Returns the source of a scan that follows versions.
pub(super) fn versions_source(
    spec: &SourceSpec,
    relation: Arc<Definition>,
    context: &ConnectorContext,
) -> Result<SourceRef> {
    let mut files = spec.clone();
    files.options.retain(|key, _| !ManagedScan::is_mark(key));
    // The option makes the source track commits. It never waits for a second poll.
    files.options.entry(MONITOR_INTERVAL.to_owned()).or_insert_with(|| "1 s".to_owned());
    Ok(enumerated(Arc::new(VersionsSource {
        files: connector::source(&files, context)?,
        relation,
        schema: Arc::clone(&spec.schema),
        context: context.clone(),
    })))
}

#[derive(Debug)]
struct VersionsSource {
    /// Follows the files as one split, and announces when it has read those that exist.
    files: SourceRef,
    relation: Arc<Definition>,
    schema: SchemaRef,
    context: ConnectorContext,
}

#[async_trait]
impl SplitEnumerator for VersionsSource {
    fn bounded(&self) -> bool {
        false
    }

    fn is_ticked(&self) -> bool {
        true
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        self.files.splits(1).await
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        self.files.check_restore(splits).await
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(VersionsReader {
            link: TimelineLink::of(&self.context, &self.relation.name)?,
            files: Arc::clone(&self.files),
            url: self.relation.url().to_owned(),
            schema: Arc::clone(&self.schema),
            split: None,
            changed: None,
            is_due: false,
            opening: None,
            lines: None,
        }))
    }
}

/// The timestamp of the table's last change, and the reader of its new lines if it has any.
type Opened = (Timestamp, Option<Box<dyn SplitReader>>);

struct VersionsReader {
    link: TimelineLink,
    files: SourceRef,
    url: String,
    schema: SchemaRef,
    /// The position after the last tick.
    split: Option<Split>,
    /// The last change of the table that it has asked for. `None` before its first tick.
    changed: Option<Timestamp>,
    is_due: bool,
    opening: Option<BoxFuture<'static, Result<Opened>>>,
    lines: Option<Box<dyn SplitReader>>,
}

impl VersionsReader {
    fn open(&self) -> BoxFuture<'static, Result<Opened>> {
        let (link, files, known) = (self.link.clone(), Arc::clone(&self.files), self.changed);
        let (request, split) = (Request::Flush { url: self.url.clone() }, self.split.clone());
        let opened = async move {
            let Reply::Changes { changed, .. } = link.0.call(request).await? else {
                return Err(unexpected_reply());
            };
            match split.filter(|_| known != Some(changed)) {
                Some(split) => Ok((changed, Some(files.open(&split).await?))),
                None => Ok((changed, None)),
            }
        };
        opened.boxed()
    }
}

#[async_trait]
impl SourceReader for VersionsReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        if self.split.replace(split.clone()).is_some() {
            return Err(Error::Internal("the versions of a table have several splits".to_owned()));
        }
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        if self.can_checkpoint() {
            return pending().await;
        }
        if self.lines.is_none() {
            let opening = self.opening.take().unwrap_or_else(|| {
                self.is_due = false;
                self.open()
            });
            let opened = self.opening.insert(opening).await;
            self.opening = None;
            let (changed, lines) = opened?;
            (self.changed, self.lines) = (Some(changed), lines);
        }
        if let Some((lines, split)) = self.lines.as_mut().zip(self.split.as_mut()) {
            if let Read::Rows(rows) = lines.read().await? {
                return Ok(Fetch { split: 0, rows, details: lines.take_details(), is_last: false });
            }
            split.position = lines.position();
            self.lines = None;
        }
        Ok(no_rows(&self.schema))
    }

    fn position(&self, _split: usize) -> String {
        self.split.as_ref().map_or_default(|split| split.position.clone())
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        (self.changed.is_some() && self.can_checkpoint()).then_some(0)
    }

    fn can_checkpoint(&self) -> bool {
        !self.is_due && self.opening.is_none() && self.lines.is_none()
    }

    fn tick(&mut self, _at: Timestamp) {
        self.is_due = true;
    }

    fn memory_bytes(&self) -> usize {
        self.lines.as_ref().map_or(0, |lines| lines.memory_bytes())
    }
}
