//! The analyzer, which gives a bound plan Flink's types and SQL's semantics.
//!
//! This module only fixes the order of the rules, which live in [`rainstorm_binder::coerce`],
//! [`rainstorm_binder::normalize`], [`crate::subquery`] and [`rainstorm_binder::check`]. Each phase runs once per query:
//!
//! 1. [`prepare`] handles the cases in which DataFusion's coercion would differ from Flink's, and
//!    rewrites subqueries.
//! 2. [`coerce`] runs DataFusion's analyzer, and then corrects its result.
//! 3. [`check_constants`] evaluates the constants, so that their errors appear before anything
//!    runs.
//!
//! Views, tables and functions with another dialect or time zone are analyzed by themselves.
//! [`seal_pinned`] hides them from these phases, and [`coerce`] inlines them at its end.

use std::sync::Arc;

use arrow::datatypes::FieldRef;
use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    EmptyRelation, Expr, LogicalPlan, Projection, UserDefinedLogicalNode,
};
use datafusion::optimizer::analyzer::Analyzer;
use rainstorm_binder::bind::{PinnedExpression, StagedExpression};
use rainstorm_binder::check::types::{check_constants, check_types};
use rainstorm_binder::check::{sizes, subquery_depth};
use rainstorm_binder::coerce::recursion::analyze_recursion;
use rainstorm_binder::coerce::string_casts::StringCasts;
use rainstorm_binder::coerce::{
    arguments, arithmetic, common_type, conversions, decimals, flink_arguments, literals, map_keys,
    null_arrays, quotients, range_frames, related_arguments, row_casts, set_operations,
    time_precision, time_zones, type_hints, wide_sums,
};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::normalize::equality::Equality;
use rainstorm_binder::normalize::{
    as_of, chains, composite_calls, grouping_sets, in_lists, jsonb_groups, nondeterministic,
    repeated_ctes,
};
use rainstorm_binder::options::options;
use rainstorm_binder::stream::{Pinned, Sealed, TemporalTable, node_of, plan_of};
use rainstorm_binder::walk::{any_node, has_expression, walk, with_outer_types};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_functions::TO_COARSER;
use rainstorm_parser::settings::Overflow;
use rainstorm_parser::visit::Rewrite;

use crate::subquery::{by_key, dependent, extract, lateral, predicates, scalar};

/// Applies the rules that must precede DataFusion's coercion, and checks what it would overlook.
///
/// # Errors
/// If types are incompatible.
pub(crate) fn prepare(
    plan: LogicalPlan,
    engine: Engine,
    context: QueryContext<'_>,
) -> Result<LogicalPlan> {
    let (functions, semantics) = (context.functions, context.semantics());
    let plan = repeated_ctes::renumber_repeated_calls(literals::narrow_integer_literals(
        with_typed_steps(plan)?,
    )?)?;
    let plan = match engine {
        Engine::Batch if has_node::<TemporalTable>(&plan)? => {
            walk(plan, &[&|plan| as_of::expand_as_of_join(plan, functions)], &[])?
        }
        _ => plan,
    };
    let plan = nondeterministic::project_nondeterministic_calls(walk(
        plan,
        &[&extract::extract_subqueries],
        &[&|expr, _| predicates::rename_shadowing_columns(expr)],
    )?)?;
    let plan = join_subqueries(plan, engine, context)?;
    let plan = quotients::round_crowding_quotients(plan, context);
    let equality = Equality::new(functions, context.is_postgres())?;
    let plan = walk(
        plan,
        &[
            &|plan| lateral::rewrite_lateral_unnest(plan, functions),
            &|plan| common_type::unify_key_and_values_types(plan, functions),
            &|plan| set_operations::unify_set_operation_types(plan, functions),
            &|plan| set_operations::number_duplicate_rows(plan, functions),
            &|plan| {
                predicates::decorrelate_in_subqueries(plan, engine, functions)
                    .and_then(subquery_depth::check_subquery_depth)
            },
            &|plan| range_frames::coerce_range_frames(plan, &equality),
            &grouping_sets::project_grouping_expressions,
            &|plan| jsonb_groups::group_jsonb_by_value(plan, engine, functions),
        ],
        &[
            &|expr, schema| Ok(chains::merge_added_intervals(expr, schema)),
            &|expr, schema| Ok(decimals::type_decimal_operations(expr, schema, semantics)),
            &|expr, schema| Ok(flink_arguments::widen_flink_arguments(expr, schema, semantics)),
            &|expr, schema| common_type::unify_operand_types(expr, schema, functions),
            &|expr, schema| related_arguments::unify_argument_types(expr, schema, context),
            &|expr, _| null_arrays::guard_null_arrays(expr, semantics.version),
            &|expr, schema| row_casts::cast_rows_by_position(expr, schema, functions),
            &|expr, _| Ok(arguments::fold_rounded_places(expr, semantics.version)),
            &|expr, schema| arguments::widen_rounded_decimals(expr, schema),
            &|expr, schema| Ok(type_hints::annotate_deep_chains(expr, schema)),
        ],
    )?;
    let plan = with_outer_types(plan, semantics.version)?;
    check_types(&plan)?;
    match engine {
        Engine::Batch => Ok(plan),
        Engine::Streaming => {
            walk(plan, &[&|plan| scalar::join_scalar_subqueries(plan, functions)], &[])
        }
    }
}

