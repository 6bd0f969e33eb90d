//! Chooses how a scan reads a managed relation, and marks it.

use std::sync::Arc;

use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::timeline::{Definition, Following, Reads};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::settings::{Cursors, LogRows, RuntimeMode, TimelineUse};

use super::Binder;
use crate::infer::choose;
use crate::inspect::describe;

/// What a query reads of its managed relations, unless it is the query of a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scans {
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
        if relation.is_log && self.context.session.settings.log_rows == LogRows::Present {
            let mode = stored.options.entry("scan.bounded.mode".to_owned());
            mode.or_insert_with(|| "latest-offset".to_owned());
        }
        let Some(reads) = self.reads(&stored, &relation) else { return plain() };
        let changes = match reads {
            Reads::Rows => !relation.key.is_empty(),
            other => other.has_weights(),
        };
        if changes && !self.versioned.contains(&table.name) {
            // A row of any age can change, so no window may close.
            stored.watermark = None;
        }
        let mut scanned = stored.marked(relation, reads);
        if self.sees_added_key(&scanned, reads) {
            scanned.primary_key = scanned.added_key().to_vec();
        }
        Arc::new(scanned)
    }

    /// Returns whether a scan relies on a primary key that ALTER TABLE has added. Only views and sinks do,
    /// because the catalog knows them and can refuse to drop that key.
    fn sees_added_key(&self, table: &TableDefinition, reads: Reads) -> bool {
        let is_sufficient = match reads {
            Reads::Ticks(Following::Insertions) => true,
            // A join by event time needs every version of a row, and a tick has only the last.
            Reads::Ticks(Following::Changes) => table.watermark.is_none(),
            _ => false,
        };
        is_sufficient
            && !table.added_key().is_empty()
            && self.context.semantics().version >= SemanticsVersion::V5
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
        let is_versioned = self.versioned.contains(&table.name);
        if is_view {
            let following = match (is_versioned && table.has_versions(), table.is_mutable()) {
                _ if table.has_metadata() => return None,
                (true, _) => self.ticks_versions().then_some(Following::Versions)?,
                (false, true) => Following::Changes,
                (false, false) => Following::Insertions,
            };
            return Some(Reads::Ticks(following));
        }
        // A lookup join may read the table again and again.
        if hinted.implementation()?.lookups().answers_lookups(&hinted.options) {
            return None;
        }
        let is_batch = self.context.session.settings.runtime_mode() == RuntimeMode::Batch;
        if !describe(&hinted).ok()?.bounded && !is_batch {
            let has_cursor = match self.context.session.settings.cursors {
                Cursors::None => false,
                Cursors::Mutable => table.is_mutable(),
                Cursors::All => table.is_mutable() || !table.constraints.is_append_only,
            };
            let needs_files = table.has_metadata()
                || is_versioned && (table.has_versions() || relation.key.is_empty());
            return (has_cursor && !needs_files).then_some(Reads::Cursor);
        }
        let needs_versions = !relation.key.is_empty() && is_versioned;
        let needs_files = self.scans == Scans::Files || needs_versions || table.has_metadata();
        Some(if needs_files { Reads::Files } else { Reads::Rows })
    }

    /// Returns whether a view reads its versioned tables at its ticks. A build of release 0.3 polls them.
    fn ticks_versions(&self) -> bool {
        self.context.semantics().version >= SemanticsVersion::V4
            && choose("versioned tables", &|| Some("at ticks".to_owned())).is_some()
    }
}
