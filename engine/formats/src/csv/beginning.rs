//! Examines the beginning of a CSV file: its title rows, its header and how it is spaced.

use memchr::memchr2;

use super::header::{
    FirstRecord, delimiter_hint, first_record, has_blank_after_delimiters, is_header, names,
    names_in_words, unique_names,
};
use super::records::Records;
use crate::{COMMENT, CsvStyle, CsvSyntax, ENCODING_HINT, bom_length};

/// How many records, and how many bytes, are searched for a header that is not the first record.
const SEARCHED_RECORDS: usize = 32;
const SEARCHED_BYTES: usize = 64 << 10;

/// What a table expects of a file.
pub struct Expected<'a> {
    pub style: &'a CsvStyle,
    pub syntax: CsvSyntax,
    /// Whether the file has a header. `None` detects it.
    pub has_header: Option<bool>,
    /// The number of lines to ignore.
    pub skipped_lines: u64,
    /// Whether spaces after delimiters are ignored. `None` lets the header decide.
    pub skips_blanks: Option<bool>,
    /// Whether a header in words is recognized.
    pub repairs: bool,
    /// The columns of the table.
    pub columns: &'a [String],
    /// The columns that every complete header names.
    pub required: &'a [String],
}

/// What the beginning of a file says about all its records.
pub struct Beginning {
    /// The first record after the skipped lines.
    pub first: FirstRecord,
    /// The columns that the fields stand for, if the first record is a header.
    pub header: Option<Vec<String>>,
    pub syntax: CsvSyntax,
    /// The number of lines before `first.begin`.
    pub skipped_lines: u64,
}

/// A header that the table's options keep from being recognized.
pub struct MissedHeader {
    pub line: u64,
    /// The delimiter with which it names the columns.
    pub(crate) delimiter: u8,
    /// The cause, and the option that resolves it.
    pub advice: String,
    /// Whether the file cannot be meant as it would be read.
    pub is_certain: bool,
    /// Whether the lines before the header are the only cause.
    pub is_after_title: bool,
}

