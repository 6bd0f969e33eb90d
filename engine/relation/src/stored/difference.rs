//! Computes how foreign commits have changed the rows of a relation.

use std::collections::BTreeSet;
use std::sync::Arc;

use object_store::ObjectStoreExt as _;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::{Error, Result};
use rainstorm_table::commit::record::folder_of;
use rainstorm_table::write::writer::join;

use super::Difference;
use super::file_table::FileTable;
use super::files::{Files, StoredFile};
use super::flush::can_copy;
use crate::change::retractions_first;
use crate::part::{ChangeFile, Part};
use crate::rows::columns::nullable;
use crate::rows::input::Input;
use crate::rows::{Limits, cancel};
use crate::scan::{Scan, ScanSpec};
use crate::snapshot::Snapshot;
use crate::writer::PartWriter;

/// A file is copied instead of read if it has this share of the inline limit. Its rows are then
/// likely to exceed that limit.
const COPIED_SHARE: usize = 8;

/// See [`StoredTable::difference`](super::StoredTable::difference).
pub(super) async fn difference(
    before: &Snapshot,
    after: &Snapshot,
    context: &ConnectorContext,
) -> Result<Difference> {
    let relation = &after.relation;
    let has_key = !relation.key.is_empty();
    // Other changes add the same rows to both.
    let changes_matter = after.parts().any(|part| has_key || part.has_retractions());
    if !changes_matter && let Some(new) = after.files.appended_since(&before.files) {
        if !has_key {
            return appended(relation, &new, context).await.map(Difference::Changes);
        }
        let lines = scan(&Snapshot::of_files(relation, new), context)?.last_lines().await?;
        return write(lines, relation, context).await.map(Difference::Upserts);
    }
    let (old, new) = differing(before, after, has_key || changes_matter);
    let rows = |files: Files| {
        let changes = if changes_matter { after.changes.clone() } else { Vec::new() };
        scan(&Snapshot { changes, ..Snapshot::of_files(relation, files) }, context)
    };
    let (old, new) = (rows(old)?, rows(new)?);
    let mut inputs: Vec<Input> = old.inputs().await?.iter().map(Input::negated).collect();
    inputs.extend(new.inputs().await?);
    let changes = cancel(inputs, &relation.schema, Limits::of(context)).await?;
    write(retractions_first(&changes), relation, context).await.map(Difference::Changes)
}

fn scan(snapshot: &Snapshot, context: &ConnectorContext) -> Result<Scan> {
    let relation = &snapshot.relation;
    Scan::new(&ScanSpec::of_columns(relation, &relation.schema), snapshot, context)
}

/// Returns the files of both snapshots whose rows may differ. If files depend on each other, those are
/// all files of the partitions that differ.
fn differing(before: &Snapshot, after: &Snapshot, are_dependent: bool) -> (Files, Files) {
    fn names(files: &Files) -> BTreeSet<(&str, u64)> {
        files.list.iter().map(|file| (file.name.as_str(), file.bytes)).collect()
    }
    let (before, after) = (&*before.files, &*after.files);
    let (old, new) = (names(before), names(after));
    let changed: BTreeSet<&str> = old.symmetric_difference(&new).map(|(name, _)| *name).collect();
    let folders: BTreeSet<&str> = changed.iter().map(|name| folder_of(name)).collect();
    let are_separate = before.has_separate_folders() && after.has_separate_folders();
    let differs = |file: &StoredFile| {
        if are_dependent {
            !are_separate || folders.contains(folder_of(&file.name))
        } else {
            changed.contains(file.name.as_str())
        }
    };
    (before.selected(differs), after.selected(differs))
}

async fn write(
    inputs: Vec<Input>,
    relation: &Arc<Definition>,
    context: &ConnectorContext,
) -> Result<Vec<Part>> {
    let mut writer = PartWriter::new(relation, context);
    writer.push_all(Input::read_all(inputs, &nullable(&relation.schema))).await?;
    writer.finish().await
}

/// Returns the rows of new files of a relation without a key, in their order.
async fn appended(
    relation: &Arc<Definition>,
    files: &Files,
    context: &ConnectorContext,
) -> Result<Vec<Part>> {
    let table = FileTable::of(relation, context);
    let (mut parts, mut unread) = (Vec::new(), Vec::new());
    for file in &files.list {
        match copy(&table, file, relation, context).await? {
            Some(copy) => {
                parts.extend(write(std::mem::take(&mut unread), relation, context).await?);
                parts.push(Part::File(copy));
            }
            None => unread.push(table.input(file, None)),
        }
    }
    parts.extend(write(unread, relation, context).await?);
    Ok(parts)
}

/// Copies a file of the table to a file of changes, if that is possible and cheaper than reading it.
async fn copy(
    table: &FileTable,
    file: &StoredFile,
    relation: &Definition,
    context: &ConnectorContext,
) -> Result<Option<ChangeFile>> {
    let is_large = file.bytes as usize > Limits::of(context).inline_bytes / COPIED_SHARE;
    let Some(rows) = file.rows.filter(|rows| *rows > 0 && is_large && can_copy(relation)) else {
        return Ok(None);
    };
    let (root, url) = (table.root()?, ChangeFile::new_url(relation.url()));
    let (from, (_, to)) = (join(&root.path, &file.name)?, context.storage.resolve(&url)?);
    match root.store.copy(&from, &to).await {
        Ok(()) => Ok(Some(ChangeFile { url, rows, bytes: file.bytes, has_retractions: false })),
        // A compaction has renamed it, and a reader still finds it.
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(Error::storage(format!("copy '{}'", root.display(&from)), error)),
    }
}
