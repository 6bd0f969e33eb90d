//! One line of a log.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use crate::varint::{Reader, put};

/// The longest message or field value. A longer one is truncated.
const PART_BYTES_MAX: usize = 64 << 10;
/// Extra room for the truncation note, so that a truncated value is not truncated again.
const NOTE_BYTES: usize = 40;

/// The severity of a line, most severe first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// An operation has failed.
    Error,
    /// Something is wrong, but work continues.
    Warn,
    /// A normal event.
    Info,
    /// Detail for diagnosis.
    Debug,
    /// The finest detail.
    Trace,
}

impl Level {
    /// All levels, by their numbers.
    pub const ALL: [Self; 5] = [Self::Error, Self::Warn, Self::Info, Self::Debug, Self::Trace];

    /// Returns the display name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Error => "ERROR",
            Self::Warn => "WARN",
            Self::Info => "INFO",
            Self::Debug => "DEBUG",
            Self::Trace => "TRACE",
        }
    }
}

/// A log line: its time, level, origin and text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// µs since 1970.
    pub time_us: i64,
    /// Its severity.
    pub level: Level,
    /// The module that logged it, or the file that it was read from.
    pub target: Cow<'static, str>,
    /// Its message and fields.
    pub text: Text,
}

impl Record {
    /// Returns the record's size in memory.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + self.text.line.capacity() + self.text.lengths.capacity()
    }
}

/// A message and its fields, as they are displayed and searched: `message name=value name=value`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Text {
    /// The message, followed by the fields.
    pub line: String,
    /// The lengths of the message and of each field's name and value, as varints.
    pub(crate) lengths: Vec<u8>,
}

impl Text {
    /// Creates a text with a message and no fields.
    pub fn new(message: fmt::Arguments<'_>) -> Self {
        let mut line = String::with_capacity(128);
        write(&mut line, message);
        let mut lengths = Vec::with_capacity(16);
        put(&mut lengths, line.len() as u64);
        Self { line, lengths }
    }

    /// Adds a field.
    pub fn add(&mut self, name: &str, value: fmt::Arguments<'_>) {
        self.line.push(' ');
        let start = self.line.len();
        write(&mut self.line, format_args!("{name}"));
        put(&mut self.lengths, (self.line.len() - start) as u64);
        self.line.push('=');
        let start = self.line.len();
        write(&mut self.line, value);
        put(&mut self.lengths, (self.line.len() - start) as u64);
    }

    /// Returns the message with its fields.
    pub fn line(&self) -> &str {
        &self.line
    }

    /// Returns the message without the fields.
    pub fn message(&self) -> &str {
        let length = Reader(&self.lengths).size().unwrap_or(0);
        self.line.get(..length).unwrap_or_default()
    }

    /// Returns names and values.
    pub fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        fields(&self.line, &self.lengths)
    }

    /// Returns the value of a field.
    pub fn field(&self, name: &str) -> Option<&str> {
        self.fields().find(|(found, _)| *found == name).map(|(_, value)| value)
    }
}

/// Splits a line into its fields, given the lengths of its parts.
pub(crate) fn fields<'a>(
    line: &'a str,
    lengths: &'a [u8],
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let mut lengths = Reader(lengths);
    let mut at = lengths.size().unwrap_or(line.len());
    std::iter::from_fn(move || {
        let name = at + 1..at + 1 + lengths.size()?;
        let value = name.end + 1..name.end + 1 + lengths.size()?;
        at = value.end;
        Some((line.get(name)?, line.get(value)?))
    })
}

/// Appends a part to a line. If it is too long, it is truncated with a note.
fn write(line: &mut String, text: fmt::Arguments<'_>) {
    let start = line.len();
    let mut room = BoundedWriter { line, bytes: PART_BYTES_MAX + NOTE_BYTES, missing: 0 };
    // If formatting fails, the output so far is kept.
    let _ = room.write_fmt(text);
    let BoundedWriter { line, missing, .. } = room;
    if missing > 0 {
        cut(line, start, missing);
    }
}

/// Truncates the last part of a line, which starts at `start` and has already lost `missing` bytes.
pub(crate) fn cut(line: &mut String, start: usize, missing: usize) {
    let end = line.floor_char_boundary(start + PART_BYTES_MAX);
    let missing = missing + line.len() - end;
    line.truncate(end);
    // Writing into a string does not fail.
    let _ = write!(line, "… ({missing} bytes more)");
}

struct BoundedWriter<'a> {
    line: &'a mut String,
    bytes: usize,
    missing: usize,
}

impl fmt::Write for BoundedWriter<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let kept = text.floor_char_boundary(self.bytes);
        if kept < text.len() {
            self.missing += text.len() - kept;
            self.bytes = 0;
        } else {
            self.bytes -= kept;
        }
        let kept = &text[..kept];
        if kept.contains('\0') {
            // NUL is the line terminator in a block.
            self.line.extend(
                kept.chars().map(|c| if c == '\0' { char::REPLACEMENT_CHARACTER } else { c }),
            );
        } else {
            self.line.push_str(kept);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_returns_its_message_and_fields() {
        let mut text = Text::new(format_args!("a job = {}", 1));
        text.add("job_id", format_args!("my job=2"));
        text.add("error", format_args!(""));
        assert_eq!(text.line(), "a job = 1 job_id=my job=2 error=");
        assert_eq!(text.message(), "a job = 1");
        assert_eq!(text.fields().collect::<Vec<_>>(), [("job_id", "my job=2"), ("error", "")]);
        assert_eq!((text.field("error"), text.field("job")), (Some(""), None));
    }

    #[test]
    fn a_long_line_is_truncated_and_the_rest_is_counted() {
        let mut text = Text::new(format_args!("{}{}", "ä".repeat(5_000_000), "end"));
        text.add("job_id", format_args!("a"));
        assert!(text.line().len() < PART_BYTES_MAX + 100);
        assert!(text.message().ends_with("ä… (9934467 bytes more)"), "{}", text.line().len());
        assert_eq!(text.field("job_id"), Some("a"));
    }

    #[test]
    fn the_line_terminator_never_occurs_within_a_line() {
        assert_eq!(Text::new(format_args!("a\0b\nc")).line(), "a\u{fffd}b\nc");
    }
}
