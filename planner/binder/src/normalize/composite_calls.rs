//! Replaces aggregate and OVER calls that have no accumulator with the calls that they are made of.
//!
//! ```text
//! Aggregate: ARG_MAX(v, k)    =>    Projection: part.value
//!                                     Aggregate: MAX(ROW(k, v)) AS part
//! ```

use std::sync::Arc;

use arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, internal_err};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::NullTreatment;
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{
    Aggregate, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Operator, Projection,
    UserDefinedLogicalNodeCore, Window, WindowFunctionDefinition, cast, ident, lit, when,
};
use rainstorm_core::semantics::Dialect;
use rainstorm_functions::{Composite, DecimalRules, Registry};
use rainstorm_parser::visit::Rewrite;

use crate::check::constants::constant_value;
use crate::inspect::internal_name;
use crate::stream::{MatchValue, Recognize, column_of, node_of, plan_of, unaliased};

/// The precision of a decimal whose SUM has the maximum precision.
pub(crate) const SUMMED_PRECISION: u8 = 28;
/// The places to which a variance is rounded before its fraction is dropped, so that a rounding
/// error does not turn 2 into 1.
const SPREAD_PLACES: i32 = 7;

/// Applies the rewrite to one node. Its columns do not change.
///
/// # Errors
/// If the type of an argument cannot be derived.
pub fn expand_composite_calls(
    plan: LogicalPlan,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    let (calls, input, keys) = match &plan {
        LogicalPlan::Aggregate(it) => (&it.aggr_expr, &it.input, it.group_expr.as_slice()),
        LogicalPlan::Window(it) => (&it.window_expr, &it.input, [].as_slice()),
        LogicalPlan::Projection(select)
            if let Some(node) = node_of::<Recognize>(&select.input)
                && node.expressions().iter().any(|call| composite(call).is_some()) =>
        {
            return expand_in_pattern(select, node, functions).map(Transformed::yes);
        }
        _ => return Ok(Transformed::no(plan)),
    };
    if !calls.iter().any(|call| composite(call).is_some() || has_varying_default(call)) {
        return Ok(Transformed::no(plan));
    }
    let mut parts =
        Parts { functions, input: input.schema(), output: plan.schema(), keys, calls: Vec::new() };
    let mut columns: Vec<Expr> = plan.schema().iter().map(Expr::from).collect();
    let first = columns.len() - calls.len();
    for (index, call) in (first..).zip(calls) {
        let (qualifier, field) = plan.schema().qualified_field(index);
        if let Some(result) = parts.result(call, field)? {
            columns[index] = result.alias_qualified(qualifier.cloned(), field.name());
        } else {
            parts.calls.push(call.clone());
        }
    }
    if parts.calls.is_empty() && keys.is_empty() {
        parts.calls.push(functions.udaf("count")?.call(vec![lit(1_i64)]));
    }
    let (calls, input) = (parts.calls, Arc::clone(input));
    let node = match &plan {
        LogicalPlan::Window(_) => LogicalPlan::Window(Window::try_new(calls, input)?),
        _ => LogicalPlan::Aggregate(Aggregate::try_new(input, keys.to_vec(), calls)?),
    };
    Ok(Transformed::yes(LogicalPlan::Projection(Projection::try_new(columns, Arc::new(node))?)))
}

