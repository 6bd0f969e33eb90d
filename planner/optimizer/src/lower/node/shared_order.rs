//! Gives the order-dependent aggregates of one group the same order over updating input.
//!
//! Such a call stores its rows by their values, so `ARRAY_AGG(name)` and `ARRAY_AGG(price)` would each be
//! sorted by themselves. Calls with the same ORDER BY, or with none, break their ties by all their arguments:
//!
//! ```text
//! ARRAY_AGG(name), ARRAY_AGG(price)  =>  ARRAY_AGG(name ORDER BY name, price), ARRAY_AGG(price ORDER BY name, price)
//! ```

use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{ExprSchemable as _, SortExpr};
use rainstorm_functions::sort_key;

use crate::rewrite::filtered;

const ORDER_DEPENDENT: [&str; 4] = ["array_agg", "string_agg", "first_value", "last_value"];

/// Appends the common sort keys to the calls of one aggregation.
pub(super) fn share_order(calls: &mut [AggregateFunction], schema: &DFSchema) -> Result<()> {
    let keys = calls.iter().map(|call| tie_breakers(call, calls, schema));
    let keys = keys.collect::<Result<Vec<_>>>()?;
    for (call, keys) in calls.iter_mut().zip(keys) {
        call.params.order_by.extend(keys);
    }
    Ok(())
}

fn shows_order(call: &AggregateFunction) -> bool {
    !call.params.distinct && ORDER_DEPENDENT.contains(&call.func.name())
}

/// Returns the arguments of the calls that have the order of `call`, unless its own values suffice.
fn tie_breakers(
    call: &AggregateFunction,
    all: &[AggregateFunction],
    schema: &DFSchema,
) -> Result<Vec<SortExpr>> {
    let order = &call.params.order_by;
    let mut values = Vec::new();
    for peer in all.iter().filter(|peer| shows_order(peer) && peer.params.order_by == *order) {
        for argument in peer.params.args.iter().filter(|argument| argument.any_column_refs()) {
            let value = filtered(argument.clone(), peer.params.filter.as_deref(), schema);
            if !values.contains(&value) {
                values.push(value);
            }
        }
    }
    if values.len() < 2 || !shows_order(call) {
        return Ok(Vec::new());
    }
    let mut keys = Vec::new();
    for mut value in values {
        // DataFusion takes some rows and arrays for equal if it cannot compare them.
        if value.get_type(schema)?.is_nested() {
            value = sort_key(value);
        }
        if order.iter().all(|key| key.expr != value) {
            keys.push(value.sort(true, true));
        }
    }
    Ok(keys)
}
