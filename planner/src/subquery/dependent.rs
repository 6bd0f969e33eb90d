//! Decorrelates the subqueries whose predicates cannot be [pulled up](super::pull_up).
//!
//! Such a subquery is computed for each distinct combination of the outer values that it reads, and
//! is joined with the outer rows on those values. This is a dependent join (Neumann and Kemper,
//! 2015). It computes the outer rows twice.
//!
//! ```text
//! Filter: EXISTS (q(o.k))        Filter: EXISTS
//!   o                       =>     Filter: key IS NOT DISTINCT FROM o.k
//!                                    q(key), for each key in SELECT DISTINCT k FROM o
//!                                  o
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, ExprSchema, JoinType};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{Exists, InSubquery, SetComparison};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Distinct, Expr, Filter, Join, Limit, LogicalPlan, LogicalPlanBuilder, Sort, Subquery, Window,
    ident, lit,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_functions::Registry;

use super::by_key;
use super::correlation::{Decorrelated, is_chain, is_same, refusal};
use super::keyed::Keyed;
use super::outer_join::is_repeatable;
use super::pull_up::{Usage, can_pull_up, unnests_outer_array};
use super::references::{free_columns, is_dependent, is_lateral, rename_free_columns};
use crate::inspect::free_name;
use crate::stream::{Watermark, conjuncts, node_of};
use crate::visit::Rewrite;
use crate::walk::{is_subquery, with_parts_joined};

/// Rewrites such subqueries, from the outermost one inwards.
///
/// # Errors
/// `Unsupported`, naming what is in the way.
pub(crate) fn join_dependent_subqueries(
    plan: LogicalPlan,
    functions: &Registry,
) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_down(|node| {
        if let LogicalPlan::Join(join) = &node {
            return Ok(lateral(join, functions)?.map_or(Transformed::no(node), Transformed::yes));
        }
        let outer = match &node {
            LogicalPlan::Projection(node) => Arc::clone(&node.input),
            LogicalPlan::Filter(node) => Arc::clone(&node.input),
            LogicalPlan::Aggregate(node) => Arc::clone(&node.input),
            _ => return Ok(Transformed::no(node)),
        };
        with_parts_joined(node, &|part, input| {
            Enclosing { outer: &outer, input, functions }.of(part)
        })
    })?;
    if !rewritten.transformed {
        return Ok(rewritten.data);
    }
    // The joined value of a scalar subquery is nullable.
    Ok(rewritten.data.rewrite_up(|node| node.recompute_schema().map(Transformed::yes))?.data)
}

fn lateral(join: &Join, functions: &Registry) -> Result<Option<LogicalPlan>> {
    let is_plain = matches!(join.join_type, JoinType::Inner | JoinType::Left);
    if !is_plain || !is_lateral(join) || unnests_outer_array(&join.right) {
        return Ok(None);
    }
    let is_left_to_others = by_key::lateral_query(join).is_some_and(|(_, query)| {
        if by_key::takes_lateral(query) { is_chain(query) } else { can_pull_up(query, Usage::Rows) }
    });
    if is_left_to_others || !is_dependent(&join.right) {
        return Ok(None);
    }
    let enclosing = Enclosing { outer: &join.left, input: &join.left, functions };
    let Decorrelated { rows, on, .. } = enclosing.decorrelate(&join.right)?;
    let left = LogicalPlanBuilder::from(Arc::clone(&join.left));
    let joined = left.join_on(rows.build()?, join.join_type, [on, conjuncts(join)].concat())?;
    joined.project(join.schema.iter().map(Expr::from))?.build().map(Some)
}

/// The query around a subquery.
struct Enclosing<'a> {
    /// The rows for which the subquery is evaluated.
    outer: &'a Arc<LogicalPlan>,
    /// Those rows, with the columns that earlier subqueries have joined to them.
    input: &'a Arc<LogicalPlan>,
    functions: &'a Registry,
}

