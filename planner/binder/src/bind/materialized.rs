//! Plans the scan of a materialized view.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::common::{ScalarValue, TableReference};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, TableSource, lit};
use rainstorm_catalog::{MaterializedView, TableDefinition};
use rainstorm_core::graph::CollectErrorsSpec;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use sqlparser::tokenizer::Span;

use super::relation::PlannedRelation;
use super::{Binder, physical};
use crate::privileges;

impl Binder<'_> {
    /// Reads the table of the served build, without its hidden key.
    pub(super) fn materialized(&self, view: &MaterializedView) -> Result<Arc<dyn TableSource>> {
        let MaterializedView { table: view, record, .. } = view;
        if record.served.is_none() {
            let message = format!("materialized view '{}' has not been populated yet", view.name);
            let error = SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message);
            return Err(fail(error.with_help("rainstorm.materialized_views shows its state")));
        }
        let stored = self.marked(view);
        let source = self.table_in_dialect(&stored)?;
        let has_hidden_key = stored.columns.len() > view.columns.len();
        if has_hidden_key || view.hides_columns() { visible(view, source) } else { Ok(source) }
    }

    /// Reads `ERRORS(view)`. A user who may not read the view's inputs gets NULL for their values.
    pub(super) fn errors(&self, table: &Arc<TableDefinition>) -> Result<Arc<dyn TableSource>> {
        let source = self.table_in_dialect(&self.marked(table))?;
        let Err(denied) = privileges::check_error_values(&table.name) else { return Ok(source) };
        if self.context.session.settings.is_view() {
            // The job of a view or a sink is planned without its owner.
            return Err(fail(denied));
        }
        let columns = table.columns.iter().map(|column| {
            if CollectErrorsSpec::PRIVATE.contains(&&*column.name) {
                lit(ScalarValue::Utf8View(None)).alias(&column.name)
            } else {
                physical(&column.name)
            }
        });
        projected(table, source, columns)
    }
}

/// Gives the scan of a table the columns that the query sees, unless it has them.
pub(super) fn with_names(
    table: &TableDefinition,
    source: Arc<dyn TableSource>,
) -> Result<Arc<dyn TableSource>> {
    if table.hides_columns() || table.has_renamed_columns() {
        visible(table, source)
    } else {
        Ok(source)
    }
}

/// Leaves only the columns of a table that the query sees, and names them.
fn visible(table: &TableDefinition, source: Arc<dyn TableSource>) -> Result<Arc<dyn TableSource>> {
    let columns =
        table.visible_columns().into_iter().map(|column| match table.id_of(&column.name) {
            id if id == column.name => physical(id),
            id => physical(id)
                .alias_qualified(Some(TableReference::bare(table.name.as_str())), &column.name),
        });
    projected(table, source, columns)
}

fn projected(
    table: &TableDefinition,
    source: Arc<dyn TableSource>,
    columns: impl Iterator<Item = Expr>,
) -> Result<Arc<dyn TableSource>> {
    let plan = if let Some(plan) = source.get_logical_plan().map(Cow::into_owned) {
        plan
    } else {
        let name = TableReference::bare(table.name.as_str());
        LogicalPlanBuilder::scan(name, source, None)?.build()?
    };
    let plan = LogicalPlanBuilder::from(plan).project(columns)?.build()?;
    Ok(Arc::new(PlannedRelation::new(plan)))
}
