//! Limits on concurrent statements: in all, for each user, and with room that only admins may use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_base::time::ClockRef;
use rainstorm_core::Error;
use rainstorm_planner::users::{Role, User};

use crate::users::log::AccessLog;

/// One place in this many is reserved for admins.
const RESERVED_SHARE: usize = 8;
const PLANNINGS: Quota = Quota { total: 1024, per_user: 512 };

/// How many statements of one kind may run at the same time.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quota {
    /// In the cluster.
    pub total: usize,
    /// Of one user.
    pub per_user: usize,
}

/// The limits that the flags of a master set.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueryLimits {
    /// Bounded queries and table maintenance.
    pub queries: Quota,
    /// SUBSCRIBE and unbounded queries, which run until their client leaves.
    pub subscriptions: Quota,
}

impl Default for QueryLimits {
    fn default() -> Self {
        Self {
            queries: Quota { total: 256, per_user: 128 },
            subscriptions: Quota { total: 256, per_user: 128 },
        }
    }
}

/// The statements that one limit counts.
#[derive(Clone, Copy)]
pub(crate) enum Work {
    Query,
    Subscription,
    Planning,
}

/// The part of a limit that has been reached.
#[derive(Clone, Copy)]
enum Reached<'a> {
    Total,
    Unreserved,
    OfUser(&'a str),
}

/// A limit on concurrent work. Work beyond it is refused, not queued.
pub(crate) struct Limit {
    work: Work,
    quota: Quota,
    running: Mutex<Running>,
    log: AccessLog,
}

#[derive(Default)]
struct Running {
    total: usize,
    /// By the identities of the users who have any.
    by_user: BTreeMap<String, usize>,
}

/// Counts towards a limit until it is dropped.
pub(crate) struct Permit<'a> {
    limit: &'a Limit,
    identity: Option<String>,
}

impl Limit {
    pub(crate) fn new(work: Work, limits: QueryLimits, clock: &ClockRef) -> Self {
        let quota = match work {
            Work::Query => limits.queries,
            Work::Subscription => limits.subscriptions,
            Work::Planning => PLANNINGS,
        };
        Self { work, quota, running: Mutex::default(), log: AccessLog::new(Arc::clone(clock)) }
    }

    /// Takes a permit, or logs the refusal.
    pub(crate) fn admit(&self, user: Option<&User>) -> Result<Permit<'_>, Error> {
        self.take(user).inspect_err(|it| self.log.refused(user.map(User::name), &it.to_string()))
    }

    /// Clients without a user are admins. They cannot be told apart, so only the total limits them.
    fn take(&self, user: Option<&User>) -> Result<Permit<'_>, Error> {
        let Quota { total, per_user } = self.quota;
        let unreserved = (total - total.div_ceil(RESERVED_SHARE)).max(1);
        let mut running = lock(&self.running);
        if let Some(user) = user
            && running.by_user.get(&user.identity).is_some_and(|own| *own >= per_user)
        {
            return Err(self.refusal(Reached::OfUser(user.name()), per_user));
        }
        if running.total >= total {
            return Err(self.refusal(Reached::Total, total));
        }
        if running.total >= unreserved && user.is_some_and(|user| user.role != Role::Admin) {
            return Err(self.refusal(Reached::Unreserved, running.total));
        }
        running.total += 1;
        let identity = user.map(|user| user.identity.clone());
        if let Some(identity) = &identity {
            *running.by_user.entry(identity.clone()).or_default() += 1;
        }
        Ok(Permit { limit: self, identity })
    }

    fn refusal(&self, reached: Reached<'_>, count: usize) -> Error {
        let (kind, state, flag) = match self.work {
            Work::Query => ("concurrent queries", "running", Some("query-limit")),
            Work::Subscription => {
                ("subscriptions and unbounded queries", "open", Some("subscription-limit"))
            }
            Work::Planning => ("concurrent queries", "being planned", None),
        };
        let (limit, prefix) = match reached {
            Reached::Total => (", which is the limit".to_owned(), ""),
            Reached::Unreserved => {
                (format!(", and only admins may use the rest of the {}", self.quota.total), "")
            }
            Reached::OfUser(name) => {
                (format!(" for user '{name}', which is the limit for one user"), "user-")
            }
        };
        let flag = flag.map(|flag| format!(" (--{prefix}{flag} of the master)"));
        Error::Invalid(format!(
            "too many {kind}: {count} are {state}{limit}{}; try again later, or find one with \
             SHOW JOBS and stop it with STOP JOB",
            flag.unwrap_or_default()
        ))
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let mut running = lock(&self.limit.running);
        running.total -= 1;
        if let Some(identity) = self.identity.take()
            && let Some(own @ 2..) = running.by_user.remove(&identity)
        {
            running.by_user.insert(identity, own - 1);
        }
    }
}
