//! The options of an `http` table.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_core::option::{OptionResult, OptionSpec, OptionType, Options};

pub(super) const NAME: &str = "http";
/// The directory that has a subdirectory for each log.
pub const DIRECTORY: &str = "sdfs:///catalog/_http";

pub(super) const FORMAT: OptionSpec = OptionSpec::new(
    "format",
    OptionType::Choice(&["json", "csv"]),
    "The format of a request whose `Content-Type` names neither.",
)
.or("json");
const RETENTION: OptionSpec = OptionSpec::new(
    "retention",
    OptionType::Duration,
    "How long the log keeps a row that no job still has to read.",
)
.or("1 d");
const SIZE_LIMIT: OptionSpec = OptionSpec::new(
    "size-limit",
    OptionType::Size,
    "The size of the log. When unread rows reach it, requests are refused with status 429.",
)
.or("1 gb");
pub(super) const STARTUP_MODE: OptionSpec = OptionSpec::new(
    "scan.startup.mode",
    OptionType::Choice(&["earliest-offset", "latest-offset"]),
    "Whether a new job starts with the oldest row of the log, or after the newest.",
)
.or("earliest-offset");
pub(super) const BOUNDED_MODE: OptionSpec = OptionSpec::new(
    "scan.bounded.mode",
    OptionType::Choice(&["unbounded", "latest-offset"]),
    "With `latest-offset`, a query ends after the rows that existed when it started.",
)
.or("unbounded");
pub(super) const PATH: OptionSpec =
    OptionSpec::new("path", OptionType::Path, "The log's directory, which CREATE TABLE chooses.");

pub(super) const SPECS: &[OptionSpec] =
    &[FORMAT, RETENTION, SIZE_LIMIT, STARTUP_MODE, BOUNDED_MODE, PATH];
/// The options that no reader of the log uses.
pub(super) const FOR_WRITERS: &[OptionSpec] = &[FORMAT, RETENTION, SIZE_LIMIT];

/// Where a table's log is, and how much it keeps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSettings {
    /// The URL of the log's directory.
    pub url: String,
    /// How long a row is kept.
    pub retention: Duration,
    /// The most bytes of rows.
    pub size_limit: u64,
}

impl LogSettings {
    /// Returns the settings of a table, or `None` if it is not a valid `http` table.
    #[must_use]
    pub fn of(connector: &str, options: &BTreeMap<String, String>) -> Option<Self> {
        (connector == NAME).then(|| Self::parse(&Options::new(options)).ok())?
    }

    pub(super) fn parse(options: &Options) -> OptionResult<Self> {
        let url = options.required(&PATH, NAME)?;
        let name = url.strip_prefix(DIRECTORY).and_then(|rest| rest.strip_prefix('/'));
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
        if !name.is_some_and(|name| !name.is_empty() && name.chars().all(is_plain)) {
            return Err(options.error(&PATH, "is chosen by CREATE TABLE; remove it"));
        }
        let retention = options.duration(&RETENTION)?.filter(|it| *it >= Duration::from_secs(1));
        let size_limit = options.size(&SIZE_LIMIT)?.filter(|it| *it > 0);
        Ok(Self {
            url: url.to_owned(),
            retention: retention.ok_or_else(|| options.invalid(&RETENTION, "at least '1 s'"))?,
            size_limit: size_limit.ok_or_else(|| options.invalid(&SIZE_LIMIT, "more than 0"))?,
        })
    }
}
