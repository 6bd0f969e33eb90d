//! Tracks the newest attempt of each job, and fences commands for older attempts.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_core::{JobId, Result};
use tonic::Status;

use super::Attempt;
use crate::compute::Compute;
use crate::config::WorkerConfig;
use crate::exchange::Peers;
use crate::identity::AttemptId;
use crate::link::MasterLink;

/// How many ended jobs are remembered, so that late commands for their attempts are refused.
const REMEMBERED_JOBS: usize = 1024;

/// The state that all attempts on a worker share.
pub(crate) struct Shared {
    pub(crate) config: WorkerConfig,
    pub(crate) compute: Compute,
    pub(super) peers: Peers,
    pub(super) master: Arc<dyn MasterLink>,
    jobs: Mutex<HashMap<JobId, LatestAttempt>>,
}

/// The newest attempt of a job that this worker knows of.
struct LatestAttempt {
    id: AttemptId,
    /// `None` while it is being deployed and after it has ended.
    running: Option<Arc<Attempt>>,
    ended: bool,
    /// Orders the entries by the time they were added.
    sequence: u64,
}

impl Shared {
    pub(crate) fn new(config: WorkerConfig, master: Arc<dyn MasterLink>) -> Result<Self> {
        let compute = Compute::new(config.slots)?;
        let peers = Peers::new(config.caller.clone());
        Ok(Self { config, compute, peers, master, jobs: Mutex::default() })
    }

    /// Returns the attempts that are deployed here.
    pub(crate) fn running(&self) -> Vec<Arc<Attempt>> {
        lock(&self.jobs).values().filter_map(|known| known.running.clone()).collect()
    }

    /// Marks all attempts as ended, and returns those that must be stopped.
    pub(crate) fn end_all(&self) -> Vec<Arc<Attempt>> {
        lock(&self.jobs).values_mut().filter_map(LatestAttempt::end_attempt).collect()
    }

    /// Registers an attempt that is about to be deployed. Returns `None` if it is already deployed.
    pub(crate) fn begin(&self, id: &AttemptId) -> Result<Option<Begin>, Status> {
        let mut jobs = lock(&self.jobs);
        if let Some(known) = jobs.get(&id.job) {
            known.check_not_older(id)?;
            if known.id == *id {
                return match &known.running {
                    Some(_) => Ok(None),
                    None if known.ended => Err(known.refusal(id)),
                    // An earlier request to deploy it was abandoned by its caller, or will finish
                    // after this one.
                    None => Ok(Some(Begin { older: None })),
                };
            }
        }
        let older = remember(&mut jobs, id, false);
        Ok(Some(Begin { older }))
    }

    /// Registers a deployed attempt, unless it has been cancelled meanwhile.
    pub(crate) fn deployed(&self, attempt: Arc<Attempt>) -> Result<(), Status> {
        let mut jobs = lock(&self.jobs);
        match jobs.get_mut(&attempt.id().job) {
            Some(known) if known.id == *attempt.id() && !known.ended => {
                known.running.get_or_insert(attempt).report();
                Ok(())
            }
            _ => Err(Status::failed_precondition(format!("{} has ended", attempt.id()))),
        }
    }

    pub(crate) fn find(&self, id: &AttemptId) -> Result<Arc<Attempt>, Status> {
        let jobs = lock(&self.jobs);
        let unknown = || Status::not_found(format!("{id} is not deployed here"));
        let known = jobs.get(&id.job).ok_or_else(unknown)?;
        known.check_not_older(id)?;
        if known.id != *id {
            return Err(unknown());
        }
        match &known.running {
            Some(attempt) => Ok(Arc::clone(attempt)),
            None if known.ended => Err(known.refusal(id)),
            None => Err(unknown()),
        }
    }

    /// Marks an attempt as ended, and returns the attempt that must be stopped, if any.
    pub(crate) fn end(&self, id: &AttemptId) -> Option<Arc<Attempt>> {
        let mut jobs = lock(&self.jobs);
        match jobs.get_mut(&id.job) {
            Some(known) if known.id > *id => None,
            Some(known) if known.id == *id => known.end_attempt(),
            // Its deployment may still be on the way.
            _ => remember(&mut jobs, id, true),
        }
    }
}

/// Replaces the entry of a job. Returns its older attempt if that is still deployed.
fn remember(
    jobs: &mut HashMap<JobId, LatestAttempt>,
    id: &AttemptId,
    ended: bool,
) -> Option<Arc<Attempt>> {
    let sequence = jobs.values().map(|known| known.sequence).max().unwrap_or(0) + 1;
    let mut sequences: Vec<_> =
        jobs.values().filter(|known| known.ended).map(|it| it.sequence).collect();
    if sequences.len() >= 2 * REMEMBERED_JOBS {
        // Evict half of them at once, so that eviction is rare.
        sequences.sort_unstable();
        let oldest_kept = sequences[sequences.len() - REMEMBERED_JOBS];
        jobs.retain(|_, known| !known.ended || known.sequence >= oldest_kept);
    }
    let known = LatestAttempt { id: id.clone(), running: None, ended, sequence };
    jobs.insert(known.id.job.clone(), known).and_then(|mut older| older.end_attempt())
}

/// Permission to deploy an attempt, with the older attempt of its job that must be stopped first.
pub(crate) struct Begin {
    pub(crate) older: Option<Arc<Attempt>>,
}

impl LatestAttempt {
    fn end_attempt(&mut self) -> Option<Arc<Attempt>> {
        self.ended = true;
        self.running.take()
    }

    fn check_not_older(&self, id: &AttemptId) -> Result<(), Status> {
        if *id < self.id { Err(self.refusal(id)) } else { Ok(()) }
    }

    fn refusal(&self, id: &AttemptId) -> Status {
        let state = if self.ended { "has ended" } else { "is deployed here" };
        Status::failed_precondition(format!("{id} is refused: {} {state}", self.id))
    }
}
