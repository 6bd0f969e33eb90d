//! Binds each INSERT at its position in the script, and lowers adjacent INSERTs into one job.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::error::DataFusionError;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::check::types::check_constants;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::inspect::{awaits_watermark, overlap};
use rainstorm_binder::metadata_columns::MetadataColumns as _;
use rainstorm_binder::resolve::resolve_insert;
use rainstorm_binder::stream::{Results, derive};
use rainstorm_binder::{infer, privileges};
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::is_read_once;
use rainstorm_core::graph::{
    ChangelogMode, LimitSpec, OverwriteClause, RestartStrategy, SourceSpec, TargetRead,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::time::Zone;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors, fail, unsupported};
use rainstorm_parser::settings::{RuntimeMode, Settings};
use rainstorm_parser::syntax::Insert;
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

use super::arrival::depends_on_arrival;
use super::batch::{self, BatchPlan};
use super::cursors::{Follower, with_cursors};
use super::mode::{Inputs, Planned, choose};
use super::output::Output;
use super::{assign, time_predicates};
use crate::analyzer::{coerce, prepare, seal_pinned};
use crate::diagnose::{from_datafusion, from_datafusion_in, from_datafusion_in_query};
use crate::lower::{Coverage, Lowering, results_for};
use crate::rejects::{Rejects, tables_of};
use crate::rewrite::{Optimization, first_rows, keep_all_groups, rewrite, with_delta_joins};
use crate::steps::JobPlan;

/// An INSERT that is bound to the tables, views and functions at its position in the script. Later
/// statements, such as a replacement of one of its tables, do not affect it.
#[derive(Debug)]
pub struct BoundInsert {
    table: Arc<TableDefinition>,
    overwrite: bool,
    /// The folders that the PARTITION clause of an overwrite names.
    partition: Vec<String>,
    /// The query's plan. Its columns are the table's physical columns.
    rows: Planned<StreamRows, BatchPlan>,
    /// The tables that are read, directly or through views.
    reads: Vec<Arc<TableDefinition>>,
    rejects: Rejects,
    /// The query as it is written.
    source: Query,
    /// The position of the target table's name.
    span: Span,
}

/// The query of an INSERT that runs as a streaming job.
#[derive(Debug)]
struct StreamRows {
    /// The optimized plan.
    plan: LogicalPlan,
    results: Results,
    /// LIMIT and OFFSET.
    first_rows: Option<LimitSpec>,
}

/// Returns the target table with its hints, as the session writes it.
fn target_of(
    context: QueryContext<'_>,
    insert: &Insert,
    table: &TableDefinition,
) -> Arc<TableDefinition> {
    let (mut table, semantics) = (table.with_options(&insert.options), context.semantics());
    let option =
        table.implementation().and_then(|connector| connector.writing().time_zone_option());
    if let Some(key) = option.filter(|_| semantics.zone != Zone::UTC) {
        let zone = table.options.entry(key.to_owned());
        zone.or_insert_with(|| semantics.zone.to_string());
    }
    Arc::new(table).seen_with(semantics)
}

impl BoundInsert {
    /// Binds an INSERT.
    ///
    /// # Errors
    /// If it is invalid or not supported.
    pub fn bind(context: QueryContext<'_>, insert: &Insert) -> Result<Self, SqlErrors> {
        let (name, mut session) = (&insert.table, Cow::Borrowed(context.session));
        if session.external_table(&name.value).is_some() {
            privileges::check_external(name.span)?;
        }
        if let Some(table) = infer::external_table(&session, name, &[])? {
            session.to_mut().temporary.put_table(table);
        }
        let context = QueryContext { session: &session, ..context };
        let insert = resolve_insert(context, insert)?;
        let table = context.session.table(&insert.table.value).ok_or_else(|| {
            let message = format!("there is no table '{}'", insert.table.value);
            SqlError::at(SqlErrorCode::UnknownTable, insert.table.span, message)
        })?;
        Self::bind_into(context, &insert, table)
    }

    /// Binds a resolved INSERT to a table, which need not be in the session.
    ///
    /// # Errors
    /// If it is invalid or not supported.
    pub fn bind_into(
        context: QueryContext<'_>,
        insert: &Insert,
        table: &TableDefinition,
    ) -> Result<Self, SqlErrors> {
        with_cursors(context, Some(&table.name), |context| Self::bind_once(context, insert, table))
    }

