//! The [`Catalog`], which holds definitions by name.

mod changes;
mod dependencies;
mod directories;
mod entries;
mod grants;
mod inherited;
mod pipelines;
mod privilege;
mod rebase;
mod schemas;
mod view_jobs;
mod widening;

use std::sync::Arc;

pub use self::changes::{Change, Difference, Namespace};
pub use self::dependencies::{Mention, Reference, TABLE_OPTIONS, in_syntax, possible_dependents};
use rainstorm_core::connector::view_errors;

use self::entries::Entries;
pub use self::grants::{Access, DefaultGrants, EVERYONE, Grants};
pub use self::inherited::Inherited;
pub use self::privilege::Privilege;
pub use self::rebase::Conflict;
use crate::definition::{FunctionDefinition, Relation, TableDefinition};

/// Evaluates an expression with the entries of a namespace, whose types differ.
macro_rules! in_namespace {
    ($namespace:expr, $($catalog:expr => $entries:ident),+; $body:expr) => {
        match $namespace {
            Namespace::Relation => { $(let Catalog { relations: $entries, .. } = $catalog;)+ $body }
            Namespace::Function => { $(let Catalog { functions: $entries, .. } = $catalog;)+ $body }
            Namespace::Schema => { $(let Catalog { schemas: $entries, .. } = $catalog;)+ $body }
            Namespace::Role => { $(let Catalog { roles: $entries, .. } = $catalog;)+ $body }
        }
    };
}
pub(crate) use in_namespace;

/// The kind of an object in the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    /// A table.
    Table,
    /// A view.
    View,
    /// A function.
    Function,
}

/// A stored definition that could not be loaded. Its text is kept, so that loading a catalog and
/// saving it again loses nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    /// The kind of object.
    pub kind: ObjectKind,
    /// The name as declared, or empty if it could not be found in the text.
    pub name: String,
    /// The CREATE statement.
    pub sql: String,
    /// The error that loading it gave.
    pub reason: String,
    /// The JSON of what its statement does not say, as it was stored.
    pub details: Option<String>,
    /// Whether it defines a materialized view or a sink.
    pub is_materialized_view: bool,
}

impl Unreadable {
    /// Returns whether it has this name in the namespace of `kind`.
    pub fn is_named(&self, kind: ObjectKind, name: &str) -> bool {
        let functions = [kind, self.kind].map(|kind| kind == ObjectKind::Function);
        functions[0] == functions[1] && self.name == name
    }
}

/// A set of tables, views, functions, schemas and roles.
///
/// A table or view is named `schema.name`, unless it is in the schema `public`. A lookup prefers an
/// exact match of the name. Otherwise it accepts a case-insensitive match, if there is exactly one.
///
/// Each object has an id, which it keeps if it is altered, renamed or replaced. Ids increase in the
/// order of creation, and are not used again.
///
/// Clones share their definitions, so cloning is cheap. A script is planned on a clone.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Catalog {
    next: u64,
    relations: Entries<Relation>,
    functions: Entries<Arc<FunctionDefinition>>,
    /// `public` always exists, but has an entry only once its grants have been changed.
    schemas: Entries<()>,
    roles: Entries<()>,
    /// The default privileges that apply in every schema.
    pub default_grants: Arc<DefaultGrants>,
    unreadable: Vec<(u64, Unreadable, Access)>,
    inherited: inherited::Inherited,
}

