use std::time::Duration;

use rainstorm_core::connector::timeline::Timestamp;

use super::{Effect, Now, Outcome, RelationId, Schedule, ViewShape};

/// A schedule with one table, and its clock.
struct Scene {
    schedule: Schedule,
    table: RelationId,
    now_ms: u64,
}

impl Scene {
    fn new() -> Self {
        let mut schedule = Schedule::new(Timestamp(10));
        Self { table: schedule.add_table(Timestamp(1)), schedule, now_ms: 1 }
    }

    /// Adds a running view, whose checkpoint has every change so far.
    fn view(&mut self, input: RelationId, period_ms: u64, uses_clock: bool) -> RelationId {
        let (id, period) =
            (self.schedule.add_table(Timestamp(1)), Duration::from_millis(period_ms));
        let shape = ViewShape { inputs: vec![input], period, uses_clock };
        self.schedule.make_view(id, shape, Some(Timestamp(1)));
        self.schedule.set_job(id, true, false);
        id
    }

    fn write(&mut self) -> Timestamp {
        let at = self.schedule.begin_record(self.now_ms as i64);
        self.schedule.change_table(self.table, at);
        self.schedule.end_record();
        at
    }

    /// Polls the schedule at a time, and returns the ticks that jobs are given.
    fn poll(&mut self, now_ms: u64) -> Vec<(RelationId, Timestamp)> {
        self.now_ms = now_ms;
        let now = Now { wall_ms: now_ms as i64, elapsed: Duration::from_millis(now_ms) };
        let mut effects = Vec::new();
        self.schedule.poll(now, &mut effects);
        let run = |effect| if let Effect::Run(view, at) = effect { Some((view, at)) } else { None };
        effects.into_iter().filter_map(run).collect()
    }

    fn complete(&mut self, (view, at): (RelationId, Timestamp), has_output: bool) {
        self.schedule.complete(view, at, Outcome { has_output, is_restless: false });
    }
}

#[test]
fn a_view_that_skips_its_ticks_does_not_keep_its_input_busy() {
    let mut scene = Scene::new();
    let input = scene.view(scene.table, 100, true);
    scene.view(input, 100, false);
    let mut runs = 0;
    for now_ms in 1..1000 {
        for run in scene.poll(now_ms) {
            scene.complete(run, false);
            runs += 1;
        }
    }
    assert_eq!(runs, 10);
}

#[test]
fn an_input_that_abandons_its_ticks_gets_one_in_each_period() {
    let mut scene = Scene::new();
    let input = scene.view(scene.table, 100, false);
    scene.view(input, 100, false);
    scene.write();
    let mut runs = 0;
    for now_ms in 1..1000 {
        for (view, _) in scene.poll(now_ms) {
            scene.schedule.abandon(view);
            runs += 1;
        }
    }
    assert_eq!(runs, 10);
}

#[test]
fn a_view_with_a_long_period_soon_repeats_an_abandoned_tick() {
    let mut scene = Scene::new();
    let view = scene.view(scene.table, 3_600_000, false);
    scene.write();
    assert_eq!(scene.poll(1).len(), 1);
    scene.schedule.abandon(view);
    assert_eq!((scene.poll(2).len(), scene.poll(1000).len()), (0, 1));
}

#[test]
fn the_views_of_a_slow_input_share_its_ticks() {
    let mut scene = Scene::new();
    let slow = scene.view(scene.table, 10, false);
    let views: Vec<_> = (0..20).map(|_| scene.view(slow, 10, false)).collect();
    let mut running = Vec::new();
    for now_ms in 1..2000 {
        scene.write();
        for run in scene.poll(now_ms) {
            // Each view ends at another time.
            let work_ms = views.iter().position(|view| *view == run.0).map_or(100, |it| it + 1);
            running.push((now_ms + work_ms as u64, run));
        }
        for (_, run) in running.extract_if(.., |(end_ms, _)| *end_ms <= now_ms) {
            scene.complete(run, true);
        }
        assert!(scene.schedule.queue_length(slow) <= 3, "at {now_ms} ms");
    }
    let oldest = views.iter().map(|view| scene.schedule.frontier(*view)).min().flatten();
    assert!(oldest >= Some(Timestamp::from_ms(1600)), "{oldest:?}");
}

#[test]
fn a_reader_waits_for_only_one_record() {
    let mut scene = Scene::new();
    let view = scene.view(scene.table, 1000, false);
    scene.poll(1);
    let floor = scene.write();
    scene.schedule.begin_record(1);
    scene.schedule.demand(vec![view], floor);
    assert_eq!(scene.poll(2), []);
    scene.schedule.end_record();
    scene.schedule.begin_record(3);
    assert_eq!(scene.poll(3).len(), 1);
}

#[test]
fn ticks_without_output_add_no_spans() {
    let mut scene = Scene::new();
    let view = scene.view(scene.table, 1000, false);
    for now_ms in 1..10 {
        scene.schedule.request_checkpoint(view);
        let run = scene.poll(now_ms)[0];
        scene.complete(run, false);
    }
    assert_eq!(scene.schedule.span_count(view), 1);
}

#[test]
fn a_view_with_a_time_predicate_does_not_go_back_before_its_leader() {
    let mut scene = Scene::new();
    let (input, period) = (scene.schedule.add_table(Timestamp(5)), Duration::from_secs(1));
    let shape = ViewShape { inputs: vec![scene.table], period, uses_clock: true };
    scene.schedule.make_view(input, shape, Some(Timestamp(5)));
    scene.view(input, 10, true);
    assert_eq!(scene.poll(1), []);
}

#[test]
fn only_time_predicates_from_before_the_clock_was_set_back_have_passed_it() {
    let mut scene = Scene::new();
    let (timed, plain) = (scene.view(scene.table, 10, true), scene.view(scene.table, 10, false));
    scene.now_ms = 90_000;
    let ahead = scene.write();
    scene.now_ms = 5;
    assert!(scene.write() > ahead);
    let later = scene.view(scene.table, 10, true);
    scene.write();
    let passed = [timed, plain, later].map(|view| scene.schedule.has_passed_the_clock(view));
    assert_eq!(passed, [true, false, false]);
    scene.now_ms = 90_000;
    scene.write();
    assert!(!scene.schedule.has_passed_the_clock(timed));
}
