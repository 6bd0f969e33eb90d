//! The logical nodes above a source that emits changes.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::DFSchemaRef;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, UserDefinedLogicalNodeCore};
use rainstorm_core::graph::ChangelogMode;

use super::nodes::{Node, one, unary_node};
use super::property::{Properties, Results, State};
use super::rules::{column_of, only};

/// Stores the rows of a source by key, so that each retraction equals its row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Hash)]
pub struct ChangelogNormalize {
    pub input: LogicalPlan,
    /// The columns by which a retraction finds its row.
    pub keys: Vec<Expr>,
    /// How many of the first keys partition the rows.
    pub partition_keys: usize,
    pub purpose: Normalization,
    /// The names of the metadata columns that a retraction takes from its row, and of the columns
    /// that are computed from them.
    pub(crate) restored: Vec<String>,
    /// The metadata columns that choose among equal rows, such as the name of a database table.
    pub origins: Vec<String>,
}

/// The reason why a source is normalized.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Hash)]
pub enum Normalization {
    /// The source emits upserts and deletions by its primary key.
    Upserts,
    /// The source emits a changelog in which changes may be repeated.
    Duplicates,
    /// A retraction has the metadata of its own message, and needs that of its row.
    Metadata,
}

impl Node for ChangelogNormalize {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let input = Properties { changes: ChangelogMode::Retract, ..only(inputs)?.passed() };
        if self.purpose == Normalization::Metadata {
            return Ok(Properties { state: State::EveryRow, ..input });
        }
        let key: Option<Vec<usize>> =
            self.keys.iter().map(|key| column_of(key, self.input.schema())).collect();
        Ok(Properties { upsert_keys: Vec::from_iter(key), state: State::EveryKey, ..input })
    }
}

impl UserDefinedLogicalNodeCore for ChangelogNormalize {
    unary_node!("ChangelogNormalize", node => node.input.schema());

    fn expressions(&self) -> Vec<Expr> {
        self.keys.clone()
    }

    /// Only predicates on the keys may be pushed down. Any other could drop a deletion, or the row
    /// that replaces another.
    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        let schema = self.input.schema();
        let is_key = |place| self.keys.iter().any(|key| column_of(key, schema) == Some(place));
        let others = schema.fields().iter().enumerate().filter(|(place, _)| !is_key(*place));
        others.map(|(_, field)| field.name().clone()).collect()
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<String> = self.keys.iter().map(ToString::to_string).collect();
        write!(f, "ChangelogNormalize: key [{}]", keys.join(", "))
    }

    fn with_exprs_and_inputs(&self, keys: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Ok(Self { input: one(inputs)?, keys, ..self.clone() })
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let fields = self.input.schema().fields();
        let is_among = |names: &[String], column: usize| names.contains(fields[column].name());
        let restores = output_columns.iter().any(|column| is_among(&self.restored, *column));
        let origins = (0..fields.len()).filter(|it| restores && is_among(&self.origins, *it));
        let others = origins.filter(|column| !output_columns.contains(column));
        Some(vec![output_columns.iter().copied().chain(others).collect()])
    }
}

/// Turns changes into the lines of a changelog: insertions with the row kind as their last column.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ChangelogLines {
    pub(crate) input: LogicalPlan,
    /// The name of the last column.
    kind: String,
    schema: DFSchemaRef,
}

impl ChangelogLines {
    pub(crate) fn try_new(input: LogicalPlan, kind: String) -> Result<Self> {
        let added = Schema::new(vec![Field::new(&kind, DataType::Utf8View, true)]);
        let schema = Arc::new(input.schema().join(&added.try_into()?)?);
        Ok(Self { input, kind, schema })
    }
}

impl Node for ChangelogLines {
    fn properties(&self, inputs: &[&Properties], _: Results) -> Result<Properties> {
        let mut known = only(inputs)?.passed();
        known.times.push(None);
        Ok(Properties { changes: ChangelogMode::AppendOnly, upsert_keys: Vec::new(), ..known })
    }
}

impl UserDefinedLogicalNodeCore for ChangelogLines {
    unary_node!("ChangelogEncode", node => &node.schema);

    fn expressions(&self) -> Vec<Expr> {
        Vec::new()
    }

    fn prevent_predicate_push_down_columns(&self) -> HashSet<String> {
        HashSet::from([self.kind.clone()])
    }

    fn fmt_for_explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ChangelogEncode")
    }

    fn with_exprs_and_inputs(&self, _: Vec<Expr>, inputs: Vec<LogicalPlan>) -> Result<Self> {
        Self::try_new(one(inputs)?, self.kind.clone())
    }

    fn necessary_children_exprs(&self, output_columns: &[usize]) -> Option<Vec<Vec<usize>>> {
        let columns = self.input.schema().fields().len();
        Some(vec![output_columns.iter().copied().filter(|column| *column < columns).collect()])
    }
}
