//! `TimeFilter`: keeps a predicate such as `ts > NOW() - INTERVAL '5' MINUTE` true as time passes.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, BooleanArray, Int8Array, Int64Array, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type, Schema, SchemaRef};
use arrow::error::ArrowError;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::{OperatorNode, TimeFilterSpec};
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};
use rainstorm_functions::with_current_time;

use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{StateReader, StateWriter};

const VERSION: u16 = 1;
/// How often the bound is compared with the stored rows.
const CHECK_INTERVAL_MS: TimestampMs = 50;
/// The memory of an entry of the index, in bytes.
const ENTRY_BYTES: usize = 32;

/// Stores each row until the bound passes its time, and then retracts or inserts it.
///
/// Whether a retraction is forwarded depends only on whether its row is stored, so a clock that is
/// set back cannot make the output inconsistent.
///
/// State: the keyed delta `rows`, version 1, with the input columns and the number of copies.
pub(crate) struct TimeFilter {
    spec: TimeFilterSpec,
    schema: SchemaRef,
    /// Its keys are whole rows.
    table: KeyedTable,
    copies: Pages<i64>,
    /// The time and the id of each stored row.
    by_time: BTreeSet<(i64, u32)>,
    last_check: TimestampMs,
    key_group_count: u16,
}

impl TimeFilter {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` or `Compute` if the rows have no row format.
    pub(crate) fn new(
        spec: &TimeFilterSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let rows = GroupTable::of_rows(node.inputs[0].fields())?;
        Ok(Self {
            spec: spec.clone(),
            schema: Arc::clone(&node.output),
            table: KeyedTable::new("rows", VERSION, rows, None),
            copies: Pages::default(),
            by_time: BTreeSet::new(),
            last_check: 0,
            key_group_count: context.key_group_count,
        })
    }

    /// Returns the latest time that the bound has passed.
    fn passed(&self, now: TimestampMs) -> Result<i64> {
        let row = record_batch(Arc::new(Schema::empty()), vec![], 1);
        let row = row.map_err(failed)?;
        let bound = with_current_time(now, || integers(&self.spec.bound, &row))?;
        let null = || Error::Invalid("a predicate on the current time compares with NULL".into());
        let bound = bound.iter().next().flatten().ok_or_else(null)?;
        Ok(bound.saturating_sub((!self.spec.is_inclusive).into()))
    }

    fn find(&mut self, count: usize, rows: &[ArrayRef]) -> Result<Vec<u32>> {
        let ids = self.table.ids_of(count, rows)?;
        self.table.mark(&ids);
        self.copies.grow(self.table.id_bound(), || 0);
        Ok(ids)
    }

    /// Changes the number of copies of a row.
    fn add(&mut self, id: u32, time: i64, copies: i64) {
        self.copies[id as usize] += copies;
        if self.copies[id as usize] == 0 {
            self.by_time.remove(&(time, id));
        } else {
            self.by_time.insert((time, id));
        }
    }

    /// Emits the changes of rows that the bound has passed, and forgets the rows.
    fn release(&mut self, ids: &[u32], out: &mut Output) -> Result<()> {
        let copies = |id: &u32| std::iter::repeat_n(*id, self.copies[*id as usize] as usize);
        let repeated: Vec<u32> = ids.iter().flat_map(copies).collect();
        for ids in repeated.chunks(TARGET_BATCH_ROWS) {
            let rows = RecordBatch::try_new(Arc::clone(&self.schema), self.table.keys(ids)?);
            let rows = rows.map_err(failed)?;
            out.push(if self.spec.expires {
                Batch::changes(rows, Int8Array::from(vec![-1; ids.len()]))?
            } else {
                Batch::insert(rows)
            })?;
        }
        for id in ids {
            self.copies[*id as usize] = 0;
            self.table.free(*id);
        }
        Ok(())
    }

    fn write(&self, ids: &[u32], writer: &mut StateWriter) -> Result<()> {
        let mut columns = self.table.keys(ids)?;
        let copies = ids.iter().map(|id| self.copies[*id as usize]);
        columns.push(Arc::new(Int64Array::from_iter_values(copies)));
        let rows = unnamed_batch(columns, ids.len())?;
        let hashes = hash_keys(&rows, &self.spec.keys)?.into_iter();
        let groups = hashes.map(|hash| key_group(hash, self.key_group_count));
        self.table.save(ids, rows, groups.collect(), writer)
    }
}

/// Evaluates a timestamp, a date or an integer as a number of its own units.
fn integers(expr: &PhysicalExprRef, rows: &RecordBatch) -> Result<Int64Array> {
    let values = expr.evaluate(rows).and_then(|values| values.into_array(rows.num_rows()));
    let values = values.map_err(|error| Error::expression(expr, rows.schema_ref(), error))?;
    Ok(cast(&values, &DataType::Int64).map_err(failed)?.as_primitive::<Int64Type>().clone())
}

fn failed(error: ArrowError) -> Error {
    Error::compute("compare rows with the current time", error)
}

impl Operator for TimeFilter {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let times_of = |batch: &Batch| integers(&self.spec.value, batch.rows());
        let Some((batch, times)) = out.failures.evaluate(batch, times_of)? else { return Ok(()) };
        let passed = self.passed(now)?;
        let mut ids = self.find(batch.num_rows(), batch.rows().columns())?;
        let mut is_emitted = vec![false; ids.len()];
        for (row, (id, time)) in ids.iter().zip(&times).enumerate() {
            let Some(time) = time else { continue };
            let weight = batch.weights().map_or(1, |weights| weights.value(row));
            let is_stored = if weight > 0 { time > passed } else { self.copies[*id as usize] > 0 };
            if is_stored {
                self.add(*id, time, weight.into());
            }
            is_emitted[row] = is_stored == self.spec.expires;
        }
        ids.retain(|id| self.copies[*id as usize] == 0);
        ids.sort_unstable();
        ids.dedup();
        for id in ids {
            self.table.free(id);
        }
        out.push(batch.filter(&BooleanArray::from(is_emitted))?)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        (!self.by_time.is_empty()).then_some(self.last_check + CHECK_INTERVAL_MS)
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        self.last_check = now;
        let later = self.by_time.split_off(&(self.passed(now)?.saturating_add(1), 0));
        let due = std::mem::replace(&mut self.by_time, later);
        self.release(&due.into_iter().map(|(_, id)| id).collect::<Vec<_>>(), out)?;
        Ok(None)
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        let changed = self.table.take_changes(writer)?;
        changed.chunks(TARGET_BATCH_ROWS).try_for_each(|ids| self.write(ids, writer))
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        let width = self.schema.fields().len();
        for (_, saved) in self.table.saved(state)? {
            let (copies, columns) = (int64_column(&saved, width)?, &saved.columns()[..width]);
            let ids = self.find(saved.num_rows(), columns)?;
            let rows = RecordBatch::try_new(Arc::clone(&self.schema), self.table.keys(&ids)?);
            let times = integers(&self.spec.value, &rows.map_err(failed)?)?;
            for (row, id) in ids.into_iter().enumerate() {
                self.add(id, times.value(row), copies.value(row));
            }
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.copies.memory_bytes() + self.by_time.len() * ENTRY_BYTES
    }
}