/// Rewrites MATCH_RECOGNIZE together with the projection that has its conditions.
fn expand_in_pattern(
    select: &Projection,
    node: &Recognize,
    functions: &Registry,
) -> Result<LogicalPlan> {
    let mut parts = Parts {
        functions,
        input: node.input.schema(),
        output: &node.columns,
        keys: &[],
        calls: Vec::new(),
    };
    let (mut values, mut results, mut rule) = (Vec::new(), Vec::new(), (*node.rule).clone());
    for (value, field) in node.values.iter().zip(node.columns.fields()) {
        let known = parts.calls.len();
        let result =
            value.expr.as_ref().map(|call| parts.result(call, field)).transpose()?.flatten();
        values.extend(result.is_none().then(|| value.clone()));
        values.extend(parts.calls[known..].iter().map(|part| MatchValue {
            name: part.qualified_name().1,
            navigation: value.navigation,
            expr: Some(unaliased(part).clone()),
        }));
        results.push(result.unwrap_or_else(|| ident(&value.name)));
        if results.len() == node.rule.measured {
            rule.measured = values.len();
        }
    }
    let replaced = |expr: &Expr| -> Result<Expr> {
        let result = |part: Expr| match column_of(&part, &node.columns) {
            Some(index) if matches!(part, Expr::Column(_)) => {
                Ok(Transformed::yes(results[index].clone()))
            }
            _ => Ok(Transformed::no(part)),
        };
        Ok(unaliased(expr).clone().rewrite_up(result)?.data.alias(expr.qualified_name().1))
    };
    let mut outputs = select.expr.iter().map(replaced).collect::<Result<Vec<_>>>()?;
    let measured: Vec<_> = values[..rule.measured].iter().map(|value| ident(&value.name)).collect();
    let defined = [measured, outputs.split_off(node.rule.measured)].concat();
    let by = (node.keys.clone(), node.order_by.clone());
    let found = plan_of(Recognize::try_new(node.input.clone(), by, values, Arc::new(rule), None)?);
    LogicalPlanBuilder::from(found).project(defined)?.project(outputs)?.build()
}

/// Returns what a call is made of, and its arguments.
fn composite(call: &Expr) -> Option<(Composite, &[Expr])> {
    match unaliased(call) {
        Expr::AggregateFunction(call) => Some((Composite::of(&call.func)?, &call.params.args)),
        Expr::WindowFunction(call) => match &call.fun {
            WindowFunctionDefinition::AggregateUDF(function) => {
                Some((Composite::of(function)?, &call.params.args))
            }
            WindowFunctionDefinition::WindowUDF(_) => None,
        },
        _ => None,
    }
}

/// Returns whether a call is LAG or LEAD with a default that is not a constant.
fn has_varying_default(call: &Expr) -> bool {
    let Expr::WindowFunction(call) = unaliased(call) else { return false };
    matches!(call.fun.name(), "lag" | "lead")
        && call.params.args.get(2).is_some_and(|default| constant_value(default).is_none())
}

fn grouping_id() -> Expr {
    cast(ident(Aggregate::INTERNAL_GROUPING_ID), DataType::UInt64)
}

/// Collects the calls of the rewritten node.
struct Parts<'a> {
    functions: &'a Registry,
    input: &'a DFSchema,
    output: &'a DFSchema,
    keys: &'a [Expr],
    calls: Vec<Expr>,
}

