//! The stored forms of a catalog.
//!
//! - `document`: versions 3 to 5, the typed objects of the shared catalog
//! - `script`: versions 1 and 2, which earlier releases stored, and which jobs and sessions keep
//! - `load`: loads one definition, from either form

mod document;
mod load;
mod script;

use rainstorm_base::format::Format;
use rainstorm_functions::Registry;
use sqlparser::tokenizer::Span;

pub use self::document::DocumentWriter;
use crate::catalog::Catalog;
use crate::error::{SqlError, SqlErrorCode, SqlErrors};

/// The prefix of the first line, which the version follows. Version 1 has no such line.
const HEADER: &str = "-- rainstorm catalog ";
const FORMAT: Format = Format::new("catalog", document::VERSION);

/// Builds a catalog from any of its stored forms.
///
/// # Errors
/// If the text has a newer format, or is damaged outside its definitions.
pub(crate) fn catalog(functions: &Registry, text: &str) -> Result<Catalog, SqlErrors> {
    let (first_line, rest) = text.split_once('\n').unwrap_or((text, ""));
    let version = first_line.strip_prefix(HEADER).and_then(|it| it.trim().parse().ok());
    let version = version.unwrap_or(1);
    FORMAT.check(version).map_err(|newer| invalid(newer.to_string()))?;
    if version < document::FIRST_VERSION {
        script::read(functions, text)
    } else {
        document::read(functions, rest)
    }
}

fn invalid(message: String) -> SqlErrors {
    SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message).into()
}
