//! One object of a stored catalog.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_binder::hidden_options::{self, QUERY, RECORD};
use rainstorm_catalog::{
    Access, Attributes, Catalog, DefaultGrants, Grants, Namespace, ObjectKind, ObjectRecord,
    Reference, StoredForm, TableDefinition, TableKind, Unreadable, text_sql,
};
use rainstorm_functions::Registry;
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::parse::parse_script;
use rainstorm_parser::syntax::Statement;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{invalid, load};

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
    /// The relations and columns that the names in its definition mean.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    references: BTreeMap<String, Reference>,
    /// The CREATE statement. For a materialized view, a sink, a source and an external catalog, it
    /// creates their table. A schema or a role has none.
    definition: String,
    /// The rest of a materialized view, in versions 4 to 8.
    #[serde(skip_serializing)]
    materialized: Option<Materialized>,
    /// [`Details`], from version 9. They are parsed later, so that a fault affects only this object.
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Materialized {
    query: String,
    record: Value,
}

/// What the CREATE statement of a table does not say.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Details<K> {
    kind: K,
    #[serde(default)]
    attributes: Attributes,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    Table,
    View,
    MaterializedView,
    Sink,
    Source,
    Catalog,
    Sequence,
    Type,
    Function,
    Schema,
    Role,
}

/// The JSON of an object on new lines, indented as an element of the document's list.
#[derive(Debug, Clone)]
pub(super) struct Encoded {
    pub(super) id: u64,
    pub(super) text: Arc<str>,
}

impl Encoded {
    /// Encodes all objects, in the order of their ids.
    pub(super) fn all_of(catalog: &Catalog, with_references: bool) -> Vec<Self> {
        let readable = catalog
            .names()
            .filter_map(|(space, name)| Self::of(catalog, (space, name), with_references));
        let unreadable = catalog.ordered_unreadable().iter();
        let unreadable =
            unreadable.map(|(id, kept, access)| Object::of_unreadable(*id, kept, access).encode());
        let mut all: Vec<_> = readable.chain(unreadable).collect();
        all.sort_unstable_by_key(|object| object.id);
        all
    }

    /// Encodes the object with exactly this name, if there is one.
    pub(super) fn of(
        catalog: &Catalog,
        (namespace, name): (Namespace, &str),
        with_references: bool,
    ) -> Option<Self> {
        let (access, id) = (catalog.access(namespace, name)?, catalog.id(namespace, name)?);
        let object = |kind, definition| Object::new(id, kind, name, access, definition);
        let object = match namespace {
            Namespace::Schema => object(Kind::Schema, String::new()),
            Namespace::Role => object(Kind::Role, String::new()),
            // The body of a function has those that it calls inlined.
            Namespace::Function => object(Kind::Function, catalog.function(name)?.to_sql()),
            Namespace::Relation => {
                let relation = match catalog.exact_relation(name)?.stored_form() {
                    StoredForm::View(view) => object(Kind::View, view.to_sql()),
                    StoredForm::Table(table, None) => typed(&table, object),
                    StoredForm::Table(table, Some(record)) => {
                        let kind = match record {
                            ObjectRecord::Source(_) => Kind::Source,
                            ObjectRecord::Sequence(_) => Kind::Sequence,
                            ObjectRecord::Enum(_) => Kind::Type,
                        };
                        let details = Details { kind: record, attributes: Attributes::default() };
                        Object { details: Some(json!(details)), ..object(kind, table.to_sql()) }
                    }
                };
                let references =
                    if with_references { catalog.references(name) } else { BTreeMap::new() };
                Object { dependencies: catalog.dependencies(name), references, ..relation }
            }
        };
        Some(object.encode())
    }
}

fn typed(table: &TableDefinition, object: impl Fn(Kind, String) -> Object) -> Object {
    let kind = match table.kind {
        TableKind::Materialized(_) => Kind::MaterializedView,
        TableKind::Sink { .. } => Kind::Sink,
        TableKind::Catalog(_) => Kind::Catalog,
        TableKind::Plain
        | TableKind::Mirror(_)
        | TableKind::ViewOutput(_)
        | TableKind::SequenceState
        | TableKind::SinkOutput => Kind::Table,
    };
    let details = Details { kind: table.kind.clone(), attributes: table.attributes.clone() };
    let details = (details != Details::default()).then(|| json!(details));
    Object { details, ..object(kind, table.to_sql()) }
}

impl Object {
    fn new(id: u64, kind: Kind, name: &str, access: &Access, definition: String) -> Self {
        let Access { owner, grants, defaults: default_grants } = access.clone();
        Self {
            id,
            kind,
            name: name.to_owned(),
            owner,
            grants,
            default_grants,
            dependencies: Vec::new(),
            references: BTreeMap::new(),
            definition,
            materialized: None,
            details: None,
        }
    }

