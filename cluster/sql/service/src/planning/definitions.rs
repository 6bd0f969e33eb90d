//! Watches the catalog and the users together.

use rainstorm_planner::Needs;
use rainstorm_planner::error::{SqlError, SqlErrors};
use tokio::sync::watch;

use super::ScriptPlanner;
use crate::events::Stop;

/// Announces the changes of the catalog and of the users.
pub(crate) struct DefinitionChanges {
    catalog: watch::Receiver<()>,
    users: watch::Receiver<()>,
}

impl DefinitionChanges {
    /// Returns whether there has been a change since the last call.
    pub(crate) fn take(&mut self) -> bool {
        let has_catalog_changed = self.catalog.borrow_and_update().has_changed();
        self.users.borrow_and_update().has_changed() || has_catalog_changed
    }

    /// Waits for a change, and takes it. It is cancel safe.
    pub(crate) async fn next(&mut self) {
        tokio::select! {
            biased;
            Ok(()) = self.catalog.changed() => {}
            Ok(()) = self.users.changed() => {}
            else => std::future::pending().await,
        }
    }
}

impl ScriptPlanner {
    pub(crate) fn definition_changes(&self) -> DefinitionChanges {
        DefinitionChanges { catalog: self.catalog.changes(), users: self.users.changes() }
    }

    /// Waits until the user with this `login` lacks one of the privileges that a script needs.
    pub(crate) async fn until_revoked(
        &self,
        needs: &Needs,
        login: Option<&str>,
        transaction: Option<&str>,
    ) -> Result<(), Stop> {
        let mut changes = self.definition_changes();
        loop {
            let snapshot = self.seen_by(transaction).await?.snapshot;
            let accounts = self.users.for_planner().await?;
            if let Err(error) = needs.check_for(login, &snapshot.catalog, &accounts) {
                return Err(SqlErrors::from(SqlError { line: 0, ..error }).into());
            }
            changes.next().await;
        }
    }
}
