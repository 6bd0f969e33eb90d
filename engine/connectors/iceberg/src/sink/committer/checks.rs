//! Checks what other writers have done to the table, before a commit builds on it.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::{Error, Result};

use super::Committer;
use crate::catalog::Table;
use crate::commit::progress::{Progress, RETENTION_MS};
use crate::commit::segment::Segment;
use crate::files::CONCURRENCY;
use crate::sink::pending::{FirstCommit, Pending};
use crate::sink::target::{check_writable, dropped_key};
use crate::spec::metadata::{Operation, Snapshot};
use crate::write::names::Owner;
use crate::write::settings::ignored_properties;

impl Committer {
    /// Checks that the table would have the progress of any earlier commit.
    pub(super) async fn check_first_commit(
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

    pub(super) async fn note_committed(&mut self, pending: &Pending) -> Result<()> {
        if !self.has_committed {
            pending.note_committed().await?;
            self.has_committed = true;
        }
        Ok(())
    }

    /// Checks that the table still has the progress of a sink that has committed. Without it, the sink
    /// would repeat commits, or replace all rows again.
    pub(super) fn check_progress(
        &self,
        table: &Table,
        owner: &Owner,
        progress: &Progress,
    ) -> Result<()> {
        // A snapshot is the evidence if the job failed just after its first commit.
        let is_own = |snapshot: &Snapshot| {
            let name = snapshot.manifest_list.rsplit('/').next().unwrap_or_default();
            owner.stamp_of(name).is_some() && snapshot.operation() != Operation::Replace
        };
        if progress.commits > 0
            || !(self.has_committed || table.metadata.snapshots.iter().any(is_own))
        {
            return Ok(());
        }
        Err(Error::Invalid(format!(
            "it no longer records which rows the sink has committed, because the property '{}' was \
             removed; set it as in the last metadata file that has it and resume, or start again with \
             'sink.replace-rows' = 'true'",
            Progress::property(owner)
        )))
    }

    /// Warns of the properties that the sink ignores, and of its columns that have changed.
    pub(super) async fn warn_of_differences(&mut self, table: &Table) -> Result<()> {
        let table = &table.metadata;
        let mut warnings = ignored_properties(table);
        if self.compared_schema != Some(table.current_schema_id) {
            warnings.extend(self.target.changed_columns(table).await?);
            self.compared_schema = Some(table.current_schema_id);
        }
        for warning in warnings {
            self.warn_once(warning);
        }
        Ok(())
    }
}

/// Checks that segments can be committed to a version of the table.
pub(super) async fn check_segments(table: &Table, segments: &[&Segment]) -> Result<()> {
    check_writable(table)?;
    segments.iter().try_for_each(|segment| table.check_identity(&segment.table_uuid))?;
    if segments.windows(2).any(|pair| pair[0].key != pair[1].key) {
        return Err(Error::Invalid(
            "the sink's key has changed while rows waited for their commit".to_owned(),
        ));
    }
    let fields = &table.metadata.schema().fields;
    let mut key = segments.iter().take(1).flat_map(|segment| &segment.key);
    if let Some(id) = key.find(|id| fields.iter().all(|field| field.id != **id)) {
        let name =
            table.metadata.field(*id).map_or_else(|| id.to_string(), |field| field.name.clone());
        return Err(Error::Invalid(dropped_key(&name)));
    }
    let checks: Vec<_> = segments
        .iter()
        .flat_map(|segment| segment.paths())
        .map(|url| check_exists(table, url))
        .collect();
    stream::iter(checks).buffer_unordered(CONCURRENCY).try_collect().await
}

/// A snapshot that names a missing file would make the table unreadable for every engine.
async fn check_exists(table: &Table, url: &str) -> Result<()> {
    if table.files.exists(url).await? {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "'{url}' was deleted while it waited for its commit, perhaps as an orphan file; restore it and \
         resume, or start again with 'sink.replace-rows' = 'true'"
    )))
}
