//! Lowering: from optimized logical plans to a job graph.
//!
//! Each plan node adds operators to a [`Flow`] (see `node`). `stages` then cuts the flow into
//! stages, and `distribution` verifies the result.

mod dead_letters;
pub mod distribution;
mod expr;
mod flow;
mod node;
mod relation;
mod scan_site;
mod stages;
mod subexpression;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use datafusion::common::{DFSchemaRef, internal_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{Distinct, Expr, Filter, LogicalPlan, Projection, Union};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use rainstorm_binder::stream::{
    ChangelogLines, ChangelogNormalize, ClockRow, Derived, Results, SessionTable, StateTtl,
    TemporalTable, TimeFilter, TimeMark, TopN, Watermark, WindowTable, WithoutWatermark, derive,
    node_of, unaliased,
};
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::graph::{
    ChangelogMode, CollectErrorsSpec, JobGraph, JobSettings, LimitSpec, OperatorSpec,
    split_group_aggregates, split_window_aggregates,
};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::error::{fail, unsupported};
use rainstorm_parser::settings::Settings;
use sqlparser::tokenizer::Span;

pub(crate) use self::dead_letters::add_checks;
pub use self::expr::physical;
use self::flow::{Flow, FlowId};
use self::node::shared_source::SharedSource;
pub(crate) use self::node::sink::{results_for, results_of};
use self::relation::{Layout, PendingWindow, Relation, Slot, field_of};
use self::scan_site::{ScanSite, ScanSites};
pub(crate) use self::subexpression::{free_name, part_name};
use crate::rejects::Rejects;

/// Lowers one or more plans into a single job graph.
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(crate) struct Lowering<'a> {
    flow: Flow,
    sites: ScanSites,
    /// The flow node of each source that has been created.
    sources: BTreeMap<usize, FlowId>,
    /// The sources that read several tables, by the name of their log.
    shared: BTreeMap<String, SharedSource>,
    /// Whether the job is a SELECT, which is never resumed.
    is_temporary: bool,
    /// Whether the job maintains a materialized view.
    is_view: bool,
    /// Whether the node that is being lowered reads an unbounded input, as far as its inputs have been
    /// lowered. A table or a view that is followed by ticks is bounded by its stored rows.
    reads_stream: bool,
    /// The node that has one row for each row that the view stores.
    view_rows: Option<LogicalPlan>,
    /// Present if the view skips errors.
    errors: Option<CollectErrorsSpec>,
    rejects: &'a Rejects,
    settings: &'a JobSettings,
    version: SemanticsVersion,
    /// Whether sources hold their watermarks until the stored rows are read. By default, those of a view do.
    holds_watermark: Option<bool>,
    parallelism: usize,
    /// The kind of output that the current query must produce.
    results: Results,
    /// The number of lookup tables that enclose the current node.
    lookups: usize,
    /// The TTL of an enclosing hint, if it exceeds the job's. Operators below the hint need it too,
    /// because they cannot retract a row that has expired.
    longer_ttl: Option<Duration>,
    share: Coverage,
    /// Whether all queries are bounded.
    bounded: bool,
    /// Whether a failure restarts the job from the beginning. A batch query has no checkpoints.
    restarts: bool,
    /// Whether an aggregation without keys has a result before its first input row.
    emits_empty_aggregates: bool,
    /// Whether groups are divided even if no sample shows a large one.
    divides_all_groups: bool,
    /// The position for errors that have none.
    span: Span,
    warnings: Vec<String>,
}

/// What a state TTL does to an operator that computes results from the earlier rows of each key.
const EXPIRED_KEYS: &str =
    "idle keys, but an expired key starts again from nothing, so its results omit earlier rows";

/// Which bounded queries the streaming engine accepts, given that the batch engine could run them
/// too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    /// Only those that the batch engine does not run better.
    Preferred,
    /// All that it supports.
    All,
}

