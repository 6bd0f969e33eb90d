//! Plans queries for DataFusion's batch engine, and rejects those that it cannot run.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::FieldRef;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema, ScalarValue, TableReference};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::expr_rewriter::unnormalize_cols;
use datafusion::logical_expr::utils::{conjunction, merge_schema, split_conjunction_owned};
use datafusion::logical_expr::{
    EmptyRelation, Expr, Filter, LogicalPlan, LogicalPlanBuilder, TableScan, lit,
};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::inspect::{check_source, enforces, source_options};
use rainstorm_binder::python::called_functions;
use rainstorm_binder::stream::{
    AsOf, Recognize, SessionTable, StateTtl, TemporalTable, Watermark, WindowTable,
    WithoutWatermark, node_of,
};
use rainstorm_binder::walk::{any_node, is_subquery};
use rainstorm_catalog::{CatalogTable, TableDefinition};
use rainstorm_core::OperatorId;
use rainstorm_core::connector::is_read_once;
use rainstorm_core::graph::{BatchQuery, QueryTable, SourceSpec};
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{SqlErrors, fail, unsupported};
use rainstorm_parser::visit::Rewrite;
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

use super::batch_windows::expand_windows;
use super::{arrival, constants, effects};
use crate::diagnose::from_datafusion_in;
use crate::lower::{add_checks, free_name, part_name, physical};
use crate::parameters::with_parameters;
use crate::rejects::Rejects;
use crate::rewrite::{
    JoinOrder, Optimization, correlated, guard_plan, last_taken_number, nested_fields,
    optimize_batch,
};

/// A query planned for the batch engine.
#[derive(Debug, Clone)]
pub(crate) struct BatchPlan {
    /// The analyzed plan, which EXPLAIN shows.
    pub(crate) plan: LogicalPlan,
    /// The optimized query to run.
    pub(crate) query: Arc<BatchQuery>,
}

/// The reason why the batch engine cannot run a query.
#[derive(Debug)]
pub(super) enum BatchError {
    /// The query needs a feature of the streaming engine, such as processing time.
    StreamingOnly(SqlErrors),
    /// The query is invalid, or unsupported for another reason.
    Other(SqlErrors),
}

impl BatchError {
    pub(super) fn errors(&self) -> &SqlErrors {
        let (Self::StreamingOnly(errors) | Self::Other(errors)) = self;
        errors
    }
}

impl From<SqlErrors> for BatchError {
    fn from(errors: SqlErrors) -> Self {
        Self::Other(errors)
    }
}

impl From<BatchError> for SqlErrors {
    fn from(error: BatchError) -> Self {
        let (BatchError::StreamingOnly(errors) | BatchError::Other(errors)) = error;
        errors
    }
}

impl BatchPlan {
    /// Optimizes the analyzed plan of a query for the batch engine.
    ///
    /// # Errors
    /// `Unsupported`, with the construct's name.
    pub(super) fn of(
        plan: LogicalPlan,
        rejects: &Rejects,
        context: QueryContext<'_>,
        query: &Query,
    ) -> Result<Self, BatchError> {
        let diagnose = |error: DataFusionError| from_datafusion_in(&error, query);
        let plan = expand_windows(plan, context).map_err(diagnose)?;
        refuse_streaming(&plan)
            .and_then(|()| refuse_second_reading(&plan))
            .map_err(|error| BatchError::StreamingOnly(diagnose(error)))?;
        let how = Optimization::of(context, query);
        Ok(Self::optimize(plan, rejects, context, how).map_err(diagnose)?)
    }

