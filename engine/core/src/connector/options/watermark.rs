//! The options of every source that control its watermark.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::NaiveDateTime;

use crate::option::{OptionResult, OptionSpec, OptionType, Options};
use crate::time::Watermark;

/// The option that lets a quiet split stop holding back the watermark.
pub const IDLE_TIMEOUT: OptionSpec = OptionSpec::new(
    "scan.watermark.idle-timeout",
    OptionType::Duration,
    "A split that has had no rows for this long does not hold back the watermark. It overrides \
     the setting `table.exec.source.idle-timeout`, and 0 means never.",
);

/// The option that lets the clock advance the watermark of a quiet source.
pub(super) const IDLE_ADVANCE: OptionSpec = OptionSpec::new(
    "scan.watermark.idle-advance",
    OptionType::Duration,
    "Once the table has been connected, caught up and without rows for this long, its watermark advances by \
     the time that passes. It is also the default idle timeout, and 0 means never.",
);

/// The option that advances the watermark without rows.
#[doc(hidden)]
pub const WATERMARK_MINIMUM: OptionSpec = OptionSpec::new(
    "scan.watermark.minimum",
    OptionType::String,
    "The watermark is at least this time, such as `2026-03-02 10:00:00`, once any rows that it waits for are read. \
     For `TIMESTAMP_LTZ` the time is in UTC.",
);

/// The option that names the sources whose watermarks are aligned.
pub const ALIGNMENT_GROUP: OptionSpec = OptionSpec::new(
    "scan.watermark.alignment.group",
    OptionType::String,
    "The sources of a job that have the same group keep their watermarks together.",
);

/// The option that limits how far a split may run ahead of its alignment group.
pub const ALIGNMENT_MAX_DRIFT: OptionSpec = OptionSpec::new(
    "scan.watermark.alignment.max-drift",
    OptionType::Duration,
    "A split pauses if its watermark is this far ahead of the lowest one in its group.",
);

/// The option that says how often aligned sources compare their watermarks.
pub const ALIGNMENT_UPDATE_INTERVAL: OptionSpec = OptionSpec::new(
    "scan.watermark.alignment.update-interval",
    OptionType::Duration,
    "The longest time between two exchanges of the group's watermarks among workers.",
)
.or("1 s");

/// Flink's option that says when watermarks are emitted.
pub const EMIT_STRATEGY: OptionSpec = OptionSpec::new(
    "scan.watermark.emit.strategy",
    OptionType::Choice(&["on-periodic", "on-event"]),
    "Accepted for Flink's table definitions. It has no effect.",
);

/// The `scan.watermark.*` options of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatermarkOptions {
    idle_timeout: Option<Duration>,
    pub idle_advance: Option<Duration>,
    pub alignment: Option<AlignmentOptions>,
    #[doc(hidden)]
    pub minimum: Option<Watermark>,
}

/// The `scan.watermark.alignment.*` options of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlignmentOptions {
    pub group: String,
    pub max_drift: Duration,
    pub update_interval: Duration,
}

impl WatermarkOptions {
    /// Reads the options of a table.
    ///
    /// # Errors
    /// If a value is invalid, or alignment lacks its group or its drift.
    pub fn of(options: &BTreeMap<String, String>) -> OptionResult<Self> {
        let options = Options::new(options);
        let alignment = [ALIGNMENT_GROUP, ALIGNMENT_MAX_DRIFT, ALIGNMENT_UPDATE_INTERVAL];
        let is_aligned = alignment.iter().any(|it| options.is_set(it));
        Ok(Self {
            idle_timeout: options.duration(&IDLE_TIMEOUT)?,
            idle_advance: options.duration(&IDLE_ADVANCE)?.filter(|delay| !delay.is_zero()),
            alignment: is_aligned.then(|| AlignmentOptions::of(&options)).transpose()?,
            minimum: options.parsed(&WATERMARK_MINIMUM, "a date with a time", |text| {
                let time = NaiveDateTime::parse_from_str(text, "%Y-%m-%d %H:%M:%S%.f").ok()?;
                Some(Watermark(time.and_utc().timestamp_millis()))
            })?,
        })
    }

    /// Names an option that advances the watermark without rows, in quotes, if one is set.
    #[doc(hidden)]
    pub fn advancing_option(&self) -> Option<&'static str> {
        let idle = self.idle_advance.map(|_| "'scan.watermark.idle-advance'");
        idle.or(self.minimum.map(|_| "'scan.watermark.minimum'"))
    }

    /// Returns the table's idle timeout, given the job's `setting`.
    pub fn idle_timeout(&self, setting: Option<Duration>) -> Option<Duration> {
        self.idle_timeout.or(self.idle_advance).or(setting).filter(|timeout| !timeout.is_zero())
    }
}

impl AlignmentOptions {
    fn of(options: &Options) -> OptionResult<Self> {
        let group = options.required(&ALIGNMENT_GROUP, "watermark alignment")?.to_owned();
        options.required(&ALIGNMENT_MAX_DRIFT, "watermark alignment")?;
        let max_drift = options.duration(&ALIGNMENT_MAX_DRIFT)?.unwrap_or_default();
        let update_interval =
            options.duration(&ALIGNMENT_UPDATE_INTERVAL)?.filter(|it| !it.is_zero());
        let update_interval = update_interval.ok_or_else(|| {
            options.invalid(&ALIGNMENT_UPDATE_INTERVAL, "a duration greater than zero")
        })?;
        Ok(Self { group, max_drift, update_interval })
    }
}

/// The prefix of the keys of these options.
pub const WATERMARK_OPTION_PREFIX: &str = "scan.watermark.";

#[cfg(test)]
mod tests {
    use super::*;

    fn read(options: &[(&str, &str)]) -> OptionResult<WatermarkOptions> {
        let own = |(key, value): &(&str, &str)| (format!("scan.watermark.{key}"), (*value).into());
        WatermarkOptions::of(&options.iter().map(own).collect())
    }

    #[test]
    fn the_idle_timeout_of_a_table_overrides_the_setting() {
        let setting = Some(Duration::from_secs(5));
        let timeout = |options| read(options).expect("valid").idle_timeout(setting);
        assert_eq!(timeout(&[]), setting);
        assert_eq!(timeout(&[("idle-timeout", "1min")]), Some(Duration::from_mins(1)));
        assert_eq!(timeout(&[("idle-timeout", "0")]), None);
    }

    #[test]
    fn the_minimum_is_a_time() {
        let minimum = |text| read(&[("minimum", text)]).map(|options| options.minimum);
        assert_eq!(minimum("1970-01-01 00:00:01.5").expect("valid"), Some(Watermark(1500)));
        assert!(minimum("soon").is_err());
    }

    #[test]
    fn alignment_needs_a_group_and_a_drift() {
        let error = |options| read(options).expect_err("incomplete").message;
        assert_eq!(
            error(&[("alignment.group", "g")]),
            "watermark alignment needs the option 'scan.watermark.alignment.max-drift'"
        );
        assert_eq!(
            error(&[("alignment.max-drift", "1s")]),
            "watermark alignment needs the option 'scan.watermark.alignment.group'"
        );
    }
}
