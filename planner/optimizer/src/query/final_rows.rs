//! Plans the query of COPY, which must emit its final rows in their order.
//!
//! The client of a SELECT applies retractions, ORDER BY and LIMIT. Here the job does.

use std::sync::Arc;

use arrow::datatypes::Schema;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, SortExpr};
use rainstorm_binder::bind::RowOrder;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::stream::{Results, derive};
use rainstorm_core::graph::ChangelogMode;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, fail, unsupported};
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

use super::batch::{self, BatchPlan};
use super::insert::settled;
use super::mode::{Inputs, Planned, choose};
use super::output::Output;
use super::system;
use crate::analyzer::analyze;
use crate::diagnose::{from_datafusion_in, from_datafusion_in_query};
use crate::lower::{Coverage, Lowering};
use crate::rejects::Rejects;
use crate::rewrite::{Optimization, rewrite};
use crate::steps::{JobPlan, QueryOutput, Step};

/// Plans a resolved query, and returns its step and its columns. The rows of the step may have
/// further columns after these.
///
/// # Errors
/// If the query is invalid, unbounded or not supported.
pub fn plan_final_rows(
    context: QueryContext<'_>,
    query: &Query,
) -> Result<(Step, Schema), SqlErrors> {
    let place = |error: DataFusionError| from_datafusion_in_query(&error, context, query);
    let diagnose = |error: DataFusionError| from_datafusion_in(&error, query);
    let settings = &context.session.settings;
    let bound = system::bind_rows(context, query, RowOrder::Shown, false).map_err(place)?;
    let inputs = Inputs::of(&bound).map_err(place)?;
    let rejects = Rejects::of(context, &bound, None).map_err(place)?;
    let stream = |share| {
        let plan = analyze(bound.clone(), Engine::Streaming, context).map_err(place)?;
        let schema = plan.schema().as_arrow().clone();
        Ok((job(context, query, plan, &rejects, share).map_err(diagnose)?, schema))
    };
    let batch = || {
        let plan = batch::without_time(bound.clone())
            .and_then(|plan| analyze(plan, Engine::Batch, context));
        BatchPlan::of(plan.map_err(place)?, &rejects, context, query)
    };
    Ok(match choose(settings.runtime_mode(), &inputs, inputs.are_files, stream, batch)? {
        Planned::Batch(BatchPlan { plan, query }) => {
            let memory_budget_bytes = settings.job_settings().memory_budget_bytes;
            let placement = settings.placement();
            let step = Step::Batch { query, memory_budget_bytes, analyzed: false, placement };
            (step, plan.schema().as_arrow().clone())
        }
        Planned::Stream((job, schema)) => (Step::Job(Box::new(job)), schema),
    })
}

fn job(
    context: QueryContext<'_>,
    query: &Query,
    plan: LogicalPlan,
    rejects: &Rejects,
    share: Coverage,
) -> Result<JobPlan> {
    let output = Output::of(plan)?.updating()?;
    let first_rows = output.first_rows();
    let plan = rewrite(output.plan, Results::Final, false, Optimization::of(context, query))?;
    let mut plan = match share {
        Coverage::Preferred => plan,
        Coverage::All => settled(plan, Results::Final)?,
    };
    let known = derive(&plan, Results::Final)?.properties;
    if !known.bounded && (first_rows.is_none() || known.changes == ChangelogMode::Retract) {
        return Err(unbounded());
    }
    if known.changes == ChangelogMode::Retract {
        let message = "COPY of this updating query is not supported in streaming mode";
        return Err(fail(unsupported(Span::empty(), message)));
    }
    if !output.order_by.is_empty() {
        let columns = plan.schema().columns();
        let keys = output.order_by.iter().map(|by| SortExpr {
            expr: Expr::Column(columns[by.index].clone()),
            asc: !by.descending,
            nulls_first: by.nulls_first,
        });
        let sorted = LogicalPlanBuilder::from(plan).sort(keys)?;
        plan = sorted.limit(output.offset, output.limit)?.build()?;
    }
    let settings = &context.session.settings;
    let (job_settings, parallelism) =
        (settings.job_settings(), settings.parallelism().unwrap_or(1));
    let mut lowering = Lowering::new([&plan], rejects, &job_settings, settings, parallelism)?
        .taking(share)
        .for_view(settings.is_view());
    let (changelog, upsert_key) = lowering.select(&plan, (Results::Final, first_rows))?;
    let (graph, bounded, warnings) = lowering.finish()?;
    if !bounded {
        return Err(unbounded());
    }
    let query = Some(QueryOutput {
        schema: Arc::clone(plan.schema().inner()),
        visible: output.visible,
        changelog,
        upsert_key,
        order_by: Vec::new(),
        offset: 0,
        limit: None,
        reads_pipe: false,
    });
    let name = settings.job_name().map(str::to_owned);
    Ok(JobPlan { graph, name, inserts: Vec::new(), bounded, query, warnings, analyzed: false })
}

fn unbounded() -> DataFusionError {
    let message = "COPY requires a bounded query, because its file appears when the query ends";
    let error = SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message);
    fail(error.with_help("add a LIMIT, or use INSERT INTO a table of files"))
}
