//! The identity of an attempt, and its order among the attempts of a job.

use std::cmp::Ordering;
use std::fmt;

use rainstorm_base::timeline::timeline_start;
use rainstorm_core::{Attempt, Generation, JobId, StageId};
use rainstorm_proto::worker as proto;
use rainstorm_runtime::task::TaskId;
use tonic::Status;

/// Identifies one deployment of a job. Among the attempts of one job, newer ones compare greater.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct AttemptId {
    /// The job.
    pub job: JobId,
    /// Increases with each leader and with each job that the leader starts. It restarts when the
    /// masters are recovered.
    pub run: u64,
    /// How many times the job has been started or taken over.
    pub generation: Generation,
    /// The deployment within the generation.
    pub attempt: Attempt,
}

impl AttemptId {
    /// Decodes the attempt that a command addresses.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` if it is missing.
    pub(crate) fn from_wire(message: Option<&proto::Attempt>) -> Result<Self, Status> {
        let message =
            message.ok_or_else(|| Status::invalid_argument("the command names no attempt"))?;
        Ok(Self {
            job: JobId::new(&message.job_id),
            run: message.run,
            generation: Generation(message.generation),
            attempt: Attempt(message.attempt),
        })
    }

    /// Encodes the attempt, with the term of the leader that commands it.
    #[must_use]
    pub fn to_wire(&self, leader_epoch: u64) -> proto::Attempt {
        proto::Attempt {
            job_id: self.job.as_str().to_owned(),
            run: self.run,
            generation: self.generation.0,
            attempt: self.attempt.0,
            leader_epoch,
        }
    }
}

impl Ord for AttemptId {
    fn cmp(&self, other: &Self) -> Ordering {
        let age = |id: &Self| (timeline_start(id.generation.0), id.run, id.generation, id.attempt);
        (&self.job, age(self)).cmp(&(&other.job, age(other)))
    }
}

impl PartialOrd for AttemptId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for AttemptId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "job {}, generation {}, attempt {}", self.job, self.generation, self.attempt)
    }
}

pub(crate) fn task_from_wire(message: proto::TaskId) -> TaskId {
    TaskId { stage: StageId(message.stage), subtask: message.subtask as usize }
}

pub(crate) fn task_to_wire(task: TaskId) -> proto::TaskId {
    proto::TaskId { stage: task.stage.0, subtask: task.subtask as u32 }
}
