//! The [`Catalog`], which holds definitions by name.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{FunctionDefinition, Namespace, Relation, inherited, owners};
use crate::statement::ObjectKind;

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
}

impl Unreadable {
    /// Returns whether it has this name in the namespace of `kind`.
    pub(crate) fn is_named(&self, kind: ObjectKind, name: &str) -> bool {
        let functions = [kind, self.kind].map(|kind| kind == ObjectKind::Function);
        functions[0] == functions[1] && self.name == name
    }
}

/// A set of tables, views and functions.
///
/// A lookup prefers an exact match of the name. Otherwise it accepts a case-insensitive match, if
/// there is exactly one.
///
/// Each object has an id, which it keeps if it is altered, renamed or replaced. Ids increase in the
/// order of creation, and are not used again.
///
/// Clones share their definitions, so cloning is cheap. A script is planned on a clone.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    pub(super) relations: Arc<BTreeMap<String, (u64, Relation)>>,
    pub(super) functions: BTreeMap<String, (u64, Arc<FunctionDefinition>)>,
    pub(super) unreadable: Vec<(u64, Unreadable)>,
    next: u64,
    pub(super) inherited: inherited::Inherited,
    pub(super) owners: owners::Owners,
}

impl PartialEq for Catalog {
    fn eq(&self, other: &Self) -> bool {
        let Self { relations, functions, unreadable, next, inherited, owners } = self;
        (next, functions, unreadable) == (&other.next, &other.functions, &other.unreadable)
            && (Arc::ptr_eq(relations, &other.relations) || *relations == other.relations)
            && (inherited, owners) == (&other.inherited, &other.owners)
    }
}

