//! Turns what the log says about one table into changes of whole rows.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arrow::array::{Array, BooleanArray, Int8Array, RecordBatch};
use arrow::compute::{concat_batches, filter_record_batch, interleave, interleave_record_batch};
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use futures::TryStreamExt as _;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::upstream::{Misfit, RowChanges, TransactionId};
use rainstorm_core::{Error, Result};
use rainstorm_relation::{Part, PartWriter, RowEncoder, Snapshot, conform};
use rainstorm_timeline::{Definition, Timeline};

/// What the log says about a table.
#[derive(Debug, Clone)]
pub(super) enum TableEvent {
    Changes(RowChanges),
    Truncation(TransactionId),
}

impl TableEvent {
    pub(super) fn memory_bytes(&self) -> usize {
        let Self::Changes(changes) = self else { return 0 };
        changes.rows.get_array_memory_size() + size_of_val(changes.transactions.as_slice())
    }

    /// Returns whether it begins with a row that has a new key, and takes values from the row before it.
    pub(super) fn continues_update(&self) -> bool {
        let Self::Changes(changes) = self else { return false };
        changes.incomplete.first().is_some_and(|first| first.row == 0 && first.moved_to.is_some())
    }

    pub(super) fn transactions(&self) -> &[TransactionId] {
        match self {
            Self::Changes(changes) => &changes.transactions,
            Self::Truncation(transaction) => std::slice::from_ref(transaction),
        }
    }
}

/// Returns copied rows as if the log had inserted them, but without transactions.
pub(super) fn insertions(rows: RecordBatch, misfits: Vec<Misfit>) -> RowChanges {
    let is_deletion = vec![false; rows.num_rows()];
    RowChanges { rows, is_deletion, transactions: Vec::new(), incomplete: Vec::new(), misfits }
}

/// Returns some of the changes, which must be complete rows. They lose their misfits.
pub(super) fn filtered(changes: &RowChanges, is_kept: &[bool]) -> Result<RowChanges> {
    fn kept<T: Clone>(values: &[T], is_kept: &[bool]) -> Vec<T> {
        values
            .iter()
            .zip(is_kept)
            .filter(|(_, is_kept)| **is_kept)
            .map(|(value, _)| value.clone())
            .collect()
    }
    Ok(RowChanges {
        rows: filter_record_batch(&changes.rows, &BooleanArray::from(is_kept.to_vec()))
            .map_err(failed)?,
        is_deletion: kept(&changes.is_deletion, is_kept),
        transactions: kept(&changes.transactions, is_kept),
        incomplete: Vec::new(),
        misfits: Vec::new(),
    })
}

/// The changes that events make to a table.
pub(super) struct Resolved {
    pub(super) parts: Vec<Part>,
    /// Whether an update that omits values was left out, because the table lacks the row.
    pub(super) lacks_a_row: bool,
}

pub(super) fn failed(error: ArrowError) -> Error {
    Error::compute("apply the changes of a database", error)
}

