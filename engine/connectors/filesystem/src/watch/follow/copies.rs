//! Log rotation by copying and truncating, as with logrotate's `copytruncate`.

use object_store::ObjectMeta;
use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;

use super::missed::Rotations;
use super::names::originals;
use super::{CLOSED_AFTER, Log, LogFollower, Probe, sort_by_time, version_of};

impl LogFollower {
    /// If a log has lost the content that was read and a copy has it, resumes in the copy. The log
    /// then counts as a new file.
    pub(super) async fn follow_copy(
        &self,
        file: &ObjectMeta,
        rotations: &mut Rotations,
    ) -> Result<()> {
        let has_changed = |log: &Log| !log.is_being_cut && log.version != Some(version_of(file));
        let Some(log) = self.log_of(file).filter(has_changed) else { return Ok(()) };
        if self.is_intact(file, &log).await? {
            return Ok(());
        }
        let mut copies = self.root.beside(&file.location).await?;
        copies.retain(|copy| originals(copy.location.as_ref()).any(|path| path == log.path));
        sort_by_time(&mut copies);
        for copy in copies.iter().rev() {
            let is_older = match self.log_of(copy) {
                Some(older) => self.is_intact(copy, &older).await?,
                None => false,
            };
            if !is_older
                && matches!(self.probe(copy, &log.position).await?, Probe::NoLine | Probe::Lines)
            {
                rotations.note(&log);
                self.move_log(&self.root.identity_of(file), log, copy);
                break;
            }
        }
        Ok(())
    }

    /// Returns whether a new file is named after a log that may be about to be truncated.
    pub(super) fn may_be_copy(&self, file: &ObjectMeta, now: Option<TimestampMs>) -> bool {
        let age_ms = now.map_or(0, |now| now.abs_diff(file.last_modified.timestamp_millis()));
        u128::from(age_ms) < CLOSED_AFTER.as_millis()
            && self.log_of(file).is_none()
            && originals(file.location.as_ref())
                .any(|path| self.lock().logs.values().any(|log| log.path == path))
    }

    pub(super) fn log_of(&self, file: &ObjectMeta) -> Option<Log> {
        self.lock().logs.get(&self.root.identity_of(file)).cloned()
    }

    pub(super) async fn is_intact(&self, file: &ObjectMeta, log: &Log) -> Result<bool> {
        Ok(!matches!(self.probe(file, &log.position).await?, Probe::Changed))
    }
}
