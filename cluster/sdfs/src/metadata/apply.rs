//! Applies requests. The result depends only on the log, so all masters have the same records.

use std::sync::Arc;

use uuid::Uuid;

use super::command::{Condition, Operation, Request};
use super::deduplication::{CompletedRequest, Outcome};
use super::history::{Change, History};
use super::record::Record;
use super::table::State;
use crate::chunks::references::References;
use crate::error::{FsError, Result};

/// Changes records and updates the reference counts of their chunks.
pub(super) struct Writer<'a> {
    pub(super) state: &'a mut State,
    pub(super) history: &'a mut History,
    pub(super) references: &'a References,
}

impl Writer<'_> {
    /// Applies a request, unless it is a duplicate.
    pub(super) fn apply(&mut self, Request { id, operation }: Request) -> Result<()> {
        if let Some(outcome) = self.state.recent.outcome(id)? {
            return answer_again(outcome, &operation);
        }
        let result = self.perform(id.uuid, operation);
        // Failures are recorded too: a delayed duplicate must not succeed.
        let outcome = match result {
            Ok(()) => Outcome::Done,
            Err(FsError::NotFound { .. }) => Outcome::NotFound,
            Err(FsError::AlreadyExists { .. }) => Outcome::AlreadyExists,
            Err(_) => Outcome::Precondition,
        };
        let (index, at_ms) = (self.state.index, self.state.passed_ms);
        self.state.recent.note(CompletedRequest { id: id.uuid, index, at_ms, outcome });
        result
    }

    fn perform(&mut self, etag: Uuid, operation: Operation) -> Result<()> {
        match operation {
            Operation::Put { path, record, condition } => {
                condition.check(&path, self.get(&path))?;
                self.write(path, record, 0);
            }
            Operation::Delete { path } => self.delete(path),
            Operation::Copy { from, to, create, remove } => {
                let missing = || FsError::NotFound { path: from.to_string() };
                let record = Record { etag, ..self.get(&from).ok_or_else(missing)?.clone() };
                let condition = if create { Condition::Absent } else { Condition::Always };
                condition.check(&to, self.get(&to))?;
                self.write(Arc::clone(&to), record, 0);
                if remove && from != to {
                    self.delete(from);
                }
            }
            Operation::Append { path, data } => {
                let before = self.get(&path).cloned().unwrap_or_default();
                let (start, size) = (before.size, before.size + data.len() as u64);
                let tail = [&before.tail[..], &data[..]].concat().into();
                self.write(path, Record { etag, size, tail, ..before }, start);
            }
            Operation::Spill { path, length, fingerprint, chunks } => {
                if let Some(before) = self.get(&path)
                    && before.fingerprint(length as usize) == Some(fingerprint)
                {
                    let tail = before.tail[length as usize..].to_vec().into();
                    self.set(path, Record { chunks, tail, ..before.clone() });
                }
            }
            Operation::SetLayout(layout) => {
                if layout.number != self.state.layout.number + 1 {
                    return Err(FsError::Invalid(format!(
                        "ring layout {} is out of date",
                        layout.number
                    )));
                }
                self.state.layout = Arc::new(layout);
            }
        }
        Ok(())
    }

    fn get(&self, path: &str) -> Option<&Record> {
        self.state.records.get(path).map(Arc::as_ref)
    }

    /// Sets a record whose bytes are new from `start` on.
    fn write(&mut self, path: Arc<str>, record: Record, start: u64) {
        let (index, written) = (self.state.index, Some(start..record.size));
        self.history.push(Change { index, path: Arc::clone(&path), written });
        self.set(path, Record { last_modified_ms: self.state.now_ms, ..record });
    }

    fn set(&mut self, path: Arc<str>, record: Record) {
        self.references.add(&record.chunks);
        if let Some(before) = self.state.records.insert(path, Arc::new(record)) {
            self.references.remove(&before.chunks);
        }
    }

    fn delete(&mut self, path: Arc<str>) {
        if let Some(before) = self.state.records.remove(&path) {
            self.references.remove(&before.chunks);
            self.history.push(Change { index: self.state.index, path, written: None });
        }
    }
}

fn answer_again(outcome: Outcome, operation: &Operation) -> Result<()> {
    let (source, target) = match operation {
        Operation::Put { path, .. } => (&**path, &**path),
        Operation::Copy { from, to, .. } => (&**from, &**to),
        // Other client requests never fail.
        _ => ("", ""),
    };
    Err(match outcome {
        Outcome::Done => return Ok(()),
        Outcome::NotFound => FsError::NotFound { path: source.to_owned() },
        Outcome::AlreadyExists => FsError::AlreadyExists { path: target.to_owned() },
        Outcome::Precondition => {
            let reason = "it did not have the expected etag".to_owned();
            FsError::Precondition { path: target.to_owned(), reason }
        }
    })
}

impl Condition {
    /// Checks the condition against the current record of a path.
    ///
    /// # Errors
    /// `AlreadyExists`, `Precondition`.
    pub(crate) fn check(&self, path: &str, current: Option<&Record>) -> Result<()> {
        let precondition = |reason| FsError::Precondition { path: path.to_owned(), reason };
        match (self, current) {
            (Self::Always, _) | (Self::Absent, None) => Ok(()),
            (Self::Absent, Some(_)) => Err(FsError::AlreadyExists { path: path.to_owned() }),
            (Self::Etag(_), None) => Err(precondition("it does not exist".to_owned())),
            (Self::Etag(etag), Some(current)) => match current.etag_text() {
                found if found == *etag => Ok(()),
                found => Err(precondition(format!("its etag is {found}, not {etag}"))),
            },
        }
    }
}
