//! Serves reads on a master that does not lead. `docs/internals/replicas.md` has the design.
//!
//! A replica answers only what it can answer exactly as the leader would. Everything else goes to the leader.
//!
//! - `queries`: small queries with cached plans
//! - `subscriptions`: the rows and changes of subscribers
//! - `posts`: the rows of large POSTs, which need no replica
//! - `link`: applies the leader's updates, and renews the lease
//! - `requests`: gathers what readers want into one request

mod link;
mod posts;
mod queries;
mod requests;
mod subscriptions;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_core::semantics::Dialect;
use rainstorm_master::context::Context;
use rainstorm_net::route::Route;
use rainstorm_planner::prepared::StatementText;
use rainstorm_timeline::{Definition, ReplicaTimeline};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use self::requests::Requests;
pub(crate) use self::subscriptions::Offer;
use crate::dialects::{DIALECT, Dialects, Difference};
use crate::limits::{Limit, QueryLimits};
use crate::planning::ScriptPlanner;
use crate::script::plans::Plans;
use crate::session::clients::Protocol;
use crate::session::state::SessionState;
use crate::statistics::Statistics;
use crate::subscription::{Routers, Turns};

/// How long a statement waits for its replica before it goes to the leader.
const PATIENCE: Duration = Duration::from_secs(1);

/// Starts a replica of the present leader when a client of this master first reads. Cheap to clone.
#[derive(Clone)]
pub struct Replicas {
    starter: Arc<Starter>,
    _stop: Arc<DropGuard>,
}

struct Starter {
    node: Context,
    route: Route,
    limits: QueryLimits,
    runtime: Handle,
    slot: watch::Sender<Slot>,
    decodings: Semaphore,
    stopped: CancellationToken,
}

#[derive(Clone)]
enum Slot {
    Empty,
    Starting,
    Running(Arc<Replica>),
    /// A replica has just failed.
    Paused,
}

/// The copy of one leader's definitions, and of the relations that this master's clients read.
pub(crate) struct Replica {
    node: Context,
    /// The address of its leader.
    leader: Arc<str>,
    dialects: Dialects,
    relations: ReplicaTimeline,
    planner: ScriptPlanner,
    plans: Plans,
    /// The statements that it has not yet reported to the leader.
    statistics: Statistics,
    plannings: Limit,
    routers: Routers,
    turns: Arc<Turns>,
    requests: Arc<Requests>,
    serving: Mutex<Serving>,
    runtime: Handle,
    stopped: CancellationToken,
}

/// The conditions under which a replica may serve.
struct Serving {
    lease_end: Instant,
    /// Whether the definitions are being read again.
    is_reloading: bool,
    /// Increases whenever that begins.
    reloads: u64,
    /// The URLs of the relations whose readers the leader must warn.
    doubtful: Vec<String>,
    /// When each relation was last wanted, by its URL.
    wanted: BTreeMap<String, Instant>,
    last_use: Instant,
}

/// A session while one of its statements is planned.
struct OpenSession<'a> {
    planner: &'a ScriptPlanner,
    name: &'a str,
}

impl Drop for OpenSession<'_> {
    fn drop(&mut self) {
        self.planner.sessions.close(self.name);
    }
}

impl Replicas {
    /// Creates the handle without any I/O. The current runtime runs the replicas.
    pub fn new(node: Context, route: Route, limits: QueryLimits) -> Self {
        let stopped = CancellationToken::new();
        let stop = Arc::new(stopped.clone().drop_guard());
        let slot = watch::Sender::new(Slot::Empty);
        let decodings = crate::ingest::decodings();
        let runtime = Handle::current();
        let starter = Starter { node, route, limits, runtime, slot, decodings, stopped };
        Self { starter: Arc::new(starter), _stop: stop }
    }

    /// Returns whether another master is thought to lead.
    pub(crate) fn is_following(&self) -> bool {
        *self.starter.route.get().0 != *self.starter.node.address
    }

