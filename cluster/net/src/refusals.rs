//! Rate-limited logging of rejected peers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::{ClockRef, Instant};
use tonic::{Request, Status};

use crate::dial::{self, Caller};

/// The minimum time between two log lines for the same refusal.
const INTERVAL: Duration = Duration::from_mins(1);
/// The maximum number of refusals that are tracked. Beyond it, repeats are logged more often.
const TRACKED_MAX: usize = 256;

/// Logs rejected peers, at most once a minute per peer and reason. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Refusals {
    clock: ClockRef,
    logged: Arc<Mutex<BTreeMap<[String; 3], Logged>>>,
}

#[derive(Debug)]
struct Logged {
    at: Instant,
    /// The number of refusals since the last log line.
    since: u64,
}

impl Refusals {
    /// Creates an empty log of refusals.
    pub fn new(clock: ClockRef) -> Self {
        Self { clock, logged: Arc::default() }
    }

    /// Records that a peer was rejected. `peer` is empty if its name is unknown.
    pub fn record(&self, peer: &str, address: &str, reason: &str) {
        let tries = self.count([peer, address, reason].map(str::to_owned));
        if let Some(tries) = tries {
            tracing::warn!(peer, address, error = reason, tries, "a node was refused");
        }
    }

    /// Counts a refusal. If it is due to be logged, returns the number since the last log line.
    fn count(&self, refusal: [String; 3]) -> Option<u64> {
        let now = self.clock.instant();
        let mut logged = lock(&self.logged);
        if let Some(known) = logged.get_mut(&refusal) {
            known.since += 1;
            if now.since(known.at) < INTERVAL {
                return None;
            }
            let tries = known.since;
            *known = Logged { at: now, since: 0 };
            return Some(tries);
        }
        if logged.len() >= TRACKED_MAX {
            logged.retain(|_, known| now.since(known.at) < INTERVAL);
        }
        if logged.len() >= TRACKED_MAX {
            logged.pop_first();
        }
        logged.insert(refusal, Logged { at: now, since: 0 });
        Some(1)
    }

    /// Passes a request on, unless it comes from another cluster.
    ///
    /// # Errors
    /// See [`Caller::check`].
    pub fn guard(&self, own: &Caller, request: Request<()>) -> Result<Request<()>, Status> {
        match own.check(&request) {
            Ok(()) => Ok(request),
            Err(status) => {
                let (peer, address) = sender_of(&request);
                self.record(&peer, &address, status.message());
                Err(status)
            }
        }
    }
}

/// Returns the name that a request's sender claims, and its IP address.
pub fn sender_of<T>(request: &Request<T>) -> (String, String) {
    let host = request.remote_addr().map(|from| from.ip().to_string());
    (dial::name_of(request).unwrap_or_default().to_owned(), host.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use rainstorm_base::time::SimulatedClock;

    use super::*;

    #[test]
    fn a_node_that_tries_again_and_again_is_logged_once_a_minute() {
        let clock = Arc::new(SimulatedClock::new(0));
        let refusals = Refusals::new(Arc::clone(&clock) as ClockRef);
        let count = |name: &str| refusals.count([name, "10.0.0.1", "why"].map(str::to_owned));
        assert_eq!((count("one"), count("one"), count("two")), (Some(1), None, Some(1)));
        clock.advance_to(59_999);
        assert_eq!(count("one"), None);
        clock.advance_to(60_000);
        assert_eq!((count("one"), count("one")), (Some(3), None));
    }

    #[test]
    fn the_number_of_tracked_refusals_is_bounded() {
        let refusals = Refusals::new(Arc::new(SimulatedClock::new(0)));
        for number in 0..2 * TRACKED_MAX {
            assert_eq!(refusals.count([number.to_string(), String::new(), String::new()]), Some(1));
        }
        assert_eq!(refusals.logged.lock().unwrap().len(), TRACKED_MAX);
    }
}
