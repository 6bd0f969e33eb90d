//! The schemas, relations and types that a session sees, with the ids that PostgreSQL's catalog needs.
//!
//! An object's id follows from its id in our catalog, so it survives a rename. Indexes, constraints and the
//! sequences of identities have none there, and get a hash of their names.

use std::collections::HashMap;
use std::sync::Arc;

use rainstorm_binder::system_tables::system_tables;
use rainstorm_catalog::{
    Catalog, DATABASE, ForeignKey, Namespace, PUBLIC, Relation, Sequence, TableDefinition,
    Uniqueness,
};
use rainstorm_parser::pg_schema::SequenceFile;
use rainstorm_parser::pg_schema::names::{hashed_oid, parse_name, quote};
use rainstorm_parser::pg_schema::tables::{INFORMATION_SCHEMA, PG_CATALOG, TABLES};

use super::snapshot::{ADMINS, Snapshot};

const FIXED_SCHEMAS: [(i64, &str); 4] =
    [(11, PG_CATALOG), (2200, PUBLIC), (13_000, INFORMATION_SCHEMA), (13_001, DATABASE)];
const FIRST_SYSTEM_OID: i64 = 14_000;
const FIRST_SHARED_OID: i64 = 16_384;
const FIRST_TEMPORARY_OID: i64 = 1 << 29;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Table,
    View,
    MaterializedView,
    Sequence,
    /// An enum type. Its array type has the next id.
    Enum,
}

#[derive(Debug)]
pub(super) struct Schema {
    pub(super) oid: i64,
    pub(super) name: String,
    pub(super) owner: String,
}

/// A table, a view, a sequence or a type.
#[derive(Debug)]
pub(super) struct Object {
    pub(super) oid: i64,
    pub(super) schema: String,
    pub(super) schema_oid: i64,
    pub(super) name: String,
    pub(super) class: Class,
    pub(super) relation: Relation,
    /// The table that a query reads under its name, unless it is a view or a type.
    table: Option<Arc<TableDefinition>>,
    pub(super) owner: String,
    pub(super) indexes: Vec<Index>,
    pub(super) constraints: Vec<Constraint>,
    /// Those of its identity columns, or the one that it is.
    pub(super) sequences: Vec<NamedSequence>,
}

#[derive(Debug)]
pub(super) struct Index {
    pub(super) oid: i64,
    pub(super) definition: rainstorm_catalog::Index,
}

#[derive(Debug)]
pub(super) struct Constraint {
    pub(super) oid: i64,
    pub(super) name: String,
    pub(super) kind: ConstraintKind,
}

#[derive(Debug)]
pub(super) enum ConstraintKind {
    /// PRIMARY KEY or UNIQUE, with the position of its index.
    Key(usize),
    Check,
    Foreign(ForeignKey),
}

#[derive(Debug)]
pub(super) struct NamedSequence {
    pub(super) oid: i64,
    pub(super) name: String,
    /// The identity column that it belongs to.
    pub(super) column: Option<String>,
    pub(super) definition: Sequence,
}

/// All that a session sees.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) schemas: Vec<Schema>,
    pub(super) all: Vec<Object>,
    path: Vec<String>,
    /// The position of the object that has an id, or that has a part with it.
    by_oid: HashMap<i64, usize>,
    /// The ids of the relations and types with each name, in lower case and without a schema.
    by_name: HashMap<String, Vec<i64>>,
}

/// Returns the id of an object of our catalog.
pub(super) fn oid_of(id: u64, is_temporary: bool) -> i64 {
    2 * id as i64 + if is_temporary { FIRST_TEMPORARY_OID } else { FIRST_SHARED_OID }
}

impl Objects {
    pub(super) fn of(snapshot: &Snapshot) -> Self {
        let Snapshot { session, holder, .. } = snapshot;
        let path = snapshot.path().into_iter().map(str::to_owned).collect();
        let mut objects = Self { path, schemas: schemas(snapshot), ..Self::default() };
        for (name, table) in TABLES.iter() {
            let class = if table.is_view { Class::View } else { Class::Table };
            objects.add(
                table.oid,
                name.split_once('.').unwrap_or_default(),
                class,
                &table.relation,
                ADMINS,
            );
        }
        for (id, relation) in system_tables().ordered_relations().filter(|_| !snapshot.is_dump()) {
            if let Some(names @ (DATABASE, _)) = relation.name().split_once('.') {
                objects.add(FIRST_SYSTEM_OID + id as i64, names, Class::View, relation, ADMINS);
            }
        }
        let layers: Vec<&Catalog> = session.layers().collect();
        for (depth, layer) in layers.iter().enumerate() {
            for (id, relation) in layer.ordered_relations() {
                let name = relation.name();
                let is_hidden =
                    layers[..depth].iter().any(|upper| upper.exact_relation(name).is_some());
                let is_seen = relation.is_temporary() || holder.sees(Namespace::Relation, name);
                let Some(class) = class_of(relation).filter(|_| is_seen && !is_hidden) else {
                    continue;
                };
                // A script's own definitions are numbered apart from those that it inherits.
                let oid =
                    oid_of(id, depth + 1 < layers.len()) + if depth == 0 { 1 << 28 } else { 0 };
                let owner = snapshot.role_name(layer.owner(Namespace::Relation, name));
                objects.add(oid, session.catalog.split(name), class, relation, owner);
                objects.add_parts(snapshot.is_dump());
            }
        }
        objects
    }

