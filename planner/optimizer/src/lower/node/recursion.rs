//! Lowers a recursive query to one operator.
//!
//! The recursive part is lowered like any query, over a placeholder for the query's own rows. The operators
//! that depend on the placeholder become the steps of the recursion, and their other inputs become its input.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, SchemaRef};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::physical_expr::expressions::{Column, lit};
use rainstorm_binder::stream::{Derived, Recursion, WorkTable};
use rainstorm_core::OperatorId;
use rainstorm_core::graph::{
    ChangelogJoinSpec, ChangelogMode, OperatorNode, OperatorSpec, RecursionSpec, RecursionStep,
};

use super::view_sink::is_exact;
use crate::lower::Lowering;
use crate::lower::flow::{Distribution, FlowId, FlowKind, FlowNode, Port, schema_of};
use crate::lower::relation::Relation;
use crate::rewrite::recursion::refuse;

/// A step, with the nodes of the relation that it joins.
type Step = (RecursionStep, Vec<FlowId>);

impl Lowering<'_> {
    /// Adds the placeholder, which is the only operator without an input.
    pub(in crate::lower) fn work_table(&mut self, table: &WorkTable) -> Relation {
        self.single_task(OperatorSpec::Project(Vec::new()), Vec::new(), &table.schema)
    }

    pub(in crate::lower) fn recursion(
        &mut self,
        query: &Recursion,
        first: &Derived<'_>,
        repeated: &Derived<'_>,
    ) -> Result<Relation> {
        if !is_exact(first) || !is_exact(repeated) {
            let what = "WITH RECURSIVE over the changes of an external table";
            return self.unsupported(what, "read a source, or a materialized view of that table");
        }
        let roots = self.part(first)?;
        let derived = self.part(repeated)?;
        let steps = match derived[..] {
            [last] if self.reads_work_table(last) => self.steps_up_to(last)?,
            // The optimizer has found that the recursive part has no rows.
            _ => vec![dropping_all(nullable(repeated.plan.schema()))],
        };
        let joined = self.joined_rows(&steps)?;
        let spec = OperatorSpec::Recursion(RecursionSpec {
            name: query.name.clone(),
            is_distinct: query.is_distinct,
            depth_limit: query.depth_limit,
            memory_limit: query.memory_limit,
            steps: steps.into_iter().map(|(step, _)| step).collect(),
        });
        let inputs = [roots, joined].into_iter().filter(|nodes| !nodes.is_empty());
        let ports = inputs.map(|from| Port { from, distribution: Distribution::Single });
        Ok(self.single_task(spec, ports.collect(), &query.schema))
    }

    fn part(&mut self, part: &Derived<'_>) -> Result<Vec<FlowId>> {
        let rows = self.lower(part)?.assign_windows(&mut self.flow)?;
        self.laid_out(&rows, part.plan.schema())
    }

    fn single_task(&mut self, spec: OperatorSpec, ports: Vec<Port>, schema: &DFSchema) -> Relation {
        let node = self.flow.add(FlowNode {
            kind: FlowKind::Operator(spec),
            ports,
            schema: nullable(schema),
            changelog: ChangelogMode::Retract,
            parallelism: 1,
            partitioned: None,
        });
        Relation::of_node(node, schema.fields().len())
    }

    fn reads_work_table(&self, id: FlowId) -> bool {
        let node = self.flow.node(id);
        matches!(node.kind, FlowKind::Operator(_))
            && (node.ports.is_empty() || node.inputs().any(|input| self.reads_work_table(input)))
    }

    /// Returns the operators from the placeholder to a node that depends on it.
    fn steps_up_to(&self, id: FlowId) -> Result<Vec<Step>> {
        let node = self.flow.node(id);
        let own = node
            .ports
            .iter()
            .enumerate()
            .filter(|(_, port)| port.from.iter().any(|input| self.reads_work_table(*input)));
        let (port, previous) =
            match own.map(|(index, port)| (index, &port.from[..])).collect::<Vec<_>>()[..] {
                [] => return Ok(Vec::new()),
                [(port, [previous])] => (port, *previous),
                _ => return refuse("a subquery that needs the query's own rows twice"),
            };
        let spec = match &node.kind {
            FlowKind::Operator(OperatorSpec::ChangelogJoin(join)) => {
                OperatorSpec::ChangelogJoin(ChangelogJoinSpec { ttl: [None; 2], ..join.clone() })
            }
            FlowKind::Operator(
                spec @ (OperatorSpec::Project(_)
                | OperatorSpec::Filter(_)
                | OperatorSpec::Unnest(_)),
            ) => spec.clone(),
            _ => {
                return refuse("a non-deterministic function, a Python function or a join by time");
            }
        };
        let inputs =
            node.ports.iter().map(|port| Arc::clone(self.flow.schema(port.from[0]))).collect();
        let operator =
            OperatorNode { id: OperatorId(0), spec, inputs, output: Arc::clone(&node.schema) };
        let joined = node.ports.get(1 - port).map_or_default(|other| other.from.clone());
        let mut steps = self.steps_up_to(previous)?;
        steps.push((RecursionStep { node: operator, port }, joined));
        Ok(steps)
    }

    /// Gives the relations that the steps join the common form of the recursion's port 1.
    fn joined_rows(&mut self, steps: &[Step]) -> Result<Vec<FlowId>> {
        let mut fields = vec![Arc::new(Field::new("step", DataType::Int64, false))];
        // The step and the column that each further field comes from.
        let mut origins = Vec::new();
        for (index, (step, _)) in steps.iter().enumerate() {
            for (column, field) in
                step.joined().into_iter().flat_map(|schema| schema.fields()).enumerate()
            {
                fields.push(nullable_field(field));
                origins.push((index, column));
            }
        }
        let schema = schema_of(fields);
        let mut nodes = Vec::new();
        for (index, (_, joined)) in steps.iter().enumerate() {
            let mut exprs = vec![lit(index as i64)];
            for ((step, column), field) in origins.iter().zip(&schema.fields()[1..]) {
                exprs.push(if *step == index {
                    Arc::new(Column::new(field.name(), *column))
                } else {
                    lit(ScalarValue::try_from(field.data_type())?)
                });
            }
            let project = OperatorSpec::Project(exprs);
            nodes.extend(joined.iter().map(|input| {
                self.flow.chain(*input, project.clone(), Arc::clone(&schema), |_| None)
            }));
        }
        Ok(nodes)
    }
}

fn dropping_all(schema: SchemaRef) -> Step {
    let spec = OperatorSpec::Filter(lit(false));
    let node =
        OperatorNode { id: OperatorId(0), spec, inputs: vec![Arc::clone(&schema)], output: schema };
    (RecursionStep { node, port: 0 }, Vec::new())
}

fn nullable(schema: &DFSchema) -> SchemaRef {
    schema_of(schema.fields().iter().map(nullable_field).collect())
}

fn nullable_field(field: &FieldRef) -> FieldRef {
    Arc::new(Field::clone(field).with_nullable(true))
}
