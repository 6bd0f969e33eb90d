//! Whether a source follows its log, and what that means for its tables.

use std::fmt;
use std::time::Duration;

use super::generation::Progress;

/// The pauses before the database is asked again, after a transient error and after any other.
const WAITING_PAUSE: Duration = Duration::from_millis(500);
const FAILED_PAUSE: Duration = Duration::from_secs(10);

/// The state of a source's connection. An error stays until the next attempt has an outcome.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Connection {
    /// The first attempt under this leader has no outcome yet. No move leads back here.
    #[default]
    Connecting,
    /// The source has no position in the log, and waits for one.
    Beginning,
    /// The source reads the log.
    Following,
    /// The database does not answer.
    Waiting(String),
    /// The source cannot continue until something is changed.
    Failed(String),
}

/// What has happened to a connection. Each event is legal in each state.
#[derive(Debug, Clone)]
pub enum ConnectionEvent {
    /// The database has been asked for a first position.
    PositionRequested,
    /// The log has been read up to the end of a transaction.
    LogRead,
    /// The log cannot be read for now, or an attempt has ended with an error that a retry may cure.
    Interrupted(String),
    /// An attempt has ended with any other error.
    Failed(String),
}

/// Why a table of a source is not kept current. Its text completes "the table …".
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// It has no consistent copy yet. These are the copied rows and the estimate of all.
    Copying(u64, Option<u64>),
    /// The database does not answer, and is asked again.
    Waiting(String),
    /// The source cannot continue.
    Failed(String),
    /// The table cannot continue.
    Stopped(String),
    /// The table has stopped for this cause, and a new copy is being made.
    Recopying(String),
}

impl Connection {
    /// Takes an event, and returns whether it has changed the state.
    pub fn handle(&mut self, event: ConnectionEvent) -> bool {
        let next = match event {
            ConnectionEvent::PositionRequested => Self::Beginning,
            ConnectionEvent::LogRead => Self::Following,
            ConnectionEvent::Interrupted(cause) => Self::Waiting(cause),
            ConnectionEvent::Failed(cause) => Self::Failed(cause),
        };
        let previous = std::mem::replace(self, next);
        previous != *self
    }

    /// Returns the pause before the next attempt. A change of the catalog cuts it short.
    pub fn pause(&self) -> Duration {
        match self {
            Self::Connecting | Self::Beginning | Self::Following => Duration::ZERO,
            Self::Waiting(_) => WAITING_PAUSE,
            Self::Failed(_) => FAILED_PAUSE,
        }
    }

    /// Returns why none of the source's tables is kept current.
    pub fn fault(&self) -> Option<Fault> {
        match self {
            Self::Connecting | Self::Following => None,
            Self::Beginning => Some(Fault::Waiting(
                "it waits for the open transactions of the database".to_owned(),
            )),
            Self::Waiting(cause) => Some(Fault::Waiting(cause.clone())),
            Self::Failed(cause) => Some(Fault::Failed(cause.clone())),
        }
    }

    /// Returns why a generation with this progress is not consistent and current.
    pub fn fault_of(&self, progress: Option<&Progress>) -> Option<Fault> {
        match progress {
            Some(Progress::Stopped(cause)) => Some(Fault::Stopped(cause.clone())),
            Some(Progress::Copying(rows, all)) => {
                self.fault().or(Some(Fault::Copying(*rows, *all)))
            }
            Some(Progress::Waiting(cause)) => {
                self.fault().or_else(|| Some(Fault::Waiting(cause.clone())))
            }
            Some(Progress::Consistent) | None => self.fault(),
        }
    }
}

/// Decides how much of an error a user may see.
pub trait Masking {
    /// Returns a cause as it may be shown.
    fn mask(self, cause: String) -> String;
}

impl Fault {
    /// Returns the fault with its cause as it may be shown.
    pub fn shown(self, masking: impl Masking) -> Self {
        match self {
            Self::Copying(..) => self,
            Self::Waiting(cause) => Self::Waiting(masking.mask(cause)),
            Self::Failed(cause) => Self::Failed(masking.mask(cause)),
            Self::Stopped(cause) => Self::Stopped(masking.mask(cause)),
            Self::Recopying(cause) => Self::Recopying(masking.mask(cause)),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Copying(rows, Some(all)) => {
                write!(f, "is being copied ({rows} of about {all} rows)")
            }
            Self::Copying(rows, None) => write!(f, "is being copied ({rows} rows)"),
            Self::Waiting(cause) => write!(f, "is waiting for its database: {cause}"),
            Self::Failed(cause) => {
                write!(
                    f,
                    "is not followed: {cause}; if the log is lost, ALTER SOURCE … REFRESH copies all tables again"
                )
            }
            Self::Stopped(cause) => write!(f, "has stopped: {cause}"),
            Self::Recopying(cause) => {
                write!(f, "keeps its last rows until it has been copied again: {cause}")
            }
        }
    }
}
