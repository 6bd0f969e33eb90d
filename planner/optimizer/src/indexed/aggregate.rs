//! Compiles the most common aggregates, for a few groups.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::Schema;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result as DataFusionResult;
use datafusion::logical_expr::expr::AggregateFunctionParams;
use datafusion::logical_expr::{Expr, ExprSchemable as _};
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::Column;
use rainstorm_core::{Error, Result};
use rainstorm_functions::sql_name;

use super::Expression;

/// A call of an aggregate function.
#[derive(Debug)]
pub struct AggregateCall {
    /// Its only argument.
    pub argument: Expression,
    function: AggregateFunctionExpr,
}

impl AggregateCall {
    /// Returns `None` unless the result is exact, and does not depend on the order of the rows.
    pub(super) fn of(expr: &Expr, input: &DFSchema) -> Option<Self> {
        let Expr::AggregateFunction(call) = expr.clone().unalias_nested().data else { return None };
        let AggregateFunctionParams { args, distinct: false, filter: None, order_by, .. } =
            &call.params
        else {
            return None;
        };
        let ([argument], []) = (&args[..], &order_by[..]) else { return None };
        let (_, field) = argument.to_field(input).ok()?;
        let is_exact = !field.data_type().is_floating() && !field.data_type().is_nested();
        let name = sql_name(call.func.name());
        (name == "count" || is_exact && ["sum", "avg", "min", "max"].contains(&name))
            .then_some(())?;
        let builder = AggregateExprBuilder::new(
            Arc::clone(&call.func),
            vec![Arc::new(Column::new(field.name(), 0))],
        );
        let function =
            builder.schema(Arc::new(Schema::new(vec![field]))).alias(name).build().ok()?;
        Some(Self { argument: Expression::compile(argument, input)?, function })
    }

    /// Returns its result for each group, of which there must be one. A group has the positions of its values.
    ///
    /// # Errors
    /// `Compute`.
    pub fn results(&self, values: &ArrayRef, groups: &[UInt32Array]) -> Result<ArrayRef> {
        let result = |group: &UInt32Array| {
            let mut accumulator = self.function.create_accumulator()?;
            if !group.is_empty() {
                accumulator.update_batch(&[take(values, group, None)?])?;
            }
            accumulator.evaluate()
        };
        let results: DataFusionResult<Vec<_>> = groups.iter().map(result).collect();
        results.and_then(ScalarValue::iter_to_array).map_err(Error::of_query)
    }
}
