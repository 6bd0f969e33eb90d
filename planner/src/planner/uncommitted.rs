//! Lets a transaction use the materialized views that it has created or replaced. Their builds start
//! only when it commits.

use std::sync::Arc;

use rainstorm_catalog::syntax::pin::Pin;
use rainstorm_catalog::{Catalog, MaterializedView, Relation, TableDefinition, ViewDefinition};
use rainstorm_parser::parse::parse_script_in;
use rainstorm_parser::settings::{Settings, TimelineUse};
use rainstorm_parser::syntax::{Statement, TableCommand};

use super::ScriptPlanner;

impl ScriptPlanner<'_> {
    /// Lets definitions use the new views as if they were built.
    pub(super) fn assume_uncommitted_served(&mut self) {
        let names = self.session.uncommitted_views.keys();
        let views =
            names.filter_map(|name| MaterializedView::of(self.session.catalog.exact_table(name)?));
        let unbuilt: Vec<_> = views.filter(|view| view.record.served.is_none()).collect();
        for view in unbuilt {
            self.assume_served(&view, view.record.build);
        }
    }

    /// Hides each such view behind a temporary view with its query. Returns the temporary objects as they
    /// were, or `None` if there are no such views.
    pub(super) fn inline_uncommitted(&mut self) -> Option<Catalog> {
        let views = &self.session.uncommitted_views;
        let before = (!views.is_empty()).then(|| self.session.temporary.clone())?;
        for (name, view) in views.iter().filter(|(name, _)| before.exact_relation(name).is_none()) {
            if let Some(view) = plain_view(name, view) {
                self.session.temporary.put_relation(Relation::View(Arc::new(view)));
            }
        }
        Some(before)
    }

    /// Undoes [`inline_uncommitted`](Self::inline_uncommitted), and keeps the new temporary objects.
    pub(super) fn forget_inlined(&mut self, before: &Catalog) {
        for name in self.session.uncommitted_views.keys() {
            if before.exact_relation(name).is_none() {
                self.session.temporary.remove_exact_relation(name);
            }
        }
        if self.session.temporary.differences_since(before).is_empty() {
            self.session.temporary = before.clone();
        }
    }
}

/// Returns whether a statement runs a query.
pub(super) fn reads_rows(statement: &Statement) -> bool {
    match statement {
        Statement::Query(_) | Statement::Insert(_) => true,
        Statement::Explain(inner) | Statement::Analyze(inner) => reads_rows(inner),
        Statement::Table(command) => matches!(
            **command,
            TableCommand::CreateAs { .. }
                | TableCommand::Write(_)
                | TableCommand::With(_)
                | TableCommand::Copy { .. }
        ),
        _ => false,
    }
}

fn plain_view(name: &str, table: &TableDefinition) -> Option<ViewDefinition> {
    let view = table.view()?;
    let settings = Settings::of_view(&view.record.settings, TimelineUse::None).ok()?;
    let parsed = parse_script_in(&view.query, settings.is_postgres()).ok()?.pop()?;
    let Statement::Query(mut query) = parsed.statement else { return None };
    Pin::of(settings.semantics()).attach(&mut query);
    Some(ViewDefinition {
        name: name.to_owned(),
        columns: table.columns.iter().map(|column| column.name.clone()).collect(),
        query: (*query).into(),
        query_sql: view.query.clone(),
        temporary: true,
        comment: None,
    })
}
