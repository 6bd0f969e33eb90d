//! `LocalWindowAggregate`: the first phase of a window aggregate, before the exchange.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, RecordBatch, TimestampMillisecondArray};
use arrow::compute::sum;
use arrow::datatypes::{Int64Type, SchemaRef};
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{OperatorNode, WindowAggregateSpec, WindowSpec};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::partial_groups::Grouping;
use super::slice_store::Slices;
use super::slicing::{RowSelection, Span, divide_batch};
use super::window_aggregate::insertions;
use crate::operator::{Operator, Output};
use crate::state::{Counts, StateReader, StateWriter};

/// Partial aggregates are emitted early once they take this many bytes. Rarely repeating keys gain
/// nothing from more, and the final phase merges the pieces.
const HELD_BYTES_MAX: usize = 16 << 20;

/// Pre-aggregates rows per key and slice, so that fewer rows cross the exchange.
///
/// Partial aggregates are emitted before the watermark that passes their slice, and at each flush.
/// There is therefore no state, and a checkpoint fits the query with or without two-phase
/// aggregation. The final phase, whose watermark covers all senders, decides which rows are late.
/// Each group carries its row count so that they can be counted there.
pub(crate) struct LocalWindowAggregate {
    window: WindowSpec,
    slices: Slices,
    /// The time up to which slices are being emitted.
    sending_until: TimestampMs,
    untimed_rows: u64,
    schema: SchemaRef,
}

/// Prepares the aggregates of the local phase.
fn counting(spec: &WindowAggregateSpec, input: &SchemaRef) -> Result<Grouping> {
    Grouping::new(&spec.keys, &spec.local_calls(input)?, input)
}

/// The columns of a batch from the local phase.
pub(crate) struct LocalRows<'a> {
    /// The keys and partial states of the query's aggregates.
    pub(crate) part: &'a [ArrayRef],
    /// The number of rows of each group.
    pub(crate) counts: &'a ArrayRef,
    /// The start and the end of each group's slice.
    pub(crate) slice: &'a [ArrayRef; 2],
}

impl<'a> LocalRows<'a> {
    /// Splits a batch of the local phase into its column groups.
    ///
    /// # Errors
    /// `Internal` if columns are missing.
    pub(crate) fn of(columns: &'a [ArrayRef], grouping: &Grouping) -> Result<Self> {
        let found = columns.split_last_chunk().and_then(|(columns, slice)| {
            let (part, counts) = match grouping.count_column() {
                Some(column) => (columns, columns.get(column)?),
                None => columns.split_last().map(|(counts, part)| (part, counts))?,
            };
            Some(Self { part, counts, slice })
        });
        found.ok_or_else(|| Error::Internal("partial aggregates lack columns".to_owned()))
    }

    /// Sums the row counts of the selected groups.
    pub(crate) fn count(&self, groups: &RowSelection) -> Result<u64> {
        let counts = groups.pick(self.counts)?;
        let rows = counts.as_primitive_opt::<Int64Type>().and_then(sum);
        Ok(rows.unwrap_or(0).unsigned_abs())
    }
}

