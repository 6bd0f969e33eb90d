//! `RAND(seed)` and `RAND_INTEGER(seed, bound)`, which draw the numbers of `java.util.Random`.
//!
//! As in Flink, a constant seed starts one sequence for all rows, and any other seed starts a new
//! sequence in each row. The position in a sequence is not part of a checkpoint.

use std::sync::{Arc, Mutex};

use arrow::array::{ArrayRef, Float64Array, Int32Array};
use arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{exec_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use rainstorm_core::sync::lock;
use rainstorm_core::traverse::Traverse as _;

use crate::udf::{Integers, coerce_strictly, identified_by};

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![Seeded::udf(false), Seeded::udf(true)]
}

/// Gives a call of these functions a sequence of its own. Other functions are returned unchanged.
pub(crate) fn with_own_sequence(function: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    let has_bound = function.inner().downcast_ref::<Seeded>().map(|seeded| seeded.has_bound);
    has_bound.map_or(function, Seeded::udf)
}

/// Gives each call of these functions in a decoded expression a sequence of its own. They would
/// otherwise share that of the registered function.
///
/// # Errors
/// If an expression cannot be rebuilt.
pub fn with_own_sequences(expr: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
    let separated = expr.transform_up(|expr| {
        let call = expr.downcast_ref::<ScalarFunctionExpr>();
        let seeded = call.and_then(|call| call.fun().inner().downcast_ref::<Seeded>());
        let Some((call, seeded)) = call.zip(seeded) else { return Ok(Transformed::no(expr)) };
        let function = Seeded::udf(seeded.has_bound);
        let field = Arc::new(Field::new(call.name(), call.return_type().clone(), true));
        let (args, options) = (call.args().to_vec(), Arc::new(call.config_options().clone()));
        let own = ScalarFunctionExpr::new(call.name(), function, args, field, options);
        Ok(Transformed::yes(Arc::new(own) as Arc<dyn PhysicalExpr>))
    })?;
    Ok(separated.data)
}

/// The linear congruential generator that the documentation of `java.util.Random` specifies.
#[derive(Debug)]
struct Generator(u64);

impl Generator {
    const MULTIPLIER: u64 = 0x5_DEEC_E66D;
    const MASK: u64 = (1 << 48) - 1;

    fn new(seed: i64) -> Self {
        Self((seed as u64 ^ Self::MULTIPLIER) & Self::MASK)
    }

    fn bits(&mut self, count: u32) -> i64 {
        self.0 = self.0.wrapping_mul(Self::MULTIPLIER).wrapping_add(11) & Self::MASK;
        (self.0 >> (48 - count)) as i64
    }

    fn double(&mut self) -> f64 {
        ((self.bits(26) << 27) + self.bits(27)) as f64 / (1_u64 << 53) as f64
    }

    fn below(&mut self, bound: i64) -> Result<i32> {
        if !(1..=i32::MAX.into()).contains(&bound) {
            return exec_err!("the bound of RAND_INTEGER must be a positive INT, not {bound}");
        }
        if bound.unsigned_abs().is_power_of_two() {
            return Ok(((bound * self.bits(31)) >> 31) as i32);
        }
        loop {
            // The last, incomplete run of remainders is rejected, so that all are equally likely.
            let drawn = self.bits(31);
            if drawn - drawn % bound + bound <= 1 << 31 {
                return Ok((drawn % bound) as i32);
            }
        }
    }
}

#[derive(Debug)]
struct Seeded {
    has_bound: bool,
    signature: Signature,
    sequence: Mutex<Option<Generator>>,
}

impl Seeded {
    fn udf(has_bound: bool) -> Arc<ScalarUDF> {
        let signature = Signature::user_defined(Volatility::Volatile);
        Arc::new(Self { has_bound, signature, sequence: Mutex::default() }.into())
    }

    fn each_row<T, A: FromIterator<Option<T>>>(
        &self,
        args: &ScalarFunctionArgs,
        draw: impl Fn(&mut Generator, usize) -> Result<Option<T>>,
    ) -> Result<A> {
        let seeds = Integers::new(args, 0)?;
        let mut sequence = lock(&self.sequence);
        let of_row = |row| match (seeds, seeds.get(row)) {
            (_, None) => Ok(None),
            (Integers::Scalar(_), Some(seed)) => {
                draw(sequence.get_or_insert_with(|| Generator::new(seed)), row)
            }
            (Integers::Array(_), Some(seed)) => draw(&mut Generator::new(seed), row),
        };
        (0..args.number_rows).map(of_row).collect()
    }
}

identified_by!(Seeded, has_bound);

impl ScalarUDFImpl for Seeded {
    fn name(&self) -> &'static str {
        if self.has_bound { "rand_integer" } else { "seeded_rand" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        let wanted = vec![DataType::Int64; 1 + usize::from(self.has_bound)];
        let coerced = coerce_strictly(types, &wanted);
        coerced.map_or_else(|| plan_err!("{} does not take these arguments", self.name()), Ok)
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(if self.has_bound { DataType::Int32 } else { DataType::Float64 })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let drawn: ArrayRef = if self.has_bound {
            let bounds = Integers::new(&args, 1)?;
            Arc::new(self.each_row::<_, Int32Array>(&args, |generator, row| {
                bounds.get(row).map(|bound| generator.below(bound)).transpose()
            })?)
        } else {
            Arc::new(self.each_row::<_, Float64Array>(&args, |it, _| Ok(Some(it.double())))?)
        };
        Ok(ColumnarValue::Array(drawn))
    }
}
