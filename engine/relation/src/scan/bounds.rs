//! Finds the files that may have a retracted row, by the ranges of some of its values.

use std::sync::Arc;

use arrow::array::Array as _;
use arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::error::DataFusionError;
use datafusion::functions_aggregate::min_max::{MaxAccumulator, MinAccumulator};
use datafusion::logical_expr::{Accumulator as _, Operator};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal};
use futures::TryStreamExt as _;
use rainstorm_core::{Error, Result};

use crate::rows::filter::Filter;
use crate::rows::input::Input;
use crate::stored::file_table::FileTable;
use crate::stored::files::Files;

/// The most columns whose ranges are tested.
const COLUMNS_MAX: usize = 4;

/// Returns the indices of the files that have a row which passes `filter` and is within the ranges of
/// the retractions. Parquet's statistics exclude most other files without reading a page.
pub(super) async fn candidates(
    table: &Arc<FileTable>,
    files: &Files,
    retractions: &[Input],
    filter: Option<&Filter>,
) -> Result<Vec<usize>> {
    let mut conditions =
        if table.is_parquet() { ranges(table, retractions).await? } else { Vec::new() };
    if conditions.is_empty() {
        return Ok((0..files.list.len()).collect());
    }
    conditions.extend(filter.map(|filter| Arc::clone(&filter.expr)));
    let (within, none) = (Filter::all(conditions, &table.columns)?, Arc::new(Schema::empty()));
    let mut candidates = Vec::new();
    for (index, file) in files.list.iter().enumerate() {
        let mut rows = table.input(file, within.as_ref()).read(&none);
        if rows.try_next().await?.is_some() {
            candidates.push(index);
        }
    }
    Ok(candidates)
}

/// Returns conditions that all rows of the inputs meet.
async fn ranges(table: &FileTable, inputs: &[Input]) -> Result<Vec<Arc<dyn PhysicalExpr>>> {
    let mut fields: Vec<FieldRef> = table.columns.fields().to_vec();
    fields.retain(|field| has_range(field.data_type()));
    fields.truncate(COLUMNS_MAX);
    // A column has none once it has a NULL.
    let mut ranges = Vec::new();
    for field in &fields {
        let least = MinAccumulator::try_new(field.data_type()).map_err(failed)?;
        ranges.push(Some((least, MaxAccumulator::try_new(field.data_type()).map_err(failed)?)));
    }
    let mut batches = Input::read_all(inputs.to_vec(), &Arc::new(Schema::new(fields.clone())));
    while let Some(batch) = batches.try_next().await? {
        for (range, column) in ranges.iter_mut().zip(batch.rows().columns()) {
            if column.null_count() > 0 {
                *range = None;
            }
            if let Some((least, greatest)) = range {
                least.update_batch(std::slice::from_ref(column)).map_err(failed)?;
                greatest.update_batch(std::slice::from_ref(column)).map_err(failed)?;
            }
        }
    }
    let mut conditions: Vec<Arc<dyn PhysicalExpr>> = Vec::new();
    for (index, (field, range)) in fields.iter().zip(ranges).enumerate() {
        let Some((mut least, mut greatest)) = range else { continue };
        for (operator, bound) in
            [(Operator::GtEq, least.evaluate()), (Operator::LtEq, greatest.evaluate())]
        {
            let column = Arc::new(Column::new(field.name(), index));
            let bound = Arc::new(Literal::new(bound.map_err(failed)?));
            conditions.push(Arc::new(BinaryExpr::new(column, operator, bound)));
        }
    }
    Ok(conditions)
}

fn has_range(data_type: &DataType) -> bool {
    data_type.is_integer()
        || matches!(
            data_type,
            DataType::Utf8View
                | DataType::Date32
                | DataType::Timestamp(..)
                | DataType::Decimal128(..)
        )
}

fn failed(error: DataFusionError) -> Error {
    Error::compute("find the deleted rows of a table", error)
}
