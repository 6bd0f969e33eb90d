//! SUM and AVG of floats for the sliding frames of updating rows.
//!
//! Their results depend only on the rows of a frame, and not on those before it. A change can therefore be
//! computed from the rows near it.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _};
use arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{ScalarValue, internal_err};
use datafusion::error::Result;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};
use rainstorm_core::wording::function_names::{EXACT_AVG, EXACT_SUM, aggregate_name};

use super::{ExactMoments, Statistic};

pub(crate) fn functions() -> Vec<Arc<AggregateUDF>> {
    ["sum", "avg"].into_iter().filter_map(exact_variant).collect()
}

/// Returns the variant of an aggregate function for DOUBLE values, if it has one.
#[must_use]
pub fn exact_variant(function: &str) -> Option<Arc<AggregateUDF>> {
    let name = [EXACT_SUM, EXACT_AVG]
        .into_iter()
        .find(|name| aggregate_name(name) == aggregate_name(function))?;
    let signature = Signature::exact(vec![DataType::Float64], Volatility::Immutable);
    Some(Arc::new(Exact { name, signature }.into()))
}

/// Returns whether a function is such a variant.
#[must_use]
pub fn is_exact_variant(function: &str) -> bool {
    [EXACT_SUM, EXACT_AVG].contains(&function)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Exact {
    name: &'static str,
    signature: Signature,
}

impl AggregateUDFImpl for Exact {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _types: &[DataType]) -> Result<DataType> {
        Ok(DataType::Float64)
    }

    fn accumulator(&self, _args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let statistic = if self.name == EXACT_SUM { Statistic::Sum } else { Statistic::Average };
        Ok(Box::new(Frame { statistic, moments: ExactMoments::default() }))
    }
}

#[derive(Debug)]
struct Frame {
    statistic: Statistic,
    moments: ExactMoments,
}

impl Frame {
    fn add(&mut self, values: &[ArrayRef], weight: i64) -> Result<()> {
        let Some(values) = values[0].as_primitive_opt::<Float64Type>() else {
            return internal_err!("an exact sum of {}", values[0].data_type());
        };
        values.iter().flatten().for_each(|value| self.moments.add(value, weight, self.statistic));
        Ok(())
    }
}

impl Accumulator for Frame {
    fn update_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add(values, 1)
    }

    fn retract_batch(&mut self, values: &[ArrayRef]) -> Result<()> {
        self.add(values, -1)
    }

    fn supports_retract_batch(&self) -> bool {
        true
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64(self.moments.result(self.statistic)))
    }

    fn size(&self) -> usize {
        size_of::<Self>() + self.moments.heap_bytes()
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        internal_err!("a window frame has no partial state")
    }

    fn merge_batch(&mut self, _states: &[ArrayRef]) -> Result<()> {
        internal_err!("a window frame has no partial state")
    }
}
