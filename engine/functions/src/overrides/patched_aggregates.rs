//! Aggregates of special floating-point values, of nested values, and over sliding frames.
//!
//! - DataFusion's grouped MIN and MAX start from the greatest or least finite number, which remains
//!   if all values are infinite, and they prefer any value that follows a NaN. Rainstorm uses IEEE
//!   754's total order.
//!   See <https://github.com/apache/datafusion/issues/24432>.
//! - Its MIN and MAX misorder rows and arrays. Rainstorm compares their sort keys.
//! - Its statistical aggregates subtract the rows that leave a frame, and BOOL_AND and BOOL_OR
//!   cannot slide at all. Rainstorm uses `aggregate::sliding`, MIN and MAX.
//! - Its VAR_POP and STDDEV_POP of a single value are 0 even if the value is not finite. Rainstorm
//!   returns NaN.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray};
use arrow::datatypes::{DataType, FieldRef, Float32Type, Float64Type};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::functions_aggregate::all_default_aggregate_functions;
use datafusion::functions_aggregate::min_max::{
    MaxAccumulator, MinAccumulator, SlidingMaxAccumulator, SlidingMinAccumulator, max_udaf,
    min_udaf,
};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, ReversedUDAF, Signature,
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::prim_op::PrimitiveGroupsAccumulator;

use crate::aggregate::sliding;
use crate::internal::sort_key::ByKeys;

pub(crate) fn functions() -> Vec<Arc<AggregateUDF>> {
    let is_wrong = |function: &Arc<AggregateUDF>| match function.name() {
        "min" | "max" | "bool_and" | "bool_or" => true,
        // Rainstorm has its own SUM and AVG.
        "sum" | "avg" => false,
        other => sliding::has(other),
    };
    let wrong = all_default_aggregate_functions().into_iter().filter(is_wrong);
    wrong.map(|inner| Arc::new(AggregateUDF::from(PatchedAggregate { inner }))).collect()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct PatchedAggregate {
    inner: Arc<AggregateUDF>,
}

impl PatchedAggregate {
    /// For MAX or MIN of a nested type, returns whether it is MAX.
    fn picks_nested(&self, result: &DataType) -> Option<bool> {
        self.is_descending().filter(|_| result.is_nested())
    }
}

/// Returns a grouped MIN or MAX that uses IEEE 754's total order, as the ungrouped one does.
fn min_max<T: ArrowPrimitiveType + Send>(is_max: bool) -> Box<dyn GroupsAccumulator> {
    let (better, worst) = if is_max {
        (Ordering::Greater, T::Native::MIN_TOTAL_ORDER)
    } else {
        (Ordering::Less, T::Native::MAX_TOTAL_ORDER)
    };
    let take = move |best: &mut T::Native, value: T::Native| {
        if value.compare(*best) == better {
            *best = value;
        }
    };
    Box::new(
        PrimitiveGroupsAccumulator::<T, _>::new(&T::DATA_TYPE, take).with_starting_value(worst),
    )
}

/// `VAR_POP` or `STDDEV_POP`, which is NaN if any value is not finite.
#[derive(Debug)]
struct PopulationSpread(Box<dyn Accumulator>);

impl Accumulator for PopulationSpread {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.0.update_batch(values)
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        // A state has the mean, or with DISTINCT a list of the numbers.
        let is_finite = |part: &ScalarValue| match part {
            ScalarValue::Float64(Some(number)) => number.is_finite(),
            ScalarValue::List(list) => (list.values().as_primitive_opt::<Float64Type>())
                .is_none_or(|numbers| numbers.values().iter().all(|it| it.is_finite())),
            _ => true,
        };
        let spread = self.0.evaluate()?;
        let is_wrong = spread == 0.0_f64.into() && !self.0.state()?.iter().all(is_finite);
        Ok(if is_wrong { f64::NAN.into() } else { spread })
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        self.0.state()
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        self.0.merge_batch(states)
    }

    fn size(&self) -> usize {
        self.0.size()
    }
}

impl AggregateUDFImpl for PatchedAggregate {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        self.inner.state_fields(args)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let kind = args.return_field.data_type();
        if let Some(is_max) = self.picks_nested(kind) {
            let of_keys: Box<dyn Accumulator> = if is_max {
                Box::new(MaxAccumulator::try_new(&DataType::Binary)?)
            } else {
                Box::new(MinAccumulator::try_new(&DataType::Binary)?)
            };
            return Ok(Box::new(ByKeys::new(of_keys, kind)?));
        }
        let inner = self.inner.accumulator(args)?;
        let is_of_all = matches!(self.name(), "var_pop" | "stddev_pop");
        Ok(if is_of_all { Box::new(PopulationSpread(inner)) } else { inner })
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let kind = args.return_field.data_type();
        if let Some(is_max) = self.picks_nested(kind) {
            let of_keys: Box<dyn Accumulator> = if is_max {
                Box::new(SlidingMaxAccumulator::try_new(&DataType::Binary)?)
            } else {
                Box::new(SlidingMinAccumulator::try_new(&DataType::Binary)?)
            };
            return Ok(Box::new(ByKeys::new(of_keys, kind)?));
        }
        match self.name() {
            "bool_and" => min_udaf().create_sliding_accumulator(args),
            "bool_or" => max_udaf().create_sliding_accumulator(args),
            other => sliding::accumulator(other, &args)
                .map_or_else(|| self.inner.create_sliding_accumulator(args), Ok),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        !args.return_field.data_type().is_nested() && self.inner.groups_accumulator_supported(args)
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        match (self.is_descending(), args.return_field.data_type()) {
            (Some(is_max), DataType::Float32) => Ok(min_max::<Float32Type>(is_max)),
            (Some(is_max), DataType::Float64) => Ok(min_max::<Float64Type>(is_max)),
            _ => self.inner.create_groups_accumulator(args),
        }
    }

    fn is_descending(&self) -> Option<bool> {
        self.inner.is_descending()
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        self.inner.order_sensitivity()
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        self.inner.reverse_udf()
    }
}
