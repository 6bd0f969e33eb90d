//! Proposals that are not committed yet.

use std::collections::VecDeque;

use rainstorm_base::time::Instant;
use rainstorm_raft::{Index, Position};

use super::replica::Reply;
use crate::chunks::references::Pins;
use crate::error::{FsError, Result};
use crate::metadata::command::{Command, Operation, Request};

/// Requests that wait for their entry to be committed.
pub(super) struct Proposed {
    pub(super) at: Position,
    pub(super) since: Instant,
    pub(super) command: Command,
    pub(super) replies: Vec<Reply>,
    /// Protect the chunks until the records reference them.
    pub(super) _pins: Vec<Pins>,
}

/// This node's pending proposals, in log order.
#[derive(Default)]
pub(super) struct Proposals(VecDeque<Proposed>);

impl Proposals {
    pub(super) fn add(&mut self, proposed: Proposed) {
        self.0.push_back(proposed);
    }

    /// Returns the proposal that was committed at `at`, if any, and fails those that it supersedes.
    pub(super) fn take(&mut self, at: Position) -> Option<Proposed> {
        while self.0.front().is_some_and(|first| first.at.index <= at.index) {
            let first = self.0.pop_front()?;
            if first.at == at {
                return Some(first);
            }
            // An earlier proposal may have been committed as part of a snapshot.
            let is_replaced = first.at.index == at.index;
            let error = if is_replaced { FsError::NotLeading } else { FsError::Unsettled };
            answer(first.replies, &Err(error));
        }
        None
    }

    /// Fails the proposals from `index` on, which will never be committed.
    pub(super) fn refuse_from(&mut self, index: Index, error: &FsError) {
        let first = self.0.partition_point(|proposed| proposed.at.index < index);
        for refused in self.0.split_off(first) {
            answer(refused.replies, &Err(error.clone()));
        }
    }

    /// Fails old proposals with `Unsettled`. They may still be committed.
    pub(super) fn expire(&mut self, is_old: impl Fn(Instant) -> bool) {
        while let Some(first) = self.0.pop_front_if(|first| is_old(first.since)) {
            answer(first.replies, &Err(FsError::Unsettled));
        }
    }
}

pub(super) fn answer(replies: Vec<Reply>, outcome: &Result<()>) {
    for reply in replies {
        // The caller may have gone away.
        let _ = reply.send(outcome.clone());
    }
}

/// Returns the approximate size of a request in an entry.
pub(super) fn size_of_request(request: &Request) -> usize {
    match &request.operation {
        Operation::Put { record, .. } => record.tail.len(),
        Operation::Append { data, .. } => data.len(),
        Operation::Delete { path } => path.len(),
        _ => 0,
    }
}
