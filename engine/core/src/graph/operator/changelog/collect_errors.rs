//! The spec of `CollectErrors`.

use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};

use crate::Result;
use crate::graph::check::ensure;
use crate::graph::fields::fields;
use crate::graph::{ColumnOrigins, Facts, OperatorNode, Spec};

/// Sums the rows that the operators of a view have skipped, and emits the changes of `ERRORS(view)`.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CollectErrorsSpec {
    /// The view fails with more errors than this.
    pub limit: u64,
    /// How long an error stays if its row cannot be retracted.
    pub retention: Duration,
}

fields!(CollectErrorsSpec { limit, retention });

impl CollectErrorsSpec {
    /// The columns that describe an error. They come first in the input and in the output.
    pub const DETAILS: [&str; 4] = ["expression", "message", "row_values", "operator"];
    /// The columns that may show values of the view's inputs.
    pub const PRIVATE: [&str; 2] = ["message", "row_values"];
    /// The index of the output column that is NULL unless the error expires.
    pub const EXPIRES_AT: usize = 4;
    /// The index of the output's key.
    pub const ID: usize = 5;

    /// Returns the columns of the skipped rows. The fingerprint identifies the operator and the row.
    pub fn input() -> SchemaRef {
        with_details(vec![
            Field::new("fingerprint", DataType::Int64, false),
            Field::new("copies", DataType::Int64, false),
            Field::new("expires", DataType::Boolean, false),
        ])
    }

    /// Returns the columns of `ERRORS(view)`.
    pub fn output() -> SchemaRef {
        let instant = DataType::Timestamp(TimeUnit::Millisecond, Some("+00:00".into()));
        with_details(vec![
            Field::new("expires_at", instant, true),
            Field::new("id", DataType::Int64, false),
        ])
    }
}

fn with_details(others: Vec<Field>) -> SchemaRef {
    let details = CollectErrorsSpec::DETAILS.map(|name| Field::new(name, DataType::Utf8View, true));
    Arc::new(Schema::new([details.to_vec(), others].concat()))
}

impl Spec for CollectErrorsSpec {
    fn facts(&self) -> Facts {
        Facts::keeping("CollectErrors", "every error", &[]).with(ColumnOrigins::Moved(Vec::new()))
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        let fits = node.inputs[0].fields() == Self::input().fields();
        ensure(fits, || "CollectErrors gets other rows than skipped ones".to_owned())
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        format!("limit {}", self.limit)
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        vec!["collect errors".to_owned()]
    }
}
