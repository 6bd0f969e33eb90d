//! Decides whether a job may write to a ledger, and fences its earlier generations.
//!
//! The owner of a ledger writes a heartbeat, so that a second job can tell a running job from one
//! that was killed, even in another cluster. Progress is kept by run, so a wrong verdict never loses
//! or repeats a row.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};

use super::definition::{ACCEPT_DUPLICATES, Outbox};
use super::ledger::{self, Checkpoint, OWNER, Owner, Progress};
use super::target::{Entries, Lane, Visibility};
use crate::{Epoch, Error, Generation, JobId, Result};

/// How often a running job calls [`Ownership::renew`].
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// An owner without a heartbeat for this long has ended.
const LEASE: Duration = Duration::from_secs(10);
/// How often a job that waits for a heartbeat reads the ledger.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);
/// How many lanes are fenced at a time.
const FENCES_MAX: usize = 8;

/// The master's side of an outbox. Every call may be repeated.
#[derive(Debug, Clone, Copy)]
pub struct Ownership<'a>(pub &'a Outbox);

impl Ownership<'_> {
    /// Checks that a job may start, and publishes nothing. `run` is `None` for a job that has never
    /// been started, and `restored` is its own checkpoint from which it resumes.
    ///
    /// # Errors
    /// `Invalid` if another job uses the ledger, `Restore` for a rollback, and `External`.
    pub async fn check(self, run: Option<&JobId>, restored: Option<Checkpoint>) -> Result<()> {
        self.0.target.prepare().await?;
        let entries = self.await_vacancy(run).await?;
        let (Some(run), Some(restored)) = (run, restored) else { return Ok(()) };
        if self.ahead(&entries, run, restored)?.is_empty() {
            return Ok(());
        }
        // Those transactions may have been aborted.
        let entries = self.settle(ledger::lanes(&entries, run)).await?;
        self.check_rollback(&self.ahead(&entries, run, restored)?, restored)
    }

    /// Makes a generation the owner, and fences the earlier generations and the previous owner.
    /// `writers` may be publishing a checkpoint after `restored`.
    ///
    /// # Errors
    /// `Restore` for a rollback, and `External`.
    pub async fn claim(
        self,
        run: &JobId,
        generation: Generation,
        restored: Option<Checkpoint>,
        writers: &[usize],
    ) -> Result<()> {
        let target = &self.0.target;
        // Written before the fences, so that a publisher is either fenced or sees it.
        target.write(&ledger::generation_key(run), &ledger::encode_generation(generation)).await?;
        let entries = target.read(Visibility::Latest).await?;
        self.write_heartbeat(run).await?;
        let mut lanes = ledger::lanes(&entries, run);
        lanes.extend(writers.iter().map(|writer| Lane { sink: self.0.sink, writer: *writer }));
        if let Some(killed) = Owner::read(&entries)?.filter(|it| it.heartbeat_ms.is_some()) {
            lanes.extend(ledger::lanes(&entries, &killed.run));
        }
        if lanes.is_empty() {
            return Ok(());
        }
        let start = restored.unwrap_or(Checkpoint { generation, epoch: Epoch(0) });
        let ahead = self.ahead(&self.settle(lanes).await?, run, start)?;
        if restored.is_some() {
            self.check_rollback(&ahead, start)?;
        }
        // After a restore from a backup, the job takes checkpoints with these numbers again.
        let progress = Progress { checkpoint: start, position: Progress::ALL }.encode();
        for (lane, _) in ahead {
            target.fence(lane).await?.commit(&Progress::key(run, lane), &progress).await?;
        }
        Ok(())
    }

    /// Writes a heartbeat.
    ///
    /// # Errors
    /// `Invalid` if another job has become the owner, and `External`.
    pub async fn renew(self, run: &JobId) -> Result<()> {
        if !self.0.target.is_shared() {
            return Ok(());
        }
        match rival(&self.0.target.read(Visibility::Latest).await?, Some(run))? {
            Some(rival) => Err(self.in_use(&rival)),
            None => self.write_heartbeat(run).await,
        }
    }

    /// Records that the job has ended, so that the next one need not wait for the lease.
    ///
    /// # Errors
    /// `External`.
    pub async fn release(self, run: &JobId) -> Result<()> {
        if !self.0.target.is_shared()
            || rival(&self.0.target.read(Visibility::Latest).await?, Some(run))?.is_some()
        {
            return Ok(());
        }
        self.0.target.write(OWNER, &Owner { run: run.clone(), heartbeat_ms: None }.encode()).await
    }

    async fn write_heartbeat(self, run: &JobId) -> Result<()> {
        if !self.0.target.is_shared() {
            return Ok(());
        }
        let owner = Owner { run: run.clone(), heartbeat_ms: Some(self.0.context.clock.now_ms()) };
        self.0.target.write(OWNER, &owner.encode()).await
    }

    /// Returns the ledger once it is clear that no other job is running.
    async fn await_vacancy(self, run: Option<&JobId>) -> Result<Entries> {
        let clock = &self.0.context.clock;
        let entries = self.0.target.read(Visibility::Latest).await?;
        let Some(seen) = rival(&entries, run)? else { return Ok(entries) };
        let expiry = clock.instant() + LEASE;
        loop {
            clock.sleep(WATCH_INTERVAL).await;
            let has_expired = clock.instant() >= expiry;
            let entries = self.0.target.read(Visibility::Latest).await?;
            match rival(&entries, run)? {
                Some(rival) if rival != seen => return Err(self.in_use(&rival)),
                Some(_) if !has_expired => {}
                _ => return Ok(entries),
            }
        }
    }

    /// Fences lanes, and returns the entries that were committed.
    async fn settle(self, lanes: Vec<Lane>) -> Result<Entries> {
        let lanes = futures::stream::iter(BTreeSet::from_iter(lanes));
        let fences = lanes.map(|lane| self.0.target.fence(lane)).buffer_unordered(FENCES_MAX);
        fences.map_ok(drop).boxed().try_collect::<()>().await?;
        self.0.target.read(Visibility::Committed).await
    }

    /// Returns the sink's lanes that have published a checkpoint after `start`, with it.
    fn ahead(
        self,
        entries: &Entries,
        run: &JobId,
        start: Checkpoint,
    ) -> Result<Vec<(Lane, Checkpoint)>> {
        let mut ahead = Vec::new();
        for lane in ledger::lanes(entries, run).into_iter().filter(|it| it.sink == self.0.sink) {
            let published = Progress::read(entries, run, lane)?.map(|it| it.checkpoint);
            ahead.extend(published.filter(|it| *it > start).map(|it| (lane, it)));
        }
        Ok(ahead)
    }

    fn check_rollback(self, ahead: &[(Lane, Checkpoint)], restored: Checkpoint) -> Result<()> {
        let newest = ahead.iter().map(|(_, checkpoint)| checkpoint).max();
        let Some(newest) = newest.filter(|_| !self.0.accepts_duplicates) else { return Ok(()) };
        let reason = format!(
            "table '{}' already has the rows of checkpoint {}, and they cannot be rolled back. \
             Restore the latest checkpoint, or accept duplicates with the table option '{}' = 'true'",
            self.0.table, newest.epoch, ACCEPT_DUPLICATES.key
        );
        Err(Error::Restore { what: format!("checkpoint {}", restored.epoch), reason })
    }

    fn in_use(self, rival: &Owner) -> Error {
        self.0.refusal(format_args!(
            "another running job ({}) uses {}. Give each job its own, or stop the other job first",
            rival.run,
            self.0.target.ledger_name()
        ))
    }
}

/// Returns the owner if it is another job that is not known to have ended.
fn rival(entries: &Entries, run: Option<&JobId>) -> Result<Option<Owner>> {
    Ok(Owner::read(entries)?.filter(|it| it.heartbeat_ms.is_some() && Some(&it.run) != run))
}
