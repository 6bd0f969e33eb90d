//! The options of compaction and retention.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::units::parse_duration;
use rainstorm_core::option::{OptionResult, Options};

use crate::options::positive_size;
use crate::retention::Retention;
use crate::specs::{AUTO_COMPACTION, COMPACTION_FILE_SIZE, GRACE_PERIOD};

/// The bounds of the time between rounds while nothing is committed.
const IDLE_INTERVAL_MIN: Duration = Duration::from_secs(1);
const IDLE_INTERVAL_MAX: Duration = Duration::from_mins(1);

/// The parsed options.
#[derive(Debug)]
pub struct Settings {
    /// `auto-compaction`. By default it depends on the release that created the commit log.
    pub(super) auto_compaction: Option<bool>,
    /// `compaction.file-size`.
    pub file_bytes: Option<u64>,
    /// `compaction.grace-period`.
    pub(super) grace_period: Duration,
    pub(super) retention: Option<Retention>,
}

impl Settings {
    pub fn parse(options: &BTreeMap<String, String>) -> OptionResult<Self> {
        let options = Options::new(options);
        let (size, grace) = ("a size such as '128 mb'", "a duration such as '10 min'");
        let compacts = options.boolean(&AUTO_COMPACTION)?;
        Ok(Self {
            auto_compaction: options.is_set(&AUTO_COMPACTION).then_some(compacts),
            file_bytes: options.parsed(&COMPACTION_FILE_SIZE, size, positive_size)?,
            grace_period: options.parsed(&GRACE_PERIOD, grace, parse_duration)?.unwrap_or_default(),
            retention: Retention::parse(&options)?,
        })
    }

    /// Validates the options of a table with these partition columns.
    pub fn check(options: &BTreeMap<String, String>, partition_by: &[&str]) -> OptionResult<()> {
        Self::parse(options)?.retention.map_or(Ok(()), |retention| retention.check(partition_by))
    }

    /// Returns how often to look for files that time alone has made obsolete.
    pub(super) fn idle_interval(&self) -> Duration {
        let span = self.retention.as_ref().map_or(Duration::MAX, Retention::file_span);
        span.min(self.grace_period / 2).clamp(IDLE_INTERVAL_MIN, IDLE_INTERVAL_MAX)
    }
}
