//! How SWIM behaves.

use std::time::Duration;

/// Times and counts of the protocol. The defaults are for one data centre, of 2 to 1,000 nodes.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// Time from one probe to the next. Default 500 ms; less finds failures sooner and sends more.
    pub probe_interval: Duration,
    /// How long the answer to a ping may take before another way is tried. Default 150 ms; where
    /// answers take longer than a quarter of this, it grows with them.
    pub ping_timeout: Duration,
    /// How many others are asked to try as well. Default 3.
    pub relays: usize,
    /// How long a suspected node has to answer, at least: as long as a pause that is to be borne, less
    /// what it takes to find out. Default 2.5 s.
    pub suspicion_min: Duration,
    /// How long while nobody else suspects it. Default 5 s.
    pub suspicion_max: Duration,
    /// How many others have to suspect a node for the least time to hold. Default 3.
    pub confirmations: usize,
    /// How many of those that hear of a suspicion try the node themselves. Default 8.
    pub verifiers: usize,
    /// Time between two rounds in which news is told. Default 100 ms.
    pub news_interval: Duration,
    /// How many are told in a round. Default 3.
    pub news_fanout: usize,
    /// Time between two full exchanges with somebody. Default 30 s.
    pub exchange_interval: Duration,
    /// Time between two tries to reach one of the members that were given up. Default 2 s.
    pub recall_interval: Duration,
    /// How long a member that was given up is kept in mind. Default 24 h.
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
