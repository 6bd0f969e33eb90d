//! Publishes the staged files of a checkpoint, atomically and exactly once.

mod overwriting;
mod rebase;
mod roll_back;

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt};
use object_store::ObjectStoreExt;
use object_store::path::Path;
use rainstorm_core::connector::{CommitId, Committable};
use rainstorm_core::results::{Contents, Description};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Generation, OperatorId, Result};
use rainstorm_macros::boxed;

use super::log::{CommitLog, LogEnd, Since, first_commit};
use super::log_files::pack;
use super::record::{Author, Change, Commit, CommitTimes, folders};
use super::retire::EditRecord;
use super::state::WriterSettings;
use crate::file_format::FileFormat;
use crate::partition::commit::PartitionCommit;
use crate::table_root::TableRoot;
use crate::write::name_limits::check_length;
use crate::write::writer::{Prepared, STAGING, Staged, join};

/// How many files are moved at once.
const MOVES_AT_ONCE: usize = 16;

/// Performs the commits of one sink of a job.
pub struct Committer<'a> {
    pub root: &'a TableRoot,
    pub sink: OperatorId,
    pub format: FileFormat,
    pub settings: &'a WriterSettings,
    /// The description of the files that the log records. The catalog describes those of a managed relation.
    pub description: Option<&'a Description>,
    /// The partition commit policy, if any.
    pub partitions: Option<&'a PartitionCommit>,
    /// The current wall-clock time.
    pub now_ms: TimestampMs,
}

/// What a sink caches between commits, so that it reads the whole commit log only once.
#[derive(Debug)]
pub struct CommitterState {
    generation: Generation,
    end: LogEnd,
    partitions: Partitions,
    /// The oldest attempt that may still have staged files.
    attempt: Option<AttemptNumber>,
}

/// The partitions that get a success file once time passes their deadline.
#[derive(Debug, Default)]
struct Partitions {
    /// The partitions that this run has written to, each with the wall-clock time of its first
    /// write.
    begun: BTreeMap<String, TimestampMs>,
    /// The partitions in `begun` that may still need a success file.
    open: BTreeSet<String>,
}

