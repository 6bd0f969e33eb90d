//! Aggregates the groups of one slice with DataFusion's group tables and accumulators.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::datatypes::SchemaRef;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;
use rainstorm_core::graph::AggregateCall;
use rainstorm_core::{Error, Result};

use crate::operator::aggregate::accumulators::WindowDistinct;
use crate::operator::aggregate::call::{Aggregate, Arguments};
use crate::state::table::columns::unnamed_batch;

/// The keys and aggregates of a window aggregation.
pub(crate) struct Grouping {
    keys: Vec<usize>,
    key_schema: SchemaRef,
    aggregates: Vec<Arc<Aggregate>>,
    calls: Vec<AggregateCall>,
    input: SchemaRef,
}

impl Grouping {
    /// Prepares aggregates over rows of `input`.
    ///
    /// # Errors
    /// `Compute` if a function rejects its arguments.
    pub(crate) fn new(keys: &[usize], calls: &[AggregateCall], input: &SchemaRef) -> Result<Self> {
        let key_schema = input
            .project(keys)
            .map_err(|error| Error::compute("find the columns to group by", error))?;
        let aggregates = calls
            .iter()
            .map(|call| Aggregate::new(call, input).map(Arc::new))
            .collect::<Result<_>>()?;
        Ok(Self {
            keys: keys.to_vec(),
            key_schema: Arc::new(key_schema),
            aggregates,
            calls: calls.to_vec(),
            input: Arc::clone(input),
        })
    }

    fn accumulators(&self) -> Result<Vec<Accumulator>> {
        let calls = self.calls.iter().zip(&self.aggregates);
        calls.map(|(call, aggregate)| Accumulator::new(call, aggregate, &self.input)).collect()
    }

    /// Returns an empty group table; `None` if there are no keys.
    fn key_table(&self) -> Result<Option<Box<dyn GroupValues>>> {
        if self.keys.is_empty() {
            return Ok(None);
        }
        new_group_values(Arc::clone(&self.key_schema), &GroupOrdering::None)
            .map(Some)
            .map_err(|error| Error::compute("make a group table", error))
    }

    /// Returns the number of key columns.
    pub(crate) fn num_keys(&self) -> usize {
        self.keys.len()
    }

    /// Returns which column of sealed groups holds their number of rows, if one does.
    pub(crate) fn count_column(&self) -> Option<usize> {
        let counts = self.aggregates.iter().position(|aggregate| aggregate.counts_rows())?;
        let before = self.aggregates[..counts].iter().map(|aggregate| aggregate.state_columns());
        Some(self.keys.len() + before.sum::<usize>())
    }

    /// Returns the number of columns of sealed groups: the keys and the aggregates' states.
    pub(crate) fn num_columns(&self) -> usize {
        let states = self.aggregates.iter().map(|aggregate| aggregate.state_columns());
        self.keys.len() + states.sum::<usize>()
    }

    /// Returns the key columns of a batch.
    pub(crate) fn keys(&self, rows: &RecordBatch) -> Vec<ArrayRef> {
        self.keys.iter().map(|key| Arc::clone(rows.column(*key))).collect()
    }

    /// Computes the arguments of all aggregates.
    pub(crate) fn arguments(&self, rows: &RecordBatch) -> Result<Vec<Arguments>> {
        self.aggregates.iter().map(|aggregate| aggregate.arguments(rows)).collect()
    }
}

/// The state of one aggregate for all groups of a slice.
enum Accumulator {
    /// A DataFusion accumulator, which is consumed when it is read.
    ReadOnce {
        groups: Box<dyn GroupsAccumulator>,
        /// The factor by which it may under-report its size.
        slack: usize,
    },
    /// An accumulator that can be read repeatedly.
    Rereadable(WindowDistinct),
}

impl Accumulator {
    fn new(call: &AggregateCall, aggregate: &Arc<Aggregate>, input: &SchemaRef) -> Result<Self> {
        Ok(match WindowDistinct::new(call, aggregate, input)? {
            Some(distinct) => Self::Rereadable(distinct),
            None => {
                Self::ReadOnce { groups: aggregate.groups_accumulator()?, slack: aggregate.slack() }
            }
        })
    }

    fn groups(&mut self) -> &mut dyn GroupsAccumulator {
        match self {
            Self::ReadOnce { groups, .. } => groups.as_mut(),
            Self::Rereadable(distinct) => distinct,
        }
    }

    /// Returns the results of all groups without consuming them. The groups are renumbered to
    /// `ids`.
    fn read(
        &mut self,
        aggregate: &Aggregate,
        ids: &[usize],
        recreate: impl FnOnce() -> Result<Self>,
    ) -> Result<ArrayRef> {
        let failed = |error| aggregate.failed(error);
        let count = ids.len();
        let in_order: Vec<usize> = (0..count).collect();
        if let Self::Rereadable(distinct) = self {
            let result = distinct.evaluate(EmitTo::All).map_err(failed)?;
            if ids != in_order {
                let state = distinct.state(EmitTo::All).map_err(failed)?;
                *self = recreate()?;
                self.groups().merge_batch(&state, ids, count).map_err(failed)?;
            }
            return Ok(result);
        }
        let state = self.groups().state(EmitTo::All).map_err(failed)?;
        let mut read = aggregate.groups_accumulator()?;
        read.merge_batch(&state, &in_order, count).map_err(failed)?;
        *self = recreate()?;
        self.groups().merge_batch(&state, ids, count).map_err(failed)?;
        read.evaluate(EmitTo::All).map_err(failed)
    }

    fn memory_bytes(&self) -> usize {
        match self {
            Self::ReadOnce { groups, slack } => groups.size() * slack,
            Self::Rereadable(distinct) => distinct.size(),
        }
    }
}

