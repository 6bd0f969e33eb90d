//! A plan that serves all statements of one [shape](rainstorm_parser::prepared::shape).

use std::sync::Arc;
use std::time::Duration;

use datafusion::common::DFSchema;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::expr_rewriter::{NamePreserver, unnormalize_col};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable as _, Filter, LogicalPlan, Operator,
};
use rainstorm_binder::walk::has_expression;
use rainstorm_core::connector::timeline::{Definition, ManagedScan, Reads};
use rainstorm_core::graph::{BatchQuery, QueryTable};
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_functions::is_row_time;
use rainstorm_optimizer::indexed::{Arguments, Node, is_shallow};
use rainstorm_optimizer::lower::physical;
use rainstorm_optimizer::parameters::Parameters;
use rainstorm_optimizer::steps::{Step, TimedStep};
use rainstorm_optimizer::write::{Transient, WritePlan};
use rainstorm_parser::prepared::shape::Shape;
use rainstorm_parser::settings::Placement;

/// A larger plan is not cached, because its parameters are bound on a thread with an ordinary stack.
const OPERATORS_MAX: usize = 48;
const EXPRESSION_LEVELS: usize = 32;

/// The plan of one query or write, with parameters.
#[derive(Debug)]
pub struct CachedPlan {
    /// What it does.
    pub action: Action,
    /// The query, or that which finds the rows of the write, if the leader can run all of it by itself.
    pub node: Option<Node>,
    /// The relations that it reads.
    pub relations: Vec<Arc<Definition>>,
    /// Its `statement-timeout`.
    pub timeout: Option<Duration>,
    /// Its dialect and its time zone.
    pub semantics: Semantics,
    parameters: Parameters,
}

/// What a cached plan does.
#[derive(Debug)]
pub enum Action {
    /// It returns the rows of a query, which has this memory budget and this placement.
    Query(Arc<BatchQuery>, usize, Placement),
    /// It changes rows.
    Write(Arc<WritePlan>),
}

impl CachedPlan {
    /// Returns `None` unless the steps are one small query or write that reads only the rows of managed
    /// relations.
    pub(crate) fn of(steps: Vec<TimedStep>, parameters: Parameters) -> Option<Self> {
        let [TimedStep { step, timeout, semantics, .. }] = <[_; 1]>::try_from(steps).ok()?;
        let (action, queries, node) = match step {
            Step::Batch { query, memory_budget_bytes, analyzed: false, placement } => (
                Action::Query(Arc::clone(&query), memory_budget_bytes, placement),
                vec![Arc::clone(&query)],
                (query, true),
            ),
            Step::Write(mut write) if !write.has_job() && !write.has_parts() => {
                let queries: Vec<_> =
                    write.queries_mut().into_iter().map(|it| Arc::clone(it)).collect();
                let first = Arc::clone(queries.first()?);
                (Action::Write(Arc::from(write)), queries, (first, false))
            }
            _ => return None,
        };
        // A cached plan has one current time, which in this dialect is that of its transaction.
        let is_row_time =
            |part: &Expr| matches!(part, Expr::ScalarFunction(call) if is_row_time(call.name()));
        let has_row_time =
            |query: &Arc<BatchQuery>| has_expression(&query.plan, is_row_time).unwrap_or(true);
        if semantics.dialect == Dialect::Postgres && queries.iter().any(has_row_time) {
            return None;
        }
        let mut relations = Vec::new();
        queries.iter().all(|query| note_relations(query, &mut relations)).then_some(())?;
        Some(Self {
            action,
            node: Node::of(&node.0, node.1),
            relations,
            timeout,
            semantics,
            parameters,
        })
    }

    /// Returns the arguments for a statement of its shape. Returns `None` if a value is invalid, which planning
    /// that statement will explain.
    pub fn arguments(&self, shape: &Shape<'_>, now: TimestampMs) -> Option<Arguments> {
        self.parameters.arguments(shape, now)
    }

