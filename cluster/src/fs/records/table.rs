//! All records of a node, in memory and in the order of their paths.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use super::command::{Command, Condition, Operation, Request};
use super::recent::Recent;
use super::record::Record;
use crate::fs::chunks::references::References;
use crate::fs::error::{FsError, Result};
use crate::ring::epoch::Epoch;

/// How much time may pass between two commands, as far as it matters. More is taken for a leader's clock that was
/// set.
const STEP_MAX_MS: i64 = 60_000;

/// Records by path.
pub(crate) type Records = BTreeMap<Arc<str>, Arc<Record>>;

/// All that the log says so far.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    pub(crate) records: Records,
    /// The newest time of a command.
    pub(crate) now_ms: i64,
    /// The time that has passed from command to command, which no clock that is set makes longer.
    pub(crate) passed_ms: i64,
    pub(crate) recent: Recent,
    /// Who has chunks.
    pub(crate) epoch: Arc<Epoch>,
}

/// The records, with the references that they hold to chunks.
#[derive(Debug)]
pub(crate) struct Table {
    state: RwLock<State>,
    references: Arc<References>,
}

/// One page of a listing of a directory.
#[derive(Debug, Default)]
pub(crate) struct DirectoryListing {
    pub(crate) files: Vec<(Arc<str>, Arc<Record>)>,
    pub(crate) directories: Vec<String>,
}

impl Table {
    pub(crate) fn new(state: State, references: Arc<References>) -> Self {
        references.add(state.records.values().flat_map(|record| record.chunks()));
        Self { state: RwLock::new(state), references }
    }

    /// Returns a path's record.
    pub(crate) fn get(&self, path: &str) -> Result<Arc<Record>> {
        self.with(path, Arc::clone)
    }

    /// Calls `use_record` while the record is sure to stay, so that its chunks can be pinned.
    ///
    /// # Errors
    /// `NotFound`.
    pub(crate) fn with<T>(
        &self,
        path: &str,
        use_record: impl FnOnce(&Arc<Record>) -> T,
    ) -> Result<T> {
        let state = self.state();
        let record = state.records.get(path);
        record.map(use_record).ok_or_else(|| FsError::NotFound { path: path.to_owned() })
    }

    /// Does what a command says, and tells for each of its requests what came of it.
    pub(crate) fn apply(&self, command: Command) -> Vec<Result<()>> {
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        let Command { now_ms, requests } = command;
        state.passed_ms += now_ms.saturating_sub(state.now_ms).clamp(0, STEP_MAX_MS);
        state.now_ms = state.now_ms.max(now_ms);
        let mut writer = Writer { state: &mut state, references: &self.references };
        requests.into_iter().map(|request| writer.apply(request)).collect()
    }

    /// Takes what another node knows in the place of all that is known here.
    pub(crate) fn replace(&self, state: State) {
        let mut before = self.state.write().unwrap_or_else(PoisonError::into_inner);
        // First what comes: chunks that stay are never without a reference.
        self.references.add(state.records.values().flat_map(|record| record.chunks()));
        let before = std::mem::replace(&mut *before, state);
        self.references.remove(before.records.values().flat_map(|record| record.chunks()));
    }

    /// Returns a copy of all that the log says so far.
    pub(crate) fn copy(&self) -> State {
        self.state().clone()
    }

