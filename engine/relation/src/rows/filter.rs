//! Selects rows by columns that the reader may not have asked for.

use std::sync::Arc;

use arrow::array::{AsArray, BooleanArray, RecordBatch};
use arrow::datatypes::{FieldRef, Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::{collect_columns, conjunction, reassign_expr_columns};
use rainstorm_core::batch::Batch;
use rainstorm_core::memory::generated;
use rainstorm_core::{Error, Result};

use super::columns::{columns_where, conform};

type Test = dyn Fn(&RecordBatch) -> Result<BooleanArray> + Send + Sync;

/// A test of rows.
#[derive(Clone)]
pub(crate) struct Selector {
    /// The columns that the test needs.
    pub(crate) columns: SchemaRef,
    pub(crate) test: Arc<Test>,
}

impl Selector {
    pub(crate) fn apply(&self, batch: &Batch) -> Result<Batch> {
        batch.filter(&(self.test)(batch.rows())?)
    }
}

/// A condition on the columns of a table.
#[derive(Debug, Clone)]
pub(crate) struct Filter {
    /// Over `columns`.
    pub(crate) expr: Arc<dyn PhysicalExpr>,
    pub(crate) columns: SchemaRef,
}

impl Filter {
    /// Joins conditions that name columns of `table`. Returns `None` if there are none.
    pub(crate) fn all(
        conditions: Vec<Arc<dyn PhysicalExpr>>,
        table: &Schema,
    ) -> Result<Option<Self>> {
        if conditions.is_empty() {
            return Ok(None);
        }
        let expr = conjunction(conditions);
        let used = collect_columns(&expr);
        let is_used = |field: &FieldRef| used.iter().any(|column| column.name() == field.name());
        let columns = columns_where(table, is_used);
        let expr = reassign_expr_columns(expr, &columns).map_err(failed)?;
        Ok(Some(Self { expr, columns }))
    }

    /// Returns whether a Parquet reader can apply it.
    pub(crate) fn can_be_pushed(&self) -> bool {
        let fields = self.columns.fields();
        !fields.is_empty() && fields.iter().all(|field| !field.data_type().is_nested())
    }

    pub(crate) fn selector(&self) -> Selector {
        let Self { expr, columns } = self.clone();
        let test = move |rows: &RecordBatch| -> Result<BooleanArray> {
            let met = generated::evaluate(&expr, &conform(rows, &columns)?).map_err(failed)?;
            let met = met.into_array(rows.num_rows()).map_err(failed)?;
            let none = || BooleanArray::new_null(rows.num_rows());
            Ok(met.as_boolean_opt().cloned().unwrap_or_else(none))
        };
        Selector { columns: Arc::clone(&self.columns), test: Arc::new(test) }
    }
}

fn failed(error: datafusion::error::DataFusionError) -> Error {
    Error::compute("filter the rows of a table", error)
}
