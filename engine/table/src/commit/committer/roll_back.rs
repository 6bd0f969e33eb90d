//! Undoes the commits that a job made after the checkpoint that it is restored from.
//!
//! A compacted file may hold rows of such commits. The rollback's own commit replaces it by a copy
//! without them, so no file of the table ever has rows that readers must skip.

use std::collections::HashSet;

use rainstorm_core::connector::CommitId;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;

use super::Committer;
use crate::commit::log::{CommitLog, Entry};
use crate::commit::provenance::{self, Provenance, stretches};
use crate::commit::record::{Added, Author, Change, Commit};
use crate::commit::snapshot::{Snapshot, missing_file};
use crate::commit::splice::{self, Input};

/// How many times a rollback starts again because of concurrent compactions.
const ATTEMPTS_MAX: usize = 100;

impl Committer<'_> {
    /// Rolls back the files that the job published after the checkpoint that it is restored from.
    #[boxed]
    pub async fn roll_back(&self, id: &CommitId) -> Result<()> {
        let author = Author::new(id, self.sink);
        let mut snapshot = Snapshot::read(self.root, self.format).await?;
        snapshot.begin(self.now_ms).await?;
        let mut missing = None;
        for _ in 0..ATTEMPTS_MAX {
            if snapshot.log.end().contains(&author) {
                return self.delete_undone(&snapshot.log, &author).await;
            }
            let Author { job, sink, epoch, .. } = &author;
            if snapshot.log.end().updated_after(job, sink, *epoch) > Some(*epoch) {
                return Err(Error::Restore {
                    what: format!("the table at '{}' to checkpoint {epoch}", self.root.url()),
                    reason: "an UPDATE or DELETE has changed it since".to_owned(),
                });
            }
            let commit = match self.roll_back_commit(&snapshot.log, &author).await? {
                Ok(commit) => commit,
                Err(name) if missing.as_ref() == Some(&name) => {
                    return Err(missing_file(self.root, &name));
                }
                Err(name) => {
                    missing = Some(name);
                    snapshot.refresh().await?;
                    continue;
                }
            };
            let examined: HashSet<String> =
                suspects(&snapshot.log, &author).iter().map(|it| it.name.to_owned()).collect();
            let holds = |log: &CommitLog| {
                !log.end().contains(&author)
                    && suspects(log, &author).iter().all(|it| examined.contains(it.name))
            };
            snapshot.publish_if(commit, &[], holds, self.now_ms).await?;
        }
        let url = self.root.url();
        Err(Error::Invalid(format!("cannot roll back '{url}': other jobs keep compacting it")))
    }

    async fn delete_undone(&self, log: &CommitLog, author: &Author) -> Result<()> {
        let names = log.undone_by(author);
        if !self.root.is_managed() {
            return self.delete(names).await;
        }
        let files = names.into_iter().map(|name| (name.to_owned(), false)).collect();
        self.retire(log, files).await
    }

    /// Builds the commit, or returns the name of a file that it needs and that is gone.
    async fn roll_back_commit(
        &self,
        log: &CommitLog,
        author: &Author,
    ) -> Result<Result<Commit, String>> {
        let suspects = suspects(log, author);
        let mut commit = Commit::new(Some(author.clone()), Change::RollBack, vec![], self.now_ms);
        for entry in &suspects {
            if self.is_undone_base(entry, author)? {
                commit.removes.push(entry.name.to_owned());
            }
        }
        for entry in suspects.into_iter().filter(Entry::is_spliced) {
            let Some(provenance) = Provenance::read(self.root, entry.name).await? else {
                return Ok(Err(provenance::name_of(entry.name)));
            };
            let undone = provenance.runs.iter().map(|run| author.undoes(&provenance.author(run)));
            let mut kept = stretches(undone);
            if kept.iter().all(|(is_undone, _)| !is_undone) {
                continue;
            }
            kept.retain(|(is_undone, _)| !is_undone);
            commit.removes.push(entry.name.to_owned());
            if kept.is_empty() {
                continue;
            }
            let input =
                Input::runs_of(entry, provenance, kept.into_iter().map(|it| it.1).collect());
            match splice::splice(self.root, vec![input], entry.level(), None).await? {
                Ok(added) => commit.files.push(Added { index: commit.files.len() as u64, ..added }),
                Err(name) => return Ok(Err(name)),
            }
        }
        Ok(Ok(commit))
    }

    /// Returns whether a file is a base file whose commits are all undone. Fails if only some are.
    fn is_undone_base(&self, entry: &Entry<'_>, author: &Author) -> Result<bool> {
        let Some(authors) = entry.rewritten.and_then(|it| it.folded.as_ref()) else {
            return Ok(false);
        };
        let undone = authors.iter().filter(|other| author.undoes(other)).count();
        if undone == 0 || undone == authors.len() {
            return Ok(undone > 0);
        }
        Err(Error::Restore {
            what: format!("the table at '{}' to checkpoint {}", self.root.url(), author.epoch),
            reason: format!("later upserts have been merged into its file '{}'", entry.name),
        })
    }
}

/// Returns the rewritten files that may hold rows which the rollback undoes. Usually a job resumes
/// from its last commit, and there are none.
fn suspects<'a>(log: &'a CommitLog, author: &Author) -> Vec<Entry<'a>> {
    if !log.end().has_undone_by(author) {
        return Vec::new();
    }
    log.entries().into_iter().filter(|entry| entry.rewritten.is_some()).collect()
}
