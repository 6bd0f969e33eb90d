//! Flink's partition commit options, which say when a partition is complete and gets a success
//! file.

use std::collections::BTreeMap;

use rainstorm_core::Result;
use rainstorm_core::connector::options::parse_millis;
use rainstorm_core::option::{OptionError, OptionResult, Options};
use rainstorm_core::time::{TimestampMs, Watermark, Zone};

use super::time::{self, Pattern};
use crate::specs::{
    COMMIT_DELAY, COMMIT_KIND, COMMIT_TRIGGER, SPECS, SUCCESS_FILE, TIME_EXTRACTOR, TIME_FORMATTER,
    TIME_PATTERN, TIME_ZONE,
};
use crate::write::name_limits::is_portable;

/// The prefixes of the partition commit options.
pub const PREFIXES: &[&str] = &["sink.partition-commit.", "partition.time-extractor."];

/// When a partition is committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trigger {
    /// Whenever rows are published in it.
    Published,
    /// When `delay_ms` has passed since its first rows were published.
    ProcessTime { delay_ms: i64 },
    /// When the watermark is more than `delay_ms` past the time in its directory names, which
    /// is a local time in `zone`.
    PartitionTime { delay_ms: i64, pattern: Option<Pattern>, zone: Zone },
}

/// The partition commit policy of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionCommit {
    /// The name of the file that marks a committed partition.
    pub(crate) success_file: String,
    pub trigger: Trigger,
}

impl PartitionCommit {
    /// Parses the options. Returns `None` if no policy is set.
    ///
    /// # Errors
    /// An option is invalid or unsupported.
    pub fn parse(options: &Options) -> OptionResult<Option<Self>> {
        let is_other = |key: &&str| {
            PREFIXES.iter().any(|prefix| key.starts_with(prefix))
                && !SPECS.iter().any(|option| option.matches(key))
        };
        if let Some(other) = options.iter().map(|(key, _)| key).find(is_other) {
            return Err(refused(
                options,
                other,
                "partitions are committed with a success file only",
            ));
        }
        let trigger = trigger(options)?;
        let Some(kinds) = options.string(&COMMIT_KIND) else { return Ok(None) };
        for kind in kinds.split(',').map(str::trim) {
            match kind {
                "success-file" => {}
                "metastore" => {
                    let reason = "there is no metastore; use success-file";
                    return Err(refused(options, COMMIT_KIND.key, reason));
                }
                "custom" => return Err(refused(options, COMMIT_KIND.key, "use success-file")),
                _ => return Err(options.invalid(&COMMIT_KIND, "success-file")),
            }
        }
        let name = options.string(&SUCCESS_FILE).unwrap_or_default();
        if name.is_empty() || name.contains('/') || name.starts_with("part-") {
            return Err(
                options.invalid(&SUCCESS_FILE, "a file name that does not begin with part-")
            );
        }
        Ok(Some(Self { success_file: name.to_owned(), trigger }))
    }

    /// Returns whether the trigger depends on time.
    pub(crate) fn follows_time(&self) -> bool {
        self.trigger != Trigger::Published
    }

    /// Returns whether the trigger depends on wall-clock time.
    pub(crate) fn follows_clock(&self) -> bool {
        matches!(self.trigger, Trigger::ProcessTime { .. })
    }

    /// Returns the time after which a partition is complete. `begun_ms` is when its first rows were
    /// published. Returns `None` if the partition's time is NULL, in which case it is complete when
    /// the job ends.
    ///
    /// # Errors
    /// `Invalid` if the partition's values are not a time.
    pub fn deadline(&self, folder: &str, begun_ms: TimestampMs) -> Result<Option<TimestampMs>> {
        match &self.trigger {
            Trigger::Published => Ok(Some(TimestampMs::MIN)),
            Trigger::ProcessTime { delay_ms } => Ok(Some(begun_ms.saturating_add(*delay_ms))),
            Trigger::PartitionTime { delay_ms, pattern, zone } => {
                let time = time::of_folder(folder, pattern.as_ref())?;
                Ok(time.map(|time| Watermark::reaching(time.saturating_add(*delay_ms), *zone).0))
            }
        }
    }

