//! Routes to one node, or to the current leader.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_proto::membership::membership_client::MembershipClient;
use rainstorm_proto::membership::{ListRequest, MemberStatus};
use tokio::runtime::Handle;
use tonic::transport::Error;

use crate::deadline::{Connection, with_deadlines};
use crate::dial::{Caller, connection, endpoint};

/// Time between two looks who leads, while an answer is waited for.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long a master may take to say who leads, and time between two questions.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the address of the current leader, if one is known.
struct LeaderLookup(Box<dyn Fn() -> Option<Arc<str>> + Send + Sync>);

impl fmt::Debug for LeaderLookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LeaderLookup")
    }
}

/// The way to a node, or to the master that leads, whichever that is. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Route(Arc<Target>);

#[derive(Debug)]
enum Target {
    Fixed(Arc<str>, Connection, Caller),
    Leader {
        lookup: LeaderLookup,
        caller: Caller,
        /// Drives connections, whoever asks for them.
        runtime: Handle,
        /// The master that led when it was asked last.
        last: Mutex<(Arc<str>, Connection)>,
    },
    /// A command is no member, and asks the masters.
    Masters {
        masters: Vec<String>,
        caller: Caller,
        last: Mutex<(Arc<str>, Connection)>,
    },
}

impl Route {
    /// Makes the way to the node at `HOST:PORT`, which connects when it is first gone. The current tokio
    /// runtime drives the connection.
    ///
    /// # Errors
    /// Where the address is none.
    pub fn to(address: &str, caller: &Caller) -> Result<Self, Error> {
        Ok(Self::with_connection(address, connection(address, caller)?, caller.clone()))
    }

    /// Makes the way to a node over a connection that exists.
    pub fn with_connection(address: &str, channel: Connection, caller: Caller) -> Self {
        Self(Arc::new(Target::Fixed(address.into(), channel, caller)))
    }

    /// Makes the way to whoever leads, and to `first` until that is known.
    ///
    /// # Errors
    /// Where the address is none.
    pub fn to_leader(
        leader: impl Fn() -> Option<Arc<str>> + Send + Sync + 'static,
        caller: Caller,
        first: &str,
    ) -> Result<Self, Error> {
        let last = Mutex::new((first.into(), connection(first, &caller)?));
        let lookup = LeaderLookup(Box::new(leader));
        Ok(Self(Arc::new(Target::Leader { lookup, caller, runtime: Handle::current(), last })))
    }

    /// Makes the way to whichever of some masters leads; now it is `first`.
    ///
    /// # Errors
    /// Where the address is none.
    pub fn to_masters(masters: Vec<String>, caller: Caller, first: &str) -> Result<Self, Error> {
        let last = Mutex::new((first.into(), connection(first, &caller)?));
        Ok(Self(Arc::new(Target::Masters { masters, caller, last })))
    }

    /// Finds out anew where it leads to, if that takes questions.
    pub async fn refresh(&self) {
        let Target::Masters { masters, caller, last } = &*self.0 else { return };
        for master in masters {
            let Ok(connection) = connection(master, caller) else { continue };
            let mut client = MembershipClient::new(connection);
            let listed = tokio::time::timeout(LOOKUP_TIMEOUT, client.list(ListRequest {})).await;
            let Ok(Ok(listed)) = listed else { continue };
            let members = listed.into_inner().members;
            let Some(leader) = leader_of(&members) else { continue };
            let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
            if *leader.address != *last.0
                && let Ok(connection) = self::connection(&leader.address, caller)
            {
                *last = (leader.address.as_str().into(), connection);
            }
            return;
        }
    }

    /// Returns where it leads to now, and a connection.
    pub fn get(&self) -> (Arc<str>, Connection) {
        let (lookup, caller, runtime, last) = match &*self.0 {
            Target::Fixed(address, channel, _) => return (Arc::clone(address), channel.clone()),
            Target::Masters { last, .. } => {
                return last.lock().unwrap_or_else(PoisonError::into_inner).clone();
            }
            Target::Leader { lookup, caller, runtime, last } => (lookup, caller, runtime, last),
        };
        let leader = lookup.0();
        let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(address) = leader.filter(|address| *address != last.0)
            && let Ok(endpoint) = endpoint(&address, caller)
        {
            let _runtime = runtime.enter();
            *last = (address, with_deadlines(endpoint.connect_lazy()));
        }
        last.clone()
    }

    /// Returns once it leads elsewhere than to an address: who leads no more may not even say so.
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

    /// Returns who goes it.
    pub fn caller(&self) -> &Caller {
        let (Target::Fixed(.., caller)
        | Target::Leader { caller, .. }
        | Target::Masters { caller, .. }) = &*self.0;
        caller
    }

    /// Tells whether it may lead elsewhere before long.
    pub fn follows_leader(&self) -> bool {
        !matches!(*self.0, Target::Fixed(..))
    }
}

/// Finds the master that leads.
pub fn leader_of(members: &[MemberStatus]) -> Option<&MemberStatus> {
    let leading = members.iter().filter(|member| member.leading_term > 0);
    leading.filter(|member| member.is_reachable()).max_by_key(|member| member.leading_term)
}

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
impl Route {
    pub fn of(a: &str, b: Connection, c: Caller) -> Self {
        Self::with_connection(a, b, c)
    }
    pub fn to_one_of(a: Vec<String>, b: Caller, c: &str) -> Result<Self, Error> {
        Self::to_masters(a, b, c)
    }
}
