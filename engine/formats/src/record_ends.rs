//! Finds record boundaries in text files without parsing the records.

use memchr::{memchr2, memrchr};

use super::{COMMENT, CsvStyle, CsvSyntax};

/// Finds record boundaries in a sequence of blocks. With few quotes it runs at memory speed.
///
/// Only line feeds count as boundaries, so it finds none in a file whose lines end with a carriage
/// return alone.
pub struct RecordEnds {
    /// The CSV characters that can protect a line feed. `None` for JSON Lines.
    style: Option<Style>,
    state: State,
    /// Whether a quote would open a field if it came next.
    at_begin: bool,
    /// Whether the current field follows a delimiter.
    after_delimiter: bool,
    /// Whether a comment could begin next.
    at_line: bool,
    syntax: CsvSyntax,
}

#[derive(Clone, Copy)]
struct Style {
    delimiter: u8,
    quote: u8,
    escape: Option<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Outside of quotes.
    Plain,
    /// In quotes.
    Quoted,
    /// After a quote in quotes, which closes them unless another one follows.
    AfterQuote,
    /// After an escape character, in quotes or not.
    Escaped { quoted: bool },
    /// In a comment.
    Comment,
}

impl RecordEnds {
    /// Starts at the beginning of a CSV record.
    pub fn csv(style: &CsvStyle) -> Self {
        let CsvStyle { delimiter, quote, escape, .. } = *style;
        Self { style: Some(Style { delimiter, quote, escape }), ..Self::lines() }
    }

    /// Starts at the beginning of a line, for formats with one record per line.
    pub fn lines() -> Self {
        Self {
            style: None,
            state: State::Plain,
            at_begin: true,
            after_delimiter: false,
            at_line: true,
            syntax: CsvSyntax::default(),
        }
    }

    /// Replaces the default syntax of CSV.
    pub fn with_syntax(self, syntax: CsvSyntax) -> Self {
        Self { syntax, ..self }
    }

    /// Scans the next block and returns the offset after the last record that ends in it.
    pub fn push(&mut self, block: &[u8]) -> Option<usize> {
        let Some(style) = self.style else {
            return memrchr(b'\n', block).map(|end| end + 1);
        };
        let mut last = None;
        let mut at = 0;
        while at < block.len() {
            let rest = &block[at..];
            at += match self.state {
                State::Plain if self.syntax.has_comments && self.at_line && rest[0] == COMMENT => {
                    (self.state, self.at_line) = (State::Comment, false);
                    1
                }
                State::Comment => {
                    let end = memchr2(b'\n', b'\r', rest);
                    self.state = if end.is_some() { State::Plain } else { State::Comment };
                    end.unwrap_or(rest.len())
                }
                State::Plain => {
                    // The next line may be a comment, in which quotes mean nothing.
                    let line = self.syntax.has_comments.then(|| memchr2(b'\n', b'\r', rest));
                    let rest = line.flatten().map_or(rest, |end| &rest[..=end]);
                    let (taken, end) = self.pass_plain(style, rest);
                    self.at_line = matches!(rest[taken - 1], b'\n' | b'\r');
                    last = end.map(|end| at + end).or(last);
                    taken
                }
                State::Quoted => self.pass_quoted(style, rest),
                State::AfterQuote if rest[0] == style.quote => {
                    self.state = State::Quoted;
                    1
                }
                State::AfterQuote => {
                    (self.state, self.at_begin) = (State::Plain, false);
                    0
                }
                State::Escaped { quoted } => {
                    self.state = if quoted { State::Quoted } else { State::Plain };
                    self.at_begin = false;
                    1
                }
            };
        }
        last
    }

    /// Skips unquoted input and the character that ends it. Returns the length skipped, and the end
    /// of the last record in it.
    fn pass_plain(&mut self, style: Style, text: &[u8]) -> (usize, Option<usize>) {
        let special = memchr2(style.quote, style.escape.unwrap_or(style.quote), text);
        let plain = &text[..special.unwrap_or(text.len())];
        let end = memrchr(b'\n', plain).map(|end| end + 1);
        let is_skipped = |byte: &&u8| self.syntax.skips_blanks && **byte == b' ';
        let blanks = plain.iter().rev().take_while(is_skipped).count();
        if let Some(last) = plain[..plain.len() - blanks].last() {
            self.at_begin = [style.delimiter, b'\n', b'\r'].contains(last);
            self.after_delimiter = *last == style.delimiter;
        }
        self.at_begin &= blanks == 0 || self.after_delimiter;
        let Some(special) = special else { return (text.len(), end) };
        if text[special] == style.quote && self.at_begin && !self.syntax.is_unquoted {
            self.state = State::Quoted;
        } else if Some(text[special]) == style.escape {
            self.state = State::Escaped { quoted: false };
        }
        self.at_begin = false;
        (special + 1, end)
    }

    /// Skips quoted input and the character that ends it.
    fn pass_quoted(&mut self, style: Style, text: &[u8]) -> usize {
        let special = memchr2(style.quote, style.escape.unwrap_or(style.quote), text);
        let Some(special) = special else { return text.len() };
        let is_quote = text[special] == style.quote;
        self.state = if is_quote { State::AfterQuote } else { State::Escaped { quoted: true } };
        special + 1
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::csv::records::Records;
    use crate::testing::STYLE;

    /// Returns the end of the last record according to the CSV parser.
    fn expected(style: &CsvStyle, content: &[u8]) -> Option<usize> {
        let mut records = Records::new(style);
        let mut last = None;
        for (index, byte) in content.iter().enumerate() {
            records.push(&[*byte], usize::MAX);
            if *byte == b'\n' && records.is_outside() {
                last = Some(index + 1);
            }
        }
        last
    }

    fn found(mut ends: RecordEnds, content: &[u8], block: usize) -> Option<usize> {
        let blocks = content.chunks(block).enumerate();
        let ends = blocks.filter_map(|(n, part)| Some(n * block + ends.push(part)?));
        ends.last()
    }

    #[test]
    fn every_line_of_json_is_a_record() {
        let content = b"{\"a\":\"\n\"}\n{";
        assert_eq!(found(RecordEnds::lines(), content, 3), Some(10));
        assert_eq!(found(RecordEnds::lines(), b"{}", 3), None);
    }

    proptest! {
        #[test]
        fn records_end_where_their_reader_ends_them(
            content in "[\"\"\"\\\\,;a\r\n\n]{0,40}",
            block in 1..9_usize,
            escapes in any::<bool>(),
        ) {
            let style = CsvStyle { escape: escapes.then_some(b'\\'), ..STYLE.clone() };
            let content = content.as_bytes();
            let found = found(RecordEnds::csv(&style), content, block);
            prop_assert_eq!(found, expected(&style, content));
        }
    }
}
