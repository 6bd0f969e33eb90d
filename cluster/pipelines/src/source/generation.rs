//! The states of a generation, which is one copy of a table.

/// The number of a table, and the number of one of its generations.
pub type Key = (u64, u64);

/// The state of a generation that has a subscription.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Its rows are being read, while the log is applied to them.
    Copying,
    /// It equals the database's table at the source's position, and may be served.
    Consistent,
    /// It no longer follows the log. Only a new generation can.
    Stopped,
}

impl Stage {
    /// Returns whether a generation may move from this state to another.
    pub fn may_become(self, next: Self) -> bool {
        self == next || self == Self::Copying || next == Self::Stopped
    }
}

/// How far a generation has come, as users see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// The rows that have been copied, and the database's estimate of all.
    Copying(u64, Option<u64>),
    /// Its subscription or its copy is requested again, after this transient error.
    Waiting(String),
    /// It follows the log.
    Consistent,
    /// It has stopped, or its subscription was refused, for this cause.
    Stopped(String),
}

impl Progress {
    /// Returns the state of a generation that has a subscription.
    pub fn stage(&self) -> Stage {
        match self {
            Self::Copying(..) | Self::Waiting(_) => Stage::Copying,
            Self::Consistent => Stage::Consistent,
            Self::Stopped(_) => Stage::Stopped,
        }
    }
}

/// What the catalog says about a table of a source. `Remote` names a table of the database.
#[derive(Debug, Clone)]
pub struct Wanted<Remote> {
    /// The generation that readers see, or 0.
    pub served: u64,
    /// The generation that they are to see.
    pub newest: u64,
    /// The generation that VERIFY compares with the served one. It has the subscription of that one.
    pub checked: Option<u64>,
    /// The table of the database.
    pub remote: Remote,
}

impl<Remote> Wanted<Remote> {
    /// Returns whether a generation must be kept.
    pub fn needs(&self, generation: u64) -> bool {
        generation == self.served || generation == self.newest || Some(generation) == self.checked
    }
}