    fn bind_once(
        context: QueryContext<'_>,
        insert: &Insert,
        table: &TableDefinition,
    ) -> Result<Self, SqlErrors> {
        let span = insert.table.span;
        refuse_enforced_features(table, span)?;
        let declared = target_of(context, insert, table);
        let table = &Arc::new(declared.for_sink().map_err(|error| error.or_at(span))?);
        let place =
            |error: DataFusionError| from_datafusion_in_query(&error, context, &insert.source);
        let settings = &context.session.settings;
        let follows = !insert.overwrite && settings.runtime_mode() != RuntimeMode::Batch;
        let bound = super::system::bind(context, &insert.source, follows).map_err(place)?;
        if table.output_of().is_some() {
            keep_all_groups(&bound).map_err(place)?;
        }
        let inputs = Inputs::of(&bound).map_err(place)?;
        let reads = tables_of(&bound).map_err(place)?;
        let rejects = Rejects::of(context, &bound, Some(table)).map_err(place)?;
        let partition = assign::overwritten_partition(context, table, insert)?;
        let assigned = |bound, engine| assigned(context, bound, engine, insert, (&declared, table));
        let made = |rows| Self {
            table: Arc::clone(table),
            overwrite: insert.overwrite,
            partition: partition.clone(),
            rows,
            reads: reads.clone(),
            rejects: rejects.clone(),
            source: insert.source.as_ref().clone(),
            span,
        };
        let stream = |share| {
            let (bound, first_rows) = limited(bound.clone()).map_err(place)?;
            let plan = assigned(bound, Engine::Streaming)?;
            let how = Optimization::of(context, &insert.source);
            let results = results_for(table, first_rows, &plan, how.version).map_err(place)?;
            let awaited = awaits_watermark(table);
            let plan = rewrite(plan, results, awaited, how).map_err(place)?;
            let plan = match share {
                Coverage::Preferred => plan,
                Coverage::All => settled(plan, results).map_err(place)?,
            };
            let plan = with_joins_for(table, context, plan, results).map_err(place)?;
            if awaited {
                check_watermark(&plan, results, table)
                    .map_err(|error| from_datafusion(&error, span))?;
            }
            let insert = made(Planned::Stream(StreamRows { plan, results, first_rows }));
            if inputs.unbounded.is_none() && settings.runtime_mode() == RuntimeMode::Automatic {
                // Only lowering shows whether the streaming engine supports the query.
                job(settings, std::slice::from_ref(&insert), share)?;
            }
            Ok(insert)
        };
        let batch = || {
            let bound = batch::without_time(bound.clone()).map_err(place)?;
            let plan = assigned(bound, Engine::Batch)?;
            let plan = BatchPlan::of(plan, &rejects, context, &insert.source)?;
            Ok(made(Planned::Batch(plan)))
        };
        let chosen = choose(settings.runtime_mode(), &inputs, false, stream, batch)?;
        let (Planned::Stream(insert) | Planned::Batch(insert)) = chosen;
        Ok(insert)
    }

    /// Returns the target table.
    pub fn table(&self) -> &TableDefinition {
        &self.table
    }

    /// Returns the name of the target table.
    pub fn table_name(&self) -> &str {
        &self.table.name
    }

    /// Returns the position of the target table's name.
    pub fn span(&self) -> Span {
        self.span
    }

    /// Returns whether the INSERT needs its own job, because it stops at a LIMIT or runs in batch
    /// mode.
    pub fn is_alone(&self) -> bool {
        match &self.rows {
            Planned::Stream(rows) => rows.first_rows.is_some_and(|limit| limit.count < u64::MAX),
            Planned::Batch(_) => true,
        }
    }

    /// Returns a table that this INSERT reads and `other` writes, if only with dead letters.
    pub fn reads_of(&self, other: &Self) -> Option<&TableDefinition> {
        let written = || other.rejects.targets().chain([&other.table]);
        self.reads.iter().find(|read| written().any(|it| overlap(read, it))).map(Arc::as_ref)
    }

    /// Returns whether both write a table of snapshots, which has only one writer while it is upserted.
    pub fn competes_with(&self, other: &Self) -> bool {
        let upserts = [self, other].iter().any(|insert| !insert.table.primary_key.is_empty());
        upserts && self.table.table_catalog().is_some() && overlap(&self.table, &other.table)
    }

    /// Returns whether both write a table with a key, so that their order decides its rows.
    pub fn shares_keys_with(&self, other: &Self) -> bool {
        !self.table.primary_key.is_empty() && overlap(&self.table, &other.table)
    }