    /// Returns the replica of the present leader. Otherwise it starts one, and waits briefly if the caller
    /// `is_patient`.
    pub(crate) async fn get(&self, is_patient: bool) -> Option<Arc<Replica>> {
        let starter = &self.starter;
        let (leader, _) = starter.route.get();
        (*leader != *starter.node.address).then_some(())?;
        let running = |slot: &Slot| match slot {
            Slot::Running(replica) if replica.leader == leader => Some(Arc::clone(replica)),
            _ => None,
        };
        if let Some(replica) = running(&starter.slot.borrow()) {
            return Some(replica);
        }
        let begins = starter.slot.send_if_modified(|slot| {
            let is_empty = matches!(slot, Slot::Empty);
            if is_empty {
                *slot = Slot::Starting;
            }
            is_empty
        });
        if begins {
            let run = Box::pin(Arc::clone(starter).run(Arc::clone(&leader)));
            rainstorm_base::spawn_on(&starter.runtime, run);
        }
        is_patient.then_some(())?;
        let mut slot = starter.slot.subscribe();
        tokio::select! {
            biased;
            started = slot.wait_for(|slot| !matches!(slot, Slot::Starting)) => running(&*started.ok()?),
            () = starter.node.clock.sleep(PATIENCE) => None,
        }
    }
}

impl Replica {
    /// Makes the planner know the state of a session, until the result is dropped.
    fn open_session<'a>(&'a self, name: &'a str, state: &SessionState) -> OpenSession<'a> {
        self.planner.sessions.put(name, state.clone());
        OpenSession { planner: &self.planner, name }
    }

    /// Returns the state in which a session with these settings runs a statement. Returns `None` if the leader
    /// would add a notice about dialects.
    pub(crate) fn state_for(
        &self,
        own: &Arc<SessionState>,
        protocol: Protocol,
        statement: &StatementText,
    ) -> Option<Arc<SessionState>> {
        if protocol == Protocol::Postgres || own.settings.changed().any(|(key, _)| key == DIALECT) {
            return Some(Arc::clone(own));
        }
        let Some(dialect) = self.dialects.all else {
            let has_notices = self.dialects.postgres_port == Some(Dialect::Postgres)
                && !Difference::all_in(statement).is_empty();
            return (!has_notices).then(|| Arc::clone(own));
        };
        let mut state = SessionState::clone(own);
        if dialect != Dialect::Default {
            state.settings.set(DIALECT, dialect.name()).ok()?;
        }
        Some(Arc::new(state))
    }

    /// Notes that a reader wants some relations, and asks the leader for the missing ones. Returns whether it
    /// has all of them.
    fn want(&self, relations: &[Arc<Definition>]) -> bool {
        let now = self.node.clock.instant();
        let mut serving = lock(&self.serving);
        serving.last_use = now;
        let mut has_all = true;
        for url in relations.iter().map(|relation| relation.url()) {
            match serving.wanted.get_mut(url) {
                Some(wanted) => *wanted = now,
                None => drop(serving.wanted.insert(url.to_owned(), now)),
            }
            if !self.relations.has(url) {
                self.requests.follow(url);
                has_all = false;
            }
        }
        has_all
    }

    /// Returns the version of its definitions, if it may answer a query of these relations now.
    fn definitions_for(&self, relations: &[Arc<Definition>]) -> Option<u64> {
        let serving = lock(&self.serving);
        let is_doubtful = |url: &String| relations.iter().any(|relation| relation.url() == url);
        let may_serve = self.node.clock.instant() < serving.lease_end
            && !serving.is_reloading
            && !self.stopped.is_cancelled()
            && !serving.doubtful.iter().any(is_doubtful);
        may_serve.then_some(serving.reloads)
    }

    /// Awaits work for a limited time.
    async fn briefly<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = Option<T>>,
    ) -> Option<T> {
        let timeout = async { self.node.clock.sleep(limit).await };
        tokio::select! {
            biased;
            done = work => done,
            () = timeout => None,
        }
    }
}