impl Enclosing<'_> {
    /// Returns the replacement of a subquery expression, and the input that it reads.
    fn of(&self, part: &Expr) -> Result<Option<(Expr, LogicalPlan)>> {
        let mut part = part.clone();
        let (query, usage) = match &mut part {
            Expr::Exists(Exists { subquery, .. }) => (subquery, Usage::Exists),
            Expr::InSubquery(InSubquery { subquery, .. })
            | Expr::SetComparison(SetComparison { subquery, .. }) => (subquery, Usage::Values),
            Expr::ScalarSubquery(subquery) => (subquery, Usage::Rows),
            _ => return Ok(None),
        };
        let plan = Arc::clone(&query.subquery);
        if !is_dependent(&plan) {
            // DataFusion also lists the references of a LATERAL join within the subquery.
            let was_listed = !std::mem::take(&mut query.outer_ref_columns).is_empty();
            return Ok(was_listed.then(|| (part, self.input.as_ref().clone())));
        }
        // A wrong number of columns is reported later.
        if usage != Usage::Exists && plan.schema().fields().len() != 1 {
            return Ok(None);
        }
        let is_by_key = usage == Usage::Rows && by_key::takes_scalar(&plan, SemanticsVersion::V3)?;
        let is_left_to_others = if is_by_key { is_chain(&plan) } else { can_pull_up(&plan, usage) };
        if is_left_to_others {
            return Ok(None);
        }
        let decorrelated = self.decorrelate(&plan)?;
        if usage == Usage::Rows {
            let is_single = plan.max_rows().is_some_and(|rows| rows <= 1);
            return by_key::joined_value(decorrelated, is_single, self.input, self.functions)
                .map(Some);
        }
        self.correlate_at_root(query, decorrelated)?;
        Ok(Some((part, self.input.as_ref().clone())))
    }

    /// Makes a subquery a filter on the keys of its decorrelated rows.
    fn correlate_at_root(&self, query: &mut Subquery, decorrelated: Decorrelated) -> Result<()> {
        let Decorrelated { rows, keys, .. } = decorrelated;
        let mut references = Vec::new();
        for column in free_columns(&query.subquery) {
            let field = Arc::clone(self.input.schema().field_from_column(&column)?);
            references.push(Expr::OuterReferenceColumn(field, column));
        }
        let matches = references.iter().zip(&keys).map(|(it, key)| is_same(it.clone(), ident(key)));
        let rows =
            rows.alias(keys[0].as_str())?.filter(conjunction(matches).unwrap_or(lit(true)))?;
        let first = Expr::from(rows.schema().qualified_field(0));
        query.subquery = Arc::new(rows.project([first])?.build()?);
        query.outer_ref_columns = references;
        Ok(())
    }

    /// Computes a subquery for all outer rows. The keys are its free columns, in their order.
    fn decorrelate(&self, query: &LogicalPlan) -> Result<Decorrelated> {
        let columns = free_columns(query);
        if !columns.iter().all(|it| self.outer.schema().has_column(it)) || is_dependent(self.outer)
        {
            return Err(refusal("a column of a query two levels up"));
        }
        let mut taken: BTreeSet<String> = BTreeSet::new();
        let mut take = |node: &LogicalPlan| {
            taken.extend(node.schema().fields().iter().map(|field| field.name().clone()));
            Ok(TreeNodeRecursion::Continue)
        };
        query.apply_with_subqueries(&mut take)?;
        take(self.input)?;
        let name = |name: String| free_name(name, |name| taken.contains(name));
        let names = |prefix: &str| -> Vec<String> {
            (0..columns.len()).map(|index| name(format!("{prefix} {index}"))).collect()
        };
        let keys = names("outer value");
        let pairs = || columns.iter().cloned().zip(&keys);
        let values = pairs().map(|(column, key)| Expr::Column(column).alias(key)).collect();
        let values = repeatable_values(self.outer, values)?.ok_or_else(|| {
            refusal("outer values that depend on LIMIT, OVER, RANDOM or the current time")
        })?;
        let keyed = Keyed {
            domain: LogicalPlanBuilder::from(values).distinct()?.build()?,
            keys: &keys,
            right_keys: &names("right outer value"),
            is_present: &name("is present".to_owned()),
            functions: self.functions,
        };
        let renamed = pairs().map(|(column, key)| (column, Column::new_unqualified(key))).collect();
        let rows = keyed.rows(&rename_free_columns(query.clone(), &renamed)?)?;
        let on = pairs().map(|(column, key)| is_same(column.into(), ident(key))).collect();
        Ok(Decorrelated { rows, keys, on })
    }
}

/// Returns the values of expressions over all rows that a plan may have, however often it is
/// computed. Further values do no harm, so a LIMIT or a filter that is not repeatable is left out.
fn repeatable_values(plan: &LogicalPlan, values: Vec<Expr>) -> Result<Option<LogicalPlan>> {
    // A table may have a PROCTIME() column that the values do not read.
    let is_table = match node_of::<Watermark>(plan) {
        Some(table) => repeatable_values(&table.input, values.clone())?.is_some(),
        None => false,
    };
    if is_table || is_repeatable(plan)? {
        let is_volatile = values.iter().any(Expr::is_volatile);
        let rows = LogicalPlanBuilder::from(plan.clone()).project(values)?.build()?;
        return Ok((!is_volatile).then_some(rows));
    }
    let has_all = |input: &LogicalPlan| {
        values.iter().flat_map(Expr::column_refs).all(|it| input.schema().has_column(it))
    };
    let own = |input: &LogicalPlan| input.schema().iter().map(Expr::from).collect::<Vec<_>>();
    // The expressions that compute the plan's columns from those of its input.
    let (input, columns) = match plan {
        LogicalPlan::Projection(node) => (&node.input, node.expr.clone()),
        LogicalPlan::SubqueryAlias(node) => (&node.input, own(&node.input)),
        LogicalPlan::Filter(Filter { input, .. })
        | LogicalPlan::Limit(Limit { input, .. })
        | LogicalPlan::Sort(Sort { input, .. })
        | LogicalPlan::Window(Window { input, .. })
        | LogicalPlan::Distinct(Distinct::All(input))
            if has_all(input) =>
        {
            return repeatable_values(input, values);
        }
        LogicalPlan::Join(join)
            if matches!(join.join_type, JoinType::Inner | JoinType::Left)
                && has_all(&join.left) =>
        {
            return repeatable_values(&join.left, values);
        }
        LogicalPlan::Join(join)
            if matches!(join.join_type, JoinType::Inner | JoinType::Right)
                && has_all(&join.right)
                && !is_lateral(join) =>
        {
            return repeatable_values(&join.right, values);
        }
        _ => return Ok(None),
    };
    let below = |part| match part {
        Expr::Column(column) => {
            let computed = &columns[plan.schema().index_of_column(&column)?];
            Ok(Transformed::yes(computed.clone().unalias()))
        }
        part => Ok(Transformed::no(part)),
    };
    let values = values.into_iter().map(|value| Ok(value.rewrite_up(below)?.data));
    let values = values.collect::<Result<Vec<Expr>>>()?;
    // The outer references of a subquery would not be replaced further down.
    if values.iter().any(|value| value.exists(|part| Ok(is_subquery(part))).unwrap_or(true)) {
        return Ok(None);
    }
    repeatable_values(input, values)
}
