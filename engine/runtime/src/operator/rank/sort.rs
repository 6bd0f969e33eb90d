//! `Sort`: `ORDER BY` over bounded input.

use std::cmp::Ordering;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::{SortOptions, interleave_record_batch};
use arrow::row::{RowConverter, Rows, SortField};
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::size::BufferTracker;
use rainstorm_core::graph::SortSpec;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use crate::operator::{Operator, Output};
use crate::state::{StateReader, StateWriter};

const NAME: &str = "rows";
const VERSION: u16 = 1;

/// The number of rows per output batch.
const BATCH_ROWS: usize = 8192;
/// Rows that are buffered beyond the limit before the buffer is pruned.
const SPARE_ROWS: usize = 8 * BATCH_ROWS;

/// Buffers rows until the end of input and emits them in order, up to the limit. The sort is
/// stable. Runs in one subtask.
///
/// State: the list `rows`, version 1, with the input columns.
pub(crate) struct Sort {
    spec: SortSpec,
    keys: RowConverter,
    buffered: Vec<Buffered>,
    buffered_rows: usize,
    buffers: BufferTracker,
}

/// A batch and its encoded sort keys.
struct Buffered {
    rows: RecordBatch,
    keys: Rows,
}

impl Sort {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if a type has no order.
    pub(crate) fn new(spec: &SortSpec, input: &arrow::datatypes::Schema) -> Result<Self> {
        let fields = spec.keys.iter().map(|key| {
            let options = SortOptions { descending: key.descending, nulls_first: key.nulls_first };
            SortField::new_with_options(input.field(key.column).data_type().clone(), options)
        });
        let keys = RowConverter::new(fields.collect()).map_err(failed)?;
        Ok(Self {
            spec: spec.clone(),
            keys,
            buffered: Vec::new(),
            buffered_rows: 0,
            buffers: BufferTracker::default(),
        })
    }

    fn hold(&mut self, rows: RecordBatch) -> Result<()> {
        let columns: Vec<ArrayRef> =
            self.spec.keys.iter().map(|key| rows.column(key.column).clone()).collect();
        let keys = self.keys.convert_columns(&columns).map_err(failed)?;
        self.buffered_rows += rows.num_rows();
        self.buffers.add(&rows);
        self.buffered.push(Buffered { rows, keys });
        Ok(())
    }

    /// Returns the batch and row of each row within the limit, in order.
    fn sorted(&self) -> Vec<(usize, usize)> {
        let places = |(batch, buffered): (usize, &Buffered)| {
            (0..buffered.rows.num_rows()).map(move |row| (batch, row)).collect::<Vec<_>>()
        };
        let mut places: Vec<_> = self.buffered.iter().enumerate().flat_map(places).collect();
        let key = |(batch, row): (usize, usize)| self.buffered[batch].keys.row(row);
        let by_key = |left: &(usize, usize), right: &(usize, usize)| -> Ordering {
            key(*left).cmp(&key(*right)).then(left.cmp(right))
        };
        let wanted = usize::try_from(self.spec.count).unwrap_or(usize::MAX);
        if wanted < places.len() {
            if wanted > 0 {
                places.select_nth_unstable_by(wanted - 1, by_key);
            }
            places.truncate(wanted);
        }
        places.sort_unstable_by(by_key);
        places
    }

    /// Passes the rows within the limit to `give`, in order, and empties the buffer.
    fn take(&mut self, mut give: impl FnMut(RecordBatch) -> Result<()>) -> Result<()> {
        let places = self.sorted();
        let batches: Vec<&RecordBatch> =
            self.buffered.iter().map(|buffered| &buffered.rows).collect();
        for places in places.chunks(BATCH_ROWS) {
            give(interleave_record_batch(&batches, places).map_err(failed)?)?;
        }
        self.buffered.clear();
        (self.buffered_rows, self.buffers) = Default::default();
        Ok(())
    }

    /// Drops the rows beyond the limit, once enough have accumulated.
    fn prune(&mut self) -> Result<()> {
        let enough = usize::try_from(self.spec.count).unwrap_or(usize::MAX);
        if self.buffered_rows <= enough.saturating_mul(2).saturating_add(SPARE_ROWS) {
            return Ok(());
        }
        let mut wanted = Vec::new();
        self.take(|rows| {
            wanted.push(rows);
            Ok(())
        })?;
        wanted.into_iter().try_for_each(|rows| self.hold(rows))
    }
}

fn failed(error: arrow::error::ArrowError) -> Error {
    Error::compute("sort rows", error)
}

impl Operator for Sort {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        _out: &mut Output,
    ) -> Result<()> {
        let (rows, weights) = batch.into_parts();
        if weights.is_some_and(|weights| weights.values().iter().any(|weight| *weight < 0)) {
            return Err(Error::Internal("Sort does not accept retractions".to_owned()));
        }
        self.hold(rows)?;
        self.prune()
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if watermark < Watermark::MAX {
            return Ok(Watermark::MIN);
        }
        self.take(|rows| out.push(Batch::insert(rows)))?;
        Ok(watermark)
    }

    fn is_satisfied(&self) -> bool {
        self.spec.count == 0
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        for buffered in &self.buffered {
            writer.list(NAME, VERSION, buffered.rows.clone())?;
        }
        Ok(())
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        state.list(NAME, VERSION)?.into_iter().try_for_each(|rows| self.hold(rows))
    }

    fn memory_bytes(&self) -> usize {
        self.buffers.bytes()
            + self.buffered.iter().map(|buffered| buffered.keys.size()).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::graph::{OperatorSpec, SortKey};

    use super::*;
    use crate::operator::testing::Harness;

    fn sort(count: u64) -> Harness {
        let keys = vec![
            SortKey { column: 1, descending: true, nulls_first: false },
            SortKey { column: 0, descending: false, nulls_first: true },
        ];
        let spec = OperatorSpec::Sort(SortSpec { keys, count });
        Harness::new(spec, &["a:int b:text"], "a:int b:text")
    }

    #[test]
    fn rows_come_in_order_once_the_input_has_ended() {
        let mut test = sort(u64::MAX);
        test.rows("+ 2 x\n + 1 y");
        assert_eq!(test.watermark(5), i64::MIN);
        test.rows("+ 9 ~\n + ~ x\n + 1 x");
        test.expect("");
        test.watermark(i64::MAX);
        test.expect("+ 1 y\n + ~ x\n + 1 x\n + 2 x\n + 9 ~");
        assert_eq!(test.operator().memory_bytes(), 0);
    }

    #[test]
    fn the_wanted_rows_alone_are_kept_and_survive_a_restore() {
        let mut test = sort(2);
        for round in 0..30 {
            let rows: Vec<String> =
                (0..10_000).map(|row| format!("+ {} b", row * 30 + round)).collect();
            test.rows(&rows.join("\n"));
        }
        test.rows("+ 7 c");
        assert!(test.operator().memory_bytes() < 16 << 20);
        let state = test.snapshot();
        let mut restored = test.restored(&state, 0, 1);
        restored.rows("+ -1 b");
        restored.watermark(i64::MAX);
        restored.expect("+ 7 c\n + -1 b");
    }

    #[test]
    fn rows_that_are_retracted_are_refused() {
        let mut test = sort(9);
        let schema = crate::operator::testing::schema("a:int b:text");
        let batch = crate::operator::testing::batch(&schema, "- 1 x");
        let mut out = Output::default();
        let refused = test.operator().process(0, batch, 0, &mut out).expect_err("a retraction");
        assert!(refused.to_string().contains("does not accept retractions"), "{refused}");
    }
}
