//! DataFusion's aggregates that are wrong about some floating point numbers, or have no frames that slide.
//!
//! Its MIN and MAX begin each group with the greatest or least finite number, which stays where all numbers are infinite,
//! and take whatever comes after a NaN for better than it. Its moments subtract what leaves a [frame](super::sliding).

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{ArrowNativeTypeOp, ArrowPrimitiveType};
use arrow::datatypes::{DataType, FieldRef, Float32Type, Float64Type};
use datafusion::error::Result;
use datafusion::functions_aggregate::all_default_aggregate_functions;
use datafusion::functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, ReversedUDAF, Signature,
};
use datafusion_functions_aggregate_common::aggregate::groups_accumulator::prim_op::PrimitiveGroupsAccumulator;

use super::sliding;

pub(super) fn functions() -> Vec<Arc<AggregateUDF>> {
    let is_wrong = |function: &Arc<AggregateUDF>| match function.name() {
        "min" | "max" | "bool_and" | "bool_or" => true,
        // These are ours.
        "sum" | "avg" => false,
        other => sliding::has(other),
    };
    let wrong = all_default_aggregate_functions().into_iter().filter(is_wrong);
    wrong.map(|inner| Arc::new(AggregateUDF::from(Mended { inner }))).collect()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Mended {
    inner: Arc<AggregateUDF>,
}

/// Makes MIN or MAX of groups go by the total order of IEEE 754, as they do of one.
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

impl AggregateUDFImpl for Mended {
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
        self.inner.accumulator(args)
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        match self.name() {
            "bool_and" => min_udaf().create_sliding_accumulator(args),
            "bool_or" => max_udaf().create_sliding_accumulator(args),
            other => sliding::accumulator(other, &args)
                .map_or_else(|| self.inner.create_sliding_accumulator(args), Ok),
        }
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.inner.groups_accumulator_supported(args)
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
