//! Runs the [nodes](Node) of a small query, or of a part of a query, without DataFusion's plans.
//!
//! It gives up if there are too many rows, and after any error. The batch engine then computes the same
//! rows, or reports that error.
//!
//! - `values`: converts compared values to the types of an index
//! - `search`: reads a relation
//! - `join`: looks up the rows of one side of a join
//! - `groups`: aggregates
//! - `parts`: answers the parts of a larger query

mod groups;
mod join;
mod parts;
mod search;
mod values;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray as _, RecordBatch, new_empty_array, new_null_array};
use arrow::compute::{
    SortColumn, SortOptions, concat, filter_record_batch, lexsort_to_indices, take_record_batch,
};
use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::error::ArrowError;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_core::Error;
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::memory::generated::charging_to;
use rainstorm_planner::indexed::{Arguments, Expression, Node, RowStep};
use rainstorm_relation::Snapshot;
use rainstorm_timeline::{Found, Timeline};

pub(crate) use self::parts::{IndexedRows, in_one_partition_if_small};

/// The batch engine must compute the rows.
#[derive(Debug)]
pub(crate) struct Declined;

impl From<Error> for Declined {
    fn from(error: Error) -> Self {
        tracing::debug!(%error, "a query is left to the batch engine");
        Self
    }
}

impl From<ArrowError> for Declined {
    fn from(error: ArrowError) -> Self {
        Error::compute("run a small query", error).into()
    }
}

type Result<T> = std::result::Result<T, Declined>;

/// The most that one node may read or return.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    rows: usize,
    bytes: usize,
}

impl Limits {
    /// For the threads that serve clients.
    pub(crate) const INLINE: Self = Self { rows: 1024, bytes: 1 << 20 };
    /// For a thread of its own.
    const OFFLOADED: Self = Self { rows: 1 << 16, bytes: 16 << 20 };
    /// All nodes together may read this many times the rows of one.
    const ATTEMPTS: usize = 3;
}

/// Runs the nodes of one statement.
pub(crate) struct Executor<'a> {
    timeline: &'a Arc<Timeline>,
    context: &'a ConnectorContext,
    arguments: &'a Arguments,
    /// The relations by their URLs.
    pub(crate) snapshots: BTreeMap<String, Snapshot>,
    /// The rows of the next search, if they have been found without a snapshot.
    found: Option<Found>,
    limits: Limits,
    rows_left: usize,
    /// For the values that functions generate.
    memory: Arc<MemoryBudget>,
}

impl<'a> Executor<'a> {
    pub(crate) fn new(
        timeline: &'a Arc<Timeline>,
        context: &'a ConnectorContext,
        arguments: &'a Arguments,
        limits: Limits,
    ) -> Self {
        Self {
            timeline,
            context,
            arguments,
            snapshots: BTreeMap::new(),
            found: None,
            limits,
            rows_left: Limits::ATTEMPTS * limits.rows,
            memory: Arc::new(MemoryBudget::new(limits.bytes)),
        }
    }

    /// Returns the rows of a node.
    pub(crate) fn run<'b>(&'b mut self, node: &'b Node) -> BoxFuture<'b, Result<RecordBatch>> {
        let run = async move {
            match node {
                Node::Values(rows, schema) => self.values(rows, schema),
                Node::Search(search) => self.search(search).await,
                Node::Step(input, step) => {
                    let rows = self.run(input).await?;
                    self.step(rows, step)
                }
                Node::Sort(input, keys) => {
                    let rows = self.run(input).await?;
                    self.sort(rows, keys)
                }
                Node::Limit(input, skip, count) => {
                    let rows = self.run(input).await?;
                    let skip = rows.num_rows().min(*skip);
                    Ok(rows.slice(skip, count.unwrap_or(usize::MAX).min(rows.num_rows() - skip)))
                }
                Node::Aggregate(input, aggregation) => {
                    let rows = self.run(input).await?;
                    self.aggregate(&rows, aggregation)
                }
                Node::Join(join) => self.join(join).boxed().await,
                Node::Extremes(inputs, schema) => self.extremes(inputs, schema).await,
                Node::Either(choices) => {
                    for choice in choices {
                        if let Ok(rows) = self.run(choice).await {
                            return Ok(rows);
                        }
                    }
                    Err(Declined)
                }
            }
        };
        run.boxed()
    }

