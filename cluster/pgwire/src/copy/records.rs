//! Splits the data of COPY … FROM STDIN into records and fields.

use std::borrow::Cow;

use rainstorm_planner::prepared::unescape;

use super::Format;
use super::layout::Layout;

/// The values of a record. `None` is NULL.
pub(super) type Fields<'a> = Vec<Option<Cow<'a, str>>>;

pub(super) const NOT_CLOSED: &str = "a quoted value is not closed";
pub(super) const NOT_UTF8: &str = "a value is not valid UTF-8";
/// The most fields of a header that is wider than the rows.
const HEADER_WIDTH_MAX: usize = 10_000;

/// Reads one record after another.
pub(super) struct Records<'a> {
    format: &'a Format,
    layout: &'a Layout,
    rest: &'a [u8],
    /// The number of the line on which the next record begins.
    pub(super) line: usize,
}

impl<'a> Records<'a> {
    pub(super) fn new(data: &'a [u8], format: &'a Format, layout: &'a Layout, line: usize) -> Self {
        Self { format, layout, rest: data, line }
    }

    pub(super) fn unread_bytes(&self) -> usize {
        self.rest.len()
    }

    /// Returns the next record, or the reason why it is malformed.
    pub(super) fn next(&mut self) -> Result<Option<Fields<'a>>, &'static str> {
        let Layout { width, header_line, ends_with_returns, .. } = *self.layout;
        let width_max = if self.line > header_line { width } else { width.max(HEADER_WIDTH_MAX) };
        match self.rest {
            b"" | b"\\." | b"\\.\n" | b"\\.\r" | b"\\.\r\n" => return Ok(None),
            [b'\\', b'.', b'\n' | b'\r', ..] => return Err("data follows the end marker \\."),
            _ => {}
        }
        let (start, mut fields) = (self.rest, Vec::with_capacity(width));
        self.rest = loop {
            fields.push(if self.format.is_csv { self.csv_field()? } else { self.text_field()? });
            match self.rest {
                [b'\n', rest @ ..] | [b'\r', b'\n', rest @ ..] | rest @ [] => break rest,
                [b'\r', rest @ ..] if ends_with_returns => break rest,
                [b'\r', ..] => return Err("a carriage return must be escaped or quoted"),
                _ if fields.len() == width_max => return Err("there are more values than columns"),
                [_delimiter, rest @ ..] => self.rest = rest,
            }
            while let (true, [b' ', rest @ ..]) = (self.layout.skips_blanks, self.rest) {
                self.rest = rest;
            }
        };
        let record = &start[..start.len() - self.rest.len()];
        self.line += memchr::memchr_iter(self.layout.line_end(), record).count();
        Ok(Some(fields))
    }

    fn ends_field(&self, byte: u8) -> bool {
        byte == self.format.delimiter() || byte == b'\n' || byte == b'\r'
    }

    fn text_field(&mut self) -> Result<Option<Cow<'a, str>>, &'static str> {
        let mut length = 0;
        while let Some(&byte) = self.rest.get(length).filter(|byte| !self.ends_field(**byte)) {
            length += if byte == b'\\' { 2 } else { 1 };
        }
        let written = self.rest.split_off(..length).ok_or("the data ends in a backslash")?;
        if written == self.format.null().as_bytes() {
            return Ok(None);
        }
        if !written.contains(&b'\\') {
            return plain(written);
        }
        unescape(written).map(|text| Some(text.into())).ok_or(NOT_UTF8)
    }

    fn csv_field(&mut self) -> Result<Option<Cow<'a, str>>, &'static str> {
        let (quote, escape) = (self.format.quote(), self.format.escape());
        let length = self.rest.iter().position(|byte| *byte == quote || self.ends_field(*byte));
        let (written, rest) = self.rest.split_at(length.unwrap_or(self.rest.len()));
        if rest.first() != Some(&quote) {
            self.rest = rest;
            return if written == self.format.null().as_bytes() {
                Ok(None)
            } else {
                plain(written)
            };
        }
        let (mut value, mut is_in_quotes) = (Vec::new(), false);
        loop {
            self.rest = match self.rest {
                [first, next, rest @ ..]
                    if is_in_quotes && *first == escape && [quote, escape].contains(next) =>
                {
                    value.push(*next);
                    rest
                }
                [first, rest @ ..] if *first == quote => {
                    is_in_quotes = !is_in_quotes;
                    rest
                }
                [first, rest @ ..] if is_in_quotes || !self.ends_field(*first) => {
                    value.push(*first);
                    rest
                }
                [] if is_in_quotes => return Err(NOT_CLOSED),
                _ => break,
            };
        }
        String::from_utf8(value).map(|text| Some(text.into())).map_err(|_| NOT_UTF8)
    }
}

fn plain(written: &[u8]) -> Result<Option<Cow<'_, str>>, &'static str> {
    str::from_utf8(written).map(|text| Some(text.into())).map_err(|_| NOT_UTF8)
}
