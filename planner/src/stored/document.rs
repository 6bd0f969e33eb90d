//! A catalog as a JSON document of typed objects, after the line with its version:
//!
//! ```text
//! -- rainstorm catalog 3
//! {
//!   "next_id": 8,
//!   "objects": [
//!     { "id": 7, "kind": "view", "name": "big", "owner": "ada:5f1c…", "dependencies": [2],
//!       "definition": "CREATE VIEW `big` AS\nSELECT * FROM orders WHERE amount > 100" }
//!   ]
//! }
//! ```
//!
//! The names in a view are resolved at each use. So kinds, names and dependencies are derived from
//! the definitions when an object is written.
//!
//! Version 4 has the query and the record of a materialized view as fields of its object. Version 3
//! has them as options in its definition. A catalog without such views is written as version 3.
//!
//! Version 5 allows the attributes of tables. It also keeps release 0.2 away from a cluster whose
//! timeline has rows that are not in files yet.
//!
//! Version 6 has schemas, roles, grants and [pages](super::pages). It is written only if one of
//! them is used. So is version 7, which has sinks, sources, external catalogs and drafts, and version 8,
//! which has Python functions and the grants on them.

use std::sync::Arc;

use rainstorm_functions::Registry;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::pages::Page;
use super::{HEADER, invalid, load};
use crate::catalog::{
    Access, Catalog, DefaultGrants, Grants, MaterializedView, Namespace, Relation, RelationKind,
    Unreadable, has_pipeline_attribute,
};
use crate::error::SqlErrors;
use crate::parse::parse_script;
use crate::session::Session;
use crate::statement::ObjectKind;

pub(super) const FIRST_VERSION: u32 = 3;
const VERSION_WITH_VIEWS: u32 = 4;
pub(super) const VERSION_WITH_TIMELINE: u32 = 5;
const VERSION_WITH_SCHEMAS: u32 = 6;
const VERSION_WITH_PIPELINES: u32 = 7;
pub(super) const VERSION: u32 = 8;
/// The largest integer that every reader of JSON keeps exactly.
const ID_MAX: u64 = 1 << 53;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Document {
    /// Greater than the id of every object that has ever existed.
    pub(super) next_id: u64,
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
    pub(super) fn to_text<'a>(
        &self,
        version: u32,
        objects: impl IntoIterator<Item = &'a Encoded>,
    ) -> String {
        let field = |name: &str, value: serde_json::Value, is_empty: bool| {
            if is_empty { String::new() } else { format!("\n  \"{name}\": {value},") }
        };
        let Self { next_id, default_grants, pages, dropped, objects: _ } = self;
        let fields = [
            field("default_grants", json!(default_grants), default_grants.is_empty()),
            field("pages", json!(pages), pages.is_empty()),
            field("dropped", json!(dropped), dropped.is_empty()),
        ];
        let texts: Vec<&str> = objects.into_iter().map(|object| &*object.text).collect();
        let (fields, list) = (fields.concat(), texts.join(","));
        let end = if texts.is_empty() { "" } else { "\n  " };
        format!(
            "{HEADER}{version}\n{{\n  \"next_id\": {next_id},{fields}\n  \"objects\": [{list}{end}]\n}}\n"
        )
    }

    /// Builds the catalog of its own objects.
    pub(super) fn load(self, functions: &Registry) -> Catalog {
        let mut session = Session::default();
        for object in self.objects {
            add(functions, &mut session, object);
        }
        session.catalog.set_next_id(self.next_id);
        session.catalog.default_grants = Arc::new(self.default_grants);
        session.catalog
    }
}

