//! `OverAggregate`: `OVER` functions with any frame, order and changelog mode.

pub(crate) mod affected_rows;
mod cumulative;

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Int8Array, RecordBatch};
use arrow::compute::{SortOptions, interleave};
use arrow::datatypes::SchemaRef;
use arrow::row::{RowConverter, Rows, SortField};
use datafusion::error::DataFusionError;
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::expressions::{Column, lit};
use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_plan::windows::create_window_expr;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::size::array_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::{ChangelogMode, Emit, OperatorNode, OverAggregateSpec, OverCall};
use rainstorm_core::memory::generated::{self, Tally, charge_literals};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::wording::aggregate_sql;
use rainstorm_core::{Error, Result};
use rainstorm_functions::FramedCall;

use self::affected_rows::{Change, Reach, affected_rows};
use self::cumulative::Cumulative;
use crate::operator::failures::{OnFailure, can_fail};
use crate::operator::{Operator, OperatorContext, Output};
use crate::state::memory::pages::{ArenaRef, Pages};
use crate::state::table::ordered_groups::{Order, OrderedGroups};
use crate::state::{Counts, SpillLayout, StateReader, StateWriter};

/// Stores the rows of each key in order, and appends the results of DataFusion's window functions.
///
/// A row can change the results of other rows of its key. A flush computes the [`affected_rows()`]
/// before and after the changes, and emits those whose results differ. Ranks and running totals of
/// large groups are computed [by segments](cumulative) instead. With [`Emit::Final`],
/// results are computed once, at the end of input.
///
/// State: the input rows, in [`OrderedGroups`]. Results are not stored.
pub(crate) struct OverAggregate {
    spec: OverAggregateSpec,
    calls: Vec<Arc<dyn WindowExpr>>,
    output: SchemaRef,
    groups: OrderedGroups,
    /// Makes results comparable.
    converter: RowConverter,
    reach: Option<Reach>,
    cumulative: Option<Cumulative>,
    /// The groups that have changed since the last flush, with their changes unless the mode is
    /// [`Emit::Final`].
    dirty: Vec<(u32, Vec<Change>)>,
    /// The index of each group in `dirty`.
    dirty_index: Pages<Option<u32>>,
    change_count: usize,
    /// The number of dirty groups that the current flush has processed.
    flushed: usize,
    is_over: bool,
}

/// The rows of a group in their order, with the results of the calls.
struct Computed {
    places: Vec<ArenaRef>,
    results: Vec<ArrayRef>,
    comparable: Rows,
}

/// Rows to emit.
#[derive(Default)]
struct Changes {
    ids: Vec<u32>,
    places: Vec<ArenaRef>,
    weights: Vec<i8>,
    /// The piece and row of each row's results.
    sources: Vec<(usize, usize)>,
    pieces: Vec<Vec<ArrayRef>>,
}

impl OverAggregate {
    /// Creates the operator.
    ///
    /// # Errors
    /// `Invalid` if rows cannot be ordered, `Compute` if a function rejects its arguments.
    pub(crate) fn new(
        spec: &OverAggregateSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let input = &node.inputs[0];
        let emits = spec.emit != Emit::Final;
        let cumulative =
            Cumulative::new(spec, input).filter(|_| emits && context.state_ttl.is_none());
        let order = Order { keys: &spec.keys, by: &spec.order_by, has_peers: cumulative.is_some() };
        let sorts = spec.order_by.iter().map(|key| PhysicalSortExpr {
            expr: Arc::new(Column::new(input.field(key.column).name(), key.column)),
            options: SortOptions { descending: key.descending, nulls_first: key.nulls_first },
        });
        let sorts = sorts.collect::<Vec<_>>();
        let fields = spec.calls.iter().map(|call| SortField::new(call.output.data_type().clone()));
        Ok(Self {
            calls: spec
                .calls
                .iter()
                .map(|it| prepared(it, &sorts, input))
                .collect::<Result<_>>()?,
            groups: OrderedGroups::new(
                &order,
                input,
                context.key_group_count,
                context.state_ttl.filter(|_| emits),
            )?,
            converter: RowConverter::new(fields.collect()).map_err(|error| {
                Error::Invalid(format!("cannot compare the results of an OVER function: {error}"))
            })?,
            spec: spec.clone(),
            output: node.output.clone(),
            reach: spec
                .calls
                .iter()
                .try_fold(Reach::default(), |most, call| Some(most.with(Reach::of(call)?))),
            cumulative,
            dirty: Vec::new(),
            dirty_index: Pages::default(),
            change_count: 0,
            flushed: 0,
            is_over: false,
        })
    }

