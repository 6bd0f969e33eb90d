//! A catalog as a JSON document of typed objects, after the line with its version:
//!
//! ```text
//! -- rainstorm catalog 9
//! {
//!   "next_id": 8,
//!   "has_references": true,
//!   "objects": [
//!     { "id": 7, "kind": "view", "name": "big", "owner": "ada:5f1c…", "dependencies": [2],
//!       "references": { "orders": { "id": 2, "columns": { "amount": "total" } } },
//!       "definition": "CREATE VIEW `big` AS\nSELECT * FROM orders WHERE amount > 100" }
//!   ]
//! }
//! ```
//!
//! The [references](super::references) decide which relations and columns a definition means. Release 0.4 refuses
//! them, and a job's own copy of its definitions needs none.
//!
//! | version | adds |
//! | --- | --- |
//! | 4 | the query and the record of a materialized view as fields |
//! | 5 to 8 | more [hidden options](rainstorm_binder::hidden_options); schemas, roles, grants, [pages](super::pages) and Python functions |
//! | 9 | the kind and the attributes of a table as fields, in place of hidden options |

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::{Catalog, DefaultGrants};
use rainstorm_functions::Registry;
use rainstorm_parser::error::SqlErrors;
use serde::Deserialize;
use serde_json::json;

use super::object::{Encoded, Object};
use super::pages::Page;
use super::references::References;
use super::{HEADER, invalid};

pub(super) const FIRST_VERSION: u32 = 3;
/// Release 0.2, which would miss the rows that are only on the timeline, refuses this version.
pub(super) const VERSION_WITH_TIMELINE: u32 = 5;
pub(super) const VERSION: u32 = 9;
/// The largest integer that every reader of JSON keeps exactly.
const ID_MAX: u64 = 1 << 53;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Document {
    /// Greater than the id of every object that has ever existed.
    pub(super) next_id: u64,
    /// Whether its objects and those of its pages have their references.
    #[serde(default)]
    pub(super) has_references: bool,
    #[serde(default)]
    pub(super) default_grants: DefaultGrants,
    #[serde(default)]
    pub(super) pages: Vec<Page>,
    /// The objects of the pages that no longer exist.
    #[serde(default)]
    pub(super) dropped: Vec<u64>,
    /// Sorted by id, which is the order of their creation. They replace those of the pages.
    pub(super) objects: Vec<Object>,
}

impl Document {
    /// Returns the document of a catalog without its pages and objects.
    pub(super) fn head_of(catalog: &Catalog) -> Self {
        let default_grants = DefaultGrants::clone(&catalog.default_grants);
        Self { next_id: catalog.next_id(), default_grants, ..Self::default() }
    }

    /// Parses the JSON after the line with the version.
    pub(super) fn parse(json: &str) -> Result<Self, SqlErrors> {
        // The line of the version counts in the position of an error.
        let document = serde_json::from_str(&format!("\n{json}"));
        let document: Self = document.map_err(|it| invalid(format!("malformed document: {it}")))?;
        let ids = document.objects.iter().map(|object| object.id);
        let ids: Vec<_> = ids.chain([document.next_id, ID_MAX]).collect();
        if let Some([id, later]) = ids.windows(2).find(|pair| pair[0] >= pair[1]) {
            return Err(invalid(format!(
                "malformed document: the ids of the objects and then next_id must increase, but {id} \
                 is not less than {later}"
            )));
        }
        Ok(document)
    }

    /// Returns its text, with the given objects in place of its own.
    pub(super) fn to_text<'a>(&self, objects: impl IntoIterator<Item = &'a Encoded>) -> String {
        let field = |name: &str, value: serde_json::Value, is_empty: bool| {
            if is_empty { String::new() } else { format!("\n  \"{name}\": {value},") }
        };
        let Self { next_id, has_references, default_grants, pages, dropped, objects: _ } = self;
        let fields = [
            field("has_references", json!(true), !has_references),
            field("default_grants", json!(default_grants), default_grants.is_empty()),
            field("pages", json!(pages), pages.is_empty()),
            field("dropped", json!(dropped), dropped.is_empty()),
        ];
        let texts: Vec<&str> = objects.into_iter().map(|object| &*object.text).collect();
        let (fields, list) = (fields.concat(), texts.join(","));
        let end = if texts.is_empty() { "" } else { "\n  " };
        format!(
            "{HEADER}{VERSION}\n{{\n  \"next_id\": {next_id},{fields}\n  \"objects\": [{list}{end}]\n}}\n"
        )
    }

    /// Builds the catalog of its own objects. Also returns the ids of those that must be stored again.
    pub(super) fn load(self, functions: &Registry) -> Result<(Catalog, Vec<u64>), SqlErrors> {
        let (mut session, mut references) = (Session::default(), References::default());
        for object in self.objects {
            references.extend(object.add_to(functions, &mut session));
        }
        session.catalog.set_next_id(self.next_id);
        session.catalog.default_grants = Arc::new(self.default_grants);
        let has_followed = references.follow(functions, &mut session)?;
        let catalog = session.catalog;
        // Nothing keeps the references of an unreadable object up to date.
        let unreadable = catalog.ordered_unreadable().iter().map(|(id, ..)| *id);
        let followed = catalog.ordered_relations().filter(|_| has_followed).map(|(id, _)| id);
        let outdated = unreadable.chain(followed).collect();
        Ok((catalog, outdated))
    }
}

/// Returns a catalog as one document.
#[doc(hidden)]
#[must_use]
pub fn to_document(catalog: &Catalog) -> String {
    Document::head_of(catalog).to_text(&Encoded::all_of(catalog, false))
}