impl LocalWindowAggregate {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` for invalid window lengths, or for processing time, on which the two phases would
    /// disagree; `Compute` if a function rejects its arguments.
    pub(crate) fn new(spec: &WindowAggregateSpec, node: &OperatorNode) -> Result<Self> {
        match spec.window {
            WindowSpec::EventTime { window, .. } => window.validate()?,
            WindowSpec::Attached { .. } => {}
            WindowSpec::ProcessingTime { .. } => {
                let message = "processing-time windows cannot be aggregated in two phases";
                return Err(Error::Invalid(message.to_owned()));
            }
        }
        Ok(Self {
            window: spec.window,
            slices: Slices::new(counting(spec, &node.inputs[0])?),
            sending_until: TimestampMs::MIN,
            untimed_rows: 0,
            schema: Arc::clone(&node.output),
        })
    }

    fn send_until(&mut self, time: TimestampMs, out: &mut Output) -> Result<()> {
        self.sending_until = time;
        self.resume(out)
    }

    fn send(&mut self, slice: Span, out: &mut Output) -> Result<()> {
        let part = self.slices.take_part(slice)?;
        let count = part.num_rows();
        let times =
            |time| -> ArrayRef { Arc::new(TimestampMillisecondArray::from_value(time, count)) };
        let columns = part.columns().iter().cloned();
        let columns = columns
            .chain([times(slice.start), times(slice.end)])
            .zip(self.schema.fields())
            .map(|(column, field)| cast_to_field(column, field))
            .collect::<Result<_>>()?;
        let rows = RecordBatch::try_new(Arc::clone(&self.schema), columns)
            .map_err(|error| Error::compute("build partial aggregates", error))?;
        for first in (0..count).step_by(TARGET_BATCH_ROWS) {
            out.push_own(Batch::insert(rows.slice(first, TARGET_BATCH_ROWS.min(count - first))));
        }
        Ok(())
    }
}

impl Operator for LocalWindowAggregate {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let arguments_of = |batch: &Batch| self.slices.grouping().arguments(batch.rows());
        let Some((batch, arguments)) = out.failures.evaluate(batch, arguments_of)? else {
            return Ok(());
        };
        let (spans, without) = divide_batch(self.window, &batch, now)?;
        self.untimed_rows += without as u64;
        let rows = insertions(batch)?;
        let keys = self.slices.grouping().keys(&rows);
        for (span, rows) in spans {
            self.slices.update(span, &rows, &keys, &arguments)?;
        }
        if self.slices.memory_bytes() > HELD_BYTES_MAX {
            self.send_until(TimestampMs::MAX, out)?;
        }
        Ok(())
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        self.send_until(watermark.0, out)?;
        Ok(watermark)
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        self.send_until(TimestampMs::MAX, out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        while let Some(slice) = self.slices.first()
            && slice.time() <= self.sending_until
        {
            self.send(slice, out)?;
            if out.is_full() {
                out.pause();
                break;
            }
        }
        out.coalesce()
    }

    fn snapshot(&mut self, _writer: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _state: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.slices.memory_bytes()
    }

    fn counts(&self) -> Counts {
        Counts { untimed_rows: self.untimed_rows, ..Counts::default() }
    }
}

#[cfg(test)]
mod tests {
    use datafusion::functions_aggregate::average::avg_udaf;
    use datafusion::functions_aggregate::count::count_udaf;
    use datafusion::functions_aggregate::min_max::max_udaf;
    use proptest::prelude::*;
    use rainstorm_core::OperatorId;
    use rainstorm_core::graph::{
        FinalWindowAggregateSpec, LocalWindowAggregateSpec, OperatorSpec, Window,
    };

    use super::*;
    use crate::operator::testing::{Harness, call, schema};

    const INPUT: &str = "k:text v:float t:ts";
    const OUTPUT: &str =
        "k:text n:int a:float hi:text window_start:ts window_end:ts window_time:ts";
    const HOP: Window = Window::Hop { size_ms: 10, slide_ms: 5, offset_ms: 0 };

    fn whole() -> WindowAggregateSpec {
        WindowAggregateSpec {
            window: WindowSpec::EventTime { window: HOP, time: 2 },
            keys: vec![0],
            aggregates: vec![
                call("n:int", count_udaf(), &[]),
                call("a:float", avg_udaf(), &[("v", 1)]),
                call("hi:text", max_udaf(), &[("k", 0)]),
            ],
        }
    }

    /// Returns the local and final phases.
    fn halves(whole: WindowAggregateSpec, output: &str) -> [Harness; 2] {
        let (rows, partial) = (schema(INPUT), whole.local_schema(&schema(INPUT)).unwrap());
        let local = LocalWindowAggregateSpec { whole: whole.clone() };
        let last = FinalWindowAggregateSpec { rows: rows.clone(), whole };
        [
            (OperatorSpec::LocalWindowAggregate(local), rows, partial.clone()),
            (OperatorSpec::FinalWindowAggregate(last), partial, schema(output)),
        ]
        .map(|(spec, input, output)| {
            Harness::of_node(
                OperatorNode { id: OperatorId(1), spec, inputs: vec![input], output },
                0,
                1,
            )
        })
    }

    fn local() -> Harness {
        let [local, _] = halves(whole(), OUTPUT);
        local
    }

    fn last() -> Harness {
        let [_, last] = halves(whole(), OUTPUT);
        last
    }

    #[test]
    fn slices_are_sent_on_before_the_watermark_that_passes_them_or_with_a_flush() {
        let mut test = local();
        test.rows("+ a 1 3\n+ a 2 4\n+ b 2 4\n+ a 3 5");
        assert_eq!(test.watermark(3), 3);
        test.expect("");
        test.watermark(4);
        test.expect("+ a 2 2 3.0 a 0 5\n+ b 1 1 2.0 b 0 5");
        test.rows("+ c 9 1");
        test.expect("");
        assert!(test.snapshot().is_empty());
        test.expect("+ c 1 1 9.0 c 0 5\n+ a 1 1 3.0 a 5 10");
        assert_eq!(test.operator().memory_bytes(), 0);
    }

    #[test]
    fn the_last_half_drops_what_is_late_for_all() {
        let mut first = local();
        first.rows("+ a 1 3\n+ a 7 4\n+ b 1 4\n+ a 2 12");
        first.end(0);
        let batches = first.batches();
        let mut last = last();
        last.watermark(9);
        for batch in batches {
            last.batch_at(0, batch);
        }
        last.end(0);
        last.expect("+ a 1 2.0 a 5 15 14\n+ a 1 2.0 a 10 20 19");
        assert_eq!(last.operator().counts().late_rows, 3);
    }

    #[test]
    fn late_rows_are_counted_where_the_query_does_not_count() {
        let mut without_count = whole();
        without_count.aggregates.remove(0);
        let [mut first, mut last] = halves(without_count, &OUTPUT.replace("n:int ", ""));
        last.watermark(9);
        first.rows("+ a 1 3\n+ a 7 4\n+ b 1 4\n+ a 2 12");
        first.end(0);
        for batch in first.batches() {
            last.batch_at(0, batch);
        }
        assert_eq!(last.operator().counts().late_rows, 3);
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 64, failure_persistence: None, ..ProptestConfig::default()
        })]

        /// Two phases, with several local subtasks and flushes, equal a single phase.
        #[test]
        fn two_halves_are_one_whole(
            rows in proptest::collection::vec((0_u8..4, -5_i64..5, 0_i64..40, 0_usize..2), 1..60),
            cuts in proptest::collection::vec((1_usize..10, any::<bool>()), 1..6),
        ) {
            let lines: Vec<(usize, String)> =
                rows.iter().map(|(k, v, t, to)| (*to, format!("+ k{k} {v} {t}"))).collect();
            let mut whole = Harness::new(OperatorSpec::WindowAggregate(whole()), &[INPUT], OUTPUT);
            let mut firsts = [local(), local()];
            let mut partial = Vec::new();
            let mut rest = lines.as_slice();
            for (length, barrier) in cuts.iter().cycle() {
                let (now, later) = rest.split_at((*length).min(rest.len()));
                for (to, line) in now {
                    whole.rows(line);
                    firsts[*to].rows(line);
                }
                if *barrier {
                    firsts.iter_mut().for_each(Harness::flush);
                    partial.extend(firsts.iter_mut().flat_map(Harness::batches));
                }
                rest = later;
                if rest.is_empty() { break; }
            }
            for mut first in firsts {
                first.end(0);
                partial.extend(first.batches());
            }
            let mut last = last();
            for batch in partial {
                last.batch_at(0, batch);
            }
            let state = last.snapshot();
            let mut last = last.restored(&state, 0, 1);
            last.end(0);
            whole.end(0);
            let (mut found, mut expected) = (last.lines(), whole.lines());
            found.sort();
            expected.sort();
            prop_assert_eq!(found, expected);
        }
    }
}
