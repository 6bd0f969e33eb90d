//! Reads the splits of a table in the partitions of a physical plan.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use datafusion::error::{DataFusionError, Result as DataFusionResult};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::TryStreamExt;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::{ConnectorContext, Read, RowDetails, SourceRef, Split};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, Result};
use tracing::{Instrument as _, Span};

use super::batch_rows::BatchRows;
use super::queue::{Part, Queue};
use super::table_counts::TableCounts;
use super::{disk, read_ahead};
use crate::operator::{self, Operator, OperatorContext, Output};
use crate::reject::RowFilter;

/// The name of the memory consumer.
pub(super) const CONSUMER: &str = "Table";

/// The columns and the splits that a physical plan reads of a table.
#[derive(Debug, Clone)]
pub struct TableScan {
    /// The source, with the columns that it reads.
    pub spec: SourceSpec,
    /// The projection that remains to be applied to its rows.
    pub kept: Option<Vec<usize>>,
    /// All its splits.
    pub splits: Vec<Split>,
    /// No partition needs more rows than this.
    pub limit: Option<usize>,
    /// Whether each split must have a single reader.
    pub in_order: bool,
    /// The most partitions in one process.
    pub parallelism: usize,
}

impl TableScan {
    pub(super) fn schema(&self) -> DataFusionResult<SchemaRef> {
        let all = output_of(&self.spec);
        let Some(kept) = &self.kept else { return Ok(Arc::clone(all)) };
        Ok(Arc::new(all.project(kept)?))
    }

    /// Returns the plan that reads some of the splits, in at least `partitions_min` partitions.
    pub(super) fn readers(
        &self,
        source: &SourceRef,
        splits: Vec<Split>,
        partitions_min: usize,
        context: &ConnectorContext,
        counts: &TableCounts,
        batch_rows: Option<&BatchRows>,
    ) -> DataFusionResult<Arc<dyn ExecutionPlan>> {
        let schema = self.schema()?;
        let parallelism = self.parallelism;
        let splits_max = splits.len().max(partitions_min);
        let queue = Arc::new(if !self.in_order && read_ahead::applies_to(&self.spec) {
            Queue::reading_ahead(source, splits, parallelism)
        } else {
            Queue::new(source, splits, parallelism, self.in_order)
        });
        batch_rows.inspect(|rows| rows.sample(&queue, &self.spec.schema));
        let readers = if queue.has_pieces() { parallelism } else { parallelism.min(splits_max) };
        let spec = Arc::new(self.spec.clone());
        let partition = |_| -> Arc<dyn PartitionStream> {
            Arc::new(Partition {
                span: Span::current(),
                clock: Arc::clone(&context.clock),
                queue: Arc::clone(&queue),
                is_read: AtomicBool::new(false),
                schema: Arc::clone(&schema),
                spec: Arc::clone(&spec),
                kept: self.kept.clone(),
                counts: counts.clone(),
            })
        };
        let partitions = (0..readers).map(partition).collect();
        let scan = StreamingTableExec::try_new(schema, partitions, None, [], false, self.limit)?;
        Ok(Arc::new(scan))
    }
}

/// Returns the columns of a source, or of the last operator that prepares its rows.
pub(super) fn output_of(spec: &SourceSpec) -> &SchemaRef {
    spec.prepare.last().map_or(&spec.schema, |operator| &operator.output)
}

/// One of the readers of a table.
struct Partition {
    /// The tracing span of the task, since DataFusion reads in tasks of its own.
    span: Span,
    clock: ClockRef,
    queue: Arc<Queue>,
    /// Whether it has been executed.
    is_read: AtomicBool,
    schema: SchemaRef,
    spec: Arc<SourceSpec>,
    kept: Option<Vec<usize>>,
    counts: TableCounts,
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Partition").field("schema", &self.schema).finish_non_exhaustive()
    }
}

impl PartitionStream for Partition {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let reading = Reading {
            clock: Arc::clone(&self.clock),
            queue: Arc::clone(&self.queue),
            is_again: self.is_read.swap(true, Relaxed),
            reader: None,
            memory: MemoryConsumer::new(CONSUMER).register(context.memory_pool()),
            chain: None,
            row_filter: None,
            counted_rows: 0,
            reader_skipped_rows: 0,
            spec: Arc::clone(&self.spec),
            kept: self.kept.clone(),
            counts: self.counts.clone(),
        };
        let span = self.span.clone();
        let rows = futures::stream::try_unfold(reading, move |mut reading| {
            async move { Ok::<_, Error>(reading.next().await?.map(|rows| (rows, reading))) }
                .instrument(span.clone())
        });
        let rows_max = context.session_config().batch_size();
        let pieces = move |rows| futures::stream::iter(disk::pieces(rows, rows_max));
        let rows = rows.map_err(DataFusionError::from).map_ok(pieces).try_flatten();
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), rows))
    }
}

