//! Drafts of materialized views, and the relation that a view or a table of a source has replaced.
//!
//! A *draft* is an ordinary view that names the view it is to replace. Applying it gives it that view's
//! name. CREATE OR REPLACE builds a *transient* draft and applies it.

use arrow::temporal_conversions::timestamp_ms_to_datetime;
use rainstorm_core::connector::options::WATERMARK_OPTION_PREFIX;
use rainstorm_core::graph::LateAggregate;
use serde::{Deserialize, Serialize};

use super::TableDefinition;

/// What makes a materialized view a draft.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Draft {
    /// The [id](Materialization::id) of the view that it is to replace.
    pub original: String,
    /// Whether it exists only while its statement runs.
    pub is_transient: bool,
}

impl Draft {
    /// Returns the mark of a draft that switches together with other definitions. Its statement knows its
    /// original and its inputs, which the shared catalog may lack.
    pub fn of_switch() -> Self {
        Self { original: String::new(), is_transient: true }
    }
}

impl TableDefinition {
    /// Returns whether it is a [draft of a switch](Draft::of_switch).
    pub fn is_draft_of_switch(&self) -> bool {
        self.view().is_some_and(|view| view.draft == Some(Draft::of_switch()))
    }

    /// Returns what it is to replace, if it is a draft.
    #[must_use]
    pub fn draft(&self) -> Option<Draft> {
        self.view()?.draft.clone()
    }

    pub fn set_draft(&mut self, draft: Option<&Draft>) {
        self.change_view(|view| view.draft = draft.cloned());
    }

    /// Returns the aggregates that a view has gained with KEEP STATE.
    pub fn late_aggregates(&self) -> &[LateAggregate] {
        self.view().map_or(&[], |view| &view.late_aggregates)
    }

    /// Records those aggregates, and for each column that depends on one the time since which it covers all rows.
    pub fn set_late_aggregates(&mut self, aggregates: &[LateAggregate], since_ms: &[Option<i64>]) {
        let columns = self.columns.iter().zip(since_ms);
        let columns =
            columns.filter_map(|(column, since)| Some((column.name.clone(), (*since)?))).collect();
        self.change_view(|view| {
            view.late_aggregates = aggregates.to_vec();
            view.late_columns = columns;
        });
    }

    /// Says which rows a column of a view covers, unless it covers all.
    pub fn coverage_of(&self, column: &str) -> Option<String> {
        let since = timestamp_ms_to_datetime(*self.view()?.late_columns.get(column)?)?;
        Some(format!("covers rows since {since} UTC"))
    }

    /// Returns the URL of the relation that its rows have replaced, if any.
    #[must_use]
    pub fn predecessor(&self) -> Option<String> {
        self.attributes.predecessor.clone()
    }

    /// Records that its rows replace those of an earlier definition, if that has another directory.
    pub fn succeed(&mut self, earlier: &Self) {
        let moved = earlier.options.get("path").filter(|url| self.options.get("path") != Some(url));
        self.attributes.predecessor = moved.cloned().or_else(|| earlier.predecessor());
    }

    /// Takes over the indexes and comments of the definition that it replaces.
    ///
    /// # Errors
    /// If it lacks a column of an index.
    pub fn inherit_from(&mut self, earlier: &Self) -> Result<(), String> {
        let mut indexes = earlier.attributes.indexes.clone();
        for index in &indexes {
            let is_missing =
                |name: &&String| self.columns.iter().all(|column| column.name != **name);
            if let Some(column) = index.columns.iter().chain(&index.included).find(is_missing) {
                let (table, index) = (&earlier.name, &index.name);
                return Err(format!(
                    "cannot change '{table}': its index '{index}' has the column '{column}'"
                ));
            }
        }
        indexes.extend(self.attributes.indexes.clone());
        self.attributes.indexes = indexes;
        self.comment = self.comment.take().or_else(|| earlier.comment.clone());
        for column in self.columns.iter_mut().filter(|column| column.comment.is_none()) {
            let known = earlier.columns.iter().find(|known| known.name == column.name);
            column.comment = known.and_then(|known| known.comment.clone());
        }
        Ok(())
    }

    /// Returns whether its views restart with another value of an option. Such an option says how to reach
    /// its system, what becomes of a malformed row, or when its watermark advances.
    pub fn restarts_views(&self, key: &str) -> bool {
        key == "on-error"
            || key.starts_with(WATERMARK_OPTION_PREFIX)
            || self.holds_catalog()
            || key.ends_with(".ignore-parse-errors")
            || self.implementation().is_some_and(|it| it.is_for_connection(key))
    }
}