    /// Checks the policy against the partition columns.
    ///
    /// # Errors
    /// The table has no partitions, the success file's name is invalid, or the pattern refers to
    /// another column.
    pub fn check(&self, partition_by: &[&str]) -> OptionResult<()> {
        if partition_by.is_empty() {
            return Err(OptionError::about(COMMIT_KIND.key, "needs PARTITIONED BY"));
        }
        if !is_portable(&self.success_file) {
            return Err(OptionError::invalid_value(
                SUCCESS_FILE.key,
                &self.success_file,
                "a short, plain file name",
            ));
        }
        let Trigger::PartitionTime { pattern: Some(pattern), .. } = &self.trigger else {
            return Ok(());
        };
        check_pattern(pattern, partition_by)
    }
}

/// Derives the time span of a partition from its directory names.
#[derive(Debug, Clone)]
pub struct PartitionTime {
    pattern: Option<Pattern>,
    zone: Zone,
}

impl PartitionTime {
    pub fn parse(options: &Options) -> OptionResult<Self> {
        let pattern = options.string(&TIME_PATTERN).map(Pattern::new);
        Ok(Self { pattern, zone: zone(options)? })
    }

    /// Checks that the pattern refers only to partition columns.
    pub fn check(&self, partition_by: &[&str]) -> OptionResult<()> {
        self.pattern.as_ref().map_or(Ok(()), |pattern| check_pattern(pattern, partition_by))
    }

    /// Returns the instant at which a partition's span ends, or `None` if it has no time.
    pub fn end(&self, folder: &str) -> Option<TimestampMs> {
        let local = time::end_of_folder(folder, self.pattern.as_ref())?;
        Some(Watermark::reaching(local, self.zone).0)
    }
}

fn check_pattern(pattern: &Pattern, partition_by: &[&str]) -> OptionResult<()> {
    let Some(name) = pattern.unknown(partition_by) else { return Ok(()) };
    let expected = format!("the partition columns {}, not '{name}'", partition_by.join(", "));
    Err(OptionError::invalid_value(TIME_PATTERN.key, pattern.as_str(), expected.as_str()))
}

fn zone(options: &Options) -> OptionResult<Zone> {
    Ok(options.value(&TIME_ZONE, "a time zone such as 'Europe/Berlin'")?.unwrap_or_default())
}

/// Returns whether partition commits are triggered by the watermark.
#[must_use]
pub fn awaits_watermark(options: &BTreeMap<String, String>) -> bool {
    let options = Options::new(options);
    options.is_set(&COMMIT_KIND) && options.string(&COMMIT_TRIGGER) == Some("partition-time")
}

/// Checks that a partition's values are a time, if the trigger needs one.
pub fn check_folder(commit: Option<&PartitionCommit>, folder: &str) -> Result<()> {
    match commit {
        Some(commit) if !folder.is_empty() => commit.deadline(folder, 0).map(drop),
        _ => Ok(()),
    }
}

/// Parses the partition columns and values of a folder.
pub(crate) fn values(folder: &str) -> impl Iterator<Item = (String, Option<String>)> {
    super::values(&format!("{folder}/")).collect::<Vec<_>>().into_iter()
}

fn trigger(options: &Options) -> OptionResult<Trigger> {
    let parse = |text: &str| i64::try_from(parse_millis(text)?.as_millis()).ok();
    let delay_ms = options.parsed(&COMMIT_DELAY, "a duration such as '1 h'", parse)?.unwrap_or(0);
    let zone = zone(options)?;
    match options.string(&TIME_EXTRACTOR) {
        Some("default") => {}
        Some("custom") => return Err(refused(options, TIME_EXTRACTOR.key, "use default")),
        _ => return Err(options.invalid(&TIME_EXTRACTOR, "default")),
    }
    if options.string(&TIME_FORMATTER).is_some_and(|format| format != "yyyy-MM-dd HH:mm:ss") {
        return Err(refused(options, TIME_FORMATTER.key, "use 'yyyy-MM-dd HH:mm:ss'"));
    }
    match options.string(&COMMIT_TRIGGER) {
        Some("process-time") if delay_ms == 0 => Ok(Trigger::Published),
        Some("process-time") => Ok(Trigger::ProcessTime { delay_ms }),
        Some("partition-time") => {
            let pattern = options.string(&TIME_PATTERN).map(Pattern::new);
            Ok(Trigger::PartitionTime { delay_ms, pattern, zone })
        }
        _ => Err(options.invalid(&COMMIT_TRIGGER, "process-time or partition-time")),
    }
}

