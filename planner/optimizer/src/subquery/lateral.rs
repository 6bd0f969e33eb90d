//! Rewrites `t CROSS JOIN UNNEST(t.tags) AS u (tag)` to an UNNEST over the left side.
//!
//! DataFusion binds it as a join with a correlated subquery, but has no operator that runs it.
//! See <https://github.com/apache/datafusion/issues/13659>.
//!
//! ```text
//! Join                                Unnest: tags
//!   t                           =>      t
//!   Unnest: outer_ref(t.tags)
//! ```

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, ScalarValue, UnnestOptions};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    Expr, ExprSchemable, Filter, Join, JoinType, LogicalPlan, LogicalPlanBuilder, Projection,
    Unnest, lit, when,
};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::walk::parts_of;
use rainstorm_functions::Registry;
use rainstorm_parser::visit::Rewrite;

/// Returns whether the rewrite applies to a lateral join.
pub(super) fn takes_join(join: &Join) -> bool {
    Elements::of(join).is_some()
}

/// Returns whether the rewrite would compute a value from the NULL that pads a row without elements.
pub(super) fn computes_from_padding(join: &Join) -> bool {
    let takes_null = |part: &Expr| match part {
        Expr::ScalarFunction(call) => call.name() != "get_field",
        Expr::BinaryExpr(binary) => !binary.op.returns_null_on_null(),
        Expr::Column(_) | Expr::Alias(_) | Expr::Cast(_) | Expr::Literal(..) => false,
        _ => true,
    };
    join.join_type == JoinType::Left
        && Elements::of(join)
            .is_some_and(|elements| elements.columns.iter().flat_map(parts_of).any(takes_null))
}

/// Applies the rewrite to one node. Other lateral joins are kept.
pub(crate) fn rewrite_lateral_unnest(
    plan: LogicalPlan,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    if let LogicalPlan::Join(join) = &plan
        && let Some(elements) = Elements::of(join)
        && let Some(unnested) = elements.over(join, functions)?
    {
        return Ok(Transformed::yes(unnested));
    }
    Ok(Transformed::no(plan))
}

/// An UNNEST in FROM: a projection over the elements of one array.
struct Elements<'a> {
    array: &'a Expr,
    /// The name of the element column in the projection.
    element: &'a Column,
    columns: &'a [Expr],
}

impl<'a> Elements<'a> {
    fn of(join: &'a Join) -> Option<Self> {
        let is_cross =
            join.on.is_empty() && join.filter.as_ref().is_none_or(|filter| *filter == lit(true));
        // A left join keeps unmatched rows, so its predicate cannot become a filter.
        if !(join.join_type == JoinType::Inner || join.join_type == JoinType::Left && is_cross) {
            return None;
        }
        // Skip the aliases of the relation and of its columns.
        let mut right = join.right.as_ref();
        loop {
            right = match right {
                LogicalPlan::SubqueryAlias(alias) => &alias.input,
                LogicalPlan::Subquery(subquery) => &subquery.subquery,
                LogicalPlan::Projection(names) if is_renaming(names) => &names.input,
                _ => break,
            };
        }
        let LogicalPlan::Projection(projection) = right else { return None };
        let LogicalPlan::Unnest(unnest) = projection.input.as_ref() else { return None };
        let (array, element) = array_of(unnest)?;
        Some(Self { array, element, columns: &projection.expr })
    }

    /// Builds the UNNEST over the left side. Returns `None` if the left side cannot supply the
    /// array.
    fn over(&self, join: &Join, functions: &Registry) -> Result<Option<LogicalPlan>> {
        let left = join.left.schema();
        let name = &internal_name(ELEMENT, &[left]);
        let array = of_left(self.array.clone())?;
        if array.get_type(left).is_err() {
            return Ok(None);
        }
        let keeps_rows = join.join_type == JoinType::Left;
        let array = if keeps_rows { null_if_empty(array, functions)? } else { array };
        let columns = left.columns().into_iter().map(Expr::Column);
        let with_array = LogicalPlanBuilder::from(Arc::unwrap_or_clone(Arc::clone(&join.left)))
            .project(columns.chain([array.alias(name)]))?;
        let options = UnnestOptions::new().with_preserve_nulls(keeps_rows);
        let element = Expr::Column(Column::new_unqualified(name));
        let unnested = with_array
            .unnest_columns_with_options(vec![Column::new_unqualified(name)], options)?
            .build()?;
        let mut columns: Vec<Expr> = left.columns().into_iter().map(Expr::Column).collect();
        for (column, (qualifier, field)) in self.columns.iter().zip(join.right.schema().iter()) {
            let computed = column.clone().unalias_nested().data.rewrite_up(|part| match part {
                Expr::Column(column) if column == *self.element => {
                    Ok(Transformed::yes(element.clone()))
                }
                part => Ok(Transformed::no(part)),
            })?;
            columns.push(computed.data.alias_qualified(qualifier.cloned(), field.name()));
        }
        let projection = Projection::try_new(columns, Arc::new(unnested))?;
        let projection = LogicalPlan::Projection(projection);
        let equal = join.on.iter().map(|(left, right)| left.clone().eq(right.clone()));
        Ok(Some(match conjunction(equal.chain(join.filter.clone())) {
            Some(condition) => LogicalPlan::Filter(Filter::try_new(condition, projection.into())?),
            None => projection,
        }))
    }
}

/// The name of the internal element column.
const ELEMENT: &str = "__element";

/// Replaces an empty array with NULL, so that an UNNEST that preserves NULLs keeps the row.
fn null_if_empty(array: Expr, functions: &Registry) -> Result<Expr> {
    let is_empty = functions.udf("cardinality")?.call(vec![array.clone()]).eq(lit(0_u64));
    when(is_empty, Expr::Literal(ScalarValue::Null, None)).otherwise(array)
}

/// Returns whether a projection only renames columns.
fn is_renaming(projection: &Projection) -> bool {
    let columns = projection.input.schema().columns();
    let is_column = |(expr, column): (&Expr, Column)| match expr {
        Expr::Alias(alias) => *alias.expr == Expr::Column(column),
        expr => *expr == Expr::Column(column),
    };
    let is_same = projection.expr.len() == columns.len();
    let unnests = matches!(projection.input.as_ref(), LogicalPlan::Unnest(_));
    is_same && !unnests && projection.expr.iter().zip(columns).all(is_column)
}

/// Returns the array and the element column of an UNNEST of a single array without input rows.
fn array_of(unnest: &Unnest) -> Option<(&Expr, &Column)> {
    let [(index, list)] = unnest.list_type_columns.as_slice() else { return None };
    let LogicalPlan::Projection(arrays) = unnest.input.as_ref() else { return None };
    let is_of_no_rows = matches!(arrays.input.as_ref(), LogicalPlan::EmptyRelation(_));
    let is_alone = arrays.expr.len() == 1 && unnest.struct_type_columns.is_empty();
    (is_of_no_rows && is_alone && list.depth == 1)
        .then(|| Some((arrays.expr.get(*index)?, &list.output_column)))
        .flatten()
}

/// Replaces outer references with the columns of the left side.
fn of_left(expr: Expr) -> Result<Expr> {
    let replaced = expr.unalias_nested().data.rewrite_up(|part| match part {
        Expr::OuterReferenceColumn(_, column) => Ok(Transformed::yes(Expr::Column(column))),
        part => Ok(Transformed::no(part)),
    })?;
    Ok(replaced.data)
}