    /// Returns up to `limit` files below a directory whose paths come after `after`, in order.
    pub(crate) fn page(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Vec<(Arc<str>, Arc<Record>)> {
        let below = directory_prefix(prefix);
        let start = match after {
            Some(after) if after >= below.as_str() => Bound::Excluded(after),
            _ => Bound::Included(below.as_str()),
        };
        self.state()
            .records
            .range::<str, _>((start, Bound::Unbounded))
            .take_while(|(path, _)| path.starts_with(&below))
            .take(limit)
            .map(|(path, record)| (Arc::clone(path), Arc::clone(record)))
            .collect()
    }

    /// Lists what lies directly in a directory, stepping over what lies deeper.
    pub(crate) fn directory(&self, prefix: &str) -> DirectoryListing {
        let below = directory_prefix(prefix);
        let state = self.state();
        let records = &state.records;
        let mut listing = DirectoryListing::default();
        let mut start = Bound::Included(below.clone());
        loop {
            let from = start.as_ref().map(String::as_str);
            let Some((path, record)) = records.range::<str, _>((from, Bound::Unbounded)).next()
            else {
                return listing;
            };
            let Some(rest) = path.strip_prefix(&below) else { return listing };
            if let Some((directory, _)) = rest.split_once('/') {
                let directory = format!("{below}{directory}");
                // '0' follows '/': the first path that is not inside the directory.
                start = Bound::Included(format!("{directory}0"));
                listing.directories.push(directory);
            } else {
                listing.files.push((Arc::clone(path), Arc::clone(record)));
                start = Bound::Excluded(path.to_string());
            }
        }
    }

    /// Returns who has chunks.
    pub(crate) fn epoch(&self) -> Arc<Epoch> {
        Arc::clone(&self.state().epoch)
    }

    /// Returns the newest time of a command.
    pub(crate) fn now_ms(&self) -> i64 {
        self.state().now_ms
    }

    fn state(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Changes records, and moves the references to chunks along.
struct Writer<'a> {
    state: &'a mut State,
    references: &'a References,
}

impl Writer<'_> {
    fn apply(&mut self, request: Request) -> Result<()> {
        let Request { id, operation } = request;
        if self.state.recent.contains(id) {
            // Once more, because its first answer was lost.
            return Ok(());
        }
        let last_modified_ms = self.state.now_ms;
        match operation {
            Operation::Put { path, record, condition } => {
                self.put(path, Record { last_modified_ms, ..record }, &condition)?;
            }
            Operation::Delete { path } => self.set(path, None),
            Operation::Copy { from, to, create, remove } => {
                let missing = || FsError::NotFound { path: from.to_string() };
                let source = self.state.records.get(&from).ok_or_else(missing)?;
                let record = Record { etag: id, last_modified_ms, ..(**source).clone() };
                let condition = if create { Condition::Absent } else { Condition::Always };
                self.put(Arc::clone(&to), record, &condition)?;
                if remove && from != to {
                    self.set(from, None);
                }
            }
            Operation::Epoch(epoch) => {
                if epoch.number != self.state.epoch.number + 1 {
                    let text = format!("epoch {} comes too late", epoch.number);
                    return Err(FsError::Invalid(text));
                }
                self.state.epoch = Arc::new(epoch);
            }
        }
        self.state.recent.note(id, self.state.passed_ms);
        Ok(())
    }

    fn put(&mut self, path: Arc<str>, record: Record, condition: &Condition) -> Result<()> {
        let current = self.state.records.get(&path);
        if current.is_some_and(|current| current.etag == record.etag) {
            // Kept in mind by the record where it is not by the request.
            return Ok(());
        }
        check_condition(&path, current.map(|current| &**current), condition)?;
        self.set(path, Some(Arc::new(record)));
        Ok(())
    }

    fn set(&mut self, path: Arc<str>, record: Option<Arc<Record>>) {
        let before = match record {
            Some(record) => {
                self.references.add(record.chunks());
                self.state.records.insert(path, record)
            }
            None => self.state.records.remove(&path),
        };
        if let Some(before) = before {
            self.references.remove(before.chunks());
        }
    }
}

/// Checks what must hold of a path before it is written.
///
/// # Errors
/// `AlreadyExists`, `Precondition`.
pub(crate) fn check_condition(
    path: &str,
    current: Option<&Record>,
    condition: &Condition,
) -> Result<()> {
    let precondition = |reason| FsError::Precondition { path: path.to_owned(), reason };
    match (condition, current) {
        (Condition::Always, _) | (Condition::Absent, None) => Ok(()),
        (Condition::Absent, Some(_)) => Err(FsError::AlreadyExists { path: path.to_owned() }),
        (Condition::Etag(_), None) => Err(precondition("it does not exist".to_owned())),
        (Condition::Etag(etag), Some(current)) => {
            let found = current.etag_text();
            if *etag == found {
                return Ok(());
            }
            Err(precondition(format!("its etag is {found}, not {etag}")))
        }
    }
}

fn directory_prefix(prefix: &str) -> String {
    if prefix.is_empty() { String::new() } else { format!("{prefix}/") }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use uuid::Uuid;

    use super::*;
    use crate::fs::records::record::Content;

    fn empty_record() -> Record {
        Record {
            etag: Uuid::nil(),
            size: 0,
            last_modified_ms: 0,
            content: Content::Inline(Bytes::new()),
            attributes: Vec::new(),
        }
    }

    fn table(paths: &[&str]) -> Table {
        let record = Arc::new(empty_record());
        let records = paths.iter().map(|path| (Arc::from(*path), Arc::clone(&record)));
        Table::new(State { records: records.collect(), ..State::default() }, Arc::default())
    }

    fn page(table: &Table, prefix: &str, after: Option<&str>) -> Vec<String> {
        table.page(prefix, after, 10).into_iter().map(|(path, _)| path.to_string()).collect()
    }

    #[test]
    fn a_leader_whose_clock_is_set_makes_nobody_forget_a_request() {
        const HOURS: i64 = 6 * 60 * 60 * 1000;
        let table = table(&["a"]);
        let delete = Request::new(Operation::Delete { path: "a".into() });
        let at = |now_ms, request: &Request| Command { now_ms, requests: vec![request.clone()] };
        table.apply(at(HOURS, &delete));
        let record = empty_record();
        let put = Operation::Put { path: "a".into(), record, condition: Condition::Always };
        table.apply(at(2 * HOURS, &Request::new(put)));
        table.apply(at(2 * HOURS, &delete));
        assert!(
            table.get("a").is_ok(),
            "what comes twice is done once, and not to what came after it"
        );
        let mut now_ms = 2 * HOURS;
        for _ in 0..12 {
            now_ms += STEP_MAX_MS;
            table.apply(at(now_ms, &Request::new(Operation::Delete { path: "b".into() })));
        }
        assert!(!table.copy().recent.contains(delete.id), "time passes all the same");
    }

    #[test]
    fn a_prefix_is_whole_segments() {
        let table = table(&["a", "a-b", "a/b", "a/b/c", "a0", "b"]);
        assert_eq!(page(&table, "a", None), ["a/b", "a/b/c"]);
        assert_eq!(page(&table, "a", Some("a/b")), ["a/b/c"]);
        assert_eq!(page(&table, "a", Some("a")), ["a/b", "a/b/c"]);
        assert_eq!(page(&table, "", Some("a/b/c")), ["a0", "b"]);
        assert_eq!(page(&table, "a/b/c", None), Vec::<String>::new());
    }

    #[test]
    fn a_directory_lists_files_and_directories_once() {
        let table = table(&["a/b/1", "a/b/2", "a/b-c/3", "a/d", "a/b", "e"]);
        let listing = table.directory("a");
        let files: Vec<_> = listing.files.iter().map(|(path, _)| &**path).collect();
        assert_eq!(files, ["a/b", "a/d"]);
        assert_eq!(listing.directories, ["a/b-c", "a/b"]);
    }
}
