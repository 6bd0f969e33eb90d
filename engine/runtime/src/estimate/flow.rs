//! The estimated rows between two nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use rainstorm_core::{Error, Result};

use super::Sample;
use super::distinct::{distinct_in, remaining};

/// The node of a source, and one of its columns.
pub(super) type Origin = (usize, usize);

/// A source that contributes to a flow.
#[derive(Clone)]
pub(super) struct Input {
    sample: Rc<Sample>,
    /// How many of its rows still contribute.
    kept_rows: f64,
}

/// The rows that a node emits.
#[derive(Clone)]
pub(super) struct Flow {
    pub(super) rows: f64,
    /// Rows like them. Its two halves come from different blocks.
    pub(super) sample: RecordBatch,
    /// Whether the sample is all the rows.
    pub(super) is_whole: bool,
    /// For each column, the columns of sources that determine it.
    pub(super) origins: Vec<BTreeSet<Origin>>,
    pub(super) inputs: BTreeMap<usize, Input>,
}

impl Flow {
    pub(super) fn of_input(node: usize, schema: &SchemaRef, sample: &Sample) -> Result<Self> {
        let (rows, sampled) = (sample.rows as f64, concatenated(schema, &sample.blocks)?);
        let input = Input { sample: Rc::new(sample.clone()), kept_rows: rows };
        Ok(Self {
            rows,
            is_whole: sampled.num_rows() as u64 >= sample.rows,
            sample: sampled,
            origins: (0..schema.fields().len()).map(|column| [(node, column)].into()).collect(),
            inputs: [(node, input)].into(),
        })
    }

    /// Returns the UNION ALL of flows.
    pub(super) fn union(flows: &[&Self], schema: &SchemaRef) -> Result<Self> {
        if let [only] = flows {
            return Ok(Self::clone(only));
        }
        let origins =
            |column: usize| flows.iter().flat_map(|flow| flow.origins[column].clone()).collect();
        Ok(Self {
            rows: flows.iter().map(|flow| flow.rows).sum(),
            sample: concatenated(schema, flows.iter().map(|flow| &flow.sample))?,
            is_whole: flows.iter().all(|flow| flow.is_whole),
            origins: (0..schema.fields().len()).map(origins).collect(),
            inputs: flows.iter().flat_map(|flow| flow.inputs.clone()).collect(),
        })
    }

    /// Returns as many rows with other columns, each of which depends on some of the present ones.
    pub(super) fn with_output(&self, sample: RecordBatch, sources: &[Vec<usize>]) -> Self {
        let origins = sources.iter().map(|columns| self.origins_of(columns)).collect();
        Self { sample, origins, ..self.clone() }
    }

    /// Returns the rows that pass a condition, given those of the sample that do.
    pub(super) fn filtered(&self, passed: RecordBatch) -> Self {
        let sampled = self.sample.num_rows();
        if passed.num_rows() == 0 && sampled > 0 && !self.is_whole {
            // Such rows are too rare for the sample.
            return Self { sample: self.sample.slice(0, 1), ..self.thinned(0.5 / sampled as f64) };
        }
        let share = passed.num_rows() as f64 / sampled.max(1) as f64;
        Self { sample: passed, ..self.thinned(share) }
    }

    /// Returns a random share of the rows. The sample stays.
    pub(super) fn thinned(&self, share: f64) -> Self {
        let mut flow = Self { rows: self.rows * share, ..self.clone() };
        for input in flow.inputs.values_mut() {
            input.kept_rows = remaining(input.kept_rows, self.rows, share);
        }
        flow
    }

    pub(super) fn all_columns(&self) -> Vec<usize> {
        (0..self.origins.len()).collect()
    }

    /// Estimates the distinct values of some columns.
    pub(super) fn distinct(&self, columns: &[usize]) -> Result<f64> {
        let sampled = distinct_in(&self.sample, columns)?;
        let half = self.sample.slice(0, self.sample.num_rows() / 2);
        if self.is_whole || sampled <= 1.05 * distinct_in(&half, columns)? {
            return Ok(sampled.min(self.rows));
        }
        let (by_input, mut combinations) = (self.columns_by_input(columns), 1.0);
        for (input, columns) in &by_input {
            let rows = input.sample.rows as f64;
            combinations *=
                remaining(input.sample.distinct(columns)?, rows, input.kept_rows / rows);
        }
        if by_input.len() > 1 {
            // Each row draws one of them.
            combinations *= -(-self.rows / combinations).exp_m1();
        }
        if 4.0 * sampled <= self.sample.num_rows() as f64 {
            // An expression such as the day of a time has far fewer values than its columns.
            let share: f64 = by_input.iter().map(|(input, _)| input.sample.share()).product();
            combinations = combinations.min(sampled / share);
        }
        Ok(combinations.min(self.rows))
    }

    /// Estimates the distinct values that some columns would have without any condition.
    pub(super) fn domain(&self, columns: &[usize]) -> Result<f64> {
        let by_input = self.columns_by_input(columns).into_iter();
        by_input.map(|(input, columns)| input.sample.distinct(&columns)).product()
    }

    /// Returns how many more distinct values the columns have than they have in the sample.
    pub(super) fn scale(&self, columns: &[usize]) -> Result<f64> {
        Ok(self.distinct(columns)? / distinct_in(&self.sample, columns)?.max(1.0))
    }

    /// Returns whether some columns are nearly a key of one source.
    pub(super) fn is_key(&self, columns: &[usize]) -> Result<bool> {
        Ok(match self.columns_by_input(columns).as_slice() {
            [(input, columns)] => input.sample.distinct(columns)? > 0.9 * input.sample.rows as f64,
            _ => false,
        })
    }

    fn origins_of(&self, columns: &[usize]) -> BTreeSet<Origin> {
        columns.iter().flat_map(|column| &self.origins[*column]).copied().collect()
    }

    fn columns_by_input(&self, columns: &[usize]) -> Vec<(&Input, Vec<usize>)> {
        let mut by_node = BTreeMap::<usize, Vec<usize>>::new();
        for (node, column) in self.origins_of(columns) {
            by_node.entry(node).or_default().push(column);
        }
        by_node.into_iter().map(|(node, columns)| (&self.inputs[&node], columns)).collect()
    }
}

pub(super) fn concatenated<'a>(
    schema: &SchemaRef,
    batches: impl IntoIterator<Item = &'a RecordBatch>,
) -> Result<RecordBatch> {
    concat_batches(schema, batches).map_err(failed)
}

pub(super) fn failed(error: ArrowError) -> Error {
    Error::compute("estimate a view", error)
}