    /// Runs a computation, which may generate large values or panic.
    fn compute(&self, work: impl FnOnce() -> rainstorm_core::Result<ArrayRef>) -> Result<ArrayRef> {
        let charged = AssertUnwindSafe(|| charging_to(Some(&self.memory), work));
        Ok(catch_unwind(charged).map_err(|_| Declined)???)
    }

    fn evaluate(&self, expression: &Expression, rows: &RecordBatch) -> Result<ArrayRef> {
        self.compute(|| expression.evaluate(rows, self.arguments))
    }

    fn constant(&self, expression: &Expression) -> Result<ArrayRef> {
        self.compute(|| expression.value(self.arguments))
    }

    fn values(&self, rows: &[Vec<Expression>], schema: &SchemaRef) -> Result<RecordBatch> {
        let column = |position: usize| {
            let values = rows.iter().map(|row| self.constant(&row[position]));
            joined(values.collect::<Result<_>>()?)
        };
        let columns = (0..schema.fields().len()).map(column).collect::<Result<_>>()?;
        Ok(record_batch(Arc::clone(schema), columns, rows.len())?)
    }

    fn step(&self, rows: RecordBatch, step: &RowStep) -> Result<RecordBatch> {
        // Without rows, not even a constant may fail.
        let is_empty = rows.num_rows() == 0;
        match step {
            RowStep::Filter(_) if is_empty => Ok(rows),
            RowStep::Filter(condition) => {
                let is_met = self.evaluate(condition, &rows)?;
                let is_met = is_met.as_boolean_opt().ok_or(Declined)?;
                let keeps_all = is_met.true_count() == rows.num_rows();
                Ok(if keeps_all { rows } else { filter_record_batch(&rows, is_met)? })
            }
            RowStep::Project(expressions, schema) => {
                let column = |(expression, field): (_, &FieldRef)| {
                    if is_empty {
                        Ok(new_empty_array(field.data_type()))
                    } else {
                        self.evaluate(expression, &rows)
                    }
                };
                let columns = expressions.iter().zip(schema.fields()).map(column);
                Ok(record_batch(
                    Arc::clone(schema),
                    columns.collect::<Result<_>>()?,
                    rows.num_rows(),
                )?)
            }
        }
    }

    fn sort(&self, rows: RecordBatch, keys: &[(Expression, SortOptions)]) -> Result<RecordBatch> {
        if rows.num_rows() <= 1 || rows.num_columns() == 0 {
            return Ok(rows);
        }
        let column = |(key, options): &(Expression, SortOptions)| {
            Ok(SortColumn { values: self.evaluate(key, &rows)?, options: Some(*options) })
        };
        let columns: Vec<_> = keys.iter().map(column).collect::<Result<_>>()?;
        Ok(take_record_batch(&rows, &lexsort_to_indices(&columns, None)?)?)
    }

    async fn extremes(&mut self, inputs: &[Node], schema: &SchemaRef) -> Result<RecordBatch> {
        let mut columns = Vec::with_capacity(inputs.len());
        for input in inputs {
            let value = Arc::clone(self.run(input).await?.column(0));
            columns.push(if value.is_empty() {
                new_null_array(value.data_type(), 1)
            } else {
                value
            });
        }
        Ok(record_batch(Arc::clone(schema), columns, 1)?)
    }
}

/// Concatenates arrays. A single one is not copied.
fn joined(mut arrays: Vec<ArrayRef>) -> Result<ArrayRef> {
    if arrays.len() == 1 {
        return Ok(arrays.remove(0));
    }
    Ok(concat(&arrays.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?)
}
