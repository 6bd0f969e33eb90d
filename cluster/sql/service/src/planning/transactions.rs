//! Finds the transaction of a request, and the catalog that it sees.

use std::sync::Arc;

use rainstorm_catalog::Conflict;
use rainstorm_core::Result;
use rainstorm_planner::context::Session;
use rainstorm_planner::transaction::{IMPLICIT_VARIABLE, SETTING, Transaction};
use rainstorm_proto::client::ExecuteRequest;

use super::{ScriptPlanner, session_of};
use crate::session::catalog::Snapshot;
use crate::session::state::SessionState;
use crate::session::uncommitted::Uncommitted;

/// The catalog as a statement sees it.
pub(crate) struct Seen {
    pub(crate) snapshot: Arc<Snapshot>,
    /// Present if that is the catalog of its transaction.
    pub(crate) uncommitted: Option<Uncommitted>,
    /// What keeps the transaction from seeing the newest changes of others, and from committing.
    pub(crate) conflict: Option<Conflict>,
}

impl Seen {
    pub(super) fn session(&self, own: &SessionState) -> Session {
        let uncommitted_views = self.uncommitted.as_ref().map_or_default(Uncommitted::views);
        Session { uncommitted_views, ..session_of(&self.snapshot, own) }
    }
}

impl ScriptPlanner {
    /// Returns the id of the explicit transaction that a request's settings or its session name.
    pub(crate) fn explicit_transaction_of(&self, request: &ExecuteRequest) -> Option<String> {
        let given = request.settings.get(SETTING).map(String::as_str);
        let of_session = || self.sessions.get(&request.session)?.settings.transaction();
        given.and_then(Transaction::parse).or_else(of_session).map(|open| open.id)
    }

    /// Returns the id of a request's transaction, explicit or implicit.
    pub(crate) fn transaction_of(&self, request: &ExecuteRequest) -> Option<String> {
        self.explicit_transaction_of(request)
            .or_else(|| request.variables.get(IMPLICIT_VARIABLE).cloned())
    }

    /// Returns the catalog for a statement of the transaction with this id.
    pub(crate) async fn seen_by(&self, transaction: Option<&str>) -> Result<Seen> {
        let shared = self.catalog.snapshot().await?;
        Ok(match transaction.and_then(|id| self.uncommitted.get(id, &shared)) {
            Some((own, conflict)) => {
                Seen { snapshot: Arc::clone(&own.own), uncommitted: Some(own), conflict }
            }
            None => Seen { snapshot: shared, uncommitted: None, conflict: None },
        })
    }
}
