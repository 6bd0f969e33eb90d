//! Limits on the records of text files. They bound the memory and the stack that one record can
//! take.

use std::fmt;

use memchr::memchr2_iter;

/// The most keys without a column that are reported for one request.
pub const IGNORED_KEYS_MAX: usize = 100;

/// The longest CSV record. An unclosed quote turns the rest of the file into one record.
pub const RECORD_BYTES_MAX: usize = 16 << 20;
/// The maximum number of fields in a CSV record. Empty fields take memory but no bytes.
pub(super) const RECORD_FIELDS_MAX: usize = 1_000_000;
/// The longest JSON line, without its line feed.
pub const JSON_LINE_BYTES_MAX: usize = 64 << 20;
/// The longest message in a file of any other format.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// The deepest nesting of JSON arrays and objects, as in Jackson, which Flink uses. Arrow prints a
/// value of the wrong type by recursion.
pub(super) const JSON_DEPTH_MAX: usize = 1000;

/// A limit that a record exceeds, which makes it malformed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExceededLimit {
    CsvBytes,
    CsvFields,
    JsonBytes,
    JsonDepth,
    MessageBytes,
}

impl fmt::Display for ExceededLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CsvBytes => write!(
                f,
                "it is longer than {} MiB: a quote may not be closed",
                RECORD_BYTES_MAX >> 20
            ),
            Self::CsvFields => write!(
                f,
                "the record has more than the limit of {RECORD_FIELDS_MAX} fields: check that the \
                 file has line breaks"
            ),
            Self::JsonBytes => write!(
                f,
                "the line is longer than the limit of {} MiB: write one JSON object per line",
                JSON_LINE_BYTES_MAX >> 20
            ),
            Self::MessageBytes => {
                write!(f, "the message is longer than the limit of {} MiB", MESSAGE_BYTES_MAX >> 20)
            }
            Self::JsonDepth => write!(
                f,
                "arrays and objects are nested deeper than the limit of {JSON_DEPTH_MAX} levels"
            ),
        }
    }
}

/// Returns whether a line of JSON exceeds the nesting limit.
pub(super) fn is_nested_too_deeply(line: &[u8]) -> bool {
    if line.len() <= JSON_DEPTH_MAX || memchr2_iter(b'[', b'{', line).nth(JSON_DEPTH_MAX).is_none()
    {
        return false;
    }
    let (mut depth, mut is_in_string) = (0_usize, false);
    let mut bytes = line.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => {
                bytes.next();
            }
            _ if is_in_string => {}
            b'[' | b'{' if depth == JSON_DEPTH_MAX => return true,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_open_brackets_outside_of_strings_count_as_nesting() {
        let is_too_deep = |line: String| is_nested_too_deeply(line.as_bytes());
        assert!(!is_too_deep("[".repeat(JSON_DEPTH_MAX) + "1]"));
        assert!(is_too_deep("[".repeat(JSON_DEPTH_MAX + 1)));
        assert!(is_too_deep(r#"{"]\\":"#.repeat(JSON_DEPTH_MAX + 1)));
        assert!(!is_too_deep("[],".repeat(5000)));
        assert!(!is_too_deep(format!(r#"{{"a":"\"{}"}}"#, "[".repeat(5000))));
    }
}
