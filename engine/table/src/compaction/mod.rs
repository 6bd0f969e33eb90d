//! Rewrites the small files of a table as fewer, larger ones.
//!
//! The `policy` chooses neighboring files, `layout` checks that they can be joined, and each merge
//! is one commit. `keyed` compacts the upserts of a table with a primary key, and `outdated` gives
//! files the present columns.

pub mod keyed;
mod layout;
pub(crate) mod outdated;
pub mod policy;

use std::collections::BTreeMap;
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use futures::{StreamExt, TryStreamExt};
use rainstorm_core::time::ClockRef;
use rainstorm_core::{ErrorKind, Result};
use rainstorm_formats::Format;
use rainstorm_macros::boxed;

use self::layout::Layout;
use self::policy::Limits;
pub use self::policy::Policy;
use super::commit::log::Entry;
use super::commit::snapshot::{Edit, Snapshot, missing_file};
use super::commit::splice::{Input, Opened, extensions, splice};
use super::options::Options;

/// How many files are examined at once.
const READS_AT_ONCE: usize = 8;
/// How many times the files are chosen in one run. Each round can complete a tier of the next level.
const ROUNDS_MAX: usize = 16;

/// How a table is compacted.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    pub options: &'a Options,
    /// The columns of the table, which decide whether a CSV file has a header.
    pub schema: &'a SchemaRef,
    /// The maximum total size of the files that are merged into one.
    pub file_bytes: u64,
    /// The longest time between the commits whose rows share a file.
    pub span: Option<Duration>,
    pub policy: Policy,
    pub clock: &'a ClockRef,
}

/// How many files a compaction has replaced, and by how many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Compacted {
    pub files_before: usize,
    pub files_after: usize,
}

/// Merges the files that the policy chooses. The future may be dropped at any time.
///
/// # Errors
/// `Invalid` if a file is missing or damaged, and `Storage`.
#[boxed]
pub async fn run(snapshot: &mut Snapshot, request: &Request<'_>) -> Result<Compacted> {
    let Request { policy, file_bytes, span, options, .. } = *request;
    let limits = Limits { policy, file_bytes, span };
    if options.format != Format::Parquet && !options.format.has_lines() {
        return Ok(Compacted::default());
    }
    let mut progress = Progress::default();
    // The first error of each partition that has failed. The others are still compacted.
    let mut failed = BTreeMap::new();
    for _ in 0..ROUNDS_MAX {
        // Each merge is published as soon as it is written, which advances the snapshot.
        let log = snapshot.log().clone();
        let mut has_changed = false;
        for group in limits.groups(&log.entries()) {
            let folder = group[0].folder();
            if failed.contains_key(folder) {
                continue;
            }
            match progress.merge_group(snapshot, &group, request).await {
                Ok(changed) => has_changed |= changed,
                Err(error) if error.kind() == ErrorKind::Retry => return Err(error),
                Err(error) => drop(failed.insert(folder.to_owned(), error)),
            }
        }
        if !has_changed {
            break;
        }
    }
    failed.into_values().next().map_or(Ok(progress.compacted), Err)
}

/// What one run has done so far.
#[derive(Default)]
struct Progress {
    compacted: Compacted,
    /// The files that it has written and not merged again.
    own: Vec<String>,
    /// The files that it did not find.
    missing: Vec<String>,
}

impl Progress {
    /// Merges the files of a group that can be joined. Returns whether the table may have changed.
    async fn merge_group(
        &mut self,
        snapshot: &mut Snapshot,
        group: &[Entry<'_>],
        request: &Request<'_>,
    ) -> Result<bool> {
        let merges = match joinable(snapshot, group, request).await? {
            Ok(merges) => merges,
            Err(name) => return self.note_missing(snapshot, name).await.map(|()| true),
        };
        for (files, header) in &merges {
            match merge(snapshot, files, *header, request.clock).await? {
                Ok(Some(name)) => self.count(files, name),
                Ok(None) => {}
                Err(name) => self.note_missing(snapshot, name).await?,
            }
        }
        Ok(!merges.is_empty())
    }

    fn count(&mut self, inputs: &[Entry<'_>], output: String) {
        let before = self.own.len();
        self.own.retain(|name| inputs.iter().all(|entry| entry.name != name));
        self.compacted.files_before += inputs.len() - (before - self.own.len());
        self.own.push(output);
        self.compacted.files_after = self.own.len();
    }

    /// Reads the log again, since a file that is gone may have left the table. Fails if the same
    /// file was missing before.
    async fn note_missing(&mut self, snapshot: &mut Snapshot, name: String) -> Result<()> {
        if self.missing.contains(&name) {
            return Err(missing_file(snapshot.root(), &name));
        }
        self.missing.push(name);
        snapshot.refresh().await
    }
}

/// Files that can be joined, and the length of their header.
type Merge<'s, 'a> = (&'s [Entry<'a>], u64);

/// Divides a group where its layout changes, or returns the name of a file that is gone.
async fn joinable<'s, 'a>(
    snapshot: &Snapshot,
    group: &'s [Entry<'a>],
    request: &Request<'_>,
) -> Result<Result<Vec<Merge<'s, 'a>>, String>> {
    let reads: Vec<_> = group.iter().map(|entry| layout_of(snapshot, entry, request)).collect();
    let layouts: Vec<_> =
        futures::stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await?;
    let (mut merges, mut start, mut common) = (Vec::new(), 0, Layout::Other);
    for (index, (entry, layout)) in group.iter().zip(layouts).enumerate() {
        let Some(layout) = layout else { return Ok(Err(entry.name.to_owned())) };
        let is_alike = extensions(entry.name) == extensions(group[start].name);
        if let Some(joined) = common.joined(&layout).filter(|_| is_alike) {
            common = joined;
        } else {
            merges.push((&group[start..index], common.header()));
            (start, common) = (index, layout);
        }
    }
    merges.push((&group[start..], common.header()));
    merges.retain(|(files, _)| files.len() > 1);
    Ok(Ok(merges))
}

async fn layout_of(
    snapshot: &Snapshot,
    entry: &Entry<'_>,
    request: &Request<'_>,
) -> Result<Option<Layout>> {
    let Some(file) = Opened::new(snapshot.root(), entry.name).await? else { return Ok(None) };
    if file.bytes() != entry.bytes {
        // It was edited by hand.
        return Ok(Some(Layout::Other));
    }
    let writer = snapshot.log().end().state().writer.as_ref();
    // The commits of release 0.1.0 have neither times nor settings.
    let writer = writer.filter(|it| it.since <= entry.first_commit() && entry.times.is_some());
    let has_header = writer.and_then(|writer| writer.has_header);
    Layout::read(&file, entry.name, has_header, request.options, request.schema).await.map(Some)
}

/// Replaces files by one and returns its name, or `None` after a conflict. The inner error is the
/// name of a file that is gone.
async fn merge(
    snapshot: &mut Snapshot,
    files: &[Entry<'_>],
    header: u64,
    clock: &ClockRef,
) -> Result<Result<Option<String>, String>> {
    let level = files.iter().map(Entry::level).max().unwrap_or(0).saturating_add(1);
    let inputs = files.iter().map(|entry| Input::whole(*entry, header)).collect();
    let added = match splice(snapshot.root(), inputs, level, None).await? {
        Ok(added) => added,
        Err(name) => return Ok(Err(name)),
    };
    let name = added.file.name.clone();
    let edit = Edit::compact(files.iter().map(|it| it.name.to_owned()).collect(), vec![added]);
    Ok(Ok(snapshot.publish(edit, clock.now_ms()).await?.then_some(name)))
}
