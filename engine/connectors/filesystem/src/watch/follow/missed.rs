//! Rotated files that were never seen under the followed name.
//!
//! A log that is rotated twice between two polls leaves such a file. So does an empty log that gets
//! a line and is copied and truncated before the next poll.

use std::collections::BTreeMap;

use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::Result;

use super::locate::Located;
use super::names::{directory_of, is_rotation, sequence_of};
use super::{Log, LogFollower, LogId, Position, Probe, version_of};

/// The sequences that may have been rotated, each with the time in microseconds up to which its
/// files are accounted for.
#[derive(Debug, Default)]
pub(super) struct Rotations(BTreeMap<String, i64>);

impl Rotations {
    pub(super) fn note(&mut self, log: &Log) {
        // Old checkpoints have no rank.
        if log.position.rank > 0 {
            let since = self.0.entry(log.sequence.clone()).or_insert(i64::MAX);
            *since = log.position.rank.min(*since);
        }
    }
}

impl LogFollower {
    /// Notes the sequences that have a new file, and whose newest log was already rotated at the
    /// last poll. That log does not change when the files after it are rotated.
    pub(super) fn note_successors(&self, listed: &[ObjectMeta], rotations: &mut Rotations) {
        let logs = &self.lock().logs;
        let new = listed.iter().filter(|file| !logs.contains_key(&self.root.identity_of(file)));
        let mut newest: BTreeMap<&str, Option<&Log>> =
            new.map(|file| (file.location.as_ref(), None)).collect();
        for log in logs.values() {
            if let Some(known) = newest.get_mut(&*log.sequence)
                && known.is_none_or(|known| known.position.rank < log.position.rank)
            {
                *known = Some(log);
            }
        }
        let rotated = newest.into_values().flatten().filter(|log| log.path != log.sequence);
        rotated.for_each(|log| rotations.note(log));
    }

    /// Follows the rotated files of these sequences that are newer than what was read, and adds
    /// them to `located`. Updates the names of the files there that have been rotated since they
    /// were listed.
    pub(super) async fn adopt_missed(
        &self,
        rotations: &Rotations,
        located: &mut Located,
    ) -> Result<()> {
        let directories: BTreeMap<_, _> =
            rotations.0.keys().map(|path| (directory_of(path), path)).collect();
        let mut sequences: BTreeMap<&String, Vec<ObjectMeta>> = BTreeMap::new();
        for path in directories.into_values() {
            let Ok(path) = Path::parse(path) else { continue };
            for file in self.root.beside(&path).await? {
                let rotated = rotations.0.get_key_value(sequence_of(file.location.as_ref()));
                if let Some((sequence, _)) = rotated {
                    sequences.entry(sequence).or_default().push(file);
                }
            }
        }
        for (sequence, files) in sequences {
            for file in &files {
                let identity = self.root.identity_of(file);
                if let Some((listed, _)) = located.get_mut(&identity)
                    && listed.location != file.location
                {
                    listed.clone_from(file);
                }
                if file.last_modified.timestamp_micros() > rotations.0[sequence]
                    && is_rotation(file.location.as_ref())
                    && self.is_own(&identity)
                    && self.has_unread_content(file).await?
                    && !self.is_duplicate(file, &files).await?
                {
                    let log = self.unread(file);
                    self.lock().logs.insert(identity.clone(), log);
                    located.entry(identity).or_insert((file.clone(), false));
                }
            }
        }
        Ok(())
    }

    /// Returns whether a file is unknown, or a known copy that the next copy has overwritten.
    async fn has_unread_content(&self, file: &ObjectMeta) -> Result<bool> {
        let Some(log) = self.log_of(file) else { return Ok(file.size > 0) };
        let has_changed = !log.is_being_cut && log.version != Some(version_of(file));
        Ok(has_changed && !self.is_intact(file, &log).await?)
    }

    /// Returns whether a followed file begins with the content of `file`, as after a log has been
    /// copied but not yet truncated.
    async fn is_duplicate(&self, file: &ObjectMeta, sequence: &[ObjectMeta]) -> Result<bool> {
        let Some(end) = self.end_of(file).await? else { return Ok(true) };
        let log = LogId { identity: String::new(), tail: Some(end), start: 0, end: None };
        let end = Position { byte: file.size, log: Some(log), ..Position::default() };
        for other in sequence {
            if other.location != file.location
                && self.log_of(other).is_some()
                && matches!(self.probe(other, &end).await?, Probe::NoLine | Probe::Lines)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
