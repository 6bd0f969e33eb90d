//! The text format of COPY.

use std::ops::Range;

/// A batch ends at this many rows, or at [`BATCH_BYTES`] of text.
pub(crate) const BATCH_ROWS: usize = 8192;
pub(crate) const BATCH_BYTES: usize = 8 << 20;

/// The characters that are escaped, each with the letter that follows the backslash.
const ESCAPES: [(u8, u8); 7] = [
    (b'\\', b'\\'),
    (b'\t', b't'),
    (b'\n', b'n'),
    (b'\r', b'r'),
    (8, b'b'),
    (11, b'v'),
    (12, b'f'),
];

/// Splits the lines that COPY TO sends.
#[derive(Default)]
pub(crate) struct Splitter {
    unescaped: Vec<u8>,
    fields: Vec<Option<Range<usize>>>,
}

/// The values of one line.
pub(crate) struct Line<'a> {
    bytes: &'a [u8],
    fields: &'a [Option<Range<usize>>],
}

impl<'a> Line<'a> {
    /// Returns a value, unless it is NULL.
    pub(crate) fn get(&self, column: usize) -> Option<&'a [u8]> {
        Some(&self.bytes[self.fields.get(column)?.clone()?])
    }
}

impl Splitter {
    pub(crate) fn split<'a>(&'a mut self, line: &'a [u8]) -> Line<'a> {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        self.fields.clear();
        let (mut start, mut has_escapes) = (0, false);
        for end in memchr::memchr_iter(b'\t', line).chain([line.len()]) {
            self.fields.push((line[start..end] != *b"\\N").then_some(start..end));
            start = end + 1;
        }
        if memchr::memchr(b'\\', line).is_some() {
            has_escapes = self.fields.iter().flatten().any(|it| line[it.clone()].contains(&b'\\'));
        }
        if !has_escapes {
            return Line { bytes: line, fields: &self.fields };
        }
        self.unescaped.clear();
        for field in self.fields.iter_mut().flatten() {
            let (start, mut rest) = (self.unescaped.len(), &line[field.clone()]);
            while let Some(at) = memchr::memchr(b'\\', rest).filter(|at| at + 1 < rest.len()) {
                let escape = ESCAPES.iter().find(|(_, letter)| *letter == rest[at + 1]);
                self.unescaped.extend_from_slice(&rest[..at]);
                self.unescaped.push(escape.map_or(rest[at + 1], |(byte, _)| *byte));
                rest = &rest[at + 2..];
            }
            self.unescaped.extend_from_slice(rest);
            *field = start..self.unescaped.len();
        }
        Line { bytes: &self.unescaped, fields: &self.fields }
    }
}

/// Appends a value to a line for COPY FROM.
pub(crate) fn write_value(value: &[u8], line: &mut Vec<u8>) {
    if !value.iter().any(|byte| *byte == b'\\' || *byte < b' ') {
        return line.extend_from_slice(value);
    }
    for byte in value {
        match ESCAPES.iter().find(|(escaped, _)| escaped == byte) {
            Some((_, letter)) => line.extend([b'\\', *letter]),
            None => line.push(*byte),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_values_are_split_into_the_same_values() {
        let values: [&[u8]; 5] = [b"plain", b"", b"\\N", b"a\tb\nc\r\\", b"\\.\x08\x0b\x0c"];
        let mut text = Vec::new();
        for value in values {
            write_value(value, &mut text);
            text.push(b'\t');
        }
        text.extend(b"\\N\n");
        let mut splitter = Splitter::default();
        let line = splitter.split(&text);
        assert_eq!([0, 1, 2, 3, 4].map(|column| line.get(column)), values.map(Some));
        assert_eq!(line.get(5), None);
    }
}
