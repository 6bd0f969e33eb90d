//! Turns the leader's replies into the batches of a source that follows a relation.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::{Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExprRef;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::batch::{Batch, RowKind, record_batch};
use rainstorm_core::connector::share::Share;
use rainstorm_core::connector::timeline::{Definition, Following, Timestamp};
use rainstorm_core::connector::{ConnectorContext, Fetch, ORDER_COLUMNS, RowDetails};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::{Error, Result};

use super::change::{net, net_of};
use super::client::{Reply, Request, TimelineLink, unexpected_reply};
use super::part::Part;
use super::replaced::net_of_replacement;
use super::rows::columns::failed;
use super::rows::input::Batches;
use super::scan::{self, ScanSpec};
use super::snapshot::Snapshot;
use super::updates::Updates;

/// What a source wants of the relation that it follows.
#[derive(Debug)]
pub(super) struct Scan {
    pub(super) relation: Arc<Definition>,
    following: Following,
    /// The columns that are emitted.
    schema: SchemaRef,
    /// The same without the row kind and the order columns.
    pub(super) columns: SchemaRef,
    /// Whether the first column is the row kind, which then replaces the weights.
    has_kind: bool,
    /// The key of the rows, if they have one within `columns`.
    key: Option<Vec<usize>>,
    /// Whether the two rows of an update must be neighbors.
    has_versions: bool,
    has_filters: bool,
    pub(super) context: ConnectorContext,
}

/// A reply that is being read.
pub(super) struct Reading {
    /// The rows have the changes up to this timestamp.
    pub(super) changed: Timestamp,
    batches: Batches,
    /// The number of rows that have been emitted.
    rows: i64,
}

impl Reading {
    pub(super) fn new(changed: Timestamp, batches: Batches) -> Self {
        Self { changed, batches, rows: 0 }
    }

    pub(super) fn into_batches(self) -> Batches {
        self.batches
    }
}

impl Scan {
    pub(super) fn new(
        spec: &SourceSpec,
        relation: Arc<Definition>,
        following: Following,
        context: &ConnectorContext,
    ) -> Self {
        let fields = spec.schema.fields().iter();
        let has_lines = following == Following::Lines;
        let kind = relation.kind_column.as_ref().filter(|_| has_lines);
        let has_kind = kind.is_some_and(|name| spec.schema.index_of(name).is_ok());
        let stored = fields.skip(has_kind.into());
        let stored = stored.filter(|field| !ORDER_COLUMNS.contains(&field.name().as_str()));
        let columns = Arc::new(Schema::new(stored.cloned().collect::<Vec<_>>()));
        // Only these scans can be the table of a temporal join, to which a lone retraction is a deletion.
        let has_versions = has_lines || spec.watermark.is_some() || spec.request().feeds_lookups;
        Self {
            key: key_within(&columns, spec, &relation),
            schema: Arc::clone(&spec.schema),
            has_filters: !spec.filters.is_empty(),
            context: context.clone(),
            relation,
            following,
            columns,
            has_kind,
            has_versions,
        }
    }

    /// Returns the link to the leader.
    pub(super) fn link(&self) -> Result<TimelineLink> {
        let name = &self.relation.name;
        if self.has_filters || self.following == Following::Offsets {
            return Err(Error::Internal(format!("'{name}' cannot be followed as it was planned")));
        }
        TimelineLink::of(&self.context, name)
    }

    /// Returns the request for the changes after a timestamp up to a tick, or else for the rows at the tick.
    pub(super) fn request(&self, after: Option<Timestamp>, tick: Timestamp) -> Request {
        let url = self.relation.url().to_owned();
        match after {
            None => Request::Snapshot { url, at: tick },
            Some(after) => Request::Changes { url, after, until: tick },
        }
    }

    /// Divides the rows of a snapshot into [pieces](scan::Scan::pieces). Those that fail the filter may be
    /// left out.
    pub(super) async fn pieces(
        &self,
        snapshot: &Snapshot,
        filter: Option<&PhysicalExprRef>,
        readers: usize,
    ) -> Result<Vec<Batches>> {
        let mut spec = ScanSpec::of_columns(&snapshot.relation, &self.columns);
        // The numbers of rows must not depend on the filter.
        if let Some(filter) = filter.filter(|_| self.schema.fields() == self.columns.fields()) {
            spec = spec.filtered(filter);
        }
        Arc::new(scan::Scan::new(&spec, snapshot, &self.context)?).pieces(readers).await
    }

