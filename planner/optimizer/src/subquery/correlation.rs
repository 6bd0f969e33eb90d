//! Makes a correlated subquery compute its rows for all outer rows at once.
//!
//! The rows get *key* columns, on which they are joined with the outer rows. If the subquery only
//! equates outer values with its own, the keys are those own values. Otherwise it is joined with the
//! distinct outer values first. A LIMIT becomes a bound on `ROW_NUMBER` for each key.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, ScalarValue};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    Aggregate, BinaryExpr, Distinct, Expr, ExprFunctionExt, Limit, LogicalPlan, LogicalPlanBuilder,
    Operator, SortExpr, binary_expr, ident, lit,
};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::inspect::references::{has_independent_subqueries, is_dependent};
use rainstorm_binder::walk::{has_expression, is_correlated, is_subquery};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::Registry;
use rainstorm_parser::error::{fail, unsupported};
use rainstorm_parser::visit::Rewrite;
use sqlparser::tokenizer::Span;

/// A subquery without outer references.
pub(super) struct Decorrelated {
    /// Its columns, followed by the keys.
    pub(super) rows: LogicalPlanBuilder,
    /// The names of the keys.
    pub(super) keys: Vec<String>,
    /// The predicates that join it with the outer rows.
    pub(super) on: Vec<Expr>,
}

/// Returns the nodes of a subquery from its root down to the last that has outer references, and
/// the plan below them.
pub(super) fn correlated_nodes(
    mut plan: &LogicalPlan,
) -> Result<(Vec<&LogicalPlan>, &LogicalPlan)> {
    let mut nodes = Vec::new();
    while is_correlated(plan)?
        && let [input] = plan.inputs()[..]
    {
        nodes.push(plan);
        plan = input;
    }
    Ok((nodes, plan))
}

/// The reason why the rows of an enclosing query can lack a column that a subquery reads.
pub(super) const UNGROUPED: &str = "an outer column that is neither grouped nor selected";

pub(super) fn refusal(what: &str) -> DataFusionError {
    let message = format!("a correlated subquery with {what} is not supported in this form");
    fail(unsupported(Span::empty(), message).with_help("use a join"))
}

/// Returns the predicate that two values are equal or both NULL.
pub(super) fn is_same(one: Expr, other: Expr) -> Expr {
    binary_expr(one, Operator::IsNotDistinctFrom, other)
}

pub(super) fn has_grouping_sets(groups: &Aggregate) -> bool {
    groups.group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_)))
}

/// Returns whether a [`Rebuilder`] can repeat a node.
pub(super) fn is_rebuilt(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Aggregate(groups) => {
            !groups.group_expr.is_empty() && !has_grouping_sets(groups)
        }
        LogicalPlan::Filter(_)
        | LogicalPlan::Projection(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Distinct(Distinct::All(_))
        | LogicalPlan::Sort(_)
        | LogicalPlan::Limit(_) => true,
        _ => false,
    }
}

/// Returns whether a subquery has a form that [`decorrelate`] handles.
pub(super) fn is_chain(subquery: &LogicalPlan) -> bool {
    let Ok((nodes, base)) = correlated_nodes(subquery) else { return false };
    let has_subquery = |node: &&LogicalPlan| {
        node.expressions().iter().any(|it| it.exists(|part| Ok(is_subquery(part))).unwrap_or(true))
    };
    !is_dependent(base)
        && is_correlated(base).is_ok_and(|is_correlated| !is_correlated)
        && nodes.iter().all(|node| is_rebuilt(node) && has_independent_subqueries(node))
        && (equalities_of(&nodes).is_some() || !nodes.iter().any(has_subquery))
}

