//! `PythonCall`: appends the result of a Python function to each row.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{and, filter, is_not_null, is_null, prep_null_mask_filter, take};
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::graph::{OperatorNode, PythonCallSpec};
use rainstorm_core::memory::generated;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::operator::{Operator, Output};
use crate::state::{StateReader, StateWriter};

/// For each batch, [asks its task](Output::request) for the calls of the rows that need one. The answer
/// has a result and an error for each of them.
///
/// State: none.
pub(crate) struct PythonCall {
    spec: PythonCallSpec,
    output: SchemaRef,
    /// Whether retractions have only their keys.
    has_deletions: bool,
    waiting: VecDeque<Waiting>,
    waiting_bytes: usize,
}

/// A batch that waits for its answer.
struct Waiting {
    batch: Batch,
    is_called: BooleanArray,
    /// The arguments of the rows that are called.
    arguments: RecordBatch,
}

impl PythonCall {
    pub(crate) fn new(spec: &PythonCallSpec, node: &OperatorNode) -> Self {
        let (spec, output) = (spec.clone(), Arc::clone(&node.output));
        Self { spec, output, has_deletions: false, waiting: VecDeque::new(), waiting_bytes: 0 }
    }

    /// Returns which rows are called, and their arguments.
    fn calls_of(&self, batch: &Batch) -> Result<(BooleanArray, RecordBatch)> {
        let evaluate = |expr: &PhysicalExprRef, rows: &RecordBatch| {
            let value =
                generated::evaluate(expr, rows).and_then(|it| it.into_array(rows.num_rows()));
            value.map_err(|error| Error::expression(expr, rows.schema_ref(), error))
        };
        let mut is_called =
            match batch.weights().filter(|_| !self.spec.repeats || self.has_deletions) {
                Some(weights) => BooleanArray::from_unary(weights, |weight| weight > 0),
                None => BooleanArray::from(vec![true; batch.num_rows()]),
            };
        if let Some(condition) = &self.spec.condition {
            is_called = narrowed(
                &is_called,
                evaluate(condition, batch.filter(&is_called)?.rows())?.as_boolean(),
            );
        }
        let called = batch.filter(&is_called)?;
        let values = self.spec.arguments.iter().map(|argument| evaluate(argument, called.rows()));
        let (mut values, mut count) = (values.collect::<Result<Vec<_>>>()?, called.num_rows());
        if self.spec.function.is_strict && values.iter().any(|it| it.logical_null_count() > 0) {
            let all = BooleanArray::from(vec![true; count]);
            let has_all = values
                .iter()
                .try_fold(all, |all, it| and(&all, &is_not_null(it)?))
                .map_err(failed)?;
            values = values
                .iter()
                .map(|it| filter(it, &has_all))
                .collect::<Result<_, _>>()
                .map_err(failed)?;
            (is_called, count) = (narrowed(&is_called, &has_all), has_all.true_count());
        }
        let field =
            |(name, value): (&String, &ArrayRef)| Field::new(name, value.data_type().clone(), true);
        let fields: Vec<_> = self.spec.function.parameters.iter().zip(&values).map(field).collect();
        Ok((is_called, record_batch(Arc::new(Schema::new(fields)), values, count).map_err(failed)?))
    }

    /// Sets aside the rows whose calls have failed, and the retractions of such rows. Returns which rows
    /// remain. `errors` has a value for each row of the batch.
    fn set_aside(
        &self,
        batch: &Batch,
        errors: &ArrayRef,
        out: &mut Output,
    ) -> Result<BooleanArray> {
        let mut remains = vec![true; batch.num_rows()];
        for (index, error) in errors.as_string::<i32>().iter().enumerate() {
            let weight = batch.weights().map_or(1, |weights| weights.value(index));
            if let Some(error) = error {
                let context = format!("call the Python function '{}'", self.spec.function.name);
                let error = Error::compute(context, DataFusionError::Execution(error.to_owned()));
                out.failures.add(&batch.slice(index, 1), Some(weight.into()), error)?;
                remains[index] = false;
            } else if weight < 0 && !self.spec.repeats && out.failures.is_pending() {
                remains[index] = !out.failures.retract(&batch.slice(index, 1))?;
            }
        }
        Ok(remains.into())
    }

