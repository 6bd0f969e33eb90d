//! Finds the rows that have given keys, and turns upserts into whole-row changes.

use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, Int8Array, RecordBatch};
use arrow::compute::{SortOptions, concat, concat_batches, filter_record_batch, sort_limit};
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
use rainstorm_relation::{Part, PartWriter, RowSource as _, Snapshot};

use super::{TINY_ROWS, are_tiny, run};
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
    pub async fn rows_with_keys(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        keys: &[RecordBatch],
    ) -> Result<Vec<RecordBatch>> {
        let relation = &snapshot.relation;
        let count: usize = keys.iter().map(RecordBatch::num_rows).sum();
        if relation.key.is_empty() {
            return Err(Error::Internal(format!("'{}' has no key", relation.name)));
        } else if count == 0 {
            return Ok(Vec::new());
        }
        let join = |(position, column): (usize, &usize)| {
            let parts: Vec<&dyn Array> =
                keys.iter().map(|it| it.column(position).as_ref()).collect();
            adapt(&concat(&parts)?, relation.schema.field(*column).data_type())
        };
        let keys = relation.key.iter().enumerate().map(join).collect::<Result<Vec<_>, _>>();
        let keys = keys.map_err(failed)?;
        if let Some(rows) = self.cached(snapshot, relation, Some(&relation.key)).await {
            let overlay = self.overlay(snapshot, relation, Some(&keys)).await?;
            let relation = Arc::clone(relation);
            let find = async move {
                let places = rows.find(&relation.key, &keys, 0)?;
                let places =
                    places.ok_or_else(|| Error::Internal("a key has no index".to_owned()))?;
                let copy = |places| conform(&rows.visible.rows_at(places)?, &relation.schema);
                let found = places.chunks(TARGET_BATCH_ROWS).map(copy);
                let Some(overlay) = overlay else { return found.collect() };
                let kept = |rows: RecordBatch| {
                    filter_record_batch(&rows, &overlay.keeps(&rows)?).map_err(failed)
                };
                found.map(|rows| kept(rows?)).chain([Ok(overlay.rows.clone())]).collect()
            };
            return run(count <= TINY_ROWS, find).await;
        }
        run(false, search_files(snapshot.clone(), keys, self.context.clone())).await
    }

    /// Returns the whole-row changes that upserts make to a snapshot, in bounded memory. The last row
    /// of each key counts. It replaces the row with that key, or deletes it if its weight is negative.
    ///
    /// # Errors
    /// `Storage`.
    pub async fn resolve_upserts(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        upserts: Vec<Part>,
    ) -> Result<Vec<Part>> {
        let bytes_max = self.keyed.budget.limit_bytes() / PASS_DIVISOR;
        let is_tiny = are_tiny(upserts.iter());
        run(is_tiny, Arc::clone(self).resolve_in_passes(snapshot.clone(), upserts, bytes_max)).await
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

/// Reads the rows with some keys from the files and the changes of a snapshot.
async fn search_files(
    snapshot: Snapshot,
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
    for (column, values) in relation.key.iter().zip(&keys) {
        let filters = pruning_filters(&relation.schema, *column, values);
        spec.filters.extend(filters.map_err(|error| Error::compute("search for keys", error))?);
    }
    let (source, keys) = (snapshot.source(&spec, &context)?, KeySet::new(keys)?);
    let mut found = Vec::new();
    for split in source.splits(1).await? {
        let mut reader = source.open(&split).await?;
        while let Read::Rows(rows) = reader.read().await? {
            let positions = keys.positions(&rows, &relation.key)?;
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
