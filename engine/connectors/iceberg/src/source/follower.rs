//! Follows a branch. There is one split, and barriers pass only between snapshots.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{Int8Array, RecordBatch};
use async_trait::async_trait;
use rainstorm_core::connector::{
    Fetch, Origin, Origins, RowDetails, SourceReader, Split, SplitEnumerator,
};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, ErrorKind, Result};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use crate::catalog::{Table, TableHandle};
use crate::options::{APPEND_ONLY, START_SNAPSHOT, Version};
use crate::scan::changes::Change;
use crate::scan::reader::{Portion, Selection};
use crate::scan::tracker::{Start, Tracker};
use crate::spec::metadata::{Snapshot, SnapshotId};
use crate::spec::schema::{Field, find};
use crate::stored;

const SPLIT: &str = "snapshots";
/// How many batches are read before the task takes them.
const BATCHES_AHEAD: usize = 2;

/// Returns the name under which the master records the sequence number that each follower needs.
pub(crate) fn log_name(table_uuid: &str) -> String {
    format!("iceberg://{table_uuid}")
}

#[derive(Debug, Clone)]
pub(super) struct Follower {
    pub(super) handle: TableHandle,
    pub(super) spec: SourceSpec,
    pub(super) branch: String,
    /// The snapshot whose rows are skipped.
    pub(super) start: Option<SnapshotId>,
    pub(super) interval: Duration,
    pub(super) is_append_only: bool,
    pub(super) clock: ClockRef,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct FollowerPosition {
    table_uuid: String,
    /// The table's columns when the job began. Their ids stay valid if they are renamed.
    columns: Vec<Field>,
    /// The snapshot whose rows have been emitted.
    snapshot: Option<SnapshotId>,
    /// The URL of its manifest list. Some catalogs show only the current snapshot of a table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    manifest_list: Option<String>,
    /// Its sequence number, or else that of the first snapshot to read.
    sequence_number: i64,
    /// The [`offset`] of the table when the follower had last caught up with it.
    offset: u64,
}

impl FollowerPosition {
    fn of(split: &Split) -> Result<Self> {
        stored::decode("the position of a stream", &split.position)
    }
}

/// Returns a number that grows with each snapshot. Format 1 has no sequence numbers.
fn offset(table: &Table) -> u64 {
    let table = &table.metadata;
    (if table.format_version == 1 { table.last_updated_ms } else { table.last_sequence_number + 1 })
        as u64
}

enum Event {
    Rows(RecordBatch, RowDetails),
    /// A snapshot is complete, and so many others follow it.
    Reached(FollowerPosition, u64),
    /// The catalog cannot be reached.
    Blocked(String),
    Failed(Error),
}

impl Follower {
    async fn first_position(&self) -> Result<FollowerPosition> {
        let table = self.handle.load().await?;
        let (head, schema) = table.at(&Version::Branch(self.branch.clone()))?;
        let start = self.start.map(|id| table.at(&Version::Snapshot(id))).transpose()?;
        let first = start.map_or(head, |(snapshot, _)| snapshot);
        let position = FollowerPosition {
            table_uuid: table.metadata.table_uuid.clone(),
            columns: schema.fields.clone(),
            snapshot: self.start,
            manifest_list: self.start.and(first).map(|first| first.manifest_list.clone()),
            sequence_number: first.map_or(0, |first| first.sequence_number),
            offset: 0,
        };
        self.selection(&table, &position).map(|_| position)
    }

    /// Finds the columns, and checks that the table still has them in types that they can hold.
    fn selection(&self, table: &Table, position: &FollowerPosition) -> Result<Selection> {
        const REMEDY: &str = "define the table and its views again with the present columns";
        let current = &table.metadata.schema().fields;
        let mut columns = position.columns.clone();
        promote(&mut columns, current);
        let is_new = |field: &&Field| position.columns.iter().all(|it| it.name != field.name);
        columns.extend(current.iter().filter(is_new).cloned());
        let selection =
            Selection::declared(&self.spec.schema, &[], &self.spec.table_schema, &columns)
                .map_err(|reason| Error::Invalid(format!("{reason}; {REMEDY}")))?;
        match find(&selection.fields, &|field| find(current, &|it| it.id == field.id).is_none()) {
            Some(field) => {
                Err(Error::Invalid(format!("column '{}' was dropped; {REMEDY}", field.name)))
            }
            None => Ok(selection),
        }
    }

