//! The parts of a job graph that deal with rejected rows: row checks and side outputs.
//!
//! Neither takes part in operator ids, so a job can gain them when it is restored. Both are marked
//! in the metadata of a schema, because the structs of the graph cannot gain fields.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::Column;

use super::{
    ChangelogMode, CollectErrorsSpec, Edge, JobGraph, OperatorNode, OperatorSpec, Partitioning,
    SinkSpec, SourceSpec, Stage,
};
use crate::{Error, OperatorId, Result, StageId};

/// Marks the output of the projection that computes the row checks.
const CHECKS_KEY: &str = "rainstorm.checks";
/// Marks the schema of a side edge, with the kind of its rows.
const SIDE_OUTPUT_KEY: &str = "rainstorm.side-output";

/// An expression that must succeed for a row to be accepted. Its value is not used.
#[derive(Debug, Clone)]
pub struct RowCheck {
    /// What the expression computes, for messages, such as `computed column 'total'`.
    pub subject: String,
    /// The expression, over [`SourceSpec::schema`].
    pub expr: PhysicalExprRef,
}

impl SourceSpec {
    /// The table of the source that numbers the rows of a VALUES.
    #[doc(hidden)]
    pub const VALUES: &str = "VALUES";

    /// Makes the source reject the rows on which one of these checks fails. They become the first
    /// two steps of [`prepare`](Self::prepare): one appends their values, and one removes them.
    ///
    /// # Errors
    /// `Compute` if an expression does not fit the schema.
    pub fn add_checks(&mut self, checks: Vec<RowCheck>) -> Result<()> {
        if checks.is_empty() {
            return Ok(());
        }
        let mut fields = self.schema.fields().to_vec();
        let column = |(index, field): (usize, &Arc<Field>)| -> PhysicalExprRef {
            Arc::new(Column::new(field.name(), index))
        };
        let columns: Vec<_> = fields.iter().enumerate().map(column).collect();
        let mut exprs = columns.clone();
        for RowCheck { subject, expr } in checks {
            let data_type = expr.data_type(&self.schema);
            let data_type = data_type.map_err(|error| Error::compute("plan a check", error))?;
            fields.push(Arc::new(Field::new(subject, data_type, true)));
            exprs.push(expr);
        }
        let mark = HashMap::from([(CHECKS_KEY.to_owned(), String::new())]);
        let checked = Arc::new(Schema::new_with_metadata(fields, mark));
        let step = |exprs, input: &SchemaRef, output: &SchemaRef| OperatorNode {
            id: OperatorId(0),
            spec: OperatorSpec::Project(exprs),
            inputs: vec![Arc::clone(input)],
            output: Arc::clone(output),
        };
        let steps = [step(exprs, &self.schema, &checked), step(columns, &checked, &self.schema)];
        self.prepare.splice(..0, steps);
        Ok(())
    }

    /// Returns the checks that decide which rows are rejected.
    #[must_use]
    pub fn checks(&self) -> Vec<RowCheck> {
        let Some(OperatorNode { spec: OperatorSpec::Project(exprs), output, .. }) =
            self.checking_step()
        else {
            return Vec::new();
        };
        let appended = exprs.iter().zip(output.fields()).skip(self.schema.fields().len());
        appended
            .map(|(expr, field)| RowCheck { subject: field.name().clone(), expr: Arc::clone(expr) })
            .collect()
    }

    /// Returns the steps of [`prepare`](Self::prepare) that follow the checks.
    #[must_use]
    pub fn steps(&self) -> &[OperatorNode] {
        let first = if self.checking_step().is_some() { 2 } else { 0 };
        self.prepare.get(first..).unwrap_or_default()
    }

    fn checking_step(&self) -> Option<&OperatorNode> {
        self.prepare.first().filter(|step| step.output.metadata().contains_key(CHECKS_KEY))
    }
}

/// The rows that a stage sends to a dead-letter table, beside its output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum SideOutput {
    /// The rows that its source rejects.
    Rejected,
    /// The rows that its operators drop because they are late.
    Late,
    /// The rows that its sink cannot write.
    Unwritable,
    /// The rows on which a Python function raises an exception.
    Failed,
    /// The rows that a view with `ON ERROR SKIP` leaves out.
    Skipped,
}

impl SideOutput {
    /// Returns the name in EXPLAIN, and in the column `kind` of a dead-letter table.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Rejected => "rejected",
            Self::Late => "late",
            Self::Unwritable => "unwritable",
            Self::Failed => "failed",
            Self::Skipped => "skipped",
        }
    }
}

