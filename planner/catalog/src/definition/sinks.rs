//! Sinks. The job of a sink is that of a materialized view without rows, and writes to an external table.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::DataType;
use rainstorm_core::connector::capability::Verification;
use rainstorm_core::connector::{Connector, named};
use rainstorm_core::sql_type::{SqlType, map_arrow_leaf};
use serde::{Deserialize, Serialize};

use super::{Column, MaterializedView, TableDefinition, TableKind};

/// The sink of CREATE SINK.
#[derive(Debug, Clone, PartialEq)]
pub struct Sink {
    pub target: Arc<SinkTarget>,
    /// The view that has its name, its columns and its builds.
    pub view: MaterializedView,
}

/// The external table of a sink. Its columns are those of the sink.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "the fields are a stored format")]
pub struct SinkTarget {
    /// The name of the relation whose rows it gets.
    #[serde(default)]
    pub input: String,
    pub connector: String,
    pub options: BTreeMap<String, String>,
    pub key: Vec<String>,
    /// Whether the statement has named the key.
    pub is_key_declared: bool,
    /// Whether the columns of the key are NOT NULL.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_key_required: bool,
    /// Whether the table takes retractions. The job then expects them from every input.
    pub takes_changes: bool,
    /// The columns that it has [gained](crate::objects), after those of the sink.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub added: Vec<AddedColumn>,
    /// The names in the input of the columns that have been renamed there, by their names in the sink.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<String, String>,
    /// Identifies the table that has all its rows, once the server has been asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<TargetInstance>,
    /// Whether a new build replaces the rows that the earlier ones have written.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces_rows: bool,
    /// Whether its times lose their microseconds, because the target's format has none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_millis: bool,
}

/// What tells the table of a sink from another with the same name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TargetInstance {
    pub ids: Vec<String>,
    pub history: Option<String>,
}

impl TargetInstance {
    /// Returns whether a later description is of a table that may lack the rows of this one.
    pub fn is_replaced_by(&self, later: &Self) -> bool {
        let has_other_ids =
            !self.ids.is_empty() && !self.ids.iter().any(|id| later.ids.contains(id));
        has_other_ids && !later.ids.is_empty()
            || self.history.is_some() && self.history != later.history
    }
}

/// A column that a sink has gained. It is stored as its name and its declared type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "(String, String)", into = "(String, String)")]
pub struct AddedColumn {
    pub name: String,
    pub declared: String,
    /// `Null` after deserializing, until the planner has parsed `declared`.
    pub data_type: DataType,
}

impl From<(String, String)> for AddedColumn {
    fn from((name, declared): (String, String)) -> Self {
        Self { name, declared, data_type: DataType::Null }
    }
}

impl From<AddedColumn> for (String, String) {
    fn from(column: AddedColumn) -> Self {
        (column.name, column.declared)
    }
}

impl TableDefinition {
    /// Returns whether it is a sink.
    #[must_use]
    pub fn is_sink(&self) -> bool {
        matches!(self.kind, TableKind::Sink { .. })
    }