/// Joins the subqueries for which DataFusion has no rule, or a wrong one.
fn join_subqueries(
    plan: LogicalPlan,
    engine: Engine,
    context: QueryContext<'_>,
) -> Result<LogicalPlan> {
    let (functions, version) = (context.functions, context.semantics().version);
    let by_key = |plan| by_key::join_by_key(plan, version, functions);
    if version < SemanticsVersion::V3 {
        return walk(plan, &[&by_key], &[]);
    }
    let plan = dependent::join_dependent_subqueries(plan, version, functions)?;
    walk(plan, &[&by_key, &|plan| scalar::allow_missing_rows(plan, engine, functions)], &[])
}

/// Analyzes the pinned parts of a bound plan with their own semantics, and its recursive queries. It
/// must precede [`prepare`].
///
/// # Errors
/// If types in these parts are incompatible.
pub(crate) fn seal_pinned(
    plan: LogicalPlan,
    engine: Engine,
    context: QueryContext<'_>,
) -> Result<LogicalPlan> {
    let mut plan = plan;
    let is_recursive = |node: &LogicalPlan| Ok(matches!(node, LogicalPlan::RecursiveQuery(_)));
    if has_node::<Pinned>(&plan)? || any_node(&plan, is_recursive)? {
        // Copies of a WITH query must get their own call numbers while these are still visible.
        let sealed = repeated_ctes::renumber_repeated_calls(plan)?.rewrite_down(|node| {
            if let LogicalPlan::RecursiveQuery(query) = &node {
                let plan = analyze_recursion(query, |part| analyze(part, engine, context))?;
                return Ok(Transformed::yes(plan_of(Sealed { plan })));
            }
            let Some(Pinned { input, semantics }) = node_of(&node) else {
                return Ok(Transformed::no(node));
            };
            let session = &context.session.with_semantics(*semantics);
            let plan = analyze(input.clone(), engine, QueryContext { session, ..context })?;
            Ok(Transformed::yes(plan_of(Sealed { plan })))
        })?;
        plan = sealed.data;
    }
    if !has_expression(&plan, |expr| PinnedExpression::of(expr).is_some())? {
        return Ok(plan);
    }
    let typed = |expr: Expr| {
        Ok(match PinnedExpression::of(&expr) {
            Some((pinned, arguments)) => {
                Transformed::yes(pinned.with_typing(analyze_expression).call(arguments.to_vec()))
            }
            None => Transformed::no(expr),
        })
    };
    // Schemas are recomputed when the literals get their types.
    Ok(plan.rewrite_up(|node| node.replace_expressions(|expr| expr.rewrite_up(typed)))?.data)
}

/// Replaces what [`seal_pinned`] has hidden with its analyzed plan or expression.
fn inline_pinned(plan: LogicalPlan) -> Result<LogicalPlan> {
    let has_calls = has_expression(&plan, |expr| PinnedExpression::of(expr).is_some())?;
    let call = |expr: Expr, schema: &DFSchema| match PinnedExpression::of(&expr) {
        Some((pinned, arguments)) => pinned.inlined(arguments, schema).map(Transformed::yes),
        None => Ok(Transformed::no(expr)),
    };
    let plan = if has_calls { walk(plan, &[], &[&call])? } else { plan };
    if !has_node::<Sealed>(&plan)? {
        return Ok(plan);
    }
    let inlined = plan.rewrite_up(|node| {
        Ok(match node_of(&node) {
            Some(Sealed { plan }) => Transformed::yes(plan.clone()),
            None => Transformed::no(node),
        })
    })?;
    Ok(inlined.data)
}

