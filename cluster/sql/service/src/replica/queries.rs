//! Answers a small query whose plan is cached.

use std::sync::Arc;

use arrow::array::RecordBatch;
use rainstorm_core::batch::record_batch;
use rainstorm_core::time::Zone;
use rainstorm_planner::cached::Action;
use rainstorm_planner::indexed::Node;
use rainstorm_planner::prepared::shape::Shape;
use rainstorm_timeline::Timestamp;

use super::{PATIENCE, Replica};
use crate::direct::{Executor, Limits};
use crate::script::plans::{Asked, Filling, KeptPlan, PlanCache, SHORT_BYTES};
use crate::session::floors::Floor;
use crate::session::state::SessionState;

impl Replica {
    /// Returns the rows of a query, and the zone in which they are shown. Returns `None` if the leader must run it.
    pub(crate) async fn query(
        &self,
        asked: Asked<'_>,
        state: &SessionState,
        floor: &Floor,
        filling: Filling<'_>,
    ) -> Option<(RecordBatch, Zone)> {
        let began = self.node.clock.instant();
        let definitions = self.definitions_for(&[])?;
        (asked.statement.text().len() <= SHORT_BYTES).then_some(())?;
        let shape = Shape::of(asked.statement, asked.values)?;
        let cache = PlanCache {
            plans: &self.plans,
            planner: &self.planner,
            plannings: &self.plannings,
            clock: &self.node.clock,
        };
        let kept = if let Some(kept) = cache.kept_plan(asked, &shape, state, None).await {
            kept
        } else {
            let _session = self.open_session(asked.session, state);
            let planning = Box::pin(cache.kept_plan(asked, &shape, state, Some(filling)));
            self.briefly(PATIENCE, planning).await?
        };
        let plan = &kept.plan;
        let (Action::Query(query, ..), Some(node)) = (&plan.action, &plan.node) else {
            return None;
        };
        (!kept.is_too_large()).then_some(())?;
        let arguments = plan.arguments(&shape, self.node.clock.now_ms())?;
        let timeline = &self.relations.timeline;
        let mut executor =
            Executor::new(timeline, &self.node.connectors, &arguments, Limits::INLINE);
        let run = async {
            let floor = self.prepare(&kept, node, floor.get(), &mut executor).await?;
            let rows = executor.run(node).await.inspect_err(|_| kept.note_too_large());
            Some((rows.ok()?, floor))
        };
        let patience = plan.timeout.map_or(PATIENCE, |timeout| PATIENCE.min(timeout / 2));
        let (rows, reached) = self.briefly(patience, run).await?;
        (self.definitions_for(&plan.relations)? == definitions).then_some(())?;
        let schema = Arc::clone(query.plan.schema().inner());
        let rows = record_batch(schema, rows.columns().to_vec(), rows.num_rows()).ok()?;
        floor.raise(reached);
        let time = self.node.clock.instant().since(began);
        kept.count(&self.statistics, asked, time, rows.num_rows() as u64);
        Some((rows, plan.semantics.zone))
    }

    /// Gives the executor the rows that a session with this floor reads. Returns its new floor.
    async fn prepare(
        &self,
        kept: &KeptPlan,
        node: &Node,
        floor: Timestamp,
        executor: &mut Executor<'_>,
    ) -> Option<Timestamp> {
        let relations = &kept.plan.relations;
        if relations.is_empty() {
            return Some(floor);
        }
        let timeline = &self.relations.timeline;
        let reads = kept.planned.reads;
        // The leader answers while the replica gets a new relation.
        self.want(relations).then_some(())?;
        self.definitions_for(relations)?;
        let mut floor = floor.max(timeline.opened()).max(reads.min_timestamp);
        let needs_all_writes = reads.is_strict || !kept.reads_view();
        if needs_all_writes || floor > timeline.now() {
            self.requests.catch_up(reads.is_strict).await.ok()?;
        }
        if needs_all_writes {
            floor = floor.max(timeline.now());
        }
        let lookup = node.only_lookup();
        let found = lookup.and_then(|lookup| executor.find_at_once(floor, lookup).ok().flatten());
        found.or_else(|| {
            let moment = self.relations.read(relations, floor)?;
            executor.snapshots = moment.snapshots;
            Some(moment.floor)
        })
    }
}
