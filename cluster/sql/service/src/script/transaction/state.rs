//! One open transaction: its uncommitted changes, its savepoints and its locks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_catalog::Catalog;
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_core::time::TimestampMs;
use rainstorm_planner::transaction::Isolation;
use rainstorm_planner::write::WritePlan;
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::{
    Definition, Timeline, Write, WriteMark, WriteWatch, WrittenRows, with_uncommitted,
};
use tokio::sync::watch;

use crate::events::{Stop, with_state};
use crate::session::locks::{LOCK_BYTES, Owner};
use crate::session::uncommitted::{Definitions, Uncommitted};
use crate::sql_state;

/// An open transaction.
#[derive(Debug)]
pub(in crate::script) struct Transaction {
    pub(in crate::script) id: String,
    pub(in crate::script) is_implicit: bool,
    pub(super) began_ms: TimestampMs,
    pub(super) timeline: Arc<Timeline>,
    /// Keeps the writes with which it may conflict.
    pub(super) watch: Arc<WriteWatch>,
    pub(in crate::script) locks: Arc<Owner>,
    /// Held by a statement that changes it. A cancelled statement may still be running when the next
    /// one arrives.
    pub(in crate::script) turn: tokio::sync::Mutex<()>,
    pub(super) activity: watch::Sender<Activity>,
    pub(super) state: Mutex<State>,
    /// Locked after `state`.
    pub(super) definitions: Arc<Definitions>,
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
    pub(super) pinned: Option<BTreeMap<String, Pinned>>,
    /// The pins that TRUNCATE has replaced, oldest first.
    replaced_pins: Vec<(String, Pinned)>,
    pub(super) changes: Changes,
    /// The rows that each statement has removed or replaced, with the mark at which it has locked them.
    written: Vec<(WrittenRows, WriteMark)>,
    written_bytes: usize,
    savepoints: Vec<Savepoint>,
    /// Whether a statement has failed, or it has ended.
    is_aborted: bool,
    /// The number of its statements whose effects a rollback does not undo.
    pub(super) permanent: usize,
    /// The temporary objects of its session before each of its changes to them.
    pub(super) temporaries: Vec<Catalog>,
    pub(super) undone: Undone,
    memory: Option<Reservation>,
}

/// What rollbacks have left to undo outside the transaction.
#[derive(Debug, Default)]
pub(super) struct Undone {
    /// The temporary objects that its session must get back.
    pub(super) temporary: Option<Catalog>,
    /// The directories of the tables that it had created.
    pub(super) directories: Vec<String>,
}

/// A relation under REPEATABLE READ.
#[derive(Debug, Clone)]
pub(super) struct Pinned {
    pub(super) rows: Snapshot,
    /// The rows have all writes up to this mark.
    pub(super) mark: WriteMark,
}

/// The changes of each table, by its URL. Cheap to clone.
pub(super) type Changes = BTreeMap<String, TableChanges>;

#[derive(Debug, Clone)]
pub(super) struct TableChanges {
    pub(super) table: Arc<Definition>,
    /// In the order of their statements. Only a table that the transaction has to itself has files among them.
    pub(super) parts: Vec<Part>,
    pub(super) is_update: bool,
    pub(super) has_versions: bool,
    pub(super) is_enforced: bool,
    /// The foreign commits that the table had at the first change.
    pub(super) foreign: u64,
}

#[derive(Debug, Clone, Default)]
struct Savepoint {
    name: String,
    changes: Changes,
    written: usize,
    replaced_pins: usize,
    locks: usize,
    permanent: usize,
    temporaries: usize,
    definitions: Option<Uncommitted>,
}

impl State {
    /// Returns the memory of its changes.
    fn changed_bytes(&self) -> usize {
        let parts = self.changes.values().flat_map(|own| &own.parts);
        let rows: u64 = parts.filter(|part| matches!(part, Part::Rows(_))).map(Part::bytes).sum();
        rows as usize + self.written_bytes
    }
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
    pub(super) fn new(
        id: String,
        timeline: Arc<Timeline>,
        locks: Arc<Owner>,
        began_ms: TimestampMs,
    ) -> Self {
        Self {
            id,
            is_implicit: false,
            began_ms,
            watch: Arc::new(timeline.recent_writes().watch()),
            timeline,
            locks,
            turn: tokio::sync::Mutex::default(),
            activity: watch::Sender::default(),
            state: Mutex::default(),
            definitions: Arc::default(),
        }
    }

