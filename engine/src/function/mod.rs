//! Functions by name: DataFusion's, and those of Flink's that it lacks.

mod any;
mod arithmetic;
mod as_written;
mod assign;
mod average;
mod bounded;
mod change_weight;
mod char_field;
mod char_pattern;
mod clock;
mod coarser;
mod date_bin;
mod date_pattern;
mod date_trunc;
mod digest;
mod element;
mod epoch;
mod floats;
mod growing;
mod interval;
mod interval_arithmetic;
mod lately;
mod like;
mod mended;
mod moment;
mod nested;
mod ordinality;
mod percentile;
mod reframed;
mod regexp;
mod registry;
mod rounding;
mod rows;
mod scalar;
mod session;
mod sliding;
mod sort_key;
mod sql_typed;
mod square_root;
mod staged;
mod sum;
mod text;
mod time;
mod time_text;
mod volatile;

use std::sync::Arc;

use datafusion::logical_expr::{AggregateUDF, ScalarUDF};

use crate::time::ClockRef;
pub use any::{any_function, operator_of};
pub(crate) use arithmetic::rounded_quotient;
pub use arithmetic::{Arithmetic, CHECKED_CHAIN, LINK, chain_operators, operators_of_chain};
pub use as_written::AS_WRITTEN;
pub use assign::ASSIGN;
pub use bounded::{MAX_LENGTH, has_size_limit, with_size_limit};
pub use change_weight::CHANGE_WEIGHT;
pub(crate) use clock::at;
pub use clock::is_current_time;
pub(crate) use coarser::to_coarser;
pub use coarser::{TO_COARSER, gets_coarser};
pub use floats::{EQUAL_FLOATS, EQUAL_NANS, holds_floats};
pub use growing::{CHECKED_CONCAT, checked_concat};
pub use interval::{
    INTERVAL_IN_DAYS, INTERVAL_KEY, INTERVAL_LENGTH, INTERVAL_OF_KEY, interval_length,
    intervals_in_days,
};
pub(crate) use interval_arithmetic::INTERVAL_TIMES;
pub use interval_arithmetic::interval_times;
pub use like::{LIKE_PATTERN, like_pattern};
pub(crate) use moment::months_later;
pub use ordinality::WITH_ORDINALITY;
pub(crate) use reframed::Reframed;
pub use registry::{Registry, registry};
pub use rows::{RENAME_FIELDS, renamed};
pub use session::session_parts;
pub use sort_key::{FIRST_IN_ORDER, SORT_KEY};
pub use sql_typed::sql_type;
pub use staged::{STAGED, argument_column, staged_call, step_column};
pub(crate) use sum::{SumResult, Total, total_type};
pub use sum::{WIDE_SUM, WRAPPING_SUM, aggregate_name};
pub use time_text::TIMESTAMP_TEXT;
pub use volatile::{call_number, called_again, function_of_call, is_drawn, numbered};

/// Returns the aggregate functions that stand in for DataFusion's.
#[must_use]
pub fn aggregates() -> Vec<Arc<AggregateUDF>> {
    [sum::functions(), average::functions(), mended::functions()].concat()
}

/// Returns the functions that are added to DataFusion's.
#[must_use]
pub fn functions(clock: &ClockRef) -> Vec<Arc<ScalarUDF>> {
    let mut functions = clock::functions(clock);
    functions.extend(coarser::functions());
    functions.extend(digest::functions());
    functions.extend(epoch::functions());
    functions.extend(time::functions());
    functions.extend(time_text::functions());
    functions.extend(text::functions());
    functions.extend(any::functions());
    functions.extend(change_weight::functions());
    functions.extend(element::functions());
    functions.extend(ordinality::functions());
    functions.extend(regexp::functions());
    functions.extend(rows::functions());
    functions.extend(assign::functions());
    functions.extend(like::functions());
    functions.extend(interval::functions());
    functions.extend(interval_arithmetic::functions());
    functions.extend(floats::functions());
    functions.extend(sort_key::functions());
    functions.extend(as_written::functions());
    functions.extend(square_root::functions());
    functions.extend(rounding::functions());
    functions.extend(arithmetic::functions());
    functions.extend([checked_concat(), staged::function()]);
    functions
}
