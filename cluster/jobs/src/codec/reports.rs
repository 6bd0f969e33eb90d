//! Failures and the notes about input, as workers report them.

use rainstorm_core::ErrorKind;
use rainstorm_core::format::notes::Note;
use rainstorm_proto::master::input_note::Text;
use rainstorm_proto::master::{FailedReport, FailureKind, InputNote};

/// Encodes the kind of an error.
#[must_use]
pub fn encode_kind(kind: ErrorKind) -> FailureKind {
    match kind {
        ErrorKind::Retry => FailureKind::Retry,
        ErrorKind::Invalid => FailureKind::Invalid,
        ErrorKind::Data => FailureKind::Data,
        ErrorKind::Unavailable => FailureKind::Unavailable,
        ErrorKind::Bug => FailureKind::Bug,
    }
}

/// Decodes the kind of a report's error.
#[must_use]
pub fn decode_kind(report: &FailedReport) -> ErrorKind {
    match report.kind() {
        FailureKind::Retry => ErrorKind::Retry,
        FailureKind::Invalid => ErrorKind::Invalid,
        FailureKind::Data => ErrorKind::Data,
        FailureKind::Unavailable => ErrorKind::Unavailable,
        FailureKind::Bug | FailureKind::Unspecified => ErrorKind::Bug,
    }
}

/// Encodes a topic with its note.
#[must_use]
pub fn encode_note((topic, note): (String, Note)) -> InputNote {
    let text = match note {
        Note::Warning(text) => Some(Text::Warning(text)),
        Note::Suspicion(text) => Some(Text::Suspicion(text)),
        Note::Settled => None,
    };
    InputNote { topic, text }
}

/// Decodes a topic with its note.
#[must_use]
pub fn decode_note(InputNote { topic, text }: InputNote) -> (String, Note) {
    let note = match text {
        Some(Text::Warning(text)) => Note::Warning(text),
        Some(Text::Suspicion(text)) => Note::Suspicion(text),
        None => Note::Settled,
    };
    (topic, note)
}
