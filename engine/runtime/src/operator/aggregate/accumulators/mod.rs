//! Accumulators for long-lived groups: one per aggregate, indexed by group id.
//!
//! Unlike DataFusion's accumulators, these can be read without being consumed, support retraction,
//! and free individual groups.

mod count;
mod distinct;
mod fallback;
mod first_last;
mod journal;
mod membership;
mod min_max;
mod moments;
mod recomputed;
mod retractable_min_max;
pub(crate) mod sliding_frame;
mod sum;
#[cfg(test)]
mod tests;
mod value_counts;
mod values;
mod window_distinct;

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray, Int64Array, ListArray, UInt32Array};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::compute::take_arrays;
use arrow::datatypes::{
    DataType, Decimal128Type, Field, Fields, Float64Type, Int32Type, Int64Type, SchemaRef,
};
use count::Count;
use distinct::Distinct;
use fallback::Fallback;
use first_last::FirstLast;
use min_max::MinMax;
use moments::Moments;
use rainstorm_core::graph::{AggregateCall, ChangelogMode, RunningFrame};
use rainstorm_core::{Error, Result};
use rainstorm_functions::aggregate_name;
use rainstorm_functions::exact::Statistic;
use recomputed::Recomputed;
use retractable_min_max::RetractableMinMax;
use sliding_frame::SlidingFrame;
use values::{Natives, RowValues, Values};

use super::call::{Aggregate, Arguments};
use crate::state::memory::pages::Pages;
pub(crate) use journal::{ValueChanges, ValueLists};
pub(crate) use membership::Membership;
pub(crate) use window_distinct::WindowDistinct;

/// The state of one aggregate for all groups. Ids must be below the size given to
/// [`grow`](Self::grow).
pub(crate) trait GroupAccumulator: Send {
    /// Makes room for ids below `groups`.
    fn grow(&mut self, groups: usize);

    /// Accumulates rows. Row `n` belongs to group `ids[n]` and has the weight `weights[n]`: 1 to
    /// insert, -1 to retract or 0 to skip. Without weights, all rows are insertions.
    fn update(&mut self, ids: &[u32], args: &[ArrayRef], weights: Option<&[i8]>) -> Result<()>;

    /// Returns the current results of groups, without consuming them.
    fn read(&mut self, ids: &[u32]) -> Result<ArrayRef>;

    /// Returns whether a group's state is empty, so that it can be freed.
    fn is_zero(&self, id: u32) -> bool;

    /// Resets groups to the empty state.
    fn free(&mut self, ids: &[u32]);

    /// Returns the number of columns that [`state`](Self::state) returns.
    fn state_columns(&self) -> usize;

    /// Returns the state of groups for a checkpoint, one row per id.
    fn state(&mut self, ids: &[u32]) -> Result<Vec<ArrayRef>>;