/// Decorrelates a subquery whose outer references are columns of `outer`.
///
/// # Errors
/// `Unsupported`, naming what is in the way.
pub(super) fn decorrelate(
    subquery: &LogicalPlan,
    outer: &Arc<LogicalPlan>,
    functions: &Registry,
) -> Result<Decorrelated> {
    let (nodes, base) = correlated_nodes(subquery)?;
    if is_correlated(base)? {
        return Err(refusal("an outer column in a JOIN or a set operation"));
    }
    let referenced = outer_columns(subquery);
    if !referenced.iter().all(|column| outer.schema().has_column(column)) {
        return Err(refusal(UNGROUPED));
    }
    let mut schemas: Vec<&DFSchema> = nodes.iter().map(|node| &**node.schema()).collect();
    schemas.extend([&**base.schema(), &**outer.schema()]);
    let name = |index: usize| internal_name(format!("correlation {index}"), &schemas);
    let own_columns = base.schema().iter().map(Expr::from);
    let base = LogicalPlanBuilder::from(base.clone());

    if let Some((equalities, rest)) = equalities_of(&nodes) {
        let keys: Vec<_> = (0..equalities.len()).map(name).collect();
        let (on, values): (Vec<_>, Vec<_>) = (equalities.into_iter().zip(&keys))
            .map(|((outer, own), key)| (outer.eq(ident(key)), own.alias(key)))
            .unzip();
        let rows = conjunction(rest).into_iter().try_fold(base, LogicalPlanBuilder::filter)?;
        let rows = rows.project(own_columns.chain(values))?;
        let rebuilder = Rebuilder { keys: &keys, outer: &[], allows_subqueries: true, functions };
        let rows = rebuilder.rebuild(rows, &nodes[..nodes.len() - 1])?;
        return Ok(Decorrelated { rows, keys, on });
    }
    if has_expression(outer, Expr::is_volatile_node)? {
        return Err(refusal("non-deterministic outer rows and more than equalities"));
    }
    let keys: Vec<_> = (0..referenced.len()).map(name).collect();
    let pairs = || referenced.iter().cloned().map(Expr::Column).zip(&keys);
    let values = LogicalPlanBuilder::from(Arc::clone(outer));
    let values = values.project(pairs().map(|(column, key)| column.alias(key)))?.distinct()?;
    let on = pairs().map(|(it, key)| is_same(it, ident(key))).collect();
    let rebuilder =
        Rebuilder { keys: &keys, outer: &referenced, allows_subqueries: false, functions };
    let rows = rebuilder.rebuild(base.cross_join(values.build()?)?, &nodes)?;
    Ok(Decorrelated { rows, keys, on })
}

fn outer_columns(subquery: &LogicalPlan) -> Vec<Column> {
    let columns =
        subquery.all_out_ref_exprs().into_iter().filter_map(|reference| match reference {
            Expr::OuterReferenceColumn(_, column) => Some(column),
            _ => None,
        });
    columns.collect::<std::collections::BTreeSet<_>>().into_iter().collect()
}

type Equalities = Vec<(Expr, Expr)>;

/// If the only outer references are equalities in the lowest filter, returns these as (outer, own),
/// and the other predicates of that filter.
fn equalities_of(nodes: &[&LogicalPlan]) -> Option<(Equalities, Vec<Expr>)> {
    let (LogicalPlan::Filter(filter), above) = nodes.split_last()? else { return None };
    if above.iter().any(|node| node.contains_outer_reference()) {
        return None;
    }
    let is_outer = |side: &Expr| side.contains_outer() && !side.any_column_refs();
    let as_columns = |side: &Expr| {
        let replaced = side.clone().rewrite_up(|part| match part {
            Expr::OuterReferenceColumn(_, column) => Ok(Transformed::yes(Expr::Column(column))),
            part => Ok(Transformed::no(part)),
        });
        replaced.ok().map(|it| it.data)
    };
    let (mut equalities, mut rest) = (Vec::new(), Vec::new());
    for predicate in split_conjunction(&filter.predicate) {
        match predicate {
            _ if !predicate.contains_outer() => rest.push(predicate.clone()),
            Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
                let (outer, own) = if is_outer(left) { (left, right) } else { (right, left) };
                (is_outer(outer) && !own.contains_outer()).then_some(())?;
                equalities.push((as_columns(outer)?, (**own).clone()));
            }
            _ => return None,
        }
    }
    Some((equalities, rest))
}

/// Repeats the nodes of a subquery over rows that have keys.
pub(super) struct Rebuilder<'a> {
    pub(super) keys: &'a [String],
    /// The outer columns whose values the keys are, if the nodes refer to any.
    pub(super) outer: &'a [Column],
    /// Whether subqueries in the nodes can stay as they are.
    pub(super) allows_subqueries: bool,
    pub(super) functions: &'a Registry,
}

