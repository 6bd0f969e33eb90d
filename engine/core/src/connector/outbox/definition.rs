//! The outbox of one sink, and its options.

use std::sync::Arc;

use super::target::Target;
use crate::connector::ConnectorContext;
use crate::graph::SinkSpec;
use crate::option::{OptionResult, OptionSpec, OptionType, Options};
use crate::{Error, OperatorId};

/// The option that bounds what a writer stages during an outage.
pub const STAGED_SIZE_MAX: OptionSpec = OptionSpec::new(
    "sink.outbox.max-size",
    OptionType::Size,
    "With exactly-once: how much compressed data a subtask stages while the previous checkpoint is \
     still being published. Then the job waits.",
)
.or("256 MB");

/// The option that allows a rollback.
pub const ACCEPT_DUPLICATES: OptionSpec = OptionSpec::new(
    "sink.outbox.accept-duplicates",
    OptionType::Boolean,
    "With exactly-once: whether the job may be restored from a checkpoint that is older than what \
     it has published. The rows in between are then written again.",
)
.or("false");

/// The outbox of one sink. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Outbox {
    pub(super) sink: OperatorId,
    pub(super) table: String,
    pub(super) target: Arc<dyn Target>,
    pub(super) context: ConnectorContext,
    pub(super) staged_bytes_max: u64,
    pub(super) accepts_duplicates: bool,
}

impl Outbox {
    /// Returns whether its job is refused if it returns to a checkpoint before the last one that was published,
    /// also in a cluster that is restored from a backup.
    #[doc(hidden)]
    #[must_use]
    pub fn refuses_rollback(&self) -> bool {
        self.target.is_shared() && !self.accepts_duplicates
    }

    /// Creates the outbox of a sink with these options.
    ///
    /// # Errors
    /// If [`STAGED_SIZE_MAX`] or [`ACCEPT_DUPLICATES`] is invalid.
    pub fn new(
        spec: &SinkSpec,
        options: &Options,
        target: Arc<dyn Target>,
        context: &ConnectorContext,
    ) -> OptionResult<Self> {
        Ok(Self {
            sink: spec.id,
            table: spec.table.clone(),
            target,
            context: context.clone(),
            staged_bytes_max: options.size(&STAGED_SIZE_MAX)?.unwrap_or_default(),
            accepts_duplicates: options.boolean(&ACCEPT_DUPLICATES)?,
        })
    }

    /// Returns a permanent error about the table.
    pub(super) fn refusal(&self, reason: impl std::fmt::Display) -> Error {
        Error::Invalid(format!("cannot write to table '{}': {reason}", self.table))
    }
}
