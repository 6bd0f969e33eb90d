//! What the sources of jobs ask the leader.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::{Cursor, Timestamp};
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use super::change::Change;
use super::part::Part;
use super::snapshot::Snapshot;

/// A question about the relation with a URL.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Its rows at a tick that is in progress.
    Snapshot {
        /// The relation.
        url: String,
        /// The tick.
        at: Timestamp,
    },
    /// Its changes up to a tick that is in progress.
    Changes {
        /// The relation.
        url: String,
        /// The timestamp of the last change that the reader has.
        after: Timestamp,
        /// The tick.
        until: Timestamp,
    },
    /// What a job lacks: the newest rows, or the changes after its cursor. The reply waits some seconds for
    /// a change, and is `Snapshot`, `Changes` or `Replaced`.
    Follow {
        /// The cursor of the job, or that of the job whose savepoint it starts from.
        after: Cursor,
        /// The name under which the place after the reply is held.
        name: String,
    },
    /// Has its changes written to its files. The reply is `Changes`, without any parts.
    Flush {
        /// The relation.
        url: String,
    },
    /// The recent rows of an `http` table.
    Tail {
        /// The relation.
        url: String,
        /// The offset of the reader's next row.
        next_row: u64,
        /// A tick that is in progress. Without it, the reply waits some seconds for a new row.
        until: Option<Timestamp>,
    },
}

/// The answer to a [`Request`] of the same name.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// The rows.
    Snapshot(Snapshot),
    /// The changes, which are not consolidated.
    Changes {
        /// Their rows, oldest first.
        parts: Vec<Part>,
        /// The timestamp of the last change, or `after` if there is none.
        changed: Timestamp,
    },
    /// The relation has been replaced since. The changes are `parts`, minus `before`, plus `after`.
    Replaced {
        /// The changes of the replaced relation that the reader lacks.
        parts: Vec<Part>,
        /// Its last rows.
        before: Snapshot,
        /// The rows of its successor.
        after: Snapshot,
    },
    /// The recent rows. Earlier ones are in the table's files.
    Tail {
        /// The changes that have rows from `next_row` on, if the leader still has them.
        changes: Vec<Arc<Change>>,
        /// The offset after the last row.
        end_row: u64,
    },
}

/// A connection to the timeline of the leader.
#[async_trait]
pub trait TimelineClient: Debug + Send + Sync {
    /// Asks the leader.
    ///
    /// # Errors
    /// `External`, which is transient if the job can continue from its last checkpoint.
    async fn call(&self, request: Request) -> Result<Reply>;
}

/// The extension of a node's storage that leads to the timeline.
#[derive(Debug, Clone)]
pub struct TimelineLink(pub Arc<dyn TimelineClient>);

impl TimelineLink {
    /// Returns the link with which a source follows a relation.
    pub(crate) fn of(context: &ConnectorContext, relation: &str) -> Result<Self> {
        let link = context.storage.extension::<Self>().cloned();
        link.ok_or_else(|| Error::Invalid(format!("only a cluster can follow '{relation}'")))
    }
}

pub(crate) fn unexpected_reply() -> Error {
    Error::Internal("an unexpected reply".to_owned())
}
