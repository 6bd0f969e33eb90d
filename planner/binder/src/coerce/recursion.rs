//! Gives the columns of a recursive query the types of its first part.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::common::tree_node::Transformed;
use datafusion::datasource::cte_worktable::CteWorkTable;
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Expr, ExprSchemable as _, LogicalPlan, LogicalPlanBuilder, RecursiveQuery, TableScan,
};
use rainstorm_parser::visit::Rewrite as _;

/// Returns whether a scan reads the previous rows of a recursive query.
pub fn is_work_table(scan: &TableScan) -> bool {
    source_as_provider(&scan.source).is_ok_and(|table| table.is::<CteWorkTable>())
}

/// Analyzes both parts of a recursive query. The types of the first are final only after that, so the
/// second, which reads its rows, must wait for them.
pub fn analyze_recursion(
    query: &RecursiveQuery,
    analyze: impl Fn(LogicalPlan) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let first = analyze(LogicalPlan::clone(&query.static_term))?;
    let fields = first.schema().fields().iter().map(|it| it.as_ref().clone().with_nullable(true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let is_previous =
        |scan: &TableScan| is_work_table(scan) && scan.table_name.table() == query.name;
    let repeated = LogicalPlan::clone(&query.recursive_term).rewrite_up(|node| match node {
        LogicalPlan::TableScan(scan) if is_previous(&scan) => {
            let table = Arc::new(CteWorkTable::new(&query.name, Arc::clone(&schema)));
            let scan = LogicalPlanBuilder::scan(scan.table_name, provider_as_source(table), None)?;
            scan.build().map(Transformed::yes)
        }
        node => Ok(Transformed::no(node)),
    })?;
    let repeated = analyze(repeated.data)?;
    let own = repeated.schema();
    let columns = own.columns().into_iter().zip(schema.fields()).map(|(column, field)| {
        Ok(Expr::Column(column).cast_to(field.data_type(), own)?.alias(field.name()))
    });
    let columns = columns.collect::<Result<Vec<_>>>()?;
    let repeated = LogicalPlanBuilder::from(repeated).project(columns)?.build()?;
    RecursiveQuery::try_new(query.name.clone(), first.into(), repeated.into(), query.is_distinct)
        .map(LogicalPlan::RecursiveQuery)
}
