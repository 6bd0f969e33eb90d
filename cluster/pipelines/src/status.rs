//! The last error and the recent warnings of a view, a sink or a source, and when to store them.

use std::time::Duration;

use rainstorm_base::format::{Format, Unreadable};
use rainstorm_base::time::{Instant, TimestampMs};
use serde::{Deserialize, Serialize};

const FORMAT: Format = Format::new("pipeline status", 1);
/// How many warnings are kept.
const WARNINGS_MAX: usize = 10;
/// The longest message that is kept.
const ERROR_BYTES_MAX: usize = 4000;
const WARNING_BYTES_MAX: usize = 1000;
/// The shortest time between two writes.
pub const WRITE_PAUSE: Duration = Duration::from_secs(1);
/// The same if known warnings have only been repeated.
const REPETITION_PAUSE: Duration = Duration::from_mins(1);

/// The warning that counts the late rows of a view.
pub const LATE_ROWS: &str = "late rows were dropped";
/// The warning that counts the rows which only some of their windows lack.
pub const PARTLY_LATE_ROWS: &str = "rows were too late for some of their windows";

/// The state in which an error has left its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrorState {
    /// It is started again after a pause.
    Failed,
    /// The sink has suspended itself, and needs RESUME.
    Suspended,
    /// It needs a rebuild, which would lose rows.
    Stale,
    /// The owner of the sink may not read its input.
    Forbidden,
    /// The database of the source does not answer.
    Waiting,
}

/// An error of an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LastError {
    /// The state that it has caused.
    pub state: ErrorState,
    /// Its text.
    pub message: String,
    /// When it first occurred.
    pub at_ms: TimestampMs,
    /// The name of the build, or the id of the source. The error does not apply to another.
    pub owner: String,
    /// The number of the build's last checkpoint then, or 0. A later checkpoint resolves the error.
    pub checkpoint: u64,
}

/// A warning about an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Warning {
    /// Its text. An object has each text once.
    pub message: String,
    /// The number of rows or keys that it concerns, if those are counted.
    pub count: Option<u64>,
    /// When it last occurred.
    pub at_ms: TimestampMs,
}

/// What VERIFY has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// No row differs.
    Equal,
    /// Rows have differed, and have been corrected.
    Repaired,
    /// Rows may rightly differ.
    Unverifiable,
    /// Rows differ.
    Different,
}

impl Verdict {
    /// All verdicts as users see them, from the best to the worst.
    pub const NAMES: [&str; 4] = ["equal", "repaired", "cannot be verified", "different"];

    /// Returns the verdict as users see it.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

/// The result of a VERIFY.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Verification {
    /// For a source, the worst verdict of its tables.
    pub verdict: Verdict,
    /// The number of rows that the object should have.
    pub compared_rows: u64,
    /// The number of rows that only one side has.
    pub differing_rows: u64,
    /// When it ended.
    pub at_ms: TimestampMs,
}

/// The content of an object's file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Record {
    version: u32,
    error: Option<LastError>,
    /// Whether the object has worked since its last error.
    is_resolved: bool,
    /// Oldest first.
    warnings: Vec<Warning>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    verification: Option<Verification>,
}

impl Record {
    /// Reads a file.
    ///
    /// # Errors
    /// If it is damaged, or a newer release has written it.
    pub fn decode(bytes: &[u8]) -> Result<Self, Unreadable> {
        FORMAT.decode(bytes)
    }

    /// Returns the text of its file.
    pub fn encode(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// What the file lacks, from the least to the most urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Unstored {
    Nothing,
    Repetitions,
    News,
}

/// What one leader knows about an object.
#[derive(Debug, Clone)]
pub struct Status {
    record: Record,
    /// Whether this leader has seen the object fail or work.
    has_outcome: bool,
    unstored: Unstored,
    written_at: Instant,
}

impl Default for Status {
    fn default() -> Self {
        let version = FORMAT.version();
        Self {
            record: Record {
                version,
                error: None,
                is_resolved: false,
                warnings: Vec::new(),
                verification: None,
            },
            has_outcome: false,
            unstored: Unstored::Nothing,
            written_at: Instant::MIN,
        }
    }
}

impl Status {
    /// Returns the last error, even if it has been resolved.
    pub fn last_error(&self) -> Option<&LastError> {
        self.record.error.as_ref()
    }

