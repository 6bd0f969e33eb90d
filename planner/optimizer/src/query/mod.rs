//! Plans SELECT and INSERT: runs the phases from binding to lowering, and chooses the engine.

mod arrival;
mod assign;
mod assignable;
mod batch;
mod batch_windows;
mod constants;
mod cursors;
mod effects;
mod final_rows;
mod index_uses;
mod insert;
mod labels;
mod maintenance;
mod mode;
mod output;
mod recent;
mod subscription;
mod system;
mod time_predicates;
mod write;
mod written;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use datafusion::error::{DataFusionError, Result as DataFusionResult};
use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::bind::{RowOrder, bind_query, bind_view};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::stream::{Results, derive};
use rainstorm_catalog::ViewDefinition;
use rainstorm_core::connector::is_read_once;
use rainstorm_core::graph::ChangelogMode;
use rainstorm_parser::error::{SqlError, SqlErrors, ViewError, fail, unsupported};
use rainstorm_parser::settings::{RuntimeMode, Settings};
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

pub use self::assign::{constant_default, evaluate_sql};
use self::batch::BatchPlan;
use self::cursors::{Follower, with_cursors};
pub use self::final_rows::plan_final_rows;
pub use self::insert::BoundInsert;
pub use self::labels::{label_step, labelled};
pub use self::maintenance::plan_maintenance;
use self::mode::{Inputs, Planned, choose};
use self::output::Output;
pub use self::subscription::{bind_row_filter, timestamp_of};
pub use self::system::{functions, query_of};
pub use self::write::{
    BoundWrite, assignments, bind_check, check_default, is_writable, parameter_query,
    plan_writing_with, returning_query, written_table,
};
use crate::analyzer::analyze;
use crate::diagnose::{from_datafusion, from_datafusion_in, from_datafusion_in_query};
use crate::explain::{graph_text, plan_text, stream_plan_text};
use crate::lower::{Coverage, Lowering, results_of};
use crate::rejects::Rejects;
use crate::rewrite::{Optimization, rewrite};
use crate::steps::{JobPlan, QueryOutput, Step};

/// Plans a resolved SELECT, as a batch query or as a streaming job.
///
/// # Errors
/// If the query is invalid or not supported.
pub fn plan_select(
    context: QueryContext<'_>,
    query: &Query,
    order: RowOrder,
) -> Result<Step, SqlErrors> {
    let settings = &context.session.settings;
    Ok(match select(context, query, order)? {
        Planned::Batch(batch) => Step::Batch {
            query: batch.query,
            memory_budget_bytes: settings.job_settings().memory_budget_bytes,
            analyzed: false,
            placement: settings.placement(),
        },
        Planned::Stream((_, _, job)) => Step::Job(Box::new(job)),
    })
}

/// A streaming plan, the kind of output that it must produce, and its job.
type Streamed = (LogicalPlan, Results, JobPlan);

impl Follower for Planned<Streamed, BatchPlan> {
    fn stream(&self) -> Option<(&LogicalPlan, Results)> {
        if let Self::Stream((plan, results, _)) = self { Some((plan, *results)) } else { None }
    }

    fn ends(&self, _context: QueryContext<'_>) -> Option<bool> {
        if let Self::Stream((_, _, job)) = self { Some(job.bounded) } else { None }
    }

    fn shows_only_insertions(&self) -> bool {
        let Self::Stream((_, _, job)) = self else { return true };
        job.query.as_ref().is_some_and(|query| query.changelog == ChangelogMode::AppendOnly)
    }
}

fn select(
    context: QueryContext<'_>,
    query: &Query,
    order: RowOrder,
) -> Result<Planned<Streamed, BatchPlan>, SqlErrors> {
    with_cursors(context, None, |context| select_once(context, query, order))
}

