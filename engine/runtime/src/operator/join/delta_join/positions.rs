//! The state of a delta join.

use std::sync::{Arc, Mutex};

use arrow::array::{ArrayRef, AsArray as _, RecordBatch, UInt64Array};
use arrow::datatypes::UInt64Type;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::sync::lock;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::operator::{Operator, Output};
use crate::state::{StateReader, StateWriter};

const TABLE: &str = "positions";
const VERSION: u16 = 1;

/// The timestamp of the last change that a delta join has of each input. Clones share the values.
///
/// State: the list `positions`, version 1, with one row for each input from left to right. It is absent
/// before the first tick. Only the first subtask writes it.
#[derive(Debug, Clone)]
pub(super) struct Positions {
    inputs: usize,
    is_saved: bool,
    changed: Arc<Mutex<Option<Vec<Timestamp>>>>,
}

impl Positions {
    pub(super) fn new(inputs: usize, is_saved: bool) -> Self {
        Self { inputs, is_saved, changed: Arc::default() }
    }

    pub(super) fn get(&self) -> Option<Vec<Timestamp>> {
        lock(&self.changed).clone()
    }

    pub(super) fn set(&self, changed: Vec<Timestamp>) {
        *lock(&self.changed) = Some(changed);
    }
}

impl Operator for Positions {
    fn process(&mut self, _: usize, _: Batch, _: TimestampMs, _: &mut Output) -> Result<()> {
        Err(Error::Internal("the source of a delta join has emitted rows".to_owned()))
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        let Some(changed) = self.get().filter(|_| self.is_saved) else { return Ok(()) };
        let changed = UInt64Array::from_iter_values(changed.iter().map(|timestamp| timestamp.0));
        let rows = RecordBatch::try_from_iter([("changed", Arc::new(changed) as ArrayRef)])
            .map_err(|error| Error::compute("write the positions of a join", error))?;
        writer.list(TABLE, VERSION, rows)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        if state.is_empty() {
            return Ok(());
        }
        let batches = state.list(TABLE, VERSION)?;
        let columns = batches.iter().filter_map(|rows| rows.columns().first());
        let columns = columns.filter_map(|column| column.as_primitive_opt::<UInt64Type>());
        let changed: Vec<_> =
            columns.flat_map(UInt64Array::values).copied().map(Timestamp).collect();
        if changed.len() != self.inputs {
            let reason = format!("it has {} positions for {} inputs", changed.len(), self.inputs);
            return Err(Error::restore("the state of a join", reason));
        }
        self.set(changed);
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.inputs * size_of::<Timestamp>()
    }
}
