//! The end of a commit log, at which jobs append.

use std::collections::{BTreeMap, HashMap};

use rainstorm_core::Result;
use rainstorm_core::results::{Contents, OtherFiles};
use rainstorm_macros::boxed;

use super::{CommitLog, Since};
use crate::commit::log_files::{create, exists, read, was_packed};
use crate::commit::packs::CommitRange;
use crate::commit::record::{Author, Change, Commit, Reason};
use crate::commit::state::LogState;
use crate::table_root::TableRoot;

/// The summary of a log that is needed to append to it.
#[derive(Debug, Clone, Default)]
pub struct LogEnd {
    /// The number of the next commit.
    pub next: u64,
    /// By job and sink.
    sinks: HashMap<(String, String), SinkEnd>,
    /// The authors of all rollbacks.
    pub(super) roll_backs: Vec<Author>,
    pub state: LogState,
    /// Whether a commit has added files since the table was last emptied as a whole.
    has_files: bool,
}

/// The commit progress of one sink of a job.
#[derive(Debug, Clone, Default)]
struct SinkEnd {
    /// The last checkpoint of each generation.
    epochs: BTreeMap<u64, u64>,
    /// The last generation that replaced the table.
    overwrote: Option<u64>,
}

impl LogEnd {
    pub fn is_empty(&self) -> bool {
        self.next == 0
    }

    /// Returns the number of the next commit.
    pub fn next(&self) -> u64 {
        self.next
    }

    pub fn state(&self) -> &LogState {
        &self.state
    }

    /// Returns the jobs that have committed, once for each sink and in any order.
    pub fn jobs(&self) -> impl Iterator<Item = &str> {
        self.sinks.keys().map(|(job, _)| job.as_str())
    }

    /// Returns the highest checkpoint that a job's sink has committed, in any generation.
    pub(crate) fn last_epoch(&self, job: &str, sink: &str) -> Option<u64> {
        self.sinks.get(&(job.to_owned(), sink.to_owned()))?.epochs.values().max().copied()
    }

    /// Returns the highest checkpoint that any job has committed, or 0.
    pub fn highest_epoch(&self) -> u64 {
        self.sinks.values().flat_map(|sink| sink.epochs.values()).max().copied().unwrap_or(0)
    }

    /// Returns whether a rollback by this author may undo a commit that is in the log.
    pub(crate) fn has_undone_by(&self, author: &Author) -> bool {
        let is_later = |(_, last): (&u64, &u64)| *last > author.epoch;
        self.sink(author).is_some_and(|sink| sink.epochs.range(..author.generation).any(is_later))
    }

    /// Returns the last commit of each sink that no rollback has undone, in order.
    pub(crate) fn last_commits(&self) -> Vec<Author> {
        let last = |((job, sink), end): (&(String, String), &SinkEnd)| {
            let generations = end.epochs.iter().map(|(&generation, &epoch)| {
                let last = Author { job: job.clone(), sink: sink.clone(), generation, epoch };
                let roll_backs = self.roll_backs.iter().filter(|author| author.undoes(&last));
                let epoch = roll_backs.map(|author| author.epoch).min().unwrap_or(epoch);
                Author { epoch, ..last }
            });
            generations.max_by_key(|author| author.epoch)
        };
        let mut commits: Vec<Author> = self.sinks.iter().filter_map(last).collect();
        commits.sort_unstable();
        commits
    }

    /// Returns the last checkpoint that a job's sink had committed before the table's last UPDATE or
    /// DELETE. Returns `None` if a restore to `checkpoint` has nothing to undo.
    pub(crate) fn updated_after(&self, job: &str, sink: &str, checkpoint: u64) -> Option<u64> {
        let epoch_in = |commits: &[Author]| {
            commits.iter().find(|it| it.job == job && it.sink == sink).map(|it| it.epoch)
        };
        let updated = epoch_in(&self.state.last_update.as_ref()?.commits)?;
        (epoch_in(&self.last_commits()) > Some(checkpoint)).then_some(updated)
    }

    /// Returns the commit with the state of the log.
    pub(super) fn stamped(&self, mut commit: Commit, root: &TableRoot) -> Commit {
        if let Some((own, last)) = commit.log.writer.as_mut().zip(self.state.writer.as_ref()) {
            own.follow(last, self.next);
        }
        let undoes = |author| commit.change == Change::RollBack && self.has_undone_by(author);
        let removes_rows = commit.change.replaces()
            || commit.change == Change::Remove
            || commit.author.as_ref().is_some_and(undoes);
        let adds_rows =
            matches!(commit.change, Change::Append | Change::Adopt) && !commit.files.is_empty();
        if removes_rows {
            commit.log.last_removal = Some(self.next);
        }
        let is_flush = commit.author.as_ref().is_some_and(Author::is_flush);
        if (removes_rows || adds_rows) && !is_flush && root.is_managed() {
            commit.log.last_foreign = Some(self.next);
        }
        commit.log.merge(&self.state);
        commit.log.contents = self.contents_after(&commit);
        commit
    }