impl Catalog {
    /// Returns the objects with exactly these names, without their owners.
    pub(super) fn only<'a>(
        &self,
        relations: impl IntoIterator<Item = &'a String>,
        functions: impl IntoIterator<Item = &'a String>,
    ) -> Self {
        Self {
            relations: Arc::new(pick(&self.relations, relations)),
            functions: pick(&self.functions, functions),
            next: self.next,
            inherited: self.inherited.clone(),
            ..Self::default()
        }
    }

    /// Finds a table or view.
    pub fn relation(&self, name: &str) -> Option<&Relation> {
        find(&self.relations, name).map(|(_, relation)| relation)
    }

    /// Finds a function.
    pub fn function(&self, name: &str) -> Option<&Arc<FunctionDefinition>> {
        find(&self.functions, name).map(|(_, function)| function)
    }

    /// Returns tables and views, sorted by name.
    pub fn relations(&self) -> impl Iterator<Item = &Relation> {
        self.relations.values().map(|(_, relation)| relation)
    }

    /// Returns the functions, sorted by name.
    pub fn functions(&self) -> impl Iterator<Item = &Arc<FunctionDefinition>> {
        self.functions.values().map(|(_, function)| function)
    }

    /// Returns the tables and views, each with its id.
    pub(crate) fn ordered_relations(&self) -> impl Iterator<Item = (u64, &Relation)> {
        self.relations.values().map(|(id, relation)| (*id, relation))
    }

    /// Returns the functions, each with its id.
    pub(crate) fn ordered_functions(
        &self,
    ) -> impl Iterator<Item = (u64, &Arc<FunctionDefinition>)> {
        self.functions.values().map(|(id, function)| (*id, function))
    }

    /// Returns the definitions that could not be loaded, oldest first.
    pub fn unreadable(&self) -> impl Iterator<Item = &Unreadable> {
        self.unreadable.iter().map(|(_, unreadable)| unreadable)
    }

    /// Returns the definitions that could not be loaded, each with its id.
    pub(crate) fn ordered_unreadable(&self) -> impl Iterator<Item = (u64, &Unreadable)> {
        self.unreadable.iter().map(|(id, unreadable)| (*id, unreadable))
    }

    /// Returns the id of the object that a name refers to.
    pub(crate) fn id(&self, namespace: Namespace, name: &str) -> Option<u64> {
        match namespace {
            Namespace::Relation => find(&self.relations, name).map(|(id, _)| *id),
            Namespace::Function => find(&self.functions, name).map(|(id, _)| *id),
        }
    }

    /// Returns the id that the next new object gets.
    pub(crate) fn next_id(&self) -> u64 {
        self.next
    }

    /// Chooses the id of the next new object. It must be greater than all ids so far.
    pub(crate) fn set_next_id(&mut self, id: u64) {
        self.next = id;
    }

    /// Keeps a definition that could not be loaded.
    pub(crate) fn put_unreadable(&mut self, unreadable: Unreadable) {
        self.unreadable.push((self.next, unreadable));
        self.next += 1;
    }

    /// Removes the unreadable definitions with exactly this name. Returns whether there were any.
    pub(crate) fn remove_unreadable(&mut self, kind: ObjectKind, name: &str) -> bool {
        let before = self.unreadable.len();
        self.unreadable.retain(|(_, unreadable)| !unreadable.is_named(kind, name));
        self.unreadable.len() < before
    }

    /// Adds a table or view, replacing any that has exactly the same name.
    pub fn put_relation(&mut self, relation: Relation) {
        self.remove_unreadable(ObjectKind::Table, relation.name());
        let relations = Arc::make_mut(&mut self.relations);
        put(relations, &mut self.next, relation.name().to_owned(), relation);
    }

    /// Replaces the table or view that has exactly this name with one that may have another.
    pub(crate) fn replace_relation(&mut self, name: &str, relation: Relation) {
        let relations = Arc::make_mut(&mut self.relations);
        if let Some(entry) = relations.remove(name) {
            relations.insert(relation.name().to_owned(), entry);
        }
        self.put_relation(relation);
    }

    /// Adds a function, replacing any that has exactly the same name.
    pub fn put_function(&mut self, function: Arc<FunctionDefinition>) {
        self.remove_unreadable(ObjectKind::Function, &function.name);
        put(&mut self.functions, &mut self.next, function.name.clone(), function);
    }

    /// Removes the table or view with exactly this name.
    pub(crate) fn remove_exact_relation(&mut self, name: &str) {
        Arc::make_mut(&mut self.relations).remove(name);
    }

    /// Removes the function with exactly this name.
    pub(crate) fn remove_exact_function(&mut self, name: &str) {
        self.functions.remove(name);
    }

    /// Removes the table or view that [`relation`](Self::relation) finds for `name`.
    pub fn remove_relation(&mut self, name: &str) -> Option<Relation> {
        let name = self.relation(name)?.name().to_owned();
        Arc::make_mut(&mut self.relations).remove(&name).map(|(_, relation)| relation)
    }

    /// Removes the function that [`function`](Self::function) finds for `name`.
    pub fn remove_function(&mut self, name: &str) -> Option<Arc<FunctionDefinition>> {
        let name = self.function(name)?.name.clone();
        self.functions.remove(&name).map(|(_, function)| function)
    }
}

/// A replaced object keeps its id, because others may depend on it.
fn put<T>(map: &mut BTreeMap<String, (u64, T)>, next: &mut u64, name: String, value: T) {
    let id = map.get(&name).map_or(*next, |(id, _)| *id);
    *next += 1;
    map.insert(name, (id, value));
}

fn pick<'a, T: Clone>(
    map: &BTreeMap<String, T>,
    names: impl IntoIterator<Item = &'a String>,
) -> BTreeMap<String, T> {
    names.into_iter().filter_map(|name| Some((name.clone(), map.get(name)?.clone()))).collect()
}

fn find<'a, T>(map: &'a BTreeMap<String, T>, name: &str) -> Option<&'a T> {
    map.get(name).or_else(|| {
        let mut found = map.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
        match (found.next(), found.next()) {
            (Some((_, value)), None) => Some(value),
            _ => None,
        }
    })
}
