//! Plans ASOF joins as inner and left joins whose right side is marked.
//!
//! A relation planner does not see the join around a table. So the right side is first wrapped in
//! parentheses with a reserved alias.

use std::ops::ControlFlow;

use datafusion::error::Result;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use rainstorm_parser::parse::tree::is_true;
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{
    BinaryOperator, Expr, Ident, JoinConstraint, JoinOperator, Query, Select, TableAlias,
    TableFactor, TableWithJoins, VisitorMut,
};

use crate::stream::{AsOf, TemporalTable, plan_of};

const MARK: &str = "\0as of";

/// Marks the right sides of ASOF joins, and plans the marked tables.
#[derive(Debug)]
pub(super) struct AsOfPlanner;

pub(super) fn mark_joins(query: &mut Query) {
    let _ = visit_mut(query, &mut AsOfPlanner);
}

fn mark(tables: &mut TableWithJoins) {
    for join in &mut tables.joins {
        let JoinOperator::AsOf { match_condition, constraint } = join.join_operator.clone() else {
            continue;
        };
        let condition = JoinConstraint::On(match constraint {
            JoinConstraint::On(on) if is_true(&match_condition) => on,
            JoinConstraint::On(on) => Expr::BinaryOp {
                left: Box::new(on),
                op: BinaryOperator::And,
                right: Box::new(match_condition),
            },
            // The resolver has replaced USING.
            _ => match_condition,
        });
        let is_left = std::mem::take(&mut join.global);
        join.join_operator =
            if is_left { JoinOperator::Left(condition) } else { JoinOperator::Inner(condition) };
        let table = TableWithJoins { relation: join.relation.clone(), joins: Vec::new() };
        let name = Ident::new(MARK);
        join.relation = TableFactor::NestedJoin {
            table_with_joins: Box::new(table),
            alias: Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None }),
        };
    }
}

impl VisitorMut for AsOfPlanner {
    type Break = ();

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        select.from.iter_mut().for_each(mark);
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::NestedJoin { table_with_joins, .. } = factor {
            mark(table_with_joins);
        }
        ControlFlow::Continue(())
    }
}

impl RelationPlanner for AsOfPlanner {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        if let TableFactor::NestedJoin { table_with_joins, alias: Some(alias) } = &relation
            && alias.name.value == MARK
        {
            let input = context.plan(table_with_joins.relation.clone())?;
            let plan = plan_of(TemporalTable { input, time: AsOf::Condition });
            return Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, None))));
        }
        Ok(RelationPlanning::Original(Box::new(relation)))
    }
}
