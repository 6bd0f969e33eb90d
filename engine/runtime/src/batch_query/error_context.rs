//! Wraps the expressions of a physical plan so that their errors name them, and their values count
//! against the memory budget, as in streaming mode.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{FieldRef, Schema};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_expr_common::physical_expr::fmt_sql;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::execution_plan::{ChildrenPropertiesMode, ReplaceChildrenOptions};
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use rainstorm_core::Error;
use rainstorm_core::memory::{MemoryBudget, generated};
use tokio_util::sync::CancellationToken;

use super::cancel::{checked_join, checked_rows};
use super::opaque::show_comparisons;
use super::spilling_join::spilling;
use super::wide_rows::Reader;

/// The plan's orderings have determined its operators, so they must not be recomputed.
pub(super) const KEEP: ReplaceChildrenOptions =
    ReplaceChildrenOptions::new(ChildrenPropertiesMode::Keep);

/// Wraps the expressions of projections, filters and aggregations, adds cancellation checks to
/// every node, and lets joins spill.
///
/// # Errors
/// Fails if DataFusion rejects the changed plan.
pub(super) fn instrument(
    plan: Arc<dyn ExecutionPlan>,
    cancelled: &CancellationToken,
    memory: &Arc<MemoryBudget>,
    batch_rows: usize,
) -> Result<Arc<dyn ExecutionPlan>> {
    // The result is encoded for a client or a sink.
    wrapped(plan, Reader::Copying, cancelled, memory, batch_rows)
}

fn wrapped(
    mut plan: Arc<dyn ExecutionPlan>,
    reader: Reader,
    cancelled: &CancellationToken,
    memory: &Arc<MemoryBudget>,
    batch_rows: usize,
) -> Result<Arc<dyn ExecutionPlan>> {
    let inputs = plan.children().into_iter().zip(Reader::of_inputs(&plan));
    let inputs = inputs
        .map(|(input, reader)| wrapped(Arc::clone(input), reader, cancelled, memory, batch_rows));
    let inputs = inputs.collect::<Result<Vec<_>>>()?;
    if !inputs.is_empty() {
        plan = plan.replace_children(inputs, KEEP)?;
    }
    let named: Arc<dyn ExecutionPlan> =
        if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
            let exprs = projection.expr().iter().map(|column| ProjectionExpr {
                expr: expression(&column.expr, memory),
                alias: column.alias.clone(),
            });
            Arc::new(ProjectionExec::try_new(exprs, Arc::clone(projection.input()))?)
        } else if let Some(filter) = plan.downcast_ref::<FilterExec>() {
            let predicate = expression(&show_comparisons(filter.predicate()), memory);
            let filter = FilterExecBuilder::from(filter).with_predicate(predicate);
            Arc::new(filter.with_batch_size(batch_rows).build()?)
        } else if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
            let calls: Vec<_> = aggregate.aggr_expr().iter().map(|it| call(it, memory)).collect();
            Arc::new(aggregate.with_new_aggr_exprs(calls))
        } else {
            let node = checked_join(Arc::clone(&plan), cancelled)?;
            if memory.spill_disk().is_some() { spilling(node, plan.properties()) } else { node }
        };
    let properties = Arc::clone(plan.properties());
    let (cancelled, memory) = (cancelled.clone(), Arc::clone(memory));
    Ok(Arc::new(WithProperties { plan: named, properties, reader, cancelled, memory }))
}

/// Returns a node without the wrapper that [`instrument`] put around it.
pub(super) fn unwrapped(node: &Arc<dyn ExecutionPlan>) -> &Arc<dyn ExecutionPlan> {
    node.downcast_ref::<WithProperties>().map_or(node, |wrapper| &wrapper.plan)
}

/// A node that keeps its original properties, such as orderings and constant columns, which
/// DataFusion cannot derive from the wrapped expressions.
#[derive(Debug, Clone)]
struct WithProperties {
    plan: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
    reader: Reader,
    cancelled: CancellationToken,
    memory: Arc<MemoryBudget>,
}

impl DisplayAs for WithProperties {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for WithProperties {
    fn name(&self) -> &'static str {
        "WithProperties"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.plan]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn replace_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
        _: ReplaceChildrenOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(Arc::new(Self { plan: children.swap_remove(0), ..Self::clone(&self) }))
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.replace_children(children, KEEP)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let rows = self.reader.guard(self.plan.execute(partition, context)?, &self.memory);
        Ok(checked_rows(rows, self.cancelled.clone()))
    }
}

/// Wraps the arguments of a call. A reversed call is left alone, because it would lose that flag.
fn call(
    call: &Arc<AggregateFunctionExpr>,
    memory: &Arc<MemoryBudget>,
) -> Arc<AggregateFunctionExpr> {
    let all = call.all_expressions();
    let args = all.args.iter().map(|arg| expression(arg, memory)).collect();
    let named = call.with_new_expressions(args, all.order_by_exprs);
    match named.filter(|_| !call.is_reversed()) {
        Some(named) => Arc::new(named),
        None => Arc::clone(call),
    }
}

fn expression(expr: &Arc<dyn PhysicalExpr>, memory: &Arc<MemoryBudget>) -> Arc<dyn PhysicalExpr> {
    // A constant is copied for each row unless it is a string, which functions may also inspect.
    let is_cheap = |literal: &Literal| {
        literal.value().data_type().is_string() || !generated::is_wide_literal(expr)
    };
    if expr.is::<Column>() || expr.downcast_ref::<Literal>().is_some_and(is_cheap) {
        return Arc::clone(expr);
    }
    Arc::new(Named(Arc::clone(expr), Arc::clone(memory)))
}

/// An expression whose errors include its SQL text, with the budget for its values.
#[derive(Debug)]
struct Named(Arc<dyn PhysicalExpr>, Arc<MemoryBudget>);

impl Eq for Named {}

impl PartialEq for Named {
    fn eq(&self, other: &Self) -> bool {
        self.0.eq(&other.0)
    }
}

impl Hash for Named {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl PhysicalExpr for Named {
    fn evaluate(&self, rows: &RecordBatch) -> Result<ColumnarValue> {
        let value = generated::charging_to(Some(&self.1), || generated::evaluate(&self.0, rows))?;
        Ok(value.map_err(|error| Error::expression(&self.0, rows.schema_ref(), error))?)
    }

    fn return_field(&self, schema: &Schema) -> Result<FieldRef> {
        self.0.return_field(schema)
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.0]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        Ok(Arc::new(Self(children.swap_remove(0), Arc::clone(&self.1))))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", fmt_sql(self.0.as_ref()))
    }
}
