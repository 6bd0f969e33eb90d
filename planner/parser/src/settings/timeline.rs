//! The settings of reads, and whether a session uses the timeline.

use std::time::Duration;

use rainstorm_core::connector::timeline::Timestamp;

use super::Settings;
use super::keys::{
    READ_CONSISTENCY, READ_MIN_TIMESTAMP, READ_ON_TIMEOUT, READ_RESUME_AFTER, READ_TIMEOUT,
};

/// The keys of the settings `read.*`.
pub(super) const READ_KEYS: [&str; 5] =
    [READ_CONSISTENCY, READ_MIN_TIMESTAMP, READ_ON_TIMEOUT, READ_RESUME_AFTER, READ_TIMEOUT];

/// How far the steps of a script may rely on the leader's timeline.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum TimelineUse {
    /// Tables and views are planned as files, as in release 0.2.
    #[default]
    None,
    /// The scans of managed relations are marked, and views are driven by ticks. An INSERT is a job
    /// if it can be one, because the script may be restored.
    Reads,
    /// An INSERT into a managed table also starts no job, unless it reads other tables.
    Writes,
}

/// The managed relations that a job follows with a cursor. It follows the files of the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[doc(hidden)]
pub enum Cursors {
    #[default]
    None,
    /// Those that have a key, or have had an UPDATE or DELETE.
    Mutable,
    /// All that are not `APPEND ONLY`.
    All,
}

/// The rows that a query reads of an `http` table, unless an option of the table decides that.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[doc(hidden)]
pub enum LogRows {
    /// The present rows, and all that are posted later.
    #[default]
    All,
    Present,
}

/// How a statement chooses its timestamp.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReadSettings {
    /// Whether it sees every acknowledged write, and not only those of its session.
    pub is_strict: bool,
    /// The earliest timestamp that it may have.
    pub min_timestamp: Timestamp,
    /// How long it waits for its views.
    pub timeout: Duration,
    /// Whether it fails if a view is still behind.
    pub fails_if_behind: bool,
    /// The earlier timestamp at which it reads.
    pub as_of: Option<Timestamp>,
}

impl Settings {
    /// Declares how far the leader's timeline can be used.
    #[doc(hidden)]
    pub fn use_timeline(&mut self, timeline: TimelineUse) {
        self.timeline = timeline;
    }

    /// Returns how far the leader's timeline can be used.
    #[doc(hidden)]
    pub fn timeline(&self) -> TimelineUse {
        self.timeline
    }

    /// Returns the settings `read.*`.
    #[doc(hidden)]
    pub fn reads(&self) -> ReadSettings {
        ReadSettings {
            is_strict: self.value(READ_CONSISTENCY).eq_ignore_ascii_case("strict"),
            min_timestamp: Timestamp(self.value(READ_MIN_TIMESTAMP).parse().unwrap_or(0)),
            timeout: self.duration(READ_TIMEOUT).unwrap_or_default(),
            fails_if_behind: self.value(READ_ON_TIMEOUT).eq_ignore_ascii_case("error"),
            as_of: None,
        }
    }

    /// Returns the [position](parse_position) after which every SUBSCRIBE resumes, if one is set.
    #[doc(hidden)]
    pub fn resume_after(&self) -> Option<(Timestamp, Option<String>)> {
        parse_position(self.value(READ_RESUME_AFTER)).filter(|(at, _)| at.0 > 0)
    }
}

/// Parses the position of a subscriber, `TIMESTAMP@ORIGIN`, or a bare timestamp. The timeline checks the
/// origin.
#[doc(hidden)]
#[must_use]
pub fn parse_position(text: &str) -> Option<(Timestamp, Option<String>)> {
    let (at, origin) = text.split_once('@').map_or((text, None), |(at, rest)| (at, Some(rest)));
    let is_origin = |origin: &str| {
        !origin.is_empty() && origin.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'.')
    };
    let at = at.parse().ok().filter(|at| *at <= 1 << 53 && origin.is_none_or(is_origin))?;
    Some((Timestamp(at), origin.map(str::to_owned)))
}
