//! What was asked for and is not decided yet.

use std::collections::VecDeque;

use rainstorm_base::time::Instant;
use rainstorm_raft::{Index, Position};

use super::replica::Reply;
use crate::chunks::references::Pins;
use crate::error::{FsError, Result};
use crate::metadata::command::{Command, Operation, Request};

/// Requests that wait for their entry to be decided.
pub(super) struct Proposed {
    pub(super) at: Position,
    pub(super) since: Instant,
    pub(super) command: Command,
    pub(super) replies: Vec<Reply>,
    /// Keep chunks until their records refer to them.
    pub(super) _pins: Vec<Pins>,
}

/// All that this node has proposed, in the order of the entries.
#[derive(Default)]
pub(super) struct Proposals(VecDeque<Proposed>);

impl Proposals {
    pub(super) fn add(&mut self, proposed: Proposed) {
        self.0.push_back(proposed);
    }

    /// Returns what was proposed at a place of the log, where that was decided. What others did not take is
    /// answered.
    pub(super) fn take(&mut self, at: Position) -> Option<Proposed> {
        while self.0.front().is_some_and(|first| first.at.index <= at.index) {
            let first = self.0.pop_front()?;
            if first.at == at {
                return Some(first);
            }
            // What a snapshot brought here may be among it.
            let is_replaced = first.at.index == at.index;
            let error = if is_replaced { FsError::NotLeading } else { FsError::Unsettled };
            answer(first.replies, &Err(error));
        }
        None
    }

    /// Answers what will not be decided.
    pub(super) fn refuse_from(&mut self, index: Index, error: &FsError) {
        let first = self.0.partition_point(|proposed| proposed.at.index < index);
        for refused in self.0.split_off(first) {
            answer(refused.replies, &Err(error.clone()));
        }
    }

    /// Answers what was asked too long ago. It may still be decided.
    pub(super) fn expire(&mut self, is_old: impl Fn(Instant) -> bool) {
        while let Some(first) = self.0.pop_front_if(|first| is_old(first.since)) {
            answer(first.replies, &Err(FsError::Unsettled));
        }
    }
}

pub(super) fn answer(replies: Vec<Reply>, outcome: &Result<()>) {
    for reply in replies {
        // A caller that went away does not need its answer.
        let _ = reply.send(outcome.clone());
    }
}

/// Returns how much of an entry a request takes, roughly.
pub(super) fn size_of_request(request: &Request) -> usize {
    match &request.operation {
        Operation::Put { record, .. } => record.tail.len(),
        Operation::Append { data, .. } => data.len(),
        _ => 0,
    }
}
