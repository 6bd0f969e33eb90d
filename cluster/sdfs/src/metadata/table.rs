//! The replicated state machine: all records, in memory.

use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use rainstorm_raft::Index;
use tokio::sync::watch;

use super::apply::Writer;
use super::command::{Command, Condition, RequestId};
use super::deduplication::RecentRequests;
use super::history::History;
use super::map::Records;
use super::record::Record;
use crate::chunks::references::{Pins, References};
use crate::error::{FsError, Result};
use crate::ring::layout::RingLayout;

/// The maximum log time that passes between two commands. A larger step counts as a clock jump.
const STEP_MAX_MS: i64 = 60_000;

/// The state after the applied commands. The cost of a clone does not grow with the records.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    /// The index of the last applied command.
    pub(crate) index: Index,
    pub(crate) records: Records,
    /// The latest timestamp of any command.
    pub(crate) now_ms: i64,
    /// The log time: the sum of the steps between commands, each capped against clock jumps.
    pub(crate) passed_ms: i64,
    pub(crate) recent: RecentRequests,
    /// The current ring layout.
    pub(crate) layout: Arc<RingLayout>,
}

/// The records, with the references that they hold to chunks.
#[derive(Debug)]
pub(crate) struct Table {
    state: RwLock<State>,
    history: watch::Sender<History>,
    references: Arc<References>,
}

impl Table {
    pub(crate) fn new(state: State, references: Arc<References>) -> Self {
        state.records.files().for_each(|(_, record)| references.add(&record.chunks));
        let history = watch::Sender::new(History::after(state.index));
        Self { state: RwLock::new(state), history, references }
    }

    /// Returns a path's record, with pins that protect its chunks even if it is replaced.
    ///
    /// # Errors
    /// `NotFound`.
    pub(crate) fn get(&self, path: &str) -> Result<(Arc<Record>, Pins)> {
        let state = self.state();
        let record =
            state.records.get(path).ok_or_else(|| FsError::NotFound { path: path.to_owned() })?;
        Ok((Arc::clone(record), self.references.pin(record.chunks.ids())))
    }

    /// Rejects a new write early if it would fail as the next command.
    ///
    /// # Errors
    /// `AlreadyExists`, `Precondition`, `Expired`.
    pub(crate) fn check(&self, id: RequestId, path: &str, condition: &Condition) -> Result<()> {
        let state = self.state();
        match state.recent.outcome(id)? {
            Some(_) => Ok(()),
            None => condition.check(path, state.records.get(path).map(Arc::as_ref)),
        }
    }

    /// Returns whether a request has already been applied.
    ///
    /// # Errors
    /// `Expired`.
    pub(crate) fn has_answered(&self, id: RequestId) -> Result<bool> {
        Ok(self.state().recent.outcome(id)?.is_some())
    }

    /// Applies the command at `index`, and returns the result of each of its requests.
    pub(crate) fn apply(&self, index: Index, command: Command) -> Vec<Result<()>> {
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        let Command { now_ms, requests } = command;
        state.index = index;
        state.passed_ms += now_ms.saturating_sub(state.now_ms).clamp(0, STEP_MAX_MS);
        state.now_ms = state.now_ms.max(now_ms);
        let mut results = Vec::new();
        self.history.send_modify(|history| {
            let mut writer = Writer { state: &mut state, history, references: &self.references };
            results.extend(requests.into_iter().map(|request| writer.apply(request)));
        });
        results
    }

    /// Replaces the state with a snapshot.
    pub(crate) fn replace(&self, state: State) {
        // Add the new references first, so that a surviving chunk is never unreferenced.
        state.records.files().for_each(|(_, record)| self.references.add(&record.chunks));
        self.history.send_replace(History::after(state.index));
        let before = std::mem::replace(
            &mut *self.state.write().unwrap_or_else(PoisonError::into_inner),
            state,
        );
        before.records.files().for_each(|(_, record)| self.references.remove(&record.chunks));
    }

