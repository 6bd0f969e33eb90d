//! Lowers the SESSION table function.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::logical_expr::{Expr, UserDefinedLogicalNodeCore, WindowFrame};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{Column, is_not_null, lit};
use rainstorm_engine::function::session_parts;
use rainstorm_engine::graph::{
    ChangelogMode, ChangelogSessionSpec, Emit, OperatorSpec, OverAggregateSpec, OverCall,
    SessionAssignSpec,
};

use super::keyed::Ordered;
use crate::lower::Lowering;
use crate::lower::relation::{Relation, window_fields};
use crate::stream::{Derived, SessionTable};

impl Lowering<'_> {
    pub(in crate::lower) fn session(
        &mut self,
        session: &SessionTable,
        node: &Derived<'_>,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        if session.is_of_lines {
            return self.sessions_of_lines(session, below);
        }
        let by_time = [session.time.clone().sort(true, true)];
        let Ordered { mut input, keys, order_by } = self.ordered(below, &session.keys, &by_time)?;
        let (time, gap_ms, changes) = (order_by[0].column, session.gap_ms, node.properties.changes);
        if !below.properties.keeps_windows_open() {
            let spec =
                OperatorSpec::SessionAssign(SessionAssignSpec { keys: keys.clone(), time, gap_ms });
            return self.append_by_keys(input, &keys, spec, &window_fields(), changes);
        }
        // No session is ever final: an insertion may merge two, and a retraction may split one.
        let schema = Arc::clone(input.schema(&self.flow)?);
        if !node.properties.bounded {
            self.warn_of_over(&keys, schema.fields());
        }
        let time: PhysicalExprRef = Arc::new(Column::new(schema.field(time).name(), time));
        let has_time = OperatorSpec::Filter(is_not_null(Arc::clone(&time))?);
        for node in &mut input.nodes {
            *node = self.flow.chain(*node, has_time.clone(), Arc::clone(&schema), Some);
        }
        let spec = OperatorSpec::OverAggregate(OverAggregateSpec {
            keys: keys.clone(),
            order_by,
            calls: window_columns(&time, gap_ms),
            input: below.properties.changes,
            emit: if changes == ChangelogMode::Retract { Emit::Changes } else { Emit::Final },
        });
        self.append_by_keys(input, &keys, spec, &window_fields(), changes)
    }

    fn sessions_of_lines(
        &mut self,
        session: &SessionTable,
        below: &Derived<'_>,
    ) -> Result<Relation> {
        let kind = below.plan.schema().iter().last().map(Expr::from);
        let wanted: Vec<_> = std::iter::once(session.time.clone())
            .chain(kind)
            .map(|it| it.sort(true, true))
            .collect();
        let Ordered { input, keys, order_by } = self.ordered(below, &session.keys, &wanted)?;
        let sessions = SessionAssignSpec {
            keys: keys.clone(),
            time: order_by[0].column,
            gap_ms: session.gap_ms,
        };
        let spec = ChangelogSessionSpec { sessions, kind: order_by[1].column };
        let added = &session.schema().fields()[below.plan.schema().fields().len()..];
        self.append_by_keys(
            input,
            &keys,
            OperatorSpec::ChangelogSession(spec),
            added,
            ChangelogMode::AppendOnly,
        )
    }
}

fn window_columns(time: &PhysicalExprRef, gap_ms: i64) -> Vec<OverCall> {
    let calls =
        session_parts().into_iter().zip(window_fields()).map(|(function, output)| OverCall {
            function: function.into(),
            args: vec![Arc::clone(time), lit(gap_ms)],
            filter: None,
            distinct: false,
            ignore_nulls: false,
            frame: WindowFrame::new(None),
            output,
        });
    calls.collect()
}