    fn add(
        &mut self,
        oid: i64,
        (schema, name): (&str, &str),
        class: Class,
        relation: &Relation,
        owner: &str,
    ) {
        self.by_oid.insert(oid, self.all.len());
        self.by_name.entry(name.to_lowercase()).or_default().push(oid);
        self.all.push(Object {
            oid,
            schema: schema.to_owned(),
            schema_oid: self.schemas.iter().find(|own| own.name == schema).map_or(0, |own| own.oid),
            name: name.to_owned(),
            class,
            relation: relation.clone(),
            table: match relation {
                Relation::Sequence(sequence) => Some(Arc::new(sequence.state_table())),
                other => other.table().cloned(),
            },
            owner: owner.to_owned(),
            indexes: Vec::new(),
            constraints: Vec::new(),
            sequences: Vec::new(),
        });
    }

    /// Returns an id for a part of the last object. A part that is a relation is also found by its name.
    fn new_oid(&mut self, name: &str, is_relation: bool) -> i64 {
        let position = self.all.len() - 1;
        let mut oid = hashed_oid(self.all[position].oid + i64::from(is_relation), name);
        while self.by_oid.contains_key(&oid) {
            oid += 1;
        }
        self.by_oid.insert(oid, position);
        if is_relation {
            self.by_name.entry(name.to_lowercase()).or_default().push(oid);
        }
        oid
    }

    /// Gives the last object its indexes, constraints and sequences.
    fn add_parts(&mut self, is_dump: bool) {
        let position = self.all.len() - 1;
        let Some(table) = self.all[position].table().cloned() else { return };
        // PostgreSQL cannot restore the key of a materialized view.
        let has_key = !(table.primary_key.is_empty() || is_dump && table.is_materialized_view());
        let key = has_key.then(|| rainstorm_catalog::Index {
            name: table.key_name(),
            columns: table.primary_key.clone(),
            included: Vec::new(),
            unique: Some(Uniqueness::PrimaryKey),
        });
        let (mut indexes, mut named) = (Vec::new(), Vec::new());
        for definition in key.into_iter().chain(table.attributes.indexes.iter().cloned()) {
            if matches!(definition.unique, Some(Uniqueness::PrimaryKey | Uniqueness::Constraint)) {
                named.push((definition.name.clone(), ConstraintKind::Key(indexes.len())));
            }
            indexes.push(Index { oid: self.new_oid(&definition.name, true), definition });
        }
        named.extend(
            table.constraints.checks.keys().map(|name| (name.clone(), ConstraintKind::Check)),
        );
        let foreign_keys = table.attributes.declarations.foreign_keys.iter();
        named.extend(
            foreign_keys.map(|key| (key.name.clone(), ConstraintKind::Foreign(key.clone()))),
        );
        let constraint =
            |(name, kind): (String, _)| Constraint { oid: self.new_oid(&name, false), name, kind };
        self.all[position].constraints = named.into_iter().map(constraint).collect();
        self.all[position].indexes = indexes;
        for column in table.constraints.identities.keys() {
            let Some(definition) = table.sequence_of(column) else { continue };
            let (name, column) = (definition.name.clone(), Some(column.clone()));
            let oid = self.new_oid(&name, true);
            self.all[position].sequences.push(NamedSequence { oid, name, column, definition });
        }
        let object = &mut self.all[position];
        object.sequences.extend(object.relation.as_sequence().map(|own| NamedSequence {
            oid: object.oid,
            name: object.name.clone(),
            column: None,
            definition: own.sequence.clone(),
        }));
    }

    /// Returns the object that has an id, or that has a part with it.
    pub(super) fn owner_of(&self, oid: i64) -> Option<&Object> {
        self.by_oid.get(&oid).map(|position| &self.all[*position])
    }

    pub(super) fn get(&self, oid: i64) -> Option<&Object> {
        self.owner_of(oid).filter(|object| object.oid == oid)
    }

    /// Returns the enum type that has an id, or whose array has it, and whether it is the array.
    pub(super) fn enum_type(&self, oid: i64) -> Option<(&Object, bool)> {
        self.get(oid & !1)
            .filter(|object| object.class == Class::Enum)
            .map(|object| (object, oid & 1 == 1))
    }

    /// Finds an object by the exact name that it has in our catalog.
    pub(super) fn declared(&self, name: &str) -> Option<&Object> {
        let shorts = name.split_once('.').map(|(_, short)| short).into_iter().chain([name]);
        let oids = shorts.filter_map(|short| self.by_name.get(&short.to_lowercase())).flatten();
        oids.filter_map(|oid| self.get(*oid)).find(|object| object.relation.name() == name)
    }

