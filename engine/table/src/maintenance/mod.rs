//! The background work on a table, and the statements that change which files it has.
//!
//! - `settings`: the options of compaction and retention
//! - `statements`: COMPACT, TRUNCATE, DROP PARTITION and SHOW PARTITIONS
//! - `partitions`: selects files by the values of partition columns
//! - `repair`: accepts lost files, and adopts those of other programs
//! - `losses`: records which checkpoints a removal has made unrestorable

mod losses;
mod partitions;
mod repair;
pub mod settings;
mod statements;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::maintenance::{BackgroundMaintenance, RetainedCheckpoints};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::time::{Instant, TimestampMs};
use rainstorm_core::{Epoch, Error, JobId, Result};
use rainstorm_macros::boxed;
use tokio::sync::Mutex;

use self::partitions::PartitionColumns;
pub use self::settings::Settings;
use super::commit::log::Entry;
use super::commit::record::Reason;
use super::commit::snapshot::{Edit, Snapshot};
use super::compaction::keyed::plan::Choice;
use super::compaction::keyed::{FileSource, KeyedRequest, KeyedTable};
use super::compaction::outdated::PresentColumns;
use super::compaction::{self, Policy, Request};
use super::leases::{FileLeases, Leased};
use super::options::Options;
use super::retained_checkpoints::WriterCheckpoints;
use super::retention::Retention;
use super::table_root::TableRoot;
use crate::write::writer::join;

/// Maintains the table of a sink.
#[derive(Debug)]
pub struct Maintainer {
    spec: SinkSpec,
    options: Options,
    settings: Settings,
    columns: PartitionColumns,
    context: ConnectorContext,
    file_source: FileSource,
    /// Set if its removal also discards the timeline's changes up to this timestamp.
    discarded_until: Option<u64>,
    /// What the last round has left for the next, unless it failed or was cancelled.
    rounds: Mutex<Option<Rounds>>,
}

/// The state that is kept between rounds.
#[derive(Debug)]
struct Rounds {
    snapshot: Snapshot,
    modified: Modified,
    next_sweep: Instant,
}

/// The modification times of the files whose commits have no time, as in release 0.1.0.
type Modified = HashMap<String, TimestampMs>;

impl Maintainer {
    pub fn new(
        spec: &SinkSpec,
        context: &ConnectorContext,
        file_source: FileSource,
    ) -> Result<Self> {
        let SinkTarget::Connector { options: values, partition_by, .. } = &spec.target else {
            return Err(Error::Internal("the client's sink is not a connector".to_owned()));
        };
        Ok(Self {
            spec: spec.clone(),
            options: Options::parse(values)?,
            settings: Settings::parse(values)?,
            columns: PartitionColumns::new(&spec.table, &spec.schema, partition_by),
            context: context.clone(),
            file_source,
            rounds: Mutex::default(),
            discarded_until: None,
        })
    }

    fn root(&self) -> Result<TableRoot> {
        TableRoot::resolve(&self.options.path, &self.context.storage)
    }

    fn now_ms(&self) -> TimestampMs {
        self.context.clock.now_ms()
    }

    fn file_bytes(&self) -> u64 {
        self.settings.file_bytes.unwrap_or(self.options.file_bytes)
    }

    /// Gives the files of a managed relation its present columns. Returns how many cannot get them.
    async fn rewrite_outdated(&self, snapshot: &mut Snapshot) -> Result<usize> {
        let Some(present) = PresentColumns::of(&self.spec) else { return Ok(0) };
        let keyed = KeyedTable::of(&self.spec, &self.context, self.file_source);
        let mut tried = BTreeSet::new();
        // A concurrent compaction may replace files with others that are outdated.
        for _ in 0..statements::ATTEMPTS_MAX {
            let names = present.outdated_files(snapshot).await?;
            if names.is_subset(&tried) {
                return Ok(names.len());
            }
            if let Some(keyed) = &keyed {
                let choice = Choice::Named(&names);
                Box::pin(keyed.compact_partitions(snapshot, choice, self.file_bytes())).await?;
            }
            present.rewrite(snapshot, &names, &self.context.clock).await?;
            // Files whose types differed can be joined now.
            Box::pin(self.compact(snapshot, Policy::Now)).await?;
            snapshot.refresh().await?;
            tried.extend(names);
        }
        Err(self.kept_changing())
    }

