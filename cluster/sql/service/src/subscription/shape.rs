//! The columns and rows of a relation that a subscriber gets.

use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::{Field, FieldRef, Schema, SchemaRef};
use rainstorm_core::batch::Batch;
use rainstorm_core::{Error, Result};
use rainstorm_planner::steps::{RowFilter, Subscription};
use rainstorm_relation::conform;
use rainstorm_timeline::Definition;

/// Selects the rows and columns of a subscription. Cheap to clone.
#[derive(Clone)]
pub(super) struct Shape {
    /// The subscribed columns, followed by the other columns of the key.
    pub(super) sent: SchemaRef,
    /// The key, as indices into `sent`.
    pub(super) key: Vec<usize>,
    /// The columns of `sent`, followed by the other columns of the filter.
    pub(super) read: SchemaRef,
    filter: Option<RowFilter>,
}

impl Shape {
    /// Unless it `adds_key`, it has a key only if that is among the subscribed columns.
    pub(super) fn new(subscription: &Subscription, relation: &Definition, adds_key: bool) -> Self {
        let (filter, mut fields) = (subscription.options.filter.clone(), Vec::<Field>::new());
        let mut add = |more: &mut dyn Iterator<Item = &FieldRef>| {
            for field in more {
                if fields.iter().all(|it| it.name() != field.name()) {
                    fields.push(Field::clone(field).with_nullable(true));
                }
            }
            Arc::new(Schema::new(fields.clone()))
        };
        let keys =
            relation.key.iter().filter(|_| adds_key).map(|it| &relation.schema.fields()[*it]);
        let sent = add(&mut subscription.columns().iter().chain(keys));
        let read = add(&mut filter.iter().flat_map(|filter| filter.columns.fields()));
        let key = relation.key_names().into_iter().map(|name| sent.index_of(name).ok());
        Self { key: key.collect::<Option<_>>().unwrap_or_default(), sent, read, filter }
    }

    /// Returns whether rows that differ in `read` may be equal in `sent`.
    pub(super) fn drops_columns(&self) -> bool {
        self.read.fields().len() > self.sent.fields().len()
    }

    /// Returns the value of a relation's key that the filter demands, if there is just one.
    pub(super) fn only_key(&self, relation: &Definition) -> Option<RecordBatch> {
        let keys = self.filter.as_ref()?.keys.as_ref().filter(|keys| keys.values.len() == 1)?;
        let column = keys.column.as_deref().filter(|column| relation.key_names() == [*column])?;
        RecordBatch::try_from_iter([(column, Arc::clone(&keys.values))]).ok()
    }

    /// Returns the rows that pass the filter, with the columns `sent`.
    pub(super) fn select(&self, mut batch: Batch) -> Result<Batch> {
        if let Some(filter) = &self.filter {
            let rows = conform(batch.rows(), &filter.columns)?;
            let passed =
                filter.condition.evaluate(&rows).and_then(|it| it.into_array(rows.num_rows()));
            let passed =
                passed.map_err(|it| Error::compute("evaluate the WHERE of a subscription", it))?;
            batch = batch.filter(passed.as_boolean())?;
        }
        batch.with_rows(conform(batch.rows(), &self.sent)?)
    }
}
