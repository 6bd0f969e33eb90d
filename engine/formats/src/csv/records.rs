//! Splits CSV input into records and fields.

use std::ops::Range;

use arrow::array::BinaryArray;

use crate::limits::{ExceededLimit, RECORD_BYTES_MAX, RECORD_FIELDS_MAX};
use crate::{COMMENT, CsvStyle, CsvSyntax, without_line_break};

/// The size charged per field in addition to its content, so that empty fields fill a batch too.
const FIELD_BYTES: usize = 4;

/// Records split into fields, stored consecutively in one buffer.
///
/// A quote is special only at the start of a field. Inside a quoted field it is doubled or escaped,
/// and the field must end after the closing quote.
pub struct Records {
    quote: u8,
    delimiter: u8,
    escape: Option<u8>,
    pub syntax: CsvSyntax,
    /// The input of the records, if it is kept.
    pub(crate) input: Option<KeptInput>,
    /// The bytes that end an unquoted field or need special handling.
    is_special: [bool; 256],
    /// Whether an empty line is a record, as it is in files of one column.
    pub(crate) has_empty: bool,
    pub(crate) data: Vec<u8>,
    pub(crate) fields: Vec<FieldPlace>,
    /// The number of fields of each record.
    pub widths: Vec<usize>,
    /// The line on which each record begins.
    pub lines: Vec<u64>,
    state: State,
    /// The offsets in `fields` and `data` at which the current record begins.
    record: (usize, usize),
    /// Whether the current field is quoted.
    quoted: bool,
    /// Why the last record is malformed, if it is.
    pub(crate) flaw: Option<String>,
    /// The limit that the current record exceeds. The data of such a record is discarded.
    pub(crate) excess: Option<ExceededLimit>,
    /// Whether the last line ended with a carriage return, which a line feed may still follow.
    pub(crate) after_return: bool,
    pub(crate) line: u64,
}

/// The bytes that records were split from.
#[derive(Default)]
pub(crate) struct KeptInput {
    bytes: Vec<u8>,
    /// Where each record begins.
    starts: Vec<usize>,
}

impl KeptInput {
    /// Returns the records without their line breaks.
    pub(crate) fn records(&self) -> BinaryArray {
        let end = |record: usize| self.starts.get(record + 1).copied().unwrap_or(self.bytes.len());
        let starts = self.starts.iter().enumerate();
        BinaryArray::from_iter_values(
            starts.map(|(record, start)| without_line_break(&self.bytes[*start..end(record)])),
        )
    }

    fn pop(&mut self) -> Option<Vec<u8>> {
        let mut record = self.bytes.split_off(self.starts.pop()?);
        record.truncate(without_line_break(&record).len());
        Some(record)
    }
}

/// The end of a field in the buffer. The field begins where the previous one ends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FieldPlace {
    end: usize,
    /// Whether the field was quoted. A quoted string is never NULL.
    pub(crate) quoted: bool,
}

/// The state of the parser within a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Between two records.
    Outside,
    /// Before a field's first byte.
    Begin,
    /// In a field or a part of one that is not in quotes.
    Plain,
    /// In quotes.
    Quoted,
    /// After a quote in quotes, which closes them unless another one follows.
    AfterQuote,
    /// After an escape character.
    Escaped,
    /// In a comment.
    Comment,
}