    fn optimize(
        plan: LogicalPlan,
        rejects: &Rejects,
        context: QueryContext<'_>,
        mut how: Optimization,
    ) -> Result<Self> {
        let is_serial = arrival::depends_on_arrival(&plan)?;
        // The order of joins decides that of their rows.
        if is_serial {
            how.order = how.order.min(JoinOrder::Connected);
        }
        let generic = with_parameters(&plan)?;
        let optimize = |plan: &LogicalPlan| optimized(plan, how);
        let mut optimized =
            effects::optimize_with_effects(generic.as_ref().unwrap_or(&plan), optimize)?;
        if super::recent::reads_system(&plan) {
            // A guard would join the time bound of the logs to the predicate that it stands for.
            optimized = with_filters_at_sources(optimized)?;
        }
        // Guards come after DataFusion's rules, which would undo them.
        let optimized = guard_plan(with_names_of_parts(optimized, last_taken_number(&plan)?)?)?;
        let optimized = without_empty_relations(optimized)?
            .rewrite_up(nested_fields::prune_nested_fields)?
            .data;
        let optimized = context.session.client.with_rows(optimized, context)?;
        let filtered = with_filters_at_sources(constants::hide_equalities(optimized)?)?;
        let parallelism = if is_serial || effects::are_ordered(&plan)? {
            1
        } else {
            context.session.settings.parallelism().unwrap_or(1)
        };
        let query =
            Arc::new(BatchQuery { plan: with_sources(filtered, rejects)?.into(), parallelism });
        Ok(Self { plan, query })
    }
}

/// Removes watermarks and TTLs, because nothing waits or expires in batch mode. Rows have no
/// arrival order either, so aggregates that depend on one get an explicit order.
pub(super) fn without_time(plan: LogicalPlan) -> Result<LogicalPlan> {
    let without = plan.rewrite_up(|node| {
        let watermarked = node_of::<Watermark>(&node)
            .map(|watermark| &watermark.input)
            .or_else(|| node_of::<WithoutWatermark>(&node).map(|hidden| &hidden.input));
        Ok(match watermarked.or_else(|| node_of::<StateTtl>(&node).map(|hint| &hint.input)) {
            Some(input) => Transformed::yes(input.clone()),
            None => Transformed::no(node),
        })
    })?;
    arrival::order_by_position(without.data.recompute_schema()?)
}

/// Names common subexpressions after their SQL instead of DataFusion's numbers, because messages
/// show the names. Names with numbers up to `taken` are the user's.
fn with_names_of_parts(plan: LogicalPlan, taken: usize) -> Result<LogicalPlan> {
    let is_generated = |name: &str| {
        let number = name.strip_prefix(NUMBERED_PART).and_then(|it| it.parse::<u32>().ok());
        number.is_some_and(|number| number as usize > taken)
    };
    let mut names: HashMap<String, String> = HashMap::new();
    let renamed = plan.rewrite_up(|node| {
        let schema = merge_schema(&node.inputs());
        let rewritten = node.replace_expressions(|expr| {
            let known = expr.rewrite_down(|part| {
                Ok(match &part {
                    Expr::Column(column) if names.contains_key(&column.name) => Transformed::yes(
                        Expr::Column(Column::new_unqualified(names[&column.name].as_str())),
                    ),
                    _ => Transformed::no(part),
                })
            })?;
            known.transform_data(|expr| match expr {
                Expr::Alias(alias) if is_generated(&alias.name) => {
                    let is_taken = |name: &str| {
                        schema.has_column_with_unqualified_name(name)
                            || names.values().any(|taken| taken == name)
                    };
                    let has_subquery = alias.expr.exists(|part| Ok(is_subquery(part)))?;
                    let name = if has_subquery {
                        "subquery".to_owned()
                    } else {
                        part_name(&alias.expr, &schema)?
                    };
                    let name = free_name(name, is_taken);
                    names.insert(alias.name, name.clone());
                    Ok(Transformed::yes(alias.expr.alias(name)))
                }
                expr => Ok(Transformed::no(expr)),
            })
        })?;
        let is_renamed = !names.is_empty();
        rewritten.map_data(|node| if is_renamed { node.recompute_schema() } else { Ok(node) })
    })?;
    Ok(renamed.data)
}

/// The prefix of DataFusion's names for common subexpressions.
const NUMBERED_PART: &str = "__common_expr_";

