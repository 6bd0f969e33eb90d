//! Chooses between the streaming engine and the batch engine.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result as DataFusionResult;
use datafusion::logical_expr::{Expr, LogicalPlan, Window};
use rainstorm_binder::bind::counts_copies;
use rainstorm_binder::inspect::describe;
use rainstorm_binder::python::called_functions;
use rainstorm_binder::stream::{
    AsOf, ClockRow, EmitPolicy, Pinned, Recognize, Results, SessionTable, TemporalTable, Watermark,
    derive, goes_by_arrival, node_of, unaliased,
};
use rainstorm_binder::walk::any_part;
use rainstorm_catalog::CatalogTable;
use rainstorm_core::connector::is_read_once;
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_parser::error::{SqlErrorCode, SqlErrors, unsupported};
use rainstorm_parser::settings::RuntimeMode;
use sqlparser::tokenizer::Span;

use super::arrival::calls_over_changelogs;
use super::batch::BatchError;
use super::recent::reads_system;
use crate::lower::Coverage;

/// A plan for either engine.
#[derive(Debug)]
pub(super) enum Planned<S, B> {
    /// A plan for a streaming job.
    Stream(S),
    /// A plan for the batch engine.
    Batch(B),
}

/// The facts about a query that decide its engine, apart from the runtime mode.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(super) struct Inputs {
    /// The name of an unbounded table, if the query reads one.
    pub(super) unbounded: Option<String>,
    /// Whether all tables are plain files or system tables, and the query uses no streaming feature.
    pub(super) are_files: bool,
    /// Whether the query has constructs that cost much more in streaming than in batch.
    suits_batch: bool,
    /// Whether a table is a pipe or standard input.
    reads_pipe: bool,
    /// Whether the query has a pattern, a Python function or a source of changes, which the batch engine lacks.
    needs_streaming: bool,
    calls_python: bool,
    /// Whether the query has windows. Only streaming drops their late rows.
    has_windows: bool,
    /// Whether it has a table or a function of the catalog, which only the batch engine on the leader runs.
    pub(super) needs_leader: bool,
    /// Aggregates that depend on the order of a bounded changelog's rows, which only batch keeps.
    ordered_calls: Vec<String>,
    /// The name of a table with a dead-letter table, which only a streaming job can write.
    with_dead_letters: Option<String>,
}

impl Inputs {
    /// Inspects the tables and nodes of a bound query.
    ///
    /// # Errors
    /// If a table's options are invalid.
    pub(super) fn of(plan: &LogicalPlan) -> DataFusionResult<Self> {
        let mut inputs = Self {
            unbounded: None,
            are_files: true,
            suits_batch: false,
            reads_pipe: false,
            needs_streaming: false,
            calls_python: !called_functions(plan)?.is_empty(),
            needs_leader: false,
            has_windows: false,
            ordered_calls: Vec::new(),
            with_dead_letters: None,
        };
        plan.walk_with_subqueries(|node| {
            let is_as_of =
                node_of::<TemporalTable>(node).is_some_and(|it| it.time == AsOf::Condition);
            inputs.suits_batch |= is_as_of || suits_batch(node)?;
            inputs.needs_streaming |= node_of::<Recognize>(node).is_some();
            inputs.needs_streaming |=
                node_of::<SessionTable>(node).is_some_and(|table| table.is_of_lines);
            inputs.has_windows |= EmitPolicy::of(node).is_some();
            inputs.needs_leader |= uses_catalog(node)?;
            match node {
                LogicalPlan::TableScan(scan) => match CatalogTable::definition_of(&scan.source) {
                    Some(table) => {
                        let is_pipe = is_read_once(&table.connector, &table.options);
                        inputs.reads_pipe |= is_pipe;
                        inputs.needs_streaming |= table.emits_changes();
                        if table.has_dead_letters() {
                            inputs.with_dead_letters = Some(table.name.clone());
                        }
                        let connector = table.implementation();
                        let is_file = connector
                            .is_some_and(|connector| connector.reading().prefers_batch_mode());
                        inputs.are_files &= (is_file && !is_pipe)
                            || rainstorm_binder::system_tables::is_built_in_table(table);

                        if !describe(table)?.bounded {
                            inputs.are_files = false;
                            inputs.unbounded.get_or_insert_with(|| table.name.clone());
                        }
                    }
                    // It reads the previous rows of a recursive query.
                    None => inputs.suits_batch = true,
                },
                // Only the streaming engine reports retractions that match no row.
                LogicalPlan::Aggregate(sum) if counts_copies(sum) => inputs.are_files = false,
                _ if is_as_of || node_of::<Pinned>(node).is_some() => {}
                // The logs have a watermark, which matters only to the nodes that use it.
                _ if node_of::<Watermark>(node).is_some() && reads_system(node) => {}
                _ if node_of::<ClockRow>(node).is_some() => {
                    inputs.are_files = false;
                    inputs.unbounded.get_or_insert_with(|| "the clock".to_owned());
                }
                LogicalPlan::Extension(_) => inputs.are_files = false,
                other => inputs.are_files &= !orders_by_arrival(other)?,
            }
            Ok(TreeNodeRecursion::Continue)
        })?;
        if inputs.calls_python {
            (inputs.needs_streaming, inputs.are_files) = (true, false);
        }
        if inputs.unbounded.is_none() {
            inputs.ordered_calls = calls_over_changelogs(plan)?;
        }
        Ok(inputs)
    }

