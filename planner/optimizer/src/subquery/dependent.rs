//! Decorrelates the subqueries whose predicates cannot be [pulled up](super::pull_up).
//!
//! Such a subquery is computed for each distinct combination of the outer values that it reads, and
//! is joined with the outer rows on those values. This is a dependent join (Neumann and Kemper,
//! 2015). It computes the outer rows twice. The values become columns of the subquery's own rows, so
//! a reference from several levels down becomes one to the directly enclosing query.
//!
//! ```text
//! Filter: EXISTS (q(o.k))        Filter: EXISTS
//!   o                       =>     Filter: key IS NOT DISTINCT FROM o.k
//!                                    q(key), for each key in SELECT DISTINCT k FROM o
//!                                  o
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, ExprSchema, JoinType};
use datafusion::error::Result;
use datafusion::logical_expr::expr::{Exists, InSubquery, SetComparison};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Distinct, Expr, Filter, Join, Limit, LogicalPlan, LogicalPlanBuilder, Sort, Subquery, Window,
    ident, lit,
};
use rainstorm_binder::inspect::free_name;
use rainstorm_binder::inspect::references::{
    free_columns, is_dependent, is_lateral, rename_free_columns,
};
use rainstorm_binder::stream::{Watermark, conjuncts, node_of};
use rainstorm_binder::walk::{any_node, any_part, is_subquery, with_parts_joined};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::Registry;
use rainstorm_parser::visit::Rewrite;

use super::correlation::{Decorrelated, UNGROUPED, is_chain, is_same, refusal};
use super::guards::guard_of;
use super::keyed::Keyed;
use super::outer_join::is_repeatable;
use super::pull_up::{Usage, can_pull_up};
use super::unread_rows::{filter_outer_rows, guard_expressions, needs_outer_values};
use super::{by_key, lateral};

/// Rewrites such subqueries, from the outermost one inwards.
///
/// # Errors
/// `Unsupported`, naming what is in the way.
pub(crate) fn join_dependent_subqueries(
    plan: LogicalPlan,
    version: SemanticsVersion,
    functions: &Registry,
) -> Result<LogicalPlan> {
    let rewritten = plan.rewrite_down(|mut node| {
        if let LogicalPlan::Filter(filter) = &node
            && version >= SemanticsVersion::V5
            && let Some(filtered) = filter_outer_rows(filter)?
        {
            node = filtered;
        }
        if let LogicalPlan::Join(join) = &node {
            let joined = lateral(join, version, functions)?;
            return Ok(joined.map_or(Transformed::no(node), Transformed::yes));
        }
        let outer = match &node {
            LogicalPlan::Projection(node) => Arc::clone(&node.input),
            LogicalPlan::Filter(node) => Arc::clone(&node.input),
            LogicalPlan::Aggregate(node) => Arc::clone(&node.input),
            _ => return Ok(Transformed::no(node)),
        };
        if !any_part(&node, is_subquery)? {
            return Ok(Transformed::no(node));
        }
        with_parts_joined(node.clone(), &|part, input| {
            let is_guarded =
                plan_of(part).map_or(Ok(false), |query| needs_guard(query, &outer, version));
            let guard = if is_guarded? { guard_of(part, &node) } else { None };
            Enclosing { outer: &outer, input, guard, version, functions }.of(part)
        })
    })?;
    if !rewritten.transformed {
        return Ok(rewritten.data);
    }
    // The joined value of a scalar subquery is nullable.
    Ok(rewritten.data.rewrite_up(|node| node.recompute_schema().map(Transformed::yes))?.data)
}

fn plan_of(part: &Expr) -> Option<&LogicalPlan> {
    let (Expr::Exists(Exists { subquery, .. })
    | Expr::InSubquery(InSubquery { subquery, .. })
    | Expr::SetComparison(SetComparison { subquery, .. })
    | Expr::ScalarSubquery(subquery)) = part
    else {
        return None;
    };
    Some(&subquery.subquery)
}

/// Returns whether a subquery can fail, or has UNNEST or another set-returning function.
fn needs_guard(
    query: &LogicalPlan,
    outer: &LogicalPlan,
    version: SemanticsVersion,
) -> Result<bool> {
    let is_unnest = |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::Unnest(_)));
    Ok(version >= SemanticsVersion::V4 && any_node(query, is_unnest)?
        || version >= SemanticsVersion::V5 && needs_outer_values(query, outer)?)
}

fn lateral(
    join: &Join,
    version: SemanticsVersion,
    functions: &Registry,
) -> Result<Option<LogicalPlan>> {
    let pads_wrongly = || version >= SemanticsVersion::V4 && lateral::computes_from_padding(join);
    if !is_lateral(join) || lateral::takes_join(join) && !pads_wrongly() {
        return Ok(None);
    }
    let is_left_to_others = by_key::lateral_query(join).is_some_and(|(_, query)| {
        if by_key::takes_lateral(query) { is_chain(query) } else { can_pull_up(query, Usage::Rows) }
    });
    if !is_dependent(&join.right) {
        return if version >= SemanticsVersion::V4 { as_plain_join(join) } else { Ok(None) };
    }
    let outer = &join.left;
    let enclosing = Enclosing { outer, input: outer, guard: None, version, functions };
    let Some(Decorrelated { rows, on, .. }) = enclosing.unless(is_left_to_others, &join.right)?
    else {
        return Ok(None);
    };
    let left = LogicalPlanBuilder::from(Arc::clone(&join.left));
    let joined = left.join_on(rows.build()?, join.join_type, [on, conjuncts(join)].concat())?;
    joined.project(join.schema.iter().map(Expr::from))?.build().map(Some)
}

