//! SUM of integers and decimals. The running total is wider than the result, so only emitted values
//! have to fit the result type.
//!
//! DataFusion's sums wrap around on overflow, and so would partial sums of partitions and slices
//! whose total fits. Other types use DataFusion's SUM.

mod groups;
mod single;
#[cfg(test)]
mod tests;
mod total;

use std::sync::Arc;

use arrow::datatypes::{
    DataType, Decimal128Type, Decimal256Type, Field, FieldRef, Int64Type, UInt64Type,
};
use datafusion::error::Result;
use datafusion::functions_aggregate::sum::sum_udaf;
use datafusion::logical_expr::expr::{AggregateFunctionParams, WindowFunctionParams};
use datafusion::logical_expr::function::{AccumulatorArgs, StateFieldsArgs};
use datafusion::logical_expr::utils::{AggregateOrderSensitivity, format_state_name};
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, ReversedUDAF, Signature,
};
use rainstorm_core::wording::aggregate_sql;
pub use rainstorm_core::wording::function_names::WIDE_SUM;
pub use rainstorm_core::wording::function_names::WRAPPING_SUM;
pub use rainstorm_core::wording::function_names::aggregate_name;

use self::groups::SumGroups;
use self::single::{DistinctSum, SingleSum};
#[doc(hidden)]
pub use self::total::{SumResult, Total, total_type};

pub(crate) fn functions() -> Vec<Arc<AggregateUDF>> {
    ["sum", WRAPPING_SUM, WIDE_SUM].map(|name| Arc::new(AggregateUDF::from(Sum { name }))).to_vec()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Sum {
    name: &'static str,
}

/// Creates an accumulator for the argument type of a sum; `None` for types that DataFusion handles.
macro_rules! with_types {
    ($args:expr, $make:ident) => {
        match $args.expr_fields.first().map(|field| field.data_type()) {
            Some(DataType::Int64) => Some($make!(Int64Type, Decimal128Type)),
            Some(DataType::UInt64) => Some($make!(UInt64Type, Decimal128Type)),
            Some(kind @ DataType::Decimal128(..)) => Some(match total_type(kind) {
                Some(DataType::Decimal256(..)) => $make!(Decimal128Type, Decimal256Type),
                _ => $make!(Decimal128Type, Decimal128Type),
            }),
            _ => None,
        }
    };
}

impl Sum {
    fn result(&self, args: &AccumulatorArgs) -> SumResult {
        let name = aggregate_sql(self.name, args.exprs);
        SumResult::new(self.name, &name, args.return_field.data_type())
    }

    fn single(&self, args: &AccumulatorArgs) -> Option<Box<dyn Accumulator>> {
        macro_rules! plain {
            ($value:ty, $total:ty) => {
                Box::new(SingleSum::<$value, $total>::new(self.result(args)))
                    as Box<dyn Accumulator>
            };
        }
        macro_rules! distinct {
            ($value:ty, $total:ty) => {
                Box::new(DistinctSum::<$value, $total>::new(
                    self.result(args),
                    args.expr_fields[0].data_type(),
                )) as Box<dyn Accumulator>
            };
        }
        if args.is_distinct { with_types!(args, distinct) } else { with_types!(args, plain) }
    }
}

impl AggregateUDFImpl for Sum {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        static SIGNATURE: std::sync::LazyLock<Signature> =
            std::sync::LazyLock::new(|| sum_udaf().signature().clone());
        &SIGNATURE
    }

    fn schema_name(&self, params: &AggregateFunctionParams) -> Result<String> {
        sum_udaf().schema_name(params)
    }

    fn display_name(&self, params: &AggregateFunctionParams) -> Result<String> {
        sum_udaf().display_name(params)
    }

    fn window_function_schema_name(&self, params: &WindowFunctionParams) -> Result<String> {
        sum_udaf().window_function_schema_name(params)
    }

    fn window_function_display_name(&self, params: &WindowFunctionParams) -> Result<String> {
        sum_udaf().window_function_display_name(params)
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        let total = arg_types.first().filter(|_| self.name == WIDE_SUM).and_then(total_type);
        if let Some(total) = total {
            return Ok(total);
        }
        sum_udaf().return_type(arg_types)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.single(&args).map_or_else(|| sum_udaf().accumulator(args), Ok)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        let total = args.input_fields.first().and_then(|field| total_type(field.data_type()));
        let Some(total) = total else { return sum_udaf().state_fields(args) };
        Ok(vec![Arc::new(if args.is_distinct {
            let item = args.input_fields[0].data_type().clone();
            let name = format_state_name(args.name, "sum distinct");
            Field::new_list(name, Field::new_list_field(item, true), false)
        } else {
            Field::new(format_state_name(args.name, "sum"), total, true)
        })])
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        !args.is_distinct
    }

    fn create_groups_accumulator(
        &self,
        args: AccumulatorArgs,
    ) -> Result<Box<dyn GroupsAccumulator>> {
        macro_rules! groups {
            ($value:ty, $total:ty) => {
                Box::new(SumGroups::<$value, $total>::new(self.result(&args)))
                    as Box<dyn GroupsAccumulator>
            };
        }
        let groups = with_types!(args, groups);
        groups.map_or_else(|| sum_udaf().create_groups_accumulator(args), Ok)
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let own = self.single(&args).or_else(|| super::sliding::accumulator("sum", &args));
        own.map_or_else(|| sum_udaf().create_sliding_accumulator(args), Ok)
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        ReversedUDAF::Identical
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }
}