fn select_once(
    context: QueryContext<'_>,
    query: &Query,
    order: RowOrder,
) -> Result<Planned<Streamed, BatchPlan>, SqlErrors> {
    let place = |error: DataFusionError| from_datafusion_in_query(&error, context, query);
    let mode = context.session.settings.runtime_mode();
    let bound =
        system::bind_rows(context, query, order, mode == RuntimeMode::Streaming).map_err(place)?;
    let inputs = Inputs::of(&bound).map_err(place)?.for_select();
    let rejects = Rejects::of(context, &bound, None).map_err(place)?;
    let stream = |share| {
        let plan = analyze(bound.clone(), Engine::Streaming, context).map_err(place)?;
        select_job(context, plan, &rejects, query, share)
    };
    let batch = || {
        let plan = batch::without_time(bound.clone())
            .and_then(|plan| analyze(plan, Engine::Batch, context));
        BatchPlan::of(plan.map_err(place)?, &rejects, context, query)
    };
    choose(mode, &inputs, inputs.are_files, stream, batch)
}

/// Plans INSERTs as one job.
///
/// # Errors
/// If an INSERT is not supported.
pub fn plan_inserts(settings: &Settings, inserts: &[BoundInsert]) -> Result<JobPlan, SqlErrors> {
    insert::job(settings, inserts, Coverage::All)
}

/// The sections of EXPLAIN's output, each with its title.
pub(crate) type Explained = Vec<(String, String)>;

/// Explains a resolved SELECT.
///
/// # Errors
/// If the query is invalid or not supported.
pub fn explain_select(context: QueryContext<'_>, query: &Query) -> Result<Explained, SqlErrors> {
    match select(context, query, RowOrder::Shown)? {
        Planned::Batch(batch) => {
            let text =
                plan_text(&batch.plan) + &index_uses::index_lines(context.session, &batch.query);
            Ok(vec![(BATCH_PLAN.to_owned(), text)])
        }
        Planned::Stream((plan, results, job)) => {
            Ok(vec![logical_plan(&[(&plan, results)])?, job_graph(&job)])
        }
    }
}

/// Explains the INSERTs of one job.
///
/// # Errors
/// If an INSERT is not supported.
pub fn explain_inserts(
    settings: &Settings,
    inserts: &[BoundInsert],
) -> Result<Explained, SqlErrors> {
    let job = insert::job(settings, inserts, Coverage::All)?;
    let (mut streams, mut batches) = (Vec::new(), Vec::new());
    for insert in inserts {
        match insert.plan() {
            Planned::Stream(plan) => streams.push(plan),
            Planned::Batch(plan) => batches.push(plan_text(plan)),
        }
    }
    let mut explained = Vec::new();
    if !streams.is_empty() {
        explained.push(logical_plan(&streams)?);
    }
    if !batches.is_empty() {
        explained.push((BATCH_PLAN.to_owned(), batches.join("\n\n")));
    }
    explained.push(job_graph(&job));
    Ok(explained)
}

/// The name of a plan that DataFusion runs.
const BATCH_PLAN: &str = "batch plan";

fn logical_plan(plans: &[(&LogicalPlan, Results)]) -> Result<(String, String), SqlErrors> {
    let mut logical = Vec::with_capacity(plans.len());
    for (plan, results) in plans {
        let derived =
            derive(plan, *results).map_err(|error| from_datafusion(&error, Span::empty()))?;
        logical.push(stream_plan_text(&derived));
    }
    Ok(("logical plan".to_owned(), logical.join("\n\n")))
}

/// Returns the title and the text of a job in EXPLAIN.
pub fn job_graph(job: &JobPlan) -> (String, String) {
    let mut graph = graph_text(&job.graph);
    for warning in &job.warnings {
        graph.push_str("\nWarning: ");
        graph.push_str(warning);
    }
    ("job graph".to_owned(), graph)
}

