//! The optimizer: from an analyzed plan to one that is ready for lowering.
//!
//! It runs those of DataFusion's rules that hold for unbounded input with retractions, detects
//! Top-N queries and drops unused watermarks. The list is explicit: a rule that DataFusion adds
//! does not run here until someone has looked at it.

mod batch;
mod constants;
mod expression;
mod grouping_sets;
mod joins;
mod metadata;
pub(crate) mod nested_fields;
mod overrides;
mod patterns;
pub(crate) mod recursion;
pub(crate) mod samples;
mod simplify;
mod temporal;
mod top_n;
mod volatile;
mod watermarks;

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::common::tree_node::Transformed;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan, Projection};
use datafusion::optimizer::decorrelate_lateral_join::DecorrelateLateralJoin;
use datafusion::optimizer::decorrelate_predicate_subquery::DecorrelatePredicateSubquery;
use datafusion::optimizer::eliminate_cross_join::EliminateCrossJoin;
use datafusion::optimizer::eliminate_duplicated_expr::EliminateDuplicatedExpr;
use datafusion::optimizer::eliminate_filter::EliminateFilter;
use datafusion::optimizer::eliminate_outer_join::EliminateOuterJoin;
use datafusion::optimizer::extract_equijoin_predicate::ExtractEquijoinPredicate;
use datafusion::optimizer::optimize_unions::OptimizeUnions;
use datafusion::optimizer::replace_distinct_aggregate::ReplaceDistinctWithAggregate;
use datafusion::optimizer::rewrite_set_comparison::RewriteSetComparison;
use datafusion::optimizer::scalar_subquery_to_join::ScalarSubqueryToJoin;
use datafusion::optimizer::{Optimizer, OptimizerConfig, OptimizerContext, OptimizerRule};
use rainstorm_binder::check::sizes::with_checked_constants;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::options::options;
use rainstorm_binder::stream::{self, Results};
use rainstorm_binder::walk::walk;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::error::{fail, unsupported};
use rainstorm_parser::visit::Rewrite;
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

pub(crate) use self::batch::optimize_batch;
pub(crate) use self::expression::guards::{Demand, filtered, guard_expression, guard_plan};
use self::expression::{casts, durations, staged};
pub(crate) use self::joins::{JoinOrder, is_delta_join, with_delta_joins};
use self::overrides::eliminate_empty::EliminateEmpty;
use self::overrides::extract_join_keys::ExtractJoinKeys;
pub(crate) use self::overrides::generated_names::last_taken_number;
pub(crate) use self::overrides::prune_projections::Inlined;
use self::overrides::prune_projections::PruneProjections;
use self::overrides::push_down_filters::PushDownFilters;
pub(crate) use self::overrides::push_down_filters::keep_all_groups;
use self::overrides::unnest_keys;
pub(crate) use self::simplify::Simplify;
pub(crate) use self::top_n::{first_rows, needs_top_n};
use crate::subquery::mark_joins::MarkSubqueries;

/// Estimates the rows of a node from the sizes of its tables.
pub(crate) fn estimated_rows(node: &stream::Derived<'_>) -> f64 {
    joins::sizes::Size::of(node).rows()
}

/// A rule of DataFusion's optimiser.
type Rule = Arc<dyn OptimizerRule + Send + Sync>;
pub(crate) type Rules = Vec<Rule>;

/// What a query's context and hints decide about its optimization.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Optimization {
    pub(crate) version: SemanticsVersion,
    pub(crate) order: JoinOrder,
    simplify: Simplify,
    /// Whether the settings give state a TTL. The result then depends on what each join stores.
    has_ttl: bool,
    /// The limits of depth and memory, if a recursive query can be maintained.
    recursion_limits: Option<(i64, usize)>,
}

