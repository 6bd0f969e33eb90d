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
//! the definitions at each write.
//!
//! Version 4 has the query and the record of a materialized view as fields of its object. Version 3
//! has them as options in its definition. A catalog without such views is written as version 3.
//!
//! Version 5 allows the attributes of tables. It also keeps release 0.2 away from a cluster whose
//! timeline has rows that are not in files yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_functions::Registry;
use serde::{Deserialize, Serialize};

use super::{HEADER, invalid, load};
use crate::catalog::{
    Catalog, MaterializedView, Namespace, Relation, RelationKind, TableDefinition, Unreadable,
};
use crate::dependencies;
use crate::error::SqlErrors;
use crate::parse::parse_script;
use crate::session::Session;
use crate::statement::ObjectKind;

pub(super) const FIRST_VERSION: u32 = 3;
const VERSION_WITH_VIEWS: u32 = 4;
pub(super) const VERSION: u32 = 5;
/// The largest integer that every reader of JSON keeps exactly.
const ID_MAX: u64 = 1 << 53;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Document {
    /// Greater than the id of every object that has ever existed.
    next_id: u64,
    /// Sorted by id, which is the order of their creation.
    objects: Vec<Object>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Object {
    id: u64,
    kind: Kind,
    name: String,
    /// The identity of a writer, or `None` for the admins.
    owner: Option<String>,
    /// The ids of the objects that it uses.
    dependencies: Vec<u64>,
    /// The CREATE statement. That of a materialized view creates its table.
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
}

impl Kind {
    fn namespace(self) -> Namespace {
        match self {
            Self::Table | Self::View | Self::MaterializedView => Namespace::Relation,
            Self::Function => Namespace::Function,
        }
    }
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

impl From<Kind> for ObjectKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Table | Kind::MaterializedView => Self::Table,
            Kind::View => Self::View,
            Kind::Function => Self::Function,
        }
    }
}

impl Catalog {
    /// Returns the form in which the shared catalog is stored. [`Planner::catalog`] loads it.
    ///
    /// [`Planner::catalog`]: crate::Planner::catalog
    #[must_use]
    pub fn to_document(&self) -> String {
        let tables = || {
            self.relations().filter_map(|relation| match relation {
                Relation::Table(table) => Some(table),
                Relation::View(_) => None,
            })
        };
        let version = if tables().any(|table| table.feature_after_0_2().is_some()) {
            VERSION
        } else if tables().any(|table| table.is_materialized_view()) {
            VERSION_WITH_VIEWS
        } else {
            FIRST_VERSION
        };
        DocumentWriter::default().write(self, version)
    }

    /// Returns the document in the version that release 0.2 can read.
    #[doc(hidden)]
    #[must_use]
    pub fn to_document_for_0_2(&self) -> String {
        DocumentWriter::default().write(self, FIRST_VERSION)
    }

    /// Returns whether a stored catalog has the version of a cluster that uses the timeline.
    #[doc(hidden)]
    #[must_use]
    pub fn is_document_for_timeline(text: &str) -> bool {
        text.starts_with(&format!("{HEADER}{VERSION}\n"))
    }

    fn object(&self, id: u64, kind: Kind, name: &str, definition: String) -> Object {
        let owner = self.recorded_owner(kind.namespace(), name).map(str::to_owned);
        let (name, dependencies) = (name.to_owned(), Vec::new());
        Object { id, kind, name, owner, dependencies, definition, materialized: None }
    }

    fn relation_object(&self, id: u64, relation: &Relation, version: u32) -> Object {
        let (kind, definition, materialized) = match relation.kind() {
            RelationKind::Table(table) => (Kind::Table, table.to_sql(), None),
            RelationKind::View(view) => (Kind::View, view.to_sql(), None),
            RelationKind::MaterializedView(view) if version >= VERSION_WITH_VIEWS => {
                let (table, record) = (view.plain_table(), serde_json::json!(view.record));
                let rest = Materialized { query: view.query, record };
                (Kind::MaterializedView, table.to_sql(), Some(rest))
            }
            RelationKind::MaterializedView(_) => (Kind::MaterializedView, relation.to_sql(), None),
        };
        let dependencies = dependencies::of(self, relation);
        Object { dependencies, materialized, ..self.object(id, kind, relation.name(), definition) }
    }
}

/// Writes one version of a catalog after another, and encodes only the materialized views that have
/// changed in between.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct DocumentWriter {
    /// The materialized views of the last document, by their ids.
    views: BTreeMap<u64, EncodedView>,
}

