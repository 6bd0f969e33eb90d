//! The transitions of a build.

use std::time::Duration;

use rainstorm_base::time::Instant;

use super::messages::{
    Backlog, Effect, EndedJob, Event, Inspection, Job, Kind, Output, Progress, Role, Served,
    Stored, View, Wait,
};
use super::retry::{Retry, Since};
use super::state::{Failure, State, Tick};

/// The pause after a step that has failed.
pub const ERROR_PAUSE: Duration = Duration::from_secs(1);
/// The pause after an attempt to move a build of release 0.2 to the timeline.
pub const MOVE_PAUSE: Duration = Duration::from_secs(10);
/// How often a replaced build looks whether its readers have left it.
pub(super) const READERS_PAUSE: Duration = Duration::from_millis(500);
/// How long the files of a replaced build stay for running queries.
pub(super) const GRACE_PERIOD: Duration = Duration::from_mins(10);
/// The longest time between the checkpoints of a new sink that reads its backlog.
const BACKLOG_PAUSE_MAX: Duration = Duration::from_secs(10);

pub(super) const AT_ONCE: Effect = Effect::Wait(Wait::Until(Instant::MIN));

/// The effect whose answer the machine awaits, with what it needs to continue.
#[derive(Debug, Default)]
enum Phase {
    /// No step is in progress.
    #[default]
    Waiting,
    Reconfiguring(View),
    Inspecting(View),
    ReadingStored(View),
    CheckingBacklog(View, u64),
    CheckingHistory(String),
    Starting,
    Moving,
    /// The build enters the state only once its job has stopped.
    Stopping(State, AfterStop),
    /// The last effect of the step, which is followed by this wait.
    Finishing(Wait),
    Removing,
    Removed,
}

/// What a step does once the job has stopped.
#[derive(Debug, Clone, Copy)]
enum AfterStop {
    Wait(Wait),
    /// Retires the build, and keeps its files until this time.
    Retire(Instant),
    Remove,
}

/// The decisions about one build under one leader.
#[derive(Debug)]
pub struct Machine {
    state: State,
    /// Whether the present event has set `state`.
    has_entered: bool,
    phase: Phase,
    /// The timestamp at which the job was started, until its end has been handled.
    job: Option<Tick>,
    /// The last checkpoint that had not caught up.
    checked: u64,
    retry: Retry,
    replaced_at: Option<Instant>,
    /// The earliest time at which a build of release 0.2 tries to move to the timeline.
    next_move: Instant,
}

impl Machine {
    /// Creates the machine of a build without a job. The build may have failed to open the timeline.
    pub fn new(state: State) -> Self {
        Self {
            state,
            has_entered: false,
            phase: Phase::Waiting,
            job: None,
            checked: 0,
            retry: Retry::default(),
            replaced_at: None,
            next_move: Instant::MIN,
        }
    }

    /// Returns the present state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns whether the driver must keep the job that it has started last.
    pub fn has_job(&self) -> bool {
        self.job.is_some()
    }

    /// Takes an event, and returns what to do next.
    ///
    /// # Panics
    /// If the event does not answer the last effect.
    pub fn handle(&mut self, event: Event, now: Instant) -> Output {
        let effect = self.effect_of(event, now);
        assert!(
            !self.has_job() || matches!(self.state, State::Active | State::Failed(_)),
            "a build has a job in the state {:?}",
            self.state
        );
        let state = std::mem::take(&mut self.has_entered).then(|| self.state.clone());
        Output { state, effect }
    }

    fn effect_of(&mut self, event: Event, now: Instant) -> Effect {
        match (std::mem::take(&mut self.phase), event) {
            (Phase::Removed, event) => panic!("a removed build has got {event:?}"),
            (_, Event::Interrupted) => Effect::Wait(Wait::Until(now + ERROR_PAUSE)),
            (_, Event::Failed(failure)) => {
                self.fail(failure, now);
                Effect::Wait(Wait::Until(now + ERROR_PAUSE))
            }
            (Phase::Waiting, Event::Woken { role, has_running_job }) => {
                self.woken(role, has_running_job, now)
            }
            (Phase::Reconfiguring(view), Event::Reconfigured { has_stopped }) => {
                self.reconfigured(view, has_stopped)
            }
            (Phase::Inspecting(view), Event::Inspected(facts)) => self.inspected(view, facts, now),
            (Phase::ReadingStored(view), Event::StoredRead(stored)) => {
                self.stored_read(view, stored, now)
            }
            (Phase::CheckingBacklog(view, published), Event::BacklogChecked(backlog)) => {
                self.backlog_checked(view, published, backlog)
            }
            (Phase::CheckingHistory(cause), Event::HistoryChecked { refusal }) => match refusal {
                Some(why) => self.stop(State::Stale(why), AfterStop::Wait(Wait::Catalog)),
                None => self.ask(Effect::Rebuild(cause), Phase::Finishing(Wait::Catalog)),
            },
            (Phase::Starting, Event::Started(at)) => {
                self.job = Some(at);
                self.checked = 0;
                self.leave_suspension();
                AT_ONCE
            }
            (Phase::Moving, Event::MoveTried { has_stopped }) => {
                self.next_move = now + MOVE_PAUSE;
                self.job.take_if(|_| has_stopped);
                AT_ONCE
            }
            (Phase::Stopping(state, after), Event::Done) => {
                self.enter(state);
                self.stopped(after)
            }
            (Phase::Finishing(wait), Event::Done) => Effect::Wait(wait),
            (Phase::Removing, Event::Done) => self.ask(Effect::Exit, Phase::Removed),
            (phase, event) => panic!("a build in the phase {phase:?} has got {event:?}"),
        }
    }

