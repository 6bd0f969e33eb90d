//! A single-pass fast path for flat JSON objects. Only the values of requested keys are parsed.
//!
//! Arrow's reader, which copies every token first, remains the reference: unusual or invalid input
//! falls back to it.

use std::sync::Arc;

use arrow::array::{RecordBatch, RecordBatchOptions};
use arrow::datatypes::{DataType, SchemaRef};

use super::edit::has_same_letters;
use crate::format::field::parse_column;
use crate::json::scan::skip_value;

/// How the keys of some objects refer to a column.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct KeyUse {
    /// Whether a key is its name.
    pub(super) is_exact: bool,
    /// Whether a key is its name in another letter case, and is not the name of a column.
    pub(super) has_other_case: bool,
}

/// Decodes objects. Returns `None` if a column is nested, a requested string has escapes, or a
/// value is invalid.
pub(super) fn decode(schema: &SchemaRef, objects: &[&[u8]]) -> Option<(RecordBatch, Vec<KeyUse>)> {
    let count = objects.len();
    let columns = schema.fields().iter().map(|field| {
        Some(Column {
            name: field.name(),
            kinds: kinds_of(field.data_type())?,
            values: vec![None; count],
            keys: KeyUse::default(),
        })
    });
    let mut columns: Vec<Column<'_>> = columns.collect::<Option<_>>()?;
    let mut layout = Vec::new();
    for (row, object) in objects.iter().enumerate() {
        let mut line = Scanner { text: std::str::from_utf8(object).ok()?, at: 0 };
        if line.row_like(&layout, &mut columns, row).is_none() {
            line.at = 0;
            line.any_row(&mut layout, &mut columns, row)?;
        }
        line.peek().is_none().then_some(())?;
    }
    let keys = columns.iter().map(|column| column.keys).collect();
    let mut fits = true;
    let arrays = schema.fields().iter().zip(columns).map(|(field, column)| {
        parse_column(field.data_type(), column.values.into_iter(), &mut |_, _| fits = false)
    });
    let arrays = arrays.collect::<Option<_>>().filter(|_| fits)?;
    let options = RecordBatchOptions::new().with_row_count(Some(count));
    Some((RecordBatch::try_new_with_options(Arc::clone(schema), arrays, &options).ok()?, keys))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Null,
    Boolean,
    Number,
    Text,
    /// A string that may have leading or trailing whitespace, which parsing would ignore.
    PaddedText,
    /// A string with escapes.
    EscapedText,
    /// An array or an object.
    Nested,
}

/// Returns the kinds of JSON values that can be parsed like CSV fields for a column type.
fn kinds_of(data_type: &DataType) -> Option<&'static [Kind]> {
    Some(match data_type {
        DataType::Utf8View => {
            &[Kind::Text, Kind::PaddedText, Kind::Number, Kind::Boolean, Kind::Nested]
        }
        DataType::Boolean => &[Kind::Boolean],
        DataType::Date32 | DataType::Timestamp(..) => &[Kind::Text],
        number if number.is_numeric() => &[Kind::Number],
        _ => return None,
    })
}

struct Column<'a> {
    name: &'a str,
    kinds: &'static [Kind],
    values: Vec<Option<&'a str>>,
    keys: KeyUse,
}

impl<'a> Column<'a> {
    fn set(&mut self, row: usize, kind: Kind, value: &'a str) -> Option<()> {
        self.values[row] = (kind != Kind::Null).then_some(value);
        (kind == Kind::Null || self.kinds.contains(&kind)).then_some(())
    }
}

/// Returns the column that has a key as its name, and records the use of the key.
#[inline]
fn column_of(key: &str, columns: &mut [Column<'_>]) -> Option<usize> {
    let found = columns.iter().position(|column| column.name == key);
    if let Some(column) = found {
        columns[column].keys.is_exact = true;
    } else {
        let is_ascii = key.is_ascii();
        for column in columns.iter_mut().filter(|it| !is_ascii || it.name.len() == key.len()) {
            column.keys.has_other_case |= has_same_letters(column.name, key);
        }
    }
    found
}

/// For each value of a line, the text since the previous value, and its column.
type Layout<'a> = Vec<(&'a str, Option<usize>)>;

