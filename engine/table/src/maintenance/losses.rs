//! Records which checkpoints a removal has made unrestorable.
//!
//! A job cannot return to a checkpoint if rows that it had written by then were removed later. The
//! commit log forgets removed files, so each such removal leaves a record in `_commits/_losses/`.
//! It is deleted once no checkpoint in it is retained.

use std::collections::{BTreeMap, HashSet};

use object_store::path::Path;
use rainstorm_core::Result;
use serde::{Deserialize, Serialize};

use crate::commit::packs::FOLDER;
use crate::commit::record::{Author, Reason};
use crate::commit::snapshot::Snapshot;
use crate::retained_checkpoints::{WriterCheckpoints, read_records, write_record};
use crate::table_root::TableRoot;
use crate::write::writer::join;

#[derive(Serialize, Deserialize)]
struct Record {
    reason: Reason,
    losses: Vec<Loss>,
}

/// The checkpoints that one sink of a job has lost.
#[derive(Serialize, Deserialize)]
struct Loss {
    job: String,
    sink: String,
    /// The first checkpoint whose rows were removed.
    first: u64,
    /// The last checkpoint that is known to precede the removal.
    last: u64,
    /// Whether the job had recorded its retained checkpoints. Jobs of release 0.1.0 did not.
    had_horizon: bool,
}

fn folder(root: &TableRoot) -> Result<Path> {
    join(&root.path, &format!("{FOLDER}/_losses"))
}

/// Records what the removal of files means for restores. Returns the record's path, if it needs one.
pub(super) async fn record(
    snapshot: &Snapshot,
    names: &[String],
    reason: Reason,
) -> Result<Option<Path>> {
    let root = snapshot.root();
    let writers = WriterCheckpoints::read(root).await?;
    let names: HashSet<&str> = names.iter().map(String::as_str).collect();
    let mut removed = snapshot.entries();
    removed.retain(|entry| names.contains(entry.name));
    let mut firsts = BTreeMap::new();
    for entry in &removed {
        for author in snapshot.authors(entry).await? {
            if writers.knows(&author) || entry.times.is_none() {
                // A base file knows only the last checkpoint that it has rows of.
                let epoch = if entry.is_compacted_by_key() { 0 } else { author.epoch };
                let first = firsts.entry((author.job, author.sink)).or_insert(epoch);
                *first = epoch.min(*first);
            }
        }
    }
    if firsts.is_empty() {
        return Ok(None);
    }
    let loss = |((job, sink), first): ((String, String), u64)| {
        let retained = writers.checkpoints(&job, &sink).and_then(|all| all.last().copied());
        let last = snapshot.last_epoch(&job, &sink).max(retained).unwrap_or(first);
        Loss { job, sink, first, last, had_horizon: retained.is_some() }
    };
    let record = Record { reason, losses: firsts.into_iter().map(loss).collect() };
    let path = folder(root)?.join(rainstorm_base::ids::unique_id().simple().to_string());
    write_record(root, &path, &record).await?;
    Ok(Some(path))
}

/// Says why a job's sink cannot return to a checkpoint, if it cannot.
pub(super) async fn find(
    snapshot: &Snapshot,
    job: &str,
    sink: &str,
    checkpoint: u64,
) -> Result<Option<String>> {
    if snapshot.log().end().updated_after(job, sink, checkpoint) >= Some(checkpoint) {
        return Ok(Some("an UPDATE or DELETE has changed the table since".to_owned()));
    }
    let root = snapshot.root();
    let covers = |loss: &Loss| {
        loss.job == job && loss.sink == sink && (loss.first..=loss.last).contains(&checkpoint)
    };
    let records = read_records::<Record>(root, &folder(root)?).await?;
    if let Some((_, record)) = records.iter().find(|(_, it)| it.losses.iter().any(covers)) {
        let cause = match record.reason {
            Reason::Retention => "retention",
            Reason::DropPartition => "DROP PARTITION",
            Reason::Truncate => "TRUNCATE",
            Reason::Repair => "REPAIR",
        };
        return Ok(Some(format!("{cause} has removed rows that the job had written by then")));
    }
    let entries = snapshot.entries();
    let is_undone = |it: &Author| it.job == job && it.sink == sink && it.epoch > checkpoint;
    // A rollback drops a base file whose commits it undoes altogether.
    let mut bases = entries.iter().filter_map(|it| it.rewritten?.folded.as_ref());
    let is_mixed = bases.any(|all| all.iter().any(is_undone) && !all.iter().all(is_undone));
    Ok(is_mixed.then(|| "later upserts have been merged into its base files".to_owned()))
}

/// Deletes the records that refuse no restore, or only those that another record refuses.
pub(super) async fn prune(root: &TableRoot) -> Result<()> {
    let records = read_records::<Record>(root, &folder(root)?).await?;
    if records.is_empty() {
        return Ok(());
    }
    let writers = WriterCheckpoints::read(root).await?;
    let (mut refused, mut needless) = (HashSet::new(), Vec::new());
    for (path, record) in &records {
        let mut is_needed = false;
        for Loss { job, sink, first, last, had_horizon } in &record.losses {
            let Some(checkpoints) = writers.checkpoints(job, sink) else {
                is_needed |= !had_horizon;
                continue;
            };
            // The record may not list the job's newest checkpoints yet.
            is_needed |= checkpoints.last().is_none_or(|newest| newest < last);
            for checkpoint in checkpoints.iter().filter(|it| (*first..=*last).contains(*it)) {
                is_needed |= refused.insert((job, sink, checkpoint));
            }
        }
        if !is_needed {
            needless.push(path.clone());
        }
    }
    root.delete(needless).await
}
