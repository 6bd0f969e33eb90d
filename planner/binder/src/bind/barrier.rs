//! Marks the views whose rows a user may read although it may not read their tables.
//!
//! A predicate that fails on a row reveals that row. So filter pushdown moves no such predicate below the
//! mark, where it would meet the rows that the view leaves out.

use datafusion::common::TableReference;
use datafusion::error::Result;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};
use rainstorm_catalog::ViewDefinition;
use rainstorm_parser::settings::Settings;

use crate::infer::choose;
use crate::inspect::SECURITY_BARRIER;
use crate::privileges;

/// Binds a view, and marks its plan if the settings ask for that, or if it reads hidden rows.
pub(super) fn with_barrier(
    view: &ViewDefinition,
    settings: &Settings,
    bind: impl FnOnce() -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    let before = privileges::hidden_reads();
    let plan = bind()?;
    let hides_rows = privileges::hidden_reads() > before;
    // A job is restored without its user, so it stores the choice.
    let subject = format!("{SECURITY_BARRIER} of {}", view.name);
    let is_chosen = privileges::is_for_user()
        && choose(&subject, &|| hides_rows.then(|| "yes".to_owned())).is_some();
    if !is_chosen && !settings.has_view_barriers() {
        return Ok(plan);
    }
    LogicalPlanBuilder::from(plan).alias(TableReference::bare(SECURITY_BARRIER))?.build()
}
