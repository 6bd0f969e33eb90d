//! Canonicalizes grouping keys, partition keys and the arguments of aggregates that compare values.

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Aggregate, Expr, LogicalPlan, Projection, Window, WindowFunctionDefinition, ident,
};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

use super::{Equality, Equivalence, call, equivalence, is_call, is_interval};
use crate::stream::unaliased;

/// Aggregates that sort their first argument.
const SORTING: [&str; 4] = ["median", "percentile", "percentile_cont", "percentile_disc"];
/// Aggregates that group the values of their arguments.
const GROUPING: [&str; 3] = ["approx_distinct", "collect", "mode"];

/// The effect of the rewrite on a call.
#[derive(Clone, Copy, PartialEq)]
enum Call {
    Same,
    Changed,
    /// The call returns a sort key that contains the interval.
    Key,
}

impl Equality {
    pub fn of_aggregate(&self, aggregate: Aggregate) -> Result<Transformed<LogicalPlan>> {
        let Aggregate { input, group_expr, aggr_expr, schema, .. } = &aggregate;
        let preserver = NamePreserver::new_for_projection();
        let mut changed = false;
        let mut groups = Vec::with_capacity(group_expr.len());
        let mut of_key = |key: Expr| {
            let Some(function) = self.grouping(&key, input.schema())? else {
                return Ok(Transformed::no(key));
            };
            changed = true;
            Ok(Transformed::yes(
                preserver.save(&key).restore(call(function, unaliased(&key).clone())),
            ))
        };
        for expr in group_expr {
            groups.push(if let Expr::GroupingSet(set) = expr {
                for expr in set.distinct_expr() {
                    refuse_in_sets(equivalence(expr, input.schema())?)?;
                }
                expr.clone().map_children(&mut of_key)?.data
            } else {
                of_key(expr.clone())?.data
            });
        }
        let mut calls = Vec::with_capacity(aggr_expr.len());
        let mut kinds = vec![Call::Same; groups.len()];
        for expr in aggr_expr {
            let name = preserver.save(expr);
            let (expr, kind) = self.of_call(expr, input.schema())?;
            changed |= kind != Call::Same;
            kinds.push(kind);
            calls.push(if kind == Call::Same { expr } else { name.restore(expr) });
        }
        if !changed {
            return Ok(Transformed::no(LogicalPlan::Aggregate(aggregate)));
        }
        // Grouping sets add one column, the grouping id.
        let more = schema.fields().len().saturating_sub(kinds.len());
        let place = kinds.len() - calls.len();
        kinds.splice(place..place, std::iter::repeat_n(Call::Same, more));
        let mut shown: Vec<_> = schema.iter().map(Expr::from).collect();
        let count = calls.len();
        for (index, key) in group_expr.iter().enumerate() {
            let Some(least) = self.least.as_ref().filter(|_| is_interval(key, input.schema()))
            else {
                continue;
            };
            if !is_call(key, &self.in_days) {
                let (name, (qualifier, field)) =
                    (format!("__interval_{index}"), schema.qualified_field(index));
                calls.push(least.call(vec![call(&self.key, unaliased(key).clone())]).alias(&name));
                kinds.push(Call::Key);
                shown[index] = ident(name).alias_qualified(qualifier.cloned(), field.name());
            }
        }
        let has_shown = calls.len() > count;
        let plan = LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(input), groups, calls)?);
        let mut plan = self.without_keys(plan, &kinds)?;
        if has_shown {
            plan = LogicalPlan::Projection(Projection::try_new(shown, Arc::new(plan))?);
        }
        Ok(Transformed::yes(plan))
    }

    pub(super) fn of_window(&self, window: Window) -> Result<Transformed<LogicalPlan>> {
        let schema = window.input.schema();
        let preserver = NamePreserver::new_for_projection();
        let mut kinds = vec![Call::Same; schema.fields().len()];
        let mut calls = Vec::with_capacity(window.window_expr.len());
        for expr in &window.window_expr {
            let name = preserver.save(expr);
            let (expr, kind) = self.of_window_call(expr, schema)?;
            kinds.push(kind);
            calls.push(if kind == Call::Same { expr } else { name.restore(expr) });
        }
        if kinds.iter().all(|kind| *kind == Call::Same) {
            return Ok(Transformed::no(LogicalPlan::Window(window)));
        }
        let plan = LogicalPlan::Window(Window::try_new(calls, window.input)?);
        self.without_keys(plan, &kinds).map(Transformed::yes)
    }

    /// Converts results that are sort keys back to intervals.
    fn without_keys(&self, plan: LogicalPlan, kinds: &[Call]) -> Result<LogicalPlan> {
        if !kinds.contains(&Call::Key) {
            return Ok(plan);
        }
        let columns = plan.schema().iter().zip(kinds).map(|((qualifier, field), kind)| {
            let column = Expr::from((qualifier, field));
            match kind {
                Call::Key => {
                    call(&self.of_key, column).alias_qualified(qualifier.cloned(), field.name())
                }
                Call::Same | Call::Changed => column,
            }
        });
        let columns = columns.collect();
        Projection::try_new(columns, Arc::new(plan)).map(LogicalPlan::Projection)
    }

    fn of_call(&self, expr: &Expr, schema: &DFSchema) -> Result<(Expr, Call)> {
        let Expr::AggregateFunction(written) = unaliased(expr) else {
            return Ok((expr.clone(), Call::Same));
        };
        let AggregateFunction { func, params } = written;
        let mut params = params.clone();
        let mut sorted = self.sort_keys(&mut params.order_by, schema)?;
        for key in &mut params.order_by {
            let is_nested = self.as_bytes(key, schema);
            if is_nested && params.distinct {
                let message =
                    "DISTINCT with ORDER BY of rows or arrays in an aggregate is not supported";
                let help = "use SELECT DISTINCT in a subquery";
                return Err(fail(unsupported(Span::empty(), message).with_help(help)));
            }
            sorted |= is_nested;
        }
        let kind = self.of_arguments(func.name(), params.distinct, &mut params.args, schema)?;
        if kind == Call::Same && !sorted {
            return Ok((expr.clone(), Call::Same));
        }
        let kind = if kind == Call::Same { Call::Changed } else { kind };
        let call = AggregateFunction { func: Arc::clone(func), params };
        Ok((Expr::AggregateFunction(call), kind))
    }

    fn of_window_call(&self, expr: &Expr, schema: &DFSchema) -> Result<(Expr, Call)> {
        let Expr::WindowFunction(written) = unaliased(expr) else {
            return Ok((expr.clone(), Call::Same));
        };
        let WindowFunction { fun, mut params } = written.as_ref().clone();
        let mut changed = false;
        for key in &mut params.partition_by {
            changed |= self.as_compared(key, schema)?;
        }
        let kind = match &fun {
            WindowFunctionDefinition::AggregateUDF(function) => {
                self.of_arguments(function.name(), params.distinct, &mut params.args, schema)?
            }
            WindowFunctionDefinition::WindowUDF(_) => Call::Same,
        };
        let kind = if changed && kind == Call::Same { Call::Changed } else { kind };
        let call = WindowFunction { fun, params };
        Ok(if kind == Call::Same { (expr.clone(), kind) } else { (Expr::from(call), kind) })
    }

    /// Rewrites the arguments of an aggregate that compares them.
    fn of_arguments(
        &self,
        function: &str,
        distinct: bool,
        args: &mut [Expr],
        schema: &DFSchema,
    ) -> Result<Call> {
        let picks = matches!(function, "min" | "max");
        let mut kind = Call::Same;
        if (picks || SORTING.contains(&function))
            && let Some(value) = args.first_mut()
            && self.as_picked(value, schema)?
        {
            kind = Call::Changed;
        }
        if !picks && !distinct && !GROUPING.contains(&function) {
            return Ok(kind);
        }
        for arg in args {
            if !picks {
                if let Some(function) = self.grouping(arg, schema)? {
                    *arg = call(function, std::mem::take(arg));
                    kind = Call::Changed;
                }
            } else if equivalence(arg, schema)? == Some(Equivalence::Intervals) {
                *arg = call(&self.key, std::mem::take(arg));
                kind = Call::Key;
            }
        }
        Ok(kind)
    }
}

/// Rejects GROUPING SETS whose keys would need canonicalization.
fn refuse_in_sets(equivalence: Option<Equivalence>) -> Result<()> {
    let what = match equivalence {
        Some(Equivalence::Intervals) => "an INTERVAL",
        Some(Equivalence::NestedFloats) => "rows or arrays of DOUBLE",
        Some(Equivalence::Floats) | None => return Ok(()),
    };
    let message = format!("GROUPING SETS, ROLLUP or CUBE of {what} is not supported");
    Err(fail(unsupported(Span::empty(), message)))
}
