//! Typed views of the fields that are strings on the wire: states and roles.
//!
//! This is the only place that spells those strings. They are also what users see in command
//! output, system tables and metrics, so they never change. A newer node may send a string that
//! this version does not know; the accessors return `None` for it.

use std::fmt;

use crate::client::{Checkpoint, Job};
use crate::membership::MemberStatus;

/// Defines an enum whose variants each have a name on the wire.
macro_rules! named_enum {
    ($(#[$doc:meta])* $type:ident { $($(#[$about:meta])* $variant:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $type {
            $($(#[$about])* $variant,)*
        }

        impl $type {
            /// All variants, in the order of their declaration.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the name that is sent on the wire and shown to users.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns the variant with this name, if there is one.
            #[must_use]
            pub fn from_name(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|variant| variant.name() == name)
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.pad(self.name())
            }
        }

        impl From<$type> for String {
            fn from(variant: $type) -> Self {
                variant.name().to_owned()
            }
        }
    };
}

named_enum! {
    /// The health of a node, as another node sees it.
    MemberState {
        /// The node answers probes.
        Alive = "alive",
        /// The node has missed a probe and still has time to refute the suspicion.
        Suspect = "suspect",
        /// The node has not refuted the suspicion, but has not been declared dead yet.
        Unreachable = "unreachable",
        /// The node has been declared dead.
        Dead = "dead",
        /// The node has shut down gracefully.
        Left = "left",
    }
}

impl MemberState {
    /// Returns whether the node is alive, or only suspected so far.
    #[must_use]
    pub fn is_reachable(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }

    /// Returns whether the node is dead or has left.
    #[must_use]
    pub fn is_gone(self) -> bool {
        matches!(self, Self::Dead | Self::Left)
    }
}

named_enum! {
    /// The state that an administrator has put a node in. Only the leader knows it.
    AdminState {
        /// The node accepts tasks.
        InService = "in-service",
        /// The node accepts no new tasks, and its jobs are moving to other workers.
        Draining = "draining",
        /// The node runs no tasks and accepts none until it restarts.
        Drained = "drained",
        /// Failover is suspended for the node.
        Maintenance = "maintenance",
    }
}

named_enum! {
    /// A role of a node, as listed in [`MemberStatus::roles`].
    MemberRole {
        /// The node keeps the Raft log and may become the leader.
        Master = "master",
        /// The node runs tasks.
        Worker = "worker",
    }
}

named_enum! {
    /// The lifecycle state of a job.
    JobState {
        /// The job is registered but not scheduled yet.
        Created = "created",
        /// Its tasks are being placed and deployed.
        Scheduling = "scheduling",
        /// Its tasks are being placed and deployed with the state of a checkpoint.
        Restoring = "restoring",
        /// Its tasks are running, or have finished and the final checkpoint is being committed.
        Running = "running",
        /// After a transient failure, its tasks are being stopped or it is waiting to restart
        /// from its last checkpoint.
        Restarting = "restarting",
        /// Its tasks are being stopped, after a permanent failure or on request.
        Cancelling = "cancelling",
        /// It was cancelled on request. A terminal state.
        Cancelled = "cancelled",
        /// All of its output is published. A terminal state.
        Finished = "finished",
        /// It failed permanently. A terminal state.
        Failed = "failed",
        /// It was submitted to an earlier leader, and this leader cannot resume it. Its SQL and
        /// checkpoints are kept, and the next leader tries again. A terminal state.
        Suspended = "suspended",
    }
}

impl JobState {
    /// Returns whether this is a terminal state.
    #[must_use]
    pub fn is_end(self) -> bool {
        matches!(self, Self::Cancelled | Self::Finished | Self::Failed | Self::Suspended)
    }
}

named_enum! {
    /// The state of a checkpoint, as shown in `rainstorm.checkpoints`.
    CheckpointState {
        /// The checkpoint has been triggered but is not committed yet.
        InProgress = "under way",
        /// The checkpoint has been committed.
        Committed = "committed",
        /// The checkpoint was aborted.
        Failed = "failed",
    }
}

impl MemberStatus {
    /// Returns the field `state` as an enum.
    #[must_use]
    pub fn state(&self) -> Option<MemberState> {
        MemberState::from_name(&self.state)
    }

    /// Returns the field `admin_state` as an enum, or `None` if the listing is not the leader's.
    #[must_use]
    pub fn admin_state(&self) -> Option<AdminState> {
        AdminState::from_name(&self.admin_state)
    }

    /// Returns whether the node's state is [`MemberState::Alive`].
    #[must_use]
    pub fn is_alive(&self) -> bool {
        self.state() == Some(MemberState::Alive)
    }

    /// Returns whether the node is alive, or only suspected so far.
    #[must_use]
    pub fn is_reachable(&self) -> bool {
        self.state().is_some_and(MemberState::is_reachable)
    }

    /// Returns whether the node is dead or has left.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.state().is_some_and(MemberState::is_gone)
    }

    /// Returns whether the node has `role`.
    #[must_use]
    pub fn has_role(&self, role: MemberRole) -> bool {
        self.roles.iter().any(|name| name == role.name())
    }
}

impl Job {
    /// Returns the field `state` as an enum.
    #[must_use]
    pub fn state(&self) -> Option<JobState> {
        JobState::from_name(&self.state)
    }

    /// Returns whether the job is in `state`.
    #[must_use]
    pub fn is(&self, state: JobState) -> bool {
        self.state() == Some(state)
    }

    /// Returns the state of one of this job's checkpoints.
    #[must_use]
    pub fn checkpoint_state(&self, checkpoint: &Checkpoint) -> CheckpointState {
        if !checkpoint.error.is_empty() {
            CheckpointState::Failed
        } else if checkpoint.epoch > self.epoch {
            CheckpointState::InProgress
        } else {
            CheckpointState::Committed
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_survive_the_wire() {
        for &state in JobState::ALL {
            assert!(Job { state: state.into(), ..Job::default() }.is(state));
        }
        for &state in MemberState::ALL {
            let member = MemberStatus { state: state.into(), ..MemberStatus::default() };
            assert_eq!(member.state(), Some(state));
        }
    }

    #[test]
    fn a_state_of_a_newer_version_is_neither_alive_nor_gone() {
        let member = MemberStatus { state: "hibernating".into(), ..MemberStatus::default() };
        assert_eq!((member.state(), member.admin_state()), (None, None));
        assert!(!member.is_alive() && !member.is_reachable() && !member.is_gone());
    }
}
