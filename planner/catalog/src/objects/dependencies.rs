//! Finds the objects that a definition uses, and the definitions that may use an object.
//!
//! It runs whenever an object is added to a catalog, so it binds nothing and only reads names.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use rainstorm_core::connector::{DEAD_LETTER_TABLE, SINK_DEAD_LETTER_TABLE};
use serde::{Deserialize, Serialize};
use sqlparser::ast::{Expr, ObjectNamePart, Visit, VisitMut};

use super::in_namespace;
use super::{Catalog, Namespace};
use crate::definition::{Materialization, Relation, RelationKind};
use crate::syntax::tables::{Place, each_table};
use crate::syntax::visit::visit_expressions;

/// The options of a table that name another table.
pub const TABLE_OPTIONS: [&str; 2] = [DEAD_LETTER_TABLE.key, SINK_DEAD_LETTER_TABLE.key];

/// A name in a definition. It need not exist, and may be that of a built-in function.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mention {
    pub namespace: Namespace,
    pub name: String,
    /// Whether it means a WITH query, unless a table or view has exactly this name.
    pub must_be_exact: bool,
    /// Whether it is the argument of ERRORS.
    pub reads_errors: bool,
}

impl Mention {
    pub fn of(namespace: Namespace, name: &str) -> Self {
        Self { namespace, name: name.to_owned(), must_be_exact: false, reads_errors: false }
    }

    /// Returns the exact name of the object that it means.
    pub fn find<'a>(&self, catalog: &'a Catalog) -> Option<&'a str> {
        let found = catalog.declared(self.namespace, &self.name);
        found.filter(|name| !self.must_be_exact || *name == self.name)
    }
}

/// The relation that a name in a stored definition stands for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reference {
    pub id: u64,
    /// The ids of its columns by their names in the definition. Any other name is an id itself.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub columns: BTreeMap<String, String>,
}

/// Returns the names in a table or view. Those of a materialized view include the objects that it
/// reads through plain views.
pub(crate) fn of_relation(relation: &Relation) -> Vec<Mention> {
    let table = |name: &String| Mention::of(Namespace::Relation, name);
    let of_view = |record: &Materialization| -> Vec<Mention> {
        let functions = record.functions.iter().map(|name| Mention::of(Namespace::Function, name));
        record.relations.iter().map(table).chain(functions).collect()
    };
    match relation.kind() {
        RelationKind::Table(own) => {
            let options = TABLE_OPTIONS.iter().filter_map(|key| own.options.get(*key));
            options.chain(own.attributes.declarations.mentioned()).map(table).collect()
        }
        RelationKind::View(view) => {
            let mut mentions = in_syntax(&*view.query);
            mentions.extend(view.objects().iter().map(table));
            mentions
        }
        RelationKind::MaterializedView(view) => of_view(&view.record),
        RelationKind::Sink(sink) => of_view(&sink.view.record),
        RelationKind::Sequence(own) => {
            own.sequence.owned_by.iter().map(|(owner, _)| table(owner)).collect()
        }
        RelationKind::Source(_) | RelationKind::Enum(_) | RelationKind::Errors(_) => Vec::new(),
    }
}

/// Returns the distinct names of the tables and functions in a query or an expression.
pub fn in_syntax<T: Visit + VisitMut + Clone>(node: &T) -> Vec<Mention> {
    let mut mentions = BTreeSet::new();
    each_table(&mut node.clone(), &mut |name, place| {
        let must_be_exact = matches!(place, Place::Read { must_be_exact: true, .. });
        let reads_errors = matches!(place, Place::Read { reads_errors: true, .. });
        mentions.insert(Mention {
            must_be_exact,
            reads_errors,
            ..Mention::of(Namespace::Relation, &name.value)
        });
    });
    let _ = visit_expressions(node, |expr| {
        if let Expr::Function(call) = expr
            && let [ObjectNamePart::Identifier(name)] = call.name.0.as_slice()
        {
            mentions.insert(Mention::of(Namespace::Function, &name.value));
        }
        ControlFlow::<()>::Continue(())
    });
    mentions.into_iter().collect()
}

impl Catalog {
    /// Returns the names in the definition of the object that has exactly this name.
    pub fn mentions(&self, namespace: Namespace, name: &str) -> &[Mention] {
        in_namespace!(namespace, self => all; all.exact(name).map_or(&[], |entry| &entry.mentions))
    }

    /// Returns the sorted ids of the objects that a table or view uses.
    pub fn dependencies(&self, relation: &str) -> Vec<u64> {
        let mentions = self.mentions(Namespace::Relation, relation).iter();
        let ids = mentions.filter_map(|it| self.id(it.namespace, it.find(self)?));
        ids.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns what definitions mean by the exact name of a relation.
    pub fn reference(&self, name: &str) -> Option<Reference> {
        let entry = self.relations.exact(name)?;
        let columns = entry.value.table().map_or_default(|table| table.ids_of_renamed());
        Some(Reference { id: entry.id, columns })
    }

    /// Returns the relations that a table or view uses, by their exact names.
    pub fn references(&self, relation: &str) -> BTreeMap<String, Reference> {
        let mentions = self.mentions(Namespace::Relation, relation).iter();
        let names = mentions.filter(|it| it.namespace == Namespace::Relation);
        let names = names.filter_map(|mention| mention.find(self));
        names.filter_map(|name| Some((name.to_owned(), self.reference(name)?))).collect()
    }

    /// Returns the sorted names of the objects whose definitions have a name, in any case.
    pub fn mentioning(&self, namespace: Namespace, name: &str) -> Vec<&str> {
        in_namespace!(namespace, self => entries; entries.mentioning(name).collect())
    }
}

/// Returns the names of the tables and views that may use an object, also through other views and
/// functions.
pub fn possible_dependents<'a>(layers: &[&'a Catalog], name: &'a str) -> BTreeSet<&'a str> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![name]);
    while let Some(name) = pending.pop() {
        for namespace in [Namespace::Relation, Namespace::Function] {
            let users = layers.iter().flat_map(|layer| layer.mentioning(namespace, name));
            pending.extend(users.filter(|user| found.insert((namespace, *user))));
        }
    }
    found.into_iter().filter(|it| it.0 == Namespace::Relation).map(|(_, name)| name).collect()
}