impl Rebuilder<'_> {
    fn key_columns(&self) -> Vec<Expr> {
        self.keys.iter().map(ident).collect()
    }

    /// Replaces outer references with keys, and keeps the expression's name.
    fn local(&self, expr: &Expr) -> Result<Expr> {
        let replaced = expr.clone().rewrite_up(|part| match &part {
            Expr::OuterReferenceColumn(_, column) => {
                let place = self.outer.iter().position(|known| known == column);
                Ok(place
                    .map_or(Transformed::no(part), |it| Transformed::yes(ident(&self.keys[it]))))
            }
            Expr::Exists(_)
            | Expr::InSubquery(_)
            | Expr::ScalarSubquery(_)
            | Expr::SetComparison(_)
                if !self.allows_subqueries =>
            {
                Err(refusal("a further subquery and more than equalities"))
            }
            _ => Ok(Transformed::no(part)),
        })?;
        Ok(replaced.data)
    }

    fn named(&self, exprs: &[Expr]) -> Result<Vec<Expr>> {
        let named = |expr: &Expr| {
            let ((table, name), local) = (expr.qualified_name(), self.local(expr)?);
            Ok(if local == *expr { local } else { local.unalias().alias_qualified(table, name) })
        };
        exprs.iter().map(named).collect()
    }

    /// Adds the nodes, which are given from the top down.
    pub(super) fn rebuild(
        &self,
        mut rows: LogicalPlanBuilder,
        nodes: &[&LogicalPlan],
    ) -> Result<LogicalPlanBuilder> {
        let mut is_limited = false;
        for (place, node) in nodes.iter().enumerate().rev() {
            rows = match node {
                LogicalPlan::Filter(filter) => rows.filter(self.local(&filter.predicate)?)?,
                LogicalPlan::Projection(select) => {
                    rows.project([self.named(&select.expr)?, self.key_columns()].concat())?
                }
                LogicalPlan::SubqueryAlias(alias) => rows.alias(alias.alias.clone())?,
                LogicalPlan::Distinct(Distinct::All(_)) => rows.distinct()?,
                LogicalPlan::Aggregate(groups) if !groups.group_expr.is_empty() => {
                    let keys = [self.named(&groups.group_expr)?, self.key_columns()].concat();
                    let columns = node.schema().iter().map(Expr::from).chain(self.key_columns());
                    rows.aggregate(keys, self.named(&groups.aggr_expr)?)?.project(columns)?
                }
                LogicalPlan::Sort(sort) => {
                    let mut above = nodes[..place].iter().rev();
                    match above.find(|it| !matches!(it, LogicalPlan::Projection(_))) {
                        Some(LogicalPlan::Limit(limit)) => {
                            is_limited = true;
                            self.first_rows(rows, &sort.expr, limit)?
                        }
                        _ => rows,
                    }
                }
                LogicalPlan::Limit(_) if std::mem::take(&mut is_limited) => rows,
                LogicalPlan::Limit(limit) => self.first_rows(rows, &[], limit)?,
                LogicalPlan::Aggregate(_) => return Err(refusal("an aggregate without GROUP BY")),
                LogicalPlan::Window(_) => return Err(refusal("a window function")),
                _ => return Err(refusal("UNNEST, DISTINCT ON or a window")),
            };
        }
        Ok(rows)
    }

    fn first_rows(
        &self,
        rows: LogicalPlanBuilder,
        order_by: &[SortExpr],
        limit: &Limit,
    ) -> Result<LogicalPlanBuilder> {
        let skipped = count_of(limit.skip.as_deref())?.unwrap_or(0);
        let name = internal_name("number of the row", &[rows.schema()]);
        let last = count_of(limit.fetch.as_deref())?.map(|count| skipped.saturating_add(count));
        let bounds = (last.map(|last| ident(&name).lt_eq(lit(last))).into_iter())
            .chain((skipped > 0).then(|| ident(&name).gt(lit(skipped))));
        let Some(bounds) = conjunction(bounds) else { return Ok(rows) };
        let order_by = order_by.iter().map(|sort| Ok(sort.with_expr(self.local(&sort.expr)?)));
        let number = self.functions.udwf("row_number")?.call(Vec::new());
        let number =
            number.partition_by(self.key_columns()).order_by(order_by.collect::<Result<_>>()?);
        let columns: Vec<Expr> = rows.schema().iter().map(Expr::from).collect();
        rows.window([number.build()?.alias(&name)])?.filter(bounds)?.project(columns)
    }
}

/// Returns the value of a LIMIT or an OFFSET, unless it is missing or NULL.
pub(super) fn count_of(count: Option<&Expr>) -> Result<Option<i64>> {
    match count {
        None => Ok(None),
        Some(Expr::Literal(count, _))
            if let Ok(ScalarValue::Int64(count @ (None | Some(0..)))) =
                count.cast_to(&DataType::Int64) =>
        {
            Ok(count)
        }
        Some(_) => Err(refusal("a LIMIT that is no plain number")),
    }
}
