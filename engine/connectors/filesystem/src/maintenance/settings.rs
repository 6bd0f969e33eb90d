//! The options of compaction and retention.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::units::{parse_duration, parse_size};

use crate::connector::filesystem::retention::Retention;
use crate::connector::options::{OptionError, OptionResult};

const GRACE_PERIOD: Duration = Duration::from_mins(10);
/// The bounds of the time between rounds while nothing is committed.
const IDLE_INTERVAL_MIN: Duration = Duration::from_secs(1);
const IDLE_INTERVAL_MAX: Duration = Duration::from_mins(1);

/// The parsed options.
#[derive(Debug)]
pub(crate) struct Settings {
    /// `auto-compaction`. By default it depends on the release that created the commit log.
    pub(super) auto_compaction: Option<bool>,
    /// `compaction.file-size`.
    pub(super) file_bytes: Option<u64>,
    /// `compaction.grace-period`.
    pub(super) grace_period: Duration,
    pub(super) retention: Option<Retention>,
}

impl Settings {
    pub(super) fn parse(options: &BTreeMap<String, String>) -> OptionResult<Self> {
        let boolean = |text: &str| text.to_ascii_lowercase().parse().ok();
        let size = |text: &str| parse_size(text).filter(|bytes| *bytes > 0);
        let grace = "a duration such as '10 min'";
        Ok(Self {
            auto_compaction: value(options, "auto-compaction", "true or false", boolean)?,
            file_bytes: value(options, "compaction.file-size", "a size such as '128 mb'", size)?,
            grace_period: value(options, "compaction.grace-period", grace, parse_duration)?
                .unwrap_or(GRACE_PERIOD),
            retention: Retention::parse(options)?,
        })
    }

    /// Validates the options of a table with these partition columns.
    pub(crate) fn check(
        options: &BTreeMap<String, String>,
        partition_by: &[&str],
    ) -> OptionResult<()> {
        Self::parse(options)?.retention.map_or(Ok(()), |retention| retention.check(partition_by))
    }

    /// Returns how often to look for files that time alone has made obsolete.
    pub(super) fn idle_interval(&self) -> Duration {
        let span = self.retention.as_ref().map_or(Duration::MAX, Retention::file_span);
        span.min(self.grace_period / 2).clamp(IDLE_INTERVAL_MIN, IDLE_INTERVAL_MAX)
    }
}

fn value<T>(
    options: &BTreeMap<String, String>,
    key: &str,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> OptionResult<Option<T>> {
    let parsed = |text: &String| {
        parse(text.trim()).ok_or_else(|| OptionError::invalid_value(key, text, expected))
    };
    options.get(key).map(parsed).transpose()
}
