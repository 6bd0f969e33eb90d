//! Chooses how a scan reads a managed relation, and marks it.

use std::sync::Arc;

use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::timeline::{Definition, Following, Reads};

use super::Binder;
use crate::inspect::describe;
use crate::settings::TimelineUse;

/// What a query reads of its managed relations, unless it is the query of a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scans {
    /// Their rows, wherever the query needs no files.
    Rows,
    /// Their files. The state of a job with checkpoints depends on the operators that read them.
    Files,
}

impl Binder<'_> {
    /// Returns the plain table that is scanned for a table or a materialized view.
    pub(super) fn marked(&self, table: &Arc<TableDefinition>) -> Arc<TableDefinition> {
        let plain = || {
            if table.is_materialized_view() { Arc::new(table.stored()) } else { Arc::clone(table) }
        };
        let is_on = self.context.session.settings.timeline() != TimelineUse::None;
        let relation = (is_on && table.scan_mark().is_none()).then(|| table.managed()).flatten();
        let Some(relation) = relation else { return plain() };
        let mut stored = table.stored();
        let Some(reads) = self.reads(&stored, &relation) else { return plain() };
        let changes = match reads {
            Reads::Rows => !relation.key.is_empty(),
            other => other == Reads::Ticks(Following::Changes),
        };
        if changes && !self.versioned.contains(&table.name) {
            // A row of any age can change, so no window may close.
            stored.watermark = None;
        }
        Arc::new(stored.marked(relation, reads))
    }

    /// Returns `None` if the scan reads files without regard to the timeline.
    fn reads(&self, table: &TableDefinition, relation: &Definition) -> Option<Reads> {
        let hinted = table.with_options(&self.hint.options());
        if hinted.options.get("path") != table.options.get("path") {
            return None;
        }
        let is_view = self.context.session.settings.is_view();
        if relation.is_log {
            let is_followed = is_view && !describe(&hinted).ok()?.bounded;
            return Some(if is_followed { Reads::Ticks(Following::Offsets) } else { Reads::Rows });
        }
        if is_view {
            let following =
                if table.is_mutable() { Following::Changes } else { Following::Insertions };
            let needs_versions = table.has_versions() && self.versioned.contains(&table.name);
            return (!table.has_metadata() && !needs_versions).then_some(Reads::Ticks(following));
        }
        // A lookup join may read the table again and again.
        let is_reloaded = hinted.implementation()?.lookups().answers_lookups(&hinted.options);
        if is_reloaded || !describe(&hinted).ok()?.bounded {
            return None;
        }
        let needs_versions = !relation.key.is_empty() && self.versioned.contains(&table.name);
        let needs_files = self.scans == Scans::Files || needs_versions || table.has_metadata();
        Some(if needs_files { Reads::Files } else { Reads::Rows })
    }
}