    /// Returns a copy of the state.
    pub(crate) fn copy(&self) -> State {
        self.state().clone()
    }

    /// Returns a snapshot of the records, and its index.
    pub(crate) fn records(&self) -> (Records, Index) {
        let state = self.state();
        (state.records.clone(), state.index)
    }

    /// Returns a watch of the recent changes.
    pub(crate) fn history(&self) -> watch::Receiver<History> {
        self.history.subscribe()
    }

    /// Returns the total size of the inline content.
    pub(crate) fn inline_bytes(&self) -> u64 {
        self.state().records.inline_bytes()
    }

    /// Returns a generous estimate of a snapshot's size.
    pub(crate) fn snapshot_bytes(&self) -> u64 {
        const RECORD_BYTES: u64 = 300;
        const REQUEST_BYTES: u64 = 40;
        let State { records, recent, .. } = &*self.state();
        records.inline_bytes()
            + RECORD_BYTES * records.len() as u64
            + REQUEST_BYTES * recent.iter().len() as u64
    }

    /// Returns the current ring layout.
    pub(crate) fn layout(&self) -> Arc<RingLayout> {
        Arc::clone(&self.state().layout)
    }

    /// Returns the latest timestamp of any command.
    pub(crate) fn now_ms(&self) -> i64 {
        self.state().now_ms
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunks::list::ChunkList;
    use crate::metadata::command::{Operation, Request};

    fn table() -> Table {
        Table::new(State::default(), Arc::default())
    }

    fn apply(table: &Table, now_ms: i64, request: &Request) -> Result<()> {
        table
            .apply(table.records().1 + 1, Command { now_ms, requests: vec![request.clone()] })
            .remove(0)
    }

    fn put(content: &'static str, condition: Condition) -> Request {
        Request::new(Operation::Put {
            path: "a".into(),
            record: Record::inline(content),
            condition,
        })
    }

    fn delete() -> Request {
        Request::new(Operation::Delete { path: "a".into() })
    }

    #[test]
    fn a_clock_jump_on_the_leader_neither_evicts_requests_nor_reverses_time() {
        const HOURS: i64 = 6 * 60 * 60 * 1000;
        let (table, delete) = (table(), delete());
        apply(&table, HOURS, &delete).unwrap();
        apply(&table, 2 * HOURS, &put("1", Condition::Always)).unwrap();
        apply(&table, 0, &put("2", Condition::Always)).unwrap();
        apply(&table, 2 * HOURS, &delete).unwrap();
        assert_eq!(table.get("a").unwrap().0.last_modified_ms, 2 * HOURS);
    }

    #[test]
    fn a_request_that_was_refused_stays_refused() {
        let (table, create) = (table(), put("second", Condition::Absent));
        apply(&table, 0, &put("first", Condition::Absent)).unwrap();
        for _ in 0..2 {
            assert!(matches!(apply(&table, 0, &create), Err(FsError::AlreadyExists { .. })));
            apply(&table, 0, &delete()).unwrap();
        }
    }

    #[test]
    fn a_spill_leaves_what_was_appended_meanwhile_and_a_file_that_was_replaced() {
        let append = Request::new(Operation::Append { path: "a".into(), data: "storm".into() });
        for (between, tail) in
            [(append, "storm"), (put("snowstorm", Condition::Always), "snowstorm")]
        {
            let table = table();
            apply(&table, 0, &put("rain", Condition::Always)).unwrap();
            let fingerprint = table.get("a").unwrap().0.fingerprint(4).unwrap();
            apply(&table, 0, &between).unwrap();
            let spill = Operation::Spill {
                path: "a".into(),
                length: 4,
                fingerprint,
                chunks: ChunkList::default(),
            };
            apply(&table, 0, &Request::new(spill)).unwrap();
            assert_eq!(table.get("a").unwrap().0.tail, tail);
        }
    }
}
