//! The kinds and the names of the objects of a project.

use std::fmt;
use std::sync::Arc;

use rainstorm_catalog::{
    Catalog, Index, Namespace, RelationKind, TableDefinition, Uniqueness, full_name,
};

/// A kind of object. Objects are usually created in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Role,
    Schema,
    Type,
    Sequence,
    Function,
    Source,
    Table,
    View,
    MaterializedView,
    Index,
    Sink,
    Grant,
    Job,
}

/// The names of the kinds, in messages and in the record of a project.
const KINDS: [(Kind, &str); 13] = [
    (Kind::Role, "role"),
    (Kind::Schema, "schema"),
    (Kind::Type, "type"),
    (Kind::Sequence, "sequence"),
    (Kind::Function, "function"),
    (Kind::Source, "source"),
    (Kind::Table, "table"),
    (Kind::View, "view"),
    (Kind::MaterializedView, "materialized view"),
    (Kind::Index, "index"),
    (Kind::Sink, "sink"),
    (Kind::Grant, "grant"),
    (Kind::Job, "job"),
];

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        KINDS.iter().find(|(kind, _)| *kind == self).map_or("", |(_, name)| name)
    }

    pub(crate) fn named(name: &str) -> Option<Self> {
        KINDS.iter().find(|(_, own)| *own == name).map(|(kind, _)| *kind)
    }

    /// Returns where the catalog has such objects under their names.
    pub(crate) fn namespace(self) -> Option<Namespace> {
        match self {
            Self::Role => Some(Namespace::Role),
            Self::Schema => Some(Namespace::Schema),
            Self::Function => Some(Namespace::Function),
            Self::Source | Self::Index | Self::Grant | Self::Job => None,
            Self::Type
            | Self::Sequence
            | Self::Table
            | Self::View
            | Self::MaterializedView
            | Self::Sink => Some(Namespace::Relation),
        }
    }

    /// Returns the kind of the relation with exactly this name.
    pub(crate) fn of_relation(catalog: &Catalog, name: &str) -> Option<Self> {
        Some(match catalog.exact_relation(name)?.kind() {
            RelationKind::Table(_) | RelationKind::Errors(_) => Self::Table,
            RelationKind::View(_) => Self::View,
            RelationKind::MaterializedView(_) => Self::MaterializedView,
            RelationKind::Sink(_) => Self::Sink,
            RelationKind::Source(_) => Self::Source,
            RelationKind::Sequence(_) => Self::Sequence,
            RelationKind::Enum(_) => Self::Type,
        })
    }
}

/// An object by its exact name. The name of a grant is its SQL after the word GRANT.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Object {
    pub(crate) kind: Kind,
    pub(crate) name: String,
}

impl Object {
    pub(crate) fn new(kind: Kind, name: &str) -> Self {
        Self { kind, name: name.to_owned() }
    }

    /// Returns whether a catalog has it. Grants and jobs are not looked up.
    pub(crate) fn is_in(&self, catalog: &Catalog) -> bool {
        match (self.kind, self.kind.namespace()) {
            (Kind::Source, _) => catalog.source_named(&self.name).is_some(),
            (Kind::Index, _) => index_named(catalog, &self.name).is_some(),
            (kind, Some(Namespace::Relation)) => {
                Kind::of_relation(catalog, &self.name) == Some(kind)
            }
            (Kind::Function, _) => {
                catalog.declared(Namespace::Function, &self.name) == Some(&self.name)
            }
            (_, Some(namespace)) => catalog.declared(namespace, &self.name).is_some(),
            (_, None) => false,
        }
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} '{}'", self.kind.name(), self.name)
    }
}

/// Finds the index of a CREATE INDEX, given its name after that of its schema.
pub(crate) fn index_named<'a>(
    catalog: &'a Catalog,
    name: &str,
) -> Option<(&'a Arc<TableDefinition>, &'a Index)> {
    let mut indexes = catalog
        .tables()
        .flat_map(|table| table.attributes.indexes.iter().map(move |index| (table, index)));
    indexes.find(|(table, index)| {
        matches!(index.unique, None | Some(Uniqueness::Index))
            && full_name(catalog.split(&table.name).0, &index.name) == name
    })
}