#[derive(Debug)]
struct EncodedView {
    table: Arc<TableDefinition>,
    owner: Option<String>,
    text: Arc<str>,
}

impl DocumentWriter {
    /// Returns the document of a cluster that uses the timeline.
    pub fn for_timeline(&mut self, catalog: &Catalog) -> String {
        self.write(catalog, VERSION)
    }

    fn write(&mut self, catalog: &Catalog, version: u32) -> String {
        let (mut known, mut objects) = (std::mem::take(&mut self.views), Vec::new());
        for (id, relation) in catalog.ordered_relations() {
            let encode = || catalog.relation_object(id, relation, version).to_text();
            let text = match relation {
                // The objects that such a view uses cannot change, so neither can its dependencies.
                Relation::Table(table) if table.is_materialized_view() => {
                    let owner = catalog.recorded_owner(Namespace::Relation, &table.name);
                    let is_current = |view: &EncodedView| {
                        Arc::ptr_eq(&view.table, table) && view.owner.as_deref() == owner
                    };
                    let view = known.remove(&id).filter(is_current).unwrap_or_else(|| {
                        let owner = owner.map(str::to_owned);
                        EncodedView { table: Arc::clone(table), owner, text: encode() }
                    });
                    Arc::clone(&self.views.entry(id).or_insert(view).text)
                }
                _ => encode(),
            };
            objects.push((id, text));
        }
        // The body of a function has those that it calls inlined.
        let functions = (catalog.ordered_functions()).map(|(id, function)| {
            catalog.object(id, Kind::Function, &function.name, function.to_sql())
        });
        let unreadable = (catalog.ordered_unreadable())
            .map(|(id, kept)| catalog.object(id, kept.kind.into(), &kept.name, kept.sql.clone()));
        objects.extend(functions.chain(unreadable).map(|object| (object.id, object.to_text())));
        objects.sort_unstable_by_key(|(id, _)| *id);
        let texts: Vec<&str> = objects.iter().map(|(_, text)| &**text).collect();
        let (next_id, list) = (catalog.next_id(), texts.join(","));
        let end = if texts.is_empty() { "" } else { "\n  " };
        format!(
            "{HEADER}{version}\n{{\n  \"next_id\": {next_id},\n  \"objects\": [{list}{end}]\n}}\n"
        )
    }
}

impl Object {
    /// Returns its JSON on new lines, indented as an element of the document's list.
    fn to_text(&self) -> Arc<str> {
        let json = serde_json::to_string_pretty(self).expect("only a map can fail to serialize");
        format!("\n{json}").replace('\n', "\n    ").into()
    }
}

/// Builds a catalog from the JSON of its document.
pub(super) fn read(functions: &Registry, json: &str) -> Result<Catalog, SqlErrors> {
    // The line of the version counts in the position of an error.
    let document = serde_json::from_str(&format!("\n{json}"));
    let Document { next_id, objects } =
        document.map_err(|error| invalid(format!("malformed document: {error}")))?;
    let ids: Vec<_> = objects.iter().map(|object| object.id).chain([next_id, ID_MAX]).collect();
    if let Some([id, later]) = ids.windows(2).find(|pair| pair[0] >= pair[1]) {
        return Err(invalid(format!(
            "malformed document: the ids of the objects and then next_id must increase, but {id} \
             is not less than {later}"
        )));
    }
    let mut session = Session::default();
    for object in objects {
        add(functions, &mut session, object);
    }
    session.catalog.set_next_id(next_id);
    Ok(session.catalog)
}

fn add(functions: &Registry, session: &mut Session, object: Object) {
    let Object { id, kind, name, owner, mut definition, materialized, .. } = object;
    if let Some(Materialized { query, record }) = materialized {
        definition = MaterializedView::join_sql(&definition, &query, &record);
    }
    session.catalog.set_next_id(id);
    let defined = parse_script(&definition).and_then(|parsed| {
        let [only] = &parsed[..] else { return Err(invalid("it is not one statement".into())) };
        let (namespace, name) = load::define(functions, session, &only.statement)?;
        session.catalog.set_owner(namespace, name, owner.as_deref());
        Ok(())
    });
    let Err(errors) = defined else { return };
    if session.catalog.names().all(|known| known != (kind.namespace(), name.as_str())) {
        session.catalog.set_owner(kind.namespace(), &name, owner.as_deref());
    }
    let (kind, reason) = (kind.into(), load::reason(&errors));
    session.catalog.put_unreadable(Unreadable { kind, name, sql: definition, reason });
}
