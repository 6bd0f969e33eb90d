//! Makes expressions on instants follow the session's time zone.
//!
//! DataFusion and Arrow read an instant in UTC. Two rules name the session's zone wherever that
//! matters. In a UTC session they leave most expressions unchanged.
//!
//! 1. Before coercion, `calendar` rewrites calls and arithmetic that read the calendar, and
//!    `arguments` passes the zone to the functions that take one.
//! 2. After coercion, `casts` rewrites the explicit and implicit casts to and from instants.
//!
//! Earlier rules therefore convert between an instant and local time with an ordinary cast.

mod arguments;
mod calendar;
mod casts;

use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::Zone;

pub use self::casts::{cast_in_zone, converts_instants};
use crate::context::QueryContext;
use crate::walk::walk;

/// Applies the rule that precedes DataFusion's coercion.
///
/// # Errors
/// If an expression cannot follow the zone.
pub fn localize_calendar(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    let semantics = context.semantics();
    if semantics.version < SemanticsVersion::V2 || semantics.zone == Zone::UTC {
        return Ok(plan);
    }
    let calendar = calendar::Calendar { semantics, functions: context.functions };
    let pass_zone = |expr, schema: &_| Ok(arguments::pass_zone(expr, schema, semantics));
    walk(plan, &[], &[&pass_zone, &|expr, schema| calendar.rewrite(expr, schema)])
}

/// Applies the rule that follows DataFusion's coercion.
///
/// # Errors
/// If the registry lacks a function.
pub fn localize_casts(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    let semantics = context.semantics();
    if semantics.version < SemanticsVersion::V2 {
        return Ok(plan);
    }
    let (zone, functions) = (semantics.zone, context.functions);
    walk(
        plan,
        &[],
        &[&|expr, schema| casts::rewrite(expr, schema, semantics, functions), &|expr, schema| {
            casts::localize_joined_arrays(expr, schema, zone, functions)
        }],
    )
}
