//! The spec of `LocalGroupAggregate`.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef};

use super::group_aggregate::GroupAggregateSpec;
use crate::Result;
use crate::graph::check::check_appended;
use crate::graph::fields::fields;
use crate::graph::{Facts, OperatorNode, Spec};

/// The Arrow extension type of partial aggregates.
const PARTIAL_TYPE: (&str, &str) = ("ARROW:extension:name", "rainstorm.partial_aggregate");

/// The first phase of a `GroupAggregate`, before the exchange. It changes no result, so a
/// [dataflow](crate::graph::JobGraph::dataflow) leaves it out.
///
/// Output columns: those of the input, then a *partial aggregate*. A row that has one stands for several rows
/// of its group. Any other row is a row of the input.
#[derive(Debug, Clone, PartialEq)]
pub struct LocalGroupAggregateSpec {
    /// The aggregate after the exchange.
    pub whole: GroupAggregateSpec,
}

fields!(LocalGroupAggregateSpec { whole });

impl LocalGroupAggregateSpec {
    /// Returns the output schema for an input.
    #[must_use]
    pub fn output_for(input: &Schema) -> SchemaRef {
        let extension = [(PARTIAL_TYPE.0.to_owned(), PARTIAL_TYPE.1.to_owned())];
        let partial = Field::new("partial", DataType::Binary, true).with_metadata(extension.into());
        let fields: Vec<_> = input.fields().iter().cloned().chain([Arc::new(partial)]).collect();
        Arc::new(Schema::new_with_metadata(fields, input.metadata().clone()))
    }

    /// Returns the input schema, if a schema is that of an output.
    #[must_use]
    pub fn input_of(output: &Schema) -> Option<SchemaRef> {
        let (last, fields) = output.fields().split_last()?;
        let is_partial = last.extension_type_name() == Some(PARTIAL_TYPE.1);
        is_partial.then(|| Arc::new(Schema::new_with_metadata(fields, output.metadata().clone())))
    }
}

impl Spec for LocalGroupAggregateSpec {
    fn facts(&self) -> Facts {
        Facts::stateless("LocalGroupAggregate")
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        self.whole.check(node)?;
        check_appended(node, 1)
    }

    fn explain(&self, inputs: &[SchemaRef]) -> String {
        self.whole.explain(inputs)
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec!["local-group-aggregate".to_owned()]
    }
}
