//! The source of a view's managed input. It emits the relation's rows at the view's first tick, and at
//! each later one the net changes since the tick before.

use std::future::pending;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{Schema, SchemaRef};
use async_trait::async_trait;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use rainstorm_base::format::Format;
use rainstorm_core::batch::{Batch, RowKind, record_batch};
use rainstorm_core::connector::timeline::{Definition, Following, ManagedScan, Reads, Timestamp};
use rainstorm_core::connector::{
    ConnectorContext, Fetch, ORDER_COLUMNS, RowDetails, SourceReader, SourceRef, Split,
    SplitEnumerator, SplitState, enumerated,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use super::change::net;
use super::client::{Reply, Request, TimelineLink};
use super::part::Part;
use super::replaced::net_of_replacement;
use super::rows::input::Batches;
use super::snapshot::Snapshot;
use super::updates::Updates;

const FORMAT: Format = Format::new("position in the timeline", 1);

#[derive(Serialize, Deserialize)]
struct Position {
    version: u32,
    /// The timestamp of the last change that has been emitted. `None` before the first tick.
    changed: Option<Timestamp>,
}

fn position(changed: Option<Timestamp>) -> String {
    serde_json::json!(Position { version: FORMAT.version(), changed }).to_string()
}

/// Returns the split with which a follower that has read all its files continues on the timeline.
/// The files have the changes up to `changed`.
#[must_use]
pub fn split_on_timeline(table: &str, splits: &[SplitState], changed: Timestamp) -> SplitState {
    let split = Split { id: table.to_owned(), position: position(Some(changed)) };
    // The watermark of a finished file is not that of its rows.
    let watermarks = splits.iter().filter(|state| !state.finished).map(|state| state.watermark);
    let start = SplitState::unread(split);
    SplitState { watermark: watermarks.max().unwrap_or(start.watermark), ..start }
}

/// Returns the source of a scan that follows ticks, or `None` for any other scan.
pub(crate) fn ticked_source(spec: &SourceSpec, context: &ConnectorContext) -> Option<SourceRef> {
    let ManagedScan { relation, reads, .. } = ManagedScan::of(&spec.options).ok()??;
    let Reads::Ticks(following) = reads else { return None };
    let fields = spec.schema.fields().iter();
    let has_lines = following == Following::Lines;
    let kind = relation.kind_column.as_ref().filter(|_| has_lines);
    let has_kind = kind.is_some_and(|name| spec.schema.index_of(name).is_ok());
    let stored = fields.skip(has_kind.into());
    let stored = stored.filter(|field| !ORDER_COLUMNS.contains(&field.name().as_str()));
    let columns = Arc::new(Schema::new(stored.cloned().collect::<Vec<_>>()));
    // Only these scans can be the table of a temporal join, to which a lone retraction is a deletion.
    let has_versions = has_lines || spec.watermark.is_some() || spec.request().feeds_lookups;
    let key = relation.key_names().into_iter().map(|name| columns.index_of(name).ok());
    let key = key.collect::<Option<Vec<_>>>().filter(|key| has_versions && !key.is_empty());
    let (schema, has_filters) = (Arc::clone(&spec.schema), !spec.filters.is_empty());
    let context = context.clone();
    let scan = Scan { relation, following, schema, columns, has_kind, key, has_filters, context };
    Some(enumerated(Arc::new(TickedSource(Arc::new(scan)))))
}

#[derive(Debug)]
struct Scan {
    relation: Arc<Definition>,
    following: Following,
    /// The columns that are emitted.
    schema: SchemaRef,
    /// The same without the row kind and the order columns.
    columns: SchemaRef,
    /// Whether the first column is the row kind, which then replaces the weights.
    has_kind: bool,
    /// The key within `columns`, if the two rows of an update must be neighbors.
    key: Option<Vec<usize>>,
    has_filters: bool,
    context: ConnectorContext,
}

/// The next part of a tick.
enum Piece {
    /// The rows that follow have the changes up to this timestamp.
    Start(Timestamp),
    Rows(Batch),
}

type Pieces = BoxStream<'static, Result<Piece>>;

impl Scan {
    /// Reads what a reader at the position `after` lacks at a tick.
    async fn read(self: Arc<Self>, after: Option<Timestamp>, tick: Timestamp) -> Result<Pieces> {
        let (url, name) = (self.relation.url().to_owned(), &self.relation.name);
        let link = self.context.storage.extension::<TimelineLink>().cloned();
        let link =
            link.ok_or_else(|| Error::Invalid(format!("only a cluster can follow '{name}'")))?;
        let request = match after {
            None => Request::Snapshot { url, at: tick },
            Some(after) => Request::Changes { url, after, until: tick },
        };
        let (changed, rows) = match link.0.call(request).await? {
            Reply::Snapshot(snapshot) => {
                let rows = snapshot.read(&self.columns, &self.context);
                (snapshot.changed, rows.map_ok(Batch::insert).boxed())
            }
            Reply::Changes { parts, changed } => (changed, self.changes(parts)?),
            Reply::Replaced { parts, before, after } => {
                (after.changed, self.replacement(parts, [before, after])?)
            }
            Reply::Tail { .. } => return Err(Error::Internal("an unexpected reply".to_owned())),
        };
        Ok(stream::iter([Ok(Piece::Start(changed))]).chain(rows.map_ok(Piece::Rows)).boxed())
    }

    fn changes(&self, parts: Vec<Part>) -> Result<Batches> {
        if parts.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let has_retractions = parts.iter().any(Part::has_retractions);
        if has_retractions && self.following == Following::Insertions {
            // A view without a checkpoint can start again. Any other is rebuilt.
            let message = format!("rows have been removed from '{}'", self.relation.name);
            return Err(Error::External { message, is_transient: true });
        }
        let changes = net(parts, &self.columns, &self.context);
        if has_retractions { self.paired(changes) } else { Ok(changes) }
    }

    /// Reads the difference that the replacement of the relation makes to these columns.
    fn replacement(&self, parts: Vec<Part>, rows: [Snapshot; 2]) -> Result<Batches> {
        let name = self.relation.name.clone();
        let stored = &rows[1].relation.schema;
        if let Some(lost) =
            self.columns.fields().iter().find(|it| stored.index_of(it.name()).is_err())
        {
            return Err(Error::Invalid(format!(
                "'{name}' no longer has a column '{}'",
                lost.name()
            )));
        }
        let changes = net_of_replacement(parts, rows, &self.columns, &self.context);
        if self.following != Following::Insertions {
            return self.paired(changes);
        }
        let check = move |batch: Result<Batch>| match batch? {
            batch if batch.weights().is_some_and(|weights| weights.values().contains(&-1)) => {
                Err(Error::Invalid(format!(
                    "rows of '{name}' have changed in its new version, but only insertions can be \
                     followed"
                )))
            }
            batch => Ok(batch),
        };
        Ok(changes.map(check).boxed())
    }

    /// Puts the two rows of each update together, if the scan needs that.
    fn paired(&self, changes: Batches) -> Result<Batches> {
        Ok(match &self.key {
            Some(key) if self.following == Following::Lines => {
                Updates::new(&self.columns, key)?.into_upserts().pair(changes)
            }
            Some(key) => Updates::new(&self.columns, key)?.pair(changes),
            None => changes,
        })
    }

    /// Adds the row kind and the order columns that the scan reads. Those are the timestamp, which is
    /// above the rank of any file, no file name, and the row's number.
    fn numbered(&self, batch: &Batch, changed: Timestamp, first: i64) -> Result<RecordBatch> {
        let rows = batch.rows();
        if self.schema.fields().len() == self.columns.fields().len() {
            return Ok(rows.clone());
        }
        let (count, mut columns) = (rows.num_rows(), rows.columns().to_vec());
        if self.has_kind {
            let is_deletion = |row| batch.weights().is_some_and(|weights| weights.value(row) < 0);
            let kind = |row| if is_deletion(row) { RowKind::Delete } else { RowKind::Insert };
            let kinds = StringViewArray::from_iter_values((0..count).map(|row| kind(row).symbol()));
            columns.insert(0, Arc::new(kinds));
        }
        for field in &self.schema.fields()[columns.len()..] {
            let column: ArrayRef = match ORDER_COLUMNS.iter().position(|it| it == field.name()) {
                Some(0) => Arc::new(Int64Array::from_value(changed.0 as i64, count)),
                Some(1) => Arc::new(StringViewArray::from(vec![""; count])),
                _ => Arc::new(Int64Array::from_iter_values(first..first + count as i64)),
            };
            columns.push(column);
        }
        record_batch(Arc::clone(&self.schema), columns, count)
            .map_err(|error| Error::compute("number the rows of a table", error))
    }
}

#[derive(Debug)]
struct TickedSource(Arc<Scan>);

#[async_trait]
impl SplitEnumerator for TickedSource {
    fn bounded(&self) -> bool {
        false
    }

    fn is_ticked(&self) -> bool {
        true
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        Ok(vec![Split { id: self.0.relation.name.clone(), position: position(None) }])
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        let scan = Arc::clone(&self.0);
        if scan.has_filters || scan.following == Following::Offsets {
            let name = &scan.relation.name;
            return Err(Error::Internal(format!("'{name}' cannot be followed as it was planned")));
        }
        Ok(Box::new(TickedReader { scan, changed: None, due: None, tick: None, has_ticked: false }))
    }
}

struct TickedReader {
    scan: Arc<Scan>,
    /// See [`Position::changed`].
    changed: Option<Timestamp>,
    /// The tick that it has yet to begin.
    due: Option<Timestamp>,
    tick: Option<Tick>,
    has_ticked: bool,
}

/// The tick that is being read.
struct Tick {
    pieces: Pieces,
    /// The position at its end.
    changed: Timestamp,
    rows: i64,
}

#[async_trait]
impl SourceReader for TickedReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let position = FORMAT.decode::<Position>(split.position.as_bytes());
        let what = || format!("the position in '{}'", split.id);
        self.changed = position.map_err(|error| Error::restore(what(), error))?.changed;
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        if let Some(at) = self.due.take_if(|_| self.tick.is_none()) {
            let pieces = Arc::clone(&self.scan).read(self.changed, at).try_flatten_stream().boxed();
            self.tick = Some(Tick { pieces, changed: Timestamp::default(), rows: 0 });
        }
        let Some(tick) = &mut self.tick else { return pending().await };
        let (rows, weights) = loop {
            match tick.pieces.try_next().await? {
                Some(Piece::Start(changed)) => tick.changed = changed,
                Some(Piece::Rows(batch)) => {
                    let rows = self.scan.numbered(&batch, tick.changed, tick.rows)?;
                    tick.rows += rows.num_rows() as i64;
                    break (rows, batch.into_parts().1.filter(|_| !self.scan.has_kind));
                }
                None => {
                    (self.changed, self.has_ticked) = (Some(tick.changed), true);
                    self.tick = None;
                    break (RecordBatch::new_empty(Arc::clone(&self.scan.schema)), None);
                }
            }
        };
        let weights = weights.filter(|_| self.scan.following != Following::Insertions);
        let details = RowDetails { weights, ..RowDetails::default() };
        Ok(Fetch { split: 0, rows, details, is_last: false })
    }

    fn position(&self, _split: usize) -> String {
        position(self.changed)
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        (self.has_ticked && self.can_checkpoint()).then_some(0)
    }

    fn can_checkpoint(&self) -> bool {
        self.due.is_none() && self.tick.is_none()
    }

    fn tick(&mut self, at: Timestamp) {
        self.due = Some(at);
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}
