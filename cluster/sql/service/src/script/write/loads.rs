//! Has a worker turn the rows of a large COPY … FROM STDIN or POST into the parts of their table.

use std::sync::Arc;

use arrow::array::RecordBatch;
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use prost::Message as _;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::codec::{self, decode_expression, decode_query, encode_expression};
use rainstorm_planner::write::{Transient, WriteKind, WritePlan};
use rainstorm_queries::encode_for_workers;
use rainstorm_relation::{Part, WorkerTask};
use rainstorm_runtime::batch_query::tables_of;
use rainstorm_timeline::{Definition, Timeline, WrittenRows};
use serde::{Deserialize, Serialize};

use super::changes::{Changes, Collected, new_rows};
use super::queries::{HeldRows, Queries};

/// The directory in SDFS that holds the rows of a large COPY … FROM STDIN until they are complete.
pub const STAGED_DIRECTORY: &str = "tables/copy-from-stdin";

/// The INSERT of a staged file or of posted rows.
#[derive(Serialize, Deserialize)]
pub(crate) struct Load {
    table: Arc<Definition>,
    query: Vec<u8>,
    checks: Vec<Vec<u8>>,
    required: Vec<usize>,
    is_enforced: bool,
    memory_budget_bytes: usize,
}

/// The fields of [`Collected`] that a load has.
#[derive(Serialize, Deserialize)]
pub(crate) struct Loaded {
    added: Vec<Part>,
    written: WrittenRows,
    bytes: usize,
    pub(crate) count: u64,
}

impl From<Loaded> for Collected {
    fn from(Loaded { added, written, bytes, count }: Loaded) -> Self {
        Self { removed: Vec::new(), added, written, bytes, count, affected: HeldRows::default() }
    }
}

/// Collects the rows of a statement on a worker. Returns `None` if the leader must collect them.
pub(super) async fn collect_on_worker(
    plan: &WritePlan,
    timeline: &Timeline,
    context: &ConnectorContext,
) -> Option<Collected> {
    let workers = timeline.workers()?;
    let [scan] = &tables_of(plan.source.as_ref()?)[..] else { return None };
    scan.options.get("path")?.strip_prefix("sdfs:///")?.strip_prefix(STAGED_DIRECTORY)?;
    Some(workers.run(Load::of(plan, context)?).await?.into())
}

impl Load {
    pub(super) fn of(plan: &WritePlan, context: &ConnectorContext) -> Option<Self> {
        let is_plain = plan.kind == WriteKind::Insert && plan.returning.is_none();
        let source = plan.source.as_ref().filter(|_| is_plain)?;
        let query = encode_for_workers(source, context, &codec::functions(&context.clock)).ok()?;
        let checks = plan.checks.iter().map(|(_, check)| encode_expression(check).map(Vec::from));
        Some(Self {
            table: Arc::clone(&plan.table),
            query: query.encode_to_vec(),
            checks: checks.collect::<Result<_>>().ok()?,
            // Only the leader can replace a NULL by the next value of a sequence.
            required: [&plan.required[..], &plan.generated[..]].concat(),
            is_enforced: plan.is_enforced,
            memory_budget_bytes: plan.memory_budget_bytes,
        })
    }

    pub(crate) async fn collect(
        self,
        posted: &[RecordBatch],
        context: ConnectorContext,
    ) -> Result<Loaded> {
        let functions = codec::functions(&context.clock);
        let query = rainstorm_proto::graph::Query::decode(&*self.query);
        let query = query.map_err(|error| Error::Internal(error.to_string()))?;
        let query = decode_query(&query, &functions)?;
        let mut plan = WritePlan::new(WriteKind::Insert, self.table, self.memory_budget_bytes);
        plan.required = self.required;
        plan.is_enforced = self.is_enforced;
        for check in &self.checks {
            let check = decode_expression(check, &plan.table.schema, &functions)?;
            plan.checks.push((String::new(), check));
        }
        let queries = Queries::new(context, plan.memory_budget_bytes);
        let mut source = queries.run(&query, &[(Transient::Proposed, posted)]).await?;
        let mut changes = Changes::new(&plan, &queries);
        while let Some(rows) = source.try_next().await? {
            let refused =
                |_| Error::Invalid("a row violates a constraint, or needs an identity".to_owned());
            let rows = new_rows(&plan, rows.columns()).map_err(refused)?;
            changes.affect(&rows, None)?;
            changes.add(rows).await?;
        }
        let Collected { added, written, bytes, count, .. } = changes.finish().await?;
        Ok(Loaded { added, written, bytes, count })
    }
}

impl WorkerTask for Load {
    const NAME: &'static str = "load";
    type Output = Loaded;

    fn run(self, context: ConnectorContext) -> BoxFuture<'static, Result<Loaded>> {
        Box::pin(self.collect(&[], context))
    }
}