    /// Returns the recent warnings, oldest first.
    pub fn warnings(&self) -> &[Warning] {
        &self.record.warnings
    }

    /// Returns the unresolved error that an earlier leader has stored for a build or a source, unless
    /// this leader knows better. `checkpoint` is the number of the build's last checkpoint, or 0.
    pub fn inherited_error(&self, owner: &str, checkpoint: u64) -> Option<&LastError> {
        let error = self.last_error().filter(|_| !self.has_outcome && !self.record.is_resolved)?;
        (error.owner == owner && checkpoint <= error.checkpoint).then_some(error)
    }

    /// Takes what an earlier leader has stored. What this leader has noted in the meantime is newer.
    pub fn inherit(&mut self, record: Record) {
        let own = std::mem::replace(self, Self { record, ..Self::default() });
        if let Some(error) = own.record.error {
            self.fail(error);
        }
        if own.record.is_resolved {
            self.resolve();
        }
        for warning in own.record.warnings {
            self.warn(warning);
        }
        if let Some(verification) = own.record.verification {
            self.note_verification(verification);
        }
    }

    /// Returns the result of the last VERIFY.
    pub fn verification(&self) -> Option<Verification> {
        self.record.verification
    }

    /// Notes the result of a VERIFY.
    pub fn note_verification(&mut self, verification: Verification) {
        self.record.verification = Some(verification);
        self.unstored = Unstored::News;
    }

    /// Notes an error. One that persists keeps its time.
    pub fn fail(&mut self, mut error: LastError) {
        shorten(&mut error.message, ERROR_BYTES_MAX);
        let persists = self.last_error().is_some_and(|known| {
            !self.record.is_resolved && *known == LastError { at_ms: known.at_ms, ..error.clone() }
        });
        self.has_outcome = true;
        if !persists {
            self.record.error = Some(error);
            self.record.is_resolved = false;
            self.unstored = Unstored::News;
        }
    }

    /// Notes that the object works.
    pub fn resolve(&mut self) {
        if self.record.error.is_some() && !self.record.is_resolved {
            self.unstored = Unstored::News;
        }
        self.record.is_resolved = true;
        self.has_outcome = true;
    }

    /// Notes a warning. A count that is already known is no new occurrence.
    pub fn warn(&mut self, mut warning: Warning) {
        shorten(&mut warning.message, WARNING_BYTES_MAX);
        let warnings = &mut self.record.warnings;
        let unstored = match warnings.iter().position(|known| known.message == warning.message) {
            Some(known) if warning.count.is_some() && warnings[known].count == warning.count => {
                return;
            }
            Some(known) => {
                warnings.remove(known);
                Unstored::Repetitions
            }
            None => Unstored::News,
        };
        warnings.push(warning);
        if warnings.len() > WARNINGS_MAX {
            // The readers of a view are told of its late rows for as long as it lacks them.
            let oldest = warnings
                .iter()
                .position(|known| ![LATE_ROWS, PARTLY_LATE_ROWS].contains(&&*known.message));
            warnings.remove(oldest.unwrap_or(0));
        }
        self.unstored = self.unstored.max(unstored);
    }

    /// Returns the count of a warning, or 0.
    pub fn count(&self, message: &str) -> u64 {
        self.warnings()
            .iter()
            .find(|known| known.message == message)
            .and_then(|known| known.count)
            .unwrap_or(0)
    }

    /// Sets the count of a warning. Zero removes the warning.
    pub fn set_count(&mut self, message: &str, count: u64, at_ms: TimestampMs) {
        if count > 0 {
            self.warn(Warning { message: message.to_owned(), count: Some(count), at_ms });
        } else if self.count(message) > 0 {
            self.record.warnings.retain(|known| known.message != message);
            self.unstored = Unstored::News;
        }
    }

    /// Returns when the file is to be written, unless it is current.
    pub fn due(&self) -> Option<Instant> {
        match self.unstored {
            Unstored::Nothing => None,
            Unstored::Repetitions => Some(self.written_at + REPETITION_PAUSE),
            Unstored::News => Some(self.written_at + WRITE_PAUSE),
        }
    }

    /// Returns what the file should contain.
    pub fn record(&self) -> &Record {
        &self.record
    }

