//! Calls of DataFusion's aggregate functions.

use std::sync::{Arc, OnceLock};

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch};
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use datafusion::logical_expr::{Accumulator, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Literal;
use datafusion::physical_expr::{GroupsAccumulatorAdapter, PhysicalExpr};
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::graph::{AggregateCall, PreparedCall};
use rainstorm_core::memory::generated;
use rainstorm_core::wording::aggregate_sql;
use rainstorm_core::{Error, Result};
use rainstorm_functions::is_counted;

use crate::operator::window::slicing::RowSelection;

/// A constant argument is expanded for each batch of up to this many rows. A job that sees no larger
/// batch then keeps no array for it.
const SMALL_BATCH_ROWS: usize = 256;

/// An aggregate call, prepared for evaluation.
pub(crate) struct Aggregate {
    function: Arc<AggregateFunctionExpr>,
    /// The arguments followed by the ORDER BY expressions, as accumulators expect them.
    args: Vec<Arc<dyn PhysicalExpr>>,
    /// A full batch of each constant argument, as in `COUNT(*)`.
    constants: Vec<OnceLock<Option<ArrayRef>>>,
    filter: Option<Arc<dyn PhysicalExpr>>,
    /// The columns of its state.
    state: Vec<FieldRef>,
    counts_rows: bool,
}

/// The arguments of an aggregate, computed for the rows of a batch.
pub(crate) struct Arguments {
    pub(crate) values: Vec<ArrayRef>,
    /// FILTER's result; null counts as false.
    pub(crate) filter: Option<BooleanArray>,
}

impl Arguments {
    /// Returns the arguments of the selected rows.
    pub(crate) fn pick(&self, rows: &RowSelection) -> Result<Self> {
        let values = self.values.iter().map(|value| rows.pick(value)).collect::<Result<_>>()?;
        let filter = match &self.filter {
            None => None,
            Some(filter) => {
                let filter: ArrayRef = Arc::new(filter.clone());
                Some(rows.pick(&filter)?.as_boolean().clone())
            }
        };
        Ok(Self { values, filter })
    }
}

impl Aggregate {
    /// Prepares a call over rows of `input`.
    ///
    /// # Errors
    /// `Compute` if the function does not take these arguments.
    pub(crate) fn new(call: &AggregateCall, input: &SchemaRef) -> Result<Self> {
        let PreparedCall { function, args, state, counts_rows } = call.prepare(input)?;
        let constants = vec![OnceLock::new(); args.len()];
        let filter = call.filter.clone();
        Ok(Self { function: Arc::new(function), args, constants, filter, state, counts_rows })
    }

    /// Computes the arguments for all rows of a batch.
    pub(crate) fn arguments(&self, rows: &RecordBatch) -> Result<Arguments> {
        let evaluate = |expr: &Arc<dyn PhysicalExpr>| {
            generated::evaluate(expr, rows)
                .and_then(|value| value.into_array(rows.num_rows()))
                .map_err(|error| Error::expression(expr, rows.schema_ref(), error))
        };
        let is_large = (SMALL_BATCH_ROWS + 1..=TARGET_BATCH_ROWS).contains(&rows.num_rows());
        let value = |(arg, kept): (_, &OnceLock<Option<ArrayRef>>)| match is_large
            .then(|| kept.get_or_init(|| constant(arg)))
        {
            Some(Some(values)) => Ok(values.slice(0, rows.num_rows())),
            _ => evaluate(arg),
        };
        let values = self.args.iter().zip(&self.constants).map(value).collect::<Result<_>>()?;
        let filter = match &self.filter {
            None => None,
            Some(filter) => Some(evaluate(filter)?.as_boolean().clone()),
        };
        Ok(Arguments { values, filter })
    }

    /// Returns the types of its [arguments](Self::arguments).
    pub(crate) fn argument_types(&self, input: &SchemaRef) -> Result<Vec<DataType>> {
        self.args
            .iter()
            .map(|arg| arg.data_type(input).map_err(|error| self.failed(error)))
            .collect()
    }

    /// Returns whether this is `COUNT(*)`, whose state is the row count.
    pub(crate) fn counts_rows(&self) -> bool {
        self.counts_rows
    }

    /// Returns whether its accumulators are cheap to evaluate repeatedly, are not consumed when
    /// their state is read, and retract exactly.
    pub(crate) fn is_incremental(&self) -> bool {
        matches!(self.function.fun().name(), "median" | "percentile_cont")
            || is_counted(self.function.fun())
    }

    /// Returns the number of columns of its state.
    pub(crate) fn state_columns(&self) -> usize {
        self.state.len()
    }

    /// Returns the columns of its state.
    pub(crate) fn state_fields(&self) -> &[FieldRef] {
        &self.state
    }

    /// Creates an accumulator for a single group.
    pub(crate) fn accumulator(&self) -> Result<Box<dyn Accumulator>> {
        self.function.create_accumulator().map_err(|error| self.failed(error))
    }

    /// Returns whether the function has a native `GroupsAccumulator`.
    pub(crate) fn has_groups_accumulator(&self) -> bool {
        self.function.groups_accumulator_supported()
    }

    /// Returns the factor by which its `GroupsAccumulator` may under-report memory. `LISTAGG`
    /// counts string lengths, not capacities.
    pub(crate) fn slack(&self) -> usize {
        if self.function.fun().name() == "string_agg" { 2 } else { 1 }
    }

    /// Creates a vectorised accumulator for many groups.
    pub(crate) fn groups_accumulator(&self) -> Result<Box<dyn GroupsAccumulator>> {
        if self.has_groups_accumulator() {
            self.function.create_groups_accumulator().map_err(|error| self.failed(error))
        } else {
            let function = Arc::clone(&self.function);
            let factory = move || function.create_accumulator();
            Ok(Box::new(GroupsAccumulatorAdapter::new(factory)))
        }
    }

    /// Wraps an error of this aggregate.
    pub(crate) fn failed(&self, error: datafusion::error::DataFusionError) -> Error {
        let of = &self.function;
        let call = aggregate_sql(of.fun().name(), &of.expressions());
        Error::compute(format!("compute {call}"), error)
    }
}

/// Expands a literal to a full batch of values; `None` for other expressions.
fn constant(expr: &Arc<dyn PhysicalExpr>) -> Option<ArrayRef> {
    let literal = expr.downcast_ref::<Literal>().filter(|_| !generated::is_wide_literal(expr))?;
    literal.value().to_array_of_size(TARGET_BATCH_ROWS).ok()
}
