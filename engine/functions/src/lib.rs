//! The SQL functions: DataFusion's, plus additions and corrections. [`Registry`] finds them by
//! name.
//!
//! - `scalar`, `aggregate` and `window`: functions that Rainstorm implements, by kind.
//! - `internal`: functions that the planner inserts and users do not call.
//! - `time_zone`: internal functions that convert between instants and local time.
//! - `postgres`: what PostgreSQL's functions, operators and casts are translated to.
//! - `overrides`: corrections of DataFusion's functions.
//! - `variant`: which function a name means in a dialect or a version of SQL semantics.
//! - `udf` and `derived`: building blocks for scalar functions.
//!
//! To add a scalar function, define it with `udf::SimpleUdf` in a module of `scalar`, and list that
//! module in [`functions`]. A new SQL function also needs an entry in `docs/sql/functions.txt`; a
//! test checks it.

mod aggregate;
mod derived;
mod internal;
mod nested;
pub(crate) mod overrides;
mod pattern_cache;
#[doc(hidden)]
pub mod postgres;
mod registry;
mod scalar;
#[cfg(test)]
mod tests;
mod time_zone;
mod udf;
#[doc(hidden)]
pub mod values;
mod variant;
mod window;

use std::sync::Arc;

use datafusion::logical_expr::{AggregateUDF, ScalarUDF};
use rainstorm_core::time::ClockRef;

use self::aggregate::sum;
use self::internal::{
    arithmetic, as_written, assign, change_weight, floor_cast, interval_order, like_escape,
    normalize_floats, ordinality, rename_fields, sort_key, staged,
};
use self::overrides::{average, epoch, patched_aggregates, rounding, square_root};
use self::scalar::datetime::{conversion, current_time, difference, fields, formatting};
use self::scalar::{any, digest, element, interval_arithmetic, regexp, string};
pub use aggregate::composite::Composite;
pub use aggregate::counted::is_counted;
#[doc(hidden)]
pub use aggregate::exact;
#[doc(hidden)]
pub use aggregate::sum::{SumResult, Total, total_type};
pub use aggregate::sum::{WIDE_SUM, WRAPPING_SUM, aggregate_name};
#[doc(hidden)]
pub use internal::arithmetic::rounded_quotient;
pub use internal::arithmetic::{
    Arithmetic, CHECKED_CHAIN, DecimalRules, LINK, chain_operators, operators_of_chain,
};
pub use internal::as_written::AS_WRITTEN;
pub use internal::assign::ASSIGN;
#[doc(hidden)]
pub use internal::assign::ASSIGN_V4;
#[doc(hidden)]
pub use internal::bucket::bucket_of;
pub use internal::cast::{BINARY_LENGTH, Conversion, is_own_cast};
pub use internal::change_weight::CHANGE_WEIGHT;
#[doc(hidden)]
pub use internal::floor_cast::floor_cast;
pub use internal::floor_cast::{TO_COARSER, loses_time_precision};
pub use internal::interval_order::{
    INTERVAL_IN_DAYS, INTERVAL_KEY, INTERVAL_LENGTH, INTERVAL_OF_KEY, interval_length,
    intervals_in_days,
};
#[doc(hidden)]
pub use internal::join_key::{JOIN_KEY, join_key};
pub use internal::like_escape::{LIKE_PATTERN, like_pattern};
pub use internal::normalize_floats::{EQUAL_FLOATS, EQUAL_NANS, holds_floats};
pub use internal::ordinality::WITH_ORDINALITY;
pub use internal::rename_fields::{RENAME_FIELDS, renamed};
#[doc(hidden)]
pub use internal::sort_key::sort_key;
pub use internal::sort_key::{FIRST_IN_ORDER, SORT_KEY};
pub use internal::staged::{STAGED, argument_column, staged_call, step_column};
pub use internal::volatile::{
    call_number, is_non_deterministic, numbered, renumbered, with_new_call_number,
};
pub use overrides::size_limit::estimate::{CHECKED_CONCAT, checked_concat};
pub use overrides::size_limit::{MAX_LENGTH, has_size_limit, with_size_limit};
pub use overrides::sql_types::sql_type;
pub use registry::{Registry, registry};
pub use scalar::any::{any_function, operator_of};
pub use scalar::collection::arrays::FLINK_ARRAY_SLICE;
pub use scalar::current_watermark::CURRENT_WATERMARK;
#[doc(hidden)]
pub use scalar::current_watermark::with_current_watermark;
pub use scalar::datetime::calendar::DEFAULT_PATTERN;
pub use scalar::datetime::conversion::{TO_TIMESTAMP_IN_ZONE, TO_TIMESTAMP_IN_ZONE_V3};
pub use scalar::datetime::current_time::is_current_time;
#[doc(hidden)]
pub use scalar::datetime::current_time::is_row_time;
#[doc(hidden)]
pub use scalar::datetime::current_time::with_current_time;
pub use scalar::datetime::fields::{FLINK_CEIL, FLINK_EXTRACT, FLINK_FLOOR};
pub use scalar::datetime::formatting::TIMESTAMP_TEXT;
pub use scalar::datetime::java_pattern::fraction_digits;
pub use scalar::datetime::pattern::CorrectedCall;
pub use scalar::interval_arithmetic::EXACT_INTERVAL;
#[doc(hidden)]
pub use scalar::interval_arithmetic::INTERVAL_TIMES;
pub use scalar::interval_arithmetic::{interval_times, is_of_days};
pub(crate) use scalar::math::seeded::with_own_sequence;
pub use scalar::math::seeded::with_own_sequences;
pub use scalar::regexp::similar::SIMILAR_TO;
pub use scalar::string::encoding::{DECODE_CHARSET, ENCODE_CHARSET, is_charset};
pub use scalar::string::flink::FLINK_LOCATE;
pub use scalar::string::search::INSTR_FROM;
pub use time_zone::{
    ADD_IN_ZONE, AS_INSTANT, AT_TIME_ZONE, CAST_IN_ZONE, INSTANT_NEAR, TRY_CAST_IN_ZONE,
    WITH_TIME_ZONE, ZONE_FUNCTIONS, at_time_zone, shown_in_zone,
};
pub use variant::{Applies, Variant, function_for, sql_name, variants};
#[doc(hidden)]
pub use window::frame_fallback::FramedCall;
pub use window::session::session_parts;

