//! `TemporalSort`: emits rows in the order of their event time.

use rainstorm_core::Result;
use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{OperatorNode, TemporalSortSpec};
use rainstorm_core::time::{TimestampMs, Watermark};

use crate::operator::late_rows::LateRowFilter;
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::table::due_keys::DueKeys;
use crate::state::table::timed_rows::TimedRows;
use crate::state::{Counts, StateReader, StateWriter};

/// All rows have the same key.
const KEY: u32 = 0;

/// Keeps each row until the watermark passes it. Late rows are dropped.
///
/// State: the [`TimedRows`] `rows`, and the list `passed`.
pub(crate) struct TemporalSort {
    late: LateRowFilter,
    keys: DueKeys,
    rows: TimedRows,
}

impl TemporalSort {
    pub(crate) fn new(
        spec: &TemporalSortSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let input = &node.inputs[0];
        Ok(Self {
            late: LateRowFilter::new(&[], spec.keys[0].column, context),
            keys: DueKeys::new(input, &[])?,
            rows: TimedRows::new("rows", input, &[], &spec.keys, context.key_group_count)?,
        })
    }
}

impl Operator for TemporalSort {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let rows = self.late.admit(batch.rows(), out)?;
        self.rows.stage(&rows, &mut self.keys)?;
        for (index, time) in milliseconds(rows.column(self.late.time))?.values().iter().enumerate()
        {
            self.rows.push(KEY, index, *time, false);
            self.keys.schedule(KEY, *time);
        }
        Ok(())
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        self.late.watermarks.advance(watermark.0);
        if !self.keys.take_due(watermark.0).is_empty() {
            self.rows.sort(KEY);
            self.resume(out)?;
        }
        Ok(watermark)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let passed = self.late.watermarks.minimum();
        let due = self.rows.list(KEY).iter().take_while(|entry| entry.time <= passed);
        let due: Vec<u32> = due.take(TARGET_BATCH_ROWS).map(|entry| entry.row).collect();
        out.push_own(Batch::insert(self.rows.decode(&due)?));
        self.rows.remove_first(KEY, due.len());
        match self.rows.list(KEY).front() {
            Some(next) if next.time <= passed => out.pause(),
            Some(next) => self.keys.schedule(KEY, next.time),
            None => {}
        }
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.late.watermarks.write(writer)?;
        self.rows.snapshot(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.late.watermarks.restore(state)?;
        self.rows.restore(state, &mut self.keys, Some)
    }

    fn memory_bytes(&self) -> usize {
        self.keys.memory_bytes() + self.rows.memory_bytes()
    }

    fn counts(&self) -> Counts {
        self.late.counts
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::graph::{OperatorSpec, SortKey};

    use super::*;
    use crate::operator::testing::Harness;

    #[test]
    fn rows_leave_in_order_once_the_watermark_passes_them_also_after_a_restore() {
        let key = |column, descending| SortKey { column, descending, nulls_first: false };
        let spec = TemporalSortSpec { keys: vec![key(0, false), key(1, true)] };
        let columns = "t:ts n:int v:text";
        let mut test = Harness::new(OperatorSpec::TemporalSort(spec), &[columns], columns);
        test.rows("+ 30 1 a\n+ 10 1 b\n+ 20 1 c\n+ 20 2 d\n+ 20 1 e");
        test.watermark(10);
        assert_eq!(test.lines(), ["+ 10 1 b"]);
        let state = test.snapshot();
        let mut test = test.restored(&state, 0, 1);
        test.rows("+ 10 9 late\n+ 20 1 f");
        test.watermark(25);
        assert_eq!(test.lines(), ["+ 20 2 d", "+ 20 1 c", "+ 20 1 e", "+ 20 1 f"]);
        assert_eq!(test.operator().counts().late_rows, 1);
    }
}
