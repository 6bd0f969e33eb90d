//! What workers tell the master.

use std::time::Duration;

use rainstorm_engine::{Attempt, Generation};
use rainstorm_proto::master::master_server::Master as MasterService;
use rainstorm_proto::master::report_request::Report;
use rainstorm_proto::master::{DrainReply, DrainRequest, ReportReply, ReportRequest};
use tonic::{Request, Response, Status};

use super::convert;
use super::{Current, Shared, leading};
use crate::job::{Message, WorkerId};

/// How long a worker that leaves waits for its tasks to move.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(20);
/// Time between two looks whether they have.
const DRAIN_INTERVAL: Duration = Duration::from_millis(20);

impl Shared {
    /// Has the jobs on a worker go on with others, gives it nothing new, and returns the names of those that
    /// are still there after a while.
    pub(super) async fn drain(&self, worker: &WorkerId) -> Vec<String> {
        self.workers.leaves(worker);
        for job in self.jobs.on(worker) {
            job.send(Message::WorkerLeaves(worker.clone()));
        }
        let clock = &self.node.clock;
        let deadline = clock.instant() + DRAIN_TIMEOUT;
        let move_away = async {
            while !self.jobs.on(worker).is_empty() && clock.instant() < deadline {
                clock.sleep(DRAIN_INTERVAL).await;
            }
        };
        tokio::join!(move_away, self.keep_admin_states());
        self.jobs.on(worker).iter().map(|job| job.id.as_str().to_owned()).collect()
    }
}

/// Takes reports, and moves tasks.
pub(crate) struct WorkerFacing(pub(super) Current);

#[tonic::async_trait]
impl MasterService for WorkerFacing {
    async fn drain(&self, request: Request<DrainRequest>) -> Result<Response<DrainReply>, Status> {
        leading(&self.0)?.drain(&WorkerId::new(&request.into_inner().worker_id)).await;
        Ok(Response::new(DrainReply {}))
    }

    async fn report(
        &self,
        request: Request<ReportRequest>,
    ) -> Result<Response<ReportReply>, Status> {
        let request = request.into_inner();
        let attempt =
            request.attempt.ok_or_else(|| Status::invalid_argument("a report without a job"))?;
        let id = (Generation(attempt.generation), Attempt(attempt.attempt));
        let jobs = &leading(&self.0)?.jobs;
        // Before the job is looked at: it may be adopted in between.
        let is_open =
            attempt.leader_epoch > jobs.leader_epoch() || jobs.may_be_adopted(&attempt.job_id);
        let job = jobs.find(&attempt.job_id).filter(|job| job.run() == attempt.run && job.runs(id));
        let job = match job {
            Some(job) => job,
            None if is_open => return Err(Status::unavailable("the job changes its master")),
            None => {
                return Err(Status::failed_precondition(format!("job {} is over", attempt.job_id)));
            }
        };
        let worker = WorkerId::new(&request.worker_id);
        if let Some(progress) = request.progress {
            job.progressed(worker.clone(), progress);
        }
        job.measured(request.tasks);
        match &request.report {
            Some(Report::Snapshot(snapshot)) => job.checkpoint_reported(snapshot),
            Some(Report::Failed(failed)) if let Some(peer) = &failed.unreachable => {
                job.cut_off(&worker, WorkerId::new(peer));
            }
            _ => {}
        }
        if let Some(message) = convert::report(request.report)? {
            job.send(Message::Worker(worker, id.0, id.1, message));
        }
        Ok(Response::new(ReportReply {}))
    }
}
