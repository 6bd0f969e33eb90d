//! Cancellation checks inside a running batch query.
//!
//! A task can be dropped only when it yields, and DataFusion's operators yield only when a source
//! does. So a cancelled query fails at its next check: after each batch of each operator, and each
//! time a join evaluates its filter, since a join can probe for minutes without emitting a batch.
//! See <https://github.com/apache/datafusion/issues/19358>.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::{FieldRef, Schema};
use datafusion::error::Result;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::logical_expr::{ColumnarValue, JoinType};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::lit;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::joins::{
    HashJoinExec, NestedLoopJoinExec, NestedLoopJoinExecBuilder,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::StreamExt as _;
use rainstorm_core::cancellation::check;
use rainstorm_core::memory::generated;
use tokio_util::sync::CancellationToken;

/// Adds a check after each batch of `rows`.
pub(super) fn checked_rows(
    rows: SendableRecordBatchStream,
    cancelled: CancellationToken,
) -> SendableRecordBatchStream {
    let schema = rows.schema();
    let rows = rows.map(move |batch| check(&cancelled).and(batch));
    Box::pin(RecordBatchStreamAdapter::new(schema, rows))
}

/// Adds a check to the filter of a join. Other nodes are returned unchanged.
pub(super) fn checked_join(
    node: Arc<dyn ExecutionPlan>,
    cancelled: &CancellationToken,
) -> Result<Arc<dyn ExecutionPlan>> {
    let checked = |filter: &JoinFilter| {
        let predicate = Arc::clone(filter.expression());
        let checked = Arc::new(CheckedPredicate { predicate, cancelled: cancelled.clone() });
        JoinFilter::new(checked, filter.column_indices().to_vec(), Arc::clone(filter.schema()))
    };
    if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
        let filter = join.filter().map(checked);
        return Ok(Arc::new(NestedLoopJoinExecBuilder::from(join).with_filter(filter).build()?));
    }
    let Some(join) = node.downcast_ref::<HashJoinExec>() else { return Ok(node) };
    // Semi, anti and mark joins visit every match of a key without emitting it.
    let emits_matches = matches!(
        join.join_type(),
        JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full
    );
    let always = || JoinFilter::new(lit(true), Vec::new(), Arc::new(Schema::empty()));
    let filter = join.filter().cloned().or_else(|| (!emits_matches).then(always));
    join.builder().with_filter(filter.as_ref().map(checked)).build_exec()
}

/// A predicate that fails once its query is cancelled.
#[derive(Debug)]
struct CheckedPredicate {
    predicate: Arc<dyn PhysicalExpr>,
    cancelled: CancellationToken,
}

impl PartialEq for CheckedPredicate {
    fn eq(&self, other: &Self) -> bool {
        self.predicate.eq(&other.predicate)
    }
}

impl Eq for CheckedPredicate {}

impl Hash for CheckedPredicate {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.predicate.hash(state);
    }
}

impl fmt::Display for CheckedPredicate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.predicate.fmt(f)
    }
}

impl PhysicalExpr for CheckedPredicate {
    fn evaluate(&self, rows: &RecordBatch) -> Result<ColumnarValue> {
        check(&self.cancelled)?;
        generated::evaluate(&self.predicate, rows)
    }

    fn return_field(&self, schema: &Schema) -> Result<FieldRef> {
        self.predicate.return_field(schema)
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.predicate]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        Ok(Arc::new(Self { predicate: children.swap_remove(0), cancelled: self.cancelled.clone() }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.predicate.fmt_sql(f)
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, Int64Array};
    use datafusion::physical_plan::collect;
    use datafusion::prelude::{SessionConfig, SessionContext};
    use rainstorm_core::Error;

    use super::*;

    /// Runs a query over 100 equal numbers with checks in its joins only.
    async fn count_rows(sql: &str, cancelled: &CancellationToken) -> Result<usize> {
        use datafusion::common::tree_node::Transformed;
        use rainstorm_core::traverse::Traverse as _;

        let config = SessionConfig::new()
            .with_target_partitions(1)
            .set_bool("datafusion.optimizer.enable_dynamic_filter_pushdown", false);
        let session = SessionContext::new_with_config(config);
        let numbers: ArrayRef = Arc::new(Int64Array::from(vec![7; 100]));
        session.register_batch("t", RecordBatch::try_from_iter([("x", numbers)])?)?;
        let plan = session.sql(sql).await?.create_physical_plan().await?;
        let plan = plan.transform_up(|node| checked_join(node, cancelled).map(Transformed::yes))?;
        let batches = collect(plan.data, session.task_ctx()).await?;
        Ok(batches.iter().map(RecordBatch::num_rows).sum())
    }

    #[tokio::test]
    async fn joins_that_probe_without_emitting_notice_cancellation() {
        for (sql, rows) in [
            ("SELECT a.x FROM t a, t b WHERE a.x + b.x = 1", 0),
            ("SELECT a.x FROM t a JOIN t b ON a.x = b.x AND a.x + b.x = 1", 0),
            ("SELECT x FROM t WHERE x IN (SELECT x FROM t)", 100),
            ("SELECT x FROM t a WHERE NOT EXISTS (SELECT 1 FROM t b WHERE a.x = b.x)", 0),
        ] {
            let cancelled = CancellationToken::new();
            assert_eq!(count_rows(sql, &cancelled).await.unwrap(), rows, "{sql}");
            cancelled.cancel();
            let error = Error::of_query(count_rows(sql, &cancelled).await.unwrap_err());
            assert!(matches!(error, Error::Cancelled), "{sql}: {error}");
        }
    }
}