impl Expected<'_> {
    /// Examines `content`, or returns `None` if it is too short. `ended` says that there is no more.
    pub fn beginning(&self, content: &[u8], ended: bool) -> Option<Beginning> {
        let (mut begin, mut skipped_lines) = (bom_length(content, ended)?, 0);
        while skipped_lines < self.skipped_lines && !(ended && begin == content.len()) {
            begin += line_length(&content[begin..], ended)?;
            skipped_lines += 1;
        }
        let read = |syntax: CsvSyntax| {
            let mut first = first_record(&content[begin..], ended, self.style, syntax)?;
            (first.begin, first.end) = (first.begin + begin as u64, first.end + begin as u64);
            first.line += skipped_lines;
            first.next_line += skipped_lines;
            Some(Beginning { header: self.header(&first.fields), first, syntax, skipped_lines })
        };
        let syntax = CsvSyntax { skips_blanks: self.skips_blanks == Some(true), ..self.syntax };
        let mut found = read(syntax)?;
        let text = &content[begin..found.first.end as usize];
        if text.ends_with(b"\r") {
            found = read(CsvSyntax { counts_returns: true, ..syntax })?;
        }
        if self.skips_blanks.is_none()
            && has_blank_after_delimiters(self.without_comments(text), self.style, syntax)
        {
            let trimmed = read(CsvSyntax { skips_blanks: true, ..found.syntax })?;
            if trimmed.header.is_some() {
                return Some(trimmed);
            }
        }
        Some(found)
    }

    /// Removes the blank lines and comments before a record.
    fn without_comments<'t>(&self, mut text: &'t [u8]) -> &'t [u8] {
        while let Some(&byte) = text.first()
            && (matches!(byte, b'\n' | b'\r') || (self.syntax.has_comments && byte == COMMENT))
        {
            text = &text[line_length(text, true).unwrap_or(text.len())..];
        }
        text
    }

    fn header(&self, fields: &[String]) -> Option<Vec<String>> {
        let mut fields = fields.to_vec();
        if self.has_header == Some(true) {
            let unique = unique_names(&fields).into_iter().zip(&mut fields);
            for (name, field) in unique.filter(|(name, _)| self.columns.contains(name)) {
                *field = name;
            }
        }
        let names = self.names(&fields);
        let found = || is_header(&names, self.columns, self.required);
        self.has_header.unwrap_or_else(found).then_some(names)
    }

    fn names(&self, fields: &[String]) -> Vec<String> {
        let names = names(fields, self.columns);
        if self.repairs { names_in_words(names, self.columns) } else { names }
    }

    fn names_all(&self, fields: &[String]) -> bool {
        fields.len() >= self.required.len() && {
            let names = self.names(fields);
            self.required.iter().all(|column| names.contains(column))
        }
    }

    /// Looks for a header after a title, with another delimiter, or in another encoding.
    pub fn missed_header(&self, content: &[u8], found: &Beginning) -> Option<MissedHeader> {
        let is_header = found.header.as_ref().is_some_and(|names| match self.has_header {
            Some(_) => self.required.iter().all(|column| names.contains(column)),
            None => true,
        });
        if is_header || self.has_header == Some(false) || self.required.is_empty() {
            return None;
        }
        let text = &content[found.first.begin as usize..];
        let text = &text[..text.len().min(SEARCHED_BYTES)];
        let delimiters = || std::iter::once(self.style.delimiter).chain(*b",;\t|");
        let search = |text| delimiters().find_map(|it| self.search(text, it, found));
        search(text).or_else(|| {
            std::str::from_utf8(text).err()?.error_len()?;
            let (latin, _) = encoding_rs::WINDOWS_1252.decode_without_bom_handling(text);
            let missed = delimiters().find_map(|it| self.search(latin.as_bytes(), it, found))?;
            let advice = format!("the header is not UTF-8; {ENCODING_HINT}");
            Some(MissedHeader { advice, is_certain: true, is_after_title: false, ..missed })
        })
    }

    /// Finds the first record that names all columns if `delimiter` separates its fields.
    fn search(&self, text: &[u8], delimiter: u8, found: &Beginning) -> Option<MissedHeader> {
        let mut records = Records::new(&CsvStyle { delimiter, ..self.style.clone() });
        records.syntax = CsvSyntax { skips_blanks: true, counts_returns: true, ..found.syntax };
        records.line = found.skipped_lines + 1;
        records.push(text, SEARCHED_RECORDS);
        records.finish();
        let mut texts = (0..records.fields.len()).map(|it| records.lossy(it).trim().to_owned());
        let rows: Vec<Vec<String>> =
            records.widths.iter().map(|width| texts.by_ref().take(*width).collect()).collect();
        let index = rows.iter().position(|fields| self.names_all(fields))?;
        let (line, width) = (records.lines[index], rows[index].len());
        let is_title = |row: &Vec<String>| row.len() != width || row.iter().any(String::is_empty);
        let has_title =
            rows[..index].iter().any(is_title) || line > found.first.line + index as u64;
        let is_after_title = delimiter == self.style.delimiter;
        let title = (index > 0).then(|| {
            format!(
                "line {line} looks like the header: if the lines before it are a title, set \
                 'csv.skip-rows' = '{}', and if there is no header, set 'csv.header' = 'false'",
                line - 1
            )
        });
        let separator = (!is_after_title).then(|| delimiter_hint(delimiter));
        let advice = title.into_iter().chain(separator).collect::<Vec<_>>().join("; ");
        let is_certain = width > 1 && (index == 0 || has_title);
        Some(MissedHeader { line, delimiter, advice, is_certain, is_after_title })
    }
}

/// Returns the length of the first line with its line break, or `None` if it may continue.
fn line_length(text: &[u8], ended: bool) -> Option<usize> {
    match memchr2(b'\n', b'\r', text).map(|end| (end, &text[end..])) {
        Some((end, [b'\r', b'\n', ..])) => Some(end + 2),
        None | Some((_, [b'\r'])) => ended.then_some(text.len()),
        Some((end, _)) => Some(end + 1),
    }
}
