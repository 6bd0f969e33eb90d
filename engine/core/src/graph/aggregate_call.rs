//! Calls of aggregate functions.

use std::fmt::Write as _;
use std::sync::Arc;

use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use datafusion::logical_expr::AggregateUDF;
use datafusion::physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion::physical_expr::expressions::{CaseExpr, Literal, lit};
use datafusion::physical_expr::{PhysicalExprRef, PhysicalSortExpr};

use super::explain::{list, names, terse};
use super::fields::fields;
use super::identity::canonical;
use crate::memory::generated::is_wide_literal;
use crate::wording::expression_sql;
use crate::wording::function_names::{WIDE_SUM, aggregate_name};
use crate::{Error, Result};

/// A call of an aggregate function.
#[derive(Debug, Clone, PartialEq)]
pub struct AggregateCall {
    /// Any DataFusion aggregate function, including user-defined ones.
    pub function: Arc<AggregateUDF>,
    /// Its arguments.
    pub args: Vec<PhysicalExprRef>,
    /// FILTER (WHERE …).
    pub filter: Option<PhysicalExprRef>,
    /// DISTINCT.
    pub distinct: bool,
    /// ORDER BY inside the call.
    pub order_by: Vec<PhysicalSortExpr>,
    /// IGNORE NULLS.
    pub ignore_nulls: bool,
    /// Name and type of the result.
    pub output: FieldRef,
}

fields!(AggregateCall { function, args, filter, distinct, order_by, ignore_nulls, output });
fields!(PhysicalSortExpr { expr, options });
fields!(SortOptions { descending, nulls_first });

/// An aggregate call over rows of a known schema.
#[derive(Debug)]
pub struct PreparedCall {
    /// Creates its accumulators.
    pub function: AggregateFunctionExpr,
    /// The arguments followed by the ORDER BY expressions, as accumulators expect them.
    pub args: Vec<PhysicalExprRef>,
    /// The columns of its state.
    pub state: Vec<FieldRef>,
    /// Whether it is `COUNT(*)`, whose state is the row count.
    pub counts_rows: bool,
}

impl AggregateCall {
    /// Prepares the call for rows of `input`.
    ///
    /// # Errors
    /// `Compute` if the function does not take these arguments.
    #[doc(hidden)]
    pub fn prepare(&self, input: &SchemaRef) -> Result<PreparedCall> {
        let failed = |error| Error::compute(format!("prepare {}", self.output.name()), error);
        // COUNT without arguments counts rows, but DataFusion's builder requires an argument.
        let args = if self.args.is_empty() { vec![lit(1_i64)] } else { self.args.clone() };
        let function = AggregateExprBuilder::new(Arc::clone(&self.function), args)
            .schema(Arc::clone(input))
            .alias(self.output.name())
            .with_distinct(self.distinct)
            .with_ignore_nulls(self.ignore_nulls)
            .order_by(self.order_by.clone())
            .build()
            .map_err(failed)?;
        let mut args = function.expressions();
        args.extend(function.order_bys().iter().map(|order| Arc::clone(&order.expr)));
        let state = function.state_fields().map_err(failed)?;
        let is_present = |arg: &PhysicalExprRef| {
            let literal = arg.downcast_ref::<Literal>();
            literal.is_some_and(|literal| !literal.value().is_null()) && !is_wide_literal(arg)
        };
        let counts_rows = self.function.name() == "count"
            && !self.distinct
            && self.filter.is_none()
            && args.iter().all(is_present);
        Ok(PreparedCall { function, args, state, counts_rows })
    }

    #[doc(hidden)]
    pub fn explain(&self) -> String {
        let distinct = if self.distinct { "DISTINCT " } else { "" };
        let args =
            list(self.args.iter().map(|arg| expression_sql(unguarded(arg, self.filter.as_ref()))));
        let mut text = format!("{}({distinct}{args}", aggregate_name(self.function.name()));
        if !self.order_by.is_empty() {
            let order_by = self.order_by.iter().map(|sort| {
                let order = if sort.options.descending { " DESC" } else { "" };
                format!("{}{order}", expression_sql(&sort.expr))
            });
            let _ = write!(text, " ORDER BY {}", list(order_by));
        }
        text.push(')');
        if let Some(filter) = &self.filter {
            let _ = write!(text, " FILTER (WHERE {})", expression_sql(filter));
        }
        text
    }

    #[doc(hidden)]
    pub fn signature(&self, inputs: &[SchemaRef]) -> String {
        let order = terse(self.order_by.iter().map(|sort| {
            let SortOptions { descending, nulls_first } = sort.options;
            format!("{} {descending} {nulls_first}", canonical::expression(&sort.expr, inputs))
        }));
        // The result's type matters, its name does not. A wide sum under HAVING has the state of a
        // plain one.
        let (function, result) = match self.function.name() {
            WIDE_SUM => ("sum", &DataType::Int64),
            function => (function, self.output.data_type()),
        };
        format!(
            "{function}({}) distinct={} order=[{order}] filter=[{}] nulls={} -> {}",
            canonical::expressions(&self.args, inputs),
            self.distinct,
            canonical::optional(self.filter.as_ref(), inputs),
            !self.ignore_nulls,
            canonical::data_type(result),
        )
    }
}

pub(super) fn explain_groups(keys: &[usize], calls: &[AggregateCall], rows: &Schema) -> String {
    let calls = list(calls.iter().map(AggregateCall::explain));
    format!("keys [{}], [{calls}]", list(names(keys, rows)))
}

pub(super) fn calls_signature(calls: &[AggregateCall], inputs: &[SchemaRef]) -> String {
    terse(calls.iter().map(|call| call.signature(inputs)))
}

/// Returns an aggregate's argument without the `CASE` that guards it for rows that `FILTER`
/// rejects.
fn unguarded<'a>(
    argument: &'a PhysicalExprRef,
    filter: Option<&PhysicalExprRef>,
) -> &'a PhysicalExprRef {
    let Some(case) = argument.downcast_ref::<CaseExpr>() else { return argument };
    match (case.when_then_expr(), case.else_expr()) {
        ([(when, then)], None) if Some(when) == filter => then,
        _ => argument,
    }
}

/// An aggregate that a view has gained with `KEEP STATE`, and that therefore lacks the earlier rows.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LateAggregate {
    /// The id of its operator.
    pub operator: u64,
    /// Its index in the operator's output.
    pub column: usize,
    /// It covers the rows that the view has read since this time.
    pub since_ms: i64,
}
