//! The owners of a catalog's objects. An object without one belongs to the admins.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Catalog, Relation};

/// The identity of the owner, by the exact name of each object.
pub(super) type Owners = Arc<BTreeMap<(Namespace, String), String>>;

/// A set of names that must differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Namespace {
    /// Tables and views.
    Relation,
    /// Functions.
    Function,
}

/// What has happened to an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// It is new.
    Created,
    /// It has another definition.
    Altered,
    /// It no longer exists.
    Dropped,
}

impl Catalog {
    /// Returns the [identity](crate::user::User::identity) of the owner of the object that has
    /// exactly this name, or `None` if it belongs to the admins.
    #[must_use]
    pub fn owner(&self, namespace: Namespace, name: &str) -> Option<&str> {
        self.recorded_owner(namespace, name).filter(|_| self.definition(namespace, name).is_some())
    }

    /// Like [`owner`](Self::owner), also for a definition that could not be loaded.
    pub(crate) fn recorded_owner(&self, namespace: Namespace, name: &str) -> Option<&str> {
        self.owners.get(&(namespace, name.to_owned())).map(String::as_str)
    }

    /// Returns the objects that differ from those of an earlier clone of this catalog.
    #[must_use]
    pub fn changes_since(&self, before: &Self) -> Vec<(Namespace, String, Change)> {
        let has_same_functions = || {
            let definitions = |catalog: &Self| -> Vec<_> {
                catalog.functions().map(|function| Arc::as_ptr(function).addr()).collect()
            };
            definitions(self) == definitions(before)
        };
        if Arc::ptr_eq(&self.relations, &before.relations) && has_same_functions() {
            return Vec::new();
        }
        let changed = self.names().filter_map(|(space, name)| {
            let change = match before.definition(space, name) {
                None => Change::Created,
                same if same == self.definition(space, name) => return None,
                Some(_) => Change::Altered,
            };
            Some((space, name.to_owned(), change))
        });
        let dropped =
            before.names().filter(|(space, name)| self.definition(*space, name).is_none());
        changed
            .chain(dropped.map(|(space, name)| (space, name.to_owned(), Change::Dropped)))
            .collect()
    }

    pub(crate) fn has_owners(&self) -> bool {
        !self.owners.is_empty()
    }

    pub(crate) fn set_owner(&mut self, namespace: Namespace, name: &str, owner: Option<&str>) {
        let (owners, key) = (Arc::make_mut(&mut self.owners), (namespace, name.to_owned()));
        match owner {
            Some(owner) => owners.insert(key, owner.to_owned()),
            None => owners.remove(&key),
        };
    }

    /// Returns the names of all objects.
    pub(crate) fn names(&self) -> impl Iterator<Item = (Namespace, &str)> {
        let relations = self.relations.keys().map(|name| (Namespace::Relation, &**name));
        relations.chain(self.functions.keys().map(|name| (Namespace::Function, &**name)))
    }

    /// Returns the address of a definition, which clones of a catalog share until it changes.
    fn definition(&self, namespace: Namespace, name: &str) -> Option<usize> {
        Some(match namespace {
            Namespace::Function => Arc::as_ptr(&self.functions.get(name)?.1).addr(),
            Namespace::Relation => match &self.relations.get(name)?.1 {
                Relation::Table(table) => Arc::as_ptr(table).addr(),
                Relation::View(view) => Arc::as_ptr(view).addr(),
            },
        })
    }
}
