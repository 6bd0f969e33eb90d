//! Divides a physical plan into stages with `datafusion-distributed`, and runs the last of them.
//!
//! A plan is divided only if it passes the checks here. The first worker runs any other plan alone.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use async_trait::async_trait;
use datafusion::catalog::Session;
use datafusion::common::not_impl_err;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::execution::context::QueryPlanner;
use datafusion::execution::{
    SendableRecordBatchStream, SessionState, SessionStateBuilder, TaskContext,
};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties as _, PlanProperties,
    displayable,
};
use datafusion_distributed::{
    DesiredTaskCountEvent, DesiredTaskCountEventResponse, DistributedExec, DistributedExt as _,
    NetworkBoundaryExt as _, NetworkBroadcastExec, RouteTasksEvent, RouteTasksEventResponse,
    SessionStateBuilderExt as _, WorkerResolver,
};
use futures::{StreamExt as _, future, stream};
use rainstorm_core::connector::share::Share;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_runtime::batch_query::{Execution, SharedScan};
use url::Url;

use crate::codec::{Codec, reason_of};
use crate::participant::Participant;

/// The nodes that may be in a divided plan. A node that DataFusion adds is not sent until it is listed.
const NODES: &[&str] = &[
    "AggregateExec",
    "CoalescePartitionsExec",
    "CooperativeExec",
    "CrossJoinExec",
    "DataSourceExec",
    "FilterExec",
    "GlobalLimitExec",
    "HashJoinExec",
    "InterleaveExec",
    "LocalLimitExec",
    "NestedLoopJoinExec",
    "PlaceholderRowExec",
    "ProjectionExec",
    "RepartitionExec",
    "SharedScan",
    "SortExec",
    "SortExec(TopK)",
    "SortPreservingMergeExec",
    "UnionExec",
    "UnnestExec",
];

/// Starts a query on all its workers if it can be divided, and otherwise on this one.
pub(crate) async fn start(
    participant: Arc<Participant>,
    query: BatchQuery,
) -> Result<SendableRecordBatchStream> {
    let (plan, state) = match divide(&participant, &query).await {
        Ok(divided) => divided,
        Err(reason) => {
            tracing::debug!(%reason, "one worker runs a query alone");
            return participant.execution.run_alone(&query).await;
        }
    };
    let last = Arc::clone(plan.children()[0]);
    let last = Arc::new(LastStage { input: last, execution: Arc::clone(&participant.execution) });
    let rows = DistributedExec::new(last).execute(0, state.task_ctx())?;
    let schema = rows.schema();
    let mut failure = participant.failure.subscribe();
    let unsent_task = async move {
        let failure = failure.wait_for(Option::is_some).await.ok()?.clone();
        failure.map(|failure| Some(Err(failure.into())))
    };
    let unsent_task = stream::once(unsent_task).filter_map(future::ready);
    let rows = participant.execution.guarded(rows).map(Some).chain(stream::iter([None]));
    let rows = stream::select(rows, unsent_task).take_while(|next| future::ready(next.is_some()));
    Ok(Box::pin(RecordBatchStreamAdapter::new(schema, rows.filter_map(future::ready))))
}

/// Runs a query on this worker alone. Returns its measurements, and how it runs without EXPLAIN ANALYZE.
pub(crate) async fn analyze(participant: &Arc<Participant>, query: &BatchQuery) -> Result<String> {
    let placement = match divide(participant, query).await {
        Ok((plan, _)) => {
            let mut tasks = Vec::new();
            plan.apply(|node| {
                tasks.extend(
                    node.as_network_boundary().map(|exchange| exchange.input_stage().task_count()),
                );
                Ok(TreeNodeRecursion::Continue)
            })?;
            let workers = tasks.iter().max().unwrap_or(&1);
            format!(
                "Measured on one worker; it runs in {} stages on {workers} workers",
                tasks.len() + 1
            )
        }
        Err(reason) => format!("One worker runs it, because {}", reason_of(reason)),
    };
    Ok(format!("{}\n{placement}", participant.execution.analyze_alone(query).await?))
}

