//! Finds the rows that have given keys, and turns upserts into whole-row changes.

use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, Int8Array, RecordBatch};
use arrow::compute::{SortOptions, concat, concat_batches, sort_limit};
use arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal, in_list};
use futures::TryStreamExt as _;
use rainstorm_core::batch::views::compact;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::connector::files::DEFAULT_CONNECTOR;
use rainstorm_core::connector::{ConnectorContext, Read, TableOptions};
use rainstorm_core::{Error, Result};
use rainstorm_formats::adapt;
use rainstorm_macros::boxed;
use rainstorm_relation::{Part, PartWriter, RowSource as _, Snapshot};

use super::{Probe, TINY_ROWS, are_tiny, run};
use crate::keyed::KeySet;
use crate::keyed::values::{conform, failed, hashes, is_same_row, select};
use crate::timeline::Timeline;

/// Files are pruned by the list of up to this many values of a key's column, and else by their range.
const LISTED_VALUES_MAX: usize = 20;
/// One pass over upserts holds at most the store's budget divided by this.
const PASS_DIVISOR: usize = 8;
/// The memory that a pass needs for a row, beyond its values.
const PASS_ROW_BYTES: usize = 64;

impl Timeline {
    /// Returns the rows of a snapshot whose key is among `keys`, which has the columns of the
    /// relation's key, in their order. NULL equals NULL.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn rows_with_keys(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        keys: &[RecordBatch],
    ) -> Result<Vec<RecordBatch>> {
        if snapshot.relation.key.is_empty() {
            return Err(Error::Internal(format!("'{}' has no key", snapshot.relation.name)));
        }
        self.rows_with_values(snapshot, &snapshot.relation.key, keys).await
    }

    /// Like [`rows_with_keys`](Self::rows_with_keys), for the columns of any index.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn rows_with_values(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        index: &[usize],
        values: &[RecordBatch],
    ) -> Result<Vec<RecordBatch>> {
        let count: usize = values.iter().map(RecordBatch::num_rows).sum();
        if count == 0 || snapshot.changes.is_empty() && snapshot.files.bytes() == 0 {
            return Ok(Vec::new());
        }
        let join = |(position, column): (usize, &usize)| {
            let parts: Vec<&dyn Array> =
                values.iter().map(|it| it.column(position).as_ref()).collect();
            adapt(&concat(&parts)?, snapshot.relation.schema.field(*column).data_type())
        };
        let values = index.iter().enumerate().map(join).collect::<Result<Vec<_>, _>>();
        let (timeline, snapshot, index) = (Arc::clone(self), snapshot.clone(), index.to_vec());
        let values = values.map_err(failed)?;
        let find = async move {
            match timeline.search_index(&snapshot, &index, &values).await {
                Ok(rows) => Ok(rows),
                Err(_) => {
                    run(false, search_files(snapshot, index, values, timeline.context.clone()))
                        .await
                }
            }
        };
        run(count <= TINY_ROWS, find).await
    }

    async fn search_index(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        index: &[usize],
        values: &[ArrayRef],
    ) -> Result<Vec<RecordBatch>> {
        let (relation, schema) = (&snapshot.relation, &snapshot.relation.schema);
        let columns: Vec<_> = (0..schema.fields().len()).collect();
        let probe = Probe { relation, index, columns: &columns, schema, entries_max: usize::MAX };
        let (mut found, mut batches) =
            (self.find_values(snapshot, probe, values).await?, Vec::new());
        while let Some(rows) = found.next(TARGET_BATCH_ROWS).await? {
            batches.push(rows);
        }
        Ok(batches)
    }

    /// Returns the whole-row changes that upserts make to a snapshot, in bounded memory. The last row
    /// of each key counts. It replaces the row with that key, or deletes it if its weight is negative.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn resolve_upserts(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        upserts: Vec<Part>,
    ) -> Result<Vec<Part>> {
        let bytes_max = self.keyed.budget.limit_bytes() / PASS_DIVISOR;
        let is_tiny = are_tiny(upserts.iter());
        let (timeline, snapshot) = (Arc::clone(self), snapshot.clone());
        let resolve = async move {
            if !is_tiny && Box::pin(timeline.have_new_keys(&snapshot, &upserts, bytes_max)).await? {
                return Ok(upserts);
            }
            timeline.resolve_in_passes(snapshot, upserts, bytes_max).await
        };
        run(is_tiny, resolve).await
    }

    /// Returns whether upserts are files that certainly only add rows with new keys, and so need not be written
    /// again.
    pub(super) async fn have_new_keys(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        upserts: &[Part],
        bytes_max: usize,
    ) -> Result<bool> {
        let only_adds = |part: &Part| matches!(part, Part::File(file) if !file.has_retractions);
        if !upserts.iter().all(only_adds) {
            return Ok(false);
        }
        if let Some(are_new) = Box::pin(self.check_keys_on_worker(snapshot, upserts)).await {
            return Ok(are_new);
        }
        let relation = &snapshot.relation;
        let columns = Arc::new(relation.schema.project(&relation.key).map_err(failed)?);
        // Each pass reads only the keys, and compares a share of their hashes.
        let hashes_max = bytes_max / size_of::<u64>();
        let passes = upserts.iter().map(Part::rows).sum::<u64>() / (hashes_max as u64 / 2 + 1) + 1;
        let (mut unchecked, mut bytes) = (Vec::new(), 0);
        for pass in 0..passes {
            let mut share = Vec::new();
            for part in upserts {
                let mut batches = part.read(&columns, &self.context);
                while let Some(batch) = batches.try_next().await? {
                    let all = hashes(batch.rows().columns())?;
                    share.extend(all.into_iter().filter(|hash| hash % passes == pass));
                    if pass == 0 {
                        bytes += batch.memory_bytes() + batch.num_rows() * PASS_ROW_BYTES;
                        unchecked.push(batch.into_parts().0);
                    }
                    if bytes > bytes_max / 2 {
                        if self.has_any_key(snapshot, &std::mem::take(&mut unchecked)).await? {
                            return Ok(false);
                        }
                        bytes = 0;
                    }
                    if share.len() > hashes_max {
                        return Ok(false);
                    }
                }
            }
            share.sort_unstable();
            if share.windows(2).any(|pair| pair[0] == pair[1]) {
                return Ok(false);
            }
        }
        Ok(!self.has_any_key(snapshot, &unchecked).await?)
    }

    async fn has_any_key(self: &Arc<Self>, rows: &Snapshot, keys: &[RecordBatch]) -> Result<bool> {
        Ok(self.rows_with_keys(rows, keys).await?.iter().any(|found| found.num_rows() > 0))
    }

    /// Reads the upserts once for each range of hashes whose keys fit into `bytes_max`.
    pub(super) async fn resolve_in_passes(
        self: Arc<Self>,
        snapshot: Snapshot,
        upserts: Vec<Part>,
        bytes_max: usize,
    ) -> Result<Vec<Part>> {
        let relation = &snapshot.relation;
        // A deletion may have nothing but its key.
        let fields = relation.schema.fields().iter().map(|it| Field::clone(it).with_nullable(true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let (mut changes, mut hashes) = (PartWriter::new(relation, &self.context), 0..=u64::MAX);
        loop {
            let key = &relation.key;
            let mut pass = Pass { schema: &schema, key, hashes, batches: Vec::new(), bytes: 0 };
            for part in &upserts {
                let mut batches = part.read(&schema, &self.context);
                while let Some(batch) = batches.try_next().await? {
                    pass.push(&batch, bytes_max)?;
                }
            }
            self.write_changes(&snapshot, &pass.last_of_each_key()?, &mut changes).await?;
            let (start, end) = pass.hashes.into_inner();
            let Some(next) = end.checked_add(1) else { return changes.finish().await };
            hashes = next..=next.saturating_add(end - start);
        }
    }

    /// Writes the changes that upserts with different keys make.
    async fn write_changes(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        upserts: &Batch,
        changes: &mut PartWriter,
    ) -> Result<()> {
        let (relation, rows) = (&snapshot.relation, upserts.rows());
        let keys = rows.project(&relation.key).map_err(failed)?;
        let key_set = KeySet::new(keys.columns().to_vec())?;
        let mut is_inserted: Vec<_> = weights_of(upserts).map(|weight| weight > 0).collect();
        for old in self.rows_with_keys(snapshot, &[keys]).await? {
            let mut is_retracted = vec![true; old.num_rows()];
            for (row, new) in key_set.positions(&old, &relation.key)?.into_iter().enumerate() {
                if let Some(new) =
                    new.filter(|it| is_inserted[*it] && is_same_row(&old, row, rows, *it))
                {
                    (is_retracted[row], is_inserted[new]) = (false, false);
                }
            }
            let weights = Int8Array::from_value(-1, old.num_rows());
            changes.push(Batch::changes(old, weights)?.filter(&is_retracted.into())?).await?;
        }
        let new = Batch::insert(rows.clone()).filter(&is_inserted.into())?;
        for start in (0..new.num_rows()).step_by(TARGET_BATCH_ROWS) {
            let rows = new.rows().slice(start, TARGET_BATCH_ROWS.min(new.num_rows() - start));
            changes.push(Batch::insert(conform(&compact(&rows), &relation.schema)?)).await?;
        }
        Ok(())
    }
}

/// The upserts whose keys have a range of hashes, in their order.
struct Pass<'a> {
    schema: &'a SchemaRef,
    key: &'a [usize],
    hashes: RangeInclusive<u64>,
    batches: Vec<Batch>,
    bytes: usize,
}

