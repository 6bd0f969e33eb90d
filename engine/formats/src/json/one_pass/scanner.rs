//! Walks an object once, and writes the values that are read into their columns.
//!
//! A method takes the position at which something starts. It returns the position after it, or
//! `None` if Arrow's reader must decide.
#![expect(clippy::inline_always, reason = "a call costs as much as reading a scalar value")]

use std::ops::Range;

use arrow::array::ArrayBuilder;
use arrow::datatypes::DataType;

use super::columns::{Columns, Values};
use super::members::{Members, ROOT};
use super::tokens::{double, has_valid_escapes, integer, skip_number, skip_string};
use crate::Kind;
use crate::json::edit::has_same_letters;
use rainstorm_core::json::scan::{DEPTH_MAX, skip_list, skip_space, skip_value};
use rainstorm_core::json::string::unquoted;

/// The depth down to which keys are predicted in objects that are not read.
const PREDICTED_DEPTH: usize = 8;

pub(super) struct Scanner<'a> {
    pub(super) columns: Columns<'a>,
    members: Members<'a>,
    /// The content of a string with escapes.
    buffer: String,
    /// The number of arrays and objects around the current position.
    depth: usize,
    /// Whether a number has been read as a timestamp.
    pub(super) has_numeric_times: bool,
    /// Whether the current row has a new key that is not read, or a value that its inferred type
    /// changes.
    pub(super) is_suspect: bool,
}

/// What follows the opening brace or a value of an object.
enum Next {
    /// A member, whose prefix begins there.
    Member(usize),
    /// A member that is not read or remembered, which ends at this position.
    Skipped(usize),
    /// The closing brace, which ends at this position.
    End(usize),
}

impl<'a> Scanner<'a> {
    pub(super) fn new(columns: Columns<'a>) -> Self {
        Self {
            columns,
            members: Members::new(),
            buffer: String::new(),
            depth: 0,
            has_numeric_times: false,
            is_suspect: false,
        }
    }

    /// Reads a whole text as a row of the first `width` columns.
    #[inline]
    pub(super) fn row(&mut self, text: &'a str, width: usize, row: usize) -> Option<()> {
        let bytes = text.as_bytes();
        let start = Some(skip_space(bytes, 0)).filter(|at| bytes.get(*at) == Some(&b'{'))?;
        self.is_suspect = false;
        let end = self.object(text, start, ROOT, &(0..width), row)?;
        (skip_space(bytes, end) == bytes.len()).then_some(())
    }

    /// Reads an object in the value of the member `parent` into the columns `fields`.
    fn object(
        &mut self,
        text: &'a str,
        mut at: usize,
        parent: usize,
        fields: &Range<usize>,
        row: usize,
    ) -> Option<usize> {
        self.enter()?;
        let (bytes, start) = (text.as_bytes(), at);
        let (mut previous, mut member) = (ROOT, self.members.all[parent].first);
        let end = loop {
            let predicted = &self.members.all[member];
            if predicted.is_at(bytes, at) {
                let (value, next) = (at + predicted.prefix.len(), predicted.next);
                at = match predicted.column {
                    Some(column) => self.read(text, value, member, column, row)?,
                    None => self.skip(text, value, member)?,
                };
                (previous, member) = (member, next);
            } else if bytes.get(at) == Some(&b'}') {
                break at + 1;
            } else {
                match self.look_up(text, at, at == start, parent, fields)? {
                    Next::End(end) => break end,
                    Next::Skipped(end) => (at, member) = (end, ROOT),
                    Next::Member(found) => {
                        member = found;
                        if at == start {
                            self.members.all[parent].first = found;
                        } else {
                            self.members.all[previous].next = found;
                        }
                    }
                }
            }
        };
        self.depth -= 1;
        Some(end)
    }

    #[inline]
    fn enter(&mut self) -> Option<()> {
        self.depth += 1;
        (self.depth <= DEPTH_MAX).then_some(())
    }

