//! The attributes of a managed table: its constraints, its defaults, its indexes, and whether its
//! rows change.
//!
//! [`TableDefinition`] is released and cannot get a field, so they are encoded among its options.
//! They are thus stored and copied with it. Users cannot write them, and connectors do not see them.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Column, TableDefinition};
use crate::statement::Identity;

const PREFIX: &str = "attribute ";
const ENFORCED_KEY: &str = "attribute enforced key";
const IDENTIFIER_KEY: &str = "attribute identifier key";
const MUTABLE: &str = "attribute mutable";
const DEFAULTS: &str = "attribute defaults";
const IDENTITIES: &str = "attribute identities";
const CHECKS: &str = "attribute checks";
const INDEXES: &str = "attribute indexes";
/// Belongs to a materialized view.
pub(super) const NEXT_LAYOUT: &str = "attribute next layout";
/// Belongs to a materialized view.
pub(super) const RENAMED_INPUTS: &str = "attribute renamed inputs";
/// Belongs to the target of a view's job on the timeline.
pub(super) const VIEW_OUTPUT: &str = "attribute output of";
/// Belongs to a draft.
pub(super) const REPLACES: &str = "attribute replaces";
/// Belongs to a materialized view or a table of a shared source.
pub(super) const PREDECESSOR: &str = "attribute predecessor";
/// The columns that the older materialized views of a relation see.
pub(super) const PINS: &str = "attribute pins";
/// The same, in the definitions of one view's job.
pub(super) const VISIBLE: &str = "attribute visible columns";
/// The columns that a table has lost, and its files may still have.
pub(super) const DROPPED: &str = "attribute dropped columns";
/// These make a materialized view a sink, a table a shared source, and a table one of that source's.
pub(super) const SINK: &str = "attribute sink";
pub(super) const SOURCE: &str = "attribute source";
pub(super) const MIRROR: &str = "attribute mirror";
/// Makes a table hold an external catalog.
pub(super) const CATALOG: &str = "attribute catalog";
/// The columns that a materialized view has found in the tables of external catalogs.
pub(super) const EXTERNAL_TABLES: &str = "attribute external tables";
/// The attributes that need version 7 of the catalog, with the statements that set them.
const OF_PIPELINES: [(&str, &str); 8] = [
    (CATALOG, "CREATE CATALOG"),
    (REPLACES, "replacing a materialized view"),
    (PREDECESSOR, "replacing a materialized view"),
    (PINS, "changing the columns of a view's input"),
    (DROPPED, "DROP COLUMN"),
    (SINK, "CREATE SINK"),
    (SOURCE, "CREATE SOURCE"),
    (MIRROR, "CREATE SOURCE"),
];
/// The smallest FRESHNESS in release 0.2.
const FRESHNESS_MIN_MS_0_2: u64 = 100;

/// An index of a table or a materialized view.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Index {
    /// The name as declared. It is unique in the schema of its table.
    pub name: String,
    /// The names of its physical columns.
    pub columns: Vec<String>,
}

/// Returns whether an option encodes an attribute.
pub(crate) fn is_attribute(key: &str) -> bool {
    key.starts_with(PREFIX)
}

/// Returns whether a stored definition has an attribute that needs version 7 of the catalog.
pub(crate) fn has_pipeline_attribute(sql: &str) -> bool {
    OF_PIPELINES.iter().any(|(key, _)| sql.contains(key))
}

/// Returns whether an option holds constraints or defaults.
pub(crate) fn is_constraint(key: &str) -> bool {
    [ENFORCED_KEY, DEFAULTS, IDENTITIES, CHECKS].contains(&key)
}

impl TableDefinition {
    /// Returns whether its PRIMARY KEY is enforced.
    #[doc(hidden)]
    #[must_use]
    pub fn has_enforced_key(&self) -> bool {
        !self.primary_key.is_empty() && self.options.contains_key(ENFORCED_KEY)
    }

    /// Declares whether its PRIMARY KEY is enforced.
    #[doc(hidden)]
    pub fn set_enforced_key(&mut self, is_enforced: bool) {
        self.set_attribute(ENFORCED_KEY, is_enforced.then_some(&true));
    }

    /// Returns whether its PRIMARY KEY was not declared, but found in an external catalog. An INSERT
    /// upserts by such a key, but other writers need not keep it unique.
    pub(crate) fn has_identifier_key(&self) -> bool {
        !self.primary_key.is_empty() && self.options.contains_key(IDENTIFIER_KEY)
    }

    pub(crate) fn set_identifier_key(&mut self, is_identifier: bool) {
        self.set_attribute(IDENTIFIER_KEY, is_identifier.then_some(&true));
    }

    /// Returns whether its readers must expect retractions, because its rows are replaced by key, or
    /// because it has had an UPDATE or DELETE.
    #[doc(hidden)]
    #[must_use]
    pub fn is_mutable(&self) -> bool {
        self.has_upserts() || self.options.contains_key(MUTABLE)
    }

    /// Declares whether it has had an UPDATE or DELETE.
    #[doc(hidden)]
    pub fn set_mutable(&mut self, is_mutable: bool) {
        self.set_attribute(MUTABLE, is_mutable.then_some(&true));
    }

    /// Returns the SQL of each DEFAULT, by the exact name of its column.
    #[doc(hidden)]
    #[must_use]
    pub fn defaults(&self) -> BTreeMap<String, String> {
        self.attribute(DEFAULTS).unwrap_or_default()
    }

