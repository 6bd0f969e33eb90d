//! Commits the segments of checkpoints, each exactly once. All that it keeps in memory is a cache.

mod checks;
mod round;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::outbox::{ACCEPT_DUPLICATES, Checkpoint, Staging, TableCommit};
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};

use self::checks::check_segments;
use super::pending::Pending;
use super::target::{IS_MAINTAINED, Target};
use crate::catalog::{Table, TableHandle};
use crate::commit::progress::{CheckpointId, Progress};
use crate::commit::segment::Segment;
use crate::commit::snapshot::{self, Base, FileChanges, SnapshotSettings};
use crate::commit::{ATTEMPTS_MAX, contended, foreign, upsert};
use crate::options::{self, MAINTENANCE, REPLACE_ROWS, TAGS_UPSERTS, URI, Values};
use crate::scan::index::KeyIndex;
use crate::scan::plan::{self, ManifestCache};
use crate::stored;
use crate::write::names::{Owner, Stamp};

type Output = BTreeMap<CheckpointId, Vec<Segment>>;

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Committer {
    target: Arc<Target>,
    handle: TableHandle,
    context: ConnectorContext,
    staging: Option<Staging>,
    interval_ms: u128,
    /// Whether the first commit removes all rows, and may be still to come.
    replaces_rows: bool,
    /// Whether the checkpoint store is known to say that the table has a commit of the sink.
    has_committed: bool,
    accepts_duplicates: bool,
    tags_upserts: bool,
    maintenance: Option<bool>,
    manifests: ManifestCache,
    index: KeyIndex,
    /// Whether files may have been left uncommitted, and when they are next looked for.
    has_orphans: bool,
    next_search: Instant,
    pub(super) warnings: Vec<String>,
    /// The warnings that are given only once.
    warned: HashSet<String>,
    /// The last schema that the sink's columns were compared with.
    compared_schema: Option<i32>,
}

fn id_of(checkpoint: Checkpoint) -> CheckpointId {
    (checkpoint.generation.0, checkpoint.epoch.0)
}

impl Committer {
    pub(super) fn new(
        target: &Arc<Target>,
        values: &Values,
        staging: Option<Staging>,
        context: &ConnectorContext,
    ) -> OptionResult<Self> {
        let options = Options::new(values);
        Ok(Self {
            target: Arc::clone(target),
            handle: target.handle.clone(),
            context: context.clone(),
            staging,
            interval_ms: options::commit_interval(values)?.as_millis(),
            replaces_rows: options.boolean(&REPLACE_ROWS)?,
            has_committed: false,
            accepts_duplicates: options.boolean(&ACCEPT_DUPLICATES)?,
            maintenance: options.is_set(&MAINTENANCE).then_some(options.boolean(&MAINTENANCE)?),
            tags_upserts: options.boolean(&TAGS_UPSERTS)?
                || (options.is_set(&URI) && !options.is_set(&TAGS_UPSERTS)),
            manifests: ManifestCache::default(),
            index: KeyIndex::default(),
            has_orphans: true,
            next_search: Instant::MIN,
            warnings: Vec::new(),
            warned: HashSet::new(),
            compared_schema: None,
        })
    }

    /// Returns whether maintenance is turned on or off, by the sink or else by the table.
    fn maintenance_of(&self, table: &Table) -> Option<bool> {
        self.maintenance.or(table.metadata.property(IS_MAINTAINED))
    }

    fn warn_once(&mut self, warning: String) {
        if self.warned.insert(warning.clone()) {
            self.warnings.push(warning);
        }
    }

