//! The option `retention`, which says when the files of a table expire.

use std::time::Duration;

use rainstorm_core::connector::options::{CHANGELOG_COLUMN_OPTION, CHANGELOG_MODE_OPTION};
use rainstorm_core::format::message::MessageFormat;
use rainstorm_core::format::message_format;
use rainstorm_core::option::{OptionError, OptionResult, Options};
use rainstorm_core::time::TimestampMs;

use super::partition::commit::PartitionTime;
use super::specs::{FORMAT, RETENTION};
use crate::write::rolling::duration;

/// A merged file spans at most one of this many parts of the retention period.
const SPANS_PER_PERIOD: u32 = 10;

/// The retention policy of a table.
#[derive(Debug, Clone)]
pub(super) struct Retention {
    period: Duration,
    time: PartitionTime,
    /// Whether the files hold changes. Their age then says nothing about the age of the rows, and
    /// removing some of them would leave retractions without their rows.
    has_changes: bool,
}

impl Retention {
    /// Parses the options. Returns `None` if the table keeps its rows for ever.
    pub(super) fn parse(options: &Options) -> OptionResult<Option<Self>> {
        let Some(period) = duration(options, &RETENTION)? else { return Ok(None) };
        let text = options.string(&RETENTION).unwrap_or_default().trim();
        // Other durations default to milliseconds, which here would empty the table.
        if !text.ends_with(char::is_alphabetic) {
            let expected = "a duration with a unit, such as '7 d'";
            return Err(options.invalid(&RETENTION, expected));
        }
        let format = options.string(&FORMAT).unwrap_or_default();
        let has_changes = options.is_set(&CHANGELOG_COLUMN_OPTION)
            || options.is_set(&CHANGELOG_MODE_OPTION)
            || message_format("format", format).is_ok_and(MessageFormat::has_changes);
        Ok(Some(Self { period, time: PartitionTime::parse(options)?, has_changes }))
    }

    /// Checks the policy against the partition columns.
    pub(super) fn check(&self, partition_by: &[&str]) -> OptionResult<()> {
        if self.has_changes && partition_by.is_empty() {
            return Err(OptionError::about(
                RETENTION.key,
                "needs PARTITIONED BY a time if the table is a changelog or has upserts: its rows \
                 depend on changes of any age",
            ));
        }
        self.time.check(partition_by)
    }

    /// Returns the longest time between the commits that one merged file may hold. A file expires
    /// with its newest rows, so this bounds how long the others outlive the period.
    pub(super) fn file_span(&self) -> Duration {
        self.period / SPANS_PER_PERIOD
    }

    /// Returns whether all rows of a file are older than the period. `committed_ms` is the time at
    /// which its newest rows were first committed, if that is known.
    pub(super) fn has_expired(
        &self,
        name: &str,
        committed_ms: Option<TimestampMs>,
        now_ms: TimestampMs,
    ) -> bool {
        let folder = name.rsplit_once('/').map_or("", |(folder, _)| folder);
        let newest_ms = self.time.end(folder).or(committed_ms.filter(|_| !self.has_changes));
        let period_ms = i64::try_from(self.period.as_millis()).unwrap_or(i64::MAX);
        newest_ms.is_some_and(|newest_ms| newest_ms <= now_ms.saturating_sub(period_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 86_400_000;

    fn parse(options: &[(&str, &str)]) -> OptionResult<Option<Retention>> {
        Retention::parse(&Options::new(
            &options.iter().map(|(k, v)| ((*k).into(), (*v).into())).collect(),
        ))
    }

    #[test]
    fn a_partition_expires_by_its_time_and_other_files_by_their_commit() {
        let week = parse(&[(RETENTION.key, "7 d")]).unwrap().unwrap();
        assert!(!week.has_expired("dt=1970-01-01/a", Some(0), 8 * DAY_MS - 1));
        assert!(week.has_expired("dt=1970-01-01/a", Some(8 * DAY_MS), 8 * DAY_MS));
        for name in ["a", "region=eu/a", "dt=__HIVE_DEFAULT_PARTITION__/a"] {
            assert!(!week.has_expired(name, Some(DAY_MS), 8 * DAY_MS - 1));
            assert!(week.has_expired(name, Some(DAY_MS), 8 * DAY_MS));
            assert!(!week.has_expired(name, None, 8 * DAY_MS));
        }
    }

    #[test]
    fn changes_expire_only_with_their_partition() {
        let week =
            parse(&[(RETENTION.key, "7 d"), (CHANGELOG_COLUMN_OPTION.key, "op")]).unwrap().unwrap();
        assert!(week.check(&[]).is_err());
        assert!(!week.has_expired("region=eu/a", Some(0), 99 * DAY_MS));
        assert!(week.has_expired("dt=1970-01-01/a", Some(0), 99 * DAY_MS));
    }

    #[test]
    fn the_period_is_positive_and_has_a_unit() {
        for period in ["7", "0 d", "-1 d", "soon", ""] {
            assert!(parse(&[(RETENTION.key, period)]).is_err(), "{period}");
        }
    }
}
