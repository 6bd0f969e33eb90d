//! Passes the session's time zone to the functions that format and parse local time.
//!
//! ```text
//! FROM_UNIXTIME(n)    =>    FROM_UNIXTIME(n, 'yyyy-MM-dd HH:mm:ss', 'Europe/Berlin')
//! ```

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, ExprSchemable, TryCast, lit};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::time::instant_type;
use rainstorm_functions::{DEFAULT_PATTERN, sql_name};

/// Rewrites a call that does not name a zone.
pub(super) fn pass_zone(expr: Expr, schema: &DFSchema, semantics: Semantics) -> Transformed<Expr> {
    let Expr::ScalarFunction(mut call) = expr else { return Transformed::no(expr) };
    let zone = || lit(semantics.zone.to_string());
    let count = call.args.len();
    match (sql_name(call.func.name()), call.args.as_mut_slice()) {
        ("date_format" | "from_unixtime" | "unix_timestamp", [_, _]) => call.args.push(zone()),
        ("from_unixtime", [_]) => call.args.extend([lit(DEFAULT_PATTERN), zone()]),
        ("unix_timestamp", [time]) => match time.get_type(schema) {
            Ok(DataType::Timestamp(_, Some(_))) | Err(_) => {}
            Ok(text) if text.is_string() && semantics.is_flink() => {
                call.args.extend([lit(DEFAULT_PATTERN), zone()]);
            }
            Ok(_) => {
                let local = Box::new(std::mem::take(time));
                *time = Expr::TryCast(TryCast::new(local, instant_type(TimeUnit::Microsecond)));
                return Transformed::yes(Expr::ScalarFunction(call));
            }
        },
        _ => {}
    }
    let is_changed = call.args.len() > count;
    Transformed::new_transformed(Expr::ScalarFunction(call), is_changed)
}
