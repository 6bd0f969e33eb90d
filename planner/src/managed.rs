//! Tells which tables are managed relations, whose changes are on the leader's timeline.

use std::sync::Arc;

use rainstorm_core::connector::timeline::Definition;

use crate::catalog::TableDefinition;
use crate::lower::stored_sink_of;

impl TableDefinition {
    /// Describes its storage if it is a table without a connector, or the served build of a view.
    #[doc(hidden)]
    #[must_use]
    pub fn managed(&self) -> Option<Arc<Definition>> {
        // The lines of a retract changelog are not rows, and cannot be replaced by key.
        if self.lines().is_some() && !self.has_upserts() {
            return None;
        }
        Definition::of_sink(&stored_sink_of(&self.stored())).map(Arc::new)
    }
}