    /// Scans what was not predicted.
    #[inline(never)]
    fn look_up(
        &mut self,
        text: &'a str,
        at: usize,
        is_first: bool,
        parent: usize,
        fields: &Range<usize>,
    ) -> Option<Next> {
        let bytes = text.as_bytes();
        let separator = skip_space(bytes, at);
        let key = skip_space(bytes, separator + 1);
        match (is_first, bytes.get(separator)?, bytes.get(key)) {
            (false, b'}', _) => return Some(Next::End(separator + 1)),
            (true, _, Some(b'}')) => return Some(Next::End(key + 1)),
            (true, ..) | (false, b',', _) => {}
            _ => return None,
        }
        let (key, value) = key_and_value(text, key)?;
        let prefix = &bytes[at..value];
        if let Some(member) = self.members.find(parent, prefix) {
            return Some(Next::Member(member));
        }
        let name = unquoted(key, &mut self.buffer);
        let columns = &mut self.columns.0[fields.clone()];
        let found = columns.iter().position(|column| column.field.name() == name);
        if let Some(found) = found {
            columns[found].keys.is_exact = true;
        } else {
            for column in columns.iter_mut().filter(|it| has_same_letters(it.field.name(), name)) {
                if key.contains('\\') {
                    return None;
                }
                column.keys.has_other_case = true;
            }
            self.is_suspect = true;
            if self.members.is_full() {
                return self.skip(text, value, ROOT).map(Next::Skipped);
            }
        }
        self.members.add(parent, prefix, found.map(|found| fields.start + found)).map(Next::Member)
    }

    /// Skips the value of a member that is not read.
    #[inline(always)]
    fn skip(&mut self, text: &'a str, at: usize, member: usize) -> Option<usize> {
        let bytes = text.as_bytes();
        match bytes.get(at)? {
            b'"' => Some(skip_string(bytes, at)?.0),
            b'-' | b'0'..=b'9' => Some(skip_number(bytes, at)),
            b'n' => skip_word(bytes, at, b"null"),
            b't' => skip_word(bytes, at, b"true"),
            b'f' => skip_word(bytes, at, b"false"),
            b'{' if self.depth < PREDICTED_DEPTH && !self.members.is_full() => {
                self.object(text, at, member, &(0..0), 0)
            }
            _ => skip_any(bytes, at, self.depth),
        }
    }

    /// Reads a value inside `member` into a row of a column.
    #[inline(always)]
    fn read(
        &mut self,
        text: &'a str,
        mut at: usize,
        member: usize,
        index: usize,
        row: usize,
    ) -> Option<usize> {
        let bytes = text.as_bytes();
        let mut first = *bytes.get(at)?;
        if first <= b' ' {
            at = skip_space(bytes, at);
            first = *bytes.get(at)?;
        }
        let column = &mut self.columns.0[index];
        if first == b'n' {
            column.set_null(row)?;
            return skip_word(bytes, at, b"null");
        }
        let is_duplicate = column.is_valid(row);
        column.set_valid(row);
        let inferred = column.inferred;
        let end;
        match &mut column.values {
            Values::Integers(values) if is_number(first) => (end, values[row]) = integer(text, at)?,
            Values::Integers(values) => (end, values[row]) = quoted_integer(text, at)?,
            Values::Doubles(values) if is_number(first) => (end, values[row]) = double(text, at)?,
            Values::Booleans(values) => {
                values[row] = first == b't';
                end = skip_word(bytes, at, b"true").or_else(|| skip_word(bytes, at, b"false"))?;
            }
            Values::Timestamps(values, parser) if first == b'"' => {
                (end, values[row]) = parser.parse(text, at)?;
            }
            Values::Timestamps(values, _) if is_number(first) => {
                self.has_numeric_times = true;
                (end, values[row]) = integer(text, at)?;
            }
            Values::Strings(indexes, strings) => {
                indexes[row] = strings.len() as u32;
                let content;
                (end, content) = if first == b'"' {
                    string(text, at, &mut self.buffer)?
                } else {
                    other_as_string(text, at, self.depth)?
                };
                strings.append_value(content);
            }
            Values::Deferred(texts) => {
                (end, texts[row]) = deferred(text, at, column.field.data_type())?;
            }
            Values::Struct(fields) if first == b'{' && !is_duplicate => {
                let fields = fields.clone();
                end = self.object(text, at, member, &fields, row)?;
            }
            Values::List(_) if first == b'[' && !is_duplicate => {
                end = self.list(text, at, member, index, row)?;
            }
            Values::Map(_) if first == b'{' && !is_duplicate => {
                end = self.map(text, at, member, index, row)?;
            }
            _ => return None,
        }
        self.is_suspect |= inferred.is_some_and(|kind| !keeps(kind, text, at..end));
        Some(end)
    }

