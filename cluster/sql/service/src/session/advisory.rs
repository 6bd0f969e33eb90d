//! Advisory locks. They are table locks on keys that name no table, and so share their queues and the
//! detection of deadlocks.

use std::sync::Arc;

use rainstorm_base::ids::unique_id;
use rainstorm_base::sync::lock;
use rainstorm_planner::pg_catalog::AdvisoryLock;
use rainstorm_planner::transaction::LockMode;
use rainstorm_proto::client::{ExecuteRequest, Failed};

use super::locks::{Lock, Owner, TableId};
use crate::events::Stop;
use crate::session::clients::Client;
use crate::sql_state;

/// The variable with the token of the advisory locks that a client believes it holds.
pub(crate) const LOCKS_VARIABLE: &str = "advisory locks of the client";

/// The locks that a client holds beyond its transactions.
#[derive(Debug)]
pub(crate) struct SessionLocks {
    owner: Owner,
    /// A lock is here as often as it has been taken.
    taken: Vec<Lock>,
    /// Only this leader knows it, and only while the client stays connected to it.
    token: String,
}

pub(crate) fn lock_of(AdvisoryLock { key, is_shared }: AdvisoryLock) -> Lock {
    Lock::Table(
        TableId::advisory(key),
        if is_shared { LockMode::Share } else { LockMode::AccessExclusive },
    )
}

impl Client {
    /// Makes a lock that one of its statements has now that of the session.
    pub(crate) fn keep_lock(&self, holder: &Arc<Owner>, held: Lock) {
        let mut locks = lock(&self.advisory_locks);
        let new = || SessionLocks {
            owner: holder.of_session(),
            taken: Vec::new(),
            token: unique_id().to_string(),
        };
        let locks = locks.get_or_insert_with(new);
        locks.owner.share(held);
        locks.taken.push(held);
    }

    /// Releases a lock once, or all locks. Returns whether it had any such lock.
    pub(crate) fn unlock(&self, held: Option<Lock>) -> bool {
        let Some(SessionLocks { owner, taken, .. }) = &mut *lock(&self.advisory_locks) else {
            return false;
        };
        let Some(held) = held else {
            owner.release(0);
            return !std::mem::take(taken).is_empty();
        };
        let was_held =
            taken.iter().position(|own| *own == held).map(|index| taken.remove(index)).is_some();
        if was_held && !taken.contains(&held) {
            owner.release_one(held);
        }
        was_held
    }

    /// Returns what it must send with its next requests, if it has ever held a lock.
    pub(crate) fn token_of_locks(&self) -> Option<String> {
        let locks = lock(&self.advisory_locks);
        locks
            .as_ref()
            .map(|locks| if locks.taken.is_empty() { String::new() } else { locks.token.clone() })
    }

    /// Returns whether this leader has the locks with this token.
    pub(crate) fn has_locks(&self, token: &str) -> bool {
        lock(&self.advisory_locks).as_ref().is_some_and(|locks| locks.token == token)
    }
}

/// Ends the session of a client whose locks another leader had, because others may hold them by now.
pub(crate) fn check_not_lost(
    request: &ExecuteRequest,
    client: Option<&Client>,
) -> Result<(), Stop> {
    let token = request.variables.get(LOCKS_VARIABLE).zip(client);
    if token.is_none_or(|(token, client)| client.has_locks(token)) {
        return Ok(());
    }
    Err(Stop::Failed(Failed {
        message:
            "the session has lost its advisory locks, because the leader has changed; connect again"
                .to_owned(),
        sql_state: sql_state::ADMIN_SHUTDOWN.to_owned(),
        ..Failed::default()
    }))
}
