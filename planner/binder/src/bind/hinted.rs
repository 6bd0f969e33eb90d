//! Applies the options of `table /*+ OPTIONS(…) */` to the table's scan.

use std::sync::{Arc, Mutex};

use datafusion::common::TableReference;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};
use rainstorm_base::sync::lock;
use rainstorm_catalog::CatalogTable;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_parser::hint;
use rainstorm_parser::syntax::TableOption;
use sqlparser::ast::TableFactor;

/// The hint of the table that is being planned. It may decide the form of the table's scan.
#[derive(Debug, Default)]
pub(super) struct CurrentHint(Mutex<Vec<TableOption>>);

impl CurrentHint {
    pub(super) fn options(&self) -> Vec<TableOption> {
        lock(&self.0).clone()
    }

    fn during<T>(&self, options: &[TableOption], plan: impl FnOnce() -> T) -> T {
        *lock(&self.0) = options.to_vec();
        let planned = plan();
        lock(&self.0).clear();
        planned
    }
}

/// Plans tables with OPTIONS hints, which name resolution has already validated.
#[derive(Debug)]
pub(super) struct HintedTablePlanner {
    version: SemanticsVersion,
    current: Arc<CurrentHint>,
    /// The distinct hints of the query so far, as keys and values.
    known: Mutex<Vec<Vec<(String, String)>>>,
}

impl HintedTablePlanner {
    pub(super) fn new(version: SemanticsVersion, current: Arc<CurrentHint>) -> Self {
        Self { version, current, known: Mutex::default() }
    }

    /// Makes a plan unequal to those that read the table with other options.
    ///
    /// DataFusion compares scans without their sources, and evaluates equal subqueries once. An alias
    /// takes part in the comparison, and a second one restores the table's name.
    fn distinguished(&self, plan: LogicalPlan, options: &[TableOption]) -> Result<LogicalPlan> {
        let table = plan.schema().iter().find_map(|(table, _)| table.cloned());
        let Some(table) = table.filter(|_| self.version >= SemanticsVersion::V3) else {
            return Ok(plan);
        };
        let own: Vec<_> = options.iter().map(|it| (it.key.clone(), it.value.clone())).collect();
        let mut known = lock(&self.known);
        let index = known.iter().position(|hint| *hint == own).unwrap_or(known.len());
        if index == known.len() {
            known.push(own);
        }
        let name = TableReference::bare(format!("options {}", index + 1));
        LogicalPlanBuilder::from(plan).alias(name)?.alias(table)?.build()
    }
}

impl RelationPlanner for HintedTablePlanner {
    fn plan_relation(
        &self,
        mut relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let TableFactor::Table { alias, with_hints, .. } = &mut relation else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        if with_hints.is_empty() {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        }
        let options = hint::options(&std::mem::take(with_hints));
        let alias = alias.take();
        let plan = self.current.during(&options, || context.plan(relation))?;
        let plan = self.distinguished(with_options(plan, &options)?, &options)?;
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, alias))))
    }
}

/// Applies these options to the only table that a plan reads.
fn with_options(plan: LogicalPlan, options: &[TableOption]) -> Result<LogicalPlan> {
    let hinted = plan.transform_up(|node| {
        let LogicalPlan::TableScan(mut scan) = node else { return Ok(Transformed::no(node)) };
        if let Some(table) = CatalogTable::definition_of(&scan.source) {
            scan.source = Arc::new(CatalogTable::new(Arc::new(table.with_options(options))));
        }
        Ok(Transformed::yes(LogicalPlan::TableScan(scan)))
    })?;
    Ok(hinted.data)
}