/// The JSON of an object on new lines, indented as an element of the document's list.
#[derive(Debug, Clone)]
pub(super) struct Encoded {
    pub(super) id: u64,
    /// Whether version 5 cannot have it.
    pub(super) needs_last_version: bool,
    text: Arc<str>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Object {
    pub(super) id: u64,
    kind: Kind,
    name: String,
    /// The identity of a user, the name of a role, or `None` for the admins.
    owner: Option<String>,
    /// Those of a role are its members.
    #[serde(default, skip_serializing_if = "Grants::is_empty")]
    grants: Grants,
    /// The default privileges in a schema.
    #[serde(default, skip_serializing_if = "DefaultGrants::is_empty")]
    default_grants: DefaultGrants,
    /// The ids of the objects that it uses.
    dependencies: Vec<u64>,
    /// The CREATE statement. That of a materialized view creates its table. A schema or a role
    /// has none.
    definition: String,
    /// The rest of a materialized view, from version 4.
    #[serde(skip_serializing_if = "Option::is_none")]
    materialized: Option<Materialized>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Materialized {
    query: String,
    /// A `Materialization`. It is parsed later, so that an invalid record affects only its view.
    record: serde_json::Value,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Table,
    View,
    MaterializedView,
    Function,
    Schema,
    Role,
}

impl From<ObjectKind> for Kind {
    fn from(kind: ObjectKind) -> Self {
        match kind {
            ObjectKind::Table => Self::Table,
            ObjectKind::View => Self::View,
            ObjectKind::Function => Self::Function,
        }
    }
}

impl Catalog {
    /// Returns the form in which the shared catalog is stored. [`Planner::catalog`] loads it.
    ///
    /// [`Planner::catalog`]: crate::Planner::catalog
    #[must_use]
    pub fn to_document(&self) -> String {
        let tables = || self.tables();
        let version = if self.functions().any(|function| function.python.is_some()) {
            VERSION
        } else if tables().any(|table| table.is_in_changed_pipeline()) {
            VERSION_WITH_PIPELINES
        } else if self.has_schemas_or_grants() {
            VERSION_WITH_SCHEMAS
        } else if tables().any(|table| table.feature_after_0_2().is_some()) {
            VERSION_WITH_TIMELINE
        } else if tables().any(|table| table.is_materialized_view()) {
            VERSION_WITH_VIEWS
        } else {
            FIRST_VERSION
        };
        self.document(version)
    }

    /// Returns whether a stored catalog has the version of a cluster that uses the timeline.
    #[doc(hidden)]
    #[must_use]
    pub fn is_document_for_timeline(text: &str) -> bool {
        super::version_of(text).0 >= VERSION_WITH_TIMELINE
    }

    /// Returns whether it has anything that needs version 6.
    #[doc(hidden)]
    #[must_use]
    pub fn has_schemas_or_grants(&self) -> bool {
        !self.default_grants.is_empty()
            || self.names().any(|(namespace, name)| {
                matches!(namespace, Namespace::Schema | Namespace::Role)
                    || self.access(namespace, name).is_some_and(|it| !it.grants.is_empty())
            })
    }

    fn document(&self, version: u32) -> String {
        self.head().to_text(version, &self.encode_all(version))
    }

    /// Returns its document without pages and objects.
    pub(super) fn head(&self) -> Document {
        let default_grants = DefaultGrants::clone(&self.default_grants);
        Document { next_id: self.next_id(), default_grants, ..Document::default() }
    }

    /// Encodes all objects, in the order of their ids.
    pub(super) fn encode_all(&self, version: u32) -> Vec<Encoded> {
        let readable = self.names().filter_map(|(space, name)| self.encode(space, name, version));
        let unreadable = self.ordered_unreadable().iter().map(|(id, kept, access)| {
            Object::new(*id, kept.kind.into(), &kept.name, access, kept.sql.clone()).encode()
        });
        let mut all: Vec<_> = readable.chain(unreadable).collect();
        all.sort_unstable_by_key(|object| object.id);
        all
    }

    /// Encodes the object with exactly this name, if there is one.
    pub(super) fn encode(&self, namespace: Namespace, name: &str, version: u32) -> Option<Encoded> {
        let (access, id) = (self.access(namespace, name)?, self.id(namespace, name)?);
        let object = |kind, definition| Object::new(id, kind, name, access, definition);
        let object = match namespace {
            Namespace::Schema => object(Kind::Schema, String::new()),
            Namespace::Role => object(Kind::Role, String::new()),
            // The body of a function has those that it calls inlined.
            Namespace::Function => object(Kind::Function, self.function(name)?.to_sql()),
            Namespace::Relation => {
                let (kind, definition, materialized) = parts(self.exact_relation(name)?, version);
                let dependencies = self.dependencies(name);
                Object { dependencies, materialized, ..object(kind, definition) }
            }
        };
        Some(object.encode())
    }
}

fn parts(relation: &Relation, version: u32) -> (Kind, String, Option<Materialized>) {
    match relation.kind() {
        RelationKind::Table(table) => (Kind::Table, table.to_sql(), None),
        RelationKind::View(view) => (Kind::View, view.to_sql(), None),
        RelationKind::MaterializedView(view) if version >= VERSION_WITH_VIEWS => {
            let (table, record) = (view.plain_table(), json!(view.record));
            let rest = Materialized { query: view.query, record };
            (Kind::MaterializedView, table.to_sql(), Some(rest))
        }
        RelationKind::MaterializedView(_) => (Kind::MaterializedView, relation.to_sql(), None),
    }
}

impl Object {
    fn new(id: u64, kind: Kind, name: &str, access: &Access, definition: String) -> Self {
        let Access { owner, grants, defaults: default_grants } = access.clone();
        let (name, dependencies, materialized) = (name.to_owned(), Vec::new(), None);
        Self {
            id,
            kind,
            name,
            owner,
            grants,
            default_grants,
            dependencies,
            definition,
            materialized,
        }
    }

    fn encode(&self) -> Encoded {
        let json = serde_json::to_string_pretty(self).expect("the keys of its maps are strings");
        Encoded {
            id: self.id,
            needs_last_version: !self.grants.is_empty()
                || matches!(self.kind, Kind::Schema | Kind::Role)
                || matches!(self.kind, Kind::Function)
                    && self.definition.contains(" LANGUAGE PYTHON")
                || has_pipeline_attribute(&self.definition),
            text: format!("\n{json}").replace('\n', "\n    ").into(),
        }
    }
}

fn add(functions: &Registry, session: &mut Session, object: Object) {
    let Object {
        id, kind, name, owner, grants, default_grants, mut definition, materialized, ..
    } = object;
    if let Some(Materialized { query, record }) = materialized {
        definition = MaterializedView::join_sql(&definition, &query, &record);
    }
    let (access, catalog) =
        (Access { owner, grants, defaults: default_grants }, &mut session.catalog);
    catalog.set_next_id(id);
    let kind = match kind {
        Kind::Schema => {
            catalog.put_schema(&name);
            return catalog.change_access(Namespace::Schema, &name, |it| *it = access);
        }
        Kind::Role => {
            catalog.put_role(&name);
            return catalog.change_access(Namespace::Role, &name, |it| *it = access);
        }
        Kind::Table | Kind::MaterializedView => ObjectKind::Table,
        Kind::View => ObjectKind::View,
        Kind::Function => ObjectKind::Function,
    };
    let defined = parse_script(&definition).and_then(|parsed| {
        let [only] = &parsed[..] else { return Err(invalid("it is not one statement".into())) };
        let (namespace, name) = load::define(functions, session, &only.statement)?;
        session.catalog.change_access(namespace, name, |it| it.clone_from(&access));
        Ok(())
    });
    if let Err(errors) = defined {
        let unreadable = Unreadable { kind, name, sql: definition, reason: load::reason(&errors) };
        session.catalog.put_unreadable(unreadable, access);
    }
}