    /// Returns whether its job is bounded.
    pub fn is_bounded(&self, context: QueryContext<'_>) -> bool {
        self.ends(context) == Some(true)
    }

    /// Returns whether this INSERT must wait for an earlier one to finish.
    pub fn waits_for(&self, before: &Self) -> bool {
        let replaces = self.overwrite || before.overwrite;
        self.reads_of(before).is_some()
            || self.competes_with(before)
            || (replaces && overlap(&self.table, &before.table))
    }

    /// Returns the sink's overwrite options, if this is an INSERT OVERWRITE.
    fn overwrite_clause(&self) -> Option<OverwriteClause> {
        let is_batch = matches!(self.rows, Planned::Batch(_));
        let sources = self.reads.iter().filter(|source| overlap(source, &self.table));
        let connector = self.table.implementation();
        let reads = sources.map(|source| {
            connector.map_or(TargetRead::Untracked, |connector| {
                connector.writing().target_read(&source.options, &self.table.options, is_batch)
            })
        });
        self.overwrite.then(|| OverwriteClause {
            partition: self.partition.clone(),
            read: reads.max().unwrap_or_default(),
        })
    }

    /// Returns the plan and, for streaming, the kind of output that it must produce.
    pub(super) fn plan(&self) -> Planned<(&LogicalPlan, Results), &LogicalPlan> {
        match &self.rows {
            Planned::Stream(rows) => Planned::Stream((&rows.plan, rows.results)),
            Planned::Batch(batch) => Planned::Batch(&batch.plan),
        }
    }
}

impl Follower for BoundInsert {
    fn stream(&self) -> Option<(&LogicalPlan, Results)> {
        if let Planned::Stream(stream) = self.plan() { Some(stream) } else { None }
    }

    fn ends(&self, context: QueryContext<'_>) -> Option<bool> {
        let job = job(&context.session.settings, std::slice::from_ref(self), Coverage::All);
        job.ok().map(|job| job.bounded)
    }

    fn shows_only_insertions(&self) -> bool {
        false
    }
}

/// Refuses a table whose constraints only an INSERT that runs by itself can enforce.
fn refuse_enforced_features(table: &TableDefinition, span: Span) -> Result<(), SqlErrors> {
    let Some(feature) = table.enforced_feature() else { return Ok(()) };
    let name = &table.name;
    let message =
        format!("a statement set that writes '{name}', which has {feature}, is not supported");
    Err(unsupported(span, message).with_help("run the INSERT by itself").into())
}

/// Analyzes the bound query of an INSERT, and converts its columns to those of the table's sink.
pub(super) fn assigned(
    context: QueryContext<'_>,
    bound: LogicalPlan,
    engine: Engine,
    insert: &Insert,
    (declared, sink): (&TableDefinition, &TableDefinition),
) -> Result<LogicalPlan, SqlErrors> {
    let place = |error: DataFusionError| from_datafusion_in_query(&error, context, &insert.source);
    let bound = seal_pinned(bound, engine, context).map_err(place)?;
    let prepared = prepare(bound, engine, context).map_err(place)?;
    let typed = coerce(prepared.clone(), context).map_err(place)?;
    let plan = assign::to_table(context, &prepared, typed, &declared.for_insert(), insert)?;
    let plan = assign::to_sink(context, plan, declared, sink).map_err(place)?;
    check_constants(&plan).map_err(place)?;
    Ok(plan)
}

/// Gives the query of a materialized view its delta joins. They emit their rows in no order.
fn with_joins_for(
    table: &TableDefinition,
    context: QueryContext<'_>,
    plan: LogicalPlan,
    results: Results,
) -> Result<LogicalPlan, DataFusionError> {
    let may_have_them = table.output_of().is_some()
        && context.session.settings.has_delta_joins()
        && context.semantics().version >= SemanticsVersion::V4
        && !depends_on_arrival(&plan)?;
    if may_have_them { with_delta_joins(plan, results) } else { Ok(plan) }
}

/// Separates LIMIT and OFFSET from a query, unless its rows must be sorted first.
pub(super) fn limited(
    plan: LogicalPlan,
) -> Result<(LogicalPlan, Option<LimitSpec>), DataFusionError> {
    if !matches!(plan, LogicalPlan::Limit(_)) {
        return Ok((plan, None));
    }
    let output = Output::of(plan.clone())?;
    let known = derive(&output.plan, Results::Changes)?.properties;
    // The first rows of an unbounded updating input can change.
    let changes = !known.bounded && known.changes == ChangelogMode::Retract;
    Ok(match output.first_rows().filter(|_| !changes) {
        Some(limit) => (output.plan, Some(limit)),
        None => (plan, None),
    })
}

