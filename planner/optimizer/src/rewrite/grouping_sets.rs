//! Expands GROUPING SETS, ROLLUP and CUBE into one plain aggregation.
//!
//! ```text
//! Aggregate: ROLLUP(a)          Aggregate: CASE WHEN id & 1 = 0 THEN a END, id
//!   input                 =>      Unnest: [1, 0] AS id
//!                                   input
//! ```
//!
//! Each row is repeated once per set. A key is NULL in the sets that lack it. Keys that all sets
//! share are unchanged, so a window among them is still recognized.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, ScalarValue, not_impl_err};
use datafusion::error::Result;
use datafusion::functions_aggregate::count::count;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::utils::{
    conjunction, grouping_set_to_exprlist, merge_schema, powerset,
};
use datafusion::logical_expr::{
    Aggregate, Expr, GroupingSet, LogicalPlan, LogicalPlanBuilder, ident, lit, when,
};
use rainstorm_binder::inspect::{can_fail, internal_name};
use rainstorm_binder::stream::{Results, derive};
use rainstorm_binder::walk::{any_expression, any_node};
use rainstorm_core::graph::ChangelogMode;
use rainstorm_core::semantics::SemanticsVersion;

use super::filtered;

/// The name of the internal column that holds the id of a row's set.
const SET: &str = "grouping set";
/// The maximum number of keys. Each has one bit in an id, and the other bits number duplicate sets.
const KEYS_MAX: usize = 48;

/// Rewrites an aggregation by several sets of keys.
///
/// # Errors
/// If there are too many keys or sets.
pub(super) fn expand_grouping_sets(
    plan: LogicalPlan,
    version: SemanticsVersion,
) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Aggregate(aggregate) = &plan else { return Ok(Transformed::no(plan)) };
    let [Expr::GroupingSet(sets)] = aggregate.group_expr.as_slice() else {
        return Ok(Transformed::no(plan));
    };
    let keys = grouping_set_to_exprlist(&aggregate.group_expr)?;
    let mut sets = Sets {
        aggregate,
        ids: ids(sets, &keys)?,
        keys: keys.into_iter().cloned().collect(),
        calls: aggregate.aggr_expr.clone(),
        computed: Vec::new(),
        fails_once: version >= SemanticsVersion::V5 && any_node(&plan, has_fallible_part)?,
    };
    if sets.fails_once {
        sets.compute_fallible_parts();
    }
    let mut all = LogicalPlanBuilder::from(sets.grouped()?);
    if may_be_empty(&aggregate.input)? {
        let has_no_keys = |id: &&u64| id.trailing_ones() as usize >= sets.keys.len();
        for id in sets.ids.iter().filter(has_no_keys) {
            all = all.union(sets.total_of_nothing(*id)?)?;
        }
    }
    let columns = all.schema().columns().into_iter().zip(aggregate.schema.columns());
    let columns =
        columns.map(|(made, was)| Expr::Column(made).alias_qualified(was.relation, was.name));
    all.project(columns)?.build().map(Transformed::yes)
}

/// Returns the id of each set as GROUPING expects it. It has one bit for each missing key, the
/// lowest for the last key. The bits above count earlier duplicates of the set.
fn ids(sets: &GroupingSet, keys: &[&Expr]) -> Result<Vec<u64>> {
    let sets: Vec<Vec<&Expr>> = match sets {
        GroupingSet::Rollup(all) => {
            (0..=all.len()).map(|end| all[..end].iter().collect()).collect()
        }
        GroupingSet::Cube(all) => powerset(all)?,
        GroupingSet::GroupingSets(sets) => sets.iter().map(|set| set.iter().collect()).collect(),
    };
    if keys.len() > KEYS_MAX {
        return not_impl_err!("GROUPING SETS of more than {KEYS_MAX} columns");
    }
    let mut ids = Vec::with_capacity(sets.len());
    for set in sets {
        let mut id = keys.iter().fold(0, |id, key| (id << 1) | u64::from(!set.contains(key)));
        while ids.contains(&id) {
            id += 1 << keys.len();
        }
        ids.push(id);
    }
    Ok(ids)
}

/// Returns whether the input can turn out to be empty, because it is bounded or retracts rows.
fn may_be_empty(input: &LogicalPlan) -> Result<bool> {
    let known = derive(input, Results::Changes)?.properties;
    Ok(known.bounded || known.changes == ChangelogMode::Retract)
}

fn has_fallible_part(node: &LogicalPlan) -> Result<bool> {
    let schema = merge_schema(&node.inputs());
    any_expression(node, |expr| Ok(can_fail(expr, &schema)))
}

struct Sets<'a> {
    aggregate: &'a Aggregate,
    keys: Vec<Expr>,
    calls: Vec<Expr>,
    ids: Vec<u64>,
    /// The parts of the keys and calls that are computed before the rows are repeated.
    computed: Vec<Expr>,
    /// Whether a row can fail. It must then fail in one operator, so that a view lists one error.
    fails_once: bool,
}