impl Optimization {
    /// Returns that of a resolved query.
    pub(crate) fn of(context: QueryContext<'_>, query: &Query) -> Self {
        Self {
            version: context.semantics().version,
            order: JoinOrder::of(context, query),
            simplify: Simplify::of(&context.session.settings),
            has_ttl: context.session.settings.job_settings().state_ttl.is_some(),
            recursion_limits: context
                .session
                .settings
                .recursion_limits()
                .filter(|_| context.semantics().version >= SemanticsVersion::V4),
        }
    }
}

/// Returns the rules that hold for streams. It omits those that need bounded or append-only input:
/// limit pushdown, and the split of a DISTINCT aggregate into two aggregations.
fn rules(plan: &LogicalPlan, how: Optimization) -> Result<Rules> {
    let extract_keys: Rule = if how.version >= SemanticsVersion::V3 {
        Arc::new(ExtractJoinKeys::default())
    } else {
        Arc::new(ExtractEquijoinPredicate::new())
    };
    let mut rules: Rules = vec![
        Arc::new(RewriteSetComparison::new()),
        Arc::new(OptimizeUnions::new()),
        Arc::new(how.simplify),
        Arc::new(ReplaceDistinctWithAggregate::new()),
        Arc::new(DecorrelatePredicateSubquery::new()),
        Arc::new(MarkSubqueries),
        Arc::new(ScalarSubqueryToJoin::new()),
        Arc::new(DecorrelateLateralJoin::new()),
        extract_keys,
        Arc::new(EliminateDuplicatedExpr::new()),
        Arc::new(EliminateFilter::new()),
        Arc::new(EliminateCrossJoin::new()),
        Arc::new(EliminateEmpty::default()),
        Arc::new(EliminateOuterJoin::new()),
        Arc::new(PushDownFilters::new(how.version)),
        Arc::new(PruneProjections::default()),
    ];
    if how.order == JoinOrder::Written || batch::compares_nulls(plan)? {
        rules.retain(|rule| rule.name() != batch::ELIMINATE_CROSS_JOIN);
    }
    Ok(rules)
}

/// Returns the rules that clean up after ours.
fn last_rules(how: Optimization) -> Rules {
    vec![
        Arc::new(how.simplify),
        Arc::new(EliminateFilter::new()),
        Arc::new(PruneProjections::default()),
    ]
}

/// Optimizes an analyzed plan for streaming. `awaited` indicates whether the sink needs a
/// watermark.
///
/// # Errors
/// If one of DataFusion's rules or [`stream::check`] rejects the plan.
pub(crate) fn rewrite(
    plan: LogicalPlan,
    results: Results,
    awaited: bool,
    how: Optimization,
) -> Result<LogicalPlan> {
    let has_ttl = how.has_ttl || joins::has_ttl_hint(&plan)?;
    let plan = recursion::plan_recursions(plan, how.recursion_limits)?;
    let plan = temporal::plan_temporal_joins(patterns::absorb_conditions(plan, how.simplify)?)?;
    let plan = walk(plan, &[&|plan| grouping_sets::expand_grouping_sets(plan, how.version)], &[])?;
    let plan = run(rules(&plan, how)?, staged::compile_staged_expressions(plan, how.simplify)?)?;
    let plan = volatile::project_volatile_calls(plan, results)?;
    let order = if has_ttl { how.order.min(JoinOrder::Connected) } else { how.order };
    let plan = top_n::detect_top_n(plan, results, how.version)?;
    let plan = with_ordered_joins(plan, order, Engine::Streaming, results)?;
    // A Top-N emits retractions even if the OVER that it replaced did not.
    let plan = volatile::project_volatile_calls(plan, results)?;
    stream::check(&stream::derive(&plan, results)?)?;
    // Subqueries have only now become joins, which may need watermarks.
    let plan = watermarks::drop_unused_watermarks(&plan, awaited)?;
    let plan = watermarks::push_filters_below_watermarks(plan)?;
    let plan = run(vec![Arc::new(PushDownFilters::new(how.version))], plan)?;
    let plan = walk(
        plan,
        &[&constants::propagate_filter_constants],
        &[
            &|expr, schema| Ok(durations::convert_intervals_to_durations(expr, schema)),
            &|expr, schema| Ok(casts::eliminate_casts(expr, schema, how.version)),
        ],
    )?;
    let plan = metadata::drop_unused_normalizations(run(last_rules(how), plan)?)?;
    // Their keys may no longer be needed.
    let plan = if plan.transformed { run(last_rules(how), plan.data)? } else { plan.data };
    let plan = if has_ttl {
        Transformed::no(plan)
    } else {
        joins::narrow_joins(plan, results, how.simplify)?
    };
    let plan = if plan.transformed { run(last_rules(how), plan.data)? } else { plan.data };
    let plan = top_n::drop_unused_ranks(plan)?;
    Ok(plan.rewrite_up(nested_fields::prune_below_aggregates)?.data)
}

