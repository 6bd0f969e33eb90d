//! Runs the two queries of a comparison.

use std::sync::Arc;

use arrow::array::AsArray as _;
use arrow::datatypes::{Field, Int64Type, Schema, SchemaRef};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::{BatchQuery, SinkSpec};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::{Error, Result};
use rainstorm_planner::settings::Placement;
use rainstorm_relation::conform;
use rainstorm_runtime::batch_query;

use super::merge::Batches;
use super::repair::{documents_of, sink_of};
use crate::batch::QueryWorkers;

/// The rows that a view or a sink should have and those that it has, at one timestamp.
pub(super) struct Queries {
    pub(super) expected: Arc<BatchQuery>,
    pub(super) actual: Arc<BatchQuery>,
    pub(super) context: ConnectorContext,
    /// The memory that each side may use.
    pub(super) memory_bytes: usize,
    pub(super) workers: Arc<QueryWorkers>,
    pub(super) placement: Placement,
}

impl Queries {
    /// Returns the columns in which rows are compared.
    pub(super) fn columns(&self) -> SchemaRef {
        let fields = self.actual.plan.schema().fields().iter();
        let fields = fields.map(|field| Field::clone(field).with_nullable(true));
        Arc::new(Schema::new(fields.collect::<Vec<_>>()))
    }

    /// Returns the sorted rows of both sides. Those of a sink's relation have the form in which its table stores them.
    pub(super) async fn rows(&self, sink: Option<&SinkSpec>) -> Result<[Batches; 2]> {
        let Some(spec) = sink else {
            return Ok([self.run(&self.expected).await?, self.run(&self.actual).await?]);
        };
        if let Some(documents) = documents_of(spec, &self.context)? {
            let actual = documents.scan().await?;
            let expected = self.run(&self.expected).await?.and_then(move |rows| {
                let documents = Arc::clone(&documents);
                async move { documents.of_rows(rows).await }
            });
            return Ok([self.sort(expected.boxed()).await?, self.sort(actual).await?]);
        }
        let sink = sink_of(spec, &self.context)?;
        let expected = self.run_unsorted(&self.expected).await?.and_then({
            let sink = Arc::clone(&sink);
            let columns = self.columns();
            move |rows| {
                let sink = Arc::clone(&sink);
                let columns = Arc::clone(&columns);
                async move { conform(&sink.as_stored(rows).await?, &columns) }
            }
        });
        let actual = self.run_unsorted(&self.actual).await?.and_then(move |rows| {
            let sink = Arc::clone(&sink);
            async move { sink.normalized(rows).await }
        });
        Ok([self.sort(expected.boxed()).await?, self.sort(actual.boxed()).await?])
    }

    /// Returns the results of queries that count the rows of a sink's relation and of its table.
    pub(super) async fn counts(&self, sink: &SinkSpec) -> Result<[i64; 2]> {
        let actual = match documents_of(sink, &self.context)? {
            Some(documents) => documents.count().await?,
            None => self.count(&self.actual).await?,
        };
        Ok([self.count(&self.expected).await?, actual])
    }

    async fn count(&self, query: &BatchQuery) -> Result<i64> {
        let batches: Vec<_> = self.run(query).await?.try_collect().await?;
        Ok(batches
            .iter()
            .flat_map(|rows| rows.column(0).as_primitive::<Int64Type>())
            .flatten()
            .sum())
    }

    async fn sort(&self, rows: Batches) -> Result<Batches> {
        self.run_here(&batch_query::sorting(&self.actual, rows).map_err(Error::of_query)?).await
    }

    async fn run_unsorted(&self, query: &BatchQuery) -> Result<Batches> {
        self.run(&batch_query::unsorted(query).map_err(Error::of_query)?).await
    }

    /// Runs a query on workers if it is large.
    async fn run(&self, query: &BatchQuery) -> Result<Batches> {
        let Self { workers, context, memory_bytes, placement, .. } = self;
        match Box::pin(workers.rows(query, context, *memory_bytes, placement.clone())).await {
            Some(rows) => Ok(rows),
            None => self.run_here(query).await,
        }
    }

    async fn run_here(&self, query: &BatchQuery) -> Result<Batches> {
        let memory = Arc::new(MemoryBudget::in_process(self.memory_bytes));
        let rows = batch_query::run(query, &self.context, &Arc::default(), &memory).await;
        Ok(rows.map_err(Error::of_query)?.map_err(Error::of_query).boxed())
    }
}
