use std::collections::BTreeSet;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::machine::{AT_ONCE, GRACE_PERIOD, READERS_PAUSE};
use super::*;

const START: Instant = Instant::from_millis(0);
const IDLE: Effect = Effect::Wait(Wait::Catalog);
const SUBMITTED: Stored = Stored {
    cause_of_rebuild: None,
    is_submitted: true,
    has_finished: false,
    has_unbuilt_input: false,
    job: None,
};

/// A machine with its view and its time.
struct Build {
    machine: Machine,
    view: View,
    now: Instant,
}

impl Build {
    fn new(kind: Kind, served: Served) -> Self {
        Self { machine: Machine::new(State::Active), view: View { kind, served }, now: START }
    }

    /// Returns a build whose job was started at the timestamp 7.
    fn started(kind: Kind, served: Served) -> Self {
        let mut build = Self::new(kind, served);
        assert_eq!(build.read_stored(SUBMITTED), Effect::Start { is_new: false });
        assert_eq!(build.give(Event::Started(7)), AT_ONCE);
        build
    }

    fn give(&mut self, event: Event) -> Effect {
        self.machine.handle(event, self.now).effect
    }

    fn wake(&mut self, role: Role) -> Effect {
        self.give(Event::Woken { role, has_running_job: self.machine.has_job() })
    }

    fn newest(&self, forbidden: Option<&str>, is_suspended: bool) -> Role {
        let forbidden = forbidden.map(str::to_owned);
        Role::Newest { view: self.view, forbidden, is_abandoned: false, is_suspended }
    }

    fn reconfigure(&mut self, has_stopped: bool) -> Effect {
        assert_eq!(self.wake(self.newest(None, false)), Effect::Reconfigure);
        self.give(Event::Reconfigured { has_stopped })
    }

    fn inspect(&mut self, facts: Inspection) -> Effect {
        assert_eq!(self.reconfigure(false), Effect::Inspect);
        self.give(Event::Inspected(facts))
    }

    fn read_stored(&mut self, stored: Stored) -> Effect {
        let job = self.machine.has_job().then_some(Job::Ended);
        assert_eq!(self.inspect(Inspection { job, ..Inspection::default() }), Effect::ReadStored);
        self.give(Event::StoredRead(stored))
    }

    fn end_job(&mut self, is_suspended: bool) -> Effect {
        let job = Some(EndedJob { is_suspended, failure: failure(5) });
        self.read_stored(Stored { job, ..SUBMITTED })
    }

    fn lose_input(&mut self) -> Effect {
        self.inspect(Inspection { lost_input: Some("lost".to_owned()), ..running(1) })
    }

    fn state(&self) -> &State {
        self.machine.state()
    }
}

fn failure(at: Tick) -> Failure {
    Failure { error: "division by zero".to_owned(), at, checkpoint: 3 }
}

fn running(published: u64) -> Inspection {
    let progress = Progress { has_worked: published > 0, published, has_backlog: false };
    Inspection { job: Some(Job::Running(progress)), is_on_timeline: true, ..Inspection::default() }
}

#[test]
fn a_new_build_is_submitted_once_its_inputs_are_built() {
    let mut build = Build::new(Kind::View, Served::Nothing);
    assert_eq!(build.read_stored(Stored { has_unbuilt_input: true, ..Stored::default() }), IDLE);
    assert_eq!(build.read_stored(Stored::default()), Effect::Start { is_new: true });
    build.give(Event::Interrupted);
    let submitted = Stored { has_unbuilt_input: true, ..SUBMITTED };
    assert_eq!(build.read_stored(submitted), Effect::Start { is_new: false });
}

#[test]
fn a_build_is_served_once_a_checkpoint_has_its_backlog() {
    let (mut build, progress) =
        (Build::started(Kind::View, Served::Earlier), Effect::Wait(Wait::Progress));
    assert_eq!(build.inspect(running(0)), progress);
    for backlog in [Backlog::Unknown, Backlog::Unread] {
        assert_eq!(build.inspect(running(1)), Effect::CheckBacklog(1));
        assert_eq!(build.give(Event::BacklogChecked(backlog)), progress);
    }
    assert_eq!(build.inspect(running(1)), progress);
    let behind = Job::Running(Progress { has_worked: true, published: 2, has_backlog: true });
    assert_eq!(build.inspect(Inspection { job: Some(behind), ..running(2) }), progress);
    assert_eq!(build.inspect(running(3)), Effect::CheckBacklog(3));
    assert_eq!(build.give(Event::BacklogChecked(Backlog::Read)), Effect::Serve);
    assert_eq!(build.give(Event::Done), progress);
    build.view.served = Served::This;
    assert_eq!(build.inspect(running(3)), Effect::Wait(Wait::End));
}

