//! Rewrites small files, and files with many deletes.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::Int64Type;
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, Result};

use super::policy;
use crate::catalog::{Table, TableHandle};
use crate::commit::progress::Progress;
use crate::commit::snapshot::{self, Base, FileChanges, SnapshotSettings};
use crate::commit::{ATTEMPTS_MAX, contended};
use crate::scan::deletes::Deletes;
use crate::scan::plan::{self, FileTask, ManifestCache};
use crate::scan::reader::{Portion, Selection};
use crate::spec::manifest::ContentFile;
use crate::spec::metadata::{MAIN, Operation};
use crate::spec::schema::{Field, LAST_UPDATED, ROW_ID, Type};
use crate::write::data::{DataWriter, target_bytes};
use crate::write::names::{Names, Owner, Stamp};

/// Compacts a table if it needs that, and sets `table` to its latest version. Returns whether files may
/// have been left uncommitted.
pub(crate) async fn compact(
    handle: &TableHandle,
    table: &mut Table,
    owner: &Owner,
    cache: &mut ManifestCache,
    clock: &ClockRef,
) -> Result<bool> {
    let tasks = cache.tasks(table, table.metadata.head(MAIN)).await?;
    let groups = policy::choose(tasks, target_bytes(&table.metadata));
    if groups.is_empty() {
        return Ok(false);
    }
    let commits = Progress::of(&table.metadata, owner)?.commits;
    let names = &owner.names(Stamp::Committer(commits), &table.metadata);
    let added = rewrite(table, &groups, names).await?;
    let inputs = groups.concat();
    for attempt in 0..ATTEMPTS_MAX {
        let mut base = Base::of(table, cache).await?;
        let files = base.files().await?;
        let is_current = Progress::of(&table.metadata, owner)?.commits == commits;
        if !is_current || !are_unchanged(&inputs, &plan::tasks(&files, &table.metadata)) {
            return Ok(true);
        }
        let removed = inputs.iter().map(|task| Arc::clone(&task.file)).collect();
        let mut changes = FileChanges { added: added.clone(), removed };
        changes.complete(&files, &table.metadata);
        let now_ms = clock.now_ms();
        let settings = SnapshotSettings {
            operation: Operation::Replace,
            merges_manifests: true,
            names,
            now_ms,
        };
        let updates = snapshot::updates(base.write(&changes, &settings).await?, &table.metadata);
        if let Some(compacted) = handle.commit(table, updates).await? {
            *table = compacted;
            return Ok(attempt > 0);
        }
        *table = handle.load().await?;
    }
    Err(contended())
}

/// Returns whether the table lists each input as often as it was read, and with the same deletes.
fn are_unchanged(inputs: &[FileTask], current: &[FileTask]) -> bool {
    let by_path: HashMap<_, _> = inputs.iter().map(|task| (&task.file.path, task)).collect();
    let pairs: Vec<_> =
        current.iter().filter_map(|now| Some((by_path.get(&now.file.path)?, now))).collect();
    let is_same = |(input, now): &(&&FileTask, &FileTask)| {
        input.has_same_deletes(now) && input.file.first_row_id == now.file.first_row_id
    };
    pairs.len() == inputs.len() && pairs.iter().all(is_same)
}

async fn rewrite(
    table: &Table,
    groups: &[Vec<FileTask>],
    names: &Names,
) -> Result<Vec<Arc<ContentFile>>> {
    let has_lineage = table.metadata.format_version >= 3;
    let mut fields = table.metadata.schema().fields.clone();
    if has_lineage {
        fields.push(Field::new(ROW_ID, "_row_id", Type::Long, false));
        fields.push(Field::new(LAST_UPDATED, "_last_updated_sequence_number", Type::Long, false));
    }
    let selection = Selection::exact(fields.clone(), Vec::new());
    let mut writer = DataWriter::new(table, fields, names.clone())?;
    let deletes = Deletes::new(table);
    let mut written = Vec::new();
    for group in groups {
        for task in group {
            let live = deletes.live_rows(task).await?;
            let mut file = selection.open(table, &task.file, live.clone(), Portion::WHOLE).await?;
            let live = live.unwrap_or_else(|| BooleanBuffer::new_set(task.file.rows as usize));
            let mut positions = live.set_indices();
            while let Some(mut rows) = file.next().await? {
                if has_lineage {
                    rows = with_lineage(rows, &task.file, &mut positions)?;
                }
                writer.write(rows).await?;
                // The tasks of jobs share this thread.
                tokio::task::yield_now().await;
            }
        }
        written.extend(writer.finish().await?.into_iter().map(Arc::new));
    }
    Ok(written)
}

/// Fills the last two columns with the values that rows inherit from their file and position.
fn with_lineage(
    rows: RecordBatch,
    file: &ContentFile,
    positions: &mut impl Iterator<Item = usize>,
) -> Result<RecordBatch> {
    let (schema, mut columns, _) = rows.into_parts();
    if let [.., ids, updates] = &mut columns[..] {
        let mut id = || Some(positions.next()? as i64 + file.first_row_id?);
        *ids = filled(ids, &mut id);
        *updates = filled(updates, || file.first_row_id.map(|_| file.sequence_number));
    }
    RecordBatch::try_new(schema, columns)
        .map_err(|error| Error::compute("keep the row lineage", error))
}

/// Replaces NULLs. `inherited` is called once for each row.
fn filled(stored: &ArrayRef, mut inherited: impl FnMut() -> Option<i64>) -> ArrayRef {
    let values = stored.as_primitive::<Int64Type>().iter().map(|value| value.or(inherited()));
    Arc::new(values.collect::<Int64Array>())
}