    /// Merges small files, after compacting the deltas of a primary-key table by key.
    async fn compact(&self, snapshot: &mut Snapshot, policy: Policy) -> Result<()> {
        let request = Request {
            options: &self.options,
            schema: &self.spec.schema,
            file_bytes: self.file_bytes(),
            policy,
            clock: &self.context.clock,
            span: self.settings.retention.as_ref().map(Retention::file_span),
        };
        if let Some(keyed) = KeyedTable::of(&self.spec, &self.context, self.file_source) {
            let (file_bytes, grace) = (request.file_bytes, self.settings.grace_period);
            let is_now = policy == Policy::Now;
            keyed.compact(snapshot, KeyedRequest { file_bytes, grace, is_now }).await?;
        }
        compaction::run(snapshot, &request).await.map(drop)
    }

    /// Removes the files that have expired, and returns their number.
    async fn expire(&self, snapshot: &mut Snapshot, modified: &mut Modified) -> Result<usize> {
        let Some(retention) = &self.settings.retention else { return Ok(0) };
        let (now_ms, entries) = (self.now_ms(), snapshot.entries());
        let untimed = || entries.iter().filter(|it| it.times.is_none()).map(|it| it.name);
        if untimed().any(|name| !modified.contains_key(name)) {
            let listed = snapshot.root().list(&snapshot.root().path).await?;
            let time =
                |name| listed.get(name).map_or(now_ms, |it| it.last_modified.timestamp_millis());
            *modified = untimed().map(|name| (name.to_owned(), time(name))).collect();
        }
        let expired = entries.iter().filter(|entry| {
            let newest_ms = entry.times.map(|(_, newest_ms)| newest_ms);
            let newest_ms = newest_ms.or_else(|| modified.get(entry.name).copied());
            retention.has_expired(entry.name, newest_ms, now_ms)
        });
        let names: Vec<_> = expired.map(|entry| entry.name.to_owned()).collect();
        let count = names.len();
        // After a conflict, the next round finds the files that have replaced these.
        Ok(if self.remove(snapshot, names, Reason::Retention).await? { count } else { 0 })
    }

    /// Removes files with their rows. Returns false if another commit has replaced one of them.
    async fn remove(
        &self,
        snapshot: &mut Snapshot,
        names: Vec<String>,
        reason: Reason,
    ) -> Result<bool> {
        if names.is_empty() && self.discarded_until.is_none() {
            return Ok(true);
        }
        let folders = names.iter().filter_map(|name| Some(name.rsplit_once('/')?.0.to_owned()));
        let folders = folders.collect();
        // Recorded first, so that no crash leaves a removal that a restore does not know of.
        let loss = losses::record(snapshot, &names, reason).await?;
        let edit = Edit::remove(names, reason).flushed_until(self.discarded_until);
        if !snapshot.publish(edit, self.now_ms()).await? {
            snapshot.root().delete(loss.into_iter().collect()).await?;
            return Ok(false);
        }
        self.delete_success_files(snapshot, folders).await?;
        Ok(true)
    }

    /// Deletes the success files of those partitions that have no files left.
    async fn delete_success_files(
        &self,
        snapshot: &Snapshot,
        folders: BTreeSet<String>,
    ) -> Result<()> {
        let Some(commit) = &self.options.commit else { return Ok(()) };
        let used: HashSet<&str> = snapshot.entries().iter().map(Entry::folder).collect();
        let root = snapshot.root();
        let emptied = folders.iter().filter(|folder| !used.contains(folder.as_str()));
        let paths = emptied.map(|it| join(&root.path, &format!("{it}/{}", commit.success_file)));
        let paths = paths.collect::<Result<_>>()?;
        root.delete(paths).await
    }

