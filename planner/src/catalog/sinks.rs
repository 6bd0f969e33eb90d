//! Sinks. A sink is a materialized view without rows of its own, whose job writes to an external table.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::{Connector, named};
use serde::{Deserialize, Serialize};

use super::attributes::SINK;
use super::{Catalog, Materialization, Relation, TableDefinition};

/// What the name of the external table begins with, in the definitions of a sink's job.
pub(super) const TARGET: &str = "sink ";

/// The external table of a sink. Its columns are those of the sink.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SinkTarget {
    pub(crate) connector: String,
    pub(crate) options: BTreeMap<String, String>,
    pub(crate) key: Vec<String>,
    /// Whether the statement has named the key.
    pub(crate) is_key_declared: bool,
    /// Whether the table takes retractions. The job then expects them from every input.
    pub(crate) takes_changes: bool,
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
        table.columns.iter_mut().for_each(|column| column.nullable = true);
        table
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