async fn divide(
    participant: &Arc<Participant>,
    query: &BatchQuery,
) -> Result<(Arc<dyn ExecutionPlan>, SessionState)> {
    let urls = participant.urls()?;
    if urls.len() == 1 {
        return not_impl_err!("no other is needed or available");
    }
    let (plan, state) = participant.execution.plan(query, Some(urls.len())).await?;
    check_nodes(&plan)?;
    check_encoding(&plan, &participant.codec)?;
    let routed = urls.clone();
    let next = AtomicUsize::new(1);
    let state = SessionStateBuilder::new_from_existing(state)
        .with_query_planner(Arc::new(Planned(plan)))
        .with_distributed_planner()
        .with_distributed_worker_resolver(Workers(urls))
        .with_distributed_channel_resolver(participant.channels())
        .with_distributed_desired_task_count_handler(tasks_of_scan)
        .with_distributed_route_tasks_handler(move |stage: RouteTasksEvent<'_>| {
            let first = next.fetch_add(stage.task_count, Relaxed) % routed.len();
            let urls = routed.iter().cycle().skip(first).take(stage.task_count).cloned();
            Some(Ok(RouteTasksEventResponse::new(urls.collect())))
        })
        // All scans of a task then have the same share.
        .with_distributed_children_isolator_unions(false)?
        .with_distributed_metrics_collection(false)?
        .build();
    let plan = state.query_planner().create_physical_plan(&query.plan, &state).await?;
    if !plan.is::<DistributedExec>() {
        return not_impl_err!("its input cannot be divided");
    }
    check_partitions(&plan, 1)?;
    Ok((plan, state))
}

fn tasks_of_scan(node: DesiredTaskCountEvent<'_>) -> Option<Result<DesiredTaskCountEventResponse>> {
    let splits = node.plan.downcast_ref::<SharedScan>()?.scan().splits.len();
    Some(Ok(DesiredTaskCountEventResponse::desired(splits.max(1))))
}

fn check_nodes(plan: &Arc<dyn ExecutionPlan>) -> Result<()> {
    let check = |node: &Arc<dyn ExecutionPlan>| {
        if !NODES.contains(&node.name()) {
            return not_impl_err!("it has a {}", node.name());
        }
        // An exchange between workers interleaves the rows of its senders.
        let keeps_order = node.is::<RepartitionExec>() && node.output_ordering().is_some();
        let calls = node.downcast_ref::<AggregateExec>().map_or(&[][..], AggregateExec::aggr_expr);
        if keeps_order
            || calls.iter().any(|call| call.is_reversed() || !call.order_bys().is_empty())
        {
            return not_impl_err!("its {} depends on the order of rows", node.name());
        }
        Ok(TreeNodeRecursion::Continue)
    };
    plan.apply(check).map(drop)
}

fn check_encoding(plan: &Arc<dyn ExecutionPlan>, codec: &Codec) -> Result<()> {
    let text = |plan: &Arc<dyn ExecutionPlan>| {
        displayable(plan.as_ref()).set_show_schema(true).indent(true).to_string()
    };
    let decoded = codec.decode(&codec.encode(Arc::clone(plan))?)?;
    if text(&decoded) == text(plan) {
        return Ok(());
    }
    tracing::debug!(sent = text(plan), received = text(&decoded), "a plan changes in encoding");
    not_impl_err!("its plan cannot be sent")
}

/// Checks that no node of a stage with several tasks has only one partition. DataFusion would assume that such
/// a partition has all rows, which is true only of a broadcast.
fn check_partitions(node: &Arc<dyn ExecutionPlan>, tasks: usize) -> Result<()> {
    let is_broadcast = |node: &Arc<dyn ExecutionPlan>| node.is::<NetworkBroadcastExec>();
    let gathers_broadcast = node.is::<CoalescePartitionsExec>()
        && node.fetch().is_none()
        && node.children().into_iter().all(is_broadcast);
    let is_single = node.output_partitioning().partition_count() == 1;
    if tasks > 1 && is_single && !is_broadcast(node) && !gathers_broadcast {
        return not_impl_err!("its {} needs all rows", node.name());
    }
    let tasks =
        node.as_network_boundary().map_or(tasks, |exchange| exchange.input_stage().task_count());
    node.children().into_iter().try_for_each(|input| check_partitions(input, tasks))
}

struct Workers(Vec<Url>);

impl WorkerResolver for Workers {
    fn get_urls(&self) -> Result<Vec<Url>> {
        Ok(self.0.clone())
    }
}

/// Hands a finished plan to the planner of `datafusion-distributed`.
#[derive(Debug)]
struct Planned(Arc<dyn ExecutionPlan>);

#[async_trait]
impl QueryPlanner for Planned {
    async fn create_physical_plan(
        &self,
        _: &LogicalPlan,
        _: &dyn Session,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(Arc::clone(&self.0))
    }
}

/// The stage that runs on the first worker. It is prepared when it starts, because only then have the earlier
/// stages been cut off and sent.
#[derive(Debug)]
struct LastStage {
    input: Arc<dyn ExecutionPlan>,
    execution: Arc<Execution>,
}

impl DisplayAs for LastStage {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for LastStage {
    fn name(&self) -> &'static str {
        "LastStage"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(Arc::new(Self {
            input: children.swap_remove(0),
            execution: Arc::clone(&self.execution),
        }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let all = Share { number: 0, of: 1 };
        self.execution.stage(Arc::clone(&self.input), all)?.execute(partition, context)
    }
}
