//! The file reader's treatment of CSV as people save it, for a reader that splits records itself.

use std::collections::VecDeque;

use arrow::datatypes::DataType;
use bytes::Bytes;

use super::csv::header::other_delimiter;
use super::field::repaired;
use super::{
    Beginning, CarriageReturns, CsvStyle, CsvSyntax, Encoding, Expected, SeparatorRows, Transform,
    bom_length, names, names_in_words,
};

/// What the first lines of a file are.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct FirstLines {
    /// The fields of the first record. One that stands for a column has that column's name.
    pub names: Vec<String>,
    /// The line on which it begins, from 1.
    pub line: u64,
    /// Whether it names only columns, or all of them.
    pub is_header: bool,
    /// Whether it is a header with a space after each delimiter.
    pub has_blanks: bool,
    /// Whether lines end with a carriage return alone.
    pub ends_with_returns: bool,
    /// Another delimiter, which the file seems to have.
    pub other_delimiter: Option<u8>,
    /// The line of a header that follows a title or has another delimiter, and whether the file
    /// cannot be meant as it would be read.
    pub missed_header: Option<(u64, bool)>,
}

impl FirstLines {
    /// Examines the beginning of a file in UTF-8 that should have these columns.
    #[must_use]
    pub fn of(head: &[u8], style: &CsvStyle, has_quotes: bool, columns: &[String]) -> Self {
        let expected = Expected {
            style,
            syntax: CsvSyntax { is_unquoted: !has_quotes, ..CsvSyntax::default() },
            has_header: None,
            skipped_lines: 0,
            skips_blanks: None,
            repairs: true,
            columns,
            required: columns,
        };
        let Some(found) = expected.beginning(head, true) else { return Self::default() };
        let missed = expected.missed_header(head, &found);
        let Beginning { first, header, syntax, .. } = found;
        let of_header = missed.as_ref().map(|it| it.delimiter).filter(|it| *it != style.delimiter);
        Self {
            names: names_in_words(names(&first.fields, columns), columns),
            line: first.line,
            is_header: header.is_some(),
            has_blanks: syntax.skips_blanks,
            // A quoted value may have line feeds in such a file.
            ends_with_returns: has_quotes && syntax.counts_returns
                || CarriageReturns::end_lines_of(head, true) == Some(true),
            other_delimiter: of_header
                .or_else(|| other_delimiter(&first.fields, columns.len(), style)),
            missed_header: missed.map(|it| (it.line, it.is_certain)),
        }
    }
}

/// Returns the regular form of an integer such as `1.0`, or of a timestamp without seconds.
#[must_use]
pub fn regular_form(data_type: &DataType, text: &str) -> Option<String> {
    repaired(data_type, text.trim()).map(|parts| parts.concat())
}

/// Converts the blocks of a file to UTF-8, and can drop its last rows of only delimiters.
pub struct SavedText {
    decoder: Option<Box<dyn Transform>>,
    separator_rows: Option<SeparatorRows>,
}

impl SavedText {
    /// Returns whether an encoding has this name.
    #[must_use]
    pub fn knows_encoding(name: &str) -> bool {
        Encoding::named(name).is_some()
    }

    /// Converts the beginning of a file in place, and removes its byte order mark. Without an
    /// `encoding` it is UTF-8 or UTF-16.
    ///
    /// # Errors
    /// The reason why it is not in that encoding.
    pub fn begin(head: &mut Vec<u8>, encoding: Option<&str>) -> Result<Self, String> {
        let declared = encoding.and_then(Encoding::named);
        let encoding = declared.map_or_else(|| Encoding::detect(head), |it| it.of_file(head));
        let mut text = Self { decoder: encoding.decoder(), separator_rows: None };
        text.push(&std::mem::take(head), head)?;
        head.drain(..bom_length(head, true).unwrap_or(0));
        Ok(text)
    }

    /// Holds back rows of only delimiters until other content follows, starting with those of `head`.
    pub fn drop_separator_rows(&mut self, style: &CsvStyle, head: &mut Vec<u8>) {
        self.separator_rows = Some(SeparatorRows::new(style));
        self.pass(std::mem::take(head), head);
    }

    /// Converts the next block, and appends to `output`.
    ///
    /// # Errors
    /// The reason why it is not in the file's encoding.
    pub fn push(&mut self, block: &[u8], output: &mut Vec<u8>) -> Result<(), String> {
        let mut text = Vec::new();
        match &mut self.decoder {
            Some(decoder) => decoder.push(block, &mut text)?,
            None => text.extend_from_slice(block),
        }
        self.pass(text, output);
        Ok(())
    }

    /// Ends the file, and returns the number of dropped rows.
    ///
    /// # Errors
    /// The reason why it is not in the file's encoding.
    pub fn finish(&mut self, output: &mut Vec<u8>) -> Result<u64, String> {
        if let Some(mut decoder) = self.decoder.take() {
            let mut text = Vec::new();
            decoder.finish(&mut text)?;
            self.pass(text, output);
        }
        Ok(self.separator_rows.take().map_or(0, SeparatorRows::finish))
    }

    fn pass(&mut self, text: Vec<u8>, output: &mut Vec<u8>) {
        let mut released = VecDeque::new();
        match &mut self.separator_rows {
            Some(rows) => rows.push(Bytes::from(text), &mut released),
            None => released.push_back(Bytes::from(text)),
        }
        for block in released {
            output.extend_from_slice(&block);
        }
    }
}
