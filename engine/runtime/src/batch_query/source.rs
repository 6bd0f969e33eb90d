//! A query as the source of a job.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use datafusion::execution::SendableRecordBatchStream;
use futures::TryStreamExt;
use rainstorm_core::connector::{
    self, ConnectorContext, Read, Source, SourceRef, Split, SplitReader,
};
use rainstorm_core::graph::{BatchQuery, SourceSpec};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::{Error, Result};

use super::{TableCounts, run_counting};

/// The position of a query's only split before and after its first row.
const START: &str = "\"start\"";
const BEGUN: &str = "\"begun\"";

/// Creates the source of a stage: a connector, or a batch query that is charged to `memory`.
///
/// # Errors
/// As [`connector::source`].
pub fn source_of(
    spec: &SourceSpec,
    connectors: &ConnectorContext,
    memory: &Arc<MemoryBudget>,
) -> Result<SourceRef> {
    counting_source_of(spec, connectors, memory, TableCounts::default())
}

/// Like [`source_of`]. A batch query adds the rows of its tables to `counts`.
pub(crate) fn counting_source_of(
    spec: &SourceSpec,
    connectors: &ConnectorContext,
    memory: &Arc<MemoryBudget>,
    counts: TableCounts,
) -> Result<SourceRef> {
    let Some(query) = &spec.query else { return connector::source(spec, connectors) };
    Ok(Arc::new(QuerySource {
        query: Arc::clone(query),
        schema: Arc::clone(&spec.schema),
        connectors: connectors.clone(),
        memory: Arc::clone(memory),
        counts,
    }))
}

/// The result of a query, as a single split because it may be ordered.
#[derive(Debug)]
struct QuerySource {
    query: Arc<BatchQuery>,
    schema: SchemaRef,
    connectors: ConnectorContext,
    memory: Arc<MemoryBudget>,
    counts: TableCounts,
}

#[async_trait]
impl Source for QuerySource {
    fn bounded(&self) -> bool {
        true
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        Ok(vec![Split { id: "query".to_owned(), position: START.to_owned() }])
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        if split.position != START {
            return Err(Error::Restore {
                what: "a query in batch mode".to_owned(),
                reason: "it cannot resume and must be restarted from the beginning".to_owned(),
            });
        }
        let counts = self.counts.clone();
        let rows = run_counting(&self.query, &self.connectors, counts.clone(), &self.memory).await;
        let rows = rows.map_err(Error::of_query)?;
        let schema = Arc::clone(&self.schema);
        Ok(Box::new(QueryReader { rows, schema, counts, is_begun: false }))
    }
}

struct QueryReader {
    rows: SendableRecordBatchStream,
    schema: SchemaRef,
    counts: TableCounts,
    is_begun: bool,
}

#[async_trait]
impl SplitReader for QueryReader {
    async fn read(&mut self) -> Result<Read> {
        loop {
            match self.rows.try_next().await.map_err(Error::of_query)? {
                Some(rows) if rows.num_rows() == 0 => {}
                Some(rows) => {
                    self.is_begun = true;
                    // DataFusion's schema may differ in nullability.
                    let rows =
                        RecordBatch::try_new(Arc::clone(&self.schema), rows.columns().to_vec());
                    return rows.map(Read::Rows).map_err(|error| Error::of_query(error.into()));
                }
                None => return Ok(Read::End),
            }
        }
    }

    fn position(&self) -> String {
        if self.is_begun { BEGUN } else { START }.to_owned()
    }

    fn skipped_rows(&self) -> u64 {
        self.counts.skipped_rows()
    }

    fn memory_bytes(&self) -> usize {
        // Its operators are charged through the memory pool.
        0
    }
}