    /// Returns what the table holds after a commit, which may describe its own files.
    fn contents_after(&self, commit: &Commit) -> Option<Contents> {
        let keeps_files = self.has_files && !empties_table(commit);
        let earlier = self.state.contents.as_ref();
        let own = commit.log.contents.as_ref();
        let mut contents = match (own, earlier) {
            (Some(own), _) => own.clone(),
            (None, Some(earlier)) if keeps_files => earlier.clone(),
            (None, Some(earlier)) => Contents::new(&earlier.job, earlier.description.clone()),
            (None, None) => return None,
        };
        if let Some(earlier) = earlier.filter(|_| keeps_files && own.is_some()) {
            contents.add_earlier(earlier);
        }
        let is_rewrite = matches!(commit.change, Change::Compact | Change::RollBack);
        let is_described = own.is_some() && commit.author.is_some();
        let adds_undescribed = !commit.files.is_empty() && !is_rewrite && !is_described;
        if adds_undescribed || (keeps_files && earlier.is_none()) {
            contents.other_files.get_or_insert(OtherFiles::Undescribed);
        }
        Some(contents)
    }

    /// Returns whether the last known commit still exists. The table may have been deleted.
    pub(crate) async fn is_there(&self, root: &TableRoot) -> Result<bool> {
        let Some(last) = self.next.checked_sub(1) else { return Ok(true) };
        exists(root, last).await
    }

    fn sink(&self, author: &Author) -> Option<&SinkEnd> {
        self.sinks.get(&(author.job.clone(), author.sink.clone()))
    }

    /// Returns whether the log has this author's commit, or a later one of the same generation.
    pub fn contains(&self, author: &Author) -> bool {
        let last = self.sink(author).and_then(|sink| sink.epochs.get(&author.generation));
        last.is_some_and(|last| author.epoch <= *last)
    }

    /// Returns whether a later generation of the author's sink has overwritten the table. The
    /// author's own output is then obsolete.
    pub(crate) fn has_later_overwrite(&self, author: &Author) -> bool {
        self.sink(author).and_then(|sink| sink.overwrote) > Some(author.generation)
    }

    pub fn note(&mut self, number: u64, commit: &Commit) {
        if number + 1 >= self.next {
            self.state.contents.clone_from(&commit.log.contents);
        }
        self.has_files = (self.has_files && !empties_table(commit)) || !commit.files.is_empty();
        self.next = self.next.max(number + 1);
        self.state.merge(&commit.log);
        let Some(author) = &commit.author else { return };
        let sink = self.sinks.entry((author.job.clone(), author.sink.clone())).or_default();
        let last = sink.epochs.entry(author.generation).or_default();
        *last = author.epoch.max(*last);
        if let Some(roll_backs) = &commit.roll_backs {
            self.roll_backs.clone_from(roll_backs);
        }
        if commit.change == Change::RollBack && !self.roll_backs.contains(author) {
            self.roll_backs.push(author.clone());
        }
        if commit.change.replaces() {
            sink.overwrote = sink.overwrote.max(Some(author.generation));
        }
    }

    /// Publishes a commit that replaces no files under the next free number, unless its author has
    /// done so already. Returns the number.
    #[boxed]
    pub async fn publish(&mut self, root: &TableRoot, commit: &Commit) -> Result<Option<u64>> {
        loop {
            if commit.author.as_ref().is_some_and(|author| self.contains(author)) {
                return Ok(None);
            }
            let number = self.next;
            let stamped = self.stamped(commit.clone(), root);
            if create(root, CommitRange::one(number), &stamped.to_json()).await? {
                if !was_packed(root, number).await? {
                    self.note(number, &stamped);
                    return Ok(Some(number));
                }
                *self = CommitLog::list(root, Since::Beginning).await?.end;
            } else {
                self.catch_up(root).await?;
            }
            if commit.author.is_none() {
                // Another job has made the first commit.
                return Ok(None);
            }
        }
    }

    /// Reads the commits of other jobs.
    async fn catch_up(&mut self, root: &TableRoot) -> Result<()> {
        let before = self.next;
        while let Some(commits) = read(root, CommitRange::one(self.next)).await? {
            for (number, commit) in &commits {
                self.note(*number, commit);
            }
        }
        if self.next == before {
            *self = CommitLog::list(root, Since::Beginning).await?.end;
        }
        Ok(())
    }
}

/// Returns whether a commit removes all earlier files.
fn empties_table(commit: &Commit) -> bool {
    commit.change == Change::Overwrite || commit.reason == Some(Reason::Truncate)
}