impl Edge {
    /// Returns the kind of dead letters that the edge carries, or `None` for an ordinary edge.
    #[must_use]
    pub fn side_output(&self) -> Option<SideOutput> {
        let name = self.schema.metadata().get(SIDE_OUTPUT_KEY)?;
        let all = [
            SideOutput::Rejected,
            SideOutput::Late,
            SideOutput::Unwritable,
            SideOutput::Failed,
            SideOutput::Skipped,
        ];
        all.into_iter().find(|kind| kind.name() == name)
    }
}

impl JobGraph {
    /// Appends a stage that writes these side outputs of other stages to a dead-letter table.
    pub fn add_dead_letter_stage(&mut self, sink: SinkSpec, inputs: &[(StageId, SideOutput)]) {
        self.add_side_stage(None, sink, inputs);
    }

    /// Makes a view skip the rows that fail, and appends the stage that writes them to `sink`. The table of
    /// a lookup join is read past barriers, so its stages cannot take part.
    #[doc(hidden)]
    pub fn add_errors_stage(&mut self, spec: CollectErrorsSpec, sink: SinkSpec) {
        let stages = self.stages.iter().map(|stage| stage.id);
        let inputs: Vec<_> = stages
            .filter(|id| !self.is_dead_letter_stage(*id) && !self.is_table_of_lookup(*id))
            .map(|id| (id, SideOutput::Skipped))
            .collect();
        let collector = OperatorNode {
            id: OperatorId(0),
            spec: OperatorSpec::CollectErrors(spec),
            inputs: vec![CollectErrorsSpec::input()],
            output: CollectErrorsSpec::output(),
        };
        self.add_side_stage(Some(collector), sink, &inputs);
    }

    /// Returns the stage that writes the errors of a view, if the job has one.
    #[doc(hidden)]
    #[must_use]
    pub fn errors_stage(&self) -> Option<&Stage> {
        let edge =
            self.edges.iter().find(|edge| edge.side_output() == Some(SideOutput::Skipped))?;
        Some(self.stage(edge.to))
    }

    fn add_side_stage(
        &mut self,
        operator: Option<OperatorNode>,
        sink: SinkSpec,
        inputs: &[(StageId, SideOutput)],
    ) {
        let fields = operator.as_ref().map_or(&sink.schema, |node| &node.inputs[0]).fields();
        let id = StageId(self.stages.len() as u32);
        for (from, kind) in inputs {
            let mark = HashMap::from([(SIDE_OUTPUT_KEY.to_owned(), kind.name().to_owned())]);
            self.edges.push(Edge {
                from: *from,
                to: id,
                port: 0,
                partitioning: Partitioning::RoundRobin,
                schema: Arc::new(Schema::new_with_metadata(fields.clone(), mark)),
                changelog: ChangelogMode::AppendOnly,
            });
        }
        let chain = Vec::from_iter(operator);
        self.stages.push(Stage { id, parallelism: 1, source: None, chain, sink: Some(sink) });
    }

    /// Returns the side edges that leave a stage, with their kinds.
    pub fn side_outputs(&self, id: StageId) -> impl Iterator<Item = (SideOutput, &Edge)> {
        let leaving = self.edges.iter().filter(move |edge| edge.from == id);
        leaving.filter_map(|edge| Some((edge.side_output()?, edge)))
    }

    /// Returns whether a stage has a side output of this kind.
    #[must_use]
    pub fn has_side_output(&self, id: StageId, kind: SideOutput) -> bool {
        self.side_outputs(id).any(|(found, _)| found == kind)
    }

    /// Returns whether the job writes a dead-letter table.
    #[must_use]
    pub fn has_dead_letters(&self) -> bool {
        self.edges.iter().any(|edge| edge.side_output().is_some())
    }

    /// Returns whether a stage writes a dead-letter table.
    #[must_use]
    pub fn is_dead_letter_stage(&self, id: StageId) -> bool {
        self.inputs(id).any(|edge| edge.side_output().is_some())
    }

    /// Returns the sources whose rows reach a stage, in the order of the stages.
    #[must_use]
    pub fn sources_of(&self, id: StageId) -> Vec<&SourceSpec> {
        let mut feeds = vec![false; self.stages.len()];
        feeds[id.index()] = true;
        for stage in self.stages.iter().rev() {
            if feeds[stage.id.index()] {
                self.inputs(stage.id).for_each(|edge| feeds[edge.from.index()] = true);
            }
        }
        let feeding = self.stages.iter().filter(|stage| feeds[stage.id.index()]);
        feeding.filter_map(|stage| stage.source.as_ref()).collect()
    }

    /// Returns whether an operator of a stage can drop rows because they are late.
    #[must_use]
    pub fn drops_late_rows(&self, id: StageId) -> bool {
        self.stage(id).chain.iter().any(|node| node.spec.drops_late_rows())
    }
}