impl Catalog {
    /// Returns the objects with exactly these names, without their owners.
    pub(crate) fn only<'a>(
        &self,
        relations: impl IntoIterator<Item = &'a String>,
        functions: impl IntoIterator<Item = &'a String>,
    ) -> Self {
        Self {
            relations: self.relations.only(relations),
            functions: self.functions.only(functions),
            next: self.next,
            inherited: self.inherited.clone(),
            ..Self::default()
        }
    }

    /// Finds a table or view.
    pub fn relation(&self, name: &str) -> Option<&Relation> {
        match view_errors::view_name(name) {
            Some(view) => errors_in(self.relations.find(view)?.1),
            None => self.relations.find(name).map(|(_, entry)| &*entry.value),
        }
    }

    /// Finds a table or view by its exact name.
    pub fn exact_relation(&self, name: &str) -> Option<&Relation> {
        match view_errors::view_name(name) {
            Some(view) => errors_in(self.relations.exact(view)?),
            None => self.relations.exact(name).map(|entry| &*entry.value),
        }
    }

    /// Finds a function.
    pub fn function(&self, name: &str) -> Option<&Arc<FunctionDefinition>> {
        self.functions.find(name).map(|(_, entry)| &*entry.value)
    }

    /// Returns tables and views, sorted by name.
    pub fn relations(&self) -> impl Iterator<Item = &Relation> {
        self.relations.iter().map(|(_, entry)| &*entry.value)
    }

    /// Returns the functions, sorted by name.
    pub fn functions(&self) -> impl Iterator<Item = &Arc<FunctionDefinition>> {
        self.functions.iter().map(|(_, entry)| &*entry.value)
    }

    /// Returns the tables and views, each with its id.
    pub fn ordered_relations(&self) -> impl Iterator<Item = (u64, &Relation)> {
        self.relations.iter().map(|(_, entry)| (entry.id, &*entry.value))
    }

    /// Returns the functions, each with its id.
    pub fn ordered_functions(&self) -> impl Iterator<Item = (u64, &Arc<FunctionDefinition>)> {
        self.functions.iter().map(|(_, entry)| (entry.id, &*entry.value))
    }

    /// Returns the definitions that could not be loaded, oldest first.
    pub fn unreadable(&self) -> impl Iterator<Item = &Unreadable> {
        self.unreadable.iter().map(|(_, unreadable, _)| unreadable)
    }

    /// Returns the definitions that could not be loaded, each with its id and its grants.
    pub fn ordered_unreadable(&self) -> &[(u64, Unreadable, Access)] {
        &self.unreadable
    }

    /// Returns the sorted names in a namespace.
    pub fn names_in(&self, namespace: Namespace) -> Vec<&str> {
        in_namespace!(namespace, self => entries; entries.iter().map(|(name, _)| name).collect())
    }

    /// Returns the names of all objects.
    pub fn names(&self) -> impl Iterator<Item = (Namespace, &str)> {
        let named = |space| self.names_in(space).into_iter().map(move |name| (space, name));
        Namespace::ALL.into_iter().flat_map(named)
    }

    /// Returns the names that equal this one if case is ignored.
    pub fn spellings(&self, namespace: Namespace, name: &str) -> Vec<&str> {
        in_namespace!(namespace, self => entries; entries.spellings_of(name).collect())
    }

    /// Returns the exact name of the object that a name refers to.
    pub fn declared(&self, namespace: Namespace, name: &str) -> Option<&str> {
        in_namespace!(namespace, self => entries; entries.find(name).map(|(name, _)| name))
    }

    /// Returns the id of the object that a name refers to.
    pub fn id(&self, namespace: Namespace, name: &str) -> Option<u64> {
        in_namespace!(namespace, self => entries; entries.find(name).map(|(_, entry)| entry.id))
    }

    /// Returns the id that the next new object gets.
    pub fn next_id(&self) -> u64 {
        self.next
    }

    /// Chooses the id of the next new object. It must be greater than all ids so far.
    pub fn set_next_id(&mut self, id: u64) {
        self.next = id;
    }

    /// Keeps a definition that could not be loaded.
    pub fn put_unreadable(&mut self, unreadable: Unreadable, access: Access) {
        self.unreadable.push((self.next, unreadable, access));
        self.next += 1;
    }

    /// Removes the unreadable definitions with exactly this name. Returns whether there were any.
    pub fn remove_unreadable(&mut self, kind: ObjectKind, name: &str) -> bool {
        let before = self.unreadable.len();
        self.unreadable.retain(|(_, unreadable, _)| !unreadable.is_named(kind, name));
        self.unreadable.len() < before
    }

    /// Adds a table or view, replacing any that has exactly the same name.
    pub fn put_relation(&mut self, relation: Relation) {
        debug_assert!(!matches!(&relation, Relation::Table(table) if table.is_sink()));
        self.remove_unreadable(ObjectKind::Table, relation.name());
        let (name, mentions) = (relation.name().to_owned(), dependencies::of_relation(&relation));
        self.relations.put(&mut self.next, &name, relation, mentions);
    }

    /// Adds a table, or the materialized view or sink that it belongs to.
    pub fn put_table(&mut self, table: impl Into<Arc<TableDefinition>>) {
        self.put_relation(Relation::from(table.into()));
    }

    /// Replaces the table or view that has exactly this name with one that may have another.
    pub fn replace_relation(&mut self, name: &str, relation: Relation) {
        self.relations.rename(name, relation.name());
        self.put_relation(relation);
    }

    /// Adds a function, replacing any that has exactly the same name.
    pub fn put_function(&mut self, function: Arc<FunctionDefinition>) {
        self.remove_unreadable(ObjectKind::Function, &function.name);
        let (name, mentions) = (function.name.clone(), dependencies::in_syntax(&*function.body));
        self.functions.put(&mut self.next, &name, function, mentions);
    }

    /// Adds a schema.
    pub fn put_schema(&mut self, name: &str) {
        self.schemas.put(&mut self.next, name, (), Vec::new());
    }

    /// Renames a schema, but not its tables and views.
    pub fn rename_schema(&mut self, name: &str, to: &str) {
        self.schemas.rename(name, to);
    }

    /// Adds a role.
    pub fn put_role(&mut self, name: &str) {
        self.roles.put(&mut self.next, name, (), Vec::new());
    }

    /// Removes the object with exactly this name.
    pub fn remove_exact(&mut self, namespace: Namespace, name: &str) {
        in_namespace!(namespace, self => entries; drop(entries.remove(name)));
    }

    /// Removes the table or view with exactly this name.
    pub fn remove_exact_relation(&mut self, name: &str) {
        self.relations.remove(name);
    }

    /// Removes the function with exactly this name.
    pub fn remove_exact_function(&mut self, name: &str) {
        self.functions.remove(name);
    }

    /// Removes the table or view that [`relation`](Self::relation) finds for `name`.
    pub fn remove_relation(&mut self, name: &str) -> Option<Relation> {
        let name = self.relation(name)?.name().to_owned();
        self.relations.remove(&name).map(|entry| Arc::unwrap_or_clone(entry.value))
    }

    /// Removes the function that [`function`](Self::function) finds for `name`.
    pub fn remove_function(&mut self, name: &str) -> Option<Arc<FunctionDefinition>> {
        let name = self.function(name)?.name.clone();
        self.functions.remove(&name).map(|entry| Arc::unwrap_or_clone(entry.value))
    }
}

/// Returns the errors of a materialized view.
fn errors_in(entry: &entries::Entry<Relation>) -> Option<&Relation> {
    let Relation::Table(view) = &*entry.value else { return None };
    entry.derived.get_or_init(|| Some(Relation::Errors(Arc::new(view.errors()?)))).as_ref()
}