    pub(super) async fn check_restore(
        &mut self,
        owner: &Owner,
        restored: Checkpoint,
    ) -> Result<()> {
        let waiting = Pending::new(self.staging.as_ref(), owner).list().await?;
        let committed = Progress::of(&self.handle.load().await?.metadata, owner)?.checkpoint;
        let latest = waiting.into_iter().fold(committed, Ord::max);
        if latest <= id_of(restored) || self.accepts_duplicates {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "the job has written checkpoint {} to it, which cannot be rolled back to {}; restore the \
             latest checkpoint, or set '{}' = 'true'",
            latest.1, restored.epoch, ACCEPT_DUPLICATES.key
        )))
    }

    pub(super) async fn publish(&mut self, owner: &Owner, commit: &TableCommit) -> Result<bool> {
        let pending = Pending::new(self.staging.as_ref(), owner);
        let waiting = pending.list().await?;
        if waiting.is_empty() && commit.committables.is_empty() && !self.replaces_rows {
            return Ok(false);
        }
        let own = commit
            .committables
            .iter()
            .map(|it| stored::decode("the staged files of a sink", &it.0));
        let mut own = own.collect::<Result<Vec<Segment>>>()?;
        own.sort_by_key(|segment| segment.number);
        // This is read before the table, because another committer may make the first commit meanwhile.
        self.has_committed = self.has_committed || pending.has_committed().await?;
        let table = self.handle.load().await?;
        let progress = Progress::of(&table.metadata, owner)?;
        if progress.commits > 0 {
            self.note_committed(&pending).await?;
        }
        let elapsed = self.context.clock.now_ms().abs_diff(progress.time_ms);
        if !commit.is_due && progress.commits > 0 && u128::from(elapsed) < self.interval_ms {
            if !own.is_empty() {
                pending.keep(id_of(commit.checkpoint), &own).await?;
            }
            return Ok(false);
        }
        let has_identifiers = !table.metadata.schema().identifier_field_ids.is_empty();
        if progress.commits == 0 && has_identifiers && own.iter().any(|it| it.key.is_empty()) {
            let warning =
                "it has identifier fields, but rows are appended; declare a PRIMARY KEY to upsert";
            self.warnings.push(warning.to_owned());
        }
        self.check_first_commit(&pending, &table, commit.is_last && progress.commits == 0).await?;
        self.warn_of_differences(&table).await?;
        let mut output = Output::from([(id_of(commit.checkpoint), own)]);
        for checkpoint in &waiting {
            output.insert(*checkpoint, pending.segments(*checkpoint).await?);
        }
        output.retain(|_, segments| !segments.is_empty());
        let result = self.commit(table, owner, &output, commit.is_last).await;
        self.has_orphans |= result.is_err();
        result?;
        if self.replaces_rows || !output.is_empty() {
            self.note_committed(&pending).await?;
        }
        self.replaces_rows = false;
        for checkpoint in waiting {
            pending.remove(checkpoint).await?;
        }
        Ok(true)
    }

    async fn commit(
        &mut self,
        mut table: Table,
        owner: &Owner,
        output: &Output,
        is_last: bool,
    ) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            let result = self.attempt(&table, owner, output, is_last).await;
            if matches!(result, Ok(true)) {
                return Ok(());
            }
            self.has_orphans = true;
            let latest = self.handle.load().await?;
            // Otherwise the commit may have succeeded, or another writer has deleted a file that it read.
            if latest.url == table.url {
                result?;
            }
            table = latest;
        }
        Err(contended())
    }

    /// Commits the output that a version of the table lacks. Returns false after a conflict.
    async fn attempt(
        &mut self,
        table: &Table,
        owner: &Owner,
        output: &Output,
        is_last: bool,
    ) -> Result<bool> {
        let last = Progress::of(&table.metadata, owner)?;
        self.check_progress(table, owner, &last)?;
        let new = output.iter().filter(|(checkpoint, _)| **checkpoint > last.checkpoint);
        let segments: Vec<_> = new.flat_map(|(_, segments)| segments).collect();
        let replaces = self.replaces_rows && last.commits == 0;
        if segments.is_empty() && !replaces {
            return Ok(true);
        }
        check_segments(table, &segments).await?;
        let names = &owner.names(Stamp::Committer(last.commits), &table.metadata);
        let merges_manifests = self.maintenance_of(table) != Some(false);
        let mut base = Base::of(table, &mut self.manifests).await?;
        let has_key = segments.iter().any(|segment| !segment.key.is_empty());
        let files = if has_key || replaces { base.files().await? } else { Vec::new() };
        let (replaced, kept) = if replaces { (files, Vec::new()) } else { (Vec::new(), files) };
        let mut changes = if has_key {
            let tasks = plan::tasks(&kept, &table.metadata);
            if last.commits > 0 {
                let trusted = last.or_later_repair(&table.metadata);
                self.warnings.extend(foreign::check_rows(table, &tasks, &trusted).await?);
            }
            upsert::resolve(table, &tasks, &segments, &mut self.index, names).await?
        } else {
            let added = segments.iter().flat_map(|segment| &segment.files).cloned().collect();
            FileChanges { added, removed: Vec::new() }
        };
        changes.removed.extend(replaced);
        let after = changes.complete(&kept, &table.metadata);
        let now_ms = self.context.clock.now_ms();
        let settings =
            SnapshotSettings { operation: changes.operation(), merges_manifests, names, now_ms };
        let snapshot = base.write(&changes, &settings).await?;
        let progress = Progress {
            checkpoint: output.keys().copied().fold(last.checkpoint, Ord::max),
            attempt: segments.iter().map(|segment| segment.attempt).fold(last.attempt, Ord::max),
            commits: last.commits + 1,
            time_ms: now_ms,
            snapshot: snapshot.id,
            sequence_number: snapshot.sequence_number,
            rows: if has_key { after.iter().map(upsert::live_count).sum() } else { None },
            is_finished: is_last,
        };
        let mut updates = snapshot::updates(snapshot, &table.metadata);
        updates.extend(progress.updates(&table.metadata, owner));
        updates.extend(
            foreign::tag_update(&table.metadata, &progress, self.tags_upserts).filter(|_| has_key),
        );
        if self.handle.commit(table, updates).await?.is_none() {
            return Ok(false);
        }
        self.has_orphans |= progress.attempt != last.attempt;
        if let Err(error) = table.files.delete(unused_files(&segments, &changes)).await {
            tracing::warn!(%error, "a staged file stays in an Iceberg table's directory");
        }
        Ok(true)
    }
}

/// Returns the staged files that a commit has not added: deleted keys, and rows that all were replaced.
fn unused_files(segments: &[&Segment], changes: &FileChanges) -> Vec<String> {
    let added: HashSet<_> = changes.added.iter().map(|file| &file.path).collect();
    let staged = segments.iter().flat_map(|segment| segment.paths());
    staged.filter(|path| !added.contains(path)).cloned().collect()
}
