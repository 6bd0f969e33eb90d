//! Lets a caller change the rows of a query before its last step sorts them.

use std::sync::{Arc, Mutex};

use arrow::array::RecordBatch;
use arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::streaming::StreamingTable;
use datafusion::datasource::provider_as_source;
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, Sort};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_core::graph::BatchQuery;

type Batches = BoxStream<'static, rainstorm_core::Result<RecordBatch>>;

/// Rows that can be read once.
struct Input {
    schema: SchemaRef,
    rows: Mutex<Option<Batches>>,
}

impl std::fmt::Debug for Input {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.schema.fmt(f)
    }
}

impl PartitionStream for Input {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let again = || Err(rainstorm_core::Error::Internal("rows are read twice".to_owned()));
        let rows =
            lock(&self.rows).take().unwrap_or_else(|| futures::stream::iter([again()]).boxed());
        let rows = rows.map_err(|error| DataFusionError::External(Box::new(error)));
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), rows))
    }
}

fn sort_of(query: &BatchQuery) -> Result<&Sort> {
    match &*query.plan {
        LogicalPlan::Sort(sort) => Ok(sort),
        _ => Err(DataFusionError::Internal("the query does not end with a sort".to_owned())),
    }
}

/// Returns a query without its last step.
///
/// # Errors
/// If that is not a sort.
pub fn unsorted(query: &BatchQuery) -> Result<BatchQuery> {
    let plan = (*sort_of(query)?.input).clone().into();
    Ok(BatchQuery { plan, parallelism: query.parallelism })
}

/// Returns a query that sorts rows as the last step of another does. It can be run once.
///
/// # Errors
/// If that is not a sort.
pub fn sorting(query: &BatchQuery, rows: Batches) -> Result<BatchQuery> {
    let sort = sort_of(query)?;
    let fields = sort.input.schema().fields().iter();
    let fields: Vec<_> = fields.map(|field| Field::clone(field).with_nullable(true)).collect();
    let schema = Arc::new(Schema::new(fields));
    let input = Input { schema: Arc::clone(&schema), rows: Mutex::new(Some(rows)) };
    let table = Arc::new(StreamingTable::try_new(schema, vec![Arc::new(input)])?);
    let scan = LogicalPlanBuilder::scan("rows", provider_as_source(table), None)?;
    Ok(BatchQuery { plan: scan.sort(sort.expr.clone())?.build()?.into(), parallelism: 1 })
}