/// Returns the columns of a relation without NOT NULL. A deletion may have nothing but its key.
pub(super) fn nullable(relation: &Definition) -> SchemaRef {
    let fields = relation.schema.fields().iter().map(|it| Field::clone(it).with_nullable(true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// Gives the columns of a connector's batch these names, in their order.
pub(super) fn named<'a>(
    rows: &RecordBatch,
    names: impl IntoIterator<Item = &'a String>,
) -> Result<RecordBatch> {
    let fields = rows.schema_ref().fields().iter().zip(names);
    let fields: Vec<_> = fields.map(|(field, name)| Field::clone(field).with_name(name)).collect();
    record_batch(Arc::new(Schema::new(fields)), rows.columns().to_vec(), rows.num_rows())
        .map_err(failed)
}

/// Names the columns of a connector's rows by their ids.
pub(super) fn by_ids(rows: RecordBatch, relation: &Definition) -> Result<RecordBatch> {
    let ids = || relation.schema.fields().iter().map(|field| field.name());
    let has_ids = rows.schema_ref().fields().iter().map(|field| field.name()).eq(ids());
    if has_ids { Ok(rows) } else { named(&rows, ids()) }
}

fn weighted(rows: RecordBatch, is_deletion: impl Iterator<Item = bool>) -> Result<Batch> {
    Batch::changes(rows, Int8Array::from_iter_values(is_deletion.map(|it| if it { -1 } else { 1 })))
}

/// Returns whether events have a truncation, and the changes after the last one.
pub(super) fn since_truncation(events: &[TableEvent]) -> (bool, Vec<&RowChanges>) {
    let last = events.iter().rposition(|event| matches!(event, TableEvent::Truncation(_)));
    let later = events[last.map_or(0, |last| last + 1)..].iter();
    let changes =
        later.filter_map(|it| if let TableEvent::Changes(it) = it { Some(it) } else { None });
    (last.is_some(), changes.collect())
}

/// Returns changes of a table without a key as weighted rows.
fn whole_rows(changes: &RowChanges, relation: &Definition) -> Result<Batch> {
    weighted(conform(&changes.rows, &relation.schema)?, changes.is_deletion.iter().copied())
}

/// Returns the retraction of every row. With `values` for new columns, also the rows with these.
pub(super) async fn rewritten(
    rows: &Snapshot,
    values: Option<&RecordBatch>,
    context: &ConnectorContext,
) -> Result<Vec<Part>> {
    let (schema, mut parts) = (&rows.relation.schema, PartWriter::new(&rows.relation, context));
    let mut batches = rows.read(schema, context);
    while let Some(old) = batches.try_next().await? {
        let count = old.num_rows();
        parts.push(weighted(old.clone(), std::iter::repeat_n(true, count))?).await?;
        let Some(values) = values else { continue };
        let mut columns = old.columns()[..old.num_columns() - values.num_columns()].to_vec();
        let added =
            conform(values, &Arc::new(Schema::new(schema.fields()[columns.len()..].to_vec())))?;
        for value in added.columns() {
            columns.push(interleave(&[value], &vec![(0, 0); count]).map_err(failed)?);
        }
        parts
            .push(Batch::insert(record_batch(Arc::clone(schema), columns, count).map_err(failed)?))
            .await?;
    }
    parts.finish().await
}

/// Applies events to the rows of a table. Without a key, its `virtual_columns` do not identify a row.
pub(super) async fn resolve(
    timeline: &Arc<Timeline>,
    rows: &Snapshot,
    events: &[TableEvent],
    virtual_columns: &[String],
    context: &ConnectorContext,
) -> Result<Resolved> {
    let (relation, (truncates, changes)) = (&rows.relation, since_truncation(events));
    let (mut parts, mut lacks_a_row) = (Vec::new(), false);
    if truncates {
        parts = rewritten(rows, None, context).await?;
    }
    if relation.key.is_empty() {
        let mut writer = PartWriter::new(relation, context);
        if virtual_columns.is_empty()
            || changes.iter().all(|changes| !changes.is_deletion.contains(&true))
        {
            for changes in changes {
                writer.push(whole_rows(changes, relation)?).await?;
            }
        } else {
            writer
                .push(matched(&changes, (rows, truncates), virtual_columns, context).await?)
                .await?;
        }
        parts.extend(writer.finish().await?);
    } else if !changes.is_empty() {
        let schema = nullable(relation);
        let batches =
            changes.iter().map(|it| conform(&it.rows, &schema)).collect::<Result<Vec<_>>>()?;
        let all = concat_batches(&schema, &batches).map_err(failed)?;
        let mut upserts =
            weighted(all, changes.iter().flat_map(|it| it.is_deletion.iter().copied()))?;
        if changes.iter().any(|changes| !changes.incomplete.is_empty()) {
            let stored = (!truncates).then_some((timeline, rows));
            let complete = completed(&upserts, &changes, &relation.key, stored).await?;
            (lacks_a_row, upserts) = (complete.num_rows() < upserts.num_rows(), complete);
        }
        if truncates {
            let mut writer = PartWriter::new(relation, context);
            writer.push(last_rows(&upserts, relation)?).await?;
            parts.extend(writer.finish().await?);
        } else {
            parts = timeline.resolve_upserts(rows, vec![Part::Rows(upserts)]).await?;
        }
    }
    Ok(Resolved { parts, lacks_a_row })
}

/// Returns changes of a table without a key, in which each deletion has the virtual values of a row that
/// equals it in the other columns. That row is among the changes, or is stored unless `is_truncated`.
async fn matched(
    changes: &[&RowChanges],
    (stored, is_truncated): (&Snapshot, bool),
    virtual_columns: &[String],
    context: &ConnectorContext,
) -> Result<Batch> {
    let schema = &stored.relation.schema;
    let fields = schema.fields().iter().filter(|field| !virtual_columns.contains(field.name()));
    let encoder = RowEncoder::of_rows(&Arc::new(Schema::new(fields.cloned().collect::<Vec<_>>())))?;
    let batches = changes.iter().map(|it| conform(&it.rows, schema)).collect::<Result<Vec<_>>>()?;
    let rows = concat_batches(schema, &batches).map_err(failed)?;
    let is_deletion: Vec<_> =
        changes.iter().flat_map(|it| it.is_deletion.iter().copied()).collect();
    let keys = encoder.encode(&rows)?;
    let deleted: HashSet<_> = keys
        .iter()
        .zip(&is_deletion)
        .filter(|(_, deletes)| **deletes)
        .map(|(key, _)| key)
        .collect();
    let (mut old, mut batches) = (Vec::new(), stored.read(schema, context));
    while !is_truncated && let Some(batch) = batches.try_next().await? {
        let is_deleted =
            encoder.encode(&batch)?.iter().map(|key| Some(deleted.contains(&key))).collect();
        old.push(filter_record_batch(&batch, &is_deleted).map_err(failed)?);
    }
    let old = concat_batches(schema, &old).map_err(failed)?;
    let old_keys = encoder.encode(&old)?;
    let mut present = HashMap::<_, Vec<_>>::new();
    for (row, key) in old_keys.iter().enumerate() {
        present.entry(key).or_default().push((1, row));
    }
    let sources = keys.iter().enumerate().map(|(row, key)| {
        let equal = present.entry(key).or_default();
        if is_deletion[row] {
            return equal.pop().unwrap_or((0, row));
        }
        equal.push((0, row));
        (0, row)
    });
    let rows =
        interleave_record_batch(&[&rows, &old], &sources.collect::<Vec<_>>()).map_err(failed)?;
    weighted(rows, is_deletion.into_iter())
}

/// Returns the rows that upserts leave in an empty table.
fn last_rows(upserts: &Batch, relation: &Definition) -> Result<Batch> {
    let columns = upserts.rows().project(&relation.key).map_err(failed)?;
    let keys = converter_of(&columns)?.convert_columns(columns.columns()).map_err(failed)?;
    let last: HashMap<_, _> = keys.iter().zip(0..).collect();
    let is_kept =
        |(key, row)| last[&key] == row && upserts.weights().is_none_or(|it| it.value(row) > 0);
    let kept = upserts.filter(&keys.iter().zip(0..).map(|it| Some(is_kept(it))).collect())?;
    Ok(Batch::insert(conform(kept.rows(), &relation.schema)?))
}

fn converter_of(keys: &RecordBatch) -> Result<RowConverter> {
    let fields = keys.columns().iter().map(|column| SortField::new(column.data_type().clone()));
    RowConverter::new(fields.collect()).map_err(failed)
}

/// Gives updated rows the values that the log omits, from the earlier row of their key. That is among the
/// upserts, or else `stored`. A row that has none is left out.
async fn completed(
    upserts: &Batch,
    changes: &[&RowChanges],
    key: &[usize],
    stored: Option<(&Arc<Timeline>, &Snapshot)>,
) -> Result<Batch> {
    let (rows, mut incomplete, mut first) = (upserts.rows(), HashMap::new(), 0);
    for changes in changes {
        incomplete.extend(changes.incomplete.iter().map(|it| (first + it.row, it)));
        first += changes.rows.num_rows();
    }
    let keys = rows.project(key).map_err(failed)?;
    let found = match stored {
        Some((timeline, stored)) => {
            timeline.rows_with_keys(stored, std::slice::from_ref(&keys)).await?
        }
        None => Vec::new(),
    };
    let found = found.iter().map(|old| conform(old, &rows.schema())).collect::<Result<Vec<_>>>()?;
    let old = concat_batches(&rows.schema(), &found).map_err(failed)?;
    let converter = converter_of(&keys)?;
    let old_keys =
        converter.convert_columns(old.project(key).map_err(failed)?.columns()).map_err(failed)?;
    let keys = converter.convert_columns(keys.columns()).map_err(failed)?;
    // For each present key, the batch and the row of each of its values.
    let width = rows.num_columns();
    let mut present: HashMap<_, _> =
        old_keys.iter().zip(0..).map(|(key, row)| (key, vec![(1, row); width])).collect();
    let (mut sources, mut is_deletion, mut deleted) = (Vec::new(), Vec::new(), None);
    for (row, key) in keys.iter().enumerate() {
        let (mut own, deletes) =
            (vec![(0, row); width], upserts.weights().is_some_and(|it| it.value(row) < 0));
        let before = std::mem::replace(&mut deleted, present.remove(&key));
        if let Some(incomplete) = incomplete.get(&row) {
            let earlier = if incomplete.moved_to.is_some() { before } else { deleted.clone() };
            let Some(earlier) = earlier else { continue };
            incomplete.columns.iter().for_each(|column| own[*column] = earlier[*column]);
        }
        present.extend((!deletes).then(|| (key, own.clone())));
        sources.push(own);
        is_deletion.push(deletes);
    }
    let column = |index: usize| {
        let places: Vec<_> = sources.iter().map(|row| row[index]).collect();
        interleave(&[rows.column(index).as_ref() as &dyn Array, old.column(index)], &places)
    };
    let columns = (0..width).map(column).collect::<Result<_, _>>().map_err(failed)?;
    weighted(
        record_batch(rows.schema(), columns, sources.len()).map_err(failed)?,
        is_deletion.into_iter(),
    )
}