#[test]
fn a_new_sink_into_a_catalog_asks_for_checkpoints() {
    let mut build = Build::started(Kind::CatalogSink, Served::Nothing);
    assert_eq!(build.inspect(running(0)), Effect::Wait(Wait::Checkpoint(Duration::from_secs(1))));
}

#[test]
fn a_finished_build_is_served_and_runs_again_only_after_an_alter() {
    let mut build = Build::started(Kind::View, Served::Nothing);
    assert_eq!(build.inspect(Inspection { job: Some(Job::Finished), ..running(1) }), Effect::Serve);
    assert_eq!((build.give(Event::Done), build.state()), (IDLE, &State::Complete));
    build.view.served = Served::This;
    assert_eq!(build.inspect(Inspection::default()), IDLE);
    assert_eq!((build.reconfigure(true), build.state()), (Effect::Inspect, &State::Active));

    let mut build = Build::new(Kind::View, Served::This);
    assert_eq!(build.read_stored(Stored { has_finished: true, ..SUBMITTED }), IDLE);
    assert_eq!(build.state(), &State::Complete);
}

#[test]
fn a_failed_build_is_retried_and_stays_failed_until_it_has_a_checkpoint() {
    let mut build = Build::started(Kind::View, Served::This);
    assert_eq!((build.end_job(true), build.state()), (AT_ONCE, &State::Failed(failure(7))));
    let retry = |ms, after| Effect::Wait(Wait::Retry(START + Duration::from_millis(ms), after));
    assert_eq!(build.inspect(Inspection::default()), retry(1000, Some(7)));
    let changed = Inspection { has_input_changed: true, ..Inspection::default() };
    assert_eq!(build.inspect(changed.clone()), retry(50, None));
    assert_eq!(build.inspect(Inspection { is_awaited: true, ..changed }), Effect::ReadStored);
    assert_eq!(build.give(Event::StoredRead(SUBMITTED)), Effect::Start { is_new: false });
    build.give(Event::Started(9));
    let at = |checkpoint| Inspection { checkpoint, ..running(0) };
    assert_eq!(build.inspect(at(3)), Effect::Wait(Wait::Progress));
    assert_eq!(build.state(), &State::Failed(failure(7)));
    assert_eq!((build.inspect(at(4)), build.state()), (Effect::Wait(Wait::End), &State::Active));
}

#[test]
fn only_a_served_webhook_or_catalog_sink_suspends_itself() {
    let suspend = Effect::SuspendSink(failure(7));
    for (kind, served, is_suspended, effect) in [
        (Kind::NotifyingSink, Served::This, true, &suspend),
        (Kind::CatalogSink, Served::This, true, &suspend),
        (Kind::CatalogSink, Served::This, false, &AT_ONCE),
        (Kind::CatalogSink, Served::Nothing, true, &AT_ONCE),
        (Kind::Sink, Served::This, true, &AT_ONCE),
    ] {
        assert_eq!(&Build::started(kind, served).end_job(is_suspended), effect, "{kind:?}");
    }
}

#[test]
fn a_view_that_has_lost_an_input_is_rebuilt_unless_that_loses_rows() {
    let mut build = Build::started(Kind::View, Served::This);
    assert_eq!(build.lose_input(), Effect::CheckHistory("lost".to_owned()));
    let rebuild = build.give(Event::HistoryChecked { refusal: None });
    assert_eq!((rebuild, build.give(Event::Done)), (Effect::Rebuild("lost".to_owned()), IDLE));
    build.lose_input();
    assert_eq!(build.give(Event::HistoryChecked { refusal: Some("why".to_owned()) }), Effect::Stop);
    assert_eq!((build.give(Event::Done), build.state()), (IDLE, &State::Stale("why".to_owned())));
    assert_eq!(build.reconfigure(true), IDLE);
}

#[test]
fn a_served_sink_never_writes_all_rows_again() {
    let mut build = Build::new(Kind::Sink, Served::This);
    let stored = Stored { cause_of_rebuild: Some("lost".to_owned()), ..SUBMITTED };
    assert_eq!(build.read_stored(stored), Effect::Stop);
    build.give(Event::Done);
    assert!(matches!(build.state(), State::Stale(why) if why.starts_with("lost; to write all")));
    let mut new = Build::started(Kind::Sink, Served::Nothing);
    assert_eq!(new.lose_input(), Effect::CheckHistory("lost".to_owned()));
}