    #[inline(never)]
    fn list(
        &mut self,
        text: &'a str,
        at: usize,
        member: usize,
        index: usize,
        row: usize,
    ) -> Option<usize> {
        self.enter()?;
        let end = skip_list(text.as_bytes(), at, b']', 0, |at| {
            let (elements, element) = self.columns.add_item(index, row)?;
            self.read(text, at, member, elements, element)
        });
        self.depth -= 1;
        end
    }

    #[inline(never)]
    fn map(
        &mut self,
        text: &'a str,
        at: usize,
        member: usize,
        index: usize,
        row: usize,
    ) -> Option<usize> {
        self.enter()?;
        let end = skip_list(text.as_bytes(), at, b'}', 0, |at| {
            let (entries, entry) = self.columns.add_item(index, row)?;
            let (key, value) = key_and_value(text, at)?;
            self.columns.0[entries].set_valid(entry);
            let Values::Struct(fields) = &self.columns.0[entries].values else { return None };
            let (keys, values) = (fields.start, fields.clone().nth(1)?);
            let keys = &mut self.columns.0[keys];
            keys.set_valid(entry);
            let Values::Strings(_, strings) = &mut keys.values else { return None };
            strings.append_value(unquoted(key, &mut self.buffer));
            self.read(text, value, member, values, entry)
        });
        self.depth -= 1;
        end
    }
}

#[inline]
fn is_number(first: u8) -> bool {
    matches!(first, b'-' | b'0'..=b'9')
}

#[inline(always)]
fn skip_word<const N: usize>(bytes: &[u8], at: usize, word: &[u8; N]) -> Option<usize> {
    (bytes.get(at..at + N)? == word).then_some(at + N)
}

/// Skips any valid value, and the whitespace before it.
#[inline(never)]
fn skip_any(bytes: &[u8], at: usize, depth: usize) -> Option<usize> {
    let end = skip_value(bytes, skip_space(bytes, at), depth)?;
    has_valid_escapes(&bytes[at..end]).then_some(end)
}

#[inline(never)]
fn keeps(kind: Kind, text: &str, value: Range<usize>) -> bool {
    let quote = usize::from(text.as_bytes()[value.start] == b'"');
    kind.keeps(&text[value.start + quote..value.end - quote], '.')
}

#[inline(never)]
fn quoted_integer(text: &str, at: usize) -> Option<(usize, i64)> {
    let (end, value) = integer(text, skip_word(text.as_bytes(), at, b"\"")?)?;
    Some((skip_word(text.as_bytes(), end, b"\"")?, value))
}

/// Returns a key with its quotes, and the position of its value.
#[inline]
fn key_and_value(text: &str, at: usize) -> Option<(&str, usize)> {
    let bytes = text.as_bytes();
    skip_word(bytes, at, b"\"")?;
    let (end, _) = skip_string(bytes, at)?;
    let colon = skip_word(bytes, skip_space(bytes, end), b":")?;
    Some((text.get(at..end)?, skip_space(bytes, colon)))
}

/// Returns the end and the content of a string.
#[inline(always)]
fn string<'t>(text: &'t str, at: usize, buffer: &'t mut String) -> Option<(usize, &'t str)> {
    Some(match skip_string(text.as_bytes(), at)? {
        (end, false) => (end, text.get(at + 1..end - 1)?),
        (end, true) => (end, unquoted(text.get(at..end)?, buffer)),
    })
}

/// Returns the end and the text of a value that is not a string.
#[inline(never)]
fn other_as_string(text: &str, at: usize, depth: usize) -> Option<(usize, &str)> {
    let bytes = text.as_bytes();
    let end =
        if is_number(bytes[at]) { skip_number(bytes, at) } else { skip_value(bytes, at, depth)? };
    Some((end, text.get(at..end)?))
}

/// Returns the end and the text of a value, if it means the same as a CSV field of its type.
#[inline(never)]
fn deferred<'t>(text: &'t str, at: usize, data_type: &DataType) -> Option<(usize, &'t str)> {
    let bytes = text.as_bytes();
    if is_number(bytes[at]) && data_type.is_numeric() {
        let end = skip_number(bytes, at);
        return Some((end, text.get(at..end)?));
    }
    if bytes[at] != b'"' || data_type.is_floating() {
        return None;
    }
    let (end, has_escapes) = skip_string(bytes, at)?;
    let content = text.get(at + 1..end - 1)?;
    (!has_escapes && content.trim().len() == content.len()).then_some((end, content))
}
