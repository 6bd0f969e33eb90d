//! Deeply nested expressions, evaluated as a list of small steps.
//!
//! DataFusion copies operands and derives the type of a subtree again at each level, which is
//! exponential in the depth. The planner therefore splits a deep expression into steps and hides
//! them in one call: `staged(description, steps, typed NULL, arguments…)`. A step reads the
//! arguments and earlier steps as columns. The last step is the result.
//!
//! Steps are lazy and memoized. A step is evaluated only for the rows that reach a reference to it,
//! so a CASE still guards its branches, and at most once per row.

mod evaluation;

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use arrow::datatypes::DataType;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use datafusion::common::{ScalarValue, internal_datafusion_err, internal_err};
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, TaskContext};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
use datafusion::prelude::SessionConfig;
use datafusion_proto::bytes::Serializeable;
use rainstorm_core::time::{ClockRef, SystemClock};
pub use rainstorm_core::wording::function_names::STAGED;

use self::evaluation::Program;
use crate::pattern_cache::PatternCache;
use crate::registry;

/// The description, the steps and the typed NULL come before the arguments.
const HEADER_ARGUMENTS: usize = 3;

/// Returns the name of the column through which a step reads an argument.
#[must_use]
pub fn argument_column(index: usize) -> String {
    format!("argument {index}")
}

/// Returns the name of the column through which a step reads an earlier step.
#[must_use]
pub fn step_column(index: usize) -> String {
    format!("step {index}")
}

/// Returns the call that evaluates `steps`, which are coerced and simplified. Plans and messages
/// show `description`, which must differ between different expressions.
///
/// # Errors
/// A step that cannot be serialized.
pub fn staged_call(
    description: &str,
    steps: &[Expr],
    result: &DataType,
    arguments: Vec<Expr>,
) -> Result<Expr> {
    let mut encoded = Vec::new();
    for step in steps {
        let bytes = step.to_bytes()?;
        encoded.extend((bytes.len() as u64).to_le_bytes());
        encoded.extend(bytes);
    }
    let header = [lit(description), lit(encoded), lit(ScalarValue::try_from(result)?)];
    Ok(function().call(header.into_iter().chain(arguments).collect()))
}

pub(crate) fn function() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Staged { signature: Signature::variadic_any(Volatility::Immutable) }))
}

fn decode(mut encoded: &[u8]) -> Result<Vec<Expr>> {
    let functions = scalar_functions();
    let mut steps = Vec::new();
    while let Some((length, rest)) = encoded.split_first_chunk() {
        let (step, rest) = rest
            .split_at_checked(u64::from_le_bytes(*length) as usize)
            .ok_or_else(|| internal_datafusion_err!("the steps of {STAGED} are truncated"))?;
        steps.push(Expr::from_bytes_with_ctx(step, &functions)?);
        encoded = rest;
    }
    Ok(steps)
}

/// Returns the functions that steps call. The current time is always an argument, so the clock is
/// never read.
fn scalar_functions() -> TaskContext {
    let clock: ClockRef = Arc::new(SystemClock);
    let registry = registry(&clock);
    let names = Vec::from_iter(registry.udfs());
    let functions = names.iter().filter_map(|name| registry.scalar(name));
    TaskContext::new(
        None,
        STAGED.to_owned(),
        SessionConfig::default(),
        functions.map(|function| (function.name().to_owned(), function)).collect(),
        HashMap::new(),
        HashMap::new(),
        HashMap::new(),
        Arc::default(),
    )
}

thread_local! {
    static COMPILED: RefCell<PatternCache<Program>> = const { RefCell::new(PatternCache::new()) };
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Staged {
    signature: Signature,
}

impl ScalarUDFImpl for Staged {
    fn name(&self) -> &'static str {
        STAGED
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        let shown = args.iter().take(1).chain(args.iter().skip(HEADER_ARGUMENTS));
        let shown: Vec<String> = shown.map(|arg| arg.schema_name().to_string()).collect();
        Ok(format!("{STAGED}({})", shown.join(", ")))
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let [_, _, result, ..] = types else { return internal_err!("{STAGED} has no type") };
        Ok(result.clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [_, ColumnarValue::Scalar(ScalarValue::Binary(Some(steps))), _, arguments @ ..] =
            args.args.as_slice()
        else {
            return internal_err!("{STAGED} has no steps");
        };
        let types: Vec<DataType> = arguments.iter().map(ColumnarValue::data_type).collect();
        let key = format!("{types:?} {}", STANDARD.encode(steps));
        let program = COMPILED.with_borrow_mut(|compiled| {
            compiled.get(&key, |_| Program::compile(&decode(steps)?, &types))
        })?;
        let arguments = arguments.iter().map(|argument| argument.to_array(args.number_rows));
        let result = program.evaluate(&arguments.collect::<Result<Vec<_>>>()?, args.number_rows)?;
        ColumnarValue::Array(result).cast_to(args.return_type(), None)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use arrow::array::{ArrayRef, AsArray, Int32Array};
    use arrow::datatypes::Int32Type;
    use datafusion::logical_expr::{create_udf, ident, when};

    use super::*;

    fn evaluate(steps: &[Expr], numbers: &[Option<i32>]) -> Result<Vec<Option<i32>>> {
        let argument: ArrayRef = Arc::new(numbers.iter().collect::<Int32Array>());
        let program = Program::compile(steps, &[DataType::Int32])?;
        let result = program.evaluate(&[argument], numbers.len())?;
        Ok(result.as_primitive::<Int32Type>().iter().collect())
    }

    #[test]
    fn a_step_is_evaluated_only_for_rows_that_reach_it() {
        let number = || ident(argument_column(0));
        let guarded = when(number().not_eq(lit(0)), ident(step_column(0))).otherwise(lit(-1));
        let steps = [lit(12) / number(), guarded.unwrap()];
        let numbers = [Some(3), Some(0), None, Some(6)];
        assert_eq!(evaluate(&steps, &numbers).unwrap(), [Some(4), Some(-1), Some(-1), Some(2)]);
        assert!(evaluate(&steps[..1], &numbers).is_err());
    }

    #[test]
    fn a_step_is_evaluated_once_per_row_however_often_it_is_read() {
        let evaluated = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&evaluated);
        let count = Arc::new(move |args: &[ColumnarValue]| {
            counter.fetch_add(ColumnarValue::values_to_arrays(args)?[0].len(), Ordering::Relaxed);
            Ok(args[0].clone())
        });
        let (int, volatility) = (DataType::Int32, Volatility::Immutable);
        let count = create_udf("count", vec![int.clone()], int, volatility, count);
        let mut steps = vec![count.call(vec![ident(argument_column(0))])];
        for index in 0..40 {
            let before = || ident(step_column(index));
            let step = when(before().gt(lit(0)), before() + lit(1)).otherwise(before());
            steps.push(step.unwrap());
        }
        let result = evaluate(&steps, &[Some(1), None, Some(-5), Some(2)]).unwrap();
        assert_eq!(result, [Some(41), None, Some(-5), Some(42)]);
        assert_eq!(evaluated.load(Ordering::Relaxed), 4);
    }
}
