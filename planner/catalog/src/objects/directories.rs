//! Finds the definitions that use a directory.

use std::collections::BTreeMap;

use rainstorm_core::connector::files::DEFAULT_CONNECTOR;
use rainstorm_core::connector::overlap;

use super::Catalog;
use crate::definition::{Relation, TableDefinition};

impl Catalog {
    /// Returns the name of a table or view that may read or write a directory whose name is unique.
    /// Inherited definitions do not count.
    #[must_use]
    pub fn user_of(&self, directory: &str) -> Option<&str> {
        let at = BTreeMap::from([("path".to_owned(), directory.to_owned())]);
        // A query names a directory in FROM or in a hint.
        let name = directory.rsplit('/').next().unwrap_or(directory);
        // Most tables lie beside it, which is cheap to see.
        let parent = &directory[..directory.len() - name.len()];
        let is_other_directory = |path: &str| {
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
            let other = path.strip_prefix(parent);
            other.is_some_and(|other| {
                !other.is_empty() && other != name && other.bytes().all(is_plain)
            })
        };
        let uses_files = |table: &TableDefinition| {
            table.options.get("path").is_some_and(|path| !is_other_directory(path))
                && overlap(DEFAULT_CONNECTOR, &table.options, &at)
                || table.materialized_query().is_some_and(|query| query.contains(name))
        };
        let uses = |relation: &&Relation| match relation {
            Relation::View(view) => view.query_sql.contains(name),
            Relation::Source(source) => uses_files(&source.position_table()),
            other => other.table().is_some_and(|table| uses_files(table)),
        };
        let unreadable = || self.unreadable().find(|it| it.sql.contains(name));
        self.relations()
            .find(uses)
            .map(Relation::name)
            .or_else(|| Some(unreadable()?.name.as_str()))
    }
}
