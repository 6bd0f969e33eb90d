//! Plans `table FOR SYSTEM_TIME AS OF time`, the right side of a lookup join or a temporal join.

use std::collections::BTreeSet;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::ast::{Expr as SqlExpr, Spanned, TableFactor, TableVersion};

use crate::stream::{AsOf, PROCTIME, TemporalTable, plan_of, version_time};

/// Plans tables with FOR SYSTEM_TIME AS OF, which DataFusion would ignore.
#[derive(Debug)]
pub(super) struct TemporalTablePlanner {
    pub(super) is_utc: bool,
}

impl RelationPlanner for TemporalTablePlanner {
    fn plan_relation(
        &self,
        mut relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let span = relation.span();
        let TableFactor::Table { alias, version, .. } = &mut relation else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let name = match version.take() {
            None => return Ok(RelationPlanning::Original(Box::new(relation))),
            Some(TableVersion::ForSystemTimeAsOf(time)) => time_name(&time)?,
            Some(other) => {
                return Err(fail(
                    unsupported(span, format!("{other} is not supported")).with_help(
                        "FOR SYSTEM_TIME AS OF takes an event time or a processing time",
                    ),
                ));
            }
        };
        let alias = alias.take();
        let input = context.plan(relation)?;
        let plan = plan_of(TemporalTable { input, time: AsOf::Time { name, is_utc: self.is_utc } });
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, alias))))
    }
}

fn time_name(time: &SqlExpr) -> Result<String> {
    match time {
        SqlExpr::Identifier(name) => Ok(name.value.clone()),
        SqlExpr::CompoundIdentifier(names) => {
            Ok(names.iter().map(|name| name.value.as_str()).collect::<Vec<_>>().join("."))
        }
        SqlExpr::Function(call) if call.name.to_string().eq_ignore_ascii_case("proctime") => {
            Ok(PROCTIME.to_owned())
        }
        other => Err(fail(
            unsupported(other.span(), "FOR SYSTEM_TIME AS OF an expression is not supported")
                .with_help("use the event time of the left side, or PROCTIME()"),
        )),
    }
}

/// Checks the time in each FOR SYSTEM_TIME AS OF. Returns the names of the tables of which a join
/// reads versions.
pub(super) fn versioned_tables(plan: &LogicalPlan) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    plan.walk_with_subqueries(|node| {
        let LogicalPlan::Join(join) = node else { return Ok(TreeNodeRecursion::Continue) };
        if version_time(join)?.is_none() {
            return Ok(TreeNodeRecursion::Continue);
        }
        join.right.apply(|node| {
            if let LogicalPlan::TableScan(scan) = node {
                names.extend(CatalogTable::definition_of(&scan.source).map(|it| it.name.clone()));
            }
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(names)
}
