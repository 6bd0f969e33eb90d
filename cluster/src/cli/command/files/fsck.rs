//! `rainstorm fs fsck`: verifies the replicas of all chunks, and reports the files of tables that nothing owns.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use rainstorm_proto::chunks::HeldChunk;
use rainstorm_sdfs::RemoteStore;
use rainstorm_sql_service::unowned_directories;

use crate::cli::args::FsTarget;
use crate::cli::command::ring::{RingView, intact_chunks};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_results;
use crate::cli::progress::TransferProgress;
use crate::cli::stderr::write_stderr;

/// The number of chunks verified in one round.
const CHUNKS_TOGETHER: usize = 256;

/// The results of a check.
#[derive(Debug, Default)]
struct Report {
    /// The chunks of each file that is not stored inline on the masters.
    files: BTreeMap<String, Vec<HeldChunk>>,
    /// The number of intact replicas of each chunk.
    copies: BTreeMap<Bytes, usize>,
}

impl Report {
    /// Leaves out the files that lack replicas because they were deleted or replaced during the check.
    async fn forget_deleted(
        &mut self,
        view: &mut RingView,
        store: &RemoteStore,
        wanted: usize,
    ) -> Result<()> {
        for (path, chunks) in std::mem::take(&mut self.files) {
            let is_whole = chunks.iter().all(|chunk| self.copies.get(&chunk.hash) >= Some(&wanted));
            if is_whole || chunks_of(view, store, &path).await?.as_ref() == Some(&chunks) {
                self.files.insert(path, chunks);
            }
        }
        let used: BTreeSet<_> = self.files.values().flatten().map(|chunk| &chunk.hash).collect();
        self.copies.retain(|hash, _| used.contains(hash));
        Ok(())
    }
}

/// Returns the chunks of a file, or `None` if it has been deleted.
async fn chunks_of(
    view: &mut RingView,
    store: &RemoteStore,
    path: &str,
) -> Result<Option<Vec<HeldChunk>>> {
    let Ok(chunks) = view.chunks_of(path).await else {
        let file = Path::parse(path).map_err(|error| CliError::failed("invalid path", &error))?;
        return match store.head(&file).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            _ => view.chunks_of(path).await.map(Some),
        };
    };
    Ok(Some(chunks))
}

/// Prints the directories of tables at or below `path` that nothing owns.
async fn report_unowned(store: &RemoteStore, path: &Path) -> Result<()> {
    match unowned_directories(Arc::new(store.clone())).await {
        Ok(directories) => {
            let below = directories.iter().filter(|(directory, _)| directory.prefix_matches(path));
            let lines = below.map(|(directory, bytes)| {
                format!("no table, view or job owns the {bytes} bytes in /{directory}\n")
            });
            write_results(lines.collect::<Vec<_>>().concat().as_bytes())
        }
        // The replicas matter most when the catalog is damaged.
        Err(error) => {
            write_stderr(&format!("warning: cannot tell which files nothing owns: {error}\n"));
            Ok(())
        }
    }
}

/// Verifies the chunks of the files below `path` on all nodes, and prints a summary.
///
/// # Errors
/// If a chunk has no intact replica.
pub(super) async fn check(
    store: &RemoteStore,
    path: &Path,
    target: &FsTarget,
    context: &Context,
) -> Result<()> {
    let mut view = RingView::of(&target.into(), context).await?;
    let mut report = Report::default();
    let (files, _) = store.list_at_index(path).await?;
    for file in files.into_iter().filter(|file| file.chunks > 0) {
        if let Some(chunks) = chunks_of(&mut view, store, &file.path).await? {
            report.files.insert(file.path, chunks);
        }
    }
    let chunks: BTreeMap<Bytes, HeldChunk> =
        report.files.values().flatten().map(|chunk| (chunk.hash.clone(), chunk.clone())).collect();
    let chunks: Vec<HeldChunk> = chunks.into_values().collect();
    let bytes = |chunks: &[HeldChunk]| chunks.iter().map(|it| u64::from(it.length)).sum::<u64>();
    let mut meter = TransferProgress::new(format!("/{path}"), Some(bytes(&chunks)));
    for some in chunks.chunks(CHUNKS_TOGETHER) {
        let intact = intact_chunks(&view, some).await;
        meter.add(bytes(some));
        let copies = |hash: &Bytes| intact.values().filter(|hashes| hashes.contains(hash)).count();
        report.copies.extend(some.iter().map(|chunk| (chunk.hash.clone(), copies(&chunk.hash))));
    }
    drop(meter);
    let wanted = view.copies();
    report.forget_deleted(&mut view, store, wanted).await?;
    let few = report.copies.values().filter(|copies| **copies < wanted).count();
    let text = format!(
        "{} files in {} chunks, of which {few} are on fewer than {wanted} nodes\n",
        report.files.len(),
        report.copies.len(),
    );
    write_results(text.as_bytes())?;
    report_unowned(store, path).await?;
    let is_lost = |chunk: &HeldChunk| report.copies.get(&chunk.hash) == Some(&0);
    let lost: BTreeSet<&String> = report
        .files
        .iter()
        .filter(|(_, all)| all.iter().any(is_lost))
        .map(|(path, _)| path)
        .collect();
    match lost.first() {
        None => Ok(()),
        Some(path) if lost.len() == 1 => {
            Err(CliError::new(format!("/{path} has chunks with no reachable replica")))
        }
        Some(path) => Err(CliError::new(format!(
            "{} files have chunks with no reachable replica; the first is /{path}",
            lost.len()
        ))),
    }
}