/// Scans one line. Its methods return `None` on unexpected input.
struct Scanner<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Scanner<'a> {
    /// Reads a line that has the same layout as an earlier one, as most do.
    fn row_like(
        &mut self,
        layout: &Layout<'a>,
        columns: &mut [Column<'a>],
        row: usize,
    ) -> Option<()> {
        for (before, column) in layout {
            self.at += self.rest().starts_with(before.as_bytes()).then_some(before.len())?;
            let (kind, value) = self.value()?;
            if let Some(column) = column {
                columns[*column].set(row, kind, value)?;
            }
        }
        self.take(b'}').filter(|()| !layout.is_empty())
    }

    /// Reads a line and records its layout.
    fn any_row(
        &mut self,
        layout: &mut Layout<'a>,
        columns: &mut [Column<'a>],
        row: usize,
    ) -> Option<()> {
        for column in layout.drain(..).filter_map(|(_, column)| column) {
            columns[column].values[row] = None;
        }
        let mut end = 0;
        self.list(*b"{}", |this| {
            let key = this.key()?;
            let column = column_of(key, columns);
            layout.push((this.text.get(end..this.at)?, column));
            let (kind, value) = this.value()?;
            end = this.at;
            column.map_or(Some(()), |column| columns[column].set(row, kind, value))
        })
    }

    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }

    /// Skips whitespace and returns the next byte.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.at)? {
                b' ' | b'\t' | b'\r' | b'\n' => self.at += 1,
                byte => return Some(*byte),
            }
        }
    }

    #[inline]
    fn take(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    /// Reads a comma-separated list, including its brackets.
    fn list(
        &mut self,
        [open, close]: [u8; 2],
        mut item: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.take(open)?;
        let mut has_more = self.peek()? != close;
        while has_more {
            item(self)?;
            has_more = self.take(b',').is_some();
        }
        self.take(close)
    }

    fn key(&mut self) -> Option<&'a str> {
        let (_, key) = self.string().filter(|(kind, _)| *kind != Kind::EscapedText)?;
        self.take(b':').map(|()| key)
    }

    #[inline]
    fn value(&mut self) -> Option<(Kind, &'a str)> {
        let (first, rest) = (self.peek()?, self.rest());
        let is_of_number =
            |byte: &&u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
        let (kind, length) = match first {
            b'"' => return self.string(),
            b'-' | b'0'..=b'9' => (Kind::Number, rest.iter().take_while(is_of_number).count()),
            _ if rest.starts_with(b"null") => (Kind::Null, 4),
            _ if rest.starts_with(b"true") => (Kind::Boolean, 4),
            _ if rest.starts_with(b"false") => (Kind::Boolean, 5),
            _ => (Kind::Nested, nested_length(rest)?),
        };
        self.at += length;
        Some((kind, self.text.get(self.at - length..self.at)?))
    }

    #[inline]
    fn string(&mut self) -> Option<(Kind, &'a str)> {
        self.take(b'"')?;
        let (begin, mut kind) = (self.at, Kind::Text);
        loop {
            self.at += quote_or_escape(self.rest())?;
            match self.rest() {
                [b'"', ..] => break,
                [_, escaped, ..] if b"\"\\/bfnrt".contains(escaped) => {
                    (self.at, kind) = (self.at + 2, Kind::EscapedText);
                }
                _ => return None,
            }
        }
        let text = self.text.get(begin..self.at)?;
        self.at += 1;
        let is_plain = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_graphic);
        let is_padded = kind == Kind::Text
            && !(is_plain(text.as_bytes().first()) && is_plain(text.as_bytes().last()));
        Some((if is_padded { Kind::PaddedText } else { kind }, text))
    }
}

/// Returns the length of an array or object. Surrogate escapes are left to Arrow, which rejects
/// unpaired ones.
#[inline(never)]
fn nested_length(bytes: &[u8]) -> Option<usize> {
    let value = &bytes[..skip_value(bytes, 0, 1)?];
    let is_surrogate = |at: usize| matches!(value[at..], [_, b'u', b'd' | b'D', ..]);
    (!memchr::memchr_iter(b'\\', value).any(is_surrogate)).then_some(value.len())
}

/// Scans eight bytes at a time: most strings are too short for `memchr` to pay off.
#[inline]
fn quote_or_escape(bytes: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let zeros = |word: u64| word.wrapping_sub(ONES) & !word & (ONES << 7);
    let (words, rest) = bytes.as_chunks();
    for (index, word) in words.iter().map(|word| u64::from_le_bytes(*word)).enumerate() {
        let found =
            zeros(word ^ (ONES * u64::from(b'"'))) | zeros(word ^ (ONES * u64::from(b'\\')));
        if found != 0 {
            return Some(8 * index + found.trailing_zeros() as usize / 8);
        }
    }
    Some(8 * words.len() + rest.iter().position(|byte| matches!(byte, b'"' | b'\\'))?)
}
