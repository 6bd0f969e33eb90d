//! The events that the machine of a build takes, their facts, and the effects that it returns.

use std::time::Duration;

use rainstorm_base::time::Instant;

use super::state::{Failure, State, Tick};

/// The beginning of a step, or the outcome of an effect.
#[derive(Debug, Clone)]
pub enum Event {
    /// Begins a step.
    Woken {
        /// What the catalog says about the build.
        role: Role,
        /// Whether a job with the build's name is running, whoever has started it.
        has_running_job: bool,
    },
    /// Answers [`Effect::Reconfigure`].
    Reconfigured {
        /// Whether the job's definitions have changed, so that it has been stopped.
        has_stopped: bool,
    },
    /// Answers [`Effect::Inspect`].
    Inspected(Inspection),
    /// Answers [`Effect::ReadStored`].
    StoredRead(Stored),
    /// Answers [`Effect::CheckBacklog`].
    BacklogChecked(Backlog),
    /// Answers [`Effect::CheckHistory`].
    HistoryChecked {
        /// Why the build must not be replaced, if a new one would lose rows.
        refusal: Option<String>,
    },
    /// Answers [`Effect::Start`] with the timestamp at which the job was started.
    Started(Tick),
    /// Answers [`Effect::Move`], whether or not the build has moved.
    MoveTried {
        /// Whether the attempt has stopped the job.
        has_stopped: bool,
    },
    /// Answers any other effect.
    Done,
    /// Ends a step at any point, with an error that a retry may cure.
    Interrupted,
    /// Ends a step at any point, with any other error.
    Failed(Failure),
}

/// What the catalog says about a build.
#[derive(Debug, Clone)]
pub enum Role {
    /// It is the newest build of its view.
    Newest {
        /// The view.
        view: View,
        /// Why the owner of a sink may not read its input.
        forbidden: Option<String>,
        /// Whether the view is a draft that has lost its statement.
        is_abandoned: bool,
        /// Whether the view is suspended.
        is_suspended: bool,
    },
    /// It is served while a newer build catches up.
    Served,
    /// Another build is served instead.
    Replaced {
        /// Whether a view or a subscriber still reads it.
        is_read: bool,
    },
    /// Its view is missing without a DROP, so its files may be needed.
    Orphaned,
    /// Its view has been dropped.
    Dropped,
}

/// The view of a build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct View {
    /// Where its rows go.
    pub kind: Kind,
    /// The build that its readers see.
    pub served: Served,
}

/// Where the rows of a build go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Into a materialized view.
    View,
    /// Into an external table.
    Sink,
    /// To an application, as with a webhook.
    NotifyingSink,
    /// Into a table of an external catalog.
    CatalogSink,
}

/// The build that the readers of a view see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Served {
    /// No build has caught up yet.
    Nothing,
    /// An earlier build.
    Earlier,
    /// This build.
    This,
}

/// What the leader has in memory about a build.
#[derive(Debug, Clone, Default)]
pub struct Inspection {
    /// Why the build cannot follow one of its inputs any more.
    pub lost_input: Option<String>,
    /// The job that the reconciler has started, while [`Machine::has_job`](super::Machine::has_job).
    pub job: Option<Job>,
    /// The number of the build's last checkpoint on the timeline, or 0.
    pub checkpoint: u64,
    /// Whether an input has changed since the build failed.
    pub has_input_changed: bool,
    /// Whether a statement waits for the build to recover.
    pub is_awaited: bool,
    /// Whether the build is on the timeline, which a build of release 0.2 is not.
    pub is_on_timeline: bool,
}

/// The state of a job.
#[derive(Debug, Clone, Copy)]
pub enum Job {
    /// It is being started, restarted or cancelled.
    Changing(Progress),
    /// All its tasks run.
    Running(Progress),
    /// It has read all its input.
    Finished,
    /// It has failed, or was suspended or cancelled.
    Ended,
}

/// How far a job has come.
#[derive(Debug, Clone, Copy, Default)]
pub struct Progress {
    /// Whether it has taken a checkpoint while it could read its sources.
    pub has_worked: bool,
    /// The number of its last published checkpoint, or 0.
    pub published: u64,
    /// Whether a source had a backlog of files at that checkpoint.
    pub has_backlog: bool,
}

/// What is stored about a build whose job does not run.
#[derive(Debug, Clone, Default)]
pub struct Stored {
    /// Why the build cannot continue from there.
    pub cause_of_rebuild: Option<String>,
    /// Whether its job has been submitted.
    pub is_submitted: bool,
    /// Whether its last run has finished.
    pub has_finished: bool,
    /// Whether one of its inputs has no rows yet, or is about to get others.
    pub has_unbuilt_input: bool,
    /// The job that the reconciler has started, while [`Machine::has_job`](super::Machine::has_job).
    pub job: Option<EndedJob>,
}

/// How a job has ended.
#[derive(Debug, Clone)]
pub struct EndedJob {
    /// Whether it has suspended itself, because a restart would meet the same error.
    pub is_suspended: bool,
    /// Its error, at its last tick.
    pub failure: Failure,
}

/// Whether a checkpoint includes the rows that the inputs had when the build began.
#[derive(Debug, Clone, Copy)]
pub enum Backlog {
    /// It includes them all.
    Read,
    /// It lacks some.
    Unread,
    /// The checkpoint or the job's graph is not available yet.
    Unknown,
}

/// The answer of the machine to an event.
#[derive(Debug, PartialEq, Eq)]
pub struct Output {
    /// The state that the driver publishes before it performs the effect. It may be the same as before.
    pub state: Option<State>,
    /// What the driver does next.
    pub effect: Effect,
}

/// What a driver does for its machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Stop the job if ALTER has changed its settings or its external tables.
    Reconfigure,
    /// Gather an [`Inspection`].
    Inspect,
    /// Read what is [`Stored`].
    ReadStored,
    /// Compare the checkpoint with this number with the [`Backlog`].
    CheckBacklog(u64),
    /// Find out whether a rebuild for this cause would lose rows.
    CheckHistory(String),
    /// Start the job from its latest checkpoint.
    Start {
        /// Whether it must be submitted first.
        is_new: bool,
    },
    /// Try to move a build of release 0.2 to the timeline.
    Move,
    /// Stop the job, so that no leader resumes it.
    Stop,
    /// Make the build the served one in the catalog.
    Serve,
    /// Ask the catalog for the next build, for this cause.
    Rebuild(String),
    /// Suspend the sink in the catalog, because of this failure.
    SuspendSink(Failure),
    /// Drop the draft from the catalog.
    DiscardDraft,
    /// Take the build off the timeline, and keep its files.
    Retire,
    /// Delete the rows and the job.
    Remove,
    /// End the step.
    Wait(Wait),
    /// End the reconciler, because nothing is left of the build.
    Exit,
}

/// What the next step waits for, apart from a change of the build's definitions in the catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// Nothing else.
    Catalog,
    /// This time.
    Until(Instant),
    /// The next checkpoint or state of the job, or the loss of an input.
    Progress,
    /// As `Progress`, and the job is asked for a checkpoint after this time.
    Checkpoint(Duration),
    /// The end of the job, or the loss of an input.
    End,
    /// This time, a change of an input after the timestamp, or the loss of an input.
    Retry(Instant, Option<Tick>),
}