/// Removes the mark of a LATERAL subquery that has no outer references. DataFusion has taken those of
/// a LATERAL join inside it for its own.
fn as_plain_join(join: &Join) -> Result<Option<LogicalPlan>> {
    let Some((alias, query)) = by_key::lateral_query(join) else { return Ok(None) };
    let rows = LogicalPlanBuilder::from(query.clone());
    let rows = alias.into_iter().try_fold(rows, |rows, alias| rows.alias(alias.clone()))?;
    Ok(Some(LogicalPlan::Join(Join { right: Arc::new(rows.build()?), ..join.clone() })))
}

/// The query around a subquery.
struct Enclosing<'a> {
    /// The rows for which the subquery is evaluated.
    outer: &'a Arc<LogicalPlan>,
    /// Those rows, with the columns that earlier subqueries have joined to them.
    input: &'a Arc<LogicalPlan>,
    /// The subquery's value matters only for the rows that satisfy this.
    guard: Option<Expr>,
    version: SemanticsVersion,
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
        let Some(decorrelated) = self.unless(is_left_to_others, &plan)? else { return Ok(None) };
        if usage == Usage::Rows {
            let is_single = plan.max_rows().is_some_and(|rows| rows <= 1);
            return by_key::joined_value(decorrelated, is_single, self.input, self.functions)
                .map(Some);
        }
        self.correlate_at_root(query, decorrelated)?;
        Ok(Some((part, self.input.as_ref().clone())))
    }

    /// Decorrelates a subquery, unless other rules handle its form. They are not relied on for a
    /// LATERAL join inside it whose left side reads the outer values, nor if it can fail.
    fn unless(&self, is_left_to_others: bool, query: &LogicalPlan) -> Result<Option<Decorrelated>> {
        if self.version >= SemanticsVersion::V5
            && needs_outer_values(query, self.outer)?
            && let Ok(decorrelated) = self.decorrelate(&guard_expressions(query)?)
        {
            return Ok(Some(decorrelated));
        }
        if !is_left_to_others {
            return self.decorrelate(query).map(Some);
        }
        let is_nested = |node: &LogicalPlan| {
            Ok(
                matches!(node, LogicalPlan::Join(join) if is_lateral(join) && is_dependent(&join.left)),
            )
        };
        let is_preferred = self.version >= SemanticsVersion::V4 && query.exists(is_nested)?;
        Ok(is_preferred.then(|| self.decorrelate(query).ok()).flatten())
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
        if !columns.iter().all(|column| self.outer.schema().has_column(column)) {
            return Err(refusal(UNGROUPED));
        }
        if is_dependent(self.outer) {
            return Err(refusal("a column of a query two levels up"));
        }
        let mut taken: BTreeSet<String> = BTreeSet::new();
        let mut take = |node: &LogicalPlan| {
            taken.extend(node.schema().fields().iter().map(|field| field.name().clone()));
            Ok(TreeNodeRecursion::Continue)
        };
        query.walk_with_subqueries(&mut take)?;
        take(self.input)?;
        let name = |name: String| free_name(name, |name| taken.contains(name));
        let names = |prefix: &str| -> Vec<String> {
            (0..columns.len()).map(|index| name(format!("{prefix} {index}"))).collect()
        };
        let keys = names("outer value");
        let pairs = || columns.iter().cloned().zip(&keys);
        let values = pairs().map(|(column, key)| Expr::Column(column).alias(key)).collect();
        let keyed = Keyed {
            domain: self
                .outer_values(values, &name("is needed".to_owned()))?
                .distinct()?
                .build()?,
            keys: &keys,
            right_keys: &names("right outer value"),
            is_present: &name("is present".to_owned()),
            version: self.version,
            functions: self.functions,
        };
        let renamed = pairs().map(|(column, key)| (column, Column::new_unqualified(key))).collect();
        let rows = keyed.rows(&rename_free_columns(query.clone(), &renamed)?)?;
        let on = pairs().map(|(column, key)| is_same(column.into(), ident(key))).collect();
        Ok(Decorrelated { rows, keys, on })
    }

    /// Returns the values for which the subquery is computed. `spare` is an unused column name.
    fn outer_values(&self, values: Vec<Expr>, spare: &str) -> Result<LogicalPlanBuilder> {
        if let Some(guard) = &self.guard {
            let guarded = values.iter().cloned().chain([guard.clone().alias(spare)]).collect();
            if let Some(rows) = repeatable_values(self.outer, guarded)? {
                let rows = LogicalPlanBuilder::from(rows).filter(ident(spare))?;
                return rows.select(0..values.len());
            }
        }
        repeatable_values(self.outer, values)?.map(LogicalPlanBuilder::from).ok_or_else(|| {
            refusal("outer values that depend on LIMIT, OVER, RANDOM or the current time")
        })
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