    fn ask(&mut self, effect: Effect, phase: Phase) -> Effect {
        self.phase = phase;
        effect
    }

    fn enter(&mut self, state: State) {
        assert!(self.state.may_become(&state), "a build moves from {:?} to {state:?}", self.state);
        assert!(!self.has_entered, "a state of a build is not published");
        self.state = state;
        self.has_entered = true;
    }

    fn fail(&mut self, failure: Failure, now: Instant) {
        self.retry.failed(now);
        self.enter(State::Failed(failure));
    }

    fn leave_suspension(&mut self) {
        if self.state == State::Suspended {
            self.enter(State::Active);
        }
    }

    fn woken(&mut self, role: Role, has_running_job: bool, now: Instant) -> Effect {
        let was_forbidden = matches!(self.state, State::Forbidden(_));
        let after = match role {
            Role::Newest { forbidden: Some(why), .. } if was_forbidden => {
                self.enter(State::Forbidden(why));
                return Effect::Wait(Wait::Catalog);
            }
            Role::Newest { forbidden: Some(why), .. } => {
                return self.stop(State::Forbidden(why), AfterStop::Wait(Wait::Catalog));
            }
            Role::Newest { view, forbidden: None, is_abandoned, is_suspended } => {
                if was_forbidden {
                    self.enter(State::Suspended);
                }
                if is_abandoned {
                    return self.ask(Effect::DiscardDraft, Phase::Finishing(Wait::Catalog));
                }
                if !is_suspended {
                    return self.ask(Effect::Reconfigure, Phase::Reconfiguring(view));
                }
                AfterStop::Wait(Wait::Catalog)
            }
            Role::Served | Role::Orphaned => AfterStop::Wait(Wait::Catalog),
            Role::Replaced { is_read: true } => AfterStop::Wait(Wait::Until(now + READERS_PAUSE)),
            Role::Replaced { is_read: false } => {
                let until = *self.replaced_at.get_or_insert(now) + GRACE_PERIOD;
                if now < until { AfterStop::Retire(until) } else { AfterStop::Remove }
            }
            Role::Dropped => AfterStop::Remove,
        };
        if has_running_job || self.state != State::Suspended {
            return self.stop(State::Suspended, after);
        }
        self.stopped(after)
    }

    fn stop(&mut self, state: State, after: AfterStop) -> Effect {
        self.job = None;
        self.ask(Effect::Stop, Phase::Stopping(state, after))
    }

    fn stopped(&mut self, after: AfterStop) -> Effect {
        match after {
            AfterStop::Wait(wait) => Effect::Wait(wait),
            AfterStop::Retire(until) => {
                self.ask(Effect::Retire, Phase::Finishing(Wait::Until(until)))
            }
            AfterStop::Remove => {
                assert_eq!(
                    self.state,
                    State::Suspended,
                    "a build is removed before it has stopped"
                );
                self.ask(Effect::Remove, Phase::Removing)
            }
        }
    }

    fn reconfigured(&mut self, view: View, has_stopped: bool) -> Effect {
        if has_stopped {
            self.job = None;
            if matches!(self.state, State::Failed(_) | State::Complete) {
                self.enter(State::Active);
            }
        }
        if matches!(self.state, State::Stale(_)) {
            return Effect::Wait(Wait::Catalog);
        }
        self.ask(Effect::Inspect, Phase::Inspecting(view))
    }

    fn inspected(&mut self, view: View, mut facts: Inspection, now: Instant) -> Effect {
        assert_eq!(facts.job.is_some(), self.has_job(), "the driver has another job");
        if let Some(cause) = facts.lost_input.take() {
            return self.rebuild(view, cause);
        }
        match (facts.job, &self.state) {
            (Some(Job::Finished), _) | (None, State::Complete) => self.complete(view),
            (Some(Job::Changing(progress) | Job::Running(progress)), _) => {
                self.watch(view, progress, &facts, now)
            }
            (None, State::Failed(failure)) if let Some(wait) = self.pause(failure, &facts, now) => {
                Effect::Wait(wait)
            }
            (Some(Job::Ended) | None, _) => {
                self.ask(Effect::ReadStored, Phase::ReadingStored(view))
            }
        }
    }

