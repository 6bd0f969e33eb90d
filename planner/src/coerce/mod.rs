//! Type coercion rules, for the cases in which DataFusion's types or casts differ from Flink's.
//!
//! [`crate::analyzer`] runs some of them before DataFusion's own coercion and some after it.

pub(crate) mod arguments;
pub(crate) mod arithmetic;
pub(crate) mod common_type;
pub(crate) mod conversions;
pub(crate) mod decimals;
pub(crate) mod flink_arguments;
pub(crate) mod literals;
pub(crate) mod map_keys;
pub(crate) mod null_arrays;
pub(crate) mod quotients;
pub(crate) mod range_frames;
pub(crate) mod recursion;
pub(crate) mod related_arguments;
pub(crate) mod row_casts;
pub(crate) mod set_operations;
pub(crate) mod string_casts;
pub(crate) mod time_precision;
pub(crate) mod time_zones;
pub(crate) mod type_hints;
pub(crate) mod wide_sums;
