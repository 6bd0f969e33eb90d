//! Calls of aggregate functions.

use std::fmt::Write as _;
use std::sync::Arc;

use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef};
use datafusion::logical_expr::AggregateUDF;
use datafusion::physical_expr::expressions::CaseExpr;
use datafusion::physical_expr::{PhysicalExprRef, PhysicalSortExpr};

use super::explain::{list, names, terse};
use super::fields::fields;
use super::identity::canonical;
use crate::wording::expression_sql;
use crate::wording::function_names::{WIDE_SUM, aggregate_name};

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

impl AggregateCall {
    pub(super) fn explain(&self) -> String {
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

    pub(super) fn signature(&self, inputs: &[SchemaRef]) -> String {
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
