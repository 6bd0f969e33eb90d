//! Lowers window functions (OVER).

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use datafusion::common::internal_err;
use datafusion::error::Result;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction};
use datafusion::logical_expr::{Expr, Window};
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_binder::stream::{Derived, RunningCalls, column_of, goes_by_arrival, unaliased};
use rainstorm_core::graph::{
    ChangelogMode, Emit, OperatorSpec, OverAggregateSpec, OverCall, RunningAggregateSpec,
    RunningCall,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::Zone;
use rainstorm_core::wording::with_sql_types;
use rainstorm_functions::exact::exact_variant;

use super::keyed::Ordered;
use crate::lower::relation::Relation;
use crate::lower::{Coverage, EXPIRED_KEYS, Lowering};

impl Lowering<'_> {
    pub(in crate::lower) fn over(
        &mut self,
        window: &Window,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let calls = window.window_expr.iter().map(call_of).collect::<Result<Vec<_>>>()?;
        let Some(first) = calls.first().map(|call| &call.params) else {
            return internal_err!("a window without a call");
        };
        let by = (&first.partition_by, &first.order_by);
        if calls.iter().any(|call| (&call.params.partition_by, &call.params.order_by) != by) {
            return internal_err!("a window with several orders");
        }
        let running = RunningCalls::of(window, &below.properties);
        let is_by_arrival = running.as_ref().is_some_and(|it| it.order_by.is_empty())
            || goes_by_arrival(&first.order_by, window.input.schema(), &below.properties);
        if self.share == Coverage::Preferred && node.properties.bounded && !is_by_arrival {
            // The batch engine also computes it once, and needs no encoded sort keys.
            return self.refuse(node.plan);
        }
        let outputs = &window.schema.fields()[window.input.schema().fields().len()..];
        if let Some(running) = running {
            return self.running(running, &first.partition_by, outputs, below);
        }
        let Ordered { input, keys, order_by } =
            self.ordered(below, &first.partition_by, &first.order_by)?;
        let calls = calls.into_iter().zip(outputs);
        let calls = calls.map(|(call, output)| self.over_call(call, output, &input, window));
        let mut calls = calls.collect::<Result<Vec<_>>>()?;
        let changelog = node.properties.changes;
        let emit = if changelog == ChangelogMode::Retract { Emit::Changes } else { Emit::Final };
        if emit == Emit::Changes && self.version >= SemanticsVersion::V5 {
            let schema = input.schema(&self.flow)?;
            for call in &mut calls {
                make_exact(call, schema);
            }
        }
        if !node.properties.bounded {
            self.warn_of_over(&keys, &input.schema(&self.flow)?.fields().clone());
        }
        let spec = OverAggregateSpec {
            keys: keys.clone(),
            order_by,
            calls,
            input: below.properties.changes,
            emit,
        };
        self.append_by_keys(input, &keys, OperatorSpec::OverAggregate(spec), outputs, changelog)
    }

    fn running(
        &mut self,
        running: RunningCalls,
        keys: &[Expr],
        outputs: &[FieldRef],
        below: &Derived<'_>,
    ) -> Result<Relation> {
        if !below.properties.bounded && !keys.is_empty() && self.settings.state_ttl.is_none() {
            self.warn_of_growth("RunningAggregate keeps every key", EXPIRED_KEYS);
        }
        let time = running.order_by.first().and_then(|it| column_of(&it.expr, below.plan.schema()));
        let zone = time.map_or(Zone::UTC, |time| below.properties.zone_of(time));
        let Ordered { input, keys, order_by } = self.ordered(below, keys, &running.order_by)?;
        let calls =
            running.calls.into_iter().zip(outputs).map(|((call, frame, default), output)| {
                let aggregate =
                    self.call(&call, Arc::clone(output), &input, below.plan.schema())?;
                let default = default.map(|it| it.cast_to(output.data_type())).transpose()?;
                Ok(RunningCall { aggregate, frame, default })
            });
        let spec = RunningAggregateSpec {
            keys: keys.clone(),
            order_by,
            calls: calls.collect::<Result<_>>()?,
        };
        self.append_in(
            zone,
            input,
            &keys,
            OperatorSpec::RunningAggregate(spec),
            outputs,
            ChangelogMode::AppendOnly,
        )
    }

    pub(in crate::lower) fn warn_of_over(&mut self, keys: &[usize], fields: &[FieldRef]) {
        if keys.is_empty() {
            let warning = "OverAggregate keeps every row indefinitely, because any new row \
                can change earlier results";
            self.warn_if_unbounded(warning.to_owned());
        } else if self.settings.state_ttl.is_none() {
            let names = keys.iter().map(|key| fields[*key].name().as_str()).collect::<Vec<_>>();
            let by = with_sql_types(&names.join(", "));
            self.warn_of_growth(&format!("OverAggregate by {by} keeps every row"), EXPIRED_KEYS);
        }
    }

    fn over_call(
        &self,
        call: &WindowFunction,
        output: &FieldRef,
        input: &Relation,
        window: &Window,
    ) -> Result<OverCall> {
        let params = &call.params;
        let expr = |expr: &Expr| input.expr(&self.flow, expr, window.input.schema());
        Ok(OverCall {
            function: call.fun.clone(),
            args: params.args.iter().map(expr).collect::<Result<_>>()?,
            filter: params.filter.as_deref().map(expr).transpose()?,
            distinct: params.distinct,
            ignore_nulls: params.null_treatment == Some(NullTreatment::IgnoreNulls),
            frame: params.window_frame.clone(),
            output: Arc::clone(output),
        })
    }
}

/// Makes the sum of a sliding frame of floats independent of the rows before that frame.
fn make_exact(call: &mut OverCall, input: &SchemaRef) {
    let is_double =
        |arg: &PhysicalExprRef| arg.data_type(input).is_ok_and(|kind| kind == DataType::Float64);
    let slides = !call.frame.start_bound.is_unbounded() && !call.frame.end_bound.is_unbounded();
    if slides
        && !call.distinct
        && call.args.iter().all(is_double)
        && let Some(exact) = exact_variant(call.function.name())
    {
        call.function = exact.into();
    }
}

fn call_of(expr: &Expr) -> Result<&WindowFunction> {
    match unaliased(expr) {
        Expr::WindowFunction(call) => Ok(call),
        other => internal_err!("{other} is not a window function"),
    }
}
