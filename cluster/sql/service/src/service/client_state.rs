//! What a PostgreSQL connection keeps for its session, and exchanges with the leader in each statement.

use rainstorm_base::sync::lock;
use rainstorm_macros::boxed;
use rainstorm_planner::prepared::StatementText;
use rainstorm_proto::client::{Finished, SettingChange};

use super::error::Result;
use super::session::Session;

/// What the statements of a session have reported when they finished.
#[derive(Debug, Default)]
pub(super) struct Reported {
    changes: Vec<SettingChange>,
    /// The token of its advisory locks, if it holds any.
    pub(super) advisory_locks: Option<String>,
}

impl Reported {
    pub(super) fn add(&mut self, finished: Finished) {
        self.changes.extend(finished.changes);
        if let Some(token) = finished.advisory_locks {
            self.advisory_locks = Some(token).filter(|token| !token.is_empty());
        }
    }
}

impl Session {
    /// Sends a variable with each later statement, or stops that.
    #[doc(hidden)]
    pub fn set_variable(&mut self, name: String, value: Option<&str>) {
        match value {
            Some(value) => self.variables.insert(name, value.to_owned()),
            None => self.variables.remove(&name),
        };
    }

    /// Returns the calls of `set_config` since the last call. The connection makes these changes.
    #[doc(hidden)]
    pub fn take_setting_changes(&mut self) -> Vec<SettingChange> {
        std::mem::take(&mut lock(&self.reported).changes)
    }

    /// Releases its advisory locks.
    #[doc(hidden)]
    #[boxed]
    pub async fn unlock_all(&mut self) -> Result<()> {
        if lock(&self.reported).advisory_locks.is_some() {
            for statement in StatementText::split("SELECT pg_advisory_unlock_all()")? {
                self.execute(&statement, &[]).await?.finish().await?;
            }
        }
        Ok(())
    }
}