    /// Reports the insertions whose calls have failed, with their arguments.
    fn report(&self, waiting: &Waiting, errors: &ArrayRef, out: &mut Output) {
        let rows = waiting.is_called.values().set_indices();
        for ((call, error), row) in errors.as_string::<i32>().iter().enumerate().zip(rows) {
            let is_insertion = waiting.batch.weights().is_none_or(|weights| weights.value(row) > 0);
            if let Some(error) = error.filter(|_| is_insertion) {
                let reason = format!("Python function '{}': {error}", self.spec.function.name);
                out.push_failed(waiting.arguments.slice(call, 1), reason);
            }
        }
    }
}

/// Keeps those of the selected rows for which `passes` is true. That has a value for each of them.
fn narrowed(selected: &BooleanArray, passes: &BooleanArray) -> BooleanArray {
    let passes =
        if passes.null_count() > 0 { prep_null_mask_filter(passes) } else { passes.clone() };
    let mut passes = passes.values().iter();
    selected
        .values()
        .iter()
        .map(|is_selected| Some(is_selected && passes.next() == Some(true)))
        .collect()
}

/// Gives each row that was called its value, and the others NULL.
fn spread(values: &ArrayRef, is_called: &BooleanArray) -> Result<ArrayRef> {
    if values.len() == is_called.len() {
        return Ok(Arc::clone(values));
    }
    let mut calls = 0..;
    let places: UInt32Array =
        is_called.values().iter().map(|it| it.then(|| calls.next()).flatten()).collect();
    take(values, &places, None).map_err(failed)
}

fn failed(error: ArrowError) -> Error {
    Error::compute("pass rows to a Python function", error)
}

impl Operator for PythonCall {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let evaluated = out.failures.evaluate(batch, |batch| self.calls_of(batch))?;
        let Some((batch, (is_called, arguments))) = evaluated else { return Ok(()) };
        out.request(arguments.clone());
        self.waiting_bytes += batch.memory_bytes();
        self.waiting.push_back(Waiting { batch, is_called, arguments });
        Ok(())
    }

    fn answer(&mut self, answer: Option<Vec<RecordBatch>>, out: &mut Output) -> Result<()> {
        let answer = answer.into_iter().flatten().next().zip(self.waiting.pop_front());
        let Some((results, waiting)) =
            answer.filter(|(it, own)| it.num_rows() == own.arguments.num_rows())
        else {
            return Err(Error::Internal(
                "a Python function has answered for other rows".to_owned(),
            ));
        };
        let Waiting { batch, is_called, .. } = &waiting;
        self.waiting_bytes -= batch.memory_bytes();
        let mut columns = batch.rows().columns().to_vec();
        columns.push(spread(results.column(0), is_called)?);
        let (errors, mut remains) = (spread(results.column(1), is_called)?, None);
        if self.spec.function.dead_letter_table().is_some() {
            self.report(&waiting, results.column(1), out);
            columns.push(Arc::new(is_null(&errors).map_err(failed)?));
        } else if errors.null_count() < errors.len() || out.failures.is_pending() {
            remains = Some(self.set_aside(batch, &errors, out)?);
        }
        let rows = RecordBatch::try_new(Arc::clone(&self.output), columns).map_err(failed)?;
        let batch = batch.with_rows(rows)?;
        out.push(remains.map_or_else(|| Ok(batch.clone()), |remains| batch.filter(&remains))?)
    }

    fn expect_deletions(&mut self) {
        self.has_deletions = true;
    }

    fn snapshot(&mut self, _writer: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _state: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.waiting_bytes
    }
}
