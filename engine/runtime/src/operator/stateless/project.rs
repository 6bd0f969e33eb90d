//! `Project`: one output column per expression.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::{Field, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::memory::generated;
use rainstorm_core::{Error, Result};
use rainstorm_functions::JOIN_KEY;

use crate::operator::{Output, Transform};

/// Computes output columns from input columns. A column reference is not copied. It has no state.
pub(crate) struct Project {
    exprs: Vec<Arc<dyn PhysicalExpr>>,
    schema: SchemaRef,
    /// Whether only the key of a retraction is used.
    has_deletions: bool,
    /// The same projection with substitutes for the keys of an outer join, if it computes such keys.
    without_keys: Option<Box<Self>>,
}

impl Project {
    /// Creates a projection.
    ///
    /// # Errors
    /// `Internal` unless there is one expression per column of `schema`.
    pub(crate) fn new(exprs: &[Arc<dyn PhysicalExpr>], schema: &SchemaRef) -> Result<Self> {
        if exprs.len() != schema.fields().len() {
            let columns = schema.fields().len();
            return Err(Error::Internal(format!("{} expressions, {columns} columns", exprs.len())));
        }
        let plain = |exprs| Self {
            exprs,
            schema: Arc::clone(schema),
            has_deletions: false,
            without_keys: None,
        };
        let substituted = exprs.iter().map(|expr| substitute_of(expr).unwrap_or(expr)).cloned();
        let has_keys = exprs.iter().any(|expr| substitute_of(expr).is_some());
        let without_keys = has_keys.then(|| Box::new(plain(substituted.collect())));
        Ok(Self { without_keys, ..plain(exprs.to_vec()) })
    }

    fn evaluate(&self, batch: &Batch) -> Result<RecordBatch> {
        let rows = batch.rows();
        let mut columns = Vec::with_capacity(self.exprs.len());
        for (expr, field) in self.exprs.iter().zip(self.schema.fields()) {
            let column = generated::evaluate(expr, rows)
                .and_then(|value| value.into_array(rows.num_rows()))
                .or_else(|error| {
                    let weights = batch.weights().filter(|_| self.has_deletions).ok_or(error)?;
                    let insertions = BooleanArray::from_unary(weights, |weight| weight > 0);
                    evaluate_only(expr.as_ref(), batch, &insertions, field)
                })
                .map_err(|error| Error::expression(expr, rows.schema_ref(), error))?;
            columns.push(column);
        }
        // The row count is explicit because there may be no columns.
        record_batch(Arc::clone(&self.schema), columns, rows.num_rows())
            .map_err(|error| Error::compute("build the output of a projection", error))
    }
}

/// Returns the value that the key of an outer join has in a row whose error is skipped.
fn substitute_of(expr: &Arc<dyn PhysicalExpr>) -> Option<&Arc<dyn PhysicalExpr>> {
    expr.downcast_ref::<ScalarFunctionExpr>().filter(|call| call.name() == JOIN_KEY)?.args().get(1)
}

/// Evaluates an expression only for the chosen rows. The others get NULL, or a zero if the field is
/// not nullable.
fn evaluate_only(
    expr: &dyn PhysicalExpr,
    batch: &Batch,
    chosen: &BooleanArray,
    field: &Field,
) -> datafusion::error::Result<ArrayRef> {
    let values = expr.evaluate_selection(batch.rows(), chosen)?.into_array(batch.num_rows())?;
    if field.is_nullable() {
        return Ok(values);
    }
    Ok(zip(chosen, &values, &ScalarValue::new_default(field.data_type())?.to_scalar()?)?)
}

impl Transform for Project {
    fn transform(&mut self, batch: Batch, out: &mut Output) -> Result<()> {
        let compute = |rows: &Batch| self.evaluate(rows);
        if let Some(without_keys) = self.without_keys.as_ref().filter(|_| out.failures.skips()) {
            let runs =
                out.failures.evaluate_or(batch, &compute, &|rows| without_keys.evaluate(rows))?;
            return runs.into_iter().try_for_each(|(batch, rows)| out.push(batch.with_rows(rows)?));
        }
        let Some((batch, rows)) = out.failures.evaluate(batch, compute)? else { return Ok(()) };
        out.push(batch.with_rows(rows)?)
    }

    fn expect_deletions(&mut self) {
        self.has_deletions = true;
    }
}

#[cfg(test)]
mod tests {
    use datafusion::logical_expr::Operator::Plus;
    use datafusion::physical_expr::expressions::{BinaryExpr, Column, lit};
    use rainstorm_core::graph::OperatorSpec;

    use super::*;
    use crate::operator::testing::{Harness, schema};

    #[test]
    fn columns_are_computed_and_weights_kept() {
        let next = BinaryExpr::new(Arc::new(Column::new("a", 0)), Plus, lit(1_i64));
        let exprs: Vec<Arc<dyn PhysicalExpr>> = vec![Arc::new(Column::new("b", 1)), Arc::new(next)];
        let spec = OperatorSpec::Project(exprs);
        let mut test = Harness::new(spec, &["a:int b:text"], "b:text next:int");
        test.rows(
            "+ 1 x
             - 2 ~",
        );
        test.expect(
            "+ x 2
             - ~ 3",
        );
    }

    #[test]
    fn no_columns_are_still_as_many_rows() {
        let mut project = Project::new(&[], &schema("")).unwrap();
        let rows = crate::operator::testing::batch(&schema("a:int"), "+ 1\n+ 2");
        let mut out = Output::default();
        project.transform(rows, &mut out).unwrap();
        let projected = out.drain().next().unwrap();
        assert_eq!(projected.num_rows(), 2);
        assert_eq!(projected.rows().num_columns(), 0);
    }
}