    /// Returns the id of the relation with a name such as `orders` or `public."Orders"`, or of such a type.
    /// As in the planner, a name that matches exactly comes before one that differs in case.
    pub(super) fn find(&self, text: &str, is_type: bool) -> Option<i64> {
        let parts = parse_name(text)?;
        let (name, qualifiers) = parts.split_last()?;
        let schema = match qualifiers {
            [] => None,
            [schema] => Some(schema),
            [database, schema] if database == DATABASE => Some(schema),
            _ => return None,
        };
        self.lookup(schema.map(String::as_str), name, is_type)
    }

    fn lookup(&self, schema: Option<&str>, name: &str, is_type: bool) -> Option<i64> {
        let ranked = |oid: &i64| {
            let object =
                self.owner_of(*oid).filter(|object| (object.class == Class::Enum) == is_type)?;
            let place = match schema {
                Some(schema) => object.schema.eq_ignore_ascii_case(schema).then_some(0)?,
                None if object.relation.is_temporary() => 0,
                None if object.schema == PG_CATALOG => 1,
                None => 2 + self.path.iter().position(|schema| *schema == object.schema)?,
            };
            Some((object.name_of(*oid)? != name, place, *oid))
        };
        self.by_name.get(&name.to_lowercase())?.iter().filter_map(ranked).min().map(|(.., oid)| oid)
    }

    /// Returns whether the name of a relation or a type needs no schema.
    pub(super) fn is_visible(&self, oid: i64) -> Option<bool> {
        let object = self.owner_of(oid)?;
        Some(self.lookup(None, object.name_of(oid)?, object.class == Class::Enum) == Some(oid))
    }

    /// Returns the name by which a query finds a relation or a type.
    pub(super) fn shown_name(&self, oid: i64) -> Option<String> {
        let object = self.owner_of(oid)?;
        let name = object.name_of(oid)?;
        Some(if self.is_visible(oid)? { quote(name) } else { object.qualified(name) })
    }

    /// Returns the objects that users have defined.
    pub(super) fn of_users(&self) -> impl Iterator<Item = &Object> {
        self.all.iter().filter(|object| !object.is_system())
    }
}

impl Object {
    pub(super) fn table(&self) -> Option<&Arc<TableDefinition>> {
        self.table.as_ref()
    }

    /// Describes one of its [`sequences`](Self::sequences).
    pub(super) fn file_of(&self, own: &NamedSequence) -> Option<SequenceFile> {
        match &self.relation {
            Relation::Sequence(sequence) => Some(SequenceFile::of_named(sequence)),
            other => Some(SequenceFile::of(other.table()?, &own.definition)),
        }
    }

    pub(super) fn is_system(&self) -> bool {
        self.oid < FIRST_SHARED_OID
    }

    /// Returns its name, or that of one of its indexes or sequences.
    pub(super) fn name_of(&self, oid: i64) -> Option<&str> {
        let indexes = self.indexes.iter().map(|index| (index.oid, &index.definition.name));
        let sequences = self.sequences.iter().map(|sequence| (sequence.oid, &sequence.name));
        let mut all = [(self.oid, &self.name)].into_iter().chain(indexes).chain(sequences);
        all.find(|(own, _)| *own == oid).map(|(_, name)| name.as_str())
    }

    /// Returns a name in its schema.
    pub(super) fn qualified(&self, name: &str) -> String {
        format!("{}.{}", quote(&self.schema), quote(name))
    }

    /// Returns the number of a column of a table, from 1.
    pub(super) fn number_of(&self, column: &str) -> Option<usize> {
        Some(self.table()?.visible_columns().iter().position(|own| own.name == column)? + 1)
    }
}

fn class_of(relation: &Relation) -> Option<Class> {
    Some(match relation {
        Relation::Sequence(_) => Class::Sequence,
        Relation::Enum(_) => Class::Enum,
        Relation::View(_) => Class::View,
        Relation::Table(table) if table.is_materialized_view() => Class::MaterializedView,
        other if other.is_listed() => Class::Table,
        _ => return None,
    })
}

fn schemas(snapshot: &Snapshot) -> Vec<Schema> {
    let (catalog, shared) = (&snapshot.session.catalog, snapshot.session.catalog.shared());
    let fixed =
        FIXED_SCHEMAS.into_iter().filter(|(_, name)| *name != DATABASE || !snapshot.is_dump());
    let own =
        catalog.schema_names().into_iter().filter(|name| *name != PUBLIC).filter_map(|name| {
            let id = shared.id(Namespace::Schema, name).map(|id| oid_of(id, false));
            Some((id.or_else(|| Some(oid_of(catalog.id(Namespace::Schema, name)?, true)))?, name))
        });
    let seen = fixed.chain(own).filter(|(_, name)| snapshot.holder.sees(Namespace::Schema, name));
    let schema = |(oid, name): (i64, &str)| Schema {
        oid,
        name: name.to_owned(),
        owner: snapshot.role_name(shared.owner(Namespace::Schema, name)).to_owned(),
    };
    seen.map(schema).collect()
}