impl<'a> Lowering<'a> {
    /// Prepares for lowering these plans.
    pub(crate) fn new<'b>(
        plans: impl IntoIterator<Item = &'b LogicalPlan>,
        rejects: &'a Rejects,
        settings: &'a JobSettings,
        session: &Settings,
        parallelism: usize,
    ) -> Result<Self> {
        let plans: Vec<_> = plans.into_iter().collect();
        plans.iter().try_for_each(|plan| node::subquery::refuse(plan))?;
        Ok(Self {
            flow: Flow::default(),
            sites: ScanSites::of(&plans),
            rejects,
            sources: BTreeMap::new(),
            shared: BTreeMap::new(),
            is_temporary: false,
            is_view: false,
            view_rows: None,
            errors: None,
            reads_stream: false,
            settings,
            version: session.semantics().version,
            holds_watermark: session.holds_watermark(),
            parallelism,
            results: Results::Changes,
            longer_ttl: None,
            lookups: 0,
            share: Coverage::All,
            bounded: true,
            restarts: false,
            emits_empty_aggregates: false,
            divides_all_groups: session.divides_all_groups(),
            span: Span::empty(),
            warnings: Vec::new(),
        })
    }

    /// Sets which bounded queries are accepted.
    pub(crate) fn taking(self, share: Coverage) -> Self {
        Self { share, ..self }
    }

    /// Sets whether the job maintains a materialized view.
    pub(crate) fn for_view(self, is_view: bool) -> Self {
        Self { is_view, ..self }
    }

    /// Sets how a materialized view collects its errors.
    pub(crate) fn collecting(self, errors: Option<CollectErrorsSpec>) -> Self {
        Self { errors, ..self }
    }

    /// Sets whether an aggregation without keys has a result before its first input row.
    pub(crate) fn with_empty_aggregates(self, emits_empty_aggregates: bool) -> Self {
        Self { emits_empty_aggregates, ..self }
    }

    /// Sets the position of the next query, for errors.
    pub(crate) fn at(&mut self, span: Span) {
        self.span = span;
    }

    /// Cuts the flow into stages. Returns the graph, whether it is bounded, and the warnings.
    pub(crate) fn finish(self) -> Result<(JobGraph, bool, Vec<String>)> {
        let mut nodes = self.flow.into_nodes();
        stages::tidy(&mut nodes)?;
        let mut settings = self.settings.clone();
        if self.restarts {
            settings.checkpoint_interval = None;
        }
        let mut graph = stages::cut(&nodes, settings);
        dead_letters::add_stages(&mut graph, self.rejects)?;
        self.errors.map_or(Ok(()), |errors| dead_letters::add_errors_stage(&mut graph, errors))?;
        split_window_aggregates(&mut graph)
            .map_err(|error| DataFusionError::External(Box::new(error)))?;
        // A job of an earlier version may run on workers that lack the operator.
        if self.version >= SemanticsVersion::V5 {
            split_group_aggregates(&mut graph);
        }
        distribution::check(&graph)?;
        Ok((graph, self.bounded, self.warnings))
    }

    /// Rejects a construct by its SQL name, which is also used to find its position.
    #[expect(clippy::unused_self, reason = "every refusal reads the same")]
    fn unsupported<T>(&self, what: impl Into<String>, help: &str) -> Result<T> {
        let error = unsupported(Span::empty(), format!("{} is not supported", what.into()));
        Err(fail(if help.is_empty() { error } else { error.with_help(help) }))
    }

    /// Returns the parallelism of an operator that is partitioned by these keys.
    fn tasks_for<K>(&self, keys: &[K]) -> usize {
        if keys.is_empty() || self.flow.in_order { 1 } else { self.parallelism }
    }

    fn warn(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Adds a warning about growing state, unless this is a view whose stored inputs bound that state.
    fn warn_if_unbounded(&mut self, warning: String) {
        if !self.is_view || self.reads_stream {
            self.warn(warning);
        }
    }

    /// Warns that state grows without a bound. `ttl` says what a TTL would expire, and at what cost.
    /// A view gets no such advice, because its rows must equal the result of its query.
    fn warn_of_growth(&mut self, state: &str, ttl: &str) {
        self.warn_if_unbounded(if self.is_view {
            format!("{state} indefinitely, so the state of the view grows with its input")
        } else {
            format!("{state} indefinitely; set 'table.exec.state.ttl' to expire {ttl}")
        });
    }

    /// Lowers a whole query. `first_rows` limits the output if it is append-only.
    fn root<'p>(
        &mut self,
        plan: &'p LogicalPlan,
        results: Results,
        first_rows: Option<LimitSpec>,
    ) -> Result<(Relation, Derived<'p>)> {
        let derived = derive(plan, results)?;
        self.results = results;
        let first_rows =
            first_rows.filter(|_| derived.properties.changes == ChangelogMode::AppendOnly);
        let is_enough = first_rows.is_some_and(|limit| limit.count < u64::MAX);
        self.bounded &= derived.properties.bounded || is_enough;
        let relation = self.lower(&derived)?.assign_windows(&mut self.flow)?;
        let relation = match first_rows {
            Some(limit) => self.limit(relation, limit)?,
            None => relation,
        };
        Ok((relation, derived))
    }

    /// Lowers a node and its inputs.
    fn lower(&mut self, node: &Derived<'_>) -> Result<Relation> {
        let before = std::mem::take(&mut self.reads_stream);
        let lowered = self.lower_node(node);
        self.reads_stream |= before;
        lowered
    }

    fn lower_node(&mut self, node: &Derived<'_>) -> Result<Relation> {
        if let Some(site) = ScanSite::of(node.plan) {
            let relation = ManagedScan::ticked_relation(&site.table.options);
            self.reads_stream = !node.properties.bounded && relation.is_none_or(|it| it.is_log);
            return self.site(&self.sites.placed(site, self.lookups));
        }
        match (node.plan, node.inputs.as_slice()) {
            (LogicalPlan::Projection(projection), [input]) => self.projection(projection, input),
            (LogicalPlan::Filter(filter), [input]) => self.filter(filter, input),
            (LogicalPlan::SubqueryAlias(_), [input]) => self.lower(input),
            (LogicalPlan::Aggregate(aggregate), [input]) => self.aggregate(aggregate, node, input),
            (LogicalPlan::Join(join), [left, right]) => self.join(join, node, [left, right]),
            (LogicalPlan::Window(window), [input]) => self.over(window, node, input),
            (LogicalPlan::Unnest(unnest), [input]) => self.unnest(unnest, input),
            (LogicalPlan::Union(union), inputs) => self.union(union, inputs),
            (LogicalPlan::Values(values), _) => self.values(values),
            (LogicalPlan::EmptyRelation(empty), _) => self.empty(empty),
            (plan, [left, right]) if let Some(join) = node_of(plan) => {
                self.temporal_join(join, [left, right])
            }
            (plan, [first, repeated]) if let Some(query) = node_of(plan) => {
                self.recursion(query, first, repeated)
            }
            (plan, []) if let Some(table) = node_of(plan) => Ok(self.work_table(table)),
            (plan, [input]) if let Some(pattern) = node_of(plan) => self.recognize(pattern, input),
            (LogicalPlan::Extension(_), [input]) => self.extension(node, input),
            (LogicalPlan::Sort(sort), [input]) => self.sort(sort, input, u64::MAX),
            (LogicalPlan::Limit(limit), [input]) => self.first(limit, input),
            (other, _) => self.refuse(other),
        }
    }

    fn extension(&mut self, node: &Derived<'_>, input: &Derived<'_>) -> Result<Relation> {
        let plan = node.plan;
        if let Some(top) = node_of::<TopN>(plan) {
            return self.top_n(top, node, input);
        }
        if let Some(normalize) = node_of::<ChangelogNormalize>(plan) {
            return self.normalize(normalize, input);
        }
        if let Some(filter) = node_of::<TimeFilter>(plan) {
            return self.time_filter(filter, node, input);
        }
        if let Some(mark) = node_of::<TimeMark>(plan) {
            return self.time_mark(mark, input);
        }
        if let Some(clock) = node_of::<ClockRow>(plan) {
            return self.clock_row(&clock.value, plan.schema());
        }
        if node_of::<ChangelogLines>(plan).is_some() {
            return self.changelog_lines(node, input);
        }
        if let Some(table) = node_of::<WindowTable>(plan) {
            return self.window_table(table, node, input);
        }
        if node_of::<WithoutWatermark>(plan).is_some() {
            let rows = self.lower(input)?.assign_windows(&mut self.flow)?;
            return Ok(self.without_watermark(rows));
        }
        if let Some(session) = node_of::<SessionTable>(plan) {
            return self.session(session, node, input);
        }
        if let Some(&StateTtl { ttl, .. }) = node_of(plan) {
            let above = self.longer_ttl;
            let others = above.or(self.settings.state_ttl).filter(|it| !it.is_zero());
            if others.is_some_and(|others| ttl.is_zero() || ttl > others) {
                self.longer_ttl = Some(ttl);
            }
            let lowered = self.lower(input);
            self.longer_ttl = above;
            return lowered;
        }
        // The lookup join handles its table, and a watermark outside a scan site already exists.
        let is_passed =
            node_of::<TemporalTable>(plan).is_some() || node_of::<Watermark>(plan).is_some();
        if !is_passed {
            return internal_err!("an unknown node: {}", plan.display());
        }
        self.lower(input)
    }

    fn refuse(&self, plan: &LogicalPlan) -> Result<Relation> {
        match plan {
            LogicalPlan::Window(window) => {
                let call = window.window_expr.first().map(|expr| unaliased(expr).to_string());
                let name = call.unwrap_or_default().split('(').next().unwrap_or("").to_uppercase();
                self.unsupported(format!("{name} OVER (…)"), "")
            }
            LogicalPlan::Distinct(Distinct::On(_)) => self.unsupported("DISTINCT ON", ""),
            LogicalPlan::Subquery(_) => self.unsupported("a scalar subquery", ""),
            LogicalPlan::RecursiveQuery(_) => self.unsupported(
                "WITH RECURSIVE",
                "over unbounded input, use it in a materialized view",
            ),
            _ => self.unsupported("a query of this kind", ""),
        }
    }

    fn projection(&mut self, projection: &Projection, below: &Derived<'_>) -> Result<Relation> {
        let mut exprs = projection.expr.clone();
        let (input, columns) = self.input_of(&mut exprs, below)?;
        self.projected(
            &Projection::try_new_with_schema(exprs, columns, Arc::clone(&projection.schema))?,
            input,
        )
    }

    fn projected(&mut self, projection: &Projection, mut input: Relation) -> Result<Relation> {
        let exprs: Vec<&Expr> = projection.expr.iter().map(unaliased).collect();
        let schema = projection.input.schema();
        let computes = |expr: &Expr| !matches!(expr, Expr::Column(_));
        if !exprs.iter().any(|expr| computes(expr)) {
            input.columns = plain_columns(&input, &exprs, schema)?;
            return Ok(input);
        }
        for expr in exprs.iter().filter(|expr| computes(expr)) {
            if input.reads_pending(expr, schema)? {
                input = input.assign_windows(&mut self.flow)?;
            }
        }
        let node_schema = Arc::clone(input.schema(&self.flow)?);
        let mut layout = Layout::default();
        let mut columns = Vec::with_capacity(exprs.len());
        for (expr, field) in exprs.iter().zip(projection.schema.fields()) {
            columns.push(if let Expr::Column(column) = expr {
                match input.columns[schema.index_of_column(column)?] {
                    Slot::Node(index) => Slot::Node(layout.keep(index, &node_schema)),
                    window @ Slot::Window(_) => window,
                }
            } else {
                let expr = input.expr(&self.flow, expr, schema)?;
                let field = field_of(field.name(), &expr, &node_schema)?;
                Slot::Node(layout.add(&expr, &field))
            });
        }
        let pending = input.pending.map(|pending| PendingWindow {
            time: pending.time.map(|time| layout.keep(time, &node_schema)),
            ..pending
        });
        let nodes = input.project(&mut self.flow, &layout.outputs);
        Ok(Relation { nodes, columns, pending })
    }

    fn filter(&mut self, filter: &Filter, below: &Derived<'_>) -> Result<Relation> {
        let mut predicate = filter.predicate.clone();
        let (mut input, columns) = self.input_of(std::slice::from_mut(&mut predicate), below)?;
        let schema = columns.schema();
        if input.reads_pending(&predicate, schema)? {
            input = input.assign_windows(&mut self.flow)?;
        }
        let predicate = input.condition(&self.flow, &predicate, schema)?;
        input.columns.truncate(filter.input.schema().fields().len());
        for node in &mut input.nodes {
            let schema = Arc::clone(self.flow.schema(*node));
            let spec = OperatorSpec::Filter(Arc::clone(&predicate));
            *node = self.flow.chain(*node, spec, schema, Some);
        }
        Ok(input)
    }

    fn union(&mut self, union: &Union, inputs: &[Derived<'_>]) -> Result<Relation> {
        let mut nodes = Vec::new();
        for input in inputs {
            let input = self.lower(input)?.assign_windows(&mut self.flow)?;
            nodes.extend(self.laid_out(&input, &union.schema)?);
        }
        let columns = (0..union.schema.fields().len()).map(Slot::Node).collect();
        Ok(Relation { nodes, columns, pending: None })
    }

    /// Projects the nodes to exactly the columns and names of a schema.
    fn laid_out(&mut self, input: &Relation, schema: &DFSchemaRef) -> Result<Vec<FlowId>> {
        let node_schema = Arc::clone(input.schema(&self.flow)?);
        let mut layout = Layout::default();
        for (index, field) in schema.fields().iter().enumerate() {
            let Some(column) = input.node_column(index) else {
                return internal_err!("column {} is missing", field.name());
            };
            let known = node_schema.field(column);
            let expr: Arc<dyn PhysicalExpr> = Arc::new(Column::new(known.name(), column));
            let field = known.clone().with_name(field.name()).with_nullable(field.is_nullable());
            layout.outputs.push((expr, Arc::new(field)));
        }
        if layout.is_identity(&node_schema) {
            return Ok(input.nodes.clone());
        }
        Ok(input.project(&mut self.flow, &layout.outputs))
    }
}

fn plain_columns(input: &Relation, exprs: &[&Expr], schema: &DFSchemaRef) -> Result<Vec<Slot>> {
    let place = |expr: &&Expr| match expr {
        Expr::Column(column) => Ok(input.columns[schema.index_of_column(column)?]),
        other => internal_err!("{other} is not a column"),
    };
    exprs.iter().map(place).collect()
}

/// Makes a physical expression without columns.
fn constant(expr: &Expr) -> Result<Arc<dyn PhysicalExpr>> {
    physical(expr, datafusion::common::DFSchema::empty_ref())
}
