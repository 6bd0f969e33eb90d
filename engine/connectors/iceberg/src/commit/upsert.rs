//! Turns the keys of segments into position deletes.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::{Error, Result};
use roaring::RoaringBitmap;

use super::segment::Segment;
use super::snapshot::FileChanges;
use crate::catalog::Table;
use crate::files::CONCURRENCY;
use crate::scan::deletes::after_position_deletes;
use crate::scan::equality::{key_fields, read_keys};
use crate::scan::index::{FileNumber, KeyIndex};
use crate::scan::plan::FileTask;
use crate::spec::manifest::{Content, ContentFile};
use crate::write::deletes;
use crate::write::names::Names;

/// A data file, and its rows whose keys are written again or deleted.
struct Replaced {
    task: FileTask,
    is_new: bool,
    rows: RoaringBitmap,
}

/// Returns the changes that apply segments, in their order, to the data files `tasks`.
pub(crate) async fn resolve(
    table: &Table,
    tasks: &[FileTask],
    segments: &[&Segment],
    index: &mut KeyIndex,
    names: &Names,
) -> Result<FileChanges> {
    let mut changes = FileChanges::default();
    let (touched, others): (Vec<_>, Vec<_>) = find_replaced(table, tasks, segments, index)
        .await?
        .into_values()
        .partition(|it| !it.rows.is_empty());
    changes.added.extend(others.into_iter().filter(|it| it.is_new).map(|it| it.task.file));
    let reads: Vec<_> = touched.iter().map(|it| after_position_deletes(table, &it.task)).collect();
    let all_live: Vec<_> = stream::iter(reads).buffered(CONCURRENCY).try_collect().await?;
    let mut deleted = Vec::new();
    for (Replaced { task, is_new, rows }, mut live) in touched.into_iter().zip(all_live) {
        if !rows.iter().any(|row| live.get_bit(row as usize)) {
            continue;
        }
        rows.iter().for_each(|row| live.set_bit(row as usize, false));
        let live = live.finish();
        changes.removed.extend(task.deletes.into_iter().filter(|it| it.referenced_file.is_some()));
        if live.has_true() {
            changes.added.extend(is_new.then(|| Arc::clone(&task.file)));
            deleted.push((task.file, !&live));
        } else if !is_new {
            changes.removed.push(task.file);
        }
    }
    changes.added.extend(deletes::write(table, names, &deleted).await?.into_iter().map(Arc::new));
    Ok(changes)
}

async fn find_replaced(
    table: &Table,
    tasks: &[FileTask],
    segments: &[&Segment],
    index: &mut KeyIndex,
) -> Result<BTreeMap<FileNumber, Replaced>> {
    let key = key_fields(table, &segments[0].key)
        .ok_or_else(|| Error::Invalid("a column of the sink's key was dropped".to_owned()))?;
    let all = tasks.iter().map(|task| &task.file).chain(segments.iter().flat_map(|it| &it.files));
    index.set_key(&key);
    index.retain(&all.map(|file| file.path.as_str()).collect());
    let mut files = BTreeMap::new();
    for task in tasks {
        let number = match index.number_of(&task.file.path) {
            Some(number) => number,
            None => index.insert(&task.file.path, &read_keys(table, &task.file, &key).await?)?,
        };
        files.insert(
            number,
            Replaced { task: task.clone(), is_new: false, rows: RoaringBitmap::new() },
        );
    }
    for segment in segments {
        let staged = segment.files.iter().map(Arc::as_ref).chain(&segment.deleted_keys);
        let reads: Vec<_> = staged.map(|file| read_keys(table, file, &key)).collect();
        let keys: Vec<_> = stream::iter(reads).buffered(CONCURRENCY).try_collect().await?;
        let mut sorted = keys.concat();
        sorted.sort_unstable();
        // After a conflict the index also has this segment and later ones, which `files` lacks so far.
        index.find(&sorted, |_, number, position| {
            files.entry(number).and_modify(|file| _ = file.rows.insert(position));
        })?;
        for (file, keys) in segment.files.iter().zip(keys) {
            let task = FileTask { file: Arc::clone(file), deletes: Vec::new() };
            let number = index.insert(&file.path, &keys)?;
            files.insert(number, Replaced { task, is_new: true, rows: RoaringBitmap::new() });
        }
    }
    Ok(files)
}

/// Returns the number of rows of a data file that are not deleted, if the metadata tells.
pub(crate) fn live_count(task: &FileTask) -> Option<u64> {
    match task.deletes.iter().map(Arc::as_ref).collect::<Vec<_>>()[..] {
        [] => Some(task.file.rows),
        [
            ContentFile {
                content: Content::PositionDeletes, referenced_file: Some(_), rows, ..
            },
        ] => task.file.rows.checked_sub(*rows),
        _ => None,
    }
}
