//! Gives the order-dependent aggregates of one group the same order over updating input.
//!
//! Such a call stores its rows by their values, so `ARRAY_AGG(name)` and `ARRAY_AGG(price)` would each be
//! sorted by themselves. Calls with the same ORDER BY, or with none, break their ties by all their arguments:
//!
//! ```text
//! ARRAY_AGG(name), ARRAY_AGG(price)  =>  ARRAY_AGG(name ORDER BY name, price), ARRAY_AGG(price ORDER BY name, price)
//! ```

use std::sync::Arc;

use arrow::compute::SortOptions;
use datafusion::physical_expr::PhysicalSortExpr;
use datafusion::physical_expr::expressions::Literal;
use rainstorm_core::graph::AggregateCall;

const ORDER_DEPENDENT: [&str; 4] = ["array_agg", "string_agg", "first_value", "last_value"];

/// Appends the common sort keys to the calls of one aggregation.
pub(super) fn share_order(calls: &mut [AggregateCall]) {
    let keys: Vec<_> = calls.iter().map(|call| tie_breakers(call, calls)).collect();
    for (call, keys) in calls.iter_mut().zip(keys) {
        call.order_by.extend(keys);
    }
}

fn shows_order(call: &AggregateCall) -> bool {
    !call.distinct && ORDER_DEPENDENT.contains(&call.function.name())
}

/// Returns the arguments of the calls that have the order of `call`, unless their own values suffice.
fn tie_breakers(call: &AggregateCall, all: &[AggregateCall]) -> Vec<PhysicalSortExpr> {
    let is_peer = |other: &&AggregateCall| shows_order(other) && other.order_by == call.order_by;
    let mut keys = Vec::new();
    for argument in all.iter().filter(is_peer).flat_map(|peer| &peer.args) {
        let key = PhysicalSortExpr::new(Arc::clone(argument), SortOptions::default());
        if argument.downcast_ref::<Literal>().is_none() && !keys.contains(&key) {
            keys.push(key);
        }
    }
    if keys.len() < 2 || !shows_order(call) {
        return Vec::new();
    }
    keys.retain(|key| call.order_by.iter().all(|own| !own.expr.eq(&key.expr)));
    keys
}