/// Returns whether a plan or one of its subqueries has a node of this type.
fn has_node<T: UserDefinedLogicalNode + 'static>(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| Ok(node_of::<T>(node).is_some()))
}

/// Makes the steps of staged expressions follow the same rules as the query around them.
fn with_typed_steps(plan: LogicalPlan) -> Result<LogicalPlan> {
    if !has_expression(&plan, |expr| StagedExpression::of(expr).is_some())? {
        return Ok(plan);
    }
    let typed = |expr: Expr| {
        Ok(match StagedExpression::of(&expr) {
            Some((staged, arguments)) => {
                Transformed::yes(staged.with_typing(analyze_expression).call(arguments.to_vec()))
            }
            None => Transformed::no(expr),
        })
    };
    // Schemas are recomputed when the literals get their types.
    Ok(plan.rewrite_up(|node| node.replace_expressions(|expr| expr.rewrite_up(typed)))?.data)
}

/// Coerces the types of a prepared plan, and adds overflow checks to its arithmetic.
///
/// # Errors
/// If types are incompatible.
pub(crate) fn coerce(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    let expand = |plan| composite_calls::expand_composite_calls(plan, context.functions);
    let plan = plan.rewrite_up(expand)?.data;
    let plan = time_zones::localize_calendar(plan, context)?;
    let plan = if context.semantics().version >= SemanticsVersion::V2 {
        walk(plan, &[], &[&|expr, schema| Ok(arguments::cast_subtracted_dates(expr, schema))])?
    } else {
        plan
    };
    let plan = Analyzer::new().execute_and_check(plan, &options(), |_, _| {})?;
    let plan = time_zones::localize_casts(plan, context)?;
    let overflow = context.session.settings.overflow();
    let plan = conversions::convert_casts(plan, context.semantics(), overflow)?;
    let plan = sizes::limit_sizes(plan)?;
    let checks_overflow =
        overflow != Overflow::Wrap && context.semantics().version >= SemanticsVersion::V4;
    let string_casts = StringCasts::new(context.functions)?;
    let to_coarser = context.functions.udf(TO_COARSER)?;
    let equality = Equality::new(context.functions, context.is_postgres())?;
    let plan = walk(
        plan,
        &[],
        &[
            &|expr, _| Ok(arguments::fold_constant_arguments(expr, checks_overflow)),
            &|expr, _| Ok(chains::flatten_coalesce(expr)),
            &|expr, schema| Ok(time_precision::floor_time_casts(expr, schema, &to_coarser)),
            &|expr, schema| Ok(map_keys::cast_map_keys(expr, schema)),
            &|expr, schema| Ok(string_casts.rewrite_cast(expr, schema)),
            &|expr, schema| equality.canonicalize_expr(expr, schema),
            &|expr, _| Ok(in_lists::split_in_lists(expr)),
        ],
    )?;
    // These rules wrap whole expressions, so they run after the rules for subexpressions.
    let plan = walk(
        plan,
        &[&|plan| equality.canonicalize_node(plan), &|plan| {
            wide_sums::widen_conditional_sums(plan, context.functions)
        }],
        &[],
    )?;
    arithmetic::check_overflow(plan, context.functions, overflow).and_then(inline_pinned)
}

/// Runs all phases on a bound plan.
///
/// # Errors
/// If types are incompatible, or a constant cannot be evaluated.
pub(crate) fn analyze(
    plan: LogicalPlan,
    engine: Engine,
    context: QueryContext<'_>,
) -> Result<LogicalPlan> {
    let plan = seal_pinned(plan, engine, context)?;
    let plan = coerce(prepare(plan, engine, context)?, context)?;
    check_constants(&plan)?;
    Ok(plan)
}

/// Prepares and coerces an expression over a schema. Also returns the field that selecting it
/// gives.
///
/// # Errors
/// If types are incompatible.
pub(crate) fn analyze_expression(
    expr: Expr,
    schema: DFSchema,
    context: QueryContext<'_>,
) -> Result<(Expr, FieldRef)> {
    let rows = EmptyRelation { produce_one_row: false, schema: Arc::new(schema) };
    let rows = Arc::new(LogicalPlan::EmptyRelation(rows));
    let query = LogicalPlan::Projection(Projection::try_new(vec![expr], rows)?);
    let query = seal_pinned(query, Engine::Streaming, context)?;
    let plan = coerce(prepare(query, Engine::Streaming, context)?, context)?;
    let column = Arc::clone(&plan.schema().fields()[0]);
    Ok((plan.expressions().swap_remove(0), column))
}
