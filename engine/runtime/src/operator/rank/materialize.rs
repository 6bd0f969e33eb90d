//! `Materialize`: pins a row's non-deterministic values, such as the current time, a random number
//! or its position in arrival order.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, Int64Array, RecordBatch};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use datafusion::physical_expr_common::utils::scatter;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{ChangelogMode, MaterializeSpec, OperatorNode};
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::memory::generated;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{Counts, SpillLayout, StateReader, StateWriter};

const VERSION: u16 = 1;
const ARRIVALS: &str = "arrivals";
/// The overhead of storing the values of a row, in bytes.
const VALUE_BYTES: usize = 48;

/// Appends values to each inserted row, and the same values to its retraction. Among equal rows,
/// the latest is retracted first. A retraction that arrives before its insertion waits for it, and
/// neither is emitted.
///
/// State: the list `arrivals` with the next sequence number and, for input with retractions, the
/// keyed delta `rows` with one row per copy: the output columns, then the weight. Both have version
/// 1.
pub(crate) struct Materialize {
    spec: MaterializeSpec,
    output: SchemaRef,
    /// The number of input columns that identify a row.
    width: usize,
    /// Its keys are whole rows.
    table: KeyedTable,
    copies: Pages<Copies>,
    values_bytes: usize,
    converter: RowConverter,
    arrivals: i64,
    counts: Counts,
    key_group_count: u16,
}

/// The values of each copy of a row. The copies are all insertions or all pending retractions.
#[derive(Default)]
struct Copies {
    weight: i8,
    values: Vec<Box<[u8]>>,
}

