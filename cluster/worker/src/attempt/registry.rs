//! Tracks the newest attempt of each job, and fences commands for older attempts.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rainstorm_engine::{JobId, Result};
use tonic::Status;

use super::Attempt;
use crate::compute::Compute;
use crate::config::WorkerConfig;
use crate::exchange::Peers;
use crate::identity::AttemptId;
use crate::link::MasterLink;

/// Ended jobs that are remembered, the newest ones, so that late commands of their attempts are
/// refused.
const REMEMBERED_JOBS: usize = 1024;

/// The state that all attempts on a worker share.
pub(crate) struct Shared {
    pub(crate) config: WorkerConfig,
    pub(super) compute: Compute,
    pub(super) peers: Peers,
    pub(super) master: Arc<dyn MasterLink>,
    jobs: Mutex<HashMap<JobId, Known>>,
}

/// The newest attempt of a job that was heard of.
struct Known {
    id: AttemptId,
    /// `None` while it is being deployed and after it is over.
    running: Option<Arc<Attempt>>,
    over: bool,
    /// Grows with each attempt that is heard of.
    number: u64,
}

impl Shared {
    pub(crate) fn new(config: WorkerConfig, master: Arc<dyn MasterLink>) -> Result<Self> {
        let compute = Compute::new(config.slots)?;
        let peers = Peers::new(config.caller.clone());
        Ok(Self { config, compute, peers, master, jobs: Mutex::default() })
    }

    /// Returns the attempts that are deployed here.
    pub(crate) fn running(&self) -> Vec<Arc<Attempt>> {
        self.jobs().values().filter_map(|known| known.running.clone()).collect()
    }

    /// Marks all attempts as ended, and returns those that must be stopped.
    pub(crate) fn end_all(&self) -> Vec<Arc<Attempt>> {
        self.jobs().values_mut().filter_map(Known::finish).collect()
    }

    fn jobs(&self) -> MutexGuard<'_, HashMap<JobId, Known>> {
        // Nothing panics while the lock is held.
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes an attempt that is to be deployed. Returns the older one that has to be stopped
    /// first, or `None` for an attempt that is here already.
    pub(crate) fn begin(&self, id: &AttemptId) -> Result<Option<Begin>, Status> {
        let mut jobs = self.jobs();
        if let Some(known) = jobs.get(&id.job) {
            known.check_not_older(id)?;
            if known.id == *id {
                return match &known.running {
                    Some(_) => Ok(None),
                    None if known.over => Err(known.refusal(id)),
                    // The deployment before was given up by its caller, or will come second.
                    None => Ok(Some(Begin { older: None })),
                };
            }
        }
        let older = remember(&mut jobs, id, false);
        Ok(Some(Begin { older }))
    }

    /// Makes a deployed attempt known, unless it has been cancelled meanwhile.
    pub(crate) fn deployed(&self, attempt: Arc<Attempt>) -> Result<(), Status> {
        let mut jobs = self.jobs();
        match jobs.get_mut(&attempt.id().job) {
            Some(known) if known.id == *attempt.id() && !known.over => {
                known.running.get_or_insert(attempt).report();
                Ok(())
            }
            _ => Err(Status::failed_precondition(format!("{} is over", attempt.id()))),
        }
    }

    pub(crate) fn find(&self, id: &AttemptId) -> Result<Arc<Attempt>, Status> {
        let jobs = self.jobs();
        let unknown = || Status::not_found(format!("{id} is not deployed here"));
        let known = jobs.get(&id.job).ok_or_else(unknown)?;
        known.check_not_older(id)?;
        if known.id != *id {
            return Err(unknown());
        }
        match &known.running {
            Some(attempt) => Ok(Arc::clone(attempt)),
            None if known.over => Err(known.refusal(id)),
            None => Err(unknown()),
        }
    }

    /// Marks an attempt as over and returns it if it is here.
    pub(crate) fn end(&self, id: &AttemptId) -> Option<Arc<Attempt>> {
        let mut jobs = self.jobs();
        match jobs.get_mut(&id.job) {
            Some(known) if known.id > *id => None,
            Some(known) if known.id == *id => known.finish(),
            // Its deployment may still be on the way.
            _ => remember(&mut jobs, id, true),
        }
    }
}

/// Remembers an attempt in place of its job's older one, which is returned if it is here.
fn remember(jobs: &mut HashMap<JobId, Known>, id: &AttemptId, over: bool) -> Option<Arc<Attempt>> {
    let number = jobs.values().map(|known| known.number).max().unwrap_or(0) + 1;
    let mut ended: Vec<_> = jobs.values().filter(|known| known.over).map(|it| it.number).collect();
    if ended.len() >= 2 * REMEMBERED_JOBS {
        // Half of them at a time, so that this is seldom.
        ended.sort_unstable();
        let oldest_kept = ended[ended.len() - REMEMBERED_JOBS];
        jobs.retain(|_, known| !known.over || known.number >= oldest_kept);
    }
    let known = Known { id: id.clone(), running: None, over, number };
    jobs.insert(known.id.job.clone(), known).and_then(|mut older| older.finish())
}

/// An attempt to be deployed, and the older one of its job that is in the way.
pub(crate) struct Begin {
    pub(crate) older: Option<Arc<Attempt>>,
}

impl Known {
    fn finish(&mut self) -> Option<Arc<Attempt>> {
        self.over = true;
        self.running.take()
    }

    fn check_not_older(&self, id: &AttemptId) -> Result<(), Status> {
        if *id < self.id { Err(self.refusal(id)) } else { Ok(()) }
    }

    fn refusal(&self, id: &AttemptId) -> Status {
        let state = if self.over { "is over" } else { "is here" };
        Status::failed_precondition(format!("{id} is refused: {} {state}", self.id))
    }
}
