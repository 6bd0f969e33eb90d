//! SWIM's parameters.

use std::time::Duration;

/// SWIM's timeouts and fan-outs. The defaults suit 2 to 1,000 nodes in one data centre.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// The protocol period. Default 500 ms. A shorter one detects failures sooner and sends more
    /// packets.
    pub probe_interval: Duration,
    /// The wait for an ack before the next attempt. Default 150 ms. Four times the measured
    /// round-trip time is used if that is longer.
    pub ping_timeout: Duration,
    /// The number of members that receive a ping-req. Default 3.
    pub relays: usize,
    /// The shortest suspicion timeout: the longest pause to tolerate, minus the detection time.
    /// Default 2.5 s.
    pub suspicion_min: Duration,
    /// The suspicion timeout without confirmations. Default 5 s.
    pub suspicion_max: Duration,
    /// The number of confirmations that reduce the timeout to `suspicion_min`. Default 3.
    pub confirmations: usize,
    /// The expected number of members that probe a suspected node themselves. Default 8.
    pub verifiers: usize,
    /// The interval between gossip rounds. Default 100 ms.
    pub news_interval: Duration,
    /// The number of recipients per gossip round. Default 3.
    pub news_fanout: usize,
    /// The interval between full state exchanges. Default 30 s.
    pub exchange_interval: Duration,
    /// The interval between attempts to reconnect to a dead member. Default 2 s.
    pub recall_interval: Duration,
    /// How long a dead member is remembered. Default 24 h.
    pub recall_for: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            probe_interval: Duration::from_millis(500),
            ping_timeout: Duration::from_millis(150),
            relays: 3,
            suspicion_min: Duration::from_millis(2500),
            suspicion_max: Duration::from_secs(5),
            confirmations: 3,
            verifiers: 8,
            news_interval: Duration::from_millis(100),
            news_fanout: 3,
            exchange_interval: Duration::from_secs(30),
            recall_interval: Duration::from_secs(2),
            recall_for: Duration::from_hours(24),
        }
    }
}
