//! Guards the input of DataFusion's operators that copy wide rows before they count them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use arrow::array::{AsArray, RecordBatch};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::unnest::UnnestExec;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::batch::wide::{copied_row_bytes, first_rows, is_copied};
use rainstorm_core::batch::{TARGET_BATCH_ROWS, views};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::memory::generated::{Tally, charging_to};

/// What the reader of a node's rows does with wide ones.
#[derive(Debug, Clone)]
pub(super) enum Reader {
    /// It passes them on, or counts them.
    Counting,
    /// It copies the strings of a whole batch.
    Copying,
    /// It also keeps all batches, and counts their buffers in full for each. Those from a join share
    /// the buffers of its whole left side.
    Sorting,
    /// It repeats the other columns for each element of the arrays in these columns.
    Unnest(Vec<usize>),
    /// It is a join that repeats arrays, and the node is its input with this index.
    Join(Arc<JoinInputs>, usize),
}

/// What has entered a join so far.
#[derive(Debug, Default)]
pub(super) struct JoinInputs {
    rows: [AtomicUsize; 2],
    /// The most bytes that a copy of one row takes.
    widest: AtomicUsize,
}

impl Reader {
    /// Describes a node, for each of its inputs.
    pub(super) fn of_inputs(node: &Arc<dyn ExecutionPlan>) -> Vec<Self> {
        let has_arrays = node.schema().fields().iter().any(|it| is_copied(it.data_type()));
        let inputs = node.children().len();
        if node.is::<SortExec>() && node.fetch().is_none() {
            vec![Self::Sorting]
        } else if node.is::<AggregateExec>() || node.is::<SortExec>() {
            vec![Self::Copying]
        } else if let Some(unnest) = node.downcast_ref::<UnnestExec>().filter(|_| has_arrays) {
            let arrays = unnest.list_column_indices().iter().map(|it| it.index_in_input_schema);
            vec![Self::Unnest(arrays.collect())]
        } else if has_arrays && inputs == 2 && node.name().contains("Join") {
            let both = Arc::<JoinInputs>::default();
            vec![Self::Join(Arc::clone(&both), 0), Self::Join(both, 1)]
        } else {
            vec![Self::Counting; inputs]
        }
    }

    /// Divides wide batches for this reader, or reserves memory for its copies.
    pub(super) fn guard(
        &self,
        rows: SendableRecordBatchStream,
        memory: &Arc<MemoryBudget>,
    ) -> SendableRecordBatchStream {
        let (schema, reader, memory) = (rows.schema(), self.clone(), Arc::clone(memory));
        let rows: BoxStream<'static, Result<RecordBatch>> = match self {
            Self::Counting => return rows,
            Self::Copying | Self::Sorting => {
                let compacts = matches!(self, Self::Sorting);
                let parts = move |batch| {
                    stream::iter(divided(batch, compacts).map(Ok::<_, DataFusionError>))
                };
                rows.map_ok(parts).try_flatten().boxed()
            }
            Self::Unnest(_) | Self::Join(..) => {
                let mut copies = Tally::default();
                let reserve = move |batch: Result<RecordBatch>| -> Result<RecordBatch> {
                    let batch = batch?;
                    copies.clear();
                    let bytes = reader.copied_bytes(&batch, &memory);
                    charging_to(Some(&memory), || copies.add(bytes))??;
                    Ok(batch)
                };
                rows.map(reserve).boxed()
            }
        };
        Box::pin(RecordBatchStreamAdapter::new(schema, rows))
    }

    /// Returns the size of the largest batch that the reader may build after this one.
    fn copied_bytes(&self, batch: &RecordBatch, memory: &MemoryBudget) -> usize {
        match self {
            Self::Counting | Self::Copying | Self::Sorting => 0,
            Self::Unnest(arrays) => unnested_bytes(batch, arrays),
            Self::Join(inputs, index) => {
                inputs.rows[*index].fetch_add(batch.num_rows(), Relaxed);
                // The worst case is far off for a table with a few long arrays, so it is assumed
                // only for generated ones.
                if memory.has_wide_results() {
                    let widest = (0..batch.num_rows()).map(copied_row_bytes(batch, &[])).max();
                    inputs.widest.fetch_max(widest.unwrap_or(0), Relaxed);
                }
                let pairs =
                    inputs.rows[0].load(Relaxed).saturating_mul(inputs.rows[1].load(Relaxed));
                pairs.min(TARGET_BATCH_ROWS) * inputs.widest.load(Relaxed)
            }
        }
    }
}

/// Divides a batch of wide rows into batches of the usual size, each with only its own strings. With
/// `compacts`, so has a batch that is not divided.
fn divided(batch: RecordBatch, mut compacts: bool) -> impl Iterator<Item = RecordBatch> {
    let mut rest = Some(batch);
    std::iter::from_fn(move || {
        let mut first = rest.take()?;
        if let Some(count) = first_rows(&first) {
            (rest, compacts) = (Some(first.slice(count, first.num_rows() - count)), true);
            first = first.slice(0, count);
        }
        Some(if compacts { views::compact(&first) } else { first })
    })
}

/// DataFusion unnests as many rows at a time as fill a batch, and at least one.
fn unnested_bytes(batch: &RecordBatch, arrays: &[usize]) -> usize {
    let row_bytes = copied_row_bytes(batch, arrays);
    let lists = arrays.iter().filter_map(|index| batch.column(*index).as_list_opt::<i32>());
    let lists: Vec<_> = lists.collect();
    let (mut rows, mut bytes, mut most) = (0, 0, 0);
    for row in 0..batch.num_rows() {
        let length = lists.iter().map(|it| it.value_length(row) as usize).max().unwrap_or(1);
        if rows + length > TARGET_BATCH_ROWS {
            (rows, bytes) = (0, 0);
        }
        (rows, bytes) = (rows + length, bytes + length * row_bytes(row));
        most = most.max(bytes);
    }
    most
}
