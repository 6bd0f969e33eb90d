//! Checks that views keep up, that they cost no more than they must, and that nothing grows.

use rand::RngExt as _;

use super::clients::SESSIONS;
use super::model::Kind;
use super::{Phase, Simulation};

/// The time that a tick may take through the deepest graph, behind other ticks.
const TICK_MS: u64 = 100;

impl Simulation {
    /// Makes one view infinitely slow, in most runs.
    pub(super) fn stall_a_view(&mut self) {
        let view = self.random.random_range(0..self.jobs.len());
        self.jobs[view].is_stalled = self.random.random_bool(0.7);
    }

    /// Returns whether any of these relations depends on the stalled view.
    pub(super) fn is_held_back(&self, relations: &[usize]) -> bool {
        self.graph.ancestry(relations).into_iter().any(|view| self.jobs[view].is_stalled)
    }

    fn views(&self) -> impl Iterator<Item = usize> {
        (0..self.graph.0.len()).filter(|index| self.graph.0[*index].is_ticked())
    }

    /// Checks the length of one view's queue, and its lag.
    pub(super) fn check_progress(&self) {
        let view = self.now_ms as usize % self.graph.0.len();
        let (id, schedule) = (self.relation(view).id, &self.leader.state.schedule);
        let length = schedule.queue_length(id);
        assert!(length <= SESSIONS + 2 * self.graph.0.len(), "grows: r{view} has {length} ticks");
        if self.phase < Phase::Reads || self.is_held_back(&[view]) {
            return;
        }
        let (writes, lag_ms) = (&self.clients.writes, self.graph.0[view].period_ms + TICK_MS);
        let overdue = &writes[..writes.partition_point(|(time, _)| time + lag_ms < self.now_ms)];
        let needed = overdue.last().map(|(_, at)| *at);
        assert!(schedule.frontier(id) >= needed, "lags: r{view} lacks the write at {needed:?}");
    }

    /// Runs a phase, and returns how many ticks each job has been given in it.
    fn count_runs(&mut self, phase: Phase, duration_ms: u64) -> Vec<u64> {
        let before: Vec<_> = self.jobs.iter().map(|job| job.runs).collect();
        self.run_phase(phase, duration_ms);
        self.jobs.iter().zip(before).map(|(job, before)| job.runs - before).collect()
    }

    /// Without readers, a view ticks once in each of its periods and those of its descendants.
    pub(super) fn check_cost_of_freshness(&mut self, duration_ms: u64) {
        let runs = self.count_runs(Phase::Writes, duration_ms);
        for view in self.views() {
            let readers = self.views().filter(|it| self.graph.ancestry(&[*it]).contains(&view));
            let most: u64 = readers.map(|it| duration_ms / self.graph.0[it].period_ms + 3).sum();
            assert!(runs[view] <= most, "busy: r{view} has had {} ticks", runs[view]);
        }
    }

    /// Without writers, only the views that depend on the clock or on other sources tick.
    pub(super) fn check_cost_of_idleness(&mut self, duration_ms: u64) {
        let records = self.log.records.len();
        let runs = self.count_runs(Phase::Idle, duration_ms);
        let moves = |view: usize| matches!(self.graph.0[view].kind, Kind::Restless | Kind::Clock);
        for view in self.views() {
            let is_excused = self.graph.ancestry(&[view]).into_iter().any(moves);
            assert!(runs[view] == 0 || is_excused, "busy: r{view} ticks while it is idle");
            assert!(runs[view] > 0 || !moves(view) || self.is_held_back(&[view]), "lags: r{view}");
        }
        if !self.views().any(moves) {
            assert_eq!(self.log.records.len(), records, "busy: records are written");
            assert_eq!(self.leader.due, None, "busy: the ticker wakes");
            self.note("everything is idle");
        }
    }

    /// After a flush and a merge, a relation keeps only what the ticks and positions of views need.
    pub(super) fn check_history_is_short(&mut self) {
        for index in 0..self.graph.0.len() {
            while self.leader.locked_files.contains(&index) {
                self.step();
            }
            self.flush_at_once(index);
            self.merge(index);
            self.run_phase(Phase::Idle, 2);
            let (relation, schedule) = (self.relation(index), &self.leader.state.schedule);
            let views = schedule.dependents(relation.id);
            let most = 4 + views.map(|view| 3 + 2 * schedule.queue_length(view)).sum::<usize>();
            let lengths = [
                relation.stored.changes.len(),
                relation.bases.len(),
                schedule.span_count(relation.id),
            ];
            assert!(
                lengths.iter().all(|length| *length <= most),
                "grows: r{index} has {lengths:?}"
            );
        }
    }
}
