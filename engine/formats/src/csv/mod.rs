//! The CSV format (RFC 4180).

pub(crate) mod beginning;
pub(crate) mod first_row;
pub(crate) mod header;
mod message;
pub(crate) mod nested;
pub(crate) mod options;
pub(crate) mod reader;
pub(crate) mod records;
pub(crate) mod scalars;
pub(crate) mod separator_rows;
mod values;
pub(crate) mod writer;

pub(super) use self::message::CsvFormat;