    /// Returns an explicit transaction that takes over its changes and its locks.
    pub(super) fn made_explicit(&self, id: String) -> Self {
        Self {
            watch: Arc::clone(&self.watch),
            definitions: Arc::new(Mutex::new(lock(&self.definitions).take())),
            state: Mutex::new(std::mem::take(&mut *lock(&self.state))),
            ..Self::new(id, Arc::clone(&self.timeline), Arc::clone(&self.locks), self.began_ms)
        }
    }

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
        pinned.filter(|_| self.is_repeatable()).map(|pinned| self.with_own_changes(pinned.rows))
    }

    /// Under REPEATABLE READ, returns whether others have written one of these rows since its snapshot.
    pub(in crate::script) fn conflicts(&self, url: &str, written: &WrittenRows) -> bool {
        let state = lock(&self.state);
        let pinned = state.pinned.as_ref().and_then(|pins| pins.get(url));
        state.is_repeatable
            && pinned.is_some_and(|pinned| self.watch.conflicts(written, pinned.mark))
    }

    /// Gives it later rows of some relations, until it is rewound.
    pub(super) fn replace_pins(&self, snapshots: BTreeMap<String, Snapshot>, mark: WriteMark) {
        let state = &mut *lock(&self.state);
        for (url, rows) in snapshots {
            let old =
                state.pinned.get_or_insert_default().insert(url.clone(), Pinned { rows, mark });
            state.replaced_pins.extend(old.map(|old| (url, old)));
        }
    }

    pub(super) fn changed_tables(&self) -> Vec<Arc<Definition>> {
        lock(&self.state).changes.values().map(|own| Arc::clone(&own.table)).collect()
    }

    /// Returns whether it can hold and lock this many more rows, which have this size.
    pub(in crate::script) fn has_room(&self, rows: usize, bytes: usize, bytes_max: usize) -> bool {
        let more = bytes + rows * LOCK_BYTES;
        let held = self.locks.count() * LOCK_BYTES + lock(&self.state).changed_bytes();
        held + more <= bytes_max && reserve(more).is_ok()
    }

    pub(in crate::script) fn with_own_changes(&self, mut rows: Snapshot) -> Snapshot {
        if let Some(own) = self.definition_of(rows.relation.url()) {
            rows.relation = own;
        }
        match lock(&self.state).changes.get(rows.relation.url()) {
            Some(own) => with_uncommitted(rows, own.parts.clone()),
            None => rows,
        }
    }

    /// Adds the changes of a statement.
    pub(in crate::script) fn add(
        &self,
        plan: &WritePlan,
        write: Write,
        written: WrittenRows,
        bytes_max: usize,
    ) -> Result<(), Stop> {
        let (url, mut state) = (plan.table.url(), lock(&self.state));
        let foreign = self.timeline.latest_files(url)?.1.foreign;
        for part in write.parts {
            let own = state.changes.entry(url.to_owned()).or_insert_with(|| TableChanges {
                table: Arc::clone(&plan.table),
                parts: Vec::new(),
                is_update: false,
                has_versions: plan.has_versions,
                is_enforced: plan.is_enforced,
                foreign,
            });
            (own.table, own.is_update) =
                (Arc::clone(&plan.table), own.is_update || write.is_update);
            own.push(part);
        }
        if !written.is_empty() {
            state.written_bytes += written.memory_bytes();
            state.written.push((written, self.watch.mark()));
        }
        let bytes = state.changed_bytes() + self.locks.count() * LOCK_BYTES;
        check_size(bytes, bytes_max)?;
        state.memory = None;
        state.memory = Some(reserve(bytes)?);
        Ok(())
    }

    pub(super) fn set_savepoint(&self, name: String) {
        let locks = self.locks.count();
        let state = &mut *lock(&self.state);
        state.savepoints.push(Savepoint {
            name,
            changes: state.changes.clone(),
            written: state.written.len(),
            replaced_pins: state.replaced_pins.len(),
            locks,
            permanent: state.permanent,
            temporaries: state.temporaries.len(),
            definitions: lock(&self.definitions).clone(),
        });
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
    /// whether a statement since then has had a permanent effect.
    pub(in crate::script) fn rewind(&self, is_aborted: bool) -> bool {
        let state = &mut *lock(&self.state);
        let last = state.savepoints.last().cloned().unwrap_or_default();
        (state.changes, state.is_aborted) = (last.changes, is_aborted);
        for (undone, _) in state.written.drain(last.written..) {
            state.written_bytes -= undone.memory_bytes();
        }
        let replaced = state.replaced_pins.split_off(last.replaced_pins);
        if let Some(pins) = &mut state.pinned {
            pins.extend(replaced.into_iter().rev());
        }
        self.undo_definitions(state, last.definitions, last.temporaries);
        self.locks.release(last.locks);
        state.permanent > last.permanent
    }

    /// Returns to earlier definitions, and notes what is left to undo.
    fn undo_definitions(&self, state: &mut State, kept: Option<Uncommitted>, temporaries: usize) {
        let mut definitions = lock(&self.definitions);
        if let Some(undone) = definitions.take() {
            let is_kept = |url: &&String| {
                undone.base.catalog.user_of(url).is_some()
                    || kept.as_ref().is_some_and(|kept| kept.tables.contains_key(*url))
            };
            state
                .undone
                .directories
                .extend(undone.created.iter().filter(|url| !is_kept(url)).cloned());
        }
        *definitions = kept;
        let first = state.temporaries.drain(temporaries.min(state.temporaries.len())..).next();
        state.undone.temporary = first.or(state.undone.temporary.take());
    }

    pub(in crate::script) fn has_definitions(&self) -> bool {
        lock(&self.definitions).is_some()
    }

    /// Returns the uncommitted definition of a table, if it has created or altered that.
    pub(in crate::script) fn definition_of(&self, url: &str) -> Option<Arc<Definition>> {
        lock(&self.definitions).as_ref()?.tables.get(url).cloned()
    }

    /// Takes what its commit writes.
    pub(super) fn take_changes(&self) -> (Changes, Vec<(WrittenRows, WriteMark)>) {
        let state = &mut *lock(&self.state);
        state.savepoints.clear();
        (std::mem::take(&mut state.changes), std::mem::take(&mut state.written))
    }

    /// Drops all that it holds, and returns whether one of its statements has had a permanent effect.
    pub(super) fn end(&self) -> bool {
        let permanent = {
            let state = &mut *lock(&self.state);
            self.undo_definitions(state, None, 0);
            let ended = State {
                is_aborted: true,
                undone: std::mem::take(&mut state.undone),
                ..State::default()
            };
            std::mem::replace(state, ended).permanent
        };
        self.locks.release(0);
        permanent > 0
    }
}

fn reserve(bytes: usize) -> rainstorm_core::Result<Reservation> {
    Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("Transaction", bytes)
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
