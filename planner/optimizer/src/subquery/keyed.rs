//! Pushes the outer values of a [dependent join](super::dependent) down into its subquery.
//!
//! Each node that depends on the outer values gets them as further columns, its *keys*, and treats
//! the rows of each key separately. A part that does not depend on them is joined with all keys.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, JoinConstraint, JoinType, NullEquality};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    Aggregate, Expr, Join, LogicalPlan, LogicalPlanBuilder, Values, Window, ident, lit,
};
use rainstorm_binder::inspect::references::{is_dependent, is_lateral};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::Registry;
use rainstorm_parser::visit::Rewrite;

use super::correlation::{Rebuilder, is_rebuilt, is_same, refusal};

/// Rewrites a subquery whose outer references have the names of the keys.
pub(super) struct Keyed<'a> {
    /// The distinct keys.
    pub(super) domain: LogicalPlan,
    pub(super) keys: &'a [String],
    /// The names of the keys on the right side of a join that has them on both.
    pub(super) right_keys: &'a [String],
    /// The name of a column that is NULL in the padding of an outer join.
    pub(super) is_present: &'a str,
    pub(super) version: SemanticsVersion,
    pub(super) functions: &'a Registry,
}

impl Keyed<'_> {
    /// Returns the rows of a plan for all keys: its columns, followed by the keys.
    ///
    /// # Errors
    /// `Unsupported`, naming what is in the way.
    pub(super) fn rows(&self, mut plan: &LogicalPlan) -> Result<LogicalPlanBuilder> {
        let mut nodes = Vec::new();
        while is_rebuilt(plan) && is_dependent(plan) {
            refuse_outer_aggregates(plan)?;
            nodes.push(plan);
            plan = plan.inputs()[0];
        }
        let rows = match plan {
            // A stream would read this row from a source of its own, and join it in a single task.
            LogicalPlan::EmptyRelation(row)
                if self.version >= SemanticsVersion::V4
                    && row.produce_one_row
                    && row.schema.fields().is_empty() =>
            {
                LogicalPlanBuilder::from(self.domain.clone())
            }
            _ if !is_dependent(plan) => {
                LogicalPlanBuilder::from(plan.clone()).cross_join(self.domain.clone())?
            }
            LogicalPlan::Subquery(query) => self.rows(&query.subquery)?,
            LogicalPlan::Join(join) => self.join(join)?,
            LogicalPlan::Union(union) => {
                let add = |all: LogicalPlanBuilder, more: &Arc<LogicalPlan>| {
                    all.union(self.rows(more)?.build()?)
                };
                union.inputs[1..].iter().try_fold(self.rows(&union.inputs[0])?, add)?
            }
            LogicalPlan::Window(window) => self.window(window)?,
            LogicalPlan::Aggregate(total) if total.group_expr.is_empty() => {
                refuse_outer_aggregates(plan)?;
                self.total(total)?
            }
            LogicalPlan::Aggregate(_) => return Err(refusal("ROLLUP, CUBE or GROUPING SETS")),
            LogicalPlan::Unnest(unnest) => (self.rows(&unnest.input)?)
                .unnest_columns_with_options(unnest.exec_columns.clone(), unnest.options.clone())?,
            LogicalPlan::Values(values) => self.values(values)?,
            _ => return Err(refusal("an outer column in a window table, a pattern or recursion")),
        };
        let outer: Vec<_> = self.keys.iter().map(Column::new_unqualified).collect();
        let (keys, functions) = (self.keys, self.functions);
        Rebuilder { keys, outer: &outer, allows_subqueries: true, functions }.rebuild(rows, &nodes)
    }

    /// Returns the rows of a plan with keys that have these names, and no qualifier.
    fn side(&self, plan: &LogicalPlan, names: &[String]) -> Result<LogicalPlanBuilder> {
        let keys = self.keys.iter().zip(names).map(|(key, name)| ident(key).alias(name));
        self.rows(plan)?.project(plan.schema().iter().map(Expr::from).chain(keys))
    }

    fn key_pairs(&self) -> impl Iterator<Item = (Expr, Expr)> {
        self.keys.iter().zip(self.right_keys).map(|(left, right)| (ident(left), ident(right)))
    }

    /// Returns whether the left and the right side of a join need keys. A side does if it depends on
    /// them, or if its unmatched rows are kept. A LATERAL right side reads those of the left.
    fn keyed_sides(join: &Join) -> (bool, bool) {
        if is_lateral(join) {
            return (true, false);
        }
        let compares_right = |condition: &Expr| {
            condition.contains_outer()
                && condition.column_refs().iter().any(|it| join.right.schema().has_column(it))
        };
        let (left, right) = (is_dependent(&join.left), is_dependent(&join.right));
        match join.join_type {
            // Keys that meet the columns which they are compared with need no cross product.
            JoinType::Inner if !left && !right => {
                let right = join.filter.iter().flat_map(split_conjunction).any(compares_right);
                (!right, right)
            }
            JoinType::Inner => (left, right),
            JoinType::Left => (true, right),
            JoinType::Right => (left, true),
            _ => (true, true),
        }
    }

    fn join(&self, join: &Join) -> Result<LogicalPlanBuilder> {
        let (has_left, has_right) = Self::keyed_sides(join);
        let side = |plan: &Arc<LogicalPlan>, is_keyed: bool, names: &[String]| -> Result<_> {
            Ok(if is_keyed { Arc::new(self.side(plan, names)?.build()?) } else { Arc::clone(plan) })
        };
        let left = side(&join.left, has_left, self.keys)?;
        let right =
            side(&join.right, has_right, if has_left { self.right_keys } else { self.keys })?;
        let (mut on, mut conditions) = (join.on.clone(), Vec::new());
        conditions.extend(join.filter.as_ref().map(local).transpose()?);
        let pairs = self.key_pairs().filter(|_| has_left && has_right);
        match join.null_equality {
            // INTERSECT and EXCEPT
            NullEquality::NullEqualsNull => on.extend(pairs),
            NullEquality::NullEqualsNothing => conditions.extend(pairs.map(|(a, b)| is_same(a, b))),
        }
        let (filter, by) = (conjunction(conditions), JoinConstraint::On);
        let joined =
            Join::try_new(left, right, on, filter, join.join_type, by, join.null_equality, false)?;
        let coalesce = self.functions.udf("coalesce")?;
        let keys =
            self.key_pairs().zip(self.keys).map(|((left, right), key)| match join.join_type {
                JoinType::Full => coalesce.call(vec![left, right]).alias(key),
                JoinType::Right if has_left => right.alias(key),
                _ => left,
            });
        let columns = join.schema.iter().map(Expr::from).chain(keys);
        LogicalPlanBuilder::from(LogicalPlan::Join(joined)).project(columns)
    }

    /// Computes each row of VALUES from the keys.
    fn values(&self, values: &Values) -> Result<LogicalPlanBuilder> {
        let of_row = |row: &Vec<Expr>| {
            let cells = row.iter().zip(values.schema.fields());
            let cells = cells.map(|(cell, field)| Ok(local(cell)?.alias(field.name())));
            let columns = cells.chain(self.keys.iter().map(|key| Ok(ident(key))));
            LogicalPlanBuilder::from(self.domain.clone())
                .project(columns.collect::<Result<Vec<_>>>()?)
        };
        let add = |all: LogicalPlanBuilder, row| all.union(of_row(row)?.build()?);
        values.values[1..].iter().try_fold(of_row(&values.values[0])?, add)
    }

    /// Makes the keys the first columns of each PARTITION BY.
    fn window(&self, window: &Window) -> Result<LogicalPlanBuilder> {
        let partitioned = |mut part| {
            let Expr::WindowFunction(call) = &mut part else { return Ok(Transformed::no(part)) };
            call.params.partition_by.splice(..0, self.keys.iter().map(ident));
            Ok(Transformed::yes(part))
        };
        let calls = window.window_expr.iter().map(|call| rewritten(call, &partitioned));
        let rows = self.rows(&window.input)?.window(calls.collect::<Result<Vec<_>>>()?)?;
        rows.project(window.schema.iter().map(Expr::from).chain(self.keys.iter().map(ident)))
    }

    /// An aggregate without GROUP BY has a row for each key, also for one without input. An outer
    /// join gives such a key a row, which the aggregate functions skip.
    fn total(&self, total: &Aggregate) -> Result<LogicalPlanBuilder> {
        let input = self.side(&total.input, self.right_keys)?;
        let columns: Vec<_> = input.schema().iter().map(Expr::from).collect();
        let input = input.project(columns.into_iter().chain([lit(true).alias(self.is_present)]))?;
        let on = self.key_pairs().map(|(left, right)| is_same(left, right));
        let rows = LogicalPlanBuilder::from(self.domain.clone()).join_on(
            input.build()?,
            JoinType::Left,
            on,
        )?;
        let filtered = |mut part| {
            let Expr::AggregateFunction(call) = &mut part else { return Ok(Transformed::no(part)) };
            let own = call.params.filter.take().map(|filter| *filter);
            let is_present = ident(self.is_present).is_not_null();
            call.params.filter = conjunction([is_present].into_iter().chain(own)).map(Box::new);
            Ok(Transformed::yes(part))
        };
        let calls = total.aggr_expr.iter().map(|call| rewritten(call, &filtered));
        let keys = || self.keys.iter().map(ident);
        let rows = rows.aggregate(keys(), calls.collect::<Result<Vec<_>>>()?)?;
        rows.project(total.schema.iter().map(Expr::from).chain(keys()))
    }
}

/// Replaces outer references with the keys of the same names.
fn local(expr: &Expr) -> Result<Expr> {
    let replaced = expr.clone().rewrite_up(|part| match part {
        Expr::OuterReferenceColumn(_, key) => Ok(Transformed::yes(Expr::Column(key))),
        part => Ok(Transformed::no(part)),
    })?;
    Ok(replaced.data)
}

/// Applies a rule to a call over keyed rows, and keeps the name of its column.
fn rewritten(call: &Expr, rule: &dyn Fn(Expr) -> Result<Transformed<Expr>>) -> Result<Expr> {
    let (_, name) = call.qualified_name();
    Ok(local(call)?.rewrite_up(rule)?.data.unalias_nested().data.alias(name))
}

/// In SQL, an aggregate of nothing but outer columns aggregates the rows of the outer query.
fn refuse_outer_aggregates(node: &LogicalPlan) -> Result<()> {
    let LogicalPlan::Aggregate(groups) = node else { return Ok(()) };
    if groups.aggr_expr.iter().any(|call| call.contains_outer() && !call.any_column_refs()) {
        return Err(refusal("an aggregate of only outer columns"));
    }
    Ok(())
}
