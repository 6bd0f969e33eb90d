//! The options of a `nexmark` table.

use std::collections::BTreeMap;
use std::time::Duration;

use arrow::compute::kernels::cast_utils::string_to_datetime;
use rainstorm_core::connector::options::{OptionResult, check_keys, keys_of};
use rainstorm_core::option::{OptionSpec, OptionType, Options};
use rainstorm_core::time::TimestampMs;

const EVENTS: OptionSpec = OptionSpec::new(
    "events",
    OptionType::Integer,
    "The number of events of all types. Without it the table is unbounded.",
);
const RATE: OptionSpec =
    OptionSpec::new("rate", OptionType::Integer, "Events per second of event time.").or("10000");
const BASE_TIME: OptionSpec = OptionSpec::new(
    "base-time",
    OptionType::String,
    "The time of the first event, as a timestamp or in milliseconds since 1970.",
)
.or("2024-01-01 00:00:00");
const SEED: OptionSpec = OptionSpec::new(
    "seed",
    OptionType::Integer,
    "Selects other values with the same distributions.",
)
.or("0");
const ROWS_PER_SECOND: OptionSpec = OptionSpec::new(
    "rows-per-second",
    OptionType::Integer,
    "A limit of events per second of wall-clock time, for all tasks together.",
);
const SPLITS: OptionSpec = OptionSpec::new(
    "splits",
    OptionType::Integer,
    "The number of splits, capped at 1,024. By default each task has one.",
);
const GROUP_SIZE: OptionSpec = OptionSpec::new(
    "out-of-order-group-size",
    OptionType::Integer,
    "Shuffle events within groups of this size.",
)
.or("1");
const STAYS_OPEN_MS: OptionSpec = OptionSpec::new(
    "stays-open-ms",
    OptionType::Integer,
    "How long the source stays open after its last event.",
);

pub(super) const SPECS: &[OptionSpec] =
    &[EVENTS, RATE, BASE_TIME, SEED, ROWS_PER_SECOND, SPLITS, GROUP_SIZE, STAYS_OPEN_MS];

/// The keys of the connector's options.
pub const OPTIONS: &[&str] = &keys_of::<{ SPECS.len() }>(SPECS);

/// Which events are generated and how fast.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Config {
    /// `events`: the total number of events. Without it the source is unbounded.
    pub(super) events: Option<u64>,
    /// `rate`: events per second of event time, default 10,000; higher puts more into a window.
    pub(super) rate: u64,
    /// `base-time`: the event time of event 0, default 2024-01-01 00:00:00.
    pub(super) base_time_ms: TimestampMs,
    /// `seed`: changes the values but not their distributions; default 0.
    pub(super) seed: u64,
    /// `rows-per-second`: the rate limit in processing time, over all splits. By default there is
    /// none.
    pub(super) rows_per_second: Option<u64>,
    /// `out-of-order-group-size`: events are shuffled within groups of this size, as in Beam's
    /// generator. The default, 1, keeps them in order. A row is late by less than a group's
    /// duration.
    pub(super) group: u64,
    /// `stays-open-ms`: how long the source stays open after its last event, to observe what a
    /// query emits before its input ends. By default it ends at once.
    pub(super) open: Option<Duration>,
    /// `splits`: the number of splits. The default is one per subtask.
    pub(super) splits: Option<usize>,
}

impl Config {
    /// Parses the options.
    pub(super) fn parse(options: &BTreeMap<String, String>) -> OptionResult<Self> {
        check_keys("nexmark", options, OPTIONS)?;
        let options = Options::new(options);
        let time = "a timestamp such as 2024-01-01 00:00:00, or milliseconds";
        Ok(Self {
            events: options.value(&EVENTS, "a number of events")?,
            rate: options.positive(&RATE)?.unwrap_or(1),
            base_time_ms: options.parsed(&BASE_TIME, time, parse_time)?.unwrap_or(0),
            seed: options.value(&SEED, "a non-negative integer")?.unwrap_or(0),
            rows_per_second: options.positive(&ROWS_PER_SECOND)?,
            group: options.positive(&GROUP_SIZE)?.unwrap_or(1),
            open: options.positive(&STAYS_OPEN_MS)?.map(Duration::from_millis),
            splits: options.positive(&SPLITS)?.map(|splits| splits.min(1024) as usize),
        })
    }

    /// Returns the event to emit at a position, which is some event of the same group.
    #[inline]
    pub(super) fn event_at(&self, place: u64) -> u64 {
        let first = place / self.group * self.group;
        if self.events.is_some_and(|events| first + self.group > events) {
            // The last group is incomplete, so it is not shuffled.
            return place;
        }
        // A prime as the factor makes this a permutation, unless the group is a multiple of it.
        let is_coprime = |prime: &u64| !self.group.is_multiple_of(*prime);
        let factor = [953, 967].into_iter().find(is_coprime).unwrap_or(1);
        first + (place - first) * factor % self.group
    }

    /// Returns the event time of an event.
    #[inline]
    pub(super) fn time_ms(&self, event: u64) -> TimestampMs {
        self.base_time_ms + (event * 1000 / self.rate) as i64
    }
}

fn parse_time(text: &str) -> Option<TimestampMs> {
    let timestamp = || string_to_datetime(&chrono::Utc, text).ok();
    text.parse().ok().or_else(|| timestamp().map(|time| time.timestamp_millis()))
}
