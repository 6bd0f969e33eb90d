//! Type coercion rules, for the cases in which DataFusion's types or casts differ from Flink's.
//!
//! [`rainstorm_optimizer::analyzer`] runs some of them before DataFusion's own coercion and some after it.

pub mod arguments;
pub mod arithmetic;
pub mod common_type;
pub mod conversions;
pub mod decimals;
pub mod flink_arguments;
pub mod literals;
pub mod map_keys;
pub mod null_arrays;
pub mod quotients;
pub mod range_frames;
pub mod recursion;
pub mod related_arguments;
pub mod row_casts;
pub mod set_operations;
pub mod string_casts;
pub mod time_precision;
pub mod time_zones;
pub mod type_hints;
pub mod wide_sums;