#[test]
fn a_build_is_suspended_only_once_its_job_has_stopped() {
    let mut build = Build::started(Kind::View, Served::This);
    assert_eq!(build.wake(build.newest(None, true)), Effect::Stop);
    let pause = Effect::Wait(Wait::Until(START + ERROR_PAUSE));
    assert_eq!((build.give(Event::Interrupted), build.state()), (pause.clone(), &State::Active));
    assert_eq!(build.wake(Role::Served), Effect::Stop);
    assert_eq!(build.give(Event::Failed(failure(1))), pause);
    assert_eq!(build.wake(Role::Orphaned), Effect::Stop);
    assert_eq!((build.give(Event::Done), build.state()), (IDLE, &State::Suspended));
    assert_eq!(build.wake(Role::Orphaned), IDLE);
    assert_eq!(
        build.give(Event::Woken { role: Role::Served, has_running_job: true }),
        Effect::Stop
    );
    build.give(Event::Done);
    build.read_stored(SUBMITTED);
    assert_eq!((build.give(Event::Started(9)), build.state()), (AT_ONCE, &State::Active));
}

#[test]
fn a_sink_stops_while_its_owner_may_not_read_its_input() {
    let mut build = Build::started(Kind::Sink, Served::This);
    assert_eq!(build.wake(build.newest(Some("one"), false)), Effect::Stop);
    assert_eq!(build.give(Event::Done), IDLE);
    assert_eq!(build.wake(build.newest(Some("two"), false)), IDLE);
    assert_eq!(build.state(), &State::Forbidden("two".to_owned()));
    assert_eq!(build.read_stored(SUBMITTED), Effect::Start { is_new: false });
    assert_eq!(build.state(), &State::Suspended);
}

#[test]
fn an_abandoned_draft_is_discarded() {
    let mut build = Build::new(Kind::View, Served::Nothing);
    let view = build.view;
    let role = Role::Newest { view, forbidden: None, is_abandoned: true, is_suspended: false };
    assert_eq!((build.wake(role), build.give(Event::Done)), (Effect::DiscardDraft, IDLE));
}

#[test]
fn a_replaced_build_is_removed_after_its_readers_and_the_grace_period() {
    let mut build = Build::started(Kind::View, Served::This);
    assert_eq!(build.wake(Role::Replaced { is_read: true }), Effect::Stop);
    assert_eq!(build.give(Event::Done), Effect::Wait(Wait::Until(START + READERS_PAUSE)));
    build.now = START + GRACE_PERIOD;
    assert_eq!(build.wake(Role::Replaced { is_read: false }), Effect::Retire);
    assert_eq!(build.give(Event::Done), Effect::Wait(Wait::Until(build.now + GRACE_PERIOD)));
    build.now = build.now + GRACE_PERIOD;
    assert_eq!(build.wake(Role::Replaced { is_read: false }), Effect::Remove);
    assert_eq!(build.give(Event::Done), Effect::Exit);
}

#[test]
fn a_build_of_release_0_2_tries_to_move_while_its_job_runs() {
    let mut build = Build::started(Kind::View, Served::This);
    let outside = Inspection { is_on_timeline: false, ..running(1) };
    let restarting =
        Inspection { job: Some(Job::Changing(Progress::default())), ..outside.clone() };
    assert_eq!(build.inspect(restarting), Effect::Wait(Wait::Progress));
    assert_eq!(build.inspect(outside.clone()), Effect::Move);
    assert_eq!(build.give(Event::MoveTried { has_stopped: false }), AT_ONCE);
    assert_eq!(build.inspect(outside.clone()), Effect::Wait(Wait::Until(START + MOVE_PAUSE)));
    build.now = START + MOVE_PAUSE;
    assert_eq!(build.inspect(outside), Effect::Move);
    build.give(Event::MoveTried { has_stopped: true });
    assert!(!build.machine.has_job());
}

fn random_role(random: &mut StdRng, view: View) -> Role {
    match random.random_range(0..50) {
        0 => Role::Dropped,
        1 => Role::Orphaned,
        2 => Role::Served,
        3 | 4 => Role::Replaced { is_read: random.random() },
        number => Role::Newest {
            view,
            forbidden: (number == 5).then(|| "forbidden".to_owned()),
            is_abandoned: number == 6,
            is_suspended: number == 7,
        },
    }
}