/// Returns the aggregate functions that replace DataFusion's of the same name.
#[must_use]
pub fn aggregates() -> Vec<Arc<AggregateUDF>> {
    [
        sum::functions(),
        average::functions(),
        patched_aggregates::functions(),
        aggregate::composite::functions(),
        aggregate::counted::functions(),
        exact::frames::functions(),
    ]
    .concat()
}

/// Returns the scalar functions that are added to DataFusion's or replace them.
#[must_use]
pub fn functions(clock: &ClockRef) -> Vec<Arc<ScalarUDF>> {
    let mut functions = current_time::functions(clock);
    functions.extend(time_zone::functions());
    functions.extend(floor_cast::functions());
    functions.extend(digest::functions());
    functions.extend(epoch::functions());
    functions.extend(conversion::functions());
    functions.extend(difference::functions());
    functions.extend(fields::functions());
    functions.extend(formatting::functions());
    functions.extend(string::functions());
    functions.extend(scalar::collection::functions());
    functions.extend(scalar::conditional::functions());
    functions.extend(any::functions());
    functions.extend(scalar::type_of::functions());
    functions.extend(change_weight::functions());
    functions.extend([internal::bucket::function(), internal::join_key::function()]);
    functions.extend(element::functions());
    functions.extend(scalar::current_watermark::functions());
    functions.extend(ordinality::functions());
    functions.extend(regexp::functions());
    functions.extend(scalar::json::functions());
    functions.extend(rename_fields::functions());
    functions.extend(assign::functions());
    functions.extend(internal::cast::functions());
    functions.extend(like_escape::functions());
    functions.extend(interval_order::functions());
    functions.extend(interval_arithmetic::functions());
    functions.extend(normalize_floats::functions());
    functions.extend(sort_key::functions());
    functions.extend(as_written::functions());
    functions.extend(square_root::functions());
    functions.extend(rounding::functions());
    functions.extend(scalar::math::functions());
    functions.extend(arithmetic::functions());
    functions.extend(postgres::functions());
    functions.extend([checked_concat(), staged::function()]);
    functions
}
