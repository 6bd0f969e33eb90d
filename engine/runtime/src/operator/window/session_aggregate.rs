//! The form of `WindowAggregate` that directly follows the `SessionAssign` of its windows.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::{cast_to_field, milliseconds};
use rainstorm_core::graph::{ColumnOrigins, OperatorNode, OperatorSpec, WindowSpec};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use super::partial_groups::Grouping;
use super::slice_store::Slices;
use super::slicing::{RowSelection, Span, window_columns};
use super::window_aggregate::{WindowAggregate, insertions};
use crate::operator::{Operator, OperatorContext, Output};

use crate::state::{StateReader, StateWriter};

/// The slice that holds the groups of all sessions.
const ALL: Span = Span { end: 0, start: 0 };

/// Aggregates many sessions in one group table, and emits them without waiting for the watermark.
///
/// A session has closed when its rows arrive. They are adjacent, and no other call comes between them. So the
/// groups of a session are complete at the first row with other bounds, or at the next other call.
///
/// State: that of the general operator, which gets no new rows. It fires what a checkpoint has left in it.
pub(crate) struct SessionAggregate {
    general: WindowAggregate,
    /// Grouped by the keys, and then by the start and the end.
    groups: Slices,
    schema: SchemaRef,
}

impl SessionAggregate {
    /// Returns the operator for the last node of a chain, if each of its groups lies within one session.
    ///
    /// # Errors
    /// As [`WindowAggregate::new`].
    pub(crate) fn of_last(
        chain: &[OperatorNode],
        context: &OperatorContext,
    ) -> Result<Option<Box<dyn Operator>>> {
        let Some((node, before)) = chain.split_last() else { return Ok(None) };
        let OperatorSpec::WindowAggregate(spec) = &node.spec else { return Ok(None) };
        let WindowSpec::Attached { start, end } = spec.window else { return Ok(None) };
        let keys = [spec.keys.as_slice(), &[start, end]].concat();
        if !identify_session(&keys, before) {
            return Ok(None);
        }
        Ok(Some(Box::new(Self {
            general: WindowAggregate::new(spec, node, context)?,
            groups: Slices::new(Grouping::new(&keys, &spec.aggregates, &node.inputs[0])?),
            schema: Arc::clone(&node.output),
        })))
    }

    fn emit(&mut self, out: &mut Output) -> Result<()> {
        if self.groups.first().is_none() {
            return Ok(());
        }
        let failed = |error| Error::compute("build the results of sessions", error);
        let fields = self.schema.fields();
        let keys = self.groups.grouping().num_keys() - 2;
        self.groups.skipped = out.failures.skips().then(Vec::new);
        let (mut columns, count) = self.groups.take(&[ALL])?;
        for (group, error) in self.groups.skipped.take().into_iter().flatten() {
            let names =
                fields[..keys].iter().chain(&fields[fields.len() - 3..]).map(|field| field.name());
            let row = RecordBatch::try_from_iter(names.zip(group)).map_err(failed)?;
            out.failures.add(&Batch::insert(row), Some(1), error)?;
        }
        if count == 0 {
            return Ok(());
        }
        let starts = milliseconds(&columns.remove(keys))?;
        let ends = milliseconds(&columns.remove(keys))?;
        let windows: Vec<_> =
            (0..count).map(|row| Span { end: ends.value(row), start: starts.value(row) }).collect();
        columns.extend(window_columns(&windows, fields));
        let columns =
            columns.into_iter().zip(fields).map(|(column, field)| cast_to_field(column, field));
        let rows = RecordBatch::try_new(Arc::clone(&self.schema), columns.collect::<Result<_>>()?);
        out.push(Batch::insert(rows.map_err(failed)?))
    }
}

/// Returns whether these output columns of a chain have the key of a session, and end with its bounds.
fn identify_session(columns: &[usize], chain: &[OperatorNode]) -> bool {
    let mut origins: Vec<_> = columns.iter().copied().map(Some).collect();
    for node in chain.iter().rev() {
        match (&node.spec, node.spec.facts().origins) {
            (OperatorSpec::SessionAssign(spec), _) => {
                let start = node.inputs[0].fields().len();
                return origins.ends_with(&[Some(start), Some(start + 1)])
                    && spec.keys.iter().all(|key| origins.contains(&Some(*key)));
            }
            (OperatorSpec::Project(_), ColumnOrigins::Moved(moved)) => {
                for origin in &mut origins {
                    *origin = origin.and_then(|column| moved[column]);
                }
            }
            (OperatorSpec::Filter(_), _) => {}
            _ => return false,
        }
    }
    false
}

impl Operator for SessionAggregate {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        _now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let arguments_of = |batch: &Batch| self.groups.grouping().arguments(batch.rows());
        let Some((batch, arguments)) = out.failures.evaluate(batch, arguments_of)? else {
            return Ok(());
        };
        let rows = insertions(batch)?;
        let Some(last) = rows.num_rows().checked_sub(1) else { return Ok(()) };
        let keys = self.groups.grouping().keys(&rows);
        let ends = milliseconds(&keys[keys.len() - 1])?;
        let complete =
            ends.values().iter().rposition(|end| *end != ends.value(last)).map_or(0, |row| row + 1);
        if complete > 0 {
            self.groups.update(ALL, &RowSelection::Range(0..complete), &keys, &arguments)?;
            self.emit(out)?;
        }
        self.groups.update(ALL, &RowSelection::Range(complete..last + 1), &keys, &arguments)
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        self.emit(out)?;
        self.general.watermark(watermark, out)
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        self.emit(out)?;
        self.general.flush(out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        self.general.resume(out)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.general.snapshot(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.general.restore(state)
    }

    fn memory_bytes(&self) -> usize {
        self.general.memory_bytes() + self.groups.memory_bytes()
    }
}