    /// Begins to read a reply.
    pub(super) fn begin(&self, reply: Reply) -> Result<Reading> {
        let (changed, batches) = match reply {
            Reply::Snapshot(snapshot) => {
                let rows = snapshot.read(&self.columns, &self.context);
                (snapshot.changed, rows.map_ok(Batch::insert).boxed())
            }
            Reply::Changes { parts, changed } => (changed, self.changes(parts)?),
            Reply::Replaced { parts, before, after } => {
                (after.changed, self.replacement(parts, [before, after])?)
            }
            Reply::Tail { .. } => return Err(unexpected_reply()),
        };
        Ok(Reading::new(changed, batches))
    }

    /// Begins to read a share of the changes in a reply. Both rows of an update belong to the same share if
    /// the scan has the relation's key.
    pub(super) fn begin_share(&self, reply: Reply, share: Share) -> Result<Reading> {
        let key = self.key.clone().unwrap_or_else(|| (0..self.columns.fields().len()).collect());
        if let Reply::Changes { parts, changed } = &reply {
            self.check_insertions(parts)?;
            let key = Arc::new(self.columns.project(&key).map_err(failed)?);
            let own = |part: &Part| part.input(None, &self.context).share(share, Arc::clone(&key));
            let changes = net_of(parts.iter().map(own).collect(), &self.columns, &self.context);
            return Ok(Reading::new(*changed, changes));
        }
        let Reading { changed, batches, .. } = self.begin(reply)?;
        Ok(Reading::new(changed, batches.map(move |batch| share.select(&batch?, &key)).boxed()))
    }

    /// Returns the next rows of a reply, or `None` at its end. It is cancel safe.
    pub(super) async fn next(&self, reading: &mut Reading) -> Result<Option<Fetch>> {
        let Some(batch) = reading.batches.try_next().await? else { return Ok(None) };
        let rows = self.numbered(&batch, reading.changed, reading.rows)?;
        reading.rows += rows.num_rows() as i64;
        let has_weights = !self.has_kind && self.following != Following::Insertions;
        let weights = batch.into_parts().1.filter(|_| has_weights);
        let details = RowDetails { weights, ..RowDetails::default() };
        Ok(Some(Fetch { split: 0, rows, details, is_last: false }))
    }

    /// Returns what a reader emits at the end of a reply.
    pub(super) fn end(&self) -> Fetch {
        no_rows(&self.schema)
    }

    fn changes(&self, parts: Vec<Part>) -> Result<Batches> {
        if parts.is_empty() {
            return Ok(stream::empty().boxed());
        }
        self.check_insertions(&parts)?;
        let has_retractions = parts.iter().any(Part::has_retractions);
        let changes = net(parts, &self.columns, &self.context);
        if has_retractions { self.paired(changes) } else { Ok(changes) }
    }

    /// Fails if parts have retractions that the scan cannot follow.
    fn check_insertions(&self, parts: &[Part]) -> Result<()> {
        if self.following == Following::Insertions && parts.iter().any(Part::has_retractions) {
            // A view without a checkpoint can start again. Any other is rebuilt.
            let message = format!("rows have been removed from '{}'", self.relation.name);
            return Err(Error::External { message, is_transient: true });
        }
        Ok(())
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
        Ok(match self.key.as_ref().filter(|_| self.has_versions) {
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

/// Returns the positions of the key's columns, if a scan reads them all. A relation that is stored without
/// a key may have one in the request.
fn key_within(columns: &Schema, spec: &SourceSpec, relation: &Definition) -> Option<Vec<usize>> {
    let mut names = relation.key_names();
    if names.is_empty() {
        let fields = spec.table_schema.fields();
        let requested = spec.request().primary_key.into_iter();
        names.extend(requested.filter_map(|index| Some(fields.get(index)?.name().as_str())));
    }
    let key: Vec<_> =
        names.iter().map(|name| columns.index_of(name).ok()).collect::<Option<_>>()?;
    (!key.is_empty()).then_some(key)
}

/// Returns a fetch that only lets the task look at the reader again.
pub(super) fn no_rows(schema: &SchemaRef) -> Fetch {
    let rows = RecordBatch::new_empty(Arc::clone(schema));
    Fetch { split: 0, rows, details: RowDetails::default(), is_last: false }
}
