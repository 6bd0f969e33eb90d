//! Finds the file of each followed log, whatever its name is now.

use std::collections::{BTreeMap, BTreeSet};

use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;

use super::missed::Rotations;
use super::names::{directory_of, may_be_renamed};
use super::{Log, LogFollower, Probe, malformed_shard, version_of};

/// Files by their identities, each with whether it is one of the table's own files. The others are
/// rotated logs.
pub(super) type Located = BTreeMap<String, (ObjectMeta, bool)>;

/// The directories that one poll has listed, each with its files by their identities.
type Listings = BTreeMap<String, BTreeMap<String, ObjectMeta>>;

impl LogFollower {
    /// Finds the file of a log that the table's listing does not have.
    async fn find_unlisted(
        &self,
        identity: &str,
        log: &Log,
        listings: &mut Listings,
    ) -> Result<Option<ObjectMeta>> {
        let path = Path::parse(&log.path).map_err(|_| malformed_shard(&log.path))?;
        let directory = directory_of(&log.path);
        if !listings.contains_key(directory) {
            let file = self.root.head(&path).await?;
            if file.as_ref().is_some_and(|file| self.root.identity_of(file) == identity) {
                return Ok(file);
            }
            let files = self.root.beside(&path).await?.into_iter();
            let files = files.map(|file| (self.root.identity_of(&file), file));
            listings.insert(directory.to_owned(), files.collect());
        }
        let file = match listings[directory].get(identity).cloned() {
            // A listing may miss a file that is being renamed.
            None => self.root.find(&path, identity).await?,
            found => found,
        };
        let Some(file) = file else { return Ok(None) };
        let is_the_log = if log.is_at(&file) {
            true
        } else if log.position.tail().is_some() {
            self.is_intact(&file, log).await?
        } else {
            may_be_renamed(&log.path, file.location.as_ref())
        };
        Ok(is_the_log.then_some(file))
    }

    /// Returns the files to read: `listed`, which are the table's own, and the rotated logs.
    /// Forgets the logs that are gone.
    pub(super) async fn locate(
        &self,
        listed: &[ObjectMeta],
        now: Option<TimestampMs>,
    ) -> Result<Located> {
        let mut listings = Listings::new();
        let (mut files, mut rotations) = (Located::new(), Rotations::default());
        for file in listed {
            self.follow_copy(file, &mut rotations).await?;
        }
        for file in listed.iter().filter(|file| !self.may_be_copy(file, now)) {
            files.insert(self.root.identity_of(file), (file.clone(), true));
        }
        if !self.root.is_remote() {
            self.note_successors(listed, &mut rotations);
        }
        let names: BTreeSet<&str> = listed.iter().map(|file| file.location.as_ref()).collect();
        let (logs, mut gone) = (self.lock().logs.clone(), Vec::new());
        for (identity, log) in logs {
            if !files.contains_key(&identity)
                && let Some(file) = self.find_unlisted(&identity, &log, &mut listings).await?
            {
                files.insert(identity.clone(), (file, false));
            }
            let is_current = log.path == log.sequence;
            let Some((file, _)) = files.get(&identity) else {
                if is_current && !self.root.is_remote() {
                    rotations.note(&log);
                }
                gone.push((identity, log));
                continue;
            };
            // A truncation cannot be detected in a log from which no line has been read.
            let may_be_truncated =
                is_current && log.position.byte == 0 && log.version != Some(version_of(file));
            let is_rotated = !log.is_at(file) && (is_current || names.contains(&*log.sequence));
            if !self.root.is_remote() && (may_be_truncated || is_rotated) {
                rotations.note(&log);
            }
        }
        self.adopt_missed(&rotations, &mut files).await?;
        gone.retain(|(identity, _)| !files.contains_key(identity));
        for (identity, log) in gone {
            self.take_over(&identity, log, &names).await?;
        }
        Ok(files)
    }

    /// Forgets a log whose file is gone, or resumes it in the file that has taken its place if that
    /// begins with what was read: some editors write a new file.
    async fn take_over(&self, identity: &str, log: Log, listed: &BTreeSet<&str>) -> Result<()> {
        let path = Path::parse(&log.path).map_err(|_| malformed_shard(&log.path))?;
        let file = self.root.head(&path).await?;
        let is_known = file.as_ref().is_some_and(|file| self.log_of(file).is_some());
        // Each rotation replaces the oldest rotated file.
        let has_expired = log.path != log.sequence && (is_known || !listed.contains(&*log.path));
        let Some(file) = file.filter(|_| log.position.byte > 0 && !has_expired) else {
            self.lock().logs.remove(identity);
            return Ok(());
        };
        let seen = if is_known { Probe::Changed } else { self.probe(&file, &log.position).await? };
        match seen {
            Probe::Changed => return Err(self.replaced(&file.location)),
            Probe::Gone => {}
            Probe::NoLine | Probe::Lines => self.move_log(identity, log, &file),
        }
        Ok(())
    }
}
