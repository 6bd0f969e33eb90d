//! `rainstorm fs tail`.

use std::ops::Range;
use std::time::Duration;

use futures::stream::TryStreamExt as _;
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt as _};
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_sdfs::RemoteStore;

use super::paths::{Entry, entry, file};
use super::show_content;
use crate::cli::error::Result;
use crate::cli::stderr::write_stderr;

/// The block size for scanning backwards for line breaks.
const BLOCK_BYTES: u64 = 64 << 10;
/// How often a path is looked at, if no change is reported.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Shows the last lines of a file, and returns its size.
pub(super) async fn tail(store: &dyn ObjectStore, path: &Path, lines: usize) -> Result<u64> {
    let file = file(store, path).await?;
    show(store, path, start_of_last(store, &file, lines).await?..file.size).await?;
    Ok(file.size)
}

/// Prints the last lines of a file, then everything that is written to its path.
pub(super) async fn follow(store: &RemoteStore, path: &Path, lines: usize) -> Result<()> {
    let mut changes = store.watch(path, store.last_index().await?);
    let mut shown = tail(store, path, lines).await?;
    while let Some(change) = changes.try_next().await? {
        let Some(written) = change.written.filter(|_| *change.path == *path.as_ref()) else {
            continue;
        };
        if written.start == 0 && shown > 0 {
            write_stderr(&format!("/{path} has been replaced; following the new file\n"));
            shown = 0;
        }
        // If the file has since been removed or replaced, a later change reports that.
        if let Err(error) = show(store, path, shown..written.end).await
            && matches!(entry(store, path).await?, Some(Entry::File(now)) if now.size >= written.end)
        {
            return Err(error);
        }
        shown = shown.max(written.end);
    }
    Ok(())
}

/// Like [`follow`], for a store that reports no changes. A file that has not grown counts as replaced.
pub(super) async fn poll(store: &dyn ObjectStore, path: &Path, lines: usize) -> Result<()> {
    let mut last = file(store, path).await?;
    show(store, path, start_of_last(store, &last, lines).await?..last.size).await?;
    loop {
        SystemClock.sleep(POLL_INTERVAL).await;
        let Some(Entry::File(now)) = entry(store, path).await? else { continue };
        if now.e_tag == last.e_tag {
            continue;
        }
        if now.size <= last.size {
            write_stderr(&format!("/{path} has been replaced; following the new file\n"));
            last.size = 0;
        }
        show(store, path, last.size..now.size).await?;
        last = now;
    }
}

/// Returns where the last lines of a file begin.
async fn start_of_last(
    store: &dyn ObjectStore,
    file: &ObjectMeta,
    mut lines: usize,
) -> Result<u64> {
    if lines == 0 {
        return Ok(file.size);
    }
    // A final newline does not start another line.
    let mut end = file.size.saturating_sub(1);
    while end > 0 {
        let start = end.saturating_sub(BLOCK_BYTES);
        let block = store.get_range(&file.location, start..end).await?;
        for newline in memchr::memrchr_iter(b'\n', &block) {
            lines -= 1;
            if lines == 0 {
                return Ok(start + newline as u64 + 1);
            }
        }
        end = start;
    }
    Ok(0)
}

async fn show(store: &dyn ObjectStore, path: &Path, range: Range<u64>) -> Result<()> {
    if range.is_empty() {
        return Ok(());
    }
    show_content(store.get_opts(path, GetOptions::new().with_range(Some(range))).await?).await
}