impl Records {
    /// Returns the size of its buffers, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.data.capacity()
            + self.input.as_ref().map_or(0, |input| input.bytes.capacity())
            + self.fields.capacity() * size_of::<FieldPlace>()
            + self.widths.capacity() * size_of::<usize>()
            + self.lines.capacity() * size_of::<u64>()
    }

    pub fn new(style: &CsvStyle) -> Self {
        let mut is_special = [false; 256];
        let special = [Some(style.delimiter), style.escape, Some(b'\n'), Some(b'\r')];
        special.into_iter().flatten().for_each(|byte| is_special[usize::from(byte)] = true);
        Self {
            quote: style.quote,
            delimiter: style.delimiter,
            escape: style.escape,
            syntax: CsvSyntax::default(),
            input: None,
            is_special,
            has_empty: false,
            data: Vec::new(),
            fields: Vec::new(),
            widths: Vec::new(),
            lines: Vec::new(),
            state: State::Outside,
            record: (0, 0),
            quoted: false,
            flaw: None,
            excess: None,
            after_return: false,
            line: 1,
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.widths.len()
    }

    /// Returns whether the parser is between two records.
    pub(crate) fn is_outside(&self) -> bool {
        self.state == State::Outside
    }

    /// Returns the size of the complete records, in bytes.
    pub(crate) fn complete_bytes(&self) -> usize {
        let (fields, bytes) =
            if self.is_outside() { (self.fields.len(), self.data.len()) } else { self.record };
        bytes + fields * FIELD_BYTES
    }

    /// Consumes input until there are `limit` records, and returns the number of bytes consumed.
    pub fn push(&mut self, input: &[u8], limit: usize) -> usize {
        let mut at = 0;
        while at < input.len() && (self.count() < limit || self.after_return) {
            if std::mem::take(&mut self.after_return) {
                let line_feed = input[at] == b'\n';
                self.line += u64::from(line_feed || self.syntax.counts_returns);
                at += usize::from(line_feed);
            } else if self.state == State::Comment
                || (self.syntax.has_comments && self.is_outside() && input[at] == COMMENT)
            {
                at += self.read_comment(&input[at..]);
            } else if self.state != State::Outside || !matches!(input[at], b'\n' | b'\r') {
                at += self.read(&input[at..]);
            } else {
                self.end_blank_line(input[at]);
                at += 1;
            }
        }
        at
    }

    /// Consumes input up to the end of a comment at most, and returns the bytes consumed.
    fn read_comment(&mut self, input: &[u8]) -> usize {
        let Some(end) = memchr::memchr2(b'\n', b'\r', input) else {
            self.record = (self.fields.len(), self.data.len());
            (self.state, self.excess) = (State::Comment, None);
            return input.len();
        };
        self.state = State::Outside;
        self.after_return = input[end] == b'\r';
        self.line += u64::from(input[end] == b'\n');
        end + 1
    }

    fn begin_record(&mut self) {
        self.lines.push(self.line);
        if let Some(input) = &mut self.input {
            input.starts.push(input.bytes.len());
        }
    }

    /// Consumes the end of a blank line.
    fn end_blank_line(&mut self, byte: u8) {
        self.after_return = byte == b'\r';
        if self.has_empty {
            self.begin_record();
            self.fields.push(FieldPlace { end: self.data.len(), quoted: false });
            self.widths.push(1);
        }
        self.line += u64::from(byte == b'\n');
    }

    /// Consumes input up to the end of the current record at most, and returns the bytes consumed.
    fn read(&mut self, input: &[u8]) -> usize {
        if self.state == State::Outside {
            self.begin_record();
            (self.flaw, self.excess) = (None, None);
            self.record = (self.fields.len(), self.data.len());
            self.state = State::Begin;
        }
        let mut rest = input;
        while let [byte, after @ ..] = rest {
            match self.state {
                State::Outside | State::Comment => break,
                State::Begin if *byte == self.quote && !self.syntax.is_unquoted => {
                    self.quoted = true;
                    self.state = State::Quoted;
                    rest = after;
                }
                State::Begin if *byte == b' ' && self.skips_blank() => rest = after,
                State::Begin => self.state = State::Plain,
                State::Plain => rest = self.read_plain(rest),
                State::Quoted => rest = self.read_quoted(rest),
                State::AfterQuote => rest = self.read_after_quote(*byte, rest),
                State::Escaped => {
                    self.unescape(*byte);
                    rest = after;
                }
            }
        }
        let taken = input.len() - rest.len();
        if let Some(kept) = self.input.as_mut().filter(|_| self.excess.is_none()) {
            kept.bytes.extend_from_slice(&input[..taken]);
        }
        taken
    }

    /// Returns whether a space at the beginning of the current field is ignored.
    fn skips_blank(&self) -> bool {
        self.syntax.skips_blanks && self.fields.len() > self.record.0
    }

    /// Consumes unquoted input up to the end of its field, and returns the rest.
    fn read_plain<'a>(&mut self, input: &'a [u8]) -> &'a [u8] {
        let special = input.iter().position(|byte| self.is_special[usize::from(*byte)]);
        let (plain, rest) = input.split_at(special.unwrap_or(input.len()));
        self.keep(plain);
        let [byte, rest @ ..] = rest else { return rest };
        if Some(*byte) == self.escape {
            self.state = State::Escaped;
        } else {
            self.end_field(*byte);
        }
        rest
    }

    /// Consumes quoted input up to the next quote, and returns the rest.
    fn read_quoted<'a>(&mut self, input: &'a [u8]) -> &'a [u8] {
        let special = memchr::memchr2(self.quote, self.escape.unwrap_or(self.quote), input);
        let (text, rest) = input.split_at(special.unwrap_or(input.len()));
        self.keep(text);
        self.line += memchr::memchr_iter(b'\n', text).count() as u64;
        let [byte, rest @ ..] = rest else { return rest };
        self.state = if *byte == self.quote { State::AfterQuote } else { State::Escaped };
        rest
    }

    /// Decides whether the quote before `byte`, the first of `input`, was closing or doubled.
    fn read_after_quote<'a>(&mut self, byte: u8, input: &'a [u8]) -> &'a [u8] {
        if byte == self.quote {
            self.keep(&[byte]);
            self.state = State::Quoted;
            return &input[1..];
        }
        if !self.is_special[usize::from(byte)] || Some(byte) == self.escape {
            self.complain("unexpected characters after its closing quote");
            self.quoted = false;
        }
        self.state = State::Plain;
        input
    }

    /// Consumes the byte after an escape character.
    fn unescape(&mut self, byte: u8) {
        self.line += u64::from(byte == b'\n');
        self.keep(&[match byte {
            b'0' => 0,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            other => other,
        }]);
        self.state = if self.quoted { State::Quoted } else { State::Plain };
    }

    fn keep(&mut self, bytes: &[u8]) {
        self.data.extend_from_slice(bytes);
        if self.data.len() - self.record.1 > RECORD_BYTES_MAX {
            self.discard(ExceededLimit::CsvBytes);
        }
    }

    /// Discards the data of a record that exceeds a limit.
    #[cold]
    fn discard(&mut self, excess: ExceededLimit) {
        self.fields.truncate(self.record.0);
        self.data.truncate(self.record.1);
        self.flaw = Some(self.excess.get_or_insert(excess).to_string());
    }

    /// Records an error in the current field, unless the record already has one.
    fn complain(&mut self, reason: &str) {
        let field = self.fields.len() - self.record.0 + 1;
        self.flaw.get_or_insert_with(|| format!("field {field}: {reason}"));
    }

    /// Ends a field, and also its record at the end of a line.
    fn end_field(&mut self, byte: u8) {
        if self.fields.len() - self.record.0 == RECORD_FIELDS_MAX {
            self.discard(ExceededLimit::CsvFields);
        }
        let quoted = std::mem::take(&mut self.quoted);
        self.fields.push(FieldPlace { end: self.data.len(), quoted });
        self.state = State::Begin;
        if byte != self.delimiter {
            self.widths.push(self.fields.len() - self.record.0);
            self.after_return = byte == b'\r';
            self.line += u64::from(byte == b'\n');
            self.state = State::Outside;
        }
    }

    /// Ends the record that is being read.
    pub fn finish(&mut self) {
        match self.state {
            State::Outside | State::Comment => {
                self.state = State::Outside;
                return;
            }
            State::Quoted => self.complain("its quote is not closed"),
            State::Escaped => self.complain("nothing follows its escape character"),
            State::Begin | State::Plain | State::AfterQuote => {}
        }
        let line = self.line;
        self.end_field(b'\n');
        self.line = line;
    }

    /// Returns where a field is in `data`.
    pub(crate) fn range(&self, field: usize) -> Range<usize> {
        let begin = if field == 0 { 0 } else { self.fields[field - 1].end };
        begin..self.fields[field].end
    }

    /// Returns whether the last record is a line of only spaces and tabs.
    pub(crate) fn is_last_blank(&self) -> bool {
        self.widths.last() == Some(&1)
            && self.fields.last().is_some_and(|field| !field.quoted)
            && self.data[self.range(self.fields.len() - 1)].iter().all(|it| b" \t".contains(it))
    }

    pub fn lossy(&self, field: usize) -> String {
        String::from_utf8_lossy(&self.data[self.range(field)]).into_owned()
    }

    /// Appends empty fields until the last record has `width`. Its recorded width stays the same.
    pub(crate) fn pad(&mut self, width: usize) {
        let missing = width.saturating_sub(self.widths.last().copied().unwrap_or(width));
        let empty = FieldPlace { end: self.data.len(), quoted: false };
        self.fields.extend(std::iter::repeat_n(empty, missing));
    }

    /// Removes the last record, and returns its input if all of it was kept.
    pub(crate) fn pop(&mut self) -> Option<Vec<u8>> {
        let width = self.widths.pop().unwrap_or(0);
        self.lines.pop();
        self.fields.truncate(self.fields.len() - width);
        self.data.truncate(self.fields.last().map_or(0, |field| field.end));
        self.input.as_mut()?.pop().filter(|_| self.excess.is_none())
    }

    pub fn clear(&mut self) {
        self.data.clear();
        self.fields.clear();
        self.widths.clear();
        self.lines.clear();
        if let Some(input) = &mut self.input {
            *input = KeptInput::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::STYLE;

    #[test]
    fn a_record_without_end_is_not_kept() {
        let mut records = Records::new(STYLE);
        records.push(b"a,b\n1,\"x", usize::MAX);
        let line = b"2,yyyyyyyyyyyyyyyyyyyyyyyyyyyyy\n".repeat(1 << 15);
        for _ in 0..40 {
            assert_eq!(records.push(&line, usize::MAX), line.len());
        }
        records.finish();
        assert!(records.data.len() <= 4 * RECORD_BYTES_MAX, "{}", records.data.len());
        let flaw = records.flaw.clone().unwrap_or_default();
        assert!(flaw.starts_with("it is longer than 16 MiB"), "{flaw}");
        records.pop();
        assert_eq!((records.count(), records.lossy(1)), (1, "b".to_owned()));
    }
}