    /// Sets or removes the DEFAULT of a column.
    #[doc(hidden)]
    pub fn set_default(&mut self, column: &str, sql: Option<String>) {
        let mut defaults = self.defaults();
        defaults.remove(column);
        defaults.extend(sql.map(|sql| (column.to_owned(), sql)));
        self.set_attribute(DEFAULTS, Some(&defaults).filter(|all| !all.is_empty()));
    }

    /// Returns its identity columns, by their exact names.
    pub(crate) fn identities(&self) -> BTreeMap<String, Identity> {
        self.attribute(IDENTITIES).unwrap_or_default()
    }

    pub(crate) fn set_identities(&mut self, identities: &BTreeMap<String, Identity>) {
        self.set_attribute(IDENTITIES, Some(identities).filter(|all| !all.is_empty()));
    }

    /// Returns the SQL of each CHECK, by its name.
    pub(crate) fn checks(&self) -> BTreeMap<String, String> {
        self.attribute(CHECKS).unwrap_or_default()
    }

    pub(crate) fn set_checks(&mut self, checks: &BTreeMap<String, String>) {
        self.set_attribute(CHECKS, Some(checks).filter(|all| !all.is_empty()));
    }

    /// Names a feature because of which the leader must see each new row, so that no job can write it.
    pub(crate) fn enforced_feature(&self) -> Option<&'static str> {
        let others = [(CHECKS, "a CHECK constraint"), (IDENTITIES, "an identity column")];
        let other = others.into_iter().find(|(key, _)| self.options.contains_key(*key));
        self.has_enforced_key().then_some("an enforced PRIMARY KEY").or(other.map(|it| it.1))
    }

    /// Returns its indexes, oldest first.
    #[doc(hidden)]
    #[must_use]
    pub fn indexes(&self) -> Vec<Index> {
        self.attribute(INDEXES).unwrap_or_default()
    }

    /// Replaces its indexes.
    #[doc(hidden)]
    pub fn set_indexes(&mut self, indexes: &[Index]) {
        self.set_attribute(INDEXES, Some(&indexes).filter(|all| !all.is_empty()));
    }

    /// Returns the columns of each index, as indices into the physical columns.
    #[doc(hidden)]
    #[must_use]
    pub fn index_columns(&self) -> Vec<Vec<usize>> {
        self.indexes().iter().map(|index| self.physical_indices(&index.columns)).collect()
    }

    /// Returns its options without the attributes.
    pub(crate) fn plain_options(&self) -> BTreeMap<String, String> {
        let mut options = self.options.clone();
        options.retain(|key, _| !is_attribute(key));
        options
    }

    /// Returns the options of its CREATE TABLE, in which constraints and defaults have their own syntax.
    pub(crate) fn printed_options(&self) -> impl Iterator<Item = (&String, &String)> {
        self.options.iter().filter(|(key, _)| !is_constraint(key))
    }

    /// Names a feature of the table or view that release 0.2 cannot read, if it has any.
    #[doc(hidden)]
    #[must_use]
    pub fn feature_after_0_2(&self) -> Option<&'static str> {
        if self.materialization().is_some_and(|record| record.freshness_ms < FRESHNESS_MIN_MS_0_2) {
            return Some("a FRESHNESS below 0.1 seconds");
        }
        if self.columns.iter().any(Column::is_logical) {
            return Some("a column of type UUID, JSON or JSONB");
        }
        let names = [
            (DEFAULTS, "DEFAULT"),
            (INDEXES, "CREATE INDEX"),
            (MUTABLE, "UPDATE or DELETE"),
            (NEXT_LAYOUT, "UPDATE or DELETE"),
            (RENAMED_INPUTS, "renaming an input of a materialized view"),
        ];
        let has = |(key, name): (&str, _)| self.options.contains_key(key).then_some(name);
        self.enforced_feature().or_else(|| names.into_iter().chain(OF_PIPELINES).find_map(has))
    }

    /// Returns whether it has an attribute that only version 7 of the catalog has.
    pub(crate) fn is_in_changed_pipeline(&self) -> bool {
        OF_PIPELINES.iter().any(|(key, _)| self.options.contains_key(*key))
    }

    /// Removes what ties it to other objects of the catalog, for a copy under another name.
    pub(crate) fn detach(&mut self) {
        for key in [REPLACES, PREDECESSOR, PINS, SOURCE, MIRROR] {
            self.options.remove(key);
        }
    }

    /// Returns the names of the physical columns that it has lost.
    pub(crate) fn dropped_columns(&self) -> Vec<String> {
        self.attribute(DROPPED).unwrap_or_default()
    }

    pub(crate) fn set_dropped_columns(&mut self, names: &[String]) {
        self.set_attribute(DROPPED, Some(&names).filter(|all| !all.is_empty()));
    }

    pub(super) fn attribute<T: DeserializeOwned>(&self, key: &str) -> Option<T> {
        serde_json::from_str(self.options.get(key)?).ok()
    }

    pub(super) fn set_attribute<T: Serialize>(&mut self, key: &str, value: Option<&T>) {
        match value {
            Some(value) => {
                self.options.insert(key.to_owned(), serde_json::json!(value).to_string())
            }
            None => self.options.remove(key),
        };
    }
}
