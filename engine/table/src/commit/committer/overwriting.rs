//! Commits of INSERT OVERWRITE: files are held back until the job ends, and published at once.
//!
//! Until then the job keeps these records in `_commits/_held/<sink>/<job>/`:
//!
//! ```text
//! <generation>-base           the table's files when that generation started from the beginning
//! <generation>-<checkpoint>   the files that were staged for that checkpoint
//! ```

use std::collections::{BTreeMap, BTreeSet};

use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt as _};
use rainstorm_base::format::Format;
use rainstorm_core::connector::{CommitId, Committable};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Epoch, Error, Generation, JobId, Result};
use rainstorm_macros::boxed;
use serde_json::{Value, json};

use super::Committer;
use crate::commit::locations::unplaced;
use crate::commit::log::{CommitLog, Entry, Since};
use crate::commit::overwrite::{Base, Overwrite};
use crate::commit::ownership::{deletable, replaceable_files};
use crate::commit::packs::FOLDER;
use crate::commit::provenance;
use crate::commit::record::{Author, Change, Commit};
use crate::write::writer::{Staged, join};

/// The format of both kinds of records.
const FORMAT: Format = Format::new("overwrite", 1);

impl Committer<'_> {
    /// Returns the names of the table's files, after checking that they may be overwritten.
    #[boxed]
    pub async fn snapshot(&self, overwrite: &Overwrite) -> Result<Vec<String>> {
        let mut log = CommitLog::list(self.root, Since::LastOverwrite).await?;
        let mut uncommitted = None;
        if log.is_empty() {
            uncommitted = replaceable_files(self.root, self.format).await?;
            if uncommitted.is_none() {
                // Another job has just made the first commit.
                log = CommitLog::list(self.root, Since::LastOverwrite).await?;
            }
        }
        let files =
            uncommitted.unwrap_or_else(|| log.visible().into_iter().map(str::to_owned).collect());
        overwrite.check(&files)?;
        Ok(files)
    }

    /// Records the base of a generation that starts from the beginning.
    #[boxed]
    pub async fn record_base(
        &self,
        job: &JobId,
        generation: Generation,
        mut base: Base,
    ) -> Result<()> {
        if let Some(first) = self.base(job, generation).await? {
            // A new master has listed the sources again, and tasks may read either listing.
            base = Base { is_exact: first.is_exact && first == base, ..first };
        }
        let record =
            json!({ "version": FORMAT.version(), "files": base.files, "exact": base.is_exact });
        self.put_record(&self.base_path(job, generation)?, &record).await
    }

    /// Holds back the files of one checkpoint, and replaces the table if the job ends with it.
    /// Returns a warning for the user, if there is one.
    #[boxed]
    pub async fn overwrite(
        &self,
        overwrite: &Overwrite,
        id: &CommitId,
        prepared: &[Committable],
    ) -> Result<Option<String>> {
        let (mut staged, _) = self.prepared(id, prepared)?;
        self.hold(id, &staged).await?;
        if !id.last {
            return Ok(None);
        }
        staged.extend(self.held(id).await?);
        let mut log = CommitLog::list(self.root, Since::LastOverwrite).await?;
        if !self.is_unpublished(id, &staged).await? {
            log = CommitLog::list(self.root, Since::Beginning).await?;
        }
        let (published, warning) = self.replace(overwrite, &mut log, id, &staged).await?;
        let author = Author::new(id, self.sink);
        self.mark_complete(log.folders_of(&author)).await?;
        self.delete_replaced(&log, log.replaced_by(&author)).await?;
        self.pack(published).await;
        self.clean_up(id).await?;
        Ok(warning)
    }

    /// Publishes the overwrite unless it is already published, and returns the commit's number and
    /// the warning. The commit is recomputed whenever another job takes its number.
    async fn replace(
        &self,
        overwrite: &Overwrite,
        log: &mut CommitLog,
        id: &CommitId,
        staged: &[Staged],
    ) -> Result<(Option<u64>, Option<String>)> {
        let author = Author::new(id, self.sink);
        let started = id.ancestors.first().map_or(id.generation, |(generation, _)| *generation);
        let base = self.base(&id.job, started).await?;
        if log.is_empty() {
            replaceable_files(self.root, self.format).await?;
            log.begin(self.root, self.now_ms).await?;
        }
        let new_files = || staged.iter().map(|staged| staged.file.name.as_str());
        let (mut in_place, mut warning) = (None, None);
        while !log.end().contains(&author) && !log.end().has_later_overwrite(&author) {
            let Some((table, base)) = self.rebase(log, base.as_ref()).await? else {
                log.refresh(self.root, Since::Beginning).await?;
                continue;
            };
            let replacement = match overwrite.replacement(&table, base.as_ref(), new_files()) {
                Ok(replacement) => replacement,
                Err(conflict) => {
                    // The base is kept, so that a retry of the commit fails in the same way.
                    let names = staged.iter().flat_map(|it| [&it.name, &it.file.name]);
                    self.delete(names.collect::<Vec<_>>()).await?;
                    return Err(conflict);
                }
            };
            warning = overwrite.warning(&replacement);
            let mut commit = if let Some(commit) = in_place.take() {
                commit
            } else {
                let (files, time) = (staged.to_vec(), Some(TimestampMs::MAX));
                self.put_in_place(author.clone(), Change::Overwrite, files, time).await?
            };
            in_place = Some(commit.clone());
            if replacement.removes.len() < table.len() {
                let (removes, position) = (replacement.removes, replacement.position);
                commit = Commit { change: Change::Replace, removes, position, ..commit };
            }
            if let Some(number) = log.try_publish(self.root, commit).await? {
                return Ok((Some(number), warning));
            }
        }
        Ok((None, warning))
    }

    async fn delete_replaced(&self, log: &CommitLog, replaced: Vec<Entry<'_>>) -> Result<()> {
        let (mut adopted, mut names) = (Vec::new(), Vec::new());
        let (mut hidden, mut rewritten) = (Vec::new(), BTreeSet::new());
        for entry in replaced {
            if entry.rewritten.is_some() {
                hidden.extend([unplaced(entry.name), provenance::name_of(entry.name)]);
                rewritten.insert(entry.name);
            }
            if entry.is_adopted { adopted.push(entry.name) } else { names.push(entry.name) }
        }
        names.extend(deletable(self.root, self.format, adopted).await?);
        if self.root.is_managed() {
            let files = names.into_iter().map(|name| (name.to_owned(), rewritten.contains(name)));
            let files = files.collect();
            return self.retire(log, files).await;
        }
        self.delete(names).await?;
        self.delete(hidden).await
    }

    /// Returns whether it is certain, without reading old commits, that neither this generation nor
    /// a later one has replaced the table. This generation would have moved its staged files. A
    /// later one would have left a record, which is deleted only after those files.
    async fn is_unpublished(&self, id: &CommitId, staged: &[Staged]) -> Result<bool> {
        let Some(first) = staged.first() else { return Ok(false) };
        let records = self.records(&id.job).await?;
        let mut makers = records.keys().filter_map(|name| maker_of_record(name));
        Ok(makers.all(|(generation, _)| generation <= id.generation)
            && self.root.head(&join(&self.root.path, &first.name)?).await?.is_some())
    }

    /// Deletes the records of a job's generations, up to the generation of commit `id`.
    pub(super) async fn delete_records(&self, id: &CommitId) -> Result<()> {
        let mut names: Vec<_> = self.records(&id.job).await?.into_keys().collect();
        names.retain(|name| {
            maker_of_record(name).is_none_or(|(generation, _)| generation <= id.generation)
        });
        self.delete(names).await
    }

    fn folder(&self, job: &JobId) -> Result<Path> {
        join(&self.root.path, &format!("{FOLDER}/_held/{}/{job}", self.sink))
    }

    async fn records(&self, job: &JobId) -> Result<BTreeMap<String, ObjectMeta>> {
        self.root.list(&self.folder(job)?).await
    }

    fn base_path(&self, job: &JobId, generation: Generation) -> Result<Path> {
        join(&self.folder(job)?, &format!("{:020}-base", generation.0))
    }

    async fn base(&self, job: &JobId, generation: Generation) -> Result<Option<Base>> {
        let parse = |record: &Value| {
            let files = record.get("files")?.as_array()?.iter();
            let files =
                files.map(|file| file.as_str().map(str::to_owned)).collect::<Option<_>>()?;
            Some(Base { files, is_exact: record.get("exact")?.as_bool()? })
        };
        self.read_record(&self.base_path(job, generation)?, parse).await
    }

    /// Records the files that a job has staged, until it ends. The record's name includes the
    /// generation, because the generation that finishes may not descend from this one.
    async fn hold(&self, id: &CommitId, staged: &[Staged]) -> Result<()> {
        let name = format!("{:020}-{:020}", id.generation.0, id.epoch.0);
        let staged = staged.iter().map(Staged::to_json).collect::<Vec<_>>();
        let record = json!({ "version": FORMAT.version(), "staged": staged });
        self.put_record(&join(&self.folder(&id.job)?, &name)?, &record).await
    }

    /// Returns the staged files of the checkpoints that this commit descends from.
    async fn held(&self, id: &CommitId) -> Result<Vec<Staged>> {
        let parse = |record: &Value| -> Option<Vec<Staged>> {
            record.get("staged")?.as_array()?.iter().map(Staged::of_json).collect()
        };
        let mut held = Vec::new();
        for (name, meta) in self.records(&id.job).await? {
            let Some((generation, Some(epoch))) = maker_of_record(&name) else { continue };
            let own = (generation, epoch) == (id.generation, id.epoch);
            if !own && id.includes(generation, epoch) {
                let staged = self.read_record(&meta.location, parse).await?;
                held.extend(staged.ok_or_else(|| self.malformed(&meta.location))?);
            }
        }
        Ok(held)
    }

    async fn put_record(&self, path: &Path, record: &Value) -> Result<()> {
        let put = self.root.store.put(path, record.to_string().into()).await;
        put.map(drop)
            .map_err(|error| Error::storage(format!("write '{}'", self.root.display(path)), error))
    }

    async fn read_record<T>(
        &self,
        path: &Path,
        parse: impl FnOnce(&Value) -> Option<T>,
    ) -> Result<Option<T>> {
        let Some(bytes) = self.root.get(path).await? else { return Ok(None) };
        let refused = |newer| Error::unreadable(format!("'{}'", self.root.display(path)), newer);
        let record = FORMAT.parse(bytes).map_err(refused)?;
        parse(&record).map(Some).ok_or_else(|| self.malformed(path))
    }

    fn malformed(&self, path: &Path) -> Error {
        let record = self.root.display(path);
        Error::Invalid(format!("the overwrite's record '{record}' is missing or malformed"))
    }
}

/// Returns the generation that wrote a record, and the checkpoint unless the record is a base.
fn maker_of_record(name: &str) -> Option<(Generation, Option<Epoch>)> {
    let name = name.rsplit('/').next()?;
    // Before release 0.1.0 the name was the checkpoint alone. Migrated jobs descend from generation
    // 0.
    let (generation, epoch) = name.split_once('-').unwrap_or(("0", name));
    Some((Generation(generation.parse().ok()?), epoch.parse().ok().map(Epoch)))
}