fn refused(options: &Options, key: &str, reason: &str) -> OptionError {
    let value = options.of_table().get(key).map_or("", String::as_str);
    OptionError::about(key, format!("= '{value}' is not supported: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(options: &[(&str, &str)]) -> Options {
        let kind = [(COMMIT_KIND.key, "success-file")];
        let all = kind.iter().chain(options);
        Options::new(&all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect())
    }

    fn parse(all: &[(&str, &str)]) -> PartitionCommit {
        PartitionCommit::parse(&options(all)).expect("options").expect("a mark")
    }

    #[test]
    fn what_cannot_be_done_is_refused_with_the_reason() {
        let check = |key: &str, value: &str, expected: &str| {
            let error = PartitionCommit::parse(&options(&[(key, value)])).unwrap_err().to_string();
            assert!(error.starts_with(&format!("option '{key}' = '{value}'")), "{error}");
            assert!(error.contains(expected), "{error}");
        };
        check(COMMIT_TRIGGER.key, "moon", "process-time or partition-time");
        check(COMMIT_DELAY.key, "soon", "a duration such as");
        check(COMMIT_KIND.key, "metastore,success-file", "there is no metastore");
        check(TIME_EXTRACTOR.key, "custom", "use default");
        check(TIME_FORMATTER.key, "yyyyMMdd", "use 'yyyy-MM-dd HH:mm:ss'");
        check("partition.time-extractor.class", "X", "a success file only");
        check(SUCCESS_FILE.key, "a/b", "a file name");
        let pattern =
            parse(&[(COMMIT_TRIGGER.key, "partition-time"), (TIME_PATTERN.key, "$dt $hour:00:00")]);
        assert!(pattern.check(&["dt", "hour"]).is_ok());
        let error = pattern.check(&["dt"]).unwrap_err().to_string();
        assert!(error.contains("the partition columns dt, not 'hour'"), "{error}");
    }

    #[test]
    fn a_success_file_has_a_name() {
        assert_eq!(PartitionCommit::parse(&Options::default()).unwrap(), None);
        assert_eq!(parse(&[]).success_file, "_SUCCESS");
        assert_eq!(
            parse(&[(SUCCESS_FILE.key, "_DONE"), (COMMIT_DELAY.key, "0 s")]).success_file,
            "_DONE"
        );
        assert_eq!(parse(&[]).trigger, Trigger::Published);
    }

    #[test]
    fn a_partition_is_complete_after_its_time_and_the_delay() {
        const HOUR: i64 = 3_600_000;
        let by_clock = parse(&[(COMMIT_DELAY.key, "1 h")]);
        assert_eq!(by_clock.deadline("dt=x", 5).unwrap(), Some(HOUR + 5));
        let all = [
            (COMMIT_TRIGGER.key, "partition-time"),
            (COMMIT_DELAY.key, "1 h"),
            (TIME_PATTERN.key, "$dt $hour:00:00"),
        ];
        let by_time = parse(&all);
        let folder = "dt=1970-01-01/hour=2";
        assert_eq!(by_time.deadline(folder, 5).unwrap(), Some(3 * HOUR));
        let none = "dt=__HIVE_DEFAULT_PARTITION__/hour=2";
        assert_eq!(by_time.deadline(none, 5).unwrap(), None);
        assert!(by_time.deadline("dt=x/hour=2", 5).is_err());
        assert!(
            awaits_watermark(options(&all).of_table())
                && !awaits_watermark(options(&[]).of_table())
        );
    }
}