/// Replaces an empty relation with one row that is filtered out, because the protobuf message for
/// an empty relation has no schema.
fn without_empty_relations(plan: LogicalPlan) -> Result<LogicalPlan> {
    let replaced = plan.rewrite_up(|node| {
        let LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema }) = &node
        else {
            return Ok(Transformed::no(node));
        };
        let null = |(qualifier, field): (Option<&TableReference>, &FieldRef)| {
            let null = Expr::Literal(ScalarValue::try_from(field.data_type())?, None);
            Ok(null.alias_qualified(qualifier.cloned(), field.name()))
        };
        let nulls = schema.iter().map(null).collect::<Result<Vec<_>>>()?;
        LogicalPlanBuilder::empty(true)
            .filter(lit(false))?
            .project(nulls)?
            .build()
            .map(Transformed::yes)
    })?;
    Ok(replaced.data)
}

/// Pushes the predicates that a source can evaluate into its scan.
fn with_filters_at_sources(plan: LogicalPlan) -> Result<LogicalPlan> {
    let moved = plan.rewrite_up(|node| {
        let LogicalPlan::Filter(filter) = &node else { return Ok(Transformed::no(node)) };
        let LogicalPlan::TableScan(scan) = filter.input.as_ref() else {
            return Ok(Transformed::no(node));
        };
        let Some(table) = CatalogTable::definition_of(&scan.source) else {
            return Ok(Transformed::no(node));
        };
        let conditions = split_conjunction_owned(filter.predicate.clone());
        let (first, later): (Vec<Expr>, Vec<Expr>) =
            conditions.into_iter().partition(|condition| enforces(table, condition));
        let filters = [scan.filters.clone(), unnormalize_cols(first)].concat();
        let scan = TableScan { filters, ..scan.clone() };
        let scan = LogicalPlan::TableScan(scan);
        Ok(Transformed::yes(match conjunction(later) {
            Some(later) => LogicalPlan::Filter(Filter::try_new(later, Arc::new(scan))?),
            None => scan,
        }))
    })?;
    Ok(moved.data)
}

/// Replaces the catalog tables in scans with the sources that read them.
fn with_sources(plan: LogicalPlan, rejects: &Rejects) -> Result<LogicalPlan> {
    let replaced = plan.rewrite_up(|node| {
        let LogicalPlan::TableScan(mut scan) = node else { return Ok(Transformed::no(node)) };
        let Some(table) = CatalogTable::definition_of(&scan.source) else {
            // It reads the previous rows of a recursive query.
            return Ok(Transformed::no(LogicalPlan::TableScan(scan)));
        };
        let declared = DFSchema::try_from(table.physical_schema())?;
        // The source applies the filters. The scan keeps them too, because DataFusion compares scans
        // without their sources, and evaluates equal subqueries once.
        let filters = scan.filters.iter().map(|filter| physical(filter, &declared));
        let mut spec = SourceSpec {
            id: OperatorId(0),
            table: table.name.clone(),
            connector: table.connector.clone(),
            options: source_options(table),
            table_schema: table.physical_schema(),
            schema: table.physical_schema(),
            filters: filters.collect::<Result<_>>()?,
            limit: None,
            prepare: Vec::new(),
            watermark: None,
            query: None,
        };
        add_checks(&mut spec, &rejects.checks(table, false)?)?;
        check_source(&spec)?;
        scan.source = QueryTable::source(spec);
        Ok(Transformed::yes(LogicalPlan::TableScan(scan)))
    })?;
    Ok(replaced.data)
}

