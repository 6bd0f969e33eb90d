//! The spec of `Recursion`.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};

use crate::Result;
use crate::graph::check::ensure;
use crate::graph::fields::{Fields, Reader, Value, fields};
use crate::graph::{ColumnOrigins, Facts, OperatorNode, OperatorSpec, RequiredDistribution, Spec};
use crate::ids::OperatorId;

/// A linear recursive query.
///
/// Port 0 has the rows of the first part. Port 1 exists if the recursive part joins other relations. Each
/// of its rows has the index of its step, and then the columns of all those relations in the order of their
/// steps. The columns of the other steps are NULL.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct RecursionSpec {
    /// The name of the WITH query.
    pub name: String,
    /// Whether it has UNION, and not UNION ALL.
    pub is_distinct: bool,
    /// The greatest depth of a row. Those of the first part have depth 0.
    pub depth_limit: i64,
    /// The most memory that the operator may use, in bytes.
    pub memory_limit: usize,
    /// The recursive part. Its input and its output have the query's columns, and then the depth of the input row.
    pub steps: Vec<RecursionStep>,
}

fields!(RecursionSpec { name, is_distinct, depth_limit, memory_limit, steps });

/// An operator of the recursive part.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub struct RecursionStep {
    /// The operator. Its id is not used.
    pub node: OperatorNode,
    /// The port that gets the rows of the previous step.
    pub port: usize,
}

impl RecursionStep {
    /// Returns the columns of the other relation, if the step is a join.
    pub fn joined(&self) -> Option<&SchemaRef> {
        self.node.inputs.get(1 - self.port)
    }

    /// Returns the inputs with their columns named by position, because DataFusion's names may change.
    fn numbered_inputs(&self) -> Vec<SchemaRef> {
        let numbered = |(port, schema): (usize, &SchemaRef)| {
            let fields = schema.fields().iter().enumerate();
            let fields = fields.map(|(index, field)| {
                Field::new(format!("{port}.{index}"), field.data_type().clone(), true)
            });
            Arc::new(Schema::new(fields.collect::<Vec<_>>()))
        };
        self.node.inputs.iter().enumerate().map(numbered).collect()
    }
}

impl Fields for RecursionStep {
    fn write(&self, values: &mut Vec<Value>) {
        self.port.write(values);
        self.node.output.write(values);
        self.node.inputs.write(values);
        // Expressions refer to the last schema before them.
        let fields = self.node.inputs.iter().flat_map(|schema| schema.fields().iter().cloned());
        Arc::new(Schema::new(fields.collect::<Vec<_>>())).write(values);
        self.node.spec.write(values);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self> {
        let port = usize::read(reader)?;
        let output = SchemaRef::read(reader)?;
        let inputs = Vec::read(reader)?;
        SchemaRef::read(reader)?;
        let spec = OperatorSpec::read(reader)?;
        Ok(Self { node: OperatorNode { id: OperatorId(0), spec, inputs, output }, port })
    }
}

impl RecursionSpec {
    /// The setting that limits the depth.
    pub const DEPTH_SETTING: &str = "view.recursion.depth-limit";
    /// The setting that limits the memory.
    pub const MEMORY_SETTING: &str = "view.recursion.memory-limit";

    fn union(&self) -> &'static str {
        if self.is_distinct { "UNION" } else { "UNION ALL" }
    }
}

impl Spec for RecursionSpec {
    fn facts(&self) -> Facts {
        let mut facts = Facts::keeping("Recursion", "every row at each of its depths", &[]);
        if self.steps.iter().any(|step| step.node.inputs.len() > 1) {
            facts.needs = RequiredDistribution::Partners(Vec::new());
        }
        facts.with(ColumnOrigins::Moved(Vec::new()))
    }

    fn check(&self, node: &OperatorNode) -> Result<()> {
        let mismatch = || "the steps of a recursion do not fit together".to_owned();
        let width = |schema: &SchemaRef| schema.fields().len();
        let mut columns = width(&node.output) + 1;
        for RecursionStep { node: step, port } in &self.steps {
            ensure(step.inputs.len() == step.spec.facts().ports(), mismatch)?;
            ensure(step.inputs.get(*port).map(width) == Some(columns), mismatch)?;
            step.spec.check(step)?;
            columns = width(&step.output);
        }
        let joined: usize = self.steps.iter().filter_map(RecursionStep::joined).map(width).sum();
        ensure(node.inputs.get(1).is_none_or(|input| width(input) == joined + 1), mismatch)?;
        ensure(columns == width(&node.output) + 1, mismatch)
    }

    fn explain(&self, _inputs: &[SchemaRef]) -> String {
        let step = |RecursionStep { node, .. }: &RecursionStep| {
            format!("{} ({})", node.spec.facts().name, node.spec.explain(&node.inputs))
        };
        let steps: Vec<_> = self.steps.iter().map(step).collect();
        format!(
            "{} with {}; depth limit {}; repeats [{}]",
            self.name,
            self.union(),
            self.depth_limit,
            steps.join(" -> ")
        )
    }

    fn signature(&self, _inputs: &[SchemaRef]) -> Vec<String> {
        let mut parts = vec![format!("recursion {}", self.union())];
        for step in &self.steps {
            parts.push(format!("port {}", step.port));
            parts.extend(step.node.spec.signature(&step.numbered_inputs()));
        }
        parts
    }
}
