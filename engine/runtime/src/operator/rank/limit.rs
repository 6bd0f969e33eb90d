//! `Limit`: the first rows of a stream.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::LimitSpec;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::operator::{Operator, Output};
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::{StateReader, StateWriter};

const NAME: &str = "taken";
const VERSION: u16 = 1;

/// Skips `offset` rows, emits the next `count` and drops the rest. Runs in one subtask.
///
/// It is then [satisfied](Operator::is_satisfied), and sources that feed nothing else can stop.
///
/// State: the list `taken`, version 1, with the number of rows consumed.
pub(crate) struct Limit {
    spec: LimitSpec,
    /// The number of rows consumed, up to `offset + count`.
    taken: u64,
}

impl Limit {
    /// Creates the operator.
    pub(crate) fn new(spec: LimitSpec) -> Self {
        Self { spec, taken: 0 }
    }

    /// Returns the number of input rows after which the output is complete.
    fn enough(&self) -> u64 {
        self.spec.offset.saturating_add(self.spec.count)
    }
}

impl Operator for Limit {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let (rows, weights) = batch.into_parts();
        if weights.is_some_and(|weights| weights.values().iter().any(|weight| *weight < 0)) {
            return Err(Error::Internal("Limit does not accept retractions".to_owned()));
        }
        let (before, length) = (self.taken, rows.num_rows() as u64);
        self.taken = before.saturating_add(length).min(self.enough());
        let skipped = self.spec.offset.saturating_sub(before).min(length);
        let passed = (self.taken - before).saturating_sub(skipped);
        // Both are at most the number of rows.
        out.push(Batch::insert(rows.slice(skipped as usize, passed as usize)))
    }

    fn is_satisfied(&self) -> bool {
        self.taken == self.enough()
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        // Stored as the same bits; the sign is irrelevant.
        let taken: ArrayRef = Arc::new(Int64Array::from(vec![self.taken as i64]));
        writer.list(NAME, VERSION, unnamed_batch(vec![taken], 1)?)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        for rows in state.list(NAME, VERSION)? {
            let taken = int64_column(&rows, 0)?;
            let taken = taken.values().iter().map(|taken| *taken as u64).sum::<u64>();
            self.taken = taken.min(self.enough());
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        0
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::graph::OperatorSpec;

    use super::*;
    use crate::operator::testing::Harness;

    fn limit(offset: u64, count: u64) -> Harness {
        let spec = OperatorSpec::Limit(LimitSpec { offset, count });
        Harness::new(spec, &["a:int"], "a:int")
    }

    #[test]
    fn rows_after_the_offset_pass_until_there_are_enough() {
        let mut test = limit(3, 4);
        test.rows("+ 1\n + 2");
        test.rows("+ 3\n + 4\n + 5");
        test.expect("+ 4\n + 5");
        assert!(!test.operator().is_satisfied());
        test.rows("+ 6\n + 7\n + 8");
        test.expect("+ 6\n + 7");
        assert!(test.operator().is_satisfied());
        test.rows("+ 9");
        test.expect("");
    }

    #[test]
    fn a_limit_of_nothing_is_satisfied_from_the_start() {
        let mut test = limit(0, 0);
        assert!(test.operator().is_satisfied());
        test.rows("+ 1");
        test.expect("");
    }

    #[test]
    fn the_count_continues_after_a_restore() {
        let mut test = limit(1, 3);
        test.rows("+ 1\n + 2\n + 3");
        test.expect("+ 2\n + 3");
        let state = test.snapshot();
        let mut restored = test.restored(&state, 0, 1);
        restored.rows("+ 4\n + 5");
        restored.expect("+ 4");
        let state = restored.snapshot();
        assert!(test.restored(&state, 0, 1).operator().is_satisfied());
    }

    #[test]
    fn rows_that_are_retracted_are_refused() {
        let mut test = limit(0, 9);
        let batch =
            crate::operator::testing::batch(&crate::operator::testing::schema("a:int"), "- 1");
        let mut out = Output::default();
        let refused = test.operator().process(0, batch, 0, &mut out).expect_err("a retraction");
        assert!(refused.to_string().contains("does not accept retractions"), "{refused}");
    }
}