/// Returns the schema of a resolved query.
///
/// # Errors
/// The first error in the query.
pub fn query_schema(context: QueryContext<'_>, query: &Query) -> Result<SchemaRef, SqlErrors> {
    let plan = bind_query(context, query)
        .and_then(|plan| time_predicates::with_calendars(plan, context))
        .and_then(|plan| analyze(plan, Engine::Streaming, context))
        .map_err(|error| from_datafusion_in_query(&error, context, query))?;
    Ok(Arc::clone(plan.schema().inner()))
}

/// Returns the schema of a view.
///
/// # Errors
/// The first error in the view. Its position is `named`, because the view's text is not in the
/// script.
pub fn view_schema(
    context: QueryContext<'_>,
    view: &ViewDefinition,
    named: Span,
) -> Result<SchemaRef, SqlErrors> {
    let in_view = |cause| fail(ViewError { view: view.name.clone(), cause });
    let plan = bind_view(context, view)
        .and_then(|plan| analyze(plan, Engine::Streaming, context).map_err(in_view))
        .map_err(|error| from_datafusion(&error, named))?;
    Ok(Arc::clone(plan.schema().inner()))
}

/// Returns for each column of a view's query whether it keeps the time at which its row arrived.
pub fn frozen_columns(context: QueryContext<'_>, query: &Query) -> Option<Vec<bool>> {
    system::bind(context, query, true).ok().as_ref().map(time_predicates::frozen_columns)
}

fn select_job(
    context: QueryContext<'_>,
    plan: LogicalPlan,
    rejects: &Rejects,
    query: &Query,
    share: Coverage,
) -> Result<Streamed, SqlErrors> {
    let plan = || -> DataFusionResult<_> {
        let output = Output::of(plan)?.updating()?;
        let first_rows = output.first_rows();
        let results = results_of(&output.plan, context.semantics().version)?;
        let plan = rewrite(output.plan, results, false, Optimization::of(context, query))?;
        let settings = context.session.settings.job_settings();
        let parallelism = context.session.settings.parallelism().unwrap_or(1);
        let mut lowering =
            Lowering::new([&plan], rejects, &settings, &context.session.settings, parallelism)?
                .taking(share)
                .for_view(context.session.settings.is_view());
        let (changelog, upsert_key) = lowering.select(&plan, (results, first_rows))?;
        let (graph, bounded, mut warnings) = lowering.finish()?;
        warnings.extend(time_predicates::warning(&plan, false)?.filter(|_| !bounded));
        // The job limits append-only rows. The client limits other rows once it has all of them.
        let is_limited = first_rows.is_some() && changelog == ChangelogMode::AppendOnly;
        let sorted = !output.order_by.is_empty() || output.limit.is_some() || output.offset > 0;
        if sorted && !is_limited && !bounded {
            return Err(fail(needs_an_end(output.order_by.is_empty())));
        }
        let (offset, limit) = if is_limited { (0, None) } else { (output.offset, output.limit) };
        let mut sources = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let query = QueryOutput {
            schema: Arc::clone(plan.schema().inner()),
            visible: output.visible,
            changelog,
            upsert_key,
            order_by: [output.order_by, output.ranking].concat(),
            offset,
            limit,
            reads_pipe: sources.any(|source| is_read_once(&source.connector, &source.options)),
        };
        let name = context.session.settings.job_name().map(str::to_owned);
        let inserts = Vec::new();
        let job = JobPlan {
            graph,
            name,
            inserts,
            bounded,
            query: Some(query),
            warnings,
            analyzed: false,
        };
        Ok((plan, results, job))
    };
    plan().map_err(|error| from_datafusion_in(&error, query))
}

/// Rejects ORDER BY over unbounded input, and LIMIT over unbounded updating input.
fn needs_an_end(is_limit: bool) -> SqlError {
    let (what, help) = if is_limit {
        ("LIMIT over an unbounded updating input", "use a bounded source")
    } else {
        ("ORDER BY over an unbounded input", "begin with the event time, ascending, or add a LIMIT")
    };
    unsupported(Span::empty(), format!("{what} is not supported")).with_help(help)
}