    fn of_unreadable(id: u64, kept: &Unreadable, access: &Access) -> Self {
        let details = kept.details.as_ref().and_then(|json| serde_json::from_str(json).ok());
        let kind = match kept.kind {
            ObjectKind::Table if kept.is_materialized_view && details.is_some() => {
                Kind::MaterializedView
            }
            ObjectKind::Table => Kind::Table,
            ObjectKind::View => Kind::View,
            ObjectKind::Function => Kind::Function,
        };
        Self { details, ..Self::new(id, kind, &kept.name, access, kept.sql.clone()) }
    }

    fn encode(&self) -> Encoded {
        let json = serde_json::to_string_pretty(self).expect("the keys of its maps are strings");
        Encoded { id: self.id, text: format!("\n{json}").replace('\n', "\n    ").into() }
    }

    /// Adds it to the catalog of a session, and returns its references. If it cannot be loaded, it is kept as
    /// unreadable and has none.
    pub(super) fn add_to(
        mut self,
        functions: &Registry,
        session: &mut Session,
    ) -> BTreeMap<String, Reference> {
        if let Some(Materialized { query, record }) = self.materialized.take() {
            let open = self.definition.strip_suffix("\n)").unwrap_or(&self.definition);
            let (query, record) = (text_sql(&query), text_sql(&record.to_string()));
            self.definition =
                format!("{open},\n  '{QUERY}' = {query},\n  '{RECORD}' = {record}\n)");
        }
        let access = Access {
            owner: self.owner.take(),
            grants: std::mem::take(&mut self.grants),
            defaults: std::mem::take(&mut self.default_grants),
        };
        session.catalog.set_next_id(self.id);
        let errors = match self.define(functions, session) {
            Ok((namespace, name)) => {
                session.catalog.change_access(namespace, &name, |own| *own = access);
                return self.references;
            }
            Err(errors) => errors,
        };
        let kind = match self.kind {
            Kind::View => ObjectKind::View,
            Kind::Function => ObjectKind::Function,
            _ => ObjectKind::Table,
        };
        let mut unreadable = load::unreadable(kind, self.name, self.definition, &errors);
        unreadable.details = self.details.map(|details| details.to_string());
        unreadable.is_materialized_view |= matches!(self.kind, Kind::MaterializedView | Kind::Sink);
        session.catalog.put_unreadable(unreadable, access);
        BTreeMap::new()
    }

    fn define(
        &self,
        functions: &Registry,
        session: &mut Session,
    ) -> Result<(Namespace, String), SqlErrors> {
        if self.kind == Kind::Schema {
            session.catalog.put_schema(&self.name);
            return Ok((Namespace::Schema, self.name.clone()));
        } else if self.kind == Kind::Role {
            session.catalog.put_role(&self.name);
            return Ok((Namespace::Role, self.name.clone()));
        }
        let parsed = parse_script(&self.definition)?;
        let [only] = &parsed[..] else { return Err(invalid("it is not one statement".into())) };
        let has_record =
            |json: &&Value| ObjectRecord::KEYS.iter().any(|key| json["kind"].get(key).is_some());
        if let Some(json) = self.details.as_ref().filter(has_record)
            && let Statement::CreateTable(create) = &only.statement
        {
            let record = self.parse_details(json)?.kind;
            let (namespace, name) = load::define_object(session, create, record);
            return Ok((namespace, name.to_owned()));
        }
        let details = self.details.as_ref().map(|json| {
            let Details { kind, attributes } = self.parse_details(json)?;
            Ok::<_, SqlErrors>((
                hidden_options::with_parsed_types(kind).map_err(invalid)?,
                attributes,
            ))
        });
        let details = details.transpose()?;
        let (namespace, name) = load::define(functions, session, &only.statement)?;
        if let Some(((kind, attributes), table)) = details.zip(session.catalog.exact_table(name)) {
            let table = TableDefinition { kind, attributes, ..(**table).clone() };
            session.catalog.put_table(table);
        }
        Ok((namespace, name.to_owned()))
    }

    fn parse_details<K: DeserializeOwned>(&self, json: &Value) -> Result<Details<K>, SqlErrors> {
        let part = match self.kind {
            Kind::MaterializedView => "the record of the materialized view",
            Kind::Sink => "the record of the sink",
            _ => "its record",
        };
        Details::deserialize(json)
            .map_err(|error| invalid(hidden_options::unreadable(part, &error)))
    }
}