    /// Returns what a failed build waits for, unless it is to be started again now.
    fn pause(&self, failure: &Failure, facts: &Inspection, now: Instant) -> Option<Wait> {
        let due = self.retry.due(match (facts.has_input_changed, facts.is_awaited) {
            (false, _) => Since::Nothing,
            (true, false) => Since::InputChanged,
            (true, true) => Since::Awaited,
        });
        (now < due).then_some(Wait::Retry(due, (!facts.has_input_changed).then_some(failure.at)))
    }

    /// Serves the build once a published checkpoint includes the backlog of its inputs.
    fn watch(&mut self, view: View, job: Progress, facts: &Inspection, now: Instant) -> Effect {
        let has_worked = job.has_worked
            || matches!(&self.state, State::Failed(failure) if failure.is_overcome_by(facts.checkpoint));
        if has_worked {
            self.retry.worked();
            self.enter(State::Active);
        }
        match view.served {
            Served::This if !facts.is_on_timeline => self.move_to_timeline(facts, now),
            Served::This => Effect::Wait(if has_worked { Wait::End } else { Wait::Progress }),
            _ if job.published != self.checked && !job.has_backlog => self.ask(
                Effect::CheckBacklog(job.published),
                Phase::CheckingBacklog(view, job.published),
            ),
            _ => await_checkpoint(view, job.published),
        }
    }

    /// Moves a build of release 0.2 once its job runs.
    fn move_to_timeline(&mut self, facts: &Inspection, now: Instant) -> Effect {
        match facts.job {
            _ if now < self.next_move => Effect::Wait(Wait::Until(self.next_move)),
            Some(Job::Running(_)) => self.ask(Effect::Move, Phase::Moving),
            _ => Effect::Wait(Wait::Progress),
        }
    }

    fn backlog_checked(&mut self, view: View, published: u64, backlog: Backlog) -> Effect {
        match backlog {
            Backlog::Read => return self.ask(Effect::Serve, Phase::Finishing(Wait::Progress)),
            Backlog::Unread => self.checked = published,
            Backlog::Unknown => {}
        }
        await_checkpoint(view, published)
    }

    fn stored_read(&mut self, view: View, stored: Stored, now: Instant) -> Effect {
        assert_eq!(stored.job.is_some(), self.has_job(), "the driver has another job");
        if let Some(cause) = stored.cause_of_rebuild {
            return self.rebuild(view, cause);
        }
        if stored.has_finished {
            return self.complete(view);
        }
        if let Some((job, started)) = stored.job.zip(self.job.take()) {
            return self.job_ended(view, job, started, now);
        }
        // A new build would have to be built again once that input is.
        if !stored.is_submitted && stored.has_unbuilt_input {
            self.leave_suspension();
            return Effect::Wait(Wait::Catalog);
        }
        self.retry.started(now);
        self.ask(Effect::Start { is_new: !stored.is_submitted }, Phase::Starting)
    }

    fn job_ended(&mut self, view: View, job: EndedJob, started: Tick, now: Instant) -> Effect {
        let failure = Failure { at: job.failure.at.max(started), ..job.failure };
        let needs_resume = matches!(view.kind, Kind::NotifyingSink | Kind::CatalogSink);
        if job.is_suspended && needs_resume && view.served != Served::Nothing {
            return self.ask(Effect::SuspendSink(failure), Phase::Finishing(Wait::Catalog));
        }
        self.fail(failure, now);
        AT_ONCE
    }

    fn complete(&mut self, view: View) -> Effect {
        self.job = None;
        self.enter(State::Complete);
        if view.served == Served::This {
            return Effect::Wait(Wait::Catalog);
        }
        self.ask(Effect::Serve, Phase::Finishing(Wait::Catalog))
    }

    /// Hands over to the next build, unless that would lose rows or write them twice.
    fn rebuild(&mut self, view: View, cause: String) -> Effect {
        if view.kind != Kind::View && view.served != Served::Nothing {
            let why =
                format!("{cause}; to write all rows again, drop the sink and create it again");
            return self.stop(State::Stale(why), AfterStop::Wait(Wait::Catalog));
        }
        self.ask(Effect::CheckHistory(cause.clone()), Phase::CheckingHistory(cause))
    }
}

/// Waits for the checkpoint that follows the `published` one.
fn await_checkpoint(view: View, published: u64) -> Effect {
    Effect::Wait(match view.kind {
        // CREATE does not wait for a long commit interval.
        Kind::CatalogSink => {
            Wait::Checkpoint(Duration::from_secs(published + 1).min(BACKLOG_PAUSE_MAX))
        }
        Kind::View | Kind::Sink | Kind::NotifyingSink => Wait::Progress,
    })
}