impl Parts<'_> {
    /// Adds the parts of a call. Returns the expression that computes its result from them, or
    /// `None` if the call is not to be replaced.
    fn result(&mut self, call: &Expr, field: &Field) -> Result<Option<Expr>> {
        let result = match composite(call) {
            Some((Composite::GroupId, _)) => self.group_id()?,
            Some((Composite::AtExtreme(function), [value, key])) => {
                let pair = vec![lit("key"), key.clone(), lit("value"), value.clone()];
                let has_both = key.clone().is_not_null().and(value.clone().is_not_null());
                let pair = when(has_both, self.functions.udf("named_struct")?.call(pair)).end()?;
                let picked = self.part(call, function, pair)?;
                self.functions.udf("get_field")?.call(vec![picked, lit("value")])
            }
            Some((Composite::FlinkAverage, [value])) => self.average(call, value)?,
            Some((Composite::FlinkSpread(function), [value])) => {
                let spread = self.part(call, function, value.clone())?;
                if field.data_type().is_integer() {
                    self.functions.udf("round")?.call(vec![spread, lit(SPREAD_PLACES)])
                } else {
                    spread
                }
            }
            Some((composite, _)) => return internal_err!("{composite:?} has other arguments"),
            None if has_varying_default(call) => self.shifted(call)?,
            None => match self.grouping(call)? {
                Some(bits) => bits,
                None => return Ok(None),
            },
        };
        Ok(Some(cast(result, field.data_type().clone())))
    }

    fn average(&mut self, call: &Expr, value: &Expr) -> Result<Expr> {
        let data_type = value.get_type(self.input)?;
        let summed = match data_type {
            DataType::Int8 | DataType::Int16 | DataType::Int32 => value.clone(),
            DataType::Int64 => cast(value.clone(), DataType::Decimal128(SUMMED_PRECISION, 0)),
            DataType::Decimal128(precision, scale) => {
                cast(value.clone(), DataType::Decimal128(precision.max(SUMMED_PRECISION), scale))
            }
            _ => return self.part(call, "avg", value.clone()),
        };
        let (sum, count) =
            (self.part(call, "sum", summed)?, self.part(call, "count", value.clone())?);
        let rules = DecimalRules(Dialect::Flink);
        Ok(match data_type {
            // The quotient of decimals is rounded, so the remainder is dropped first.
            DataType::Int64 => {
                let rest = rules.call(sum.clone(), Operator::Modulo, count.clone());
                rules.call(rules.call(sum, Operator::Minus, rest), Operator::Divide, count)
            }
            DataType::Decimal128(..) => rules.call(sum, Operator::Divide, count),
            _ => sum / count,
        })
    }

    /// Reads the bits of the grouping id above those for the keys, which number duplicate sets.
    fn group_id(&self) -> Result<Expr> {
        if !matches!(self.keys, [Expr::GroupingSet(_)]) {
            return Ok(lit(0_i64));
        }
        let keys = grouping_set_to_exprlist(self.keys)?.len() as u64;
        Ok(grouping_id() >> lit(keys))
    }

    /// Computes a call of GROUPING over grouping sets. DataFusion's rule for it would remove the
    /// grouping id from the node's columns. Returns `None` for any other call.
    fn grouping(&self, call: &Expr) -> Result<Option<Expr>> {
        let (Expr::AggregateFunction(call), [Expr::GroupingSet(_)]) = (unaliased(call), self.keys)
        else {
            return Ok(None);
        };
        if call.func.name() != "grouping" {
            return Ok(None);
        }
        let keys = grouping_set_to_exprlist(self.keys)?;
        let with_bit = |bits: Expr, argument: &Expr| {
            let place = keys.iter().rev().position(|key| *key == argument)? as u64;
            Some((bits << lit(1_u64)) | ((grouping_id() >> lit(place)) & lit(1_u64)))
        };
        Ok(call.params.args.iter().try_fold(lit(0_u64), with_bit))
    }

    /// Uses the default of LAG or LEAD where a second call finds no row.
    fn shifted(&mut self, call: &Expr) -> Result<Expr> {
        let Expr::WindowFunction(call) = unaliased(call) else {
            return internal_err!("LAG or LEAD without OVER");
        };
        let (mut value, mut found) = (call.clone(), call.clone());
        let default = value.params.args.remove(2);
        found.params.args.truncate(2);
        if call.params.null_treatment != Some(NullTreatment::IgnoreNulls) {
            found.params.args[0] = lit(true);
        }
        let value = self.added(call.fun.name(), Expr::WindowFunction(value));
        let found = self.added(call.fun.name(), Expr::WindowFunction(found));
        when(found.is_null(), default).otherwise(value)
    }

    /// Adds a call of another function with the clauses of `call`, and returns its column.
    fn part(&mut self, call: &Expr, function: &str, argument: Expr) -> Result<Expr> {
        let mut part = unaliased(call).clone();
        match &mut part {
            Expr::AggregateFunction(part) => {
                (part.func, part.params.args) = (self.functions.udaf(function)?, vec![argument]);
                part.params.order_by.clear();
            }
            Expr::WindowFunction(part) => {
                part.fun = WindowFunctionDefinition::AggregateUDF(self.functions.udaf(function)?);
                part.params.args = vec![argument];
            }
            _ => return internal_err!("a composite call is neither an aggregate nor has OVER"),
        }
        Ok(self.added(function, part))
    }

    fn added(&mut self, function: &str, call: Expr) -> Expr {
        let name = internal_name(format!("{function} {}", self.calls.len() + 1), &[self.output]);
        self.calls.push(call.alias(&name));
        ident(name)
    }
}
