//! One open transaction: its uncommitted changes, its savepoints and its locks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_engine::batch::TARGET_BATCH_ROWS;
use rainstorm_engine::connector::filesystem::managed::{Part, Snapshot};
use rainstorm_engine::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_planner::transaction::Isolation;
use rainstorm_planner::write::WritePlan;
use rainstorm_timeline::{Definition, Timeline, Write, with_uncommitted};
use tokio::sync::watch;

use super::locks::Owner;
use crate::events::{Stop, with_state};
use crate::sql_state;

/// An open transaction.
#[derive(Debug)]
pub(in crate::script) struct Transaction {
    pub(super) id: String,
    pub(super) timeline: Arc<Timeline>,
    pub(in crate::script) locks: Arc<Owner>,
    /// Held by a statement that changes it. A cancelled statement may still be running when the next
    /// one arrives.
    pub(in crate::script) turn: tokio::sync::Mutex<()>,
    pub(super) activity: watch::Sender<Activity>,
    pub(super) state: Mutex<State>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Activity {
    /// The number of its running scripts, which includes open cursors and subscriptions.
    pub(super) running: usize,
    pub(super) idle_timeout: Option<Duration>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) is_repeatable: bool,
    /// Under REPEATABLE READ, the relations as its first statement found them, by their URLs.
    pub(super) pinned: Option<BTreeMap<String, Snapshot>>,
    pub(super) changes: Changes,
    savepoints: Vec<Savepoint>,
    /// Whether a statement has failed, or it has ended.
    is_aborted: bool,
    /// The number of its statements that have changed definitions.
    pub(super) definitions: usize,
    memory: Option<Reservation>,
}

/// The changes of each table, by its URL. Cheap to clone.
pub(super) type Changes = BTreeMap<String, TableChanges>;

#[derive(Debug, Clone)]
pub(super) struct TableChanges {
    pub(super) table: Arc<Definition>,
    /// Rows in memory, in the order of their statements.
    pub(super) parts: Vec<Part>,
    pub(super) is_update: bool,
    pub(super) has_versions: bool,
    /// The foreign commits that the table had at the first change.
    pub(super) foreign: u64,
}

#[derive(Debug, Clone, Default)]
struct Savepoint {
    name: String,
    changes: Changes,
    locks: usize,
    definitions: usize,
}

impl TableChanges {
    /// Appends a part. Parts of similar size are joined, so that they stay few.
    fn push(&mut self, part: Part) {
        self.parts.push(part);
        while let [.., earlier, last] = &self.parts[..]
            && earlier.rows() <= last.rows()
            && earlier.rows() + last.rows() <= TARGET_BATCH_ROWS as u64
        {
            let count = self.parts.len();
            let joined = Part::coalesce(self.parts.split_off(count - 2));
            self.parts.extend(joined);
            if self.parts.len() == count {
                return;
            }
        }
    }
}

impl Transaction {
    /// Fails if it accepts nothing but a rollback.
    pub(in crate::script) fn check_not_aborted(&self) -> Result<(), Stop> {
        if lock(&self.state).is_aborted { Err(aborted()) } else { Ok(()) }
    }

    pub(super) fn set_isolation(&self, isolation: Isolation) {
        lock(&self.state).is_repeatable = isolation == Isolation::RepeatableRead;
    }

    pub(in crate::script) fn is_repeatable(&self) -> bool {
        lock(&self.state).is_repeatable
    }

    /// Returns the rows of a table under REPEATABLE READ, with its own changes.
    pub(in crate::script) fn pinned(&self, url: &str) -> Option<Snapshot> {
        let pinned = lock(&self.state).pinned.as_ref()?.get(url).cloned();
        pinned.filter(|_| self.is_repeatable()).map(|rows| self.with_own_changes(rows))
    }

    pub(in crate::script) fn with_own_changes(&self, rows: Snapshot) -> Snapshot {
        match lock(&self.state).changes.get(rows.relation.url()) {
            Some(own) => with_uncommitted(rows, own.parts.clone()),
            None => rows,
        }
    }

    /// Adds the changes of a statement, whose parts must be in memory.
    pub(in crate::script) fn add(
        &self,
        plan: &WritePlan,
        write: Write,
        bytes_max: usize,
    ) -> Result<(), Stop> {
        let (url, mut state) = (plan.table.url(), lock(&self.state));
        let foreign = self.timeline.latest(url)?.files.foreign;
        for part in write.parts {
            let own = state.changes.entry(url.to_owned()).or_insert_with(|| TableChanges {
                table: Arc::clone(&plan.table),
                parts: Vec::new(),
                is_update: false,
                has_versions: plan.has_versions,
                foreign,
            });
            (own.table, own.is_update) =
                (Arc::clone(&plan.table), own.is_update || write.is_update);
            own.push(part);
        }
        let rows: u64 = state.changes.values().flat_map(|it| &it.parts).map(Part::bytes).sum();
        let bytes = rows as usize + self.locks.memory_bytes();
        check_size(bytes, bytes_max)?;
        state.memory = None;
        let budget = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT));
        state.memory = Some(budget.hold("Transaction", bytes)?);
        Ok(())
    }

    pub(super) fn set_savepoint(&self, name: String) {
        let (locks, mut state) = (self.locks.count(), lock(&self.state));
        let (changes, definitions) = (state.changes.clone(), state.definitions);
        state.savepoints.push(Savepoint { name, changes, locks, definitions });
    }

    /// Removes the savepoints after the last one with this name, and that one too unless it is `kept`.
    pub(super) fn release_savepoint(&self, name: &str, is_kept: bool) -> Result<(), Stop> {
        let savepoints = &mut lock(&self.state).savepoints;
        let Some(index) = savepoints.iter().rposition(|savepoint| savepoint.name == name) else {
            let message = format!("savepoint \"{name}\" does not exist");
            return Err(with_state(sql_state::INVALID_SAVEPOINT, message));
        };
        savepoints.truncate(index + usize::from(is_kept));
        Ok(())
    }

    /// Undoes everything since its last savepoint or its start, and sets whether it is aborted. Returns
    /// whether a statement since then has changed definitions.
    pub(in crate::script) fn rewind(&self, is_aborted: bool) -> bool {
        let mut state = lock(&self.state);
        let last = state.savepoints.last().cloned().unwrap_or_default();
        (state.changes, state.is_aborted) = (last.changes, is_aborted);
        self.locks.release(last.locks);
        state.definitions > last.definitions
    }

    /// Drops all that it holds, and returns whether it has changed definitions.
    pub(super) fn end(&self) -> bool {
        let ended = State { is_aborted: true, ..State::default() };
        let state = std::mem::replace(&mut *lock(&self.state), ended);
        self.locks.release(0);
        state.definitions > 0
    }
}

pub(super) fn aborted() -> Stop {
    let message = "current transaction is aborted, commands ignored until end of transaction block";
    with_state(sql_state::IN_FAILED_TRANSACTION, message.to_owned())
}

/// Fails if a transaction would need more than its limit.
pub(in crate::script) fn check_size(bytes: usize, bytes_max: usize) -> Result<(), Stop> {
    if bytes <= bytes_max {
        return Ok(());
    }
    let message = format!(
        "the changes of this transaction exceed its limit of {bytes_max} bytes; raise \
         'transaction.size-limit', or run the statement outside a transaction, where it is atomic too"
    );
    Err(with_state(sql_state::LIMIT_EXCEEDED, message))
}
