//! The CSV format (RFC 4180).

pub(crate) mod first_row;
pub(crate) mod header;
pub(crate) mod nested;
pub(crate) mod reader;
pub(crate) mod records;
pub(crate) mod writer;