    /// Evaluates the arguments that can fail. A flush could not tell which row has failed.
    fn screen(&self, rows: &RecordBatch) -> Result<()> {
        let args = self.spec.calls.iter().flat_map(|call| call.args.iter().chain(&call.filter));
        args.filter(|arg| can_fail(arg)).try_for_each(|arg| {
            let value = generated::evaluate(arg, rows);
            value.map(drop).map_err(|error| Error::expression(arg, rows.schema_ref(), error))
        })
    }

    /// Computes the results that some rows would have alone.
    fn compute(&self, id: u32, places: Vec<ArenaRef>) -> Result<Computed> {
        self.compute_with(id, places, |call, rows| self.evaluate(call, rows))
    }

    /// Evaluates the call with this index.
    fn evaluate(&self, index: usize, rows: &RecordBatch) -> Result<ArrayRef> {
        let call = &self.spec.calls[index];
        let mut args = call.args.iter().chain(&call.filter);
        let charged = args.try_for_each(|arg| charge_literals(arg, rows.num_rows()));
        let result = charged.and_then(|()| self.calls[index].evaluate(rows));
        cast_to_field(result.map_err(|error| failed_call(call, error))?, &call.output)
    }

    /// `evaluate` returns the results of the call with an index.
    fn compute_with(
        &self,
        id: u32,
        places: Vec<ArenaRef>,
        mut evaluate: impl FnMut(usize, &RecordBatch) -> Result<ArrayRef>,
    ) -> Result<Computed> {
        if places.is_empty() {
            let comparable = self.converter.empty_rows(0, 0);
            return Ok(Computed { places, results: Vec::new(), comparable });
        }
        let rows = self.groups.decode(&vec![id; places.len()], &places)?;
        let results = (0..self.calls.len()).map(|call| evaluate(call, &rows));
        let results = results.collect::<Result<Vec<_>>>()?;
        // Rows that share one string each get a copy of it.
        Tally::default().add(results.iter().map(|column| array_bytes(column)).sum())?;
        let comparable = self
            .converter
            .convert_columns(&results)
            .map_err(|error| Error::compute("compare results", error))?;
        Ok(Computed { places, results, comparable })
    }

    /// Marks a group as dirty and returns its changes.
    fn touch(&mut self, id: u32) -> &mut Vec<Change> {
        self.dirty_index.grow(self.groups.bound(), || None);
        let index = self.dirty_index[id as usize].get_or_insert_with(|| {
            self.dirty.push((id, Vec::new()));
            self.dirty.len() as u32 - 1
        });
        &mut self.dirty[*index as usize].1
    }

    /// Returns the rows of a dirty group to compute, before and after its changes.
    fn rows_to_compute(&self, id: u32, mut changes: Vec<Change>) -> Result<[Vec<ArenaRef>; 2]> {
        if self.spec.emit != Emit::Final {
            let sort_column = self.spec.order_by.first().map_or(0, |key| key.column);
            return affected_rows(&self.groups, id, &mut changes, self.reach, sort_column);
        }
        let mut places = Vec::new();
        self.groups.group(id).visit(|row| {
            let copies = usize::try_from(row.copies).unwrap_or(0);
            places.extend(std::iter::repeat_n(row.place, copies));
            true
        });
        Ok([Vec::new(), places])
    }

