//! The read-only definitions that a script sees beneath its own.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_core::connector::view_errors;

use super::Catalog;
use crate::definition::{FunctionDefinition, Relation};

/// A read-only catalog that remembers which of its definitions were looked up. Clones share that
/// memory.
#[derive(Debug, Clone, Default)]
pub struct Inherited(Option<Arc<Shared>>);

#[derive(Debug)]
struct Shared {
    catalog: Catalog,
    used: Mutex<Used>,
}

#[derive(Debug, Default)]
struct Used {
    relations: BTreeSet<String>,
    functions: BTreeSet<String>,
    schemas: BTreeSet<String>,
}

impl PartialEq for Inherited {
    fn eq(&self, other: &Self) -> bool {
        self.catalog() == other.catalog()
    }
}

impl Inherited {
    /// Returns the definitions, without counting any as used.
    pub fn catalog(&self) -> Option<&Catalog> {
        self.0.as_ref().map(|shared| &shared.catalog)
    }

    pub fn relation(&self, name: &str) -> Option<&Relation> {
        let shared = self.0.as_ref()?;
        let relation = shared.catalog.relation(name)?;
        lock(&shared.used).relations.insert(view_errors::object_name(relation.name()).to_owned());
        Some(relation)
    }

    /// Counts a schema as used, because the search path has led to it or an object is created in it.
    pub fn use_schema(&self, name: &str) {
        if let Some(shared) = &self.0 {
            lock(&shared.used).schemas.insert(name.to_owned());
        }
    }

    pub fn function(&self, name: &str) -> Option<&Arc<FunctionDefinition>> {
        let shared = self.0.as_ref()?;
        let function = shared.catalog.function(name)?;
        lock(&shared.used).functions.insert(function.name.clone());
        Some(function)
    }
}

impl Catalog {
    /// Makes the definitions of `other` visible beneath this catalog's own. Statements cannot
    /// change them. They take precedence over definitions that were inherited before.
    pub fn inherit(&mut self, other: &Self) {
        let mut catalog = other.clone();
        if let Some(before) = self.inherited.catalog() {
            catalog = before.clone();
            other.relations().for_each(|relation| catalog.put_relation(relation.clone()));
            other.functions().for_each(|function| catalog.put_function(Arc::clone(function)));
            other.schemas.iter().for_each(|(name, _)| catalog.put_schema(name));
        }
        self.inherited = Inherited(Some(Arc::new(Shared { catalog, used: Mutex::default() })));
    }

    /// Returns the inherited definitions that statements have used.
    #[must_use]
    pub fn inherited_in_use(&self) -> Self {
        let Some(shared) = &self.inherited.0 else { return Self::default() };
        let used = lock(&shared.used);
        let mut catalog = shared.catalog.only(&used.relations, &used.functions);
        catalog.schemas = shared.catalog.schemas.only(&used.schemas);
        catalog
    }

    /// Returns the catalog that all users share: the inherited one of a script, or else this one.
    pub fn shared(&self) -> &Self {
        self.inherited.catalog().unwrap_or(self)
    }

    pub fn inherited(&self) -> &Inherited {
        &self.inherited
    }
}