impl Pass<'_> {
    /// Adds upserts. If they do not fit, it narrows its range.
    fn push(&mut self, upserts: &Batch, bytes_max: usize) -> Result<()> {
        self.add(upserts)?;
        if self.bytes <= bytes_max {
            return Ok(());
        }
        let last = self.last_of_each_key()?;
        loop {
            (self.batches, self.bytes) = (Vec::new(), 0);
            self.add(&last)?;
            if self.bytes <= bytes_max / 2 || self.batches[0].num_rows() <= 1 {
                return Ok(());
            }
            let (start, end) = (*self.hashes.start(), *self.hashes.end());
            if start == end {
                return Ok(());
            }
            self.hashes = start..=start.midpoint(end);
        }
    }

    fn add(&mut self, upserts: &Batch) -> Result<()> {
        let hashes = hashes(&select(upserts.rows(), self.key))?;
        let is_own: Vec<_> = hashes.iter().map(|hash| self.hashes.contains(hash)).collect();
        let own = upserts.filter(&is_own.into())?;
        self.bytes += own.memory_bytes() + own.num_rows() * PASS_ROW_BYTES;
        self.batches.push(own.with_rows(compact(own.rows()))?);
        Ok(())
    }

    fn last_of_each_key(&self) -> Result<Batch> {
        last_of_each_key(self.schema, self.key, &self.batches)
    }
}

