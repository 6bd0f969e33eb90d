//! `ExtremeFilter`: drops the rows that a rising maximum or a falling minimum rules out.

use std::collections::BTreeMap;

use arrow::array::{Array as _, AsArray as _, BooleanArray};
use arrow::buffer::{BooleanBuffer, NullBuffer};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::{ExtremeFilterSpec, OperatorNode, Window};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::probe::keys::{SharedUnit, TimeColumn, time_columns};
use crate::operator::{Operator, Output};
use crate::state::{StateReader, StateWriter};

/// Drops a row if this subtask has seen a better value in the row's window.
///
/// Values are compared by their *ranks*, which are their casts to BIGINT. A lower rank thus implies a
/// lower value. Late rows and rows without a rank pass, and rule out no others.
///
/// State: none. After a restore, it lets more rows pass until it has seen better ones.
#[derive(Debug)]
pub(crate) struct ExtremeFilter {
    spec: ExtremeFilterSpec,
    time: TimeColumn,
    unit: SharedUnit,
    /// The length and the offset of the windows, and the watermark, in `unit`.
    size: i64,
    offset: i64,
    now: i64,
    /// The best rank in each open window, by the start of the window.
    best: BTreeMap<i64, i64>,
}

impl ExtremeFilter {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if the time column is not a timestamp.
    pub(crate) fn new(spec: &ExtremeFilterSpec, node: &OperatorNode) -> Result<Self> {
        let column = (node.inputs[0].field(spec.time).data_type(), spec.time);
        let (unit, time, _) = time_columns(column, column)?;
        let Window::Tumble { size_ms, offset_ms } = spec.window else {
            return Err(Error::Internal("an unchecked ExtremeFilter".to_owned()));
        };
        let size = unit.of_ms(size_ms);
        let offset = unit.of_ms(offset_ms.rem_euclid(size_ms));
        Ok(Self { spec: *spec, time, unit, size, offset, now: i64::MIN, best: BTreeMap::new() })
    }

    /// Returns the start of the window with a time, unless that overflows.
    fn start_of(&self, time: i64) -> Option<i64> {
        time.checked_sub(time.checked_sub(self.offset)?.rem_euclid(self.size))
    }

    /// Returns which rows pass.
    fn passing(&mut self, times: &[i64], ranks: &[i64], valid: Option<&NullBuffer>) -> Vec<bool> {
        let [after, before] = self.spec.between_ms.map(|ms| self.unit.of_ms(ms));
        // The complement reverses the order, and cannot overflow.
        let flip = if self.spec.is_maximum { 0 } else { -1 };
        let (mut passes, mut row) = (vec![true; times.len()], 0);
        while row < times.len() {
            let Some(start) = self.start_of(times[row]) else {
                row += 1;
                continue;
            };
            let window = start..=start.saturating_add(self.size - 1);
            let end = row + times[row..].iter().take_while(|time| window.contains(time)).count();
            let now = self.now;
            let counts =
                |row: &usize| times[*row] > now && valid.is_none_or(|all| all.is_valid(*row));
            if let Some(own) = (row..end).filter(counts).map(|row| ranks[row] ^ flip).max() {
                let best = self.best.entry(start).or_insert(own);
                *best = own.max(*best);
                for row in (row..end).filter(counts) {
                    let distance = times[row] - start;
                    passes[row] =
                        ranks[row] ^ flip == *best || distance <= after || distance >= before;
                }
            }
            row = end;
        }
        passes
    }
}

impl Operator for ExtremeFilter {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let ranks = cast(batch.column(self.spec.value), &DataType::Int64)
            .map_err(|error| Error::compute("compare rows with the extreme of a window", error))?;
        let valid = NullBuffer::union(ranks.nulls(), batch.column(self.spec.time).nulls());
        let times = self.time.values(batch.rows())?;
        let passes =
            self.passing(&times, ranks.as_primitive::<Int64Type>().values(), valid.as_ref());
        out.push(batch.filter(&BooleanArray::new(BooleanBuffer::from(passes), None))?)
    }

    fn watermark(&mut self, watermark: Watermark, _out: &mut Output) -> Result<Watermark> {
        self.now = self.now.max(self.unit.of_ms(watermark.0));
        self.best = self.best.split_off(&self.now.saturating_sub(self.size));
        Ok(watermark)
    }

    fn snapshot(&mut self, _writer: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _state: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.best.len() * 2 * size_of::<(i64, i64)>()
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::graph::OperatorSpec;

    use super::*;
    use crate::operator::testing::Harness;

    fn filter(is_maximum: bool) -> Harness {
        let window = Window::Tumble { size_ms: 100, offset_ms: 0 };
        let spec =
            ExtremeFilterSpec { value: 0, is_maximum, time: 1, window, between_ms: [0, 100] };
        Harness::new(OperatorSpec::from(spec), &["v:int t:ts"], "v:int t:ts")
    }

    #[test]
    fn only_rows_that_equal_the_best_so_far_pass() {
        let mut test = filter(true);
        test.rows("+ 3 10\n + 5 20\n + 5 30\n + 1 110\n + 4 40");
        test.expect("+ 5 20\n + 5 30\n + 1 110");
        test.rows("+ 4 50\n + 6 60");
        test.expect("+ 6 60");

        let mut test = filter(false);
        test.rows("+ 3 10\n + -5 20\n + 0 30");
        test.expect("+ -5 20");
    }

    #[test]
    fn a_row_that_can_join_another_window_passes() {
        let mut test = filter(true);
        test.rows("+ 9 150\n + 1 100\n + 1 101\n + 1 199");
        test.expect("+ 9 150\n + 1 100");
    }

    #[test]
    fn late_rows_and_nulls_pass_and_rule_out_nothing() {
        let mut test = filter(true);
        test.watermark(50);
        test.rows("+ 9 50\n + ~ 60\n + 9 ~\n + 2 70\n + 1 40");
        test.expect("+ 9 50\n + ~ 60\n + 9 ~\n + 2 70\n + 1 40");
        test.watermark(500);
        assert_eq!(test.operator().memory_bytes(), 0);
    }
}
