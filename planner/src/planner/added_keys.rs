//! Passes a primary key that ALTER TABLE has added on to sinks, and keeps it while they rely on it.
//!
//! Such a table is append-only until its first UPDATE or DELETE, and a view of append-only rows is stored
//! without a key. A sink outlives that change, so it takes the key that its input will have afterwards.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_binder::privileges;
use rainstorm_catalog::{Catalog, MaterializedView, TableDefinition};
use rainstorm_parser::error::SqlError;

use super::ScriptPlanner;
use super::inputs::{refusal, session_of};
use super::mutable::readers_where;

/// Returns whether a view reads a table with an added key, directly or through append-only views.
pub(super) fn reads_added_key(catalog: &Catalog, view: &MaterializedView) -> bool {
    let mut inputs = view.record.relations.iter().filter_map(|name| catalog.exact_table(name));
    inputs.any(|input| match MaterializedView::of(input) {
        Some(own) => !input.is_mutable() && reads_added_key(catalog, &own),
        None => !input.added_key().is_empty(),
    })
}

impl ScriptPlanner<'_> {
    /// Returns the key that a view gets once the tables with an added key have had an UPDATE.
    pub(super) fn key_after_updates(
        &self,
        catalog: &Catalog,
        view: &MaterializedView,
    ) -> Vec<String> {
        let _others = privileges::unrestricted();
        let updated = self.after_updates(&mut session_of(catalog), view);
        updated.map_or_default(|updated| updated.table.primary_key.clone())
    }

    /// Returns a view as it would be rebuilt after those updates, and changes its inputs in the session likewise.
    fn after_updates(
        &self,
        session: &mut Session,
        view: &MaterializedView,
    ) -> Option<MaterializedView> {
        for name in &view.record.relations {
            let input = session.catalog.exact_table(name).filter(|input| !input.is_mutable());
            let Some(mut input) = input.cloned() else { continue };
            if !input.added_key().is_empty() {
                Arc::make_mut(&mut input).attributes.is_mutable = true;
            } else if let Some(own) = MaterializedView::of(&input)
                && reads_added_key(&session.catalog, &own)
            {
                input = self.after_updates(session, &own).unwrap_or(own).table;
            }
            session.catalog.put_table(input);
        }
        let layout = self.definer(true).defined_again(session, view).ok()?.layout();
        Some(view.with_layout(layout, 0))
    }

    /// Refuses a change that removes the added key of a table, if a sink has taken its own key from that.
    pub(super) fn check_sinks_keep_keys(
        &self,
        [before, after]: [&Catalog; 2],
        old: &TableDefinition,
    ) -> Result<(), SqlError> {
        let is_kept = after.exact_table(&old.name).is_some_and(|new| new.has_key_of(old));
        if old.added_key().is_empty() || is_kept {
            return Ok(());
        }
        for sink in readers_where(before, std::slice::from_ref(&old.name), |_| true) {
            if let Some(target) = sink.table.sink_target()
                && !(target.is_key_declared || target.key.is_empty())
                && reads_added_key(before, &sink)
                && self.key_after_updates(after, &sink) != target.key
            {
                let cause = format!("{sink} relies on its key ({})", old.added_key().join(", "));
                return Err(refusal(&old.name, &cause));
            }
        }
        Ok(())
    }
}