    /// Returns whether FIRST_VALUE or LAST_VALUE picks a row of a bounded changelog by its
    /// position.
    fn picks_by_position(&self) -> bool {
        self.ordered_calls.iter().any(|name| name == "first_value" || name == "last_value")
    }

    /// Prefers streaming for a SELECT over a pipe: batch has no rows to show while the pipe is open.
    pub(super) fn for_select(self) -> Self {
        Self { suits_batch: self.suits_batch && !self.reads_pipe, ..self }
    }
}

/// Returns whether rows are ordered by processing time: in batch all have the same.
fn orders_by_arrival(node: &LogicalPlan) -> DataFusionResult<bool> {
    let (order_by, input) = match node {
        LogicalPlan::Sort(sort) => (&sort.expr, &sort.input),
        LogicalPlan::Window(Window { window_expr, input, .. }) => {
            match window_expr.first().map(unaliased) {
                Some(Expr::WindowFunction(call)) => (&call.params.order_by, input),
                _ => return Ok(false),
            }
        }
        _ => return Ok(false),
    };
    Ok(goes_by_arrival(order_by, input.schema(), &derive(input, Results::Changes)?.properties))
}

/// Returns whether a node has grouping sets or scalar subqueries. In a stream, each change of a
/// total or of a subquery's value touches all rows.
fn suits_batch(node: &LogicalPlan) -> DataFusionResult<bool> {
    any_part(node, |part| matches!(part, Expr::GroupingSet(_) | Expr::ScalarSubquery(_)))
}

/// Plans a query for the engine that `mode` selects.
///
/// In automatic mode, `prefers_batch` makes the batch engine the first choice. Otherwise it gets
/// the bounded queries that streaming runs less well or not at all. Either engine falls back to the
/// other.
///
/// # Errors
/// If the query is invalid, or neither engine supports it.
pub(super) fn choose<S, B>(
    mode: RuntimeMode,
    inputs: &Inputs,
    prefers_batch: bool,
    stream: impl Fn(Coverage) -> Result<S, SqlErrors>,
    batch: impl FnOnce() -> Result<B, BatchError>,
) -> Result<Planned<S, B>, SqlErrors> {
    if let Some(table) = inputs.with_dead_letters.as_ref().filter(|_| inputs.unbounded.is_none()) {
        return with_dead_letters(table, inputs, stream).map(Planned::Stream);
    }
    match (mode, &inputs.unbounded) {
        (_, None) if inputs.needs_leader && !inputs.needs_streaming => Ok(Planned::Batch(batch()?)),
        (_, None) if inputs.needs_streaming => {
            stream(Coverage::All).map(Planned::Stream).map_err(|mut refused| {
                let unsupported =
                    refused.0.iter_mut().filter(|it| it.code == SqlErrorCode::Unsupported);
                for error in unsupported.filter(|_| inputs.calls_python) {
                    error.help.get_or_insert(
                        "a query that calls a Python function runs in streaming mode".to_owned(),
                    );
                }
                refused
            })
        }
        // Streaming accepts these only if the changelog's rows all arrive at its end, unordered.
        (RuntimeMode::Streaming, None) if inputs.picks_by_position() && !inputs.has_windows => {
            match stream(Coverage::All) {
                Ok(streamed) => Ok(batch().map_or(Planned::Stream(streamed), Planned::Batch)),
                Err(refused) => Err(with_way_out(refused, inputs, batch)),
            }
        }
        (RuntimeMode::Streaming, _) | (RuntimeMode::Automatic, Some(_)) => stream(Coverage::All)
            .map(Planned::Stream)
            .map_err(|refused| with_way_out(refused, inputs, batch)),
        (RuntimeMode::Batch, Some(table)) => {
            let message =
                format!("table '{table}' is unbounded, which is not supported in batch mode");
            let help = "SET 'execution.runtime-mode' = 'streaming', or use a bounded table";
            Err(unsupported(Span::empty(), message).with_help(help).into())
        }
        (RuntimeMode::Batch, None) => Ok(Planned::Batch(batch()?)),
        (RuntimeMode::Automatic, None) if inputs.has_windows => match stream(Coverage::All) {
            Err(refused) if is_unsupported(&refused) => {
                batch().map(Planned::Batch).map_err(|other| with_other_reason(refused, &other))
            }
            planned => planned.map(Planned::Stream),
        },
        (RuntimeMode::Automatic, None) if prefers_batch => match batch().map_err(SqlErrors::from) {
            Err(refused) if is_unsupported(&refused) => {
                stream(Coverage::All).map(Planned::Stream).map_err(|_| refused)
            }
            planned => planned.map(Planned::Batch),
        },
        (RuntimeMode::Automatic, None) => {
            if !inputs.suits_batch && inputs.ordered_calls.is_empty() {
                match stream(Coverage::Preferred) {
                    Err(refused) if is_unsupported(&refused) => {}
                    planned => return planned.map(Planned::Stream),
                }
            }
            match batch() {
                Err(other) if is_unsupported(other.errors()) => stream(Coverage::All)
                    .map(Planned::Stream)
                    .map_err(|refused| with_other_reason(refused, &other)),
                planned => Ok(Planned::Batch(planned?)),
            }
        }
    }
}

