//! The schemas of a catalog, and the names of the tables and views in them.

use super::{Catalog, Namespace};
use crate::names::{PUBLIC, is_public};

impl Catalog {
    /// Returns the exact name of a schema of this catalog, or of the one that it inherits.
    pub fn schema(&self, name: &str) -> Option<&str> {
        if is_public(name) {
            return Some(PUBLIC);
        }
        let inherited = || self.inherited.catalog()?.declared(Namespace::Schema, name);
        self.declared(Namespace::Schema, name).or_else(inherited)
    }

    /// Returns the sorted names of those schemas, starting with `public`.
    pub fn schema_names(&self) -> Vec<&str> {
        let layers = std::iter::once(self).chain(self.inherited.catalog());
        let mut names: Vec<_> = layers.flat_map(|it| it.names_in(Namespace::Schema)).collect();
        names.push(PUBLIC);
        names.sort_unstable_by_key(|name| (*name != PUBLIC, *name));
        names.dedup();
        names
    }

    /// Splits the name of a table or view into its schema and the rest. A name in `public` may
    /// contain a period, unless it then begins with the name of a schema.
    pub fn split<'a>(&self, name: &'a str) -> (&'a str, &'a str) {
        let is_schema = |schema: &str| self.schema(schema) == Some(schema) && schema != PUBLIC;
        name.split_once('.').filter(|(schema, _)| is_schema(schema)).unwrap_or((PUBLIC, name))
    }

    /// Returns the name of a table or view that begins with a prefix, which is in lower case.
    pub fn name_beginning(&self, prefix: &str) -> Option<&str> {
        self.relations.beginning(prefix)
    }

    /// Returns the names of the tables and views in a schema.
    pub fn relations_in(&self, schema: &str) -> Vec<String> {
        let names = self.names_in(Namespace::Relation).into_iter();
        names.filter(|name| self.split(name).0 == schema).map(str::to_owned).collect()
    }
}