    /// Deletes the files whose grace period and leases have ended, and the records that nothing needs.
    async fn sweep(&self, snapshot: &mut Snapshot) -> Result<()> {
        let leases = self.context.storage.extension::<FileLeases>();
        if let Leased::Files(leased) = leases.map_or_default(|leases| leases.0()) {
            snapshot.sweep_except(&leased, self.settings.grace_period, self.now_ms()).await?;
        }
        losses::prune(snapshot.root()).await
    }

    /// Applies retention, and compacts even if that fails.
    async fn rewrite(&self, snapshot: &mut Snapshot, modified: &mut Modified) -> Result<()> {
        let mut result = self.expire(snapshot, modified).await.map(drop);
        if self.settings.auto_compaction.unwrap_or(snapshot.is_new()) {
            result = result.and(self.compact(snapshot, Policy::Background).await);
        }
        result
    }

    /// Runs the first half of a round, which deletes no replaced file.
    #[boxed]
    pub async fn run_without_sweep(&self) -> Result<()> {
        let mut snapshot = Snapshot::read(&self.root()?, self.options.format).await?;
        if snapshot.is_empty() {
            return Ok(());
        }
        self.rewrite(&mut snapshot, &mut Modified::new()).await
    }

    /// Compacts all deltas of a primary-key table by key, unless automatic compaction is off.
    #[boxed]
    pub async fn compact_deltas(&self) -> Result<()> {
        let mut snapshot = Snapshot::read(&self.root()?, self.options.format).await?;
        let is_allowed =
            !snapshot.is_empty() && self.settings.auto_compaction.unwrap_or(snapshot.is_new());
        let keyed = KeyedTable::of(&self.spec, &self.context, self.file_source);
        let Some(keyed) = keyed.filter(|_| is_allowed) else { return Ok(()) };
        let compaction =
            keyed.compact_partitions(&mut snapshot, Choice::AllDeltas, self.file_bytes());
        Box::pin(compaction).await.map(drop)
    }

    /// Runs the second half of a round.
    #[boxed]
    pub async fn run_sweep(&self) -> Result<()> {
        let mut snapshot = Snapshot::read(&self.root()?, self.options.format).await?;
        if snapshot.is_empty() { Ok(()) } else { self.sweep(&mut snapshot).await }
    }

    /// Runs every step that is due, even if an earlier one fails.
    async fn round(&self, rounds: &mut Rounds) -> Result<()> {
        let Rounds { snapshot, modified, next_sweep } = rounds;
        let mut result = self.rewrite(snapshot, modified).await;
        // A sweep lists the whole table, so it does not follow every commit.
        let now = self.context.clock.instant();
        if now >= *next_sweep {
            *next_sweep = now + self.idle_interval() / 2;
            result = result.and(self.sweep(snapshot).await);
        }
        result
    }
}

#[async_trait]
impl BackgroundMaintenance for Maintainer {
    fn idle_interval(&self) -> Duration {
        self.settings.idle_interval()
    }

    async fn record(&self, retained: &RetainedCheckpoints) -> Result<()> {
        WriterCheckpoints::record(&self.root()?, self.spec.id, retained).await
    }

    async fn run(&self) -> Result<()> {
        let mut kept = self.rounds.lock().await;
        let mut rounds = if let Some(mut rounds) = kept.take() {
            rounds.snapshot.refresh().await?;
            rounds
        } else {
            let snapshot = Snapshot::read(&self.root()?, self.options.format).await?;
            Rounds { snapshot, modified: Modified::new(), next_sweep: Instant::MIN }
        };
        if !rounds.snapshot.is_empty() {
            self.round(&mut rounds).await?;
        }
        *kept = Some(rounds);
        Ok(())
    }

    async fn check_restore(&self, job: &JobId, checkpoint: Epoch) -> Result<()> {
        let snapshot = Snapshot::read(&self.root()?, self.options.format).await?;
        let sink = self.spec.id.to_string();
        let Some(cause) = losses::find(&snapshot, job.as_str(), &sink, checkpoint.0).await? else {
            return Ok(());
        };
        Err(Error::Restore {
            what: format!("checkpoint {checkpoint}"),
            reason: format!(
                "table '{}' cannot return to it, because {cause}. Nothing was changed: resume \
                 from the latest checkpoint with --restore, or start over with --fresh",
                self.spec.table
            ),
        })
    }
}