    /// Notes that a record has been written. The status may have changed during the write.
    pub fn written(&mut self, record: &Record, now: Instant) {
        self.written_at = now;
        self.unstored = if *record == self.record {
            Unstored::Nothing
        } else {
            self.unstored.max(Unstored::Repetitions)
        };
    }
}

fn shorten(message: &mut String, bytes_max: usize) {
    if message.len() > bytes_max {
        message.truncate(message.floor_char_boundary(bytes_max - '…'.len_utf8()));
        message.push('…');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Instant = Instant::from_millis(0);
    const STORED: &str = concat!(
        r#"{"version":1,"error":{"state":"suspended","message":"refused","at_ms":5,"owner":"view-s-1","#,
        r#""checkpoint":3},"is_resolved":false,"warnings":[{"message":"late","count":2,"at_ms":4}]}"#
    );

    fn error(message: &str, at_ms: TimestampMs) -> LastError {
        let (message, owner) = (message.to_owned(), "view-s-1".to_owned());
        LastError { state: ErrorState::Suspended, message, at_ms, owner, checkpoint: 3 }
    }

    fn warning(message: &str, count: Option<u64>) -> Warning {
        Warning { message: message.to_owned(), count, at_ms: 4 }
    }

    fn stored() -> Record {
        Record::decode(STORED.as_bytes()).unwrap()
    }

    fn inherited() -> Status {
        let mut status = Status::default();
        status.inherit(stored());
        status
    }

    #[test]
    fn the_stored_form_is_pinned_and_an_unknown_one_is_refused_by_name() {
        let mut status = Status::default();
        status.warn(warning("late", Some(2)));
        status.fail(error("refused", 5));
        let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        assert_eq!(json(&status.record().encode()), json(STORED));
        let refusal = |text: String| Record::decode(text.as_bytes()).unwrap_err().to_string();
        let newer = refusal(STORED.replace(r#""version":1"#, r#""version":2"#));
        assert!(newer.contains("version 2 of the format 'pipeline status'"), "{newer}");
        assert!(refusal(STORED.replace("count", "rows")).contains("unknown field `rows`"));
    }

    #[test]
    fn an_inherited_error_applies_until_its_build_works_or_is_replaced() {
        let mut status = inherited();
        assert_eq!(status.inherited_error("view-s-1", 3), Some(&error("refused", 5)));
        assert_eq!(status.inherited_error("view-s-1", 4), None);
        assert_eq!(status.inherited_error("view-s-2", 0), None);
        status.resolve();
        assert_eq!(status.inherited_error("view-s-1", 3), None);
        let mut next = Status::default();
        next.inherit(status.record().clone());
        assert_eq!(next.inherited_error("view-s-1", 3), None);
        assert_eq!(next.last_error(), Some(&error("refused", 5)));
    }

    #[test]
    fn what_is_noted_before_the_file_is_read_comes_after_its_content() {
        let mut status = Status::default();
        status.resolve();
        assert_eq!(status.due(), None);
        status.warn(warning("skipped", None));
        status.inherit(stored());
        assert_eq!(status.inherited_error("view-s-1", 3), None);
        assert_eq!(status.warnings(), [warning("late", Some(2)), warning("skipped", None)]);
        assert!(status.record().is_resolved && status.due().is_some());
    }

    #[test]
    fn only_changes_are_written_and_repetitions_seldom() {
        let mut status = inherited();
        status.fail(error("refused", 9));
        status.warn(warning("late", Some(2)));
        assert_eq!((status.due(), status.record()), (None, &stored()));
        status.written(&stored(), NOW);
        status.warn(warning("late", Some(3)));
        assert_eq!(status.due(), Some(NOW + REPETITION_PAUSE));
        let in_flight = status.record().clone();
        status.fail(error("other", 9));
        status.written(&in_flight, NOW);
        assert_eq!(status.due(), Some(NOW + WRITE_PAUSE));
    }

    #[test]
    fn a_record_is_bounded() {
        let mut status = Status::default();
        for number in 0..100 {
            status.warn(warning(&format!("{number} {}", "é".repeat(5000)), None));
        }
        status.fail(error(&"é".repeat(50_000), 0));
        assert_eq!(status.warnings().len(), WARNINGS_MAX);
        assert!(status.warnings()[0].message.starts_with("90 é"));
        assert!(status.record().encode().len() < 15_000);
    }
}