    /// Returns "sink" or "materialized view", for messages.
    #[must_use]
    pub fn kind_of_view(&self) -> &'static str {
        if self.is_sink() { "sink" } else { "materialized view" }
    }

    /// Returns the name of the relation whose rows a sink writes.
    #[must_use]
    pub fn sink_input(&self) -> Option<&str> {
        if let TableKind::Sink { target, .. } = &self.kind { Some(&target.input) } else { None }
    }

    /// Returns the name of a sink's connector.
    #[must_use]
    pub fn sink_connector(&self) -> Option<String> {
        self.sink_target().map(|target| target.connector)
    }

    /// Returns whether it is a sink whose connector [notifies](Connector::notifies).
    #[must_use]
    pub fn notifies(&self) -> bool {
        self.sink_connector().and_then(|name| named(&name)).is_some_and(Connector::notifies)
    }

    /// Returns whether it is a sink whose connector has a [catalog](Connector::catalog).
    #[must_use]
    pub fn is_sink_into_catalog(&self) -> bool {
        let connector = self.sink_connector().and_then(|name| named(&name));
        connector.is_some_and(|it| it.catalog().is_some())
    }

    /// Returns whether it is a sink whose table holds a document for each row.
    #[must_use]
    pub fn is_sink_of_documents(&self) -> bool {
        let connector = self.sink_connector().and_then(|name| named(&name));
        connector.is_some_and(|connector| connector.document_store().is_some())
    }

    /// Returns how the table of a sink is verified, if it can be.
    #[must_use]
    pub fn sink_verification(&self) -> Option<&'static dyn Verification> {
        named(&self.sink_connector()?)?.verification()
    }

    pub fn sink_target(&self) -> Option<SinkTarget> {
        if let TableKind::Sink { target, .. } = &self.kind {
            Some((**target).clone())
        } else {
            None
        }
    }

    /// Makes a materialized view a sink, or gives a sink another target.
    ///
    /// # Panics
    ///
    /// If it is any other table.
    pub fn set_sink_target(&mut self, target: &SinkTarget) {
        let (TableKind::Materialized(view) | TableKind::Sink { view, .. }) = &self.kind else {
            panic!("'{}' is not a materialized view or a sink", self.name);
        };
        self.kind = TableKind::Sink { view: Arc::clone(view), target: Arc::new(target.clone()) };
    }

    /// Returns a sink after a column of a table has been renamed. Its own columns keep their names.
    #[must_use]
    pub fn with_renamed_input_column(&self, table: &str, from: &str, to: &str) -> Self {
        let mut sink = self.clone();
        let Some(mut target) = self.sink_target().filter(|target| target.input == table) else {
            return sink;
        };
        let columns = target.table_of(self).columns;
        if let Some(own) = columns.into_iter().find(|own| target.input_column(&own.name) == from) {
            target.renamed.insert(own.name, to.to_owned());
            target.renamed.retain(|own, in_input| own != in_input);
            sink.set_sink_target(&target);
        }
        sink
    }

    /// Returns whether it is the table into which the job of a sink inserts.
    pub fn is_sink_output(&self) -> bool {
        self.kind == TableKind::SinkOutput
    }
}

/// Gives a column of a sink the type in which it is written. An interval becomes PostgreSQL's text.
pub fn convert_for_target(column: &mut Column, has_millis: bool) {
    column.data_type = match column.sql_type.leaf() {
        SqlType::Interval => DataType::Utf8View,
        SqlType::Time(_) if has_millis => {
            map_arrow_leaf(&column.data_type, &|_| SqlType::Time(None).arrow())
        }
        _ => return,
    };
    column.sql_type = SqlType::of_arrow(&column.data_type);
}

impl SinkTarget {
    /// Returns the name in the input of one of the sink's columns.
    pub fn input_column<'a>(&'a self, own: &'a str) -> &'a str {
        self.renamed.get(own).map_or(own, String::as_str)
    }

    /// Returns the table into which the job of a sink inserts.
    pub fn table_of(&self, sink: &TableDefinition) -> TableDefinition {
        let mut table = TableDefinition {
            name: sink.output_name("sink"),
            connector: self.connector.clone(),
            options: self.options.clone(),
            primary_key: self.key.clone(),
            columns: sink.columns.clone(),
            kind: TableKind::SinkOutput,
            ..TableDefinition::default()
        };
        table.columns.iter_mut().for_each(|column| {
            column.nullable = !(self.is_key_required && self.key.contains(&column.name));
        });
        let column = |added: &AddedColumn| {
            Column::declared_as(&added.name, &added.declared, added.data_type.clone())
        };
        table.columns.extend(self.added.iter().map(column));
        table.columns.iter_mut().for_each(|column| convert_for_target(column, self.has_millis));
        if let Some(catalog) = table.table_catalog().filter(|_| self.replaces_rows) {
            catalog.replace_rows(&mut table.options);
        }
        table
    }
}
