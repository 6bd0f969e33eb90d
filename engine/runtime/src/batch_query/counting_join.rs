//! NOT IN over nullable values, without comparing every pair of rows.
//!
//! DataFusion has a hash join for an uncorrelated NOT IN that is a conjunct of WHERE. Elsewhere the
//! predicate becomes the filter of a join, which it evaluates for all pairs of rows with equal
//! keys.

use std::fmt;
use std::sync::Arc;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use arrow::datatypes::SchemaRef;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{JoinSide, JoinType, NullEquality, internal_datafusion_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{
    Distribution, EquivalenceProperties, Partitioning, PhysicalExprRef,
};
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::joins::utils::JoinFilter;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, InputDistributionRequirements, PlanProperties,
};
use futures::{StreamExt as _, TryStreamExt as _};
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::traverse::Traverse as _;

use crate::operator::MatchCounts;

/// Replaces such joins by [`CountingJoin`]. It has to run before the sides of joins are swapped.
#[derive(Debug)]
pub(super) struct CountMatches;

impl PhysicalOptimizerRule for CountMatches {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let changed = plan.transform_up(|node| {
            Ok(match CountingJoin::of(&node) {
                Some(join) => Transformed::yes(Arc::new(join) as _),
                None => Transformed::no(node),
            })
        })?;
        Ok(changed.data)
    }

    fn name(&self) -> &'static str {
        "count_matches"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// A semi, anti or mark join that reads the right side first and looks left rows up in
/// [`MatchCounts`].
#[derive(Debug, Clone)]
struct CountingJoin {
    inputs: Vec<Arc<dyn ExecutionPlan>>,
    join_type: JoinType,
    keys: [Vec<PhysicalExprRef>; 2],
    /// Over the left columns followed by the right columns.
    filter: PhysicalExprRef,
    properties: Arc<PlanProperties>,
}

impl CountingJoin {
    fn of(node: &Arc<dyn ExecutionPlan>) -> Option<Self> {
        let (join_type, on, filter) = if let Some(join) = node.downcast_ref::<HashJoinExec>() {
            let is_plain = !join.null_aware
                && !join.contains_projection()
                && join.null_equality() == NullEquality::NullEqualsNothing;
            is_plain.then_some((*join.join_type(), join.on(), join.filter()?))?
        } else {
            let join = node.downcast_ref::<NestedLoopJoinExec>()?;
            (!join.contains_projection()).then_some((*join.join_type(), &[][..], join.filter()?))?
        };
        if !matches!(join_type, JoinType::LeftSemi | JoinType::LeftAnti | JoinType::LeftMark) {
            return None;
        }
        let inputs: Vec<_> = node.children().into_iter().cloned().collect();
        let properties = PlanProperties::new(
            EquivalenceProperties::new(node.schema()),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        let join = Self {
            filter: over_both_sides(filter, inputs[0].schema().fields().len()).ok()?,
            keys: on.iter().cloned().unzip::<_, _, Vec<_>, Vec<_>>().into(),
            inputs,
            join_type,
            properties: Arc::new(properties),
        };
        join.counts().map(|_| join)
    }

    fn counts(&self) -> Option<MatchCounts> {
        let schemas = [self.inputs[0].schema(), self.inputs[1].schema()];
        MatchCounts::new(&schemas, self.keys.clone(), false, Some(&self.filter))
    }
}

/// Renumbers the columns of a filter, which has its own schema.
fn over_both_sides(filter: &JoinFilter, left_columns: usize) -> Result<PhysicalExprRef> {
    let renumbered = Arc::clone(filter.expression()).transform_up(|part| {
        let Some(column) = part.downcast_ref::<Column>() else { return Ok(Transformed::no(part)) };
        let source = &filter.column_indices()[column.index()];
        let first = if source.side == JoinSide::Left { 0 } else { left_columns };
        Ok(Transformed::yes(Arc::new(Column::new(column.name(), first + source.index)) as _))
    })?;
    Ok(renumbered.data)
}

/// The state of a running join.
struct Probe {
    join_type: JoinType,
    schema: SchemaRef,
    counts: MatchCounts,
    right: Vec<RecordBatch>,
    right_bytes: usize,
    reservation: MemoryReservation,
}

impl Probe {
    async fn read_right(&mut self, mut right: SendableRecordBatchStream) -> Result<()> {
        while let Some(rows) = right.try_next().await? {
            self.right_bytes += row_bytes(&rows);
            self.reservation.try_resize(self.right_bytes)?;
            self.right.push(rows);
        }
        Ok(())
    }

