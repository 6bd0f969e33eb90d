//! COPY between a client and the server, in PostgreSQL's text, CSV and binary formats.
//!
//! - `output`: COPY … TO STDOUT
//! - `input`: COPY … FROM STDIN, which `records` splits into fields and `target` writes
//! - `columns`: converts those fields to Arrow
//! - `binary`: the rows of the binary format
//! - `layout`: what the beginning of that data says about its header and its fields
//! - `staged`: the file that holds the rows of a large COPY … FROM STDIN

mod binary;
mod columns;
mod input;
mod layout;
mod output;
mod records;
mod staged;
mod target;

use rainstorm_formats::saved::SavedText;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::sql_state;

pub(super) use self::input::Import;
pub(super) use self::output::send;
pub(super) use self::target::TableColumns;

/// The options of COPY.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Format {
    /// CSV, or else PostgreSQL's text format.
    pub(super) is_csv: bool,
    /// The binary format, which has no other options.
    pub(super) is_binary: bool,
    /// `None` if the statement does not say.
    pub(super) has_header: Option<bool>,
    /// The encoding of the client's data, if the statement names another than UTF-8.
    pub(super) encoding: Option<String>,
    pub(super) delimiter: Option<u8>,
    pub(super) quote: Option<u8>,
    pub(super) escape: Option<u8>,
    pub(super) null: Option<String>,
}

impl Format {
    /// Sets the encoding by PostgreSQL's name for it, or by the name that a table of files takes.
    pub(super) fn set_encoding(&mut self, name: &str) -> Result<()> {
        let plain = name.to_ascii_lowercase().replace(['-', '_'], "");
        let windows = plain.strip_prefix("win").map(|page| format!("windows-{page}"));
        let mut labels = [name.to_owned()].into_iter().chain(windows);
        let unknown = || StatementError::unsupported(&format!("the ENCODING '{name}'"));
        let label = labels.find(|it| SavedText::knows_encoding(it)).ok_or_else(unknown)?;
        self.encoding = (plain != "utf8").then_some(label);
        Ok(())
    }

    /// Refuses options with which a line would be ambiguous.
    pub(super) fn checked(self) -> Result<Self> {
        let (delimiter, null) = (self.delimiter(), self.null().as_bytes());
        let reason = if self.is_binary && self != (Self { is_binary: true, ..Self::default() }) {
            "FORMAT binary takes no other option"
        } else if !self.is_csv && self.quote.or(self.escape).is_some() {
            "QUOTE and ESCAPE need FORMAT csv"
        } else if delimiter.is_ascii_alphanumeric() || b"\\.".contains(&delimiter) {
            "DELIMITER cannot be a letter, a digit, a period or a backslash"
        } else if self.is_csv && (delimiter == self.quote() || null.contains(&self.quote())) {
            "DELIMITER and NULL cannot contain the QUOTE character"
        } else if null.iter().any(|byte| [delimiter, b'\n', b'\r'].contains(byte)) {
            "NULL cannot contain the DELIMITER or a line break"
        } else {
            return Ok(self);
        };
        Err(StatementError::new(sql_state::INVALID_PARAMETER_VALUE, reason))
    }

    fn delimiter(&self) -> u8 {
        self.delimiter.unwrap_or(if self.is_csv { b',' } else { b'\t' })
    }

    fn quote(&self) -> u8 {
        self.quote.unwrap_or(b'"')
    }

    /// Returns the character that precedes a quote inside quotes.
    fn escape(&self) -> u8 {
        self.escape.unwrap_or(self.quote())
    }

    fn null(&self) -> &str {
        self.null.as_deref().unwrap_or(if self.is_csv { "" } else { "\\N" })
    }
}
