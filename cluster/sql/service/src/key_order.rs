//! Sorts the rows of a small relation by its key, for people who read them.

use arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use arrow::compute::{SortColumn, concat_batches, lexsort_to_indices, take_record_batch};
use arrow::error::ArrowError;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::TARGET_BATCH_BYTES;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::{Error, Result};

use crate::own_thread::on_own_thread;

const SORTED_ROWS_MAX: usize = 10_000;
/// Up to this many rows are sorted on the calling thread.
const TINY_ROWS: usize = 256;

pub(crate) type Batches = BoxStream<'static, Result<RecordBatch>>;

/// Returns the same rows, in the order of their key if they have one and are few.
pub(crate) async fn sorted_if_few(mut batches: Batches, key: &[usize]) -> Result<Batches> {
    let (mut first, mut rows, mut bytes) = (Vec::new(), 0, 0);
    loop {
        if key.is_empty() || rows > SORTED_ROWS_MAX || bytes > 2 * TARGET_BATCH_BYTES {
            return Ok(stream::iter(first).map(Ok).chain(batches).boxed());
        }
        let Some(batch) = batches.try_next().await? else { break };
        (rows, bytes) = (rows + batch.num_rows(), bytes + row_bytes(&batch));
        first.push(batch);
    }
    if rows == 0 {
        return Ok(stream::empty().boxed());
    }
    let key = key.to_vec();
    let sort = async move {
        let rows = concat_batches(&first[0].schema(), &first);
        rows.and_then(|rows| take_record_batch(&rows, &order_by(&rows, &key, None)?))
            .map_err(|error| Error::compute("sort rows by their key", error))
    };
    let sorted = if rows <= TINY_ROWS { sort.await? } else { on_own_thread(sort).await? };
    Ok(stream::iter([Ok(sorted)]).boxed())
}

/// Returns the positions of rows in the order of some columns, and then of `last`. NULL comes first.
pub(crate) fn order_by(
    rows: &RecordBatch,
    columns: &[usize],
    last: Option<ArrayRef>,
) -> Result<UInt32Array, ArrowError> {
    let columns = columns.iter().map(|column| rows.column(*column).clone()).chain(last);
    let columns: Vec<_> = columns.map(|values| SortColumn { values, options: None }).collect();
    lexsort_to_indices(&columns, None)
}