/// Optimizes a plan, and rejects the subqueries that DataFusion could not decorrelate.
fn optimized(plan: &LogicalPlan, how: Optimization) -> Result<LogicalPlan> {
    let optimized = optimize_batch(plan, how)?;
    let mut left = None;
    optimized.walk_with_subqueries(|node| {
        let schema = merge_schema(&node.inputs());
        let is_leaf = node.inputs().is_empty();
        node.walk_expressions(|expr| {
            expr.apply(|part| {
                left = left.or(subquery(part));
                // A predicate was pulled out of a subquery, but its column was not.
                if let Expr::Column(column) = part
                    && !is_leaf
                    && !schema.has_column(column)
                {
                    left = left.or(Some(Leftover::OuterReference));
                }
                Ok(TreeNodeRecursion::Continue)
            })
        })
    })?;
    let (what, help) = match left {
        None => return Ok(optimized),
        Some(Leftover::OuterReference) if has_unnest(plan)? => (
            "UNNEST of another table's column in FROM",
            "use UNNEST(…) in the SELECT list of a query over that table",
        ),
        Some(Leftover::OuterReference) if has_lateral(&optimized)? => ("LATERAL", "use a join"),
        Some(Leftover::OuterReference) => return Err(correlated()),
        Some(Leftover::SetComparison) => ("this ANY or ALL predicate", "use a join"),
        Some(Leftover::ExistsOrIn) => {
            ("EXISTS or IN with a subquery in this position", "use a join")
        }
    };
    Err(fail(unsupported(Span::empty(), format!("{what} is not supported")).with_help(help)))
}

/// Rejects our extension nodes and sources of changes, which only the streaming engine supports.
fn refuse_streaming(plan: &LogicalPlan) -> Result<()> {
    if let Some(function) = called_functions(plan)?.first() {
        let message =
            format!("a call of the Python function '{}' is not supported here", function.name);
        let help = "only SELECT, INSERT … SELECT and views run on workers, where Python does";
        return Err(fail(unsupported(Span::empty(), message).with_help(help)));
    }
    plan.walk_with_subqueries(|node| {
        let what = if node_of::<TemporalTable>(node).is_some_and(|it| it.time != AsOf::Condition) {
            "a join FOR SYSTEM_TIME AS OF"
        } else if node_of::<WindowTable>(node).is_some() {
            "a window of processing time"
        } else if node_of::<SessionTable>(node).is_some() {
            "SESSION over a changelog with a watermark"
        } else if node_of::<Recognize>(node).is_some() {
            "MATCH_RECOGNIZE"
        } else if let LogicalPlan::TableScan(scan) = node
            && CatalogTable::definition_of(&scan.source).is_some_and(|it| it.emits_changes())
        {
            "a source of changes"
        } else {
            return Ok(TreeNodeRecursion::Continue);
        };
        let message = format!("{what} is not supported in batch mode");
        let help = "SET 'execution.runtime-mode' = 'streaming'";
        Err(fail(unsupported(Span::empty(), message).with_help(help)))
    })?;
    Ok(())
}

/// Rejects two scans of an input that can be read only once. Streaming shares a source between
/// scans, but batch does not.
fn refuse_second_reading(plan: &LogicalPlan) -> Result<()> {
    let mut read: Vec<Arc<TableDefinition>> = Vec::new();
    plan.walk_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node
            && let Some(table) = CatalogTable::definition_of(&scan.source)
            && is_read_once(&table.connector, &table.options)
        {
            if read.iter().any(|known| table.has_same_rows(known)) {
                let message = format!(
                    "table '{}' can be read only once: reading it twice is not supported in \
                     batch mode",
                    table.name
                );
                return Err(fail(unsupported(Span::empty(), message)));
            }
            read.push(Arc::clone(table));
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

/// A part of a subquery that decorrelation did not remove.
#[derive(Clone, Copy)]
enum Leftover {
    OuterReference,
    ExistsOrIn,
    SetComparison,
}

fn subquery(expr: &Expr) -> Option<Leftover> {
    match expr {
        Expr::OuterReferenceColumn(..) => Some(Leftover::OuterReference),
        Expr::Exists(_) | Expr::InSubquery(_) => Some(Leftover::ExistsOrIn),
        Expr::SetComparison(_) => Some(Leftover::SetComparison),
        _ => None,
    }
}

fn has_unnest(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| Ok(matches!(node, LogicalPlan::Unnest(_))))
}

fn has_lateral(plan: &LogicalPlan) -> Result<bool> {
    plan.exists(|node| Ok(matches!(node, LogicalPlan::Subquery(_))))
}
