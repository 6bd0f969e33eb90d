//! The rules for sinks whose tables hold documents, as a search index does.

use rainstorm_catalog::{Catalog, MaterializedView, RelationKind};
use rainstorm_core::connector::named;
use rainstorm_parser::parse::parse_script_in;
use rainstorm_parser::settings::Settings;
use rainstorm_parser::syntax::{CreateSink, Statement};
use sqlparser::ast::{Expr, GroupByExpr, SelectItem, SetExpr};

use super::ScriptPlanner;

impl ScriptPlanner<'_> {
    /// Returns the default key of a sink of documents, if it is a part of its relation's key.
    ///
    /// After `GROUP BY t.id`, the key of a view also has the selected columns that depend on `t.id`. Applications
    /// look documents up by their ids, so those must have only what the user has grouped by.
    pub(super) fn key_of_documents(&self, create: &CreateSink) -> Option<Vec<String>> {
        let connector = create.options.iter().find(|option| option.key == "connector")?;
        named(&connector.value)?.document_store()?;
        let RelationKind::MaterializedView(view) =
            self.session.relation(&create.from.value)?.kind()
        else {
            return None;
        };
        let grouped = grouped_columns(&view)?;
        let key = &view.table.primary_key;
        let is_part = (1..key.len()).contains(&grouped.len())
            && grouped.iter().all(|column| key.contains(column));
        is_part.then_some(grouped)
    }

    /// Returns a warning if another sink writes where a new sink of documents does.
    pub(super) fn warning_of_overlap(&self, sink: &MaterializedView) -> Option<String> {
        let own = sink.table.sink_target().filter(|_| sink.table.is_sink_of_documents())?;
        let connector = named(&own.connector)?;
        let mut others = self
            .session
            .layers()
            .flat_map(Catalog::tables)
            .filter(|other| other.name != sink.table.name);
        let other = others.find(|other| {
            other
                .sink_target()
                .is_some_and(|target| connector.writing().overlap(&own.options, &target.options))
        })?;
        Some(format!(
            "{sink} shares its index or its prefix with sink '{}', so VERIFY of one can report the \
             rows of the other as extra",
            other.name
        ))
    }
}

/// Returns the columns of a view's GROUP BY as it is written, if the view selects them all.
fn grouped_columns(view: &MaterializedView) -> Option<Vec<String>> {
    let parsed = parse_script_in(&view.query, Settings::is_postgres_view(&view.record.settings))
        .ok()?
        .pop()?;
    let Statement::Query(query) = parsed.statement else { return None };
    let SetExpr::Select(select) = &*query.body else { return None };
    let GroupByExpr::Expressions(groups, _) = &select.group_by else { return None };
    let selected = select.projection.iter().map(|item| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    });
    let selected: Vec<&Expr> = selected.collect::<Option<_>>()?;
    let column = |group: &Expr| {
        let index = match group.to_string().parse::<usize>() {
            Ok(ordinal) => ordinal.checked_sub(1)?,
            Err(_) => selected.iter().position(|expr| *expr == group)?,
        };
        Some(view.table.columns.get(index)?.name.clone())
    };
    groups.iter().map(column).collect()
}
