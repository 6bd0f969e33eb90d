//! Routes to one node, or to the current leader.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_proto::membership::membership_client::MembershipClient;
use rainstorm_proto::membership::{ListRequest, MemberStatus};
use tokio::runtime::Handle;
use tonic::transport::Error;

use crate::deadline::{Connection, with_deadlines};
use crate::dial::{Caller, connection, endpoint};
use crate::simulated::lazy_channel;

/// How often the membership is checked for a new leader while a call is in progress.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The timeout for asking a master for the leader, and the pause between two attempts.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the address of the current leader, if one is known.
struct LeaderLookup(Box<dyn Fn() -> Option<Arc<str>> + Send + Sync>);

impl fmt::Debug for LeaderLookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LeaderLookup")
    }
}

/// A connection to a fixed node, or to whichever master is the leader. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Route(Arc<Target>);

#[derive(Debug)]
enum Target {
    Fixed(Arc<str>, Connection, Caller),
    Leader {
        lookup: LeaderLookup,
        caller: Caller,
        /// Drives the connections, whichever runtime requests them.
        runtime: Handle,
        /// The last known leader.
        last: Mutex<(Arc<str>, Connection)>,
    },
    /// A client is not a member, so it asks the masters for the leader.
    Masters {
        masters: Vec<String>,
        caller: Caller,
        last: Mutex<(Arc<str>, Connection)>,
    },
}

impl Route {
    /// Creates a route to the node at `HOST:PORT`, which connects on first use. The current tokio
    /// runtime drives the connection.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn to(address: &str, caller: &Caller) -> Result<Self, Error> {
        Ok(Self::with_connection(address, connection(address, caller)?, caller.clone()))
    }

    /// Creates a route to a fixed node over an existing connection.
    pub fn with_connection(address: &str, channel: Connection, caller: Caller) -> Self {
        Self(Arc::new(Target::Fixed(address.into(), channel, caller)))
    }

    /// Creates a route to the address that `leader` returns, and to `first` until a leader is
    /// known.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn to_leader(
        leader: impl Fn() -> Option<Arc<str>> + Send + Sync + 'static,
        caller: Caller,
        first: &str,
    ) -> Result<Self, Error> {
        let last = Mutex::new((first.into(), connection(first, &caller)?));
        let lookup = LeaderLookup(Box::new(leader));
        Ok(Self(Arc::new(Target::Leader { lookup, caller, runtime: Handle::current(), last })))
    }

    /// Creates a route that asks `masters` for the leader, and points to `first` until then.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn to_masters(masters: Vec<String>, caller: Caller, first: &str) -> Result<Self, Error> {
        let last = Mutex::new((first.into(), connection(first, &caller)?));
        Ok(Self(Arc::new(Target::Masters { masters, caller, last })))
    }

    /// Asks the masters for the leader. Does nothing unless the route is from [`Self::to_masters`].
    pub async fn refresh(&self) {
        let Target::Masters { masters, caller, last } = &*self.0 else { return };
        for master in masters {
            let Ok(connection) = connection(master, caller) else { continue };
            let mut client = MembershipClient::new(connection);
            let listed = tokio::time::timeout(LOOKUP_TIMEOUT, client.list(ListRequest {})).await;
            let Ok(Ok(listed)) = listed else { continue };
            let members = listed.into_inner().members;
            let Some(leader) = leader_of(&members) else { continue };
            let mut last = lock(last);
            if *leader.address != *last.0
                && let Ok(connection) = self::connection(&leader.address, caller)
            {
                *last = (leader.address.as_str().into(), connection);
            }
            return;
        }
    }

    /// Returns the current target address and a connection to it.
    pub fn get(&self) -> (Arc<str>, Connection) {
        let (lookup, caller, runtime, last) = match &*self.0 {
            Target::Fixed(address, channel, _) => return (Arc::clone(address), channel.clone()),
            Target::Masters { last, .. } => {
                return lock(last).clone();
            }
            Target::Leader { lookup, caller, runtime, last } => (lookup, caller, runtime, last),
        };
        let leader = lookup.0();
        let mut last = lock(last);
        if let Some(address) = leader.filter(|address| *address != last.0)
            && let Ok(endpoint) = endpoint(&address, caller)
        {
            let _runtime = runtime.enter();
            *last = (address, with_deadlines(lazy_channel(&endpoint)));
        }
        last.clone()
    }

    /// Waits until the target is no longer `from`. A deposed leader may never reply, so callers
    /// race their calls against this.
    pub async fn moved(&self, from: &str) {
        match &*self.0 {
            Target::Fixed(..) => std::future::pending().await,
            Target::Masters { .. } => {
                while *self.get().0 == *from {
                    SystemClock.sleep(LOOKUP_TIMEOUT).await;
                    self.refresh().await;
                }
            }
            Target::Leader { lookup, .. } => {
                while lookup.0().is_none_or(|leader| *leader == *from) {
                    SystemClock.sleep(POLL_INTERVAL).await;
                }
            }
        }
    }

    /// Returns the identity of the calling side.
    pub fn caller(&self) -> &Caller {
        let (Target::Fixed(.., caller)
        | Target::Leader { caller, .. }
        | Target::Masters { caller, .. }) = &*self.0;
        caller
    }

    /// Returns whether the target changes with the leader.
    pub fn follows_leader(&self) -> bool {
        !matches!(*self.0, Target::Fixed(..))
    }
}

/// Returns the reachable member that leads in the highest term.
pub fn leader_of(members: &[MemberStatus]) -> Option<&MemberStatus> {
    let leading = members.iter().filter(|member| member.leading_term > 0);
    leading.filter(|member| member.is_reachable()).max_by_key(|member| member.leading_term)
}