/// Returns any answer that a driver may give to an effect.
fn random_answer(random: &mut StdRng, effect: &Effect, has_job: bool) -> Event {
    let cause = random.random_bool(0.1).then(|| "lost".to_owned());
    let (one, other): (bool, bool) = random.random();
    let is_rare = random.random_bool(0.1);
    let progress =
        Progress { has_worked: one, published: random.random_range(0..3), has_backlog: is_rare };
    let jobs = [Job::Running(progress), Job::Changing(progress), Job::Finished, Job::Ended];
    match effect {
        _ if random.random_bool(0.02) => Event::Interrupted,
        _ if random.random_bool(0.02) => Event::Failed(failure(1)),
        Effect::Reconfigure => Event::Reconfigured { has_stopped: is_rare },
        Effect::Inspect => Event::Inspected(Inspection {
            lost_input: cause,
            job: has_job.then(|| jobs[random.random_range(0..jobs.len())]),
            checkpoint: random.random_range(3..5),
            has_input_changed: other,
            is_awaited: one,
            is_on_timeline: random.random(),
        }),
        Effect::ReadStored => Event::StoredRead(Stored {
            cause_of_rebuild: cause,
            is_submitted: one,
            has_finished: is_rare,
            has_unbuilt_input: other,
            job: has_job.then(|| EndedJob { is_suspended: other, failure: failure(5) }),
        }),
        Effect::CheckBacklog(_) => {
            Event::BacklogChecked(if one { Backlog::Read } else { Backlog::Unread })
        }
        Effect::CheckHistory(why) => Event::HistoryChecked { refusal: one.then(|| why.clone()) },
        Effect::Start { .. } => Event::Started(7),
        Effect::Move => Event::MoveTried { has_stopped: one },
        _ => Event::Done,
    }
}

fn assert_is_allowed(effect: &Effect, role: &Role, machine: &Machine) {
    let running = match role {
        Role::Newest { view, forbidden: None, is_abandoned: false, is_suspended: false } => {
            Some(*view)
        }
        _ => None,
    };
    let is_allowed = match effect {
        Effect::Start { .. } => running.is_some() && !machine.has_job(),
        Effect::Serve => running.is_some_and(|view| view.served != Served::This),
        Effect::Rebuild(_) => {
            running.is_some_and(|view| view.kind == Kind::View || view.served == Served::Nothing)
        }
        Effect::Retire | Effect::Remove => {
            matches!(role, Role::Dropped | Role::Replaced { is_read: false })
                && *machine.state() == State::Suspended
        }
        Effect::Move | Effect::Wait(Wait::Progress | Wait::Checkpoint(_) | Wait::End) => {
            machine.has_job()
        }
        _ => true,
    };
    assert!(is_allowed, "{effect:?} for {role:?} in {machine:?}");
}

#[test]
fn random_steps_keep_the_invariants() {
    let mut seen = BTreeSet::new();
    for seed in 0..200 {
        let random = &mut StdRng::seed_from_u64(seed);
        let kinds = [Kind::View, Kind::Sink, Kind::NotifyingSink, Kind::CatalogSink];
        let mut build = Build::new(kinds[seed as usize % kinds.len()], Served::Nothing);
        let mut published = State::Active;
        'steps: for _ in 0..200 {
            build.now = build.now + Duration::from_secs(random.random_range(0..20));
            build.view.served =
                [Served::Nothing, Served::Earlier, Served::This][random.random_range(0..3)];
            let role = random_role(random, build.view);
            let mut event = Event::Woken { role: role.clone(), has_running_job: random.random() };
            for length in 1.. {
                assert!(length <= 7, "seed {seed}: a step does not end");
                let Output { state, effect } = build.machine.handle(event, build.now);
                published = state.unwrap_or(published);
                assert_eq!(&published, build.state(), "seed {seed}");
                assert_is_allowed(&effect, &role, &build.machine);
                seen.insert(format!("{effect:?}").split(['(', ' ']).take(1).collect::<String>());
                event = match effect {
                    Effect::Exit => break 'steps,
                    Effect::Wait(_) => break,
                    effect => random_answer(random, &effect, build.machine.has_job()),
                };
            }
        }
    }
    assert_eq!(seen.len(), 16, "some effects never occur: {seen:?}");
}
