//! Aggregates that the planner computes from other aggregates.
//!
//! These functions only give a call its type. The analyzer replaces them, so they need no state of
//! their own, and they retract, slide and merge as their parts do.

use std::sync::Arc;

use arrow::datatypes::{DECIMAL128_MAX_PRECISION, DataType};
use datafusion::common::{internal_err, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Signature, Volatility,
};

use crate::variant::{Applies, Variant};

/// The least scale of an average or a variance of decimals in Flink.
const FLINK_SCALE_MIN: i8 = 6;

pub(crate) const VARIANTS: &[Variant] = &[
    keeping_type(&["avg", "mean"], "flink_avg"),
    keeping_type(&["var_samp", "var", "var_sample"], "flink_var_samp"),
    keeping_type(&["var_pop", "var_population"], "flink_var_pop"),
    keeping_type(&["stddev_samp", "stddev"], "flink_stddev_samp"),
    keeping_type(&["stddev_pop"], "flink_stddev_pop"),
];

const fn keeping_type(sql_names: &'static [&'static str], function: &'static str) -> Variant {
    let difference = "drops the fraction for integers, and gives at least 6 places for decimals";
    Variant { sql_names, function, applies: Applies::InFlink, difference }
}

pub(crate) fn functions() -> Vec<Arc<AggregateUDF>> {
    let of = |name, aliases: &[&str], composite| {
        let aliases = aliases.iter().map(ToString::to_string).collect();
        let signature = Signature::user_defined(Volatility::Immutable);
        Arc::new(AggregateUDF::from(Declaration { name, aliases, composite, signature }))
    };
    vec![
        of("arg_max", &["max_by"], Composite::AtExtreme("max")),
        of("arg_min", &["min_by"], Composite::AtExtreme("min")),
        of("group_id", &[], Composite::GroupId),
        of("flink_avg", &[], Composite::FlinkAverage),
        of("flink_var_samp", &[], Composite::FlinkSpread("var")),
        of("flink_var_pop", &[], Composite::FlinkSpread("var_pop")),
        of("flink_stddev_samp", &[], Composite::FlinkSpread("stddev")),
        of("flink_stddev_pop", &[], Composite::FlinkSpread("stddev_pop")),
    ]
}

/// What an aggregate is made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Composite {
    /// The first argument in the row that the named aggregate picks by the second.
    AtExtreme(&'static str),
    /// The number of earlier duplicates of the current grouping set.
    GroupId,
    /// A sum divided by a count, as the same kind of number as the argument.
    FlinkAverage,
    /// The named variance or standard deviation, as the same kind of number as the argument.
    FlinkSpread(&'static str),
}

impl Composite {
    /// Returns what a function is made of, if it is composite.
    #[must_use]
    pub fn of(function: &AggregateUDF) -> Option<Self> {
        function.inner().downcast_ref::<Declaration>().map(|it| it.composite)
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Declaration {
    name: &'static str,
    aliases: Vec<String>,
    composite: Composite,
    signature: Signature,
}

impl AggregateUDFImpl for Declaration {
    fn name(&self) -> &'static str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.return_type(types).map(|_| types.to_vec())
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        use Composite::{AtExtreme, FlinkAverage, FlinkSpread, GroupId};
        Ok(match (self.composite, types) {
            (GroupId, []) => DataType::Int64,
            (AtExtreme(_), [value, key]) if !matches!(key, DataType::Map(..)) => value.clone(),
            (FlinkAverage, [length @ DataType::Duration(_)]) => length.clone(),
            (FlinkAverage | FlinkSpread(_), [DataType::Null]) => DataType::Float64,
            (FlinkAverage | FlinkSpread(_), [DataType::Decimal128(_, scale)]) => {
                DataType::Decimal128(DECIMAL128_MAX_PRECISION, FLINK_SCALE_MIN.max(*scale))
            }
            (FlinkAverage | FlinkSpread(_), [number]) if number.is_numeric() => number.clone(),
            _ => return plan_err!("{} does not take these arguments", self.name),
        })
    }

    fn accumulator(&self, _: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        internal_err!("{} has not been replaced by its parts", self.name)
    }
}
