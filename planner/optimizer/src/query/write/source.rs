//! Plans the rows of an INSERT that the leader commits itself.

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::error::DataFusionError;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_binder::bind::RowOrder;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::metadata_columns::MetadataColumns as _;
use rainstorm_binder::resolve::{resolve_insert, written_columns};
use rainstorm_binder::stream::Results;
use rainstorm_catalog::TableDefinition;
use rainstorm_core::graph::ChangelogMode;
use rainstorm_parser::error::{SqlErrors, fail, unsupported};
use rainstorm_parser::parse::snippet;
use rainstorm_parser::prepared::insert::{Fill, ValuesPlan};
use rainstorm_parser::syntax::{Insert, is_plain_values};
use sqlparser::ast::Expr;

use super::change::in_batch_mode;
use crate::diagnose::{from_datafusion_in, from_datafusion_in_query};
use crate::lower::{Coverage, Lowering, physical};
use crate::query::assign::{Assigned, omitted, to_column};
use crate::query::batch::{self, BatchError, BatchPlan};
use crate::query::insert::{assigned, limited, settled};
use crate::query::mode::{Inputs, Planned, choose};
use crate::query::system;
use crate::rejects::{Rejects, tables_of};
use crate::rewrite::{Optimization, rewrite};
use crate::steps::{JobPlan, QueryOutput};

/// The bound query of a resolved INSERT.
pub(super) struct Source<'a> {
    context: QueryContext<'a>,
    insert: &'a Insert,
    table: &'a TableDefinition,
    bound: LogicalPlan,
    inputs: Inputs,
    rejects: Rejects,
}

impl<'a> Source<'a> {
    pub(super) fn bind(
        context: QueryContext<'a>,
        insert: &'a Insert,
        table: &'a TableDefinition,
    ) -> Result<Self, SqlErrors> {
        let place = |error| from_datafusion_in_query(&error, context, &insert.source);
        table.for_sink().map_err(|error| error.or_at(insert.table.span))?;
        let bound =
            system::bind_rows(context, &insert.source, RowOrder::Shown, false).map_err(place)?;
        let mut inputs = Inputs::of(&bound).map_err(place)?;

        // The defaults are added later.
        inputs.needs_leader |= table
            .attributes
            .declarations
            .columns
            .values()
            .any(|column| !column.default_sequences.is_empty());
        let rejects = Rejects::of(context, &bound, None).map_err(place)?;
        Ok(Self { context, insert, table, bound, inputs, rejects })
    }

    /// Returns whether it suits the batch engine, and reads nothing but managed relations.
    pub(crate) fn is_managed(&self) -> bool {
        let is_managed =
            |it: &Arc<TableDefinition>| it.scan_mark().is_some() && !it.has_dead_letters();
        self.inputs.are_files && tables_of(&self.bound).is_ok_and(|all| all.iter().all(is_managed))
    }

    /// Plans it for the engine that would run it as a SELECT.
    pub(super) fn plan(&self) -> Result<Planned<JobPlan, BatchPlan>, SqlErrors> {
        let mode = self.context.session.settings.runtime_mode();
        let stream = |share| self.job(share);
        choose(mode, &self.inputs, self.inputs.are_files, stream, || self.batch())
    }

    pub(super) fn batch(&self) -> Result<BatchPlan, BatchError> {
        let bound = batch::without_time(self.bound.clone()).map_err(|error| self.place(&error))?;
        let plan = self.assigned(bound, Engine::Batch)?;
        BatchPlan::of(plan, &self.rejects, self.context, &self.insert.source)
    }

    /// Plans a job that returns its final rows.
    fn job(&self, share: Coverage) -> Result<JobPlan, SqlErrors> {
        let (bound, first_rows) = limited(self.bound.clone()).map_err(|it| self.place(&it))?;
        let plan = self.assigned(bound, Engine::Streaming)?;
        let settings = &self.context.session.settings;
        let lower = || {
            let how = Optimization::of(self.context, &self.insert.source);
            let plan = rewrite(plan, Results::Final, false, how)?;
            let plan = match share {
                Coverage::Preferred => plan,
                Coverage::All => settled(plan, Results::Final)?,
            };
            let (job, parallelism) = (settings.job_settings(), settings.parallelism().unwrap_or(1));
            let mut lowering =
                Lowering::new([&plan], &self.rejects, &job, settings, parallelism)?.taking(share);
            let (changelog, _) = lowering.select(&plan, (Results::Final, first_rows))?;
            let (graph, bounded, warnings) = lowering.finish()?;
            if !bounded || changelog == ChangelogMode::Retract {
                return Err(self.not_final(bounded));
            }
            let query = Some(QueryOutput {
                schema: Arc::clone(plan.schema().inner()),
                visible: plan.schema().fields().len(),
                changelog,
                upsert_key: None,
                order_by: Vec::new(),
                offset: 0,
                limit: None,
                reads_pipe: false,
            });
            let (name, inserts) = (settings.job_name().map(str::to_owned), Vec::new());
            Ok(JobPlan { graph, name, inserts, bounded, query, warnings, analyzed: false })
        };
        lower().map_err(|error: DataFusionError| from_datafusion_in(&error, &*self.insert.source))
    }

