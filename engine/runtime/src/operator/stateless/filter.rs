//! `Filter`: the rows that satisfy a predicate.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray};
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::by_key::{TRUNCATION, first_truncation};
use rainstorm_core::memory::generated;
use rainstorm_core::{Error, Result};

use crate::operator::{Output, Transform};

/// Keeps the rows that satisfy a predicate, with their weights. If all do, the batch is forwarded
/// without a copy. It has no state.
pub(crate) struct Filter {
    predicate: Arc<dyn PhysicalExpr>,
}

impl Filter {
    /// Creates a filter by a boolean expression.
    pub(crate) fn new(predicate: &Arc<dyn PhysicalExpr>) -> Self {
        Self { predicate: Arc::clone(predicate) }
    }

    fn evaluate(&self, batch: &Batch) -> Result<ArrayRef> {
        generated::evaluate(&self.predicate, batch.rows())
            .and_then(|value| value.into_array(batch.num_rows()))
            .map_err(|error| Error::expression(&self.predicate, batch.rows().schema_ref(), error))
    }
}

impl Transform for Filter {
    fn transform(&mut self, batch: Batch, out: &mut Output) -> Result<()> {
        let Some((batch, mask)) = out.failures.evaluate(batch, |rows| self.evaluate(rows))? else {
            return Ok(());
        };
        let Some(mask) = mask.as_boolean_opt() else {
            let kind = mask.data_type();
            return Err(Error::Internal(format!("the filter {} is a {kind}", self.predicate)));
        };
        if let Some(weights) = batch.weights().filter(|_| first_truncation(&batch).is_some()) {
            let rows = mask.iter().zip(weights.values());
            let kept = rows.map(|(passes, weight)| passes == Some(true) || *weight == TRUNCATION);
            return out.push(batch.filter(&BooleanArray::from(kept.collect::<Vec<_>>()))?);
        }
        match mask.true_count() {
            count if count == batch.num_rows() => out.push(batch),
            0 => Ok(()),
            _ => out.push(batch.filter(mask)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use datafusion::logical_expr::Operator::Gt;
    use datafusion::physical_expr::expressions::{BinaryExpr, Column, lit};
    use rainstorm_core::graph::OperatorSpec;

    use super::*;
    use crate::operator::testing::{Harness, batch, schema};

    fn above_one() -> Arc<dyn PhysicalExpr> {
        Arc::new(BinaryExpr::new(Arc::new(Column::new("a", 0)), Gt, lit(1_i64)))
    }

    #[test]
    fn rows_are_kept_where_the_condition_is_true() {
        let mut test =
            Harness::new(OperatorSpec::Filter(above_one()), &["a:int b:text"], "a:int b:text");
        test.rows(
            "+ 1 one
             - 2 two
             + ~ null
             + 3 three",
        );
        test.expect(
            "- 2 two
             + 3 three",
        );
        test.rows("+ 0 none");
        test.expect("");
    }

    #[test]
    fn a_batch_that_is_kept_whole_is_not_copied() {
        let rows = batch(&schema("a:int"), "+ 2\n+ 3");
        let column = Arc::clone(rows.column(0));
        let mut out = Output::default();
        Filter::new(&above_one()).transform(rows, &mut out).unwrap();
        let kept = out.drain().next().unwrap();
        assert!(Arc::ptr_eq(kept.column(0), &column));
    }
}