struct Reading {
    clock: ClockRef,
    queue: Arc<Queue>,
    /// Whether the partition was executed before, which consumed the queue.
    is_again: bool,
    reader: Option<Part>,
    /// The reader's memory.
    memory: MemoryReservation,
    row_filter: Option<RowFilter>,
    /// The rejected rows that have been added to `counts`.
    counted_rows: u64,
    /// The malformed rows that the readers that have ended counted themselves.
    reader_skipped_rows: u64,
    chain: Option<Vec<Box<dyn Operator>>>,
    spec: Arc<SourceSpec>,
    kept: Option<Vec<usize>>,
    counts: TableCounts,
}

impl Reading {
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            let Some(part) = &mut self.reader else {
                if self.is_again {
                    return Err(Error::Internal("a table is read twice by one plan".to_owned()));
                }
                self.reader = self.queue.next().await?;
                // The next waiter for the queue was woken on this thread, and no other thread can
                // steal it until this task yields.
                tokio::task::yield_now().await;
                if self.reader.is_none() {
                    return Ok(None);
                }
                continue;
            };
            let read = part.read().await?;
            let reader = &mut part.reader;
            let (details, skipped) = (reader.take_details(), reader.skipped_rows());
            self.counts.note(&self.spec.table, reader.take_notes());
            self.counts.note(&self.spec.table, details.notes());
            let held = self.memory.try_resize(reader.memory_bytes());
            held.map_err(|error| Error::compute("read a table", error))?;
            match self.filter_rows(read, details, skipped)? {
                Read::Rows(rows) => {
                    let rows = self.prepare(rows)?;
                    if rows.num_rows() > 0 {
                        return Ok(Some(rows));
                    }
                }
                Read::NotBefore(time) => self.clock.sleep_until(time).await,
                Read::End => {
                    self.reader_skipped_rows += skipped;
                    self.reader = None;
                }
            }
        }
    }

    /// Removes and counts the rejected rows of a read. `skipped` is the count of its reader.
    fn filter_rows(&mut self, read: Read, details: RowDetails, skipped: u64) -> Result<Read> {
        let row_filter = match &mut self.row_filter {
            Some(row_filter) => row_filter,
            none => none.insert(RowFilter::new(&self.spec)?),
        };
        let now = self.clock.now_ms();
        let read = if let Read::Rows(rows) = read {
            let (rows, weights) = row_filter.admit(rows, details, now)?.into_parts();
            if weights.is_some_and(|weights| weights.values().contains(&-1)) {
                let table = &self.spec.table;
                return Err(Error::Invalid(format!(
                    "table '{table}' retracts rows, which is not supported in batch mode"
                )));
            }
            Read::Rows(rows)
        } else {
            row_filter.reject(details.rejected, now)?;
            read
        };
        let rejected = row_filter.rejected_rows(self.reader_skipped_rows + skipped);
        let before = std::mem::replace(&mut self.counted_rows, rejected);
        let accepted = if let Read::Rows(rows) = &read { rows.num_rows() as u64 } else { 0 };
        self.counts.add(&self.spec.table, accepted, rejected.saturating_sub(before));
        Ok(read)
    }

    fn prepare(&mut self, rows: RecordBatch) -> Result<RecordBatch> {
        if self.chain.is_none() {
            const WHOLE: OperatorContext = OperatorContext {
                subtask: 0,
                parallelism: 1,
                key_groups: 0..1,
                key_group_count: 1,
                state_ttl: None,
            };
            let operators = self.spec.steps().iter().map(|node| operator::build(node, &WHOLE));
            self.chain = Some(operators.collect::<Result<_>>()?);
        }
        let mut rows = rows;
        for (operator, node) in self.chain.iter_mut().flatten().zip(self.spec.steps()) {
            let mut output = Output::default();
            operator.process(0, Batch::insert(rows), 0, &mut output)?;
            rows = match output.drain().next() {
                Some(batch) => batch.into_parts().0,
                None => RecordBatch::new_empty(Arc::clone(&node.output)),
            };
        }
        match &self.kept {
            None => Ok(rows),
            Some(columns) => rows
                .project(columns)
                .map_err(|error| Error::compute("select the columns of a table", error)),
        }
    }
}
