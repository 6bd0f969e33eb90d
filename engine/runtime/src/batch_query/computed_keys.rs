//! Turns the computed sort keys of calls into columns of their input.
//!
//! DataFusion does not recognise that rows sorted by `ABS(CASE …)` are sorted, because it does not
//! know the range of the argument, and it would reject its own plan.

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Projection, ident};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};

/// The keys that the calls of one node compute.
pub(super) struct ComputedKeys<'a> {
    /// The columns whose names are taken.
    schema: &'a DFSchema,
    keys: Vec<Expr>,
}

impl<'a> ComputedKeys<'a> {
    pub(super) fn new(schema: &'a DFSchema) -> Self {
        Self { schema, keys: Vec::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Replaces a computed key with its column.
    pub(super) fn take(&mut self, key: &mut Expr) {
        if matches!(key, Expr::Column(_) | Expr::Literal(..)) {
            return;
        }
        let place = self.keys.iter().position(|known| known == key).unwrap_or(self.keys.len());
        let computed = std::mem::replace(key, ident(self.name(place)));
        self.keys.extend((place == self.keys.len()).then_some(computed));
    }

    /// Adds the columns of the keys to the node's input.
    pub(super) fn add_to(&self, input: &Arc<LogicalPlan>) -> Result<Arc<LogicalPlan>> {
        if self.is_empty() {
            return Ok(Arc::clone(input));
        }
        let keys = self.keys.iter().enumerate();
        let keys = keys.map(|(place, key)| key.clone().alias(self.name(place)));
        let all = input.schema().iter().map(Expr::from).chain(keys).collect();
        Ok(Arc::new(LogicalPlan::Projection(Projection::try_new(all, Arc::clone(input))?)))
    }

    fn name(&self, place: usize) -> String {
        let mut name = format!("key {place} of a window");
        while self.schema.has_column_with_unqualified_name(&name) {
            name.push('_');
        }
        name
    }
}

/// Turns the keys of the ORDER BY in aggregate calls into columns.
pub(super) fn of_aggregates(plan: LogicalPlan) -> Result<LogicalPlan> {
    let changed = plan.replace_up_with_subqueries(|node| {
        let names = NamePreserver::new(&node);
        let LogicalPlan::Aggregate(aggregate) = node else { return Ok(Transformed::no(node)) };
        let mut keys = ComputedKeys::new(aggregate.input.schema());
        let mut calls = Vec::new();
        for call in aggregate.aggr_expr {
            let name = names.save(&call);
            let call = call.transform_up(|part| Ok(Transformed::yes(of_call(part, &mut keys))))?;
            calls.push(name.restore(call.data));
        }
        let input = keys.add_to(&aggregate.input)?;
        let rewritten =
            Aggregate::try_new_with_schema(input, aggregate.group_expr, calls, aggregate.schema)?;
        Ok(Transformed::yes(LogicalPlan::Aggregate(rewritten)))
    })?;
    Ok(changed.data)
}

fn of_call(expr: Expr, keys: &mut ComputedKeys) -> Expr {
    let Expr::AggregateFunction(mut call) = expr else { return expr };
    let params = &mut call.params;
    // DISTINCT needs a key that equals the argument.
    for argument in params.args.iter_mut().filter(|_| params.distinct) {
        if params.order_by.iter().any(|sort| sort.expr == *argument) {
            keys.take(argument);
        }
    }
    params.order_by.iter_mut().for_each(|sort| keys.take(&mut sort.expr));
    Expr::AggregateFunction(call)
}
