//! Gives the operators of a chain the answers to their requests.

use arrow::array::RecordBatch;
use rainstorm_core::Result;
use rainstorm_core::memory::generated;
use rainstorm_core::time::TimestampMs;
use rainstorm_functions::with_current_time;

use super::{Chain, Link, Step};

impl Chain {
    /// Gives an operator the answer to its oldest request, and then passes on the watermark behind that.
    /// The caller must [pull](Self::pull) before the next answer.
    pub(crate) fn answer(
        &mut self,
        index: usize,
        answer: Option<Vec<RecordBatch>>,
        now: TimestampMs,
    ) -> Result<()> {
        let link = &mut self.links[index];
        let (watermark, Link { operator, output, meter, .. }) =
            (link.requests.pop_front().flatten(), &mut *link);
        let answer = || meter.time(|| with_current_time(now, || operator.answer(answer, output)));
        generated::charging_to(self.memory.as_ref(), answer)??;
        self.rest.extend(link.rise(watermark).map(|risen| (Step::Watermark(risen), index + 1)));
        self.now = now;
        Ok(())
    }
}