/// Buffers a bounded updating result until it is complete, if the sink needs final rows.
pub(super) fn settled(plan: LogicalPlan, results: Results) -> Result<LogicalPlan, DataFusionError> {
    let known = derive(&plan, results)?.properties;
    let changes = known.bounded && known.changes == ChangelogMode::Retract;
    if results == Results::Final && changes {
        return first_rows(plan, Vec::new(), 0, usize::MAX);
    }
    Ok(plan)
}

/// Rejects an unbounded query without a watermark, whose partitions would never be committed.
fn check_watermark(
    plan: &LogicalPlan,
    results: Results,
    table: &TableDefinition,
) -> Result<(), DataFusionError> {
    let known = derive(plan, results)?.properties;
    if known.bounded || known.watermark.domain().is_some() {
        return Ok(());
    }
    let name = &table.name;
    let message = format!(
        "partitions of table '{name}' are committed by the watermark, but the query has no \
         watermark"
    );
    Err(fail(
        SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message)
            .with_help("declare WATERMARK FOR on the source table"),
    ))
}

/// Plans INSERTs as one job.
///
/// # Errors
/// If an INSERT is not supported.
pub(super) fn job(
    settings: &Settings,
    inserts: &[BoundInsert],
    share: Coverage,
) -> Result<JobPlan, SqlErrors> {
    let job_settings = settings.job_settings();
    let parallelism = settings.parallelism().unwrap_or(1);
    let first = inserts.first().map_or_else(Span::empty, BoundInsert::span);
    let of_job = |error: DataFusionError| from_datafusion(&error, first);
    let plans = inserts.iter().filter_map(|insert| match &insert.rows {
        Planned::Stream(rows) => Some(&rows.plan),
        Planned::Batch(_) => None,
    });
    let mut rejects = Rejects::default();
    for insert in inserts {
        rejects.extend(&insert.rejects);
    }
    let lowering = Lowering::new(plans.clone(), &rejects, &job_settings, settings, parallelism)
        .map_err(of_job)?
        .for_view(settings.is_view())
        .collecting(settings.error_collection());
    let mut lowering =
        lowering.taking(share).with_empty_aggregates(settings.emits_empty_aggregates());
    for insert in inserts {
        lowering.at(insert.span);
        let clause = insert.overwrite_clause();
        let (table, overwrite) = (&insert.table, clause.as_ref());
        let lowered = match &insert.rows {
            Planned::Stream(StreamRows { plan, results, first_rows }) => {
                lowering.insert(plan, table, overwrite, (*results, *first_rows))
            }
            Planned::Batch(batch) => lowering.insert_batch(&batch.query, table, overwrite),
        };
        lowered.map_err(|error| from_datafusion_in(&error, &insert.source))?;
    }
    let (mut graph, bounded, mut warnings) = lowering.finish().map_err(of_job)?;
    let about_time = |plan| time_predicates::warning(plan, settings.is_view()).ok()?;
    warnings.extend(plans.filter(|_| !bounded || settings.is_view()).find_map(about_time));
    let sources = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
    let once = sources.filter(|source| is_read_once(&source.connector, &source.options));
    for SourceSpec { table, .. } in once {
        graph.settings.restarts = RestartStrategy::none();
        warnings.push(format!(
            "table '{table}' is a pipe or standard input and can be read only once: this \
             job cannot resume from a checkpoint"
        ));
    }
    if let Some(insert) = inserts.iter().find(|insert| insert.overwrite && !bounded) {
        let message = "INSERT OVERWRITE of an unbounded query is not supported";
        return Err(unsupported(insert.span, message)
            .with_help("the table is replaced when the job ends; use INSERT INTO")
            .into());
    }
    let batch = inserts.iter().find(|insert| matches!(insert.rows, Planned::Batch(_)));
    if let Some(insert) = batch.filter(|_| !bounded) {
        let message = "an INSERT in batch mode together with an unbounded INSERT is not supported";
        return Err(unsupported(insert.span, message)
            .with_help("move it out of the statement set")
            .into());
    }
    let inserts = inserts.iter().map(|insert| insert.table.name.clone()).collect();
    let name = settings.job_name().map(str::to_owned);
    Ok(JobPlan { graph, name, inserts, bounded, query: None, warnings, analyzed: false })
}