/// Orders the joins of an optimized plan, unless a stream would lose its unique key. Views, upsert sinks
/// and clients identify rows by that key.
fn with_ordered_joins(
    plan: LogicalPlan,
    order: JoinOrder,
    engine: Engine,
    results: Results,
) -> Result<LogicalPlan> {
    let Some(ordered) = joins::order_joins(&plan, order, engine, results)? else { return Ok(plan) };
    let rules: Rules =
        vec![Arc::new(ExtractJoinKeys::default()), Arc::new(PruneProjections::default())];
    let ordered = run(rules, ordered)?;
    let key = |plan| -> Result<Option<BTreeSet<usize>>> {
        let keys = stream::derive(plan, results)?.properties.upsert_keys;
        Ok(keys.into_iter().next().map(BTreeSet::from_iter))
    };
    let written = key(&plan)?.filter(|_| engine == Engine::Streaming);
    Ok(if written.is_none() || written == key(&ordered)? { ordered } else { plan })
}

/// Optimizes an analyzed expression over `schema` as [`rewrite`] does those of a plan.
///
/// # Errors
/// If a rule fails.
pub(crate) fn simplified(expr: Expr, schema: &DFSchema, simplify: Simplify) -> Result<Expr> {
    let rows = EmptyRelation { produce_one_row: false, schema: Arc::new(schema.clone()) };
    let query = Projection::try_new(vec![expr], Arc::new(LogicalPlan::EmptyRelation(rows)))?;
    let query = staged::compile_staged_expressions(LogicalPlan::Projection(query), simplify)?;
    let query = run(vec![Arc::new(simplify)], query)?;
    let query = walk(
        query,
        &[],
        &[&|expr, schema| Ok(durations::convert_intervals_to_durations(expr, schema))],
    )?;
    Ok(query.expressions().swap_remove(0).unalias_nested().data)
}

/// Applies optimizer rules to a plan whose staged expressions are compiled.
///
/// # Errors
/// If a rule fails.
pub(crate) fn run(rules: Rules, plan: LogicalPlan) -> Result<LogicalPlan> {
    // Without a start time nothing folds the current time into a constant.
    let context = OptimizerContext::new_with_config_options(Arc::new(options()))
        .without_query_execution_start_time();
    context.alias_generator().update_min_id(last_taken_number(&plan)?);
    let optimize = |plan| Optimizer::with_rules(rules).optimize(plan, &context, |_, _| {});
    let optimized = unnest_keys::hide_unnest_keys(plan, optimize);
    optimized.and_then(with_checked_constants).map_err(|error| match error.find_root() {
        // Decorrelation lost or duplicated a column when it pulled a predicate out of a subquery.
        DataFusionError::SchemaError(..) => correlated(),
        _ => error,
    })
}

/// Returns the error for a subquery that cannot be decorrelated.
pub(crate) fn correlated() -> DataFusionError {
    let message = "this correlated subquery is not supported";
    fail(unsupported(Span::empty(), message).with_help("use a join"))
}
