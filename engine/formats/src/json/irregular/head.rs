//! Detects from the beginning of a JSON file whether its records are lines or documents.

use super::framer::{Framer, Start};
use super::keys::twin_keys;
use super::not_finite::as_object;
use crate::json::options::JsonLayout;

/// How much of a file decides its layout. Every reader of the file examines the same bytes.
const HEAD_BYTES: usize = 64 << 10;

/// What is known about a file before its head is examined.
#[derive(Debug, Clone, Copy)]
pub struct Detection {
    /// The layout that an option has set.
    pub layout: Option<JsonLayout>,
    /// Whether malformed lines are skipped, so that a mixed file has a result as JSON Lines.
    pub skips_lines: bool,
    /// Whether the file is a pipe, whose head may take arbitrarily long.
    pub is_live: bool,
}

/// What the beginning of a file says about all of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JsonHead {
    pub layout: JsonLayout,
    /// Whether the file begins with an array.
    pub(in crate::json) has_array: bool,
    /// The keys of the first object that differ from another of its keys only in letter case.
    pub(super) twin_keys: Vec<String>,
}

impl JsonHead {
    /// Examines the text that begins a file. Returns `None` if it needs more, unless `ended`.
    pub fn of(content: &[u8], ended: bool, detection: Detection) -> Option<Self> {
        let is_whole = ended && content.len() < HEAD_BYTES;
        let is_complete = ended || content.len() >= HEAD_BYTES;
        let head = &content[..content.len().min(HEAD_BYTES)];
        let text = head.trim_ascii_start();
        if text.is_empty() && !is_complete {
            return None;
        }
        let first_object = lines(text, is_whole).next().and_then(as_object);
        let has_array = text.starts_with(b"[");
        let (layout, first_object) =
            if first_object.is_some() || !has_array && !text.starts_with(b"{") {
                (JsonLayout::Lines, first_object)
            } else {
                let census = Census::of(head, is_whole);
                let is_evident = census.documents + census.lines > 0;
                if !(is_complete || detection.is_live && is_evident) {
                    return None;
                }
                (census.layout(text, detection), census.first_object)
            };
        let twin_keys = first_object.as_deref().map_or_default(twin_keys);
        Some(Self { layout: detection.layout.unwrap_or(layout), has_array, twin_keys })
    }
}

/// Returns the complete lines of a text, with their line feeds.
fn lines(text: &[u8], is_whole: bool) -> impl Iterator<Item = &[u8]> {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines.filter(move |line| is_whole || line.ends_with(b"\n"))
}

/// The kinds of records in the head of a file.
#[derive(Default)]
struct Census {
    /// The valid objects that are elements, or span or share lines.
    documents: usize,
    /// The other lines that are valid objects.
    lines: usize,
    /// The invalid records.
    invalid: usize,
    first_object: Option<String>,
}

impl Census {
    fn of(head: &[u8], is_whole: bool) -> Self {
        let (mut census, mut framer, mut at) = (Self::default(), Framer::new(0), 0);
        while at < head.len() {
            let (range, start) = framer.scan(&head[at..]);
            let (record, rest) = head[at + range.start..].split_at(range.len());
            at += range.end;
            let Some((start, object)) = start.zip(as_object(record)) else {
                census.invalid += usize::from(start.is_some());
                // A line that is cut off must not hide the lines after it.
                let is_object = |line: &&[u8]| line.starts_with(b"{") && as_object(line).is_some();
                census.lines += lines(record, is_whole).skip(1).filter(is_object).count();
                continue;
            };
            if is_line(start, record, rest) {
                census.lines += 1;
            } else {
                census.documents += 1;
            }
            census.first_object.get_or_insert(object);
        }
        census
    }

    /// Decides the layout of a text that begins with a bracket, but not with a line of JSON Lines.
    fn layout(&self, text: &[u8], detection: Detection) -> JsonLayout {
        let has_documents = if self.lines > 0 {
            self.documents > 0 && self.invalid == 0 && !detection.skips_lines
        } else {
            // The first document may be empty, malformed or longer than the head.
            let first_line = text.split(|byte| *byte == b'\n').next().unwrap_or_default();
            let is_array = text.starts_with(b"[") && self.invalid == 0;
            let is_long = self.invalid == 0 && text.len() > HEAD_BYTES / 2 && first_line != text;
            self.documents > 0 || is_array || is_long || first_line.trim_ascii().len() == 1
        };
        if has_documents { JsonLayout::Documents } else { JsonLayout::Lines }
    }
}

/// Returns whether a record, which `rest` follows, is a line of its own.
fn is_line(start: Start, record: &[u8], rest: &[u8]) -> bool {
    let mut after = rest.iter().take_while(|byte| **byte != b'\n');
    !start.is_element
        && start.indent.is_some()
        && !record.contains(&b'\n')
        && after.all(u8::is_ascii_whitespace)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(content: &str, skips_lines: bool) -> JsonLayout {
        let detection = Detection { layout: None, skips_lines, is_live: false };
        let whole = JsonHead::of(content.as_bytes(), true, detection).unwrap();
        for length in (0..content.len()).take(100) {
            let early = JsonHead::of(&content.as_bytes()[..length], false, detection);
            assert!(early.is_none_or(|early| early == whole), "{length} bytes of {content}");
        }
        whole.layout
    }

    #[test]
    fn arrays_and_objects_that_span_or_share_lines_are_documents() {
        let long = format!("{{\"a\": [\n{}1]}}", "1,\n".repeat(HEAD_BYTES));
        for content in [
            "[]",
            "[\n{\"a\":1}\n]",
            "{\n \"a\": NaN\n}",
            "{}{}",
            "{\n \"a\" 1\n}\n",
            "{},\n{},",
            &long,
        ] {
            assert_eq!(layout(content, true), JsonLayout::Documents, "{content}");
        }
    }

    #[test]
    fn a_malformed_first_line_leaves_a_file_of_lines() {
        for first in
            ["", "x", "{", "{\"a\":", "{\"a\":[", "{\"a\":\"b", "[\"a\"]", "[INFO] up", "{} x"]
        {
            let content = format!("{first}\n{{\"a\":1}}\n{{\"a\":2}}\n");
            assert_eq!(layout(&content, true), JsonLayout::Lines, "{content}");
            assert_eq!(layout(&content, false), JsonLayout::Lines, "{content}");
        }
        assert_eq!(layout("{}{}\n{}\n", true), JsonLayout::Lines);
        assert_eq!(layout("{}{}\n{}\n", false), JsonLayout::Documents);
    }
}
