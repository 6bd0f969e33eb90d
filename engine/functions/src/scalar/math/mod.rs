//! Mathematical functions that DataFusion lacks, and Flink's variants of those that it has.

mod digits;
mod doubles;
mod keeping_type;
pub(crate) mod seeded;

use std::sync::Arc;

use datafusion::logical_expr::ScalarUDF;

use crate::variant::Variant;

pub(crate) fn functions() -> Vec<Arc<ScalarUDF>> {
    [digits::functions(), doubles::functions(), keeping_type::functions(), seeded::functions()]
        .concat()
}

pub(crate) const VARIANTS: &[Variant] = &[
    Variant::in_flink(
        &["log"],
        "flink_log",
        "has the base e by default, and is computed as LN(x) / LN(base)",
    ),
    Variant::in_flink(
        &["log2"],
        "flink_log2",
        "is computed as LN(x) / LN(2), which may change the last digit",
    ),
    Variant::in_flink(&["power", "pow"], "flink_power", "always returns a DOUBLE, and never fails"),
    Variant::in_flink(
        &["ceil"],
        "flink_ceil_number",
        "keeps an integer type, and gives a DECIMAL the scale 0",
    ),
    Variant::in_flink(
        &["floor"],
        "flink_floor_number",
        "keeps an integer type, and gives a DECIMAL the scale 0",
    ),
    Variant::in_flink(
        &["round"],
        "flink_round",
        "rounds a FLOAT by its exact value, and never returns -0.0",
    ),
    Variant::in_flink(
        &["truncate", "trunc"],
        "flink_truncate",
        "drops the truncated places from a DECIMAL",
    ),
    Variant::in_flink(&["sign", "signum"], "flink_sign", "returns the type of its argument"),
];
