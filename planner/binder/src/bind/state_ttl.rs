//! Plans `SELECT /*+ STATE_TTL(…) */`.
//!
//! DataFusion's relation planners see tables but not the SELECT around them. So each hinted table
//! is first wrapped in parentheses whose alias carries the TTL.

use std::ops::ControlFlow;

use datafusion::error::Result;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use rainstorm_parser::hint;
use rainstorm_parser::settings::parse_duration;
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{Ident, Query, Select, TableAlias, TableFactor, TableWithJoins, VisitorMut};

use crate::stream::{StateTtl, plan_of};

/// The prefix of the alias that carries a TTL. The duration follows it.
const MARK: &str = "time to live ";

/// Wraps hinted tables in parentheses, and plans the wrapped tables.
#[derive(Debug)]
pub(super) struct StateTtlPlanner;

pub(super) fn mark_tables(query: &mut Query) {
    let _ = visit_mut(query, &mut StateTtlPlanner);
}

impl VisitorMut for StateTtlPlanner {
    type Break = ();

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let hints = std::mem::take(&mut select.optimizer_hints);
        for (input, hint) in hint::inputs(select)
            .zip(hints)
            .filter(|(_, hint)| !["", hint::ORDERED].contains(&hint.text.as_str()))
        {
            let name = Ident::new(format!("{MARK}{}", hint.text));
            *input = TableFactor::NestedJoin {
                table_with_joins: Box::new(TableWithJoins {
                    relation: input.clone(),
                    joins: Vec::new(),
                }),
                alias: Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None }),
            };
        }
        ControlFlow::Continue(())
    }
}

impl RelationPlanner for StateTtlPlanner {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if let TableFactor::NestedJoin { table_with_joins, alias: Some(alias) } = &relation
            && let Some(ttl) = alias.name.value.strip_prefix(MARK).and_then(parse_duration)
        {
            let input = context.plan(table_with_joins.relation.clone())?;
            return Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(
                plan_of(StateTtl { input, ttl }),
                None,
            ))));
        }
        Ok(RelationPlanning::Original(Box::new(relation)))
    }
}