    async fn follow(
        &self,
        mut position: FollowerPosition,
        events: &mpsc::Sender<Event>,
    ) -> Result<()> {
        let mut tracker = None;
        loop {
            let event = match self.handle.load().await {
                Err(error) if error.kind() == ErrorKind::Retry => {
                    Event::Blocked(self.handle.named(&error).to_string())
                }
                table => {
                    let table = table?;
                    let tracker = tracker.get_or_insert_with(|| Tracker::new(&table));
                    self.catch_up(&table, &mut position, tracker, events).await?;
                    Event::Reached(position.clone(), 0)
                }
            };
            events.send(event).await.map_err(|_| Error::Closed)?;
            self.clock.sleep(self.interval).await;
        }
    }

    async fn catch_up(
        &self,
        table: &Table,
        position: &mut FollowerPosition,
        tracker: &mut Tracker,
        events: &mpsc::Sender<Event>,
    ) -> Result<()> {
        table.check_identity(&position.table_uuid)?;
        table.at(&Version::Branch(self.branch.clone()))?;
        let selection = self.selection(table, position)?;
        let mut steps = steps(&table.metadata.history(&self.branch), position.snapshot);
        while let Some(next) = steps.pop() {
            let manifest_list = position.manifest_list.as_deref();
            let from = position.snapshot.map(|id| Start { id, manifest_list });
            for change in tracker.advance(table, (from, next), &selection).await? {
                self.emit(table, &selection, change, events).await?;
            }
            position.snapshot = next.map(|next| next.id);
            position.manifest_list = next.map(|next| next.manifest_list.clone());
            position.sequence_number = next.map_or(0, |next| next.sequence_number);
            if !steps.is_empty() {
                let event = Event::Reached(position.clone(), steps.len() as u64);
                events.send(event).await.map_err(|_| Error::Closed)?;
            }
        }
        // A position of release 0.3 has no manifest list yet.
        let head = table.metadata.head(&self.branch);
        position.manifest_list = head.map(|head| head.manifest_list.clone());
        position.offset = offset(table);
        Ok(())
    }

    async fn emit(
        &self,
        table: &Table,
        selection: &Selection,
        Change { file, rows, weight }: Change,
        events: &mpsc::Sender<Event>,
    ) -> Result<()> {
        if self.is_append_only && weight < 0 {
            let (path, key) = (&file.path, self.start.map_or(APPEND_ONLY, |_| START_SNAPSHOT).key);
            return Err(Error::Invalid(format!(
                "rows of '{path}' were removed; read it without '{key}'"
            )));
        }
        let mut reader = selection.open(table, &file, rows, Portion::WHOLE).await?;
        while let Some(rows) = reader.next().await? {
            let weights =
                (!self.is_append_only).then(|| Int8Array::from_value(weight, rows.num_rows()));
            let origins = FileOrigins { path: file.path.clone(), notes: reader.take_notes() };
            let details =
                RowDetails { weights, rejected: Vec::new(), origins: Some(Arc::new(origins)) };
            events.send(Event::Rows(rows, details)).await.map_err(|_| Error::Closed)?;
        }
        Ok(())
    }
}

/// Returns the snapshots through which a follower reaches the first of `history`, the newest first.
fn steps<'a>(history: &[&'a Snapshot], from: Option<SnapshotId>) -> Vec<Option<&'a Snapshot>> {
    let head = history.first().copied();
    match history.iter().position(|snapshot| from.is_some() && snapshot.parent == from) {
        _ if head.map(|head| head.id) == from => Vec::new(),
        Some(child) => history[..=child].iter().copied().map(Some).collect(),
        // This is the first snapshot, or the table was rolled back, or some snapshots have expired.
        None => vec![head],
    }
}

/// Gives fields the primitive types that they have now.
fn promote(fields: &mut [Field], current: &[Field]) {
    for field in fields {
        match current.iter().find(|it| it.id == field.id) {
            Some(now) if now.kind.children().is_empty() => field.kind = now.kind.clone(),
            Some(now) => promote(field.kind.children_mut(), now.kind.children()),
            None => {}
        }
    }
}

