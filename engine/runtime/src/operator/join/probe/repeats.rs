//! Expands output rows by their multiplicity.

use std::collections::VecDeque;

use arrow::array::UInt32Array;
use rainstorm_core::Result;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};

use crate::operator::Output;

/// A queue of rows to emit, each with its multiplicity. A join stores equal rows once, so one batch
/// of matches can stand for any number of output rows.
#[derive(Default)]
pub(crate) struct Repeats {
    queue: VecDeque<Repeated>,
}

struct Repeated {
    rows: Batch,
    /// The copies still to emit for each row of the last batch; `None` if each row has one.
    copies: Option<VecDeque<usize>>,
}

impl Repeats {
    /// Emits rows, or queues them if they are repeated or other rows are waiting.
    pub(crate) fn push(
        &mut self,
        rows: Batch,
        copies: Option<Vec<usize>>,
        out: &mut Output,
    ) -> Result<()> {
        let copies = copies.filter(|copies| copies.iter().any(|copies| *copies != 1));
        if copies.is_none() && self.is_empty() {
            return out.push(rows);
        }
        self.queue.push_back(Repeated { rows, copies: copies.map(VecDeque::from) });
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Emits the next batch.
    pub(crate) fn emit(&mut self, out: &mut Output) -> Result<()> {
        let Some(Repeated { rows, copies }) = self.queue.pop_front() else { return Ok(()) };
        let Some(mut copies) = copies else { return out.push(rows) };
        let mut indices = Vec::new();
        while indices.len() < TARGET_BATCH_ROWS
            && let Some(wanted) = copies.pop_front()
        {
            let row = rows.num_rows() - copies.len() - 1;
            let taken = wanted.min(TARGET_BATCH_ROWS - indices.len());
            indices.extend(std::iter::repeat_n(row as u32, taken));
            if taken < wanted {
                copies.push_front(wanted - taken);
            }
        }
        out.push(rows.take(&UInt32Array::from(indices))?)?;
        if !copies.is_empty() {
            self.queue.push_front(Repeated { rows, copies: Some(copies) });
        }
        Ok(())
    }
}