    /// Appends the changes of a dirty group's results to `output`.
    fn compare_group(&mut self, id: u32, changes: Vec<Change>, output: &mut Changes) -> Result<()> {
        let rows = self.groups.group(id).len();
        if let Some(mut cumulative) = self.cumulative.take_if(|groups| groups.takes(id, rows)) {
            let outcome = self.compare_segments(&mut cumulative, id, changes, output);
            self.cumulative = Some(cumulative);
            return outcome;
        }
        let [before, after] = self.rows_to_compute(id, changes)?.map(|rows| self.compute(id, rows));
        self.compare(id, before?, after?, output);
        Ok(())
    }

    /// Appends the differences between `before` and `after` to `changes`.
    fn compare(&self, id: u32, before: Computed, after: Computed, changes: &mut Changes) {
        let piece = changes.pieces.len();
        let mut give = |computed: &Computed, weight: i8, row: usize| {
            changes.ids.push(id);
            changes.places.push(computed.places[row]);
            changes.weights.push(weight);
            changes.sources.push((piece + usize::from(weight > 0), row));
        };
        let (mut old, mut new) = (0, 0);
        while old < before.places.len() || new < after.places.len() {
            let order = match (before.places.get(old), after.places.get(new)) {
                (Some(one), Some(other)) => self.groups.row(*one).cmp(self.groups.row(*other)),
                (Some(_), None) => Ordering::Less,
                _ => Ordering::Greater,
            };
            let is_same = order.is_eq() && before.comparable.row(old) == after.comparable.row(new);
            if order.is_le() {
                if !is_same {
                    give(&before, -1, old);
                }
                old += 1;
            }
            if order.is_ge() {
                if !is_same {
                    give(&after, 1, new);
                }
                new += 1;
            }
        }
        changes.pieces.extend([before.results, after.results]);
    }

    fn emit(&self, changes: &mut Changes, out: &mut Output) -> Result<()> {
        let Changes { ids, places, weights, sources, pieces } = std::mem::take(changes);
        if ids.is_empty() {
            return Ok(());
        }
        let failed = |error| Error::compute("gather results", error);
        let mut columns = self.groups.decode(&ids, &places)?.columns().to_vec();
        // Groups without rows have no results.
        let mut moved = Vec::with_capacity(pieces.len());
        let mut filled: Vec<&Vec<ArrayRef>> = Vec::with_capacity(pieces.len());
        for piece in &pieces {
            moved.push(filled.len());
            filled.extend((!piece.is_empty()).then_some(piece));
        }
        let sources: Vec<_> = sources.into_iter().map(|(at, row)| (moved[at], row)).collect();
        for call in 0..self.calls.len() {
            let arrays: Vec<&dyn Array> = filled.iter().map(|piece| piece[call].as_ref()).collect();
            columns.push(interleave(&arrays, &sources).map_err(failed)?);
        }
        let rows = RecordBatch::try_new(self.output.clone(), columns).map_err(failed)?;
        let batch = match self.spec.emit {
            Emit::Final => Batch::insert(rows),
            Emit::Changes | Emit::First | Emit::Always => {
                Batch::changes(rows, Int8Array::from(weights))?
            }
        };
        for first in (0..batch.num_rows()).step_by(TARGET_BATCH_ROWS) {
            out.push(batch.slice(first, TARGET_BATCH_ROWS.min(batch.num_rows() - first)))?;
        }
        Ok(())
    }
}

fn failed_call(call: &OverCall, error: DataFusionError) -> Error {
    Error::compute(format!("compute {}", aggregate_sql(call.function.name(), &call.args)), error)
}

fn prepared(
    call: &OverCall,
    sorts: &[PhysicalSortExpr],
    input: &SchemaRef,
) -> Result<Arc<dyn WindowExpr>> {
    let reframed = FramedCall {
        function: call.function.clone(),
        distinct: call.distinct,
        frame: call.frame.clone(),
        order: sorts.iter().map(|sort| sort.options).collect(),
        output: Arc::clone(&call.output),
    };
    let mut call = call.clone();
    if let Some(function) = reframed.stand_in() {
        call.function = function;
        call.args.push(call.filter.take().unwrap_or_else(|| lit(true)));
        call.args.extend(sorts.iter().map(|sort| Arc::clone(&sort.expr)));
    }
    create_window_expr(
        &call.function,
        call.output.name().clone(),
        &call.args,
        &[],
        sorts,
        Arc::new(call.frame),
        Arc::clone(input),
        call.ignore_nulls,
        call.distinct,
        call.filter,
    )
    .map_err(|error| Error::compute(format!("prepare {}", call.output.name()), error))
}