impl Committer<'_> {
    /// Appends the files of one checkpoint to the table. `known` is the result of the previous
    /// call.
    #[boxed]
    pub async fn commit(
        &self,
        known: Option<CommitterState>,
        id: &CommitId,
        prepared: &[Committable],
    ) -> Result<CommitterState> {
        let (staged, time) = self.prepared(id, prepared)?;
        let author = Author::new(id, self.sink);
        let mut known = match known {
            Some(known)
                if known.generation == id.generation && known.end.is_there(self.root).await? =>
            {
                known
            }
            _ => self.look(id).await?,
        };
        let added = staged.iter().map(|staged| staged.file.name.as_str());
        let added: BTreeSet<String> = folders(added).map(str::to_owned).collect();
        let attempt = staged.iter().filter_map(|staged| self.attempt_of(&staged.name, id)).min();
        let mut published = None;
        if !known.end.contains(&author) && (id.last || !staged.is_empty()) {
            if known.end.is_empty() {
                let mut first = first_commit(self.root, self.now_ms).await?;
                first.log.contents = self.contents(&author);
                known.end.publish(self.root, &first).await?;
            }
            if !staged.is_empty() {
                let commit = self.put_in_place(author, Change::Append, staged, time).await?;
                published = known.end.publish(self.root, &commit).await?;
            }
        }
        self.mark(&mut known.partitions, &added, time).await?;
        if let Some(attempt) = attempt.filter(|attempt| known.attempt < Some(*attempt)) {
            // No checkpoint refers to files that earlier attempts staged but did not publish.
            self.delete(self.staged_before(id, attempt).await?).await?;
            known.attempt = Some(attempt);
        }
        self.pack(published).await;
        if id.last {
            self.clean_up(id).await?;
        }
        Ok(known)
    }

    fn contents(&self, author: &Author) -> Option<Contents> {
        Some(Contents::new(&author.job, self.description?.clone()))
    }

    /// Reads the commit log before the first commit of a run.
    async fn look(&self, id: &CommitId) -> Result<CommitterState> {
        let log = CommitLog::list(self.root, Since::Beginning).await?;
        let mut known = Partitions::default();
        if let Some(partitions) = self.partitions.filter(|partitions| partitions.follows_time()) {
            let (begun, reached_ms) = log.folders_until(id, self.sink);
            for (folder, begun_ms) in begun {
                let deadline = partitions.deadline(folder, begun_ms)?;
                if deadline.is_none_or(|deadline| deadline >= reached_ms) {
                    known.open.insert(folder.to_owned());
                }
                known.begun.insert(folder.to_owned(), begun_ms);
            }
        }
        let (generation, end) = (id.generation, log.end().clone());
        Ok(CommitterState { generation, end, partitions: known, attempt: None })
    }

    /// Writes a pack if the published commit completes one.
    async fn pack(&self, published: Option<u64>) {
        if let Some(number) = published {
            pack(self.root, number).await;
        }
    }

    /// Returns the staged files of a checkpoint, and the time by which partitions are committed.
    /// That is the maximum when the job ends, and `None` if no writer has a watermark.
    fn prepared(
        &self,
        id: &CommitId,
        prepared: &[Committable],
    ) -> Result<(Vec<Staged>, Option<TimestampMs>)> {
        let (mut staged, mut times) = (Vec::new(), Vec::new());
        for ready in prepared {
            match Prepared::parse(ready)? {
                Prepared::File(file) => staged.push(file),
                Prepared::Time(time) => times.push(time),
            }
        }
        let by_clock = self.partitions.is_some_and(PartitionCommit::follows_clock);
        let time = match (id.last, by_clock) {
            (true, _) => Some(TimestampMs::MAX),
            (false, true) => Some(self.now_ms),
            (false, false) => common_time(&times).map(|Watermark(ms)| ms),
        };
        Ok((staged, time))
    }

    /// Moves staged files to their final names, and builds the commit that adds them.
    async fn put_in_place(
        &self,
        author: Author,
        change: Change,
        staged: Vec<Staged>,
        time: Option<TimestampMs>,
    ) -> Result<Commit> {
        let moves = staged.iter().map(|staged| self.move_staged(staged)).collect::<Vec<_>>();
        let moves = futures::stream::iter(moves).buffer_unordered(MOVES_AT_ONCE);
        moves.try_collect::<()>().await?;
        let files = staged.into_iter().map(|staged| staged.file).collect();
        let follows_time = self.partitions.is_some_and(PartitionCommit::follows_time);
        let reached_ms = time.unwrap_or(TimestampMs::MIN);
        let times = follows_time.then_some(CommitTimes { published_ms: self.now_ms, reached_ms });
        let contents = self.contents(&author);
        let mut commit = Commit { times, ..Commit::new(Some(author), change, files, self.now_ms) };
        commit.log.contents = contents;
        commit.log.writer = Some(self.settings.clone());
        Ok(commit)
    }

    /// Writes the success file of each complete partition. It is rewritten if this commit adds rows
    /// to the partition.
    async fn mark(
        &self,
        known: &mut Partitions,
        added: &BTreeSet<String>,
        time: Option<TimestampMs>,
    ) -> Result<()> {
        let Some(partitions) = self.partitions else { return Ok(()) };
        if !partitions.follows_time() {
            let added = added.iter().map(String::as_str).collect();
            return self.mark_complete(added).await;
        }
        for folder in added {
            known.begun.entry(folder.clone()).or_insert(self.now_ms);
            known.open.insert(folder.clone());
        }
        let Some(time) = time else { return Ok(()) };
        for folder in known.open.clone() {
            let begun_ms = known.begun.get(&folder).copied().unwrap_or(self.now_ms);
            let deadline = partitions.deadline(&folder, begun_ms)?.unwrap_or(TimestampMs::MAX - 1);
            if time <= deadline {
                continue;
            }
            let path = join(&self.root.path, &mark_in(&folder, partitions))?;
            if added.contains(&folder) || self.root.head(&path).await?.is_none() {
                self.put_mark(&path).await?;
            }
            known.open.remove(&folder);
        }
        Ok(())
    }

    /// Writes the success files of these partitions, if the table has such files.
    #[boxed]
    pub async fn mark_complete(&self, folders: BTreeSet<&str>) -> Result<()> {
        let Some(partitions) = self.partitions else { return Ok(()) };
        for folder in folders {
            self.put_mark(&join(&self.root.path, &mark_in(folder, partitions))?).await?;
        }
        Ok(())
    }

    async fn put_mark(&self, path: &Path) -> Result<()> {
        let put = self.root.store.put(path, "".into()).await;
        put.map(drop)
            .map_err(|error| Error::storage(format!("write '{}'", self.root.display(path)), error))
    }

    /// Moves a staged file to its final name, unless an earlier attempt has done so.
    async fn move_staged(&self, staged: &Staged) -> Result<()> {
        let from = join(&self.root.path, &staged.name)?;
        let to = join(&self.root.path, &staged.file.name)?;
        let error = match self.root.store.rename(&from, &to).await {
            Ok(()) => return Ok(()),
            Err(error) => error,
        };
        if matches!(error, object_store::Error::NotFound { .. })
            && self.root.head(&to).await?.is_some()
        {
            return Ok(());
        }
        // Checkpoints of earlier releases may contain such a name. A retry would not help.
        check_length(self.root, &staged.file.name)?;
        let (from, to) = (self.root.display(&from), self.root.display(&to));
        Err(Error::storage(format!("move '{from}' to '{to}'"), error))
    }

    /// Deletes the job's overwrite records and the staged files of failed attempts. Files of later
    /// generations are kept, because this may be running on a master that has been replaced.
    async fn clean_up(&self, id: &CommitId) -> Result<()> {
        self.delete(self.staged_before(id, (Generation(id.generation.0 + 1), 0)).await?).await?;
        self.delete_records(id).await
    }

    /// Returns the names of the files staged by earlier attempts of the job.
    async fn staged_before(&self, id: &CommitId, attempt: AttemptNumber) -> Result<Vec<String>> {
        let staging = format!("{STAGING}/{}", self.sink);
        let mut names = self.root.list(&join(&self.root.path, &staging)?).await?;
        let is_older = |name: &str| self.attempt_of(name, id).is_some_and(|other| other < attempt);
        names.retain(|name, _| is_older(name));
        Ok(names.into_keys().collect())
    }

    /// Returns the attempt of the job that staged a file, if any.
    fn attempt_of(&self, name: &str, id: &CommitId) -> Option<AttemptNumber> {
        let staging = format!("{STAGING}/{}/", self.sink);
        attempt_of_folder(name.strip_prefix(&staging)?.split('/').next()?, id.job.as_str())
    }

    /// Takes files that have left a managed relation out of sight, each with whether it is a rewritten
    /// file. Readers at earlier timestamps still need them, so a sweep deletes them later.
    async fn retire(&self, log: &CommitLog, files: BTreeMap<String, bool>) -> Result<()> {
        let record = EditRecord::new(Vec::new(), files);
        let Some(pending) = record.announce(self.root, self.now_ms).await? else { return Ok(()) };
        record.finish(self.root, log, &pending, self.now_ms).await
    }

    async fn delete(&self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Result<()> {
        let paths = names.into_iter().map(|name| join(&self.root.path, name.as_ref()));
        self.root.delete(paths.collect::<Result<_>>()?).await
    }
}

