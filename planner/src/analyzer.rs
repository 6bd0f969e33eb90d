//! The types of a bound plan: each value gets the type that it needs where it stands.
//!
//! Rules of ours, DataFusion's analyser and again rules of ours, each once per query: first what
//! DataFusion would coerce in another way than Flink, then what it leaves as it should not be.

use std::sync::Arc;

use arrow::datatypes::FieldRef;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan, Projection};
use datafusion::optimizer::analyzer::Analyzer;
use rainstorm_engine::function::{Registry, TO_COARSER};

use crate::bind::StagedExpression;
use crate::check::types::{check_constants, check_types};
use crate::check::{sizes, subquery_depth};
use crate::coerce::string_casts::Texts;
use crate::coerce::{
    arguments, arithmetic, common_type, literals, map_keys, range_frames, row_casts,
    set_operations, time_precision, type_hints, wide_sums,
};
use crate::execution::Engine;
use crate::normalize::equality::Equality;
use crate::normalize::{chains, grouping_sets, in_lists, nondeterministic, repeated_ctes};
use crate::options::options;
use crate::session::QueryContext;
use crate::subquery::{extract, lateral, predicates, scalar};
use crate::visit::Rewrite;
use crate::walk::{has_expression, walk, with_outer_types};

/// Prepares a bound plan for coercion, and checks what it would pass over.
///
/// # Errors
/// Types that do not fit.
pub(crate) fn prepare(
    plan: LogicalPlan,
    engine: Engine,
    functions: &Registry,
) -> Result<LogicalPlan> {
    let plan = repeated_ctes::of_plan(literals::of_plan(with_typed_steps(plan)?)?)?;
    let plan = nondeterministic::of_plan(walk(
        plan,
        &[&extract::of_node],
        &[&|expr, _| predicates::with_own_names(expr)],
    )?)?;
    let equality = Equality::new(functions)?;
    let plan = walk(
        plan,
        &[
            &|plan| lateral::of_node(plan, functions),
            &|plan| common_type::of_node(plan, functions),
            &|plan| set_operations::common_types(plan, functions),
            &|plan| set_operations::count_copies(plan, functions),
            &|plan| predicates::of_node(plan, engine, functions).and_then(subquery_depth::checked),
            &|plan| range_frames::of_node(plan, &equality),
            &grouping_sets::of_node,
        ],
        &[
            &|expr, schema| Ok(chains::with_one_interval(expr, schema)),
            &|expr, schema| common_type::of_expr(expr, schema, functions),
            &|expr, schema| row_casts::of_expr(expr, schema, functions),
            &|expr, schema| arguments::with_room(expr, schema),
            &|expr, schema| Ok(type_hints::of_expr(expr, schema)),
        ],
    )?;
    let plan = with_outer_types(plan)?;
    check_types(&plan)?;
    match engine {
        Engine::Batch => Ok(plan),
        Engine::Streams => walk(plan, &[&|plan| scalar::of_node(plan, functions)], &[]),
    }
}

/// Makes the steps of staged expressions follow the same rules as the query around them.
fn with_typed_steps(plan: LogicalPlan) -> Result<LogicalPlan> {
    if !has_expression(&plan, |expr| StagedExpression::of(expr).is_some())? {
        return Ok(plan);
    }
    let typed = |expr: Expr| {
        Ok(match StagedExpression::of(&expr) {
            Some((staged, arguments)) => {
                Transformed::yes(staged.with_typing(typed_expression).call(arguments.to_vec()))
            }
            None => Transformed::no(expr),
        })
    };
    // Schemas are recomputed when the literals get their types.
    Ok(plan.rewrite_up(|node| node.map_expressions(|expr| expr.rewrite_up(typed)))?.data)
}

/// Coerces the types of a plan that is prepared; its arithmetic fails where results do not fit them.
///
/// # Errors
/// Types that do not fit.
pub(crate) fn coerce(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    let plan = Analyzer::new().execute_and_check(plan, &options(), |_, _| {})?;
    let plan = sizes::limited(plan)?;
    let texts = Texts::new(context.functions)?;
    let to_coarser = context.functions.udf(TO_COARSER)?;
    let equality = Equality::new(context.functions)?;
    let plan = walk(
        plan,
        &[],
        &[
            &|expr, _| Ok(arguments::of_expr(expr)),
            &|expr, _| Ok(chains::with_one_coalesce(expr)),
            &|expr, schema| Ok(time_precision::of_expr(expr, schema, &to_coarser)),
            &|expr, schema| Ok(map_keys::of_expr(expr, schema)),
            &|expr, schema| Ok(texts.of_expr(expr, schema)),
            &|expr, schema| equality.of_expr(expr, schema),
            &|expr, _| Ok(in_lists::of_expr(expr)),
        ],
    )?;
    // What a node puts around its expressions comes after what is in them.
    let plan = walk(
        plan,
        &[&|plan| equality.of_node(plan), &|plan| wide_sums::of_node(plan, context.functions)],
        &[],
    )?;
    arithmetic::checked(plan, context.functions, context.session.settings.overflow())
}

/// Does all of it to a plan as it is bound.
///
/// # Errors
/// Types that do not fit, constants that cannot be computed.
pub(crate) fn typed(
    plan: LogicalPlan,
    engine: Engine,
    context: QueryContext<'_>,
) -> Result<LogicalPlan> {
    let plan = coerce(prepare(plan, engine, context.functions)?, context)?;
    check_constants(&plan)?;
    Ok(plan)
}

/// Does all of it to an expression over the columns of a schema, and returns with it the column
/// that a query of it has.
///
/// # Errors
/// Types that do not fit.
pub(crate) fn typed_expression(
    expr: Expr,
    schema: DFSchema,
    context: QueryContext<'_>,
) -> Result<(Expr, FieldRef)> {
    let rows = EmptyRelation { produce_one_row: false, schema: Arc::new(schema) };
    let rows = Arc::new(LogicalPlan::EmptyRelation(rows));
    let query = LogicalPlan::Projection(Projection::try_new(vec![expr], rows)?);
    let plan = coerce(prepare(query, Engine::Streams, context.functions)?, context)?;
    let column = Arc::clone(&plan.schema().fields()[0]);
    Ok((plan.expressions().swap_remove(0), column))
}