impl Materialize {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` or `Compute` if the rows or values have no row format.
    pub(crate) fn new(
        spec: &MaterializeSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let row = node.inputs[0].fields();
        let added = node.output.fields()[row.len()..]
            .iter()
            .map(|it| SortField::new(it.data_type().clone()));
        let width = row.len() - spec.computed_columns();
        Ok(Self {
            width,
            spec: spec.clone(),
            output: Arc::clone(&node.output),
            table: KeyedTable::new(
                "rows",
                VERSION,
                GroupTable::of_rows(&row[..width])?,
                context.state_ttl,
            ),
            copies: Pages::default(),
            values_bytes: 0,
            converter: RowConverter::new(added.collect()).map_err(failed)?,
            arrivals: 0,
            counts: Counts::default(),
            key_group_count: context.key_group_count,
        })
    }

    fn evaluate(&self, rows: &RecordBatch) -> Result<Vec<ArrayRef>> {
        let values = self.spec.values.iter().map(|expr| {
            let value =
                generated::evaluate(expr, rows).and_then(|value| value.into_array(rows.num_rows()));
            value.map_err(|error| Error::expression(expr, rows.schema_ref(), error))
        });
        let numbers = self.arrivals..self.arrivals + rows.num_rows() as i64;
        values.chain([Ok(Arc::new(Int64Array::from_iter_values(numbers)) as _)]).collect()
    }

    /// Returns whether a row that is not stored has been skipped. A non-deterministic call need not fail again,
    /// so that is how the retraction of its row is recognized.
    fn follows_errors(&self, out: &Output) -> bool {
        out.failures.skips() && !self.spec.values.is_empty()
    }

    /// Like [`evaluate`](Self::evaluate), but retractions get NULLs and cannot fail.
    fn evaluate_insertions(&self, batch: &Batch) -> Result<Vec<ArrayRef>> {
        let Some(weights) = batch.weights() else { return self.evaluate(batch.rows()) };
        let is_insertion = BooleanArray::from_unary(weights, |weight| weight > 0);
        let values = self.evaluate(batch.filter(&is_insertion)?.rows())?;
        values
            .iter()
            .map(|column| scatter(&is_insertion, column))
            .collect::<Result<_, _>>()
            .map_err(|error| Error::compute("store non-deterministic values", error))
    }

    fn find(&mut self, count: usize, rows: &[ArrayRef]) -> Result<Vec<u32>> {
        let ids = self.table.ids_of(count, rows)?;
        self.table.mark(&ids);
        self.copies.grow(self.table.id_bound(), Copies::default);
        Ok(ids)
    }

    /// Records a change. Returns the values of the copy that it cancels, if any.
    fn add(&mut self, id: u32, weight: i8, values: &[u8]) -> Option<Box<[u8]>> {
        let copies = &mut self.copies[id as usize];
        if let Some(undone) = copies.values.pop_if(|_| copies.weight != weight) {
            self.values_bytes -= VALUE_BYTES + undone.len();
            return Some(undone);
        }
        self.values_bytes += VALUE_BYTES + values.len();
        copies.weight = weight;
        // Most rows have one copy.
        copies.values.reserve_exact(usize::from(copies.values.is_empty()));
        copies.values.push(values.into());
        None
    }

    /// Returns the changes to emit and their values: `fresh` for insertions, stored ones for
    /// retractions.
    fn keep(
        &mut self,
        batch: &Batch,
        fresh: &[ArrayRef],
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<(Batch, Vec<ArrayRef>)> {
        let ids = self.find(batch.num_rows(), &batch.rows().columns()[..self.width])?;
        self.table.renew(&ids, now);
        let fresh = self.converter.convert_columns(fresh).map_err(failed)?;
        let (parser, mut values) =
            (self.converter.parser(), self.converter.empty_rows(ids.len(), 0));
        let mut is_emitted = vec![true; ids.len()];
        for (row, id) in ids.iter().enumerate() {
            let weight = batch.weights().map_or(1, |weights| weights.value(row));
            let is_unknown = weight < 0 && self.copies[*id as usize].values.is_empty();
            if is_unknown && self.follows_errors(out) {
                let own: Vec<_> = (0..self.width).collect();
                out.failures
                    .retract_skipped(batch.rows().slice(row, 1).project(&own).map_err(failed)?);
                is_emitted[row] = false;
                continue;
            }
            if is_unknown && self.table.drops_unknown() {
                self.table.count_dropped(&mut self.counts, 1);
                is_emitted[row] = false;
                continue;
            }
            match (weight, self.add(*id, weight, fresh.row(row).data())) {
                (1, None) => values.push(fresh.row(row)),
                (-1, Some(kept)) => values.push(parser.parse(&kept)),
                _ => is_emitted[row] = false,
            }
        }
        for id in ids.into_iter().filter(|id| self.copies[*id as usize].values.is_empty()) {
            self.table.free(id);
        }
        Ok((
            batch.filter(&BooleanArray::from(is_emitted))?,
            self.converter.convert_rows(&values).map_err(failed)?,
        ))
    }

    /// Writes one row for each copy: the row, its values, its weight.
    fn write(&self, rows: &[u32], writer: &mut StateWriter) -> Result<()> {
        let copies = |id: &u32| &self.copies[*id as usize];
        let ids: Vec<u32> =
            rows.iter().flat_map(|id| std::iter::repeat_n(*id, copies(id).values.len())).collect();
        let parser = self.converter.parser();
        let values = rows.iter().flat_map(|id| &copies(id).values).map(|it| parser.parse(it));
        let mut columns = self.table.keys(&ids)?;
        let values = self.converter.convert_rows(values).map_err(failed)?;
        columns.extend_from_slice(&values[..self.spec.computed_columns()]);
        columns.extend(values);
        columns.push(Arc::new(Int64Array::from_iter_values(
            ids.iter().map(|id| copies(id).weight.into()),
        )));
        let rows = unnamed_batch(columns, ids.len())?;
        let groups = hash_keys(&rows, &self.spec.keys)?
            .into_iter()
            .map(|hash| key_group(hash, self.key_group_count));
        self.table.save(&ids, rows, groups.collect(), writer)
    }
}

fn failed(error: ArrowError) -> Error {
    Error::compute("store non-deterministic values", error)
}

impl Operator for Materialize {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let follows_errors = self.follows_errors(out);
        let evaluated = out.failures.evaluate(batch, |batch| {
            if follows_errors {
                self.evaluate_insertions(batch)
            } else {
                self.evaluate(batch.rows())
            }
        })?;
        let Some((batch, fresh)) = evaluated else { return Ok(()) };
        self.arrivals += batch.num_rows() as i64;
        let (batch, values) = match self.spec.input {
            ChangelogMode::AppendOnly => (batch, fresh),
            ChangelogMode::Retract => self.keep(&batch, &fresh, now, out)?,
        };
        let rows = RecordBatch::try_new(
            Arc::clone(&self.output),
            [batch.rows().columns(), &values].concat(),
        );
        out.push(batch.with_rows(rows.map_err(failed)?)?)
    }

    fn processing_time(
        &mut self,
        now: TimestampMs,
        _out: &mut Output,
    ) -> Result<Option<Watermark>> {
        for id in self.table.expired(now) {
            let values = std::mem::take(&mut self.copies[id as usize]).values;
            self.values_bytes -= values.iter().map(|it| VALUE_BYTES + it.len()).sum::<usize>();
            self.table.free(id);
        }
        Ok(None)
    }

    fn expect_unmatched(&mut self) {
        self.table.expect_unmatched();
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.table.next_sweep()
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.copies.grow(self.table.id_bound(), Copies::default);
        let changed = self.table.take_changes(writer)?;
        changed.chunks(TARGET_BATCH_ROWS).try_for_each(|rows| self.write(rows, writer))?;
        writer.list(
            ARRIVALS,
            VERSION,
            unnamed_batch(vec![Arc::new(Int64Array::from(vec![self.arrivals]))], 1)?,
        )
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        for rows in state.list(ARRIVALS, VERSION)? {
            self.arrivals = self.arrivals.max(int64_column(&rows, 0)?.value(0));
        }
        let columns = self.output.fields().len();
        for (times, rows) in self.table.saved(state)? {
            let weights = int64_column(&rows, columns)?;
            let (own, values) =
                rows.columns()[..columns].split_at(columns - self.spec.values.len() - 1);
            let ids = self.find(rows.num_rows(), &own[..self.width])?;
            self.table.restore_times(&ids, times.as_ref());
            for (row, values) in
                self.converter.convert_columns(values).map_err(failed)?.iter().enumerate()
            {
                self.add(ids[row], weights.value(row) as i8, values.data());
            }
        }
        Ok(())
    }

    /// Sequence numbers are compared only within a key, so other keys may get the same ones.
    fn spill_layout(&self) -> Option<SpillLayout> {
        let rows = self.table.layout(self.spec.keys.iter().copied());
        let layout = SpillLayout::new(std::slice::from_ref(&self.spec.keys), vec![rows])?;
        let has_rows = self.spec.input == ChangelogMode::Retract;
        has_rows.then_some(SpillLayout { outlives_input: true, ..layout })
    }

    fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.copies.memory_bytes() + self.values_bytes
    }

    fn counts(&self) -> Counts {
        self.counts
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_core::graph::OperatorSpec;

    use super::*;
    use crate::operator::testing::Harness;

    #[test]
    fn a_row_goes_with_the_values_that_it_came_with_also_after_a_restore() {
        let spec =
            MaterializeSpec { keys: vec![0], values: Vec::new(), input: ChangelogMode::Retract };
        let mut test = Harness::new(OperatorSpec::Materialize(spec), &["k:text"], "k:text n:int");
        test.rows("+ a\n+ b\n+ a\n- early");
        test.snapshot();
        test.rows("- b");
        test.expect("+ a 0\n+ b 1\n+ a 2\n- b 1");
        let state = test.snapshot();
        let mut test = test.restored(&state, 0, 1);
        test.rows("+ early\n- a\n+ b\n- a\n- b");
        assert_eq!(test.lines(), ["- a 2", "+ b 7", "- a 0", "- b 7"]);
        assert!(test.snapshot().iter().all(|table| table.name == ARRIVALS));
    }

    #[test]
    fn spilled_rows_keep_their_values_and_their_order_within_a_key() {
        let spec =
            MaterializeSpec { keys: vec![0], values: Vec::new(), input: ChangelogMode::Retract };
        let spec = OperatorSpec::Materialize(spec);
        let mut test = Harness::new(spec, &["k:text v:int"], "k:text v:int n:int").spilling();
        for rows in ["+ a 1\n+ b 1", "+ a 2\n+ b 2", "+ a 1\n+ b 1"] {
            test.rows(rows);
            test.snapshot();
        }
        assert!(test.operator().spilled_bytes() > 0);
        let of_a = |lines: Vec<String>| -> Vec<i64> {
            let lines = lines.iter().filter(|line| line.contains('a'));
            lines.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
        };
        let inserted = of_a(test.lines());
        assert!(inserted.len() == 3 && inserted.is_sorted_by(|a, b| a < b), "{inserted:?}");
        test.rows("- a 1");
        let state = test.snapshot();
        assert_eq!(of_a(test.lines()), [inserted[2]]);
        let mut test = test.restored(&state, 0, 1);
        test.rows("- a 2\n- a 1\n+ a 3");
        let last = of_a(test.lines());
        assert!(last[..2] == [inserted[1], inserted[0]] && last[2] > inserted[2], "{last:?}");
    }
}