impl Sets<'_> {
    /// Replaces the keys, arguments and filters that can fail with computed columns.
    fn compute_fallible_parts(&mut self) {
        let schema = self.aggregate.input.schema();
        let mut compute = |expr: &mut Expr, filter: Option<&Expr>| {
            if expr.any_column_refs() && can_fail(expr, schema) {
                let name = internal_name(format!("value {}", self.computed.len() + 1), &[schema]);
                let value = std::mem::replace(expr, ident(&name));
                self.computed.push(filtered(value, filter, schema).alias(name));
            }
        };
        for key in &mut self.keys {
            compute(key, None);
        }
        for (number, call) in self.calls.iter_mut().enumerate() {
            let mut plain = call.clone().unalias_nested().data;
            let Expr::AggregateFunction(AggregateFunction { params, .. }) = &mut plain else {
                continue;
            };
            let order = params.order_by.iter_mut().map(|key| &mut key.expr);
            for argument in params.args.iter_mut().chain(order) {
                compute(argument, params.filter.as_deref());
            }
            if let Some(filter) = &mut params.filter {
                compute(filter, None);
            }
            *call = plain.alias(self.aggregate.schema.field(self.keys.len() + 1 + number).name());
        }
    }

    fn set_column(&self) -> String {
        internal_name(SET.to_owned(), &[self.aggregate.input.schema()])
    }

    /// Returns the input with the computed columns, and with the list of all ids.
    fn rows(&self) -> Result<LogicalPlanBuilder> {
        let input = &self.aggregate.input;
        let ids = self.ids.iter().map(|id| self.id(*id)).collect::<Result<Vec<_>>>()?;
        let ids = ScalarValue::new_list_nullable(&ids, &self.id(0)?.data_type());
        let ids = lit(ScalarValue::List(ids)).alias(self.set_column());
        let columns = input.schema().iter().map(Expr::from).chain(self.computed.clone());
        LogicalPlanBuilder::from(input.as_ref().clone()).project(columns.chain([ids]))
    }

    /// Casts a set id to the type of its column.
    fn id(&self, id: u64) -> Result<ScalarValue> {
        ScalarValue::from(id).cast_to(self.aggregate.schema.field(self.keys.len()).data_type())
    }

    /// Returns the groups of all sets: keys, id, aggregates.
    fn grouped(&self) -> Result<LogicalPlan> {
        let name = |name: String| internal_name(name, &[self.aggregate.input.schema()]);
        let zero = self.id(0)?;
        let set = self.set_column();
        let mut groups = Vec::new();
        for (index, key) in self.keys.iter().enumerate() {
            let bit = 1 << (self.keys.len() - 1 - index);
            groups.push(if self.ids.iter().all(|id| id & bit == 0) {
                key.clone()
            } else {
                let is_in_set = (ident(&set) & lit(self.id(bit)?)).eq(lit(zero.clone()));
                when(is_in_set, key.clone())
                    .end()?
                    .alias(name(format!("{} or all", key.schema_name())))
            });
        }
        let grouped = self
            .rows()?
            .unnest_column(Column::new_unqualified(&set))?
            .aggregate(groups.into_iter().chain([ident(&set)]), self.calls.clone())?;
        let columns = grouped.schema().iter().map(Expr::from).collect();
        numbered(grouped, columns)
    }

    /// Returns the row that the empty grouping set produces while the input is empty.
    fn total_of_nothing(&self, id: u64) -> Result<LogicalPlan> {
        const ROWS: &str = "rows in all";
        let Aggregate { input, aggr_expr, schema, .. } = self.aggregate;
        let mut rows = LogicalPlanBuilder::from(input.as_ref().clone());
        let mut counted = vec![lit(true)];
        if self.fails_once {
            // Reading the same columns as the groups keeps both inputs equal, so that they share their operators.
            rows = self.rows()?;
            counted.extend(self.keys.iter().cloned().chain([ident(self.set_column())]));
        }
        let name = |number| if number == 0 { ROWS.to_owned() } else { format!("{ROWS} {number}") };
        let is_empty = (0..counted.len()).map(|number| ident(name(number)).eq(lit(0_i64)));
        let counts =
            counted.into_iter().enumerate().map(|(at, value)| count(value).alias(name(at)));
        let total = rows
            .aggregate(Vec::<Expr>::new(), self.calls.iter().cloned().chain(counts))?
            .filter(conjunction(is_empty).unwrap_or(lit(true)))?;
        let keys = schema.fields()[..self.keys.len()].iter();
        let nulls = keys.map(|key| ScalarValue::try_from(key.data_type()).map(lit));
        let mut columns = nulls.collect::<Result<Vec<_>>>()?;
        columns.push(lit(self.id(id)?));
        columns.extend(total.schema().iter().take(aggr_expr.len()).map(Expr::from));
        numbered(total, columns)
    }
}

/// Names columns by position, because a UNION drops their qualifiers.
fn numbered(input: LogicalPlanBuilder, columns: Vec<Expr>) -> Result<LogicalPlan> {
    let columns = columns.into_iter().zip(1..);
    input.project(columns.map(|(column, place)| column.alias(format!("column {place}"))))?.build()
}
