//! What a PostgreSQL connection keeps for its session, and exchanges with the leader in each statement.

use rainstorm_base::sync::lock;
use rainstorm_macros::boxed;
use rainstorm_planner::prepared::StatementText;
use rainstorm_proto::client::{Finished, SettingChange};
use rainstorm_timeline::Timestamp;

use super::error::Result;
use super::session::Session;
use crate::session::floors::Floor;

/// What the statements of a session have reported when they finished.
#[derive(Debug, Default)]
pub(super) struct Reported {
    changes: Vec<SettingChange>,
    /// The token of its advisory locks, if it holds any.
    pub(super) advisory_locks: Option<String>,
    /// The session's floor, as far as this master knows it.
    pub(super) floor: Floor,
    /// The number of the session's last request that may raise the floor on the leader.
    requests: u64,
    /// The number of the last request after which the leader has reported the floor.
    known_after: u64,
}

impl Reported {
    /// Notes a request that may raise the floor on the leader.
    pub(super) fn begin_request(&mut self) {
        self.requests += 1;
    }

    pub(super) fn last_request(&self) -> u64 {
        self.requests
    }

    pub(super) fn note_floor(&mut self, request: u64, floor: Timestamp) {
        self.floor.raise(floor);
        self.known_after = self.known_after.max(request);
    }

    /// Returns the floor, unless the leader may have a higher one.
    pub(super) fn known_floor(&self) -> Option<Floor> {
        (self.known_after == self.requests).then(|| self.floor.clone())
    }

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