/// The groups of one slice or window, with an accumulator per aggregate.
pub(crate) struct PartialGroups {
    /// The keys of the groups; `None` if there is one group without a key.
    keys: Option<Box<dyn GroupValues>>,
    accumulators: Vec<Accumulator>,
    /// The group of each row of the current batch; retained to reuse the allocation.
    groups: Vec<usize>,
}

impl PartialGroups {
    /// Creates an instance without groups.
    pub(crate) fn new(grouping: &Grouping) -> Result<Self> {
        let (keys, accumulators) = (grouping.key_table()?, grouping.accumulators()?);
        Ok(Self { keys, accumulators, groups: Vec::new() })
    }

    /// Adds rows.
    pub(crate) fn update(
        &mut self,
        grouping: &Grouping,
        rows: usize,
        keys: &[ArrayRef],
        arguments: &[Arguments],
    ) -> Result<()> {
        let total = self.intern(rows, keys)?;
        let calls = grouping.aggregates.iter().zip(arguments);
        for (accumulator, (aggregate, arguments)) in self.accumulators.iter_mut().zip(calls) {
            let filter = arguments.filter.as_ref();
            accumulator
                .groups()
                .update_batch(&arguments.values, &self.groups, filter, total)
                .map_err(|error| aggregate.failed(error))?;
        }
        Ok(())
    }

    /// Adds groups that were [sealed](Self::seal).
    pub(crate) fn merge(
        &mut self,
        grouping: &Grouping,
        rows: usize,
        part: &[ArrayRef],
    ) -> Result<()> {
        let (keys, mut states) = part.split_at(grouping.num_keys());
        let total = self.intern(rows, keys)?;
        for (accumulator, aggregate) in self.accumulators.iter_mut().zip(&grouping.aggregates) {
            let (state, rest) =
                states.split_at_checked(aggregate.state_columns()).ok_or_else(|| {
                    Error::Internal("a partial aggregate has too few state columns".to_owned())
                })?;
            states = rest;
            accumulator
                .groups()
                .merge_batch(state, &self.groups, total)
                .map_err(|error| aggregate.failed(error))?;
        }
        Ok(())
    }

    fn intern(&mut self, rows: usize, keys: &[ArrayRef]) -> Result<usize> {
        if let Some(table) = &mut self.keys {
            table
                .intern(keys, &mut self.groups)
                .map_err(|error| Error::compute("look up groups", error))?;
            Ok(table.len())
        } else {
            self.groups.clear();
            self.groups.resize(rows, 0);
            Ok(1)
        }
    }

    /// Turns the groups into rows of keys and partial states, to be merged later.
    pub(crate) fn seal(mut self, grouping: &Grouping) -> Result<RecordBatch> {
        let (mut columns, groups) = self.emit_keys()?;
        for (accumulator, aggregate) in self.accumulators.iter_mut().zip(&grouping.aggregates) {
            let state = accumulator.groups().state(EmitTo::All);
            let state = state.map_err(|error| aggregate.failed(error))?;
            columns.extend(state);
        }
        unnamed_batch(columns, groups)
    }

    /// Consumes the groups and returns the key and result columns, with the number of groups.
    pub(crate) fn finish(mut self, grouping: &Grouping) -> Result<(Vec<ArrayRef>, usize)> {
        let (mut columns, groups) = self.emit_keys()?;
        for (accumulator, aggregate) in self.accumulators.iter_mut().zip(&grouping.aggregates) {
            let result = accumulator.groups().evaluate(EmitTo::All);
            columns.push(result.map_err(|error| aggregate.failed(error))?);
        }
        Ok((columns, groups))
    }

    /// Returns the key and result columns and the number of groups, without consuming the groups.
    pub(crate) fn read(&mut self, grouping: &Grouping) -> Result<(Vec<ArrayRef>, usize)> {
        let (mut columns, groups) = self.emit_keys()?;
        // An emitted group table still finds keys that it no longer has, so it is replaced. The new
        // one may number the groups differently, even in the same order.
        self.keys = grouping.key_table()?;
        self.intern(groups, &columns)?;
        let calls = grouping.calls.iter().zip(&grouping.aggregates);
        for (accumulator, (call, aggregate)) in self.accumulators.iter_mut().zip(calls) {
            let recreate = || Accumulator::new(call, aggregate, &grouping.input);
            columns.push(accumulator.read(aggregate, &self.groups, recreate)?);
        }
        Ok((columns, groups))
    }

    fn emit_keys(&mut self) -> Result<(Vec<ArrayRef>, usize)> {
        let Some(table) = &mut self.keys else { return Ok((Vec::new(), 1)) };
        let groups = table.len();
        let keys = table.emit(EmitTo::All).map_err(|error| Error::compute("read groups", error))?;
        Ok((keys, groups))
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.accumulators.iter().map(Accumulator::memory_bytes).sum::<usize>()
            + self.keys.as_ref().map_or(0, |keys| keys.size())
    }
}

/// Returns the state of an aggregate for one group without rows.
pub(crate) fn empty_slice(
    call: &AggregateCall,
    aggregate: &Arc<Aggregate>,
    input: &SchemaRef,
) -> Result<Vec<ArrayRef>> {
    let mut accumulator = Accumulator::new(call, aggregate, input)?;
    let arguments = aggregate.arguments(&RecordBatch::new_empty(Arc::clone(input)))?;
    // Without a filter, DataFusion assumes that every group has seen a value.
    let filter = BooleanArray::from(Vec::<bool>::new());
    let groups = accumulator.groups();
    groups
        .update_batch(&arguments.values, &[], Some(&filter), 1)
        .and_then(|()| groups.state(EmitTo::All))
        .map_err(|error| aggregate.failed(error))
}
