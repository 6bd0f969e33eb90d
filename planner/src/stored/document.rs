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

use rainstorm_functions::Registry;
use serde::{Deserialize, Serialize};

use super::{HEADER, invalid, load};
use crate::catalog::{Catalog, MaterializedView, Namespace, Relation, RelationKind, Unreadable};
use crate::dependencies;
use crate::error::SqlErrors;
use crate::parse::parse_script;
use crate::session::Session;
use crate::statement::ObjectKind;

pub(super) const FIRST_VERSION: u32 = 3;
pub(super) const VERSION: u32 = 4;
/// The largest integer that every reader of JSON keeps exactly.
const ID_MAX: u64 = 1 << 53;

#[derive(Serialize, Deserialize)]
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
    fn of(relation: &Relation) -> Self {
        match relation.kind() {
            RelationKind::Table(_) => Self::Table,
            RelationKind::View(_) => Self::View,
            RelationKind::MaterializedView(_) => Self::MaterializedView,
        }
    }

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
        self.document(VERSION)
    }

    /// Returns the document in the version that release 0.2 can read.
    #[doc(hidden)]
    #[must_use]
    pub fn to_document_for_0_2(&self) -> String {
        self.document(FIRST_VERSION)
    }

    fn document(&self, version_max: u32) -> String {
        let object = |id, kind: Kind, name: &str, dependencies, definition| {
            let owner = self.recorded_owner(kind.namespace(), name).map(str::to_owned);
            Object {
                id,
                kind,
                name: name.to_owned(),
                owner,
                dependencies,
                definition,
                materialized: None,
            }
        };
        let relations = self.ordered_relations().map(|(id, relation)| {
            let (definition, materialized) = match relation.kind() {
                RelationKind::MaterializedView(view) if version_max > FIRST_VERSION => {
                    let (table, record) = (view.plain_table(), serde_json::json!(view.record));
                    (table.to_sql(), Some(Materialized { query: view.query, record }))
                }
                _ => (relation.to_sql(), None),
            };
            let (kind, dependencies) = (Kind::of(relation), dependencies::of(self, relation));
            Object { materialized, ..object(id, kind, relation.name(), dependencies, definition) }
        });
        // The body of a function has those that it calls inlined.
        let functions = self
            .ordered_functions()
            .map(|(id, it)| object(id, Kind::Function, &it.name, Vec::new(), it.to_sql()));
        let unreadable = self
            .ordered_unreadable()
            .map(|(id, it)| object(id, it.kind.into(), &it.name, Vec::new(), it.sql.clone()));
        let mut objects: Vec<_> = relations.chain(functions).chain(unreadable).collect();
        objects.sort_unstable_by_key(|object| object.id);
        Document { next_id: self.next_id(), objects }.to_text()
    }
}

impl Document {
    fn to_text(&self) -> String {
        let json = serde_json::to_string_pretty(self).expect("only a map can fail to serialize");
        let has_views = self.objects.iter().any(|object| object.materialized.is_some());
        let version = if has_views { VERSION } else { FIRST_VERSION };
        format!("{HEADER}{version}\n{json}\n")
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
