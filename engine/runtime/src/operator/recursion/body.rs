//! Runs the operators of a recursive part, a batch at a time.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{BooleanArray, Int64Array};
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::{OperatorNode, RecursionStep};

use super::levels::with_columns;
use crate::operator::{AT_ONCE, Operator, OperatorContext, Output};
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::{StateReader, StateWriter};

/// Builds the operator of a step.
pub(super) type Build = fn(&OperatorNode, &OperatorContext) -> Result<Box<dyn Operator>>;

pub(super) enum Progress {
    Working,
    /// The last step has emitted these changes.
    Derived(Batch),
    /// All input has been processed, and all its results have been emitted.
    Idle,
}

/// The steps of a recursive part. Their state never expires, so the time is always 0 for them.
pub(super) struct Body {
    steps: Vec<Step>,
    /// Input with the index of its step and its port. It has at most one batch for each step.
    waiting: VecDeque<(usize, usize, Batch)>,
}

struct Step {
    spec: RecursionStep,
    operator: Box<dyn Operator>,
    output: Output,
    needs_flush: bool,
}

impl Step {
    /// Calls the operator. Rows on which it fails count as failures of the recursion.
    fn call(
        &mut self,
        out: &mut Output,
        call: impl FnOnce(&mut dyn Operator, &mut Output) -> Result<()>,
    ) -> Result<Progress> {
        std::mem::swap(&mut self.output.failures, &mut out.failures);
        let outcome = call(&mut *self.operator, &mut self.output);
        std::mem::swap(&mut self.output.failures, &mut out.failures);
        outcome.map(|()| Progress::Working)
    }
}

impl Body {
    pub(super) fn new(
        steps: &[RecursionStep],
        context: &OperatorContext,
        build: Build,
    ) -> Result<Self> {
        let context = OperatorContext { state_ttl: None, ..context.clone() };
        let step = |spec: &RecursionStep| {
            let operator = build(&spec.node, &context)?;
            Ok(Step { spec: spec.clone(), operator, output: Output::default(), needs_flush: false })
        };
        Ok(Self { steps: steps.iter().map(step).collect::<Result<_>>()?, waiting: VecDeque::new() })
    }

    /// Gives the first step changes of the query's own rows.
    pub(super) fn push(&mut self, rows: &Batch, depths: Int64Array) -> Result<()> {
        let columns = [rows.rows().columns(), &[Arc::new(depths) as _]].concat();
        self.waiting.push_back(match self.steps.first().map(|step| &step.spec) {
            Some(RecursionStep { node, port }) => {
                (0, *port, with_columns(rows, &node.inputs[*port], &columns)?)
            }
            None => (0, 0, rows.with_rows(unnamed_batch(columns, rows.num_rows())?)?),
        });
        Ok(())
    }

    /// Divides a batch of the recursion's port 1 among the joins.
    pub(super) fn push_joined(&mut self, batch: &Batch) -> Result<()> {
        let targets = int64_column(batch.rows(), 0)?;
        let mut start = 1;
        for (index, Step { spec, .. }) in self.steps.iter().enumerate() {
            let Some(schema) = spec.joined() else { continue };
            let own = batch
                .filter(&BooleanArray::from_unary(&targets, |target| target == index as i64))?;
            if !own.is_empty() {
                let rows = with_columns(&own, schema, &own.rows().columns()[start..])?;
                self.waiting.push_back((index, 1 - spec.port, rows));
            }
            start += schema.fields().len();
        }
        Ok(())
    }

    /// Does one unit of work. The last busy step is served first, so that little is buffered between steps.
    pub(super) fn advance(&mut self, out: &mut Output) -> Result<Progress> {
        let is_busy =
            |step: &Step| !step.output.is_empty() || step.operator.next_timer() == Some(AT_ONCE);
        if let Some(index) = self.steps.iter().rposition(is_busy) {
            let step = &mut self.steps[index];
            let emitted = step.output.drain().next();
            return if let Some(rows) = emitted {
                let port = self.steps.get(index + 1).map_or(0, |next| next.spec.port);
                self.deliver(index + 1, port, rows, out)
            } else if step.output.take_pause() {
                step.call(out, |operator, output| operator.resume(output))
            } else {
                step.call(out, |operator, output| operator.processing_time(0, output).map(drop))
            };
        }
        if let Some((index, port, rows)) = self.waiting.pop_front() {
            return self.deliver(index, port, rows, out);
        }
        let Some(step) = self.steps.iter_mut().find(|step| step.needs_flush) else {
            return Ok(Progress::Idle);
        };
        step.needs_flush = false;
        step.call(out, |operator, output| operator.flush_for_barrier(output))
    }

    fn deliver(
        &mut self,
        index: usize,
        port: usize,
        rows: Batch,
        out: &mut Output,
    ) -> Result<Progress> {
        let Some(step) = self.steps.get_mut(index) else { return Ok(Progress::Derived(rows)) };
        step.needs_flush = step.spec.joined().is_some();
        step.call(out, |operator, output| operator.process(port, rows, 0, output))
    }

    pub(super) fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.steps.iter_mut().enumerate().try_for_each(|(index, step)| {
            writer.nested(&format!("{index}/"), |writer| step.operator.snapshot(writer))
        })
    }

    pub(super) fn restore(&mut self, state: &StateReader) -> Result<()> {
        let mut steps = self.steps.iter_mut().enumerate();
        steps.try_for_each(|(index, step)| {
            step.operator.restore(&state.nested(&format!("{index}/")))
        })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.steps.iter().map(|step| step.operator.memory_bytes()).sum()
    }
}
