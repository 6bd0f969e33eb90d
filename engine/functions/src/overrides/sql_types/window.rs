//! Casts the result of a window function to a SQL type, and counts its memory.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::ArrayRef;
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::logical_expr::function::{
    ExpressionArgs, PartitionEvaluatorArgs, WindowUDFFieldArgs,
};
use datafusion::logical_expr::window_state::WindowAggState;
use datafusion::logical_expr::{
    LimitEffect, PartitionEvaluator, ReversedUDWF, Signature, WindowUDF, WindowUDFImpl,
};
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::memory::generated::Tally;

use super::{cast_to_planned, sql_type};

/// Wraps a window function so that its result has a SQL type.
pub(crate) fn sql_window(inner: Arc<WindowUDF>) -> Arc<WindowUDF> {
    Arc::new(WindowUDF::from(SqlWindow { inner }))
}

/// A window function whose result is cast to a SQL type.
#[derive(Debug, PartialEq, Eq, Hash)]
struct SqlWindow {
    inner: Arc<WindowUDF>,
}

impl WindowUDFImpl for SqlWindow {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn expressions(&self, args: ExpressionArgs) -> Vec<Arc<dyn PhysicalExpr>> {
        self.inner.expressions(args)
    }

    fn partition_evaluator(
        &self,
        args: PartitionEvaluatorArgs,
    ) -> Result<Box<dyn PartitionEvaluator>> {
        let inner = self.inner.partition_evaluator_factory(args)?;
        Ok(Box::new(SqlEvaluator(inner, RecentResults::default())))
    }

    fn field(&self, args: WindowUDFFieldArgs) -> Result<FieldRef> {
        let field = self.inner.field(args)?;
        Ok(Arc::new(Field::clone(&field).with_data_type(sql_type(field.data_type()))))
    }

    fn sort_options(&self) -> Option<SortOptions> {
        self.inner.sort_options()
    }

    fn coerce_types(&self, arg_types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(arg_types)
    }

    fn reverse_expr(&self) -> ReversedUDWF {
        match self.inner.reverse_expr() {
            ReversedUDWF::Reversed(reversed) => ReversedUDWF::Reversed(sql_window(reversed)),
            other => other,
        }
    }

    fn limit_effect(&self, args: &[Arc<dyn PhysicalExpr>]) -> LimitEffect {
        self.inner.inner().limit_effect(args)
    }
}

#[derive(Debug)]
struct SqlEvaluator(Box<dyn PartitionEvaluator>, RecentResults);

/// Counts the results for one batch of rows. `FIRST_VALUE` copies its value for each of them.
#[derive(Debug, Default)]
struct RecentResults {
    count: usize,
    bytes: Tally,
}

impl RecentResults {
    fn add(&mut self, result: &ScalarValue) -> Result<()> {
        if self.count == TARGET_BATCH_ROWS {
            *self = Self::default();
        }
        self.count += 1;
        // The column of all results is a second copy.
        Ok(self.bytes.add(2 * result.size())?)
    }
}

fn cast_values(values: &ArrayRef) -> Result<ArrayRef> {
    Ok(cast_to_planned(values, &sql_type(values.data_type()))?)
}

impl PartitionEvaluator for SqlEvaluator {
    fn memoize(&mut self, state: &mut WindowAggState) -> Result<()> {
        self.0.memoize(state)
    }

    fn get_range(&self, idx: usize, n_rows: usize) -> Result<Range<usize>> {
        self.0.get_range(idx, n_rows)
    }

    fn is_causal(&self) -> bool {
        self.0.is_causal()
    }

    fn evaluate_all(&mut self, values: &[ArrayRef], num_rows: usize) -> Result<ArrayRef> {
        cast_values(&self.0.evaluate_all(values, num_rows)?)
    }

    fn evaluate(&mut self, values: &[ArrayRef], range: &Range<usize>) -> Result<ScalarValue> {
        let value = self.0.evaluate(values, range)?;
        self.1.add(&value)?;
        let found = value.data_type();
        let planned = sql_type(&found);
        if planned == found { Ok(value) } else { value.cast_to(&planned) }
    }

    fn evaluate_all_with_rank(
        &self,
        num_rows: usize,
        ranks_in_partition: &[Range<usize>],
    ) -> Result<ArrayRef> {
        cast_values(&self.0.evaluate_all_with_rank(num_rows, ranks_in_partition)?)
    }

    fn supports_bounded_execution(&self) -> bool {
        self.0.supports_bounded_execution()
    }

    fn uses_window_frame(&self) -> bool {
        self.0.uses_window_frame()
    }

    fn include_rank(&self) -> bool {
        self.0.include_rank()
    }
}
