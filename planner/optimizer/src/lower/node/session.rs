//! Lowers the SESSION table function.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::logical_expr::{Expr, UserDefinedLogicalNodeCore, WindowFrame};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::{Column, is_not_null, lit};
use rainstorm_binder::stream::{Derived, SessionTable, WindowPart};
use rainstorm_core::graph::{
    ChangelogMode, ChangelogSessionSpec, Emit, OperatorSpec, OverAggregateSpec, OverCall,
    SessionAssignSpec, UpdatingSessionAssignSpec,
};
use rainstorm_core::time::Zone;
use rainstorm_functions::session_parts;

use super::keyed::Ordered;
use crate::lower::Lowering;
use crate::lower::relation::{Relation, operator_fields};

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
        let Ordered { mut input, keys, mut order_by } =
            self.ordered(below, &session.keys, &by_time)?;
        order_by[0].column =
            input.local_time(&mut self.flow, order_by[0].column, session.zone())?;
        let (time, gap_ms, changes) = (order_by[0].column, session.gap_ms, node.properties.changes);
        if !below.properties.keeps_windows_open() {
            let sessions = SessionAssignSpec { keys: keys.clone(), time, gap_ms };
            let spec = match session.emit.updates() {
                Some(updates) => UpdatingSessionAssignSpec { sessions, updates }.into(),
                None => OperatorSpec::SessionAssign(sessions),
            };
            return self.append_sessions(session, input, &keys, spec, changes);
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
            calls: window_columns(&time, gap_ms, session.zone()),
            input: below.properties.changes,
            emit: if changes == ChangelogMode::Retract { Emit::Changes } else { Emit::Final },
        });
        self.append_sessions(session, input, &keys, spec, changes)
    }

    /// Adds the operator that appends the columns of sessions.
    fn append_sessions(
        &mut self,
        session: &SessionTable,
        input: Relation,
        keys: &[usize],
        spec: OperatorSpec,
        changes: ChangelogMode,
    ) -> Result<Relation> {
        let zone = session.zone();
        let time = input.schema(&self.flow)?.fields().len() + WindowPart::Time as usize;
        let fired_at = session.schema().fields().last().filter(|_| session.is_of_lines);
        let added: Vec<_> = operator_fields(zone).into_iter().chain(fired_at.cloned()).collect();
        self.append_in(zone.unwrap_or(Zone::UTC), input, keys, spec, &added, changes)?.with_instant(
            &mut self.flow,
            time,
            zone,
        )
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
        let Ordered { mut input, keys, order_by } = self.ordered(below, &session.keys, &wanted)?;
        let sessions = SessionAssignSpec {
            keys: keys.clone(),
            time: input.local_time(&mut self.flow, order_by[0].column, session.zone())?,
            gap_ms: session.gap_ms,
        };
        let spec = ChangelogSessionSpec { sessions, kind: order_by[1].column };
        self.append_sessions(
            session,
            input,
            &keys,
            OperatorSpec::ChangelogSession(spec),
            ChangelogMode::AppendOnly,
        )
    }
}

fn window_columns(time: &PhysicalExprRef, gap_ms: i64, zone: Option<Zone>) -> Vec<OverCall> {
    let calls =
        session_parts().into_iter().zip(operator_fields(zone)).map(|(function, output)| OverCall {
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
