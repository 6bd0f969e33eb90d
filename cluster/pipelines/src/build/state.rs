//! The states of a build, and the legal moves between them.

/// A timestamp of the timeline.
pub type Tick = u64;

/// The state in which a reconciler has left its job.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum State {
    /// The job is starting or running.
    #[default]
    Active,
    /// The job is stopped, because the catalog says so or no longer names the build as the newest.
    Suspended,
    /// The job has finished.
    Complete,
    /// The job is started again after a pause. The state stays until the job has taken a checkpoint.
    Failed(Failure),
    /// The build cannot continue, and a new one would lose rows. It waits for a forced REFRESH.
    Stale(String),
    /// The job of a sink is stopped, for as long as its owner may not read its input.
    Forbidden(String),
}

/// The last failure of a build.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The message.
    pub error: String,
    /// Only a later change of the build's managed inputs may have removed the cause.
    pub at: Tick,
    /// The number of the build's last checkpoint on the timeline, or 0.
    pub checkpoint: u64,
}

impl State {
    /// Returns whether a build may move from this state to another.
    pub fn may_become(&self, next: &Self) -> bool {
        match (self, next) {
            // Any step can fail, and the catalog or the privileges can change at any time.
            (_, Self::Failed(_) | Self::Suspended | Self::Forbidden(_)) => true,
            // These builds must be suspended before they are examined again.
            (Self::Stale(_) | Self::Forbidden(_), _) => false,
            (
                Self::Active | Self::Suspended | Self::Complete | Self::Failed(_),
                Self::Active | Self::Complete | Self::Stale(_),
            ) => true,
        }
    }

    /// Returns whether readers must not wait for the build.
    pub fn is_down(&self) -> bool {
        !matches!(self, Self::Active | Self::Complete)
    }
}

impl Failure {
    /// Returns whether the build has recovered, given the number of its last checkpoint.
    pub fn is_overcome_by(&self, checkpoint: u64) -> bool {
        checkpoint > self.checkpoint
    }
}
