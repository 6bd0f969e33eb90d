//! Finds a value that several rows of a relation have. A value with a NULL equals no other.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::row::{RowConverter, SortField};
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, ProcessBudget, Reservation};
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::{Definition, Timeline};

use super::errors::{failed, values_text};
use super::keys::are_complete;
use super::queries::CONSUMER;

/// A pass holds at most the memory limit divided by this.
const PASS_DIVISOR: usize = 16;
/// The assumed memory of a counted value, and the part of that which is beyond its bytes.
const VALUE_BYTES: u64 = 96;
const ENTRY_BYTES: usize = 56;

/// A search among the rows that a relation has after some changes.
pub(in crate::script) struct Duplicates<'a> {
    pub(in crate::script) relation: &'a Definition,
    pub(in crate::script) stored: &'a Snapshot,
    /// Changes of whole rows, in any order.
    pub(in crate::script) changes: &'a [Part],
    /// The columns of a value, as indices.
    pub(in crate::script) columns: &'a [usize],
    pub(in crate::script) context: &'a ConnectorContext,
}

impl Duplicates<'_> {
    /// Reads all rows, and formats a value that several have.
    pub(in crate::script) async fn in_all_rows(&self) -> Result<Option<String>> {
        let passes = passes_for(self.stored.estimated_rows() + self.changed_rows());
        for pass in 0..passes {
            let mut counts = self.count_changes(Share { pass, passes }).await?;
            let mut batches = self.stored.read(&counts.schema, self.context);
            while let Some(values) = batches.try_next().await? {
                counts.add(&Batch::insert(values))?;
            }
            if let Some(value) = counts.repeated()? {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    /// Does the same if the stored rows have no duplicate, and reads only those with an added value.
    pub(in crate::script) async fn in_changes(
        &self,
        timeline: &Arc<Timeline>,
    ) -> Result<Option<String>> {
        let passes = passes_for(self.changed_rows());
        for pass in 0..passes {
            let mut counts = self.count_changes(Share { pass, passes }).await?;
            let added = [counts.values(counts.with_at_least(1))?];
            for rows in timeline.rows_with_values(self.stored, self.columns, &added).await? {
                counts.add(&Batch::insert(rows.project(self.columns).map_err(failed)?))?;
            }
            if let Some(value) = counts.repeated()? {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    fn changed_rows(&self) -> u64 {
        self.changes.iter().map(Part::rows).sum()
    }

    async fn count_changes(&self, share: Share) -> Result<Counts> {
        let schema = self.relation.schema.project(self.columns).map_err(failed)?;
        let mut counts = Counts::new(Arc::new(schema), share)?;
        for part in self.changes {
            let mut batches = part.read(&counts.schema, self.context);
            while let Some(batch) = batches.try_next().await? {
                counts.add(&batch)?;
            }
        }
        Ok(counts)
    }
}

fn passes_for(rows: u64) -> u64 {
    let pass_bytes = (ProcessBudget::global().limit_bytes() / PASS_DIVISOR) as u64;
    (rows * VALUE_BYTES).div_ceil(pass_bytes.max(1)).max(1)
}

/// The values whose hash, divided by `passes`, leaves `pass`.
#[derive(Clone, Copy)]
struct Share {
    pass: u64,
    passes: u64,
}

/// The sum of the weights of each value in a share.
struct Counts {
    schema: SchemaRef,
    share: Share,
    converter: RowConverter,
    sums: HashMap<Box<[u8]>, i64>,
    memory: Reservation,
}

impl Counts {
    fn new(schema: SchemaRef, share: Share) -> Result<Self> {
        let fields = schema.fields().iter().map(|field| SortField::new(field.data_type().clone()));
        let converter = RowConverter::new(fields.collect()).map_err(failed)?;
        let memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold(CONSUMER, 0)?;
        Ok(Self { schema, share, converter, sums: HashMap::default(), memory })
    }

    fn add(&mut self, values: &Batch) -> Result<()> {
        let values = values.filter(&are_complete(values.rows()))?;
        let columns: Vec<_> = values.rows().columns().iter().map(normalise).collect();
        let encoded = self.converter.convert_columns(&columns).map_err(failed)?;
        let mut bytes = 0;
        for (row, value) in encoded.iter().enumerate() {
            if hash_bytes(value.data()) % self.share.passes != self.share.pass {
                continue;
            }
            let sum = self.sums.entry(value.data().into()).or_insert_with(|| {
                bytes += value.data().len() + ENTRY_BYTES;
                0
            });
            *sum += values.weights().map_or(1, |weights| i64::from(weights.value(row)));
        }
        self.memory.grow(bytes)
    }

    fn with_at_least(&self, count: i64) -> Vec<&[u8]> {
        let found = self.sums.iter().filter(|(_, sum)| **sum >= count);
        let mut values: Vec<_> = found.map(|(value, _)| &**value).collect();
        values.sort_unstable();
        values
    }

    fn values(&self, encoded: Vec<&[u8]>) -> Result<RecordBatch> {
        let parser = self.converter.parser();
        let rows = encoded.into_iter().map(|value| parser.parse(value));
        let columns = self.converter.convert_rows(rows).map_err(failed)?;
        let names = self.schema.fields().iter().map(|field| field.name());
        RecordBatch::try_from_iter(names.zip(columns)).map_err(failed)
    }

    /// Formats the least value that several rows have.
    fn repeated(&self) -> Result<Option<String>> {
        let Some(&least) = self.with_at_least(2).first() else { return Ok(None) };
        Ok(Some(values_text(&self.values(vec![least])?, 0)))
    }
}
