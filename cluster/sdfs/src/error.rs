//! The errors of SDFS.

use std::io;
use std::sync::Arc;

/// The result of an SDFS operation.
pub(crate) type Result<T, E = FsError> = std::result::Result<T, E>;

/// An error of an SDFS operation.
#[derive(Debug, Clone, thiserror::Error)]
pub enum FsError {
    /// The file does not exist. Nothing was changed.
    #[error("file /{path} does not exist")]
    NotFound {
        /// The path.
        path: String,
    },
    /// The file to be created already exists. Nothing was changed.
    #[error("file /{path} already exists")]
    AlreadyExists {
        /// The path.
        path: String,
    },
    /// The file does not have the expected etag, or does not exist. Nothing was changed, and the
    /// caller should read it again.
    #[error("file /{path}: {reason}")]
    Precondition {
        /// The path.
        path: String,
        /// What was found.
        reason: String,
    },
    /// The disk is full, except for the reserve for deletes and repairs. Nothing was changed.
    #[error(
        "disk is full: {needed_bytes} bytes to write, {available_bytes} free, \
         {reserved_bytes} reserved"
    )]
    Full {
        /// Bytes that were to be written.
        needed_bytes: u64,
        /// Bytes free on the disk.
        available_bytes: u64,
        /// The size of the reserve in bytes.
        reserved_bytes: u64,
    },
    /// Stored data is damaged. A damaged chunk fails the reads that need it, and a damaged log
    /// prevents the store from opening.
    #[error("{what} is damaged: {reason}")]
    Corrupt {
        /// The file, with the offset if it is known.
        what: String,
        /// What was found.
        reason: String,
    },
    /// A newer release wrote the file. Nothing was changed.
    #[error("{what} has version {found}, which is newer than this release; use a newer release")]
    Version {
        /// The file.
        what: String,
        /// Its version.
        found: u16,
    },
    /// A call to the operating system failed. Nothing was acknowledged.
    #[error("{context}")]
    Io {
        /// The failed operation, as a verb phrase with the path.
        context: String,
        /// The operating system's error.
        #[source]
        source: Arc<io::Error>,
    },
    /// A sync failed, so the disk's content is unknown. Writes are rejected until the store is
    /// reopened. Reads still work.
    #[error("SDFS no longer accepts writes: {reason}")]
    Failed {
        /// The cause.
        reason: String,
    },
    /// This master is not the leader. Nothing was changed, and the caller should retry, possibly at
    /// another master.
    #[error("this master is not the leader")]
    NotLeading,
    /// The leader changed during the request, so its outcome is unknown. The caller should retry
    /// with the same id, or read the file.
    #[error("the masters did not commit the request in time; its outcome is unknown")]
    Unsettled,
    /// The masters no longer have the history since the index at which a request or watch began.
    /// This attempt changed nothing. The caller should read the current state and start again.
    #[error(
        "the request has expired: the masters no longer have the history after log index {index}"
    )]
    Expired {
        /// The index at which it began.
        index: u64,
    },
    /// The request is invalid. Nothing was changed.
    #[error("{0}")]
    Invalid(String),
    /// Another node failed or is unreachable.
    #[error("{reason}")]
    Remote {
        /// What the caller can do.
        kind: FsErrorKind,
        /// The other node's message.
        reason: String,
    },
}

/// The class of an [`FsError`], which tells the caller how to react.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FsErrorKind {
    /// Trying again may succeed.
    Retry,
    /// The request is invalid, or conflicts with the file's state.
    Invalid,
    /// Stored data is damaged or missing.
    Data,
    /// A resource is exhausted or temporarily unavailable.
    Unavailable,
}

impl FsError {
    /// Returns the class of this error.
    #[must_use]
    pub fn kind(&self) -> FsErrorKind {
        match self {
            Self::NotFound { .. } | Self::AlreadyExists { .. } | Self::Precondition { .. } => {
                FsErrorKind::Invalid
            }
            Self::Invalid(_) | Self::Expired { .. } | Self::Version { .. } => FsErrorKind::Invalid,
            Self::Corrupt { .. } => FsErrorKind::Data,
            Self::Full { .. } | Self::Failed { .. } => FsErrorKind::Unavailable,
            Self::Io { .. } | Self::NotLeading | Self::Unsettled => FsErrorKind::Retry,
            Self::Remote { kind, .. } => *kind,
        }
    }

    pub(crate) fn io(context: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let context = context.into();
        move |source| Self::Io { context, source: Arc::new(source) }
    }

    /// Returns the message, followed by the operating system's error if there is one.
    pub fn with_cause(&self) -> String {
        match self {
            Self::Io { context, source } => format!("{context}: {source}"),
            other => other.to_string(),
        }
    }

    /// Refuses data of a newer release. Unlike `Corrupt`, this never causes the data to be set
    /// aside.
    pub(crate) fn unsupported(what: &str, reason: impl std::fmt::Display) -> Self {
        Self::Invalid(format!("cannot read {what}: {reason}"))
    }

    pub(crate) fn unavailable(reason: impl Into<String>) -> Self {
        Self::Remote { kind: FsErrorKind::Unavailable, reason: reason.into() }
    }

    /// Creates a `Corrupt` error.
    pub fn corrupt(what: impl Into<String>, reason: impl Into<String>) -> Self {
        Self::Corrupt { what: what.into(), reason: reason.into() }
    }
}

impl From<FsError> for object_store::Error {
    fn from(error: FsError) -> Self {
        match &error {
            FsError::NotFound { path } => {
                Self::NotFound { path: path.clone(), source: Box::new(error) }
            }
            FsError::AlreadyExists { path } => {
                Self::AlreadyExists { path: path.clone(), source: Box::new(error) }
            }
            FsError::Precondition { path, .. } => {
                Self::Precondition { path: path.clone(), source: Box::new(error) }
            }
            _ => Self::Generic { store: "SDFS", source: Box::new(error) },
        }
    }
}
