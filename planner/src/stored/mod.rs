//! The stored forms of a catalog.
//!
//! - `document`: versions 3 to 6, the typed objects of the shared catalog
//! - `pages`: a large catalog as several documents
//! - `script`: versions 1 and 2, which earlier releases stored, and which jobs and sessions keep
//! - `load`: loads one definition, from either form

mod document;
mod load;
mod pages;
mod script;

use rainstorm_base::format::Format;
use rainstorm_functions::Registry;
use sqlparser::tokenizer::Span;

use self::document::Document;
pub use self::pages::{CatalogFiles, StoredCatalog};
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
    match document_of(text)? {
        None => script::read(functions, text),
        Some(document) if document.pages.is_empty() => Ok(document.load(functions)),
        Some(_) => Err(invalid("most of its objects are in other files".to_owned())),
    }
}

/// Returns the version of a stored catalog, and what follows its first line.
fn version_of(text: &str) -> (u32, &str) {
    let (first_line, rest) = text.split_once('\n').unwrap_or((text, ""));
    (first_line.strip_prefix(HEADER).and_then(|it| it.trim().parse().ok()).unwrap_or(1), rest)
}

/// Parses a stored catalog, unless it is a script.
fn document_of(text: &str) -> Result<Option<Document>, SqlErrors> {
    let (version, json) = version_of(text);
    FORMAT.check(version).map_err(|newer| invalid(newer.to_string()))?;
    (version >= document::FIRST_VERSION).then(|| Document::parse(json)).transpose()
}

fn invalid(message: String) -> SqlErrors {
    SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message).into()
}
