//! `ExternalLookupJoin`: a stream joined with rows that a connector looks up.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::compute::cast;
use arrow::datatypes::{Field, Schema, SchemaRef};
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::graph::{ExternalLookupSpec, OperatorNode};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::lookup_join::LookupJoin;
use crate::operator::{Operator, OperatorContext, Output, build};
use crate::state::{StateReader, StateWriter};

/// For each batch, [asks its task](Output::request) for the table's rows with the batch's keys, and
/// then joins the two. The answer may have further rows.
///
/// State: none.
pub(crate) struct ExternalLookupJoin {
    /// The input columns that are looked up, and their types in the table.
    keys: (Vec<usize>, SchemaRef),
    steps: Vec<Box<dyn Operator>>,
    join: LookupJoin,
    /// The batches that wait for their answers, each with its processing time.
    waiting: VecDeque<(Batch, TimestampMs)>,
}

impl ExternalLookupJoin {
    pub(crate) fn new(
        spec: &ExternalLookupSpec,
        node: &OperatorNode,
        context: &OperatorContext,
    ) -> Result<Self> {
        let table = spec.table.source().schema;
        let field = |column: usize| table.field(column).clone().with_nullable(true);
        let fields: Vec<Field> = spec.table_keys().into_iter().map(field).collect();
        let outputs = spec.steps.iter().skip(1).map(|(input, _)| input).chain([&spec.rows]);
        let steps = spec.steps.iter().zip(outputs).map(|((input, step), output)| {
            let (inputs, output) = (vec![Arc::clone(input)], Arc::clone(output));
            build(&OperatorNode { id: node.id, spec: step.clone(), inputs, output }, context)
        });
        Ok(Self {
            keys: (spec.keys.iter().map(|(own, _)| *own).collect(), Arc::new(Schema::new(fields))),
            steps: steps.collect::<Result<_>>()?,
            join: LookupJoin::new(&spec.join, &spec.join_node(node), context)?,
            waiting: VecDeque::new(),
        })
    }

    /// Returns the keys of rows in the table's types. A value that has no such type becomes NULL.
    fn keys_of(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        let (columns, schema) = &self.keys;
        let columns = columns.iter().zip(schema.fields());
        let columns = columns.map(|(column, field)| cast(rows.column(*column), field.data_type()));
        (columns.collect::<Result<_, _>>())
            .and_then(|columns| record_batch(Arc::clone(schema), columns, rows.num_rows()))
            .map_err(|error| Error::compute("compute the keys of a lookup", error))
    }

    fn through_steps(&mut self, found: Vec<RecordBatch>, now: TimestampMs) -> Result<Vec<Batch>> {
        let mut batches: Vec<Batch> = found.into_iter().map(Batch::insert).collect();
        for step in &mut self.steps {
            let mut out = Output::default();
            batches.into_iter().try_for_each(|batch| step.process(0, batch, now, &mut out))?;
            batches = out.drain().collect();
        }
        Ok(batches)
    }
}

impl Operator for ExternalLookupJoin {
    fn process(
        &mut self,
        _port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        out.request(self.keys_of(batch.rows())?);
        self.waiting.push_back((batch, now));
        Ok(())
    }

    fn answer(&mut self, found: Option<Vec<RecordBatch>>, out: &mut Output) -> Result<()> {
        let Some((batch, now)) = self.waiting.pop_front() else { return Ok(()) };
        if let Some(found) = found {
            let rows = self.through_steps(found, now)?;
            self.join.replace_table(&rows)?;
        }
        self.join.process(0, batch, now, out)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        self.join.resume(out)
    }

    fn snapshot(&mut self, _writer: &mut StateWriter) -> Result<()> {
        Ok(())
    }

    fn restore(&mut self, _state: &StateReader) -> Result<()> {
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.join.memory_bytes()
            + self.waiting.iter().map(|(batch, _)| batch.memory_bytes()).sum::<usize>()
    }
}
