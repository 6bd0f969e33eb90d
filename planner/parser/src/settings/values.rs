//! Parsing and validation of the values of settings.

use std::time::Duration;

use rainstorm_base::pool::Pool;
use rainstorm_base::units;
use rainstorm_core::secret::without_references;
use rainstorm_core::time::Zone;

use super::keys::Kind;
use super::{parse_memory, parse_position};
use crate::error::suggest;

impl Kind {
    /// Validates a value. The error describes the expected values.
    pub(super) fn check(self, value: &str) -> Result<(), String> {
        let valid = match self {
            Self::String => true,
            Self::Pool => value.parse::<Pool>().is_ok(),
            Self::Duration => parse_duration(value).is_some(),
            Self::Memory => parse_memory(value).is_some_and(|bytes| bytes > 0),
            Self::Number { min, max } => {
                value.parse().is_ok_and(|number: u64| (min..=max).contains(&number))
            }
            Self::Position => parse_position(value).is_some(),
            Self::Factor => parse_factor(value).is_some(),
            Self::OneOf(values) => values.iter().any(|known| known.eq_ignore_ascii_case(value)),
            Self::TimeZone => parse_zone(value).is_some(),
            Self::Reference => without_references(value).is_empty(),
        };
        if valid { Ok(()) } else { Err(self.expected()) }
    }

    pub(super) fn expected(self) -> String {
        match self {
            Self::String => "a string".to_owned(),
            Self::Pool => Pool::EXPECTED.to_owned(),
            Self::Duration => "a duration such as '10 s', '500 ms' or '1 min'".to_owned(),
            Self::Memory => "a size such as '512 mb' or '8 gb'".to_owned(),
            Self::Number { min, max } => format!("an integer from {min} to {max}"),
            Self::Position => "a timestamp or a position of a subscription".to_owned(),
            Self::Factor => "a number from 1 to 100".to_owned(),
            Self::OneOf(values) => values.join(" or "),
            Self::TimeZone => "a time zone such as 'Europe/Berlin' or '+02:00'".to_owned(),
            Self::Reference => "a reference such as '{{secret:NAME}}' or '{{env:NAME}}'".to_owned(),
        }
    }

    pub(super) fn help(self, value: &str) -> Option<String> {
        let nearest = matches!(self, Self::TimeZone).then(|| suggest(value, Zone::regions()))?;
        nearest.map(|zone| format!("did you mean '{zone}'?"))
    }
}

/// Parses a factor and rounds it up, because a job graph stores an integer.
pub(super) fn parse_factor(text: &str) -> Option<u32> {
    let factor: f64 = text.parse().ok()?;
    (1..=100).find(|whole| factor >= 1.0 && factor <= f64::from(*whole))
}

/// Parses a time zone. Flink's value `default` means UTC, so that no result depends on the machine.
pub(super) fn parse_zone(text: &str) -> Option<Zone> {
    if text.eq_ignore_ascii_case("default") { Some(Zone::UTC) } else { text.parse().ok() }
}

/// Parses a duration with [`units::parse_duration`], and rejects more than `u64::MAX` nanoseconds.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    units::parse_duration(text).filter(|duration| *duration <= Duration::from_nanos(u64::MAX))
}