impl Operator for OverAggregate {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        let is_screened = out.failures.policy != OnFailure::Fail;
        let screen = |batch: &Batch| if is_screened { self.screen(batch.rows()) } else { Ok(()) };
        let Some((batch, ())) = out.failures.evaluate(batch, screen)? else { return Ok(()) };
        let (rows, weights) = batch.into_parts();
        let weights = weights.filter(|weights| weights.values().contains(&-1));
        if weights.is_some() && self.spec.input == ChangelogMode::AppendOnly {
            return Err(Error::Internal(
                "OverAggregate received a retraction on append-only input".to_owned(),
            ));
        }
        let ids = self.groups.find(&rows, now)?;
        let emits_changes = self.spec.emit != Emit::Final;
        for (row, id) in ids.into_iter().enumerate() {
            let copies = weights.as_ref().map_or(1, |weights| weights.value(row)).into();
            let added = self.groups.add(id, row, copies).filter(|_| emits_changes);
            self.change_count += usize::from(added.is_some());
            self.touch(id).extend(added.map(|added| Change { place: added.place, copies }));
        }
        Ok(())
    }

    /// A change can affect a row of any age, so only the final watermark is forwarded.
    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        if watermark < Watermark::MAX {
            return Ok(Watermark::MIN);
        }
        self.is_over = true;
        self.flush(out)?;
        Ok(watermark)
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        if self.groups.next_sweep().is_some_and(|sweep| sweep <= now) {
            self.flush(out)?;
            // If the flush has paused, the timer stays due.
            if self.dirty.is_empty() {
                self.groups.sweep(now);
            }
        }
        Ok(None)
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        self.groups.next_sweep()
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        let emits = self.is_over || self.spec.emit != Emit::Final;
        if emits && !self.dirty.is_empty() { self.resume(out) } else { Ok(()) }
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        let mut changes = Changes::default();
        while changes.ids.len() < TARGET_BATCH_ROWS
            && let Some((id, changed)) = self.dirty.get_mut(self.flushed)
        {
            let (id, changed) = (*id, std::mem::take(changed));
            self.flushed += 1;
            self.change_count -= changed.len();
            self.dirty_index[id as usize] = None;
            self.compare_group(id, changed, &mut changes)?;
        }
        self.emit(&mut changes, out)?;
        if self.flushed < self.dirty.len() {
            out.pause();
        } else {
            // This moves rows, so it is deferred until no pending change refers to a row.
            self.groups.tidy(std::mem::take(&mut self.dirty).into_iter().map(|(id, _)| id));
            self.flushed = 0;
        }
        Ok(())
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        if self.is_over { self.groups.write_nothing(writer) } else { self.groups.write(writer) }
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        let restored = self.groups.restore(state)?;
        if self.spec.emit == Emit::Final {
            for id in restored {
                self.touch(id);
            }
        }
        Ok(())
    }

    fn spill_layout(&self) -> Option<SpillLayout> {
        let is_final = self.spec.emit == Emit::Final;
        self.groups.spill_layout(|rows| if is_final { rows.due_at(TimestampMs::MAX) } else { rows })
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes()
            + self.cumulative.as_ref().map_or(0, Cumulative::memory_bytes)
            + self.dirty_index.memory_bytes()
            + self.dirty.capacity() * size_of::<(u32, Vec<Change>)>()
            // Lists are at least half full.
            + 2 * self.change_count * size_of::<Change>()
    }

    fn expect_unmatched(&mut self) {
        self.groups.expect_unmatched();
    }

    fn counts(&self) -> Counts {
        self.groups.counts
    }
}

#[cfg(test)]
mod tests;
