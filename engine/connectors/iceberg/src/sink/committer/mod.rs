//! Commits the segments of checkpoints, each exactly once. All that it keeps in memory is a cache.

mod round;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::outbox::{ACCEPT_DUPLICATES, Checkpoint, Staging, TableCommit};
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, OperatorId, Result};

use super::pending::{FirstCommit, Pending};
use super::target::{IS_MAINTAINED, Target, check_writable};
use crate::catalog::{Table, TableHandle};
use crate::commit::index::KeyIndex;
use crate::commit::progress::{CheckpointId, Progress, RETENTION_MS};
use crate::commit::segment::Segment;
use crate::commit::snapshot::{self, Base, FileChanges, SnapshotSettings};
use crate::commit::{ATTEMPTS_MAX, contended, foreign, upsert};
use crate::options::{self, MAINTENANCE, REPLACE_ROWS, TAGS_UPSERTS, URI, Values};
use crate::scan::plan::{self, ManifestCache};
use crate::stored;
use crate::write::names::{Owner, Stamp};

type Output = BTreeMap<CheckpointId, Vec<Segment>>;

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Committer {
    handle: TableHandle,
    context: ConnectorContext,
    staging: Option<Staging>,
    interval_ms: u128,
    /// Whether the first commit removes all rows, and may be still to come.
    replaces_rows: bool,
    accepts_duplicates: bool,
    tags_upserts: bool,
    maintenance: Option<bool>,
    manifests: ManifestCache,
    index: KeyIndex,
    /// Whether files may have been left uncommitted, and when they are next looked for.
    has_orphans: bool,
    next_search: Instant,
    pub(super) warnings: Vec<String>,
}

fn id_of(checkpoint: Checkpoint) -> CheckpointId {
    (checkpoint.generation.0, checkpoint.epoch.0)
}

impl Committer {
    pub(super) fn new(
        target: &Target,
        values: &Values,
        sink: OperatorId,
        context: &ConnectorContext,
    ) -> OptionResult<Self> {
        let options = Options::new(values);
        Ok(Self {
            handle: target.handle.clone(),
            context: context.clone(),
            staging: Staging::find(&context.storage, sink),
            interval_ms: options::commit_interval(values)?.as_millis(),
            replaces_rows: options.boolean(&REPLACE_ROWS)?,
            accepts_duplicates: options.boolean(&ACCEPT_DUPLICATES)?,
            maintenance: options.is_set(&MAINTENANCE).then_some(options.boolean(&MAINTENANCE)?),
            tags_upserts: options.boolean(&TAGS_UPSERTS)?
                || (options.is_set(&URI) && !options.is_set(&TAGS_UPSERTS)),
            manifests: ManifestCache::default(),
            index: KeyIndex::default(),
            has_orphans: true,
            next_search: Instant::MIN,
            warnings: Vec::new(),
        })
    }

    fn is_maintained(&self, table: &Table) -> bool {
        self.maintenance.or(table.metadata.property(IS_MAINTAINED)).unwrap_or(false)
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
        let table = self.handle.load().await?;
        let progress = Progress::of(&table.metadata, owner)?;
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
        let mut output = Output::from([(id_of(commit.checkpoint), own)]);
        for checkpoint in &waiting {
            output.insert(*checkpoint, pending.segments(*checkpoint).await?);
        }
        output.retain(|_, segments| !segments.is_empty());
        let result = self.commit(table, owner, &output, commit.is_last).await;
        self.has_orphans |= result.is_err();
        result?;
        self.replaces_rows = false;
        for checkpoint in waiting {
            pending.remove(checkpoint).await?;
        }
        Ok(true)
    }

    /// Checks that the table would have the progress of any earlier commit.
    async fn check_first_commit(
        &mut self,
        pending: &Pending,
        table: &Table,
        may_be_removed: bool,
    ) -> Result<()> {
        let time_ms = self.context.clock.now_ms();
        let this = FirstCommit { table_uuid: table.metadata.table_uuid.clone(), time_ms };
        let first = pending.first_commit(this).await?;
        if may_be_removed && first.time_ms < time_ms - RETENTION_MS {
            return Err(Error::Invalid(
                "it no longer records whether the job's final commit took place; look at its rows, and \
                 remove the job"
                    .to_owned(),
            ));
        }
        table.check_identity(&first.table_uuid)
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
        let new = output.iter().filter(|(checkpoint, _)| **checkpoint > last.checkpoint);
        let segments: Vec<_> = new.flat_map(|(_, segments)| segments).collect();
        let replaces = self.replaces_rows && last.commits == 0;
        if segments.is_empty() && !replaces {
            return Ok(true);
        }
        check_segments(table, &segments)?;
        let names = &owner.names(Stamp::Committer(last.commits), &table.metadata);
        let merges_manifests = self.is_maintained(table);
        let mut base = Base::of(table, &mut self.manifests).await?;
        let has_key = segments.iter().any(|segment| !segment.key.is_empty());
        let files = if has_key || replaces { base.files().await? } else { Vec::new() };
        let (replaced, kept) = if replaces { (files, Vec::new()) } else { (Vec::new(), files) };
        let mut changes = if has_key {
            let tasks = plan::tasks(&kept, &table.metadata);
            if last.commits > 0 {
                self.warnings.extend(foreign::check_rows(table, &tasks, &last).await?);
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

fn check_segments(table: &Table, segments: &[&Segment]) -> Result<()> {
    check_writable(table)?;
    segments.iter().try_for_each(|segment| table.check_identity(&segment.table_uuid))?;
    if segments.windows(2).any(|pair| pair[0].key != pair[1].key) {
        return Err(Error::Invalid(
            "the sink's key has changed while rows waited for their commit".to_owned(),
        ));
    }
    Ok(())
}

/// Returns the staged files that a commit has not added: deleted keys, and rows that all were replaced.
fn unused_files(segments: &[&Segment], changes: &FileChanges) -> Vec<String> {
    let added: HashSet<_> = changes.added.iter().map(|file| &file.path).collect();
    let staged =
        segments.iter().flat_map(|it| it.files.iter().map(Arc::as_ref).chain(&it.deleted_keys));
    staged.map(|file| &file.path).filter(|path| !added.contains(path)).cloned().collect()
}
