//! Sinks. A sink is a materialized view without rows of its own, whose job writes to an external table.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::{Connector, named};
use serde::{Deserialize, Serialize};

use super::attributes::{SINK, VISIBLE};
use super::{Catalog, Column, Materialization, Relation, TableDefinition, undeclared};
use crate::parse::type_from_text;

/// What the name of the external table begins with, in the definitions of a sink's job.
pub(super) const TARGET: &str = "sink ";

/// The external table of a sink. Its columns are those of the sink.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "the fields are a stored format")]
pub(crate) struct SinkTarget {
    pub(crate) connector: String,
    pub(crate) options: BTreeMap<String, String>,
    pub(crate) key: Vec<String>,
    /// Whether the statement has named the key.
    pub(crate) is_key_declared: bool,
    /// Whether the columns of the key are NOT NULL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_key_required: bool,
    /// Whether the table takes retractions. The job then expects them from every input.
    pub(crate) takes_changes: bool,
    /// The names and types of the columns that it has [gained](super::widening), after those of the sink.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) added: Vec<(String, String)>,
    /// Whether a new build replaces the rows that the earlier ones have written.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replaces_rows: bool,
}

impl TableDefinition {
    /// Returns whether it is a sink.
    #[doc(hidden)]
    #[must_use]
    pub fn is_sink(&self) -> bool {
        self.options.contains_key(SINK)
    }

    /// Returns "sink" or "materialized view", for messages.
    #[doc(hidden)]
    #[must_use]
    pub fn kind_of_view(&self) -> &'static str {
        if self.is_sink() { "sink" } else { "materialized view" }
    }

    /// Returns the relation whose rows a sink writes, as SQL.
    #[doc(hidden)]
    #[must_use]
    pub fn sink_input(&self) -> Option<&str> {
        self.materialized_query()?.strip_prefix("SELECT * FROM ").filter(|_| self.is_sink())
    }

    /// Returns the name of a sink's connector.
    #[doc(hidden)]
    #[must_use]
    pub fn sink_connector(&self) -> Option<String> {
        self.sink_target().map(|target| target.connector)
    }

    /// Returns whether it is a sink whose connector [notifies](Connector::notifies).
    #[doc(hidden)]
    #[must_use]
    pub fn notifies(&self) -> bool {
        self.sink_connector().and_then(|name| named(&name)).is_some_and(Connector::notifies)
    }

    /// Returns whether it is a sink whose connector has a [catalog](Connector::catalog).
    #[doc(hidden)]
    #[must_use]
    pub fn is_sink_into_catalog(&self) -> bool {
        let connector = self.sink_connector().and_then(|name| named(&name));
        connector.is_some_and(|it| it.catalog().is_some())
    }

    pub(crate) fn sink_target(&self) -> Option<SinkTarget> {
        self.attribute(SINK)
    }

    pub(crate) fn set_sink_target(&mut self, target: &SinkTarget) {
        self.set_attribute(SINK, Some(target));
    }

    /// Returns whether the job of a sink writes to the table with this name.
    #[doc(hidden)]
    #[must_use]
    pub fn is_target_of_sink(name: &str) -> bool {
        name.starts_with(TARGET)
    }
}

impl SinkTarget {
    /// Returns the table into which the job of a sink inserts.
    pub(crate) fn table_of(&self, sink: &TableDefinition) -> TableDefinition {
        let mut table = TableDefinition {
            name: format!("{TARGET}{}", sink.name),
            connector: self.connector.clone(),
            options: self.options.clone(),
            primary_key: self.key.clone(),
            comment: None,
            ..sink.clone()
        };
        table.columns.iter_mut().for_each(|column| {
            column.nullable = !(self.is_key_required && self.key.contains(&column.name));
        });
        table.columns.extend(self.added.iter().filter_map(|(name, declared)| {
            Some(Column {
                declared: declared.clone(),
                ..undeclared(name, type_from_text(declared)?)
            })
        }));
        if let Some(catalog) = table.table_catalog().filter(|_| self.replaces_rows) {
            catalog.replace_rows(&mut table.options);
        }
        table
    }

    /// Lets the job of a sink see the columns that it has gained.
    pub(super) fn show_added(&self, sink: &TableDefinition, definitions: &mut Catalog) {
        if let Some(mut input) =
            definitions.input_of(sink).filter(|_| !self.added.is_empty()).cloned()
        {
            let names: Vec<_> = self.table_of(sink).columns.into_iter().map(|it| it.name).collect();
            Arc::make_mut(&mut input).set_attribute(VISIBLE, Some(&names));
            definitions.put_relation(Relation::Table(input));
        }
    }

    /// Makes the job expect retractions from inputs that have only had insertions so far.
    pub(super) fn prepare_inputs(&self, record: &Materialization, definitions: &mut Catalog) {
        for name in record.followed.iter().filter(|_| self.takes_changes) {
            let table =
                definitions.exact_table(name).filter(|it| it.is_ticked() && !it.is_mutable());
            if let Some(mut table) = table.cloned() {
                Arc::make_mut(&mut table).set_mutable(true);
                definitions.put_relation(Relation::Table(table));
            }
        }
    }
}