    fn join(&mut self, left: &RecordBatch) -> Result<RecordBatch> {
        let matched = self.counts.matched_among(left, &self.right);
        let matched = matched.map_err(|error| DataFusionError::External(Box::new(error)))?;
        self.reservation.try_resize(self.right_bytes + self.counts.memory_bytes())?;
        let matched = BooleanArray::from(matched);
        Ok(match self.join_type {
            JoinType::LeftSemi => filter_record_batch(left, &matched)?,
            JoinType::LeftAnti => filter_record_batch(left, &arrow::compute::not(&matched)?)?,
            _ => {
                let mut columns = left.columns().to_vec();
                columns.push(Arc::new(matched));
                RecordBatch::try_new(Arc::clone(&self.schema), columns)?
            }
        })
    }
}

impl DisplayAs for CountingJoin {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CountingJoin: {} on {}", self.join_type, self.filter)
    }
}

impl ExecutionPlan for CountingJoin {
    fn name(&self) -> &'static str {
        "CountingJoin"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        InputDistributionRequirements::new(vec![Distribution::SinglePartition; 2])
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.inputs.iter().collect()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&PhysicalExprRef) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        inputs: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(Arc::new(Self { inputs, ..Arc::unwrap_or_clone(self) }))
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let counts = self.counts().ok_or_else(|| internal_datafusion_err!("a join has changed"))?;
        let mut probe = Probe {
            join_type: self.join_type,
            schema: self.schema(),
            counts,
            right: Vec::new(),
            right_bytes: 0,
            reservation: MemoryConsumer::new(self.name()).register(context.memory_pool()),
        };
        let left = self.inputs[0].execute(0, Arc::clone(&context))?;
        let right = self.inputs[1].execute(0, context)?;
        let joined = futures::stream::once(async move {
            probe.read_right(right).await?;
            Ok::<_, DataFusionError>(left.map(move |rows| probe.join(&rows?)))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), joined.try_flatten())))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::execution::session_state::SessionStateBuilder;
    use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
    use datafusion::prelude::SessionContext;
    use rainstorm_core::batch::Batch;
    use rainstorm_core::work;

    use super::*;
    use crate::operator::testing::{oracle, table, text};

    /// Runs a query of the table `input` with the rule, on the current thread.
    fn counted(input: &RecordBatch, sql: &str) -> Vec<String> {
        let mut rules = PhysicalOptimizer::new().rules;
        rules.insert(0, Arc::new(CountMatches));
        let state = SessionStateBuilder::new_with_default_features();
        let context =
            SessionContext::new_with_state(state.with_physical_optimizer_rules(rules).build());
        context.register_batch("input", input.clone()).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let found = runtime.block_on(async { context.sql(sql).await?.collect().await }).unwrap();
        found.into_iter().flat_map(|rows| text(&Batch::insert(rows))).collect()
    }

    #[test]
    fn not_in_is_linear_and_gives_the_rows_of_a_nested_loop() {
        let cell = |n: usize, every: usize, value: usize| {
            if n.is_multiple_of(every) { "~".to_owned() } else { value.to_string() }
        };
        for condition in [
            "NOT EXISTS (SELECT 1 FROM input r WHERE (r.n = l.x) IS NOT FALSE)",
            "NOT EXISTS (SELECT 1 FROM input r WHERE r.k = l.k AND (r.y = l.x) IS NOT FALSE)",
            "l.n = 1 OR EXISTS (SELECT 1 FROM input r WHERE (r.n = l.x AND r.k = l.k) IS NULL)",
        ] {
            let sql = format!("SELECT n FROM input l WHERE {condition} ORDER BY n");
            work::assert_near_linear(30, |count| {
                let line = |n: usize| {
                    let (k, x, y) = (cell(n, 7, n % 3), cell(n, 5, 2 * n), cell(n, 12, n));
                    format!("+ {n} {k} {x} {y}\n")
                };
                let input =
                    table("n:int k:int x:int y:int", &(0..count).map(line).collect::<String>());
                assert_eq!(counted(&input, &sql), oracle(&input, &sql), "{condition}");
            });
        }
    }
}
