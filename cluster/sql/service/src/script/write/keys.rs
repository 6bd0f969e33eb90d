//! Sets of keys, and the changes that rows make to a table with a key.

use std::collections::HashSet;
use std::sync::Arc;

use arrow::array::{Array, BooleanArray, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::compute::concat_batches;
use arrow::row::{RowConverter, Rows as EncodedRows, SortField};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use rainstorm_core::Result;
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::memory::{MemoryBudget, Reservation, buffer_bytes};
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::Timeline;

use super::changes::Collected;
use super::errors::{failed, values_text};
use super::queries::{CONSUMER, Queries, Rows};

/// How many bytes of rows are looked up at a time. A lookup may have to read the whole table.
const CHUNK_BYTES: usize = 32 << 20;
/// The memory of a key in a set, beyond its bytes.
const ENTRY_BYTES: usize = 48;

/// Returns the columns of the key.
pub(super) fn keys_of(table: &Definition, rows: &RecordBatch) -> Result<RecordBatch> {
    rows.project(&table.key).map_err(failed)
}

/// Encodes keys so that equal ones have equal bytes.
pub(super) fn encode(keys: &RecordBatch) -> Result<EncodedRows> {
    let columns: Vec<_> = keys.columns().iter().map(normalise).collect();
    let fields = columns.iter().map(|column| SortField::new(column.data_type().clone())).collect();
    RowConverter::new(fields).and_then(|it| it.convert_columns(&columns)).map_err(failed)
}

/// Keys that count against the memory budget of their statement.
pub(super) struct KeySet {
    keys: HashSet<Box<[u8]>>,
    memory: Reservation,
}

impl KeySet {
    pub(super) fn new(memory: &Arc<MemoryBudget>) -> Result<Self> {
        Ok(Self { keys: HashSet::default(), memory: memory.hold(CONSUMER, 0)? })
    }

    /// Adds keys, and returns for each whether it was new.
    pub(super) fn insert(&mut self, keys: &RecordBatch) -> Result<BooleanArray> {
        let (keys, mut bytes) = (encode(keys)?, 0);
        let are_new = keys.iter().map(|key| {
            let is_new = self.keys.insert(key.data().into());
            bytes += usize::from(is_new) * (key.data().len() + ENTRY_BYTES);
            is_new
        });
        let are_new = BooleanArray::from(are_new.collect::<Vec<_>>());
        self.memory.grow(bytes).map(|()| are_new)
    }

    /// Adds one encoded key.
    pub(super) fn add(&mut self, key: &[u8]) -> Result<()> {
        self.keys.insert(key.into());
        self.memory.grow(key.len() + ENTRY_BYTES)
    }

    pub(super) fn has(&self, key: &[u8]) -> bool {
        self.keys.contains(key)
    }

    pub(super) fn contains(&self, keys: &RecordBatch) -> Result<BooleanArray> {
        let keys = encode(keys)?;
        Ok(keys.iter().map(|key| self.keys.contains(key.data())).collect::<Vec<_>>().into())
    }
}

/// Returns for each row whether it has no NULL.
pub(super) fn are_complete(values: &RecordBatch) -> BooleanArray {
    let nulls = values.columns().iter().map(Array::logical_nulls);
    match nulls.fold(None, |all, next| NullBuffer::union(all.as_ref(), next.as_ref())) {
        Some(nulls) => BooleanArray::new(nulls.into_inner(), None),
        None => vec![true; values.num_rows()].into(),
    }
}

pub(super) fn first_false(values: &BooleanArray) -> Option<usize> {
    values.values().iter().position(|value| !value)
}

/// Reads the rows of parts in their order and in large batches, without their weights.
pub(super) fn chunks(table: &Definition, parts: &[Part], context: &ConnectorContext) -> Rows {
    let (schema, context) = (Arc::clone(&table.schema), context.clone());
    let read = move |part: Part| part.read(&schema, &context);
    let batches = stream::iter(parts.to_vec()).flat_map(read).fuse();
    let chunks = stream::try_unfold(batches, |mut batches| async move {
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        while bytes < buffer_bytes(CHUNK_BYTES)
            && let Some(batch) = batches.try_next().await?
        {
            bytes += row_bytes(batch.rows());
            chunk.push(batch.into_parts().0);
        }
        let Some(first) = chunk.first() else { return Result::<_>::Ok(None) };
        Ok(Some((concat_batches(first.schema_ref(), &chunk).map_err(failed)?, batches)))
    });
    chunks.boxed()
}

/// Applies changes by key. Returns the whole-row changes, and the number of rows that another with the
/// same key has replaced.
pub(super) async fn resolve(
    timeline: &Arc<Timeline>,
    table: &Snapshot,
    Collected { removed, added, .. }: &Collected,
    context: &ConnectorContext,
) -> Result<(Vec<Part>, u64)> {
    let parts = timeline.resolve_upserts(table, [&removed[..], &added[..]].concat()).await?;
    let rows = |parts: &[Part]| parts.iter().map(Part::rows).sum::<u64>();
    let mut retractions = 0;
    for part in parts.iter().filter(|part| part.has_retractions()) {
        let mut batches = part.read(&table.relation.schema, context);
        while let Some(batch) = batches.try_next().await? {
            let weights = batch.weights().into_iter().flat_map(|weights| weights.values().iter());
            retractions += weights.filter(|weight| **weight < 0).count() as u64;
        }
    }
    // Without replacements, the table grows by the added rows less the removed ones.
    let replaced = (rows(added) + 2 * retractions).saturating_sub(rows(removed) + rows(&parts));
    Ok((parts, replaced))
}

/// Finds a key that the table would have twice after these changes, and formats it.
pub(super) async fn find_duplicate(
    timeline: &Arc<Timeline>,
    snapshot: &Snapshot,
    Collected { removed, added, .. }: &Collected,
    queries: &Queries,
) -> Result<Option<String>> {
    let table = &*snapshot.relation;
    let (mut freed, mut seen) = (KeySet::new(&queries.memory)?, KeySet::new(&queries.memory)?);
    let mut old = chunks(table, removed, &queries.context);
    while let Some(rows) = old.try_next().await? {
        freed.insert(&keys_of(table, &rows)?)?;
    }
    let mut new = chunks(table, added, &queries.context);
    while let Some(rows) = new.try_next().await? {
        let keys = keys_of(table, &rows)?;
        if let Some(row) = first_false(&seen.insert(&keys)?) {
            return Ok(Some(values_text(&keys, row)));
        }
        for present in timeline.rows_with_keys(snapshot, &[keys]).await? {
            let keys = keys_of(table, &present)?;
            if let Some(row) = first_false(&freed.contains(&keys)?) {
                return Ok(Some(values_text(&keys, row)));
            }
        }
    }
    Ok(None)
}
