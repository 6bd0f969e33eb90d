//! Builds the output of a temporal join from the left rows and their versions.

use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{filter, take_arrays};
use arrow::datatypes::{SchemaRef, UInt32Type};
use arrow::error::ArrowError;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::memory::generated;
use rainstorm_core::{Error, Result};

use crate::state::table::timed_rows::TimedRows;

/// The type, the residual predicate and the output columns of a join.
pub(super) struct Pairing {
    pub(super) is_outer: bool,
    pub(super) filter: Option<PhysicalExprRef>,
    pub(super) output: SchemaRef,
}

impl Pairing {
    /// Joins each row with its version, if it has one. The rows keep their order and weights.
    pub(super) fn join(
        &self,
        left: &Batch,
        chosen: &[Option<u32>],
        versions: &TimedRows,
    ) -> Result<Batch> {
        let right = versions.decode(&chosen.iter().flatten().copied().collect::<Vec<_>>())?;
        let matched = (0..).zip(chosen).filter(|(_, version)| version.is_some());
        let matched = UInt32Array::from_iter_values(matched.map(|(row, _)| row));
        let pairs = if matched.len() == chosen.len() { left.clone() } else { left.take(&matched)? };
        let pairs = pairs.with_rows(self.beside(pairs.rows(), &right)?)?;
        let passes = self.filter.as_ref().map(|it| evaluate(it, pairs.rows())).transpose()?;
        let pairs = passes.as_ref().map_or(Ok(pairs.clone()), |passes| pairs.filter(passes))?;
        if !self.is_outer || pairs.num_rows() == left.num_rows() {
            return Ok(pairs);
        }
        let kept = passes.map(|passes| filter(&matched, &passes)).transpose().map_err(failed)?;
        let kept = kept.as_ref().map_or(&matched, AsArray::as_primitive::<UInt32Type>);
        let mut places = vec![None; left.num_rows()];
        for (place, row) in (0..).zip(kept.values()) {
            places[*row as usize] = Some(place);
        }
        let right = &pairs.rows().columns()[left.rows().num_columns()..];
        let right = take_arrays(right, &UInt32Array::from(places), None).map_err(failed)?;
        let columns = [left.rows().columns(), &right].concat();
        let rows = record_batch(Arc::clone(&self.output), columns, left.num_rows());
        left.with_rows(rows.map_err(failed)?)
    }

    fn beside(&self, left: &RecordBatch, right: &RecordBatch) -> Result<RecordBatch> {
        let columns = [left.columns(), right.columns()].concat();
        record_batch(Arc::clone(&self.output), columns, left.num_rows()).map_err(failed)
    }
}

fn evaluate(predicate: &PhysicalExprRef, rows: &RecordBatch) -> Result<BooleanArray> {
    let result =
        generated::evaluate(predicate, rows).and_then(|value| value.into_array(rows.num_rows()));
    let result = result.map_err(|error| Error::expression(predicate, rows.schema_ref(), error))?;
    Ok(result.as_boolean().clone())
}

fn failed(error: ArrowError) -> Error {
    Error::compute("build the output of a join", error)
}
