//! Logs logins and refusals. A client can repeat them at will, so their lines have a limited rate.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::{ClockRef, Instant};
use rainstorm_planner::users::name_of;
use rainstorm_proto::client::Failed;

use super::NO_USER;
use super::tokens::PREFIX;
use crate::sql_state;

/// The time, from a first line, in which lines are counted.
const WINDOW: Duration = Duration::from_mins(1);
/// How many failed logins or refusals of one sender are logged in that time.
const REFUSALS_MAX: u32 = 10;
/// How many senders are told apart for one message. All further ones count as one sender.
const SENDERS_MAX: usize = 100;
/// A longer name is no user's, and is cut.
pub(super) const USER_BYTES_MAX: usize = 64;
const REASON_BYTES_MAX: usize = 200;

/// The lines of one port, or of the leader. Each line's `skipped` counts those that were left out
/// since the sender's last.
pub struct AccessLog {
    clock: ClockRef,
    logins: Rate,
    failures: Rate,
    refusals: Rate,
}

/// A login that has failed.
pub(crate) struct FailedLogin<'a> {
    /// The name that the client claims. Empty for a token.
    pub(crate) user: &'a str,
    pub(crate) address: IpAddr,
    pub(crate) reason: &'a str,
    /// Whether the address may not try that user's password for a while.
    pub(crate) is_blocked: bool,
}

impl AccessLog {
    pub(crate) fn new(clock: ClockRef) -> Self {
        let [logins, failures, refusals] = [1, REFUSALS_MAX, REFUSALS_MAX].map(Rate::new);
        Self { clock, logins, failures, refusals }
    }

    /// Logs a login at a port. Every HTTP request is one, so it is logged once a minute.
    pub(crate) fn logged_in(&self, port: &str, user: Option<&str>, address: IpAddr, method: &str) {
        let user = user.unwrap_or(NO_USER);
        let sender = format!("{user} {address} {method}");
        if let Some(skipped) = self.logins.admit(sender, self.clock.instant()) {
            tracing::info!(user, %address, port, method, skipped, "a user logged in");
        }
    }

    pub(crate) fn login_failed(&self, port: &str, login: &FailedLogin<'_>) {
        let FailedLogin { user, address, reason, is_blocked } = *login;
        // Some clients send a token in place of the name.
        let is_token = user.contains(PREFIX) && user.len() > USER_BYTES_MAX;
        let user = if is_token { "(a token)" } else { cut(user, USER_BYTES_MAX) };
        let sender = format!("{user} {address}");
        if let Some(skipped) = self.failures.admit(sender, self.clock.instant()) {
            tracing::warn!(user, %address, port, reason, is_blocked, skipped, "a login failed");
        }
    }

    /// Logs a request that a user has no right to, or that exceeds a limit.
    pub fn refused(&self, user: Option<&str>, reason: &str) {
        let (user, reason) = (user.unwrap_or(NO_USER), cut(reason, REASON_BYTES_MAX));
        if let Some(skipped) = self.refusals.admit(user.to_owned(), self.clock.instant()) {
            tracing::warn!(user, reason, skipped, "a request was refused");
        }
    }

    /// Logs the failure of a statement if its user lacks the rights. No such message quotes a value.
    pub(crate) fn statement_failed(&self, identity: Option<&str>, failed: &Failed) {
        let refusals = [sql_state::PERMISSION_DENIED, sql_state::INVALID_AUTHORIZATION];
        if refusals.contains(&failed.sql_state.as_str()) {
            let reason = failed.sql_errors.first().map_or(&failed.message, |it| &it.message);
            self.refused(identity.map(name_of), reason);
        }
    }
}

fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Limits the lines of one message for each sender.
struct Rate {
    lines_max: u32,
    senders: Mutex<BTreeMap<String, Window>>,
}

struct Window {
    start: Instant,
    lines: u32,
    skipped: u64,
}

impl Rate {
    fn new(lines_max: u32) -> Self {
        Self { lines_max, senders: Mutex::default() }
    }

    /// If a line is due, returns how many were skipped before it.
    fn admit(&self, mut sender: String, now: Instant) -> Option<u64> {
        let mut senders = lock(&self.senders);
        if senders.len() >= SENDERS_MAX && !senders.contains_key(&sender) {
            senders.retain(|it, window| it.is_empty() || now.since(window.start) < WINDOW);
            if senders.len() >= SENDERS_MAX {
                sender.clear();
            }
        }
        let window = senders.entry(sender).or_insert(Window { start: now, lines: 0, skipped: 0 });
        if now.since(window.start) >= WINDOW {
            (window.start, window.lines) = (now, 0);
        }
        if window.lines == self.lines_max {
            window.skipped += 1;
            return None;
        }
        window.lines += 1;
        Some(std::mem::take(&mut window.skipped))
    }
}

#[cfg(test)]
mod tests {
    use rainstorm_base::time::{Clock as _, SimulatedClock};

    use super::*;

    #[test]
    fn skipped_lines_are_counted_in_the_next_minute() {
        let (clock, rate) = (SimulatedClock::new(0), Rate::new(2));
        let admit = |sender: &str| rate.admit(sender.to_owned(), clock.instant());
        assert_eq!(["a", "a", "a", "a", "b"].map(admit), [Some(0), Some(0), None, None, Some(0)]);
        clock.advance_to(60_000);
        assert_eq!(["a", "a", "a"].map(admit), [Some(2), Some(0), None]);
    }

    #[test]
    fn many_senders_share_a_rate() {
        let (now, rate) = (SimulatedClock::new(0).instant(), Rate::new(2));
        let lines = (0..10 * SENDERS_MAX).filter_map(|sender| rate.admit(sender.to_string(), now));
        assert_eq!(lines.count(), SENDERS_MAX + 2);
    }
}
