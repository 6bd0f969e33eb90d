//! Limits the failed logins at a port, and logs all logins.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::{ClockRef, Instant};

use super::log::{AccessLog, FailedLogin, USER_BYTES_MAX};

/// The time, from a first failure, in which failures are counted.
const WINDOW: Duration = Duration::from_mins(1);
/// How many logins from one address may fail in that time: as one user, and in all.
const FAILURES_MAX: [u32; 2] = [5, 50];
/// The most counts that are kept. Beyond it, the oldest is forgotten.
const TRACKED_MAX: usize = 10_000;

/// An address, with a user or for all users.
type Key = (IpAddr, Option<String>);

/// Why a login has failed.
pub enum Refused {
    WrongPassword,
    /// The password was not checked, and none is for this long.
    TooManyFailures(Duration),
}

impl Refused {
    /// Returns what the client is told.
    pub fn message(&self, user: &str) -> String {
        match self {
            Self::WrongPassword => format!("password authentication failed for user \"{user}\""),
            Self::TooManyFailures(pause) => {
                format!("too many failed logins; try again in {} s", pause.as_secs() + 1)
            }
        }
    }
}

/// The recent failures of one listener's clients.
pub struct Throttle {
    /// The name of the listener in the log.
    port: &'static str,
    clock: ClockRef,
    pub log: AccessLog,
    failures: Mutex<BTreeMap<Key, (Instant, u32)>>,
}

impl Throttle {
    pub fn new(port: &'static str, clock: ClockRef) -> Self {
        Self { port, log: AccessLog::new(Arc::clone(&clock)), clock, failures: Mutex::default() }
    }

    /// Logs a login. A local account has no user.
    pub fn log_login(&self, user: Option<&str>, address: IpAddr, method: &str) {
        self.log.logged_in(self.port, user, address, method);
    }

    /// Logs a login that has failed without a check of its password.
    pub fn log_failure(&self, user: &str, address: IpAddr, reason: &str) {
        self.log.login_failed(self.port, &FailedLogin { user, address, reason, is_blocked: false });
    }

    /// Checks a password with `verify`, unless too many have been wrong. The lock is held meanwhile,
    /// so parallel connections get no more attempts.
    pub fn attempt<T>(
        &self,
        address: IpAddr,
        user: &str,
        verify: impl FnOnce() -> Option<T>,
    ) -> Result<T, Refused> {
        let log = |reason: &str, is_blocked| {
            self.log.login_failed(self.port, &FailedLogin { user, address, reason, is_blocked });
        };
        let user = &user[..user.floor_char_boundary(USER_BYTES_MAX)];
        let (now, network) = (self.clock.instant(), network_of(address));
        let keys = [(network, Some(user.to_ascii_lowercase())), (network, None)];
        let mut failures = lock(&self.failures);
        failures.retain(|_, (first, _)| now.since(*first) < WINDOW);
        for (key, limit) in keys.iter().zip(FAILURES_MAX) {
            if let Some((first, _)) = failures.get(key).filter(|(_, count)| *count >= limit) {
                log("too many logins have failed", true);
                return Err(Refused::TooManyFailures(WINDOW.saturating_sub(now.since(*first))));
            }
        }
        if let Some(verified) = verify() {
            return Ok(verified);
        }
        let mut is_blocked = false;
        for (key, limit) in keys.into_iter().zip(FAILURES_MAX) {
            let (_, count) = failures.entry(key).or_insert((now, 0));
            *count += 1;
            is_blocked |= *count >= limit;
        }
        while failures.len() > TRACKED_MAX {
            let oldest =
                failures.iter().min_by_key(|(_, (first, _))| *first).map(|it| it.0.clone());
            failures.retain(|key, _| Some(key) != oldest.as_ref());
        }
        drop(failures);
        log("the user is unknown or the password is wrong", is_blocked);
        Err(Refused::WrongPassword)
    }
}

/// An IPv6 host can choose the lower half of its address.
fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}
