//! A cache of the DNS lookups of member addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::Instant;

/// How long a result is valid, and how long until an unanswered lookup is repeated.
const CACHE_TTL: Duration = Duration::from_mins(1);

/// Maps `HOST:PORT` addresses to socket addresses.
#[derive(Debug, Default)]
pub(crate) struct Resolver {
    known: BTreeMap<Arc<str>, Answer>,
}

#[derive(Debug)]
struct Answer {
    socket: Option<SocketAddr>,
    asked: Instant,
}

impl Resolver {
    /// Returns the cached socket address, if any, and whether a lookup is due.
    pub(crate) fn find(&mut self, now: Instant, address: &Arc<str>) -> (Option<SocketAddr>, bool) {
        if let Ok(socket) = address.parse() {
            return (Some(socket), false);
        }
        let known = self.known.get_mut(address);
        let due = known.as_ref().is_none_or(|answer| now.since(answer.asked) >= CACHE_TTL);
        let socket = known.and_then(|answer| answer.socket);
        if due {
            self.known.insert(Arc::clone(address), Answer { socket, asked: now });
        }
        (socket, due)
    }

    /// Stores the result of a lookup.
    pub(crate) fn found(&mut self, address: &Arc<str>, socket: SocketAddr) {
        if let Some(answer) = self.known.get_mut(address) {
            answer.socket = Some(socket);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_looked_up_once_a_minute() {
        let at = Instant::from_millis;
        let mut resolver = Resolver::default();
        let (name, socket) = (Arc::from("storm.example:4600"), "10.0.0.1:4600".parse().unwrap());
        assert_eq!(resolver.find(at(0), &"10.0.0.1:4600".into()), (Some(socket), false));
        assert_eq!(resolver.find(at(0), &name), (None, true));
        assert_eq!(resolver.find(at(1), &name), (None, false));
        resolver.found(&name, socket);
        assert_eq!(resolver.find(at(2), &name), (Some(socket), false));
        assert_eq!(resolver.find(at(60_000), &name), (Some(socket), true), "it may have moved");
    }
}