pub(super) fn last_of_each_key(
    schema: &SchemaRef,
    key: &[usize],
    batches: &[Batch],
) -> Result<Batch> {
    let rows = concat_batches(schema, batches.iter().map(Batch::rows)).map_err(failed)?;
    let last = KeySet::new(select(&rows, key))?.positions(&rows, key)?;
    let is_last: Vec<_> = last.iter().enumerate().map(|(row, it)| *it == Some(row)).collect();
    let weights = Int8Array::from_iter_values(batches.iter().flat_map(weights_of));
    Batch::changes(rows, weights)?.filter(&is_last.into())
}

pub(super) fn weights_of(batch: &Batch) -> impl Iterator<Item = i8> {
    (0..batch.num_rows()).map(move |row| batch.weights().map_or(1, |weights| weights.value(row)))
}

/// Reads the rows with some values of an index from the files and the changes of a snapshot.
async fn search_files(
    snapshot: Snapshot,
    index: Vec<usize>,
    keys: Vec<ArrayRef>,
    context: ConnectorContext,
) -> Result<Vec<RecordBatch>> {
    let relation = &snapshot.relation;
    let table = TableOptions {
        table: relation.name.clone(),
        options: relation.options.clone(),
        table_schema: Arc::clone(&relation.schema),
        partition_by: relation.partition_by.clone(),
        primary_key: relation.key.clone(),
    };
    let mut spec = table.source_spec(DEFAULT_CONNECTOR);
    for (column, values) in index.iter().zip(&keys) {
        let filters = pruning_filters(&relation.schema, *column, values);
        spec.filters.extend(filters.map_err(|error| Error::compute("search for keys", error))?);
    }
    let (source, keys) = (snapshot.source(&spec, &context)?, KeySet::new(keys)?);
    let mut found = Vec::new();
    for split in source.splits(1).await? {
        let mut reader = source.open(&split).await?;
        while let Read::Rows(rows) = reader.read().await? {
            let positions = keys.positions(&rows, &index)?;
            let mask: BooleanArray = positions.iter().map(|it| Some(it.is_some())).collect();
            if mask.true_count() > 0 {
                found.push(compact(Batch::insert(rows).filter(&mask)?.rows()));
            }
        }
    }
    Ok(found)
}

/// Returns filters that hold for all rows that have one of these values in a column.
fn pruning_filters(
    schema: &Schema,
    column: usize,
    values: &ArrayRef,
) -> datafusion::error::Result<Vec<Arc<dyn PhysicalExpr>>> {
    let field = schema.field(column);
    // Comparisons and keys disagree about these values.
    if values.null_count() > 0 || field.data_type().is_floating() || field.data_type().is_nested() {
        return Ok(Vec::new());
    }
    let column: Arc<dyn PhysicalExpr> = Arc::new(Column::new(field.name(), column));
    let literal = |values: &ArrayRef, row: usize| {
        let value = ScalarValue::try_from_array(values, row);
        value.map(|value| Arc::new(Literal::new(value)) as Arc<dyn PhysicalExpr>)
    };
    if (2..=LISTED_VALUES_MAX).contains(&values.len()) {
        let list = (0..values.len()).map(|row| literal(values, row)).collect::<Result<_, _>>()?;
        return Ok(vec![in_list(column, list, &false, schema)?]);
    }
    let mut filters = Vec::<Arc<dyn PhysicalExpr>>::new();
    for (operator, descending) in [(Operator::GtEq, false), (Operator::LtEq, true)] {
        let first =
            sort_limit(values, Some(SortOptions { descending, nulls_first: false }), Some(1))?;
        filters.push(Arc::new(BinaryExpr::new(Arc::clone(&column), operator, literal(&first, 0)?)));
    }
    Ok(filters)
}
