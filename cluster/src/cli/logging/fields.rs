//! Formats the fields of log lines on standard error.

use std::fmt;

use rainstorm_core::escape;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Escapes control characters in the message and all fields, which may quote data. Continuation
/// lines are indented, so that they cannot pass for log lines.
pub(super) struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'writer>,
        fields: R,
    ) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape::text(&text).replace('\n', "\n    "))
    }
}
