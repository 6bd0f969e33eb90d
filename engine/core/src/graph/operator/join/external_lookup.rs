//! The spec of `ExternalLookupJoin`.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::physical_expr::PhysicalExprRef;

use super::lookup_join::LookupJoinSpec;
use crate::graph::check::{check_columns, ensure};
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, OperatorSpec, SourceSpec, Spec};
use crate::{OperatorId, Result};

/// A join of a stream with a table whose connector is asked for the rows that each batch needs.
///
/// Output columns: the stream's, then those of `rows`.
#[derive(Debug, Clone, PartialEq)]
pub struct ExternalLookupSpec {
    /// The table.
    pub table: LookupTable,
    /// The columns that are looked up, as indices into the input and into the table's `schema`.
    pub keys: Vec<(usize, usize)>,
    /// The projections and filters that the table's rows pass, each with the schema of its input.
    pub steps: Vec<(SchemaRef, OperatorSpec)>,
    /// The table's columns after these steps.
    pub rows: SchemaRef,
    /// The columns of the input, followed by `rows`.
    pub pairs: SchemaRef,
    /// The join of the input with `rows`.
    pub join: LookupJoinSpec,
}

fields!(ExternalLookupSpec { table, keys, steps, rows, pairs, join });

/// The parts of a [`SourceSpec`] that a lookup needs.
#[derive(Debug, Clone, PartialEq)]
pub struct LookupTable {
    name: String,
    connector: String,
    options: Vec<(String, String)>,
    table_schema: SchemaRef,
    filters: Vec<PhysicalExprRef>,
    schema: SchemaRef,
}

fields!(LookupTable { name, connector, options, table_schema, filters, schema });

impl LookupTable {
    /// Describes the table that a source would read.
    #[must_use]
    pub fn of(source: &SourceSpec) -> Self {
        Self {
            name: source.table.clone(),
            connector: source.connector.clone(),
            options: source.options.clone().into_iter().collect(),
            table_schema: Arc::clone(&source.table_schema),
            filters: source.filters.clone(),
            schema: Arc::clone(&source.schema),
        }
    }

    /// Returns the source that reads the whole table.
    #[must_use]
    pub fn source(&self) -> SourceSpec {
        SourceSpec {
            id: OperatorId(0),
            table: self.name.clone(),
            connector: self.connector.clone(),
            options: self.options.iter().cloned().collect(),
            table_schema: Arc::clone(&self.table_schema),
            schema: Arc::clone(&self.schema),
            filters: self.filters.clone(),
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        }
    }
}

impl ExternalLookupSpec {
    /// Returns the indices of the looked-up columns in the table's `schema`.
    #[must_use]
    pub fn table_keys(&self) -> Vec<usize> {
        self.keys.iter().map(|(_, column)| *column).collect()
    }

    /// Returns the join of `node`'s input with the rows that were found.
    #[doc(hidden)]
    pub fn join_node(&self, node: &OperatorNode) -> OperatorNode {
        let (spec, inputs) =
            (OperatorSpec::LookupJoin(self.join.clone()), self.sides(&node.inputs));
        OperatorNode { id: node.id, spec, inputs, output: Arc::clone(&node.output) }
    }

    fn sides(&self, inputs: &[SchemaRef]) -> Vec<SchemaRef> {
        vec![Arc::clone(&inputs[0]), Arc::clone(&self.rows)]
    }
}

impl Spec for ExternalLookupSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("ExternalLookupJoin")
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        let own: Vec<_> = self.keys.iter().map(|(column, _)| *column).collect();
        check_columns(&own, &node.inputs[0], "a key of a lookup")?;
        check_columns(&self.table_keys(), &self.table.schema, "a key of a lookup table")?;
        let is_plain = |(_, step): &(_, OperatorSpec)| {
            matches!(step, OperatorSpec::Project(_) | OperatorSpec::Filter(_))
        };
        ensure(self.steps.iter().all(is_plain), || "a lookup table has a stateful step".into())?;
        self.join.check(&self.join_node(node))
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        format!("{}, {}", self.table.name, self.join.explain(&self.sides(inputs)))
    }

    fn signature(&self, inputs: &[SchemaRef]) -> Vec<String> {
        let mut signature = self.join.signature(&self.sides(inputs));
        signature.push(format!("external {}", self.table.name));
        signature.extend(self.rows.fields().iter().map(|field| field.name().clone()));
        signature
    }
}