/// Plans a bounded query over a table with a dead-letter table. It is streamed in every mode.
fn with_dead_letters<S>(
    table: &str,
    inputs: &Inputs,
    stream: impl Fn(Coverage) -> Result<S, SqlErrors>,
) -> Result<S, SqlErrors> {
    let streamed = if inputs.picks_by_position() {
        let message = "FIRST_VALUE or LAST_VALUE over a bounded changelog is not supported";
        Err(unsupported(Span::empty(), message).into())
    } else {
        stream(Coverage::All)
    };
    streamed.map_err(|mut refused| {
        let reason = format!("table '{table}' has a dead-letter table, which needs streaming mode");
        for error in refused.0.iter_mut().filter(|it| it.code == SqlErrorCode::Unsupported) {
            let help = error.help.take().map(|help| format!("{help}; {reason}"));
            error.help = help.or_else(|| Some(reason.clone()));
        }
        refused
    })
}

/// Adds a hint to a streaming error if the batch engine supports the query.
fn with_way_out<B>(
    mut refused: SqlErrors,
    inputs: &Inputs,
    batch: impl FnOnce() -> Result<B, BatchError>,
) -> SqlErrors {
    if !is_unsupported(&refused) || batch().is_err() {
        return refused;
    }
    let way_out = match &inputs.unbounded {
        Some(table) => format!("it is supported over bounded tables, but '{table}' is unbounded"),
        None => "it is supported in batch mode".to_owned(),
    };
    for error in &mut refused.0 {
        error.help = Some(match error.help.take() {
            Some(help) => format!("{help}; {way_out}"),
            None => way_out.clone(),
        });
    }
    refused
}

/// Adds a hint to a streaming error if the batch engine failed only because the query needs
/// streaming.
fn with_other_reason(mut refused: SqlErrors, batch: &BatchError) -> SqlErrors {
    let BatchError::StreamingOnly(SqlErrors(reasons)) = batch else { return refused };
    let Some(reason) = reasons.first() else { return refused };
    for error in refused.0.iter_mut().filter(|error| error.help.is_none()) {
        error.help = Some(format!("this limit applies to streaming mode, and {}", reason.message));
    }
    refused
}

fn is_unsupported(errors: &SqlErrors) -> bool {
    errors.0.iter().all(|error| error.code == SqlErrorCode::Unsupported)
}

/// Returns whether a node has a table or a function of PostgreSQL's catalog.
fn uses_catalog(node: &LogicalPlan) -> datafusion::common::Result<bool> {
    match node {
        LogicalPlan::TableScan(scan) => Ok(CatalogTable::definition_of(&scan.source)
            .is_some_and(|table| rainstorm_parser::pg_schema::is_virtual(table))),
        _ => rainstorm_binder::walk::any_part(node, rainstorm_parser::pg_schema::is_call),
    }
}
