//! The options of sources.

use rainstorm_core::option::{OptionSpec, OptionType};

pub(crate) const STARTUP_MODE: OptionSpec = OptionSpec::new(
    "scan.startup.mode",
    OptionType::Choice(&[
        "group-offsets",
        "earliest-offset",
        "latest-offset",
        "timestamp",
        "specific-offsets",
    ]),
    "Where a new job starts to read. A job that resumes reads from its checkpoint.",
)
.or("group-offsets");

pub(crate) const STARTUP_OFFSETS: OptionSpec = OptionSpec::new(
    "scan.startup.specific-offsets",
    OptionType::String,
    "The first offsets to read, as in `partition:0,offset:42;partition:1,offset:300`.",
);

pub(crate) const STARTUP_TIMESTAMP: OptionSpec = OptionSpec::new(
    "scan.startup.timestamp-millis",
    OptionType::Integer,
    "Reading starts at the first message with this timestamp or a later one.",
);

pub(crate) const BOUNDED_MODE: OptionSpec = OptionSpec::new(
    "scan.bounded.mode",
    OptionType::Choice(&[
        "unbounded",
        "latest-offset",
        "group-offsets",
        "timestamp",
        "specific-offsets",
    ]),
    "Where reading ends.",
)
.or("unbounded");

pub(crate) const BOUNDED_OFFSETS: OptionSpec = OptionSpec::new(
    "scan.bounded.specific-offsets",
    OptionType::String,
    "The first offsets not to read, written like `scan.startup.specific-offsets`.",
);

pub(crate) const BOUNDED_TIMESTAMP: OptionSpec = OptionSpec::new(
    "scan.bounded.timestamp-millis",
    OptionType::Integer,
    "Reading ends before the first message with this timestamp or a later one.",
);

pub(crate) const DISCOVERY_INTERVAL: OptionSpec = OptionSpec::new(
    "scan.topic-partition-discovery.interval",
    OptionType::Duration,
    "How often an unbounded source looks for new partitions and topics. 0 turns this off.",
)
.or("5 min");

/// The options that `upsert-kafka` does not have, because it needs every change of a key.
pub(super) const STARTUP: &[OptionSpec] = &[STARTUP_MODE, STARTUP_OFFSETS, STARTUP_TIMESTAMP];

/// The options of both connectors.
pub(super) const SHARED: &[OptionSpec] =
    &[BOUNDED_MODE, BOUNDED_OFFSETS, BOUNDED_TIMESTAMP, DISCOVERY_INTERVAL];
