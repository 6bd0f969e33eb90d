//! `DISTINCT` aggregates in windows.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, SchemaRef};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use rainstorm_core::graph::{AggregateCall, ChangelogMode};
use rainstorm_functions::aggregate_name;

use super::{GroupAccumulator, column};
use crate::operator::aggregate::call::Aggregate;

/// A `GroupsAccumulator` for `COUNT`, `SUM` and `AVG` with `DISTINCT`. DataFusion's has a set per
/// group, which takes several times the memory if there are many groups.
pub(crate) struct WindowDistinct {
    column: Box<dyn GroupAccumulator>,
    /// The type of the partial state between the two phases: a list of values.
    list: DataType,
    groups: Vec<u32>,
    len: usize,
}

impl WindowDistinct {
    /// Creates the accumulator for a call, if it is a `DISTINCT` call that benefits.
    ///
    /// # Errors
    /// Fails if the call is invalid.
    pub(crate) fn new(
        call: &AggregateCall,
        aggregate: &Arc<Aggregate>,
        input: &SchemaRef,
    ) -> rainstorm_core::Result<Option<Self>> {
        if !call.distinct || aggregate.has_groups_accumulator() {
            return Ok(None);
        }
        let ([arg], [state]) = (call.args.as_slice(), aggregate.state_fields()) else {
            return Ok(None);
        };
        let is_list_of = |kind: &DataType| match state.data_type() {
            DataType::List(item) => item.data_type() == kind,
            _ => false,
        };
        let name = aggregate_name(call.function.name());
        let adds_up = matches!(name, "count" | "sum" | "avg");
        if !adds_up || !arg.data_type(input).is_ok_and(|kind| is_list_of(&kind)) {
            return Ok(None);
        }
        let column = column(call, aggregate, input, ChangelogMode::AppendOnly)?;
        let list = state.data_type().clone();
        Ok(Some(Self { column, list, groups: Vec::new(), len: 0 }))
    }

    fn add(&mut self, values: &ArrayRef, weights: Option<&[i8]>) -> Result<()> {
        let args = std::slice::from_ref(values);
        self.column.update(&self.groups, args, weights).map_err(DataFusionError::from)
    }

    fn make_room(&mut self, groups: usize) {
        self.len = groups;
        self.column.grow(groups);
    }

    fn ids(&self, emit_to: EmitTo) -> Result<Vec<u32>> {
        match emit_to {
            EmitTo::All => Ok((0..self.len as u32).collect()),
            EmitTo::First(_) => {
                Err(DataFusionError::Internal("a window cannot emit only some groups".to_owned()))
            }
        }
    }
}

impl GroupsAccumulator for WindowDistinct {
    fn update_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        opt_filter: Option<&BooleanArray>,
        total_num_groups: usize,
    ) -> Result<()> {
        self.make_room(total_num_groups);
        self.groups.clear();
        self.groups.extend(group_indices.iter().map(|group| *group as u32));
        let passes = |filter: &BooleanArray| -> Vec<i8> {
            filter.iter().map(|passes| i8::from(passes == Some(true))).collect()
        };
        self.add(&values[0], opt_filter.map(passes).as_deref())
    }

    fn merge_batch(
        &mut self,
        values: &[ArrayRef],
        group_indices: &[usize],
        total_num_groups: usize,
    ) -> Result<()> {
        self.make_room(total_num_groups);
        let lists = values[0].as_list_opt::<i32>().ok_or_else(|| {
            DataFusionError::Internal("the DISTINCT state is not a list".to_owned())
        })?;
        self.groups.clear();
        for (group, length) in group_indices.iter().zip(lists.offsets().lengths()) {
            self.groups.extend(std::iter::repeat_n(*group as u32, length));
        }
        let offsets = lists.value_offsets();
        let (first, last) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
        self.add(&lists.values().slice(first, last - first), None)
    }

    fn evaluate(&mut self, emit_to: EmitTo) -> Result<ArrayRef> {
        let ids = self.ids(emit_to)?;
        self.column.read(&ids).map_err(DataFusionError::from)
    }

    fn state(&mut self, emit_to: EmitTo) -> Result<Vec<ArrayRef>> {
        let ids = self.ids(emit_to)?;
        // The other columns, the counts and the inner state, can be derived from the values.
        let state = self.column.state(&ids)?;
        Ok(vec![cast(&state[0], &self.list)?])
    }

    fn convert_to_state(
        &self,
        _values: &[ArrayRef],
        _opt_filter: Option<&BooleanArray>,
    ) -> Result<Vec<ArrayRef>> {
        Err(DataFusionError::Internal("a window cannot skip partial aggregation".to_owned()))
    }

    fn size(&self) -> usize {
        self.column.memory_bytes() + self.groups.capacity() * size_of::<u32>()
    }
}