    /// Restores groups from the columns that [`state`](Self::state) returned.
    fn restore(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()>;

    /// Returns an estimate of the memory in use, in bytes.
    fn memory_bytes(&self) -> usize;

    /// Returns whether reading or saving a changed group takes time for each of its rows.
    fn handles_all_rows(&self) -> bool {
        false
    }

    /// Returns the stored values, if those of a large group can be saved as changes.
    fn value_lists(&mut self) -> Option<&mut dyn ValueLists> {
        None
    }

    /// Returns itself if its states can be added up.
    fn mergeable(&mut self) -> Option<&mut dyn Merge> {
        None
    }
}

/// An accumulator that can add the [states](GroupAccumulator::state) of another to its own.
pub(crate) trait Merge {
    /// Adds row `n` of the state to the group `ids[n]`.
    fn merge(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()>;
}

/// Accumulates the rows that pass `FILTER`. They are gathered first, because a branch per row is
/// hard to predict.
///
/// # Errors
/// `Compute` if the aggregate fails.
pub(crate) fn update_filtered(
    column: &mut dyn GroupAccumulator,
    ids: &[u32],
    Arguments { values, filter }: Arguments,
    weights: Option<&[i8]>,
) -> Result<()> {
    fn at<T: Copy>(rows: &[u32], all: &[T]) -> Vec<T> {
        rows.iter().map(|row| all[*row as usize]).collect()
    }
    let Some(filter) = filter else { return column.update(ids, &values, weights) };
    let taken = filter
        .nulls()
        .map_or_else(|| filter.values().clone(), |valid| valid.inner() & filter.values());
    let mut rows = Vec::with_capacity(taken.count_set_bits());
    rows.extend(taken.set_indices_u32());
    let (ids, weights) = (at(&rows, ids), weights.map(|weights| at(&rows, weights)));
    let values = take_arrays(&values, &UInt32Array::from(rows), None)
        .map_err(|error| Error::compute("apply the FILTER of an aggregate", error))?;
    column.update(&ids, &values, weights.as_deref())
}

/// Chooses the accumulator for an aggregate call.
///
/// # Errors
/// `Invalid` if the input has retractions and the arguments cannot be compared.
pub(crate) fn column(
    call: &AggregateCall,
    aggregate: &Arc<Aggregate>,
    input: &SchemaRef,
    mode: ChangelogMode,
) -> Result<Box<dyn GroupAccumulator>> {
    let kinds = call
        .args
        .iter()
        .map(|arg| arg.data_type(input))
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| Error::compute("find the types of an aggregate's arguments", error))?;
    let append_only = mode == ChangelogMode::AppendOnly;
    let name = aggregate_name(call.function.name());
    let summed = match (name, kinds.as_slice()) {
        ("count", _) => Some(Box::new(Count::default()) as Box<dyn GroupAccumulator>),
        (_, [DataType::Float64]) if !append_only => {
            Statistic::named(name).map(|statistic| Box::new(Moments::new(statistic)) as _)
        }
        ("sum", [kind]) => sum::sum(call, kind),
        ("avg", [kind]) => sum::average(kind, call.output.data_type()),
        _ => None,
    };
    match (name, summed) {
        (_, Some(column)) if call.distinct => make(&kinds, Shape::Distinct(column, mode)),
        (_, Some(column)) => Ok(column),
        ("min" | "max", None) => {
            let better = if name == "min" { Ordering::Less } else { Ordering::Greater };
            let shape =
                if append_only { Shape::MinMax(better) } else { Shape::RetractableMinMax(better) };
            make(&kinds, shape)
        }
        ("bool_and", None) if !append_only => {
            make(&kinds, Shape::RetractableMinMax(Ordering::Less))
        }
        ("bool_or", None) if !append_only => {
            make(&kinds, Shape::RetractableMinMax(Ordering::Greater))
        }
        ("first_value" | "last_value", None) if append_only && call.order_by.is_empty() => {
            make(&kinds, Shape::FirstLast { last: name == "last_value", nulls: !call.ignore_nulls })
        }
        _ if append_only => Ok(Box::new(Fallback::new(Arc::clone(aggregate)))),
        _ => Ok(Box::new(Recomputed::new(call, input)?)),
    }
}

/// Wraps an accumulator in a sliding frame. If the frame has a start, `inner` must support
/// retraction.
///
/// # Errors
/// `Invalid` if arguments of these types cannot be stored.
pub(crate) fn with_frame(
    inner: Box<dyn GroupAccumulator>,
    kinds: &[DataType],
    frame: RunningFrame,
) -> Result<Box<dyn GroupAccumulator>> {
    let several = (kinds.len() > 1).then(|| values::fields(kinds.iter().cloned()));
    make(kinds, Shape::SlidingFrame(several, frame, inner))
}

/// Which argument values an accumulator stores.
enum Shape {
    /// Only the minimum or maximum.
    MinMax(Ordering),
    /// All values with their counts, for a retractable minimum or maximum.
    RetractableMinMax(Ordering),
    /// The first or last.
    FirstLast { last: bool, nulls: bool },
    /// All values with their counts; the inner accumulator sees each value once.
    Distinct(Box<dyn GroupAccumulator>, ChangelogMode),
    /// The values that have yet to enter or leave a frame.
    SlidingFrame(Option<Fields>, RunningFrame, Box<dyn GroupAccumulator>),
}

fn make(kinds: &[DataType], shape: Shape) -> Result<Box<dyn GroupAccumulator>> {
    fn with<V: Values>(values: V, shape: Shape) -> Box<dyn GroupAccumulator> {
        match shape {
            Shape::MinMax(better) => Box::new(MinMax::new(values, better)),
            Shape::RetractableMinMax(better) => Box::new(RetractableMinMax::new(values, better)),
            Shape::FirstLast { last, nulls } => Box::new(FirstLast::new(values, last, nulls)),
            Shape::Distinct(inner, ChangelogMode::AppendOnly) => {
                Box::new(Distinct::<_, value_counts::Once>::new(values, inner))
            }
            Shape::Distinct(inner, _) => Box::new(Distinct::<_, i64>::new(values, inner)),
            Shape::SlidingFrame(fields, frame, column) => {
                Box::new(SlidingFrame::new(values, fields, frame, column))
            }
        }
    }
    // Few types are specialised, because each is compiled for every shape.
    Ok(match kinds {
        [kind @ (DataType::Int32 | DataType::Date32 | DataType::Time32(_))] => {
            with(Natives::<Int32Type>::new(kind), shape)
        }
        [
            kind @ (DataType::Int64
            | DataType::Date64
            | DataType::Time64(_)
            | DataType::Timestamp(..)
            | DataType::Duration(_)),
        ] => with(Natives::<Int64Type>::new(kind), shape),
        [kind @ DataType::Float64] => with(Natives::<Float64Type>::new(kind), shape),
        [kind @ DataType::Decimal128(..)] => with(Natives::<Decimal128Type>::new(kind), shape),
        kinds => with(RowValues::new(kinds)?, shape),
    })
}

/// Calls `visit` with the row, group and weight of each non-null row with a non-zero weight.
fn each_row(
    ids: &[u32],
    nulls: Option<&NullBuffer>,
    weights: Option<&[i8]>,
    mut visit: impl FnMut(usize, usize, i64),
) {
    if nulls.is_none() && weights.is_none() {
        for (row, id) in ids.iter().enumerate() {
            visit(row, *id as usize, 1);
        }
        return;
    }
    for (row, id) in ids.iter().enumerate() {
        let weight = weights.map_or(1, |weights| weights[row]);
        if weight != 0 && nulls.is_none_or(|nulls| nulls.is_valid(row)) {
            visit(row, *id as usize, i64::from(weight));
        }
    }
}

/// Gathers the counts of the given groups into a column.
pub(crate) fn pick(counts: &Pages<i64>, ids: &[u32]) -> Int64Array {
    ids.iter().map(|id| counts[*id as usize]).collect::<Vec<_>>().into()
}

/// Returns the values of an integer state column.
pub(crate) fn integers(state: &ArrayRef) -> Result<&Int64Array> {
    state.as_primitive_opt().ok_or_else(|| mismatch("a count", state))
}

fn mismatch(expected: &str, found: &ArrayRef) -> Error {
    Error::Restore {
        what: "GroupAggregate".to_owned(),
        reason: format!("expected {expected}, found {}", found.data_type()),
    }
}

/// Encodes per-group values and counts as two list columns, with lists of `lengths`.
fn lists(lengths: Vec<usize>, values: ArrayRef, counts: Vec<i64>) -> Vec<ArrayRef> {
    let offsets = OffsetBuffer::from_lengths(lengths);
    let list = |items: ArrayRef| -> ArrayRef {
        let field = Arc::new(Field::new_list_field(items.data_type().clone(), true));
        Arc::new(ListArray::new(field, offsets.clone(), items, None))
    };
    vec![list(values), list(Arc::new(Int64Array::from(counts)))]
}

/// The inverse of [`lists`]: returns the values, their counts and the group of each.
fn unlist(ids: &[u32], state: &[ArrayRef]) -> Result<(ArrayRef, Int64Array, Vec<u32>)> {
    let [values, counts, ..] = state else {
        return Err(Error::Internal("accumulator state has no list columns".to_owned()));
    };
    let list = |state: &ArrayRef| {
        let list = state.as_list_opt::<i32>().ok_or_else(|| mismatch("a list", state))?;
        let offsets = list.value_offsets();
        let (first, last) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
        Ok::<_, Error>((list.clone(), list.values().slice(first, last - first)))
    };
    let (lists, values) = list(values)?;
    let (_, counts) = list(counts)?;
    let counts = integers(&counts)?.clone();
    let lengths = lists.offsets().lengths();
    let groups = ids.iter().zip(lengths).flat_map(|(id, length)| vec![*id; length]).collect();
    Ok((values, counts, groups))
}