    fn not_final(&self, is_bounded: bool) -> DataFusionError {
        let (name, query) =
            (&self.table.name, if is_bounded { "this updating" } else { "an unbounded" });
        if self.context.session.settings.is_in_transaction() {
            let message = format!("INSERT of {query} query is not supported in a transaction");
            let help = "run it outside a transaction; in a driver, turn on autocommit";
            return fail(unsupported(self.insert.table.span, message).with_help(help));
        }
        let reason = if self.table.has_enforced_key() {
            format!("into '{name}', whose PRIMARY KEY is enforced,")
        } else if let Some(feature) = self.table.enforced_feature() {
            format!("into '{name}', which has {feature},")
        } else {
            "with ON CONFLICT or RETURNING".to_owned()
        };
        let message = format!("INSERT of {query} query {reason} is not supported");
        let help = "a job can write a table whose PRIMARY KEY is NOT ENFORCED, with a plain INSERT";
        fail(unsupported(self.insert.table.span, message).with_help(help))
    }

    fn assigned(&self, bound: LogicalPlan, engine: Engine) -> Result<LogicalPlan, SqlErrors> {
        assigned(self.context, bound, engine, self.insert, (self.table, self.table))
    }

    fn place(&self, error: &DataFusionError) -> SqlErrors {
        from_datafusion_in_query(error, self.context, &self.insert.source)
    }
}

/// Describes a valid INSERT … VALUES, so that others of its shape need no planning.
pub(super) fn values_plan(
    context: QueryContext<'_>,
    insert: &Insert,
    table: &TableDefinition,
) -> Option<Arc<ValuesPlan>> {
    let is_plain =
        insert.partition.is_empty() && !insert.overwrite && !context.session.client.is_used();
    // Flink's dialect gives literals other types.
    if !is_plain || !is_plain_values(&insert.source) || context.semantics().is_flink() {
        return None;
    }
    if table.columns.iter().any(|column| table.is_trimmed(column)) {
        return None;
    }
    // Only the names of the columns matter.
    let head = Insert {
        table: insert.table.clone(),
        options: Vec::new(),
        columns: insert.columns.clone(),
        partition: Vec::new(),
        overwrite: false,
        source: snippet::query("VALUES (0)"),
    };
    let resolved = resolve_insert(context, &head).ok()?;
    let names = written_columns(table, &resolved);
    if table.constraints.identities.keys().any(|name| names.contains(&name.as_str())) {
        return None;
    }
    let columns = table.physical_columns().map(|column| {
        Some(if let Some(index) = names.iter().position(|name| *name == column.name) {
            Fill::Given {
                index,
                data_type: column.data_type.clone(),
                sql_type: column.sql_type.clone(),
            }
        } else {
            let value = omitted(context, table, column, insert.table.span).ok()?;
            Fill::Computed(physical(&value, &DFSchema::empty()).ok()?)
        })
    });
    let columns = columns.collect::<Option<_>>()?;
    let semantics = context.session.settings.semantics();
    Some(Arc::new(ValuesPlan { width: names.len(), columns, semantics }))
}

/// Checks that a resolved expression can be assigned to a column.
///
/// # Errors
/// Those of an INSERT with this value.
pub fn check_default(
    context: QueryContext<'_>,
    table: &TableDefinition,
    column: &str,
    value: &Expr,
) -> Result<(), SqlErrors> {
    let Some(column) = table.physical_columns().find(|it| it.name == column) else { return Ok(()) };
    let query = &*snippet::one_row(vec![value.clone()]);
    let cast = |prepared: &LogicalPlan, typed: LogicalPlan| {
        let target = Assigned { table, column, query };
        to_column(context, (prepared, &typed), 0, &target, &|_| Some(value)).map(|_| typed)
    };
    in_batch_mode(context, query, &cast).map(drop)
}