/// Returns the name of a partition's success file.
fn mark_in(folder: &str, partitions: &PartitionCommit) -> String {
    format!("{folder}/{}", partitions.success_file)
}

/// A generation, and the number of the attempt within it.
type AttemptNumber = (Generation, u64);

/// Parses the attempt from a staging folder of this job, whose name is the job's name, generation,
/// attempt and stage. One job's name may be a prefix of another's.
fn attempt_of_folder(folder: &str, job: &str) -> Option<AttemptNumber> {
    let numbers = folder.strip_prefix(job)?.strip_prefix('-')?;
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match numbers.split('-').collect::<Vec<_>>().as_slice() {
        [generation, attempt, stage] if is_number(stage) && is_number(attempt) => {
            Some((Generation(generation.parse().ok()?), attempt.parse().ok()?))
        }
        _ => None,
    }
}

/// Returns the minimum watermark of the writers that are not idle. Finished writers do not advance
/// it to the maximum while an idle writer may still get rows.
fn common_time(times: &[Option<Watermark>]) -> Option<Watermark> {
    let earliest = times.iter().flatten().min().copied()?;
    let is_idle = times.contains(&None);
    (earliest < Watermark::MAX || !is_idle).then_some(earliest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_are_told_from_those_of_similar_jobs() {
        let check = |folder: &str, job: &str, expected: Option<(u64, u64)>| {
            let expected = expected.map(|(generation, attempt)| (Generation(generation), attempt));
            assert_eq!(attempt_of_folder(folder, job), expected, "{folder}");
        };
        check("job-12-2-3", "job", Some((12, 2)));
        check("job-1-1-2-3", "job", None);
        check("job-1-1-2-3", "job-1", Some((1, 2)));
        check("job-x-1-2-3", "job", None);
        check("other-1-2-3", "job", None);
    }
}
