//! Chooses the files that a compaction rewrites.

use std::collections::BTreeMap;

use crate::commit::upsert::live_count;
use crate::scan::plan::FileTask;
use crate::spec::manifest::PARQUET;

/// So many small files of similar size are merged.
const SMALL_FILES_MIN: usize = 5;
/// All files below this size count as similar.
const TINY_BYTES: u64 = 256 << 10;
/// A partition's files are rewritten if one in this many of its rows is deleted.
const ROWS_PER_DELETE: u64 = 7;
/// A round reads at most this many times the target size of a file. The job's next checkpoint waits.
const TARGETS_PER_ROUND: u64 = 4;

/// Returns groups of files, each of one partition.
pub(super) fn choose(tasks: Vec<FileTask>, target_bytes: u64) -> Vec<Vec<FileTask>> {
    let mut partitions = BTreeMap::<_, Vec<_>>::new();
    for task in tasks.into_iter().filter(|task| task.file.format.eq_ignore_ascii_case(PARQUET)) {
        partitions.entry((task.file.spec_id, task.file.partition.clone())).or_default().push(task);
    }
    let mut groups: Vec<_> =
        partitions.into_values().map(|it| of_partition(it, target_bytes)).collect();
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
    let mut budget = target_bytes.max(64 << 20).saturating_mul(TARGETS_PER_ROUND);
    for group in &mut groups {
        group.retain(|task| {
            let fits = budget > 0;
            budget = budget.saturating_sub(task.file.bytes);
            fits
        });
    }
    groups.retain(|group| !group.is_empty());
    groups
}

fn of_partition(mut tasks: Vec<FileTask>, target_bytes: u64) -> Vec<FileTask> {
    // Deletes that cannot be counted are equality deletes, or are shared. Both are slow to read.
    let deleted = |task: &FileTask| task.file.rows - live_count(task).unwrap_or(0);
    let rows: u64 = tasks.iter().map(|task| task.file.rows).sum();
    let has_many_deletes = tasks.iter().map(deleted).sum::<u64>() * ROWS_PER_DELETE > rows;
    tasks.sort_by_key(|task| task.file.bytes);
    // A file is merged only with others that are together as large, so a row is rewritten rarely.
    let mut similar = 0;
    let mut smaller_bytes = 0;
    for (index, task) in tasks.iter().take_while(|it| it.file.bytes < target_bytes / 2).enumerate()
    {
        if task.file.bytes <= TINY_BYTES.max(smaller_bytes) {
            similar = index + 1;
        }
        smaller_bytes += task.file.bytes;
    }
    if similar < SMALL_FILES_MIN && !has_many_deletes {
        return Vec::new();
    }
    let larger = tasks.split_off(similar).into_iter();
    tasks.extend(
        larger.filter(|it| has_many_deletes && deleted(it) * ROWS_PER_DELETE > it.file.rows),
    );
    tasks.sort_by_key(|task| task.file.sequence_number);
    tasks
}
