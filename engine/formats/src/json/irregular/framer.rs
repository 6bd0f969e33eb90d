//! Finds the records of a file of JSON documents: its objects, and the elements of its arrays.
//!
//! Only brackets and strings are tracked, and the decoder validates each record. Reading can resume
//! after any record without other state than the position.

use std::ops::Range;

use memchr::memchr3;

/// Where a record begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::json) struct Start {
    /// The 1-based line.
    pub(in crate::json) line: u64,
    /// The offset in the content.
    pub(in crate::json) byte: u64,
    /// The number of blanks before it, if it is the first text on its line.
    pub(in crate::json) indent: Option<u64>,
    /// Whether it is an element of an array.
    pub(in crate::json) is_element: bool,
}

/// Whether the position is in a top-level array.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Array {
    Outside,
    Inside,
    /// Reading has resumed in a file that begins with an array. The next token decides.
    Unknown,
}

/// Splits a sequence of blocks into records.
#[derive(Debug)]
pub(in crate::json) struct Framer {
    array: Array,
    record: Option<Record>,
    place: Place,
    byte: u64,
}

#[derive(Debug)]
struct Place {
    line: u64,
    /// The number of blanks on the line, as long as it has nothing else.
    indent: Option<u64>,
}

impl Place {
    #[inline]
    fn pass(&mut self, byte: u8) {
        match byte {
            b'\n' => (self.line, self.indent) = (self.line + 1, Some(0)),
            b' ' | b'\t' | b'\r' => self.indent = self.indent.map(|blanks| blanks + 1),
            _ => self.indent = None,
        }
    }
}

impl Framer {
    /// Starts at the beginning of a file's text, which is at offset `byte`.
    pub(in crate::json) fn new(byte: u64) -> Self {
        Self {
            array: Array::Outside,
            record: None,
            place: Place { line: 1, indent: Some(0) },
            byte,
        }
    }

    /// Starts after a record.
    pub(in crate::json) fn resumed(line: u64, byte: u64, has_array: bool) -> Self {
        let array = if has_array { Array::Unknown } else { Array::Outside };
        Self { array, record: None, place: Place { line, indent: None }, byte }
    }

    /// Returns the current line.
    pub(in crate::json) fn line(&self) -> u64 {
        self.place.line
    }

    /// Returns the start of the incomplete record.
    pub(in crate::json) fn open_record(&self) -> Option<Start> {
        self.record.as_ref().map(|record| record.start)
    }

    /// Returns whether an array has begun and not ended.
    pub(in crate::json) fn is_in_array(&self) -> bool {
        self.array == Array::Inside
    }

    /// Consumes input up to the end of the next record. Returns the range that belongs to the
    /// record, which is where the consumed input ends, and the record's start if it is complete.
    pub(in crate::json) fn scan(&mut self, input: &[u8]) -> (Range<usize>, Option<Start>) {
        let begin = if self.record.is_none() { self.find_record(input) } else { 0 };
        let record = self.record.as_mut();
        let length = record.and_then(|record| record.scan(&input[begin..], &mut self.place));
        let end = length.map_or(input.len(), |length| begin + length);
        self.byte += end as u64;
        (begin..end, length.and_then(|_| self.record.take()).map(|record| record.start))
    }

    /// Skips whitespace, commas and the brackets of a top-level array. Returns their length.
    fn find_record(&mut self, input: &[u8]) -> usize {
        for (at, byte) in input.iter().copied().enumerate() {
            match (byte, self.array) {
                (b',', Array::Unknown) | (b'[', Array::Outside | Array::Unknown) => {
                    self.array = Array::Inside;
                }
                (b']', _) => self.array = Array::Outside,
                (b' ' | b'\t' | b'\r' | b'\n' | b',', _) => {}
                _ => {
                    let is_element = self.is_in_array();
                    self.array = if is_element { Array::Inside } else { Array::Outside };
                    let Place { line, indent } = self.place;
                    let start = Start { line, byte: self.byte + at as u64, indent, is_element };
                    self.record = Some(Record::new(start, byte));
                    return at;
                }
            }
            self.place.pass(byte);
        }
        input.len()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lexeme {
    Structure,
    String,
    /// After a backslash in a string.
    Escape,
}

/// The record that is being scanned.
#[derive(Debug)]
struct Record {
    start: Start,
    /// Whether it begins with a bracket. Any other record ends at a separator.
    has_brackets: bool,
    lexeme: Lexeme,
    depth: u64,
    /// A bit for each of the innermost open brackets, set for an object. The lowest is innermost.
    objects: u64,
    /// The last byte that was not whitespace.
    last: u8,
}

impl Record {
    fn new(start: Start, first: u8) -> Self {
        let has_brackets = matches!(first, b'{' | b'[');
        Self { start, has_brackets, lexeme: Lexeme::Structure, depth: 0, objects: 0, last: 0 }
    }

    /// Returns the length of the rest of the record, or `None` if it continues after `input`.
    fn scan(&mut self, input: &[u8], place: &mut Place) -> Option<usize> {
        let mut at = 0;
        loop {
            if self.lexeme == Lexeme::String {
                at += memchr3(b'"', b'\\', b'\n', &input[at..])?;
            }
            let byte = *input.get(at)?;
            match (self.lexeme, byte) {
                // A string cannot span lines, so a missing quote spoils only one record.
                (Lexeme::String, b'"' | b'\n') | (Lexeme::Escape, b'\n') => {
                    self.lexeme = Lexeme::Structure;
                }
                (Lexeme::String, _) => self.lexeme = Lexeme::Escape,
                (Lexeme::Escape, _) | (_, b'"') => self.lexeme = Lexeme::String,
                (_, b',' | b']' | b'\n') if self.depth == 0 => return Some(at),
                (_, b'{') if self.is_cut_off(place) => return Some(at),
                (_, b'{' | b'[') => {
                    self.depth += 1;
                    self.objects = (self.objects << 1) | u64::from(byte == b'{');
                }
                (_, b'}' | b']') => {
                    self.depth = self.depth.saturating_sub(1);
                    self.objects >>= 1;
                }
                _ => {}
            }
            place.pass(byte);
            at += 1;
            if !byte.is_ascii_whitespace() {
                self.last = byte;
            }
            if self.has_brackets && self.depth == 0 {
                return Some(at);
            }
        }
    }

    /// Returns whether an opening brace begins the next record, although this one is not closed: it
    /// is indented like this record, and no value can stand there.
    fn is_cut_off(&self, place: &Place) -> bool {
        let is_in_object = self.objects & 1 == 1;
        let expects_value = matches!(self.last, b':' | b'[') || self.last == b',' && !is_in_object;
        let is_aligned = place.indent.is_some() && place.indent == self.start.indent;
        self.depth > 0 && is_aligned && !expects_value
    }
}