    /// Returns the step of the statement that has these arguments.
    pub fn step(&self, arguments: &Arguments) -> Option<TimedStep> {
        let step = match &self.action {
            Action::Query(query, memory_budget_bytes, placement) => Step::Batch {
                query: bound(query, arguments).ok()?,
                memory_budget_bytes: *memory_budget_bytes,
                analyzed: false,
                placement: placement.clone(),
            },
            Action::Write(write) => {
                let mut write = WritePlan::clone(write);
                for query in write.queries_mut() {
                    *query = bound(query, arguments).ok()?;
                }
                Step::Write(Box::new(write))
            }
        };
        // A cached plan has no job.
        let pool = rainstorm_base::pool::Pool::default();
        Some(TimedStep { step, timeout: self.timeout, semantics: self.semantics, pool })
    }
}

/// Adds the relations that a query reads. Returns `false` if it is large, or reads anything else.
fn note_relations(query: &BatchQuery, relations: &mut Vec<Arc<Definition>>) -> bool {
    let next =
        |is_fine| Ok(if is_fine { TreeNodeRecursion::Continue } else { TreeNodeRecursion::Stop });
    let transients =
        [Transient::Existing, Transient::Proposed, Transient::Affected].map(Transient::url);
    let mut count = 0;
    let walked = query.plan.walk_with_subqueries(|node| {
        count += 1;
        let LogicalPlan::TableScan(scan) = node else {
            let is_small = |expr: &Expr| next(is_shallow(expr, EXPRESSION_LEVELS));
            return if count > OPERATORS_MAX {
                next(false)
            } else {
                node.walk_expressions(is_small)
            };
        };
        let Some(spec) = QueryTable::spec_of(&scan.source) else { return next(false) };
        let mark = ManagedScan::of(&spec.options)?
            .filter(|it| it.reads == Reads::Rows && !it.relation.is_log);
        let is_transient =
            spec.options.get("path").is_some_and(|path| transients.contains(&path.as_str()));
        let is_known = is_transient || mark.is_some();
        relations.extend(
            mark.map(|mark| mark.relation).filter(|it| !is_transient && !relations.contains(it)),
        );
        next(is_known)
    });
    walked.is_ok_and(|walked| walked == TreeNodeRecursion::Continue)
}

/// Replaces the parameters of a query with their values.
fn bound(query: &Arc<BatchQuery>, arguments: &Arguments) -> Result<Arc<BatchQuery>> {
    if arguments.values.is_empty() {
        return Ok(Arc::clone(query));
    }
    let bind = |part: Expr| {
        let value = arguments.value_of(&part).map(|value| Expr::Literal(value.clone(), None));
        Ok(value.map_or_else(|| Transformed::no(part), Transformed::yes))
    };
    let plan = LogicalPlan::clone(&query.plan).replace_up_with_subqueries(|node| {
        let names = NamePreserver::new(&node);
        let mut node = node.replace_expressions(|expr| {
            let name = names.save(&expr);
            Ok(expr.transform_up(bind)?.update_data(|expr| name.restore(expr)))
        })?;
        if let (true, LogicalPlan::Filter(filter)) = (node.transformed, &mut node.data) {
            prune_source(filter)?;
        }
        Ok(node)
    })?;
    Ok(Arc::new(BatchQuery { plan: plan.data.into(), parallelism: query.parallelism }))
}

/// Gives the source below a filter the comparisons that have just got their values, so that it skips files.
fn prune_source(filter: &mut Filter) -> Result<()> {
    let LogicalPlan::TableScan(scan) = Arc::make_mut(&mut filter.input) else { return Ok(()) };
    let Some(mut spec) = QueryTable::spec_of(&scan.source).cloned() else { return Ok(()) };
    let columns = DFSchema::try_from(Arc::clone(&spec.table_schema))?;
    for condition in split_conjunction(&filter.predicate).into_iter().cloned().map(unnormalize_col)
    {
        use Operator::{Eq, Gt, GtEq, Lt, LtEq};
        if let Expr::BinaryExpr(BinaryExpr { left, op: Eq | Lt | LtEq | Gt | GtEq, right }) =
            &condition
            && let (Expr::Column(_), Expr::Literal(value, _)) = (&**left, &**right)
            && left.get_type(&columns)? == value.data_type()
            && !(value.data_type().is_floating() || value.data_type().is_nested())
        {
            spec.filters.push(physical(&condition, &columns)?);
        }
    }
    scan.source = QueryTable::source(spec);
    Ok(())
}
