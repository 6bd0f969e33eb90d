//! The stored forms of a catalog.
//!
//! - `document`: versions 3 to 9, the typed objects of the shared catalog
//! - `object`: one object of a document
//! - `references`: makes loaded definitions show the present names of what they refer to
//! - `pages`: a large catalog as several documents
//! - `script`: versions 1 and 2, which earlier releases stored, and which jobs and sessions keep
//! - `load`: loads one definition, from either form

mod document;
mod dropped;
mod load;
mod object;
mod pages;
mod references;
mod script;

use rainstorm_base::format::Format;
use rainstorm_binder::hidden_options;
use rainstorm_functions::Registry;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use sqlparser::tokenizer::Span;

use self::document::Document;
pub use self::document::to_document;
pub(crate) use self::dropped::dropped_table;
pub use self::dropped::dropped_tables;
pub(crate) use self::load::temporary_sequence;
pub use self::pages::{CatalogFiles, StoredCatalog};
pub use self::script::to_script;
use rainstorm_catalog::{Attributes, Catalog, Namespace, Relation, TableDefinition, TableKind};

/// The prefix of the first line, which the version follows. Version 1 has no such line.
const HEADER: &str = "-- rainstorm catalog ";
const FORMAT: Format = Format::new("catalog", document::VERSION);

/// Returns the text in which a job keeps the definitions that it uses. That is a script if it suffices.
#[doc(hidden)]
#[must_use]
pub fn to_definitions(catalog: &Catalog) -> String {
    let is_plain = |table: &TableDefinition| {
        table.kind == TableKind::Plain
            && table.attributes == Attributes::default()
            && !hidden_options::looks_like_sink_output(table)
    };
    let fits = catalog.relations().all(|relation| match relation {
        Relation::Table(table) => is_plain(table),
        other => matches!(other, Relation::View(_)),
    });
    if fits && catalog.names_in(Namespace::Schema).is_empty() {
        to_script(catalog)
    } else {
        to_document(catalog)
    }
}

/// Loads the result of [`to_definitions`].
pub(crate) fn definitions(functions: &Registry, text: &str) -> Result<Catalog, SqlErrors> {
    let mut definitions = catalog(functions, text)?;
    if version_of(text).0 < document::VERSION {
        hidden_options::mark_sink_output(&mut definitions);
    }
    Ok(definitions)
}

/// Builds a catalog from any of its stored forms.
///
/// # Errors
/// If the text has a newer format, or is damaged outside its definitions.
pub(crate) fn catalog(functions: &Registry, text: &str) -> Result<Catalog, SqlErrors> {
    match document_of(text)? {
        None => script::read(functions, text),
        Some(document) if document.pages.is_empty() => Ok(document.load(functions)?.0),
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