#[derive(Debug)]
struct FileOrigins {
    path: String,
    notes: InputNotes,
}

impl Origins for FileOrigins {
    fn origin(&self, row: usize) -> Origin {
        Origin { position: format!("{}, row {} of a batch", self.path, row + 1), bytes: None }
    }

    fn notes(&self) -> InputNotes {
        self.notes.clone()
    }
}

#[async_trait]
impl SplitEnumerator for Follower {
    fn bounded(&self) -> bool {
        false
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let position = self.first_position().await.map_err(|error| self.handle.named(&error))?;
        Ok(vec![Split { id: SPLIT.to_owned(), position: stored::encode(&position) }])
    }

    fn position_in_log(&self, splits: &[Split]) -> Option<(String, u64)> {
        let position = FollowerPosition::of(splits.first()?).ok()?;
        // A SELECT takes no checkpoints, so it would keep every snapshot.
        let is_recorded = !self.spec.request().is_temporary;
        is_recorded.then(|| (log_name(&position.table_uuid), position.sequence_number as u64))
    }

    async fn offsets(&self) -> Result<BTreeMap<String, Range<u64>>> {
        let table = self.handle.load().await.map_err(|error| self.handle.named(&error))?;
        Ok([(SPLIT.to_owned(), 0..offset(&table))].into())
    }

    fn next_offset(&self, split: &Split) -> Option<u64> {
        Some(FollowerPosition::of(split).ok()?.offset)
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(FollowerReader {
            follower: self.clone(),
            running: None,
            position: String::new(),
            is_within_snapshot: false,
            lag: None,
            obstacle: None,
            batch_bytes: 0,
        }))
    }
}

struct FollowerReader {
    follower: Follower,
    running: Option<(mpsc::Receiver<Event>, AbortOnDropHandle<()>)>,
    position: String,
    is_within_snapshot: bool,
    /// The number of unread snapshots.
    lag: Option<u64>,
    obstacle: Option<String>,
    batch_bytes: usize,
}

#[async_trait]
impl SourceReader for FollowerReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let (follower, position) = (self.follower.clone(), FollowerPosition::of(split)?);
        let (sender, events) = mpsc::channel(BATCHES_AHEAD);
        let task = rainstorm_base::spawn(async move {
            if let Err(error) = follower.follow(position, &sender).await {
                let _ = sender.send(Event::Failed(error)).await;
            }
        });
        self.running = Some((events, AbortOnDropHandle::new(task)));
        self.position.clone_from(&split.position);
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        let Some((events, _)) = &mut self.running else { return std::future::pending().await };
        let stopped = || Event::Failed(Error::Internal("its reader has stopped".to_owned()));
        let event = events.recv().await.unwrap_or_else(stopped);
        let rows = RecordBatch::new_empty(Arc::clone(&self.follower.spec.schema));
        let mut fetch = Fetch { split: 0, rows, details: RowDetails::default(), is_last: false };
        self.is_within_snapshot = matches!(event, Event::Rows(..) | Event::Failed(_));
        self.obstacle = None;
        match event {
            Event::Rows(rows, details) => {
                self.lag = self.lag.max(Some(1));
                fetch = Fetch { rows, details, ..fetch };
            }
            Event::Reached(position, lag) => {
                self.position = stored::encode(&position);
                self.lag = Some(lag);
            }
            Event::Blocked(reason) => {
                self.obstacle = Some(reason);
                self.lag = None;
            }
            Event::Failed(error) => return Err(self.follower.handle.named(&error)),
        }
        self.batch_bytes = fetch.rows.get_array_memory_size();
        Ok(fetch)
    }

    fn position(&self, _split: usize) -> String {
        self.position.clone()
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        self.lag
    }

    fn can_checkpoint(&self) -> bool {
        !self.is_within_snapshot
    }

    fn holds_watermark(&self) -> bool {
        self.is_within_snapshot
    }

    fn obstacle(&self) -> Option<String> {
        self.obstacle.clone()
    }

    fn memory_bytes(&self) -> usize {
        self.batch_bytes * (BATCHES_AHEAD + 1)
    }
}
