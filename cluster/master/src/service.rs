//! The gRPC services that receive reports, watermarks and drain requests from workers.

use rainstorm_core::condition::Condition;
use rainstorm_core::{Attempt, Generation};
use rainstorm_jobs::{Message, WorkerId};
use rainstorm_macros::boxed;
use rainstorm_proto::current::master::alignment_server::Alignment;
use rainstorm_proto::current::master::master_server::Master as MasterService;
use rainstorm_proto::current::master::report_request::Report;
use rainstorm_proto::current::master::{
    AlignReply, AlignRequest, DrainReply, DrainRequest, ReportReply, ReportRequest,
};
use rainstorm_proto::{current, master as released};
use tonic::{Request, Response, Status};

use crate::convert;
use crate::coordinator::Coordinator;

/// Routes the workers' reports to the drivers of their jobs.
pub struct WorkerService(Box<dyn Fn() -> Result<Coordinator, Status> + Send + Sync>);

impl WorkerService {
    /// Creates the service. `leader` returns the coordinator, or fails if this node is not the
    /// leader.
    pub fn new(leader: impl Fn() -> Result<Coordinator, Status> + Send + Sync + 'static) -> Self {
        Self(Box::new(leader))
    }
}

#[boxed]
#[tonic::async_trait]
impl MasterService for WorkerService {
    async fn drain(&self, request: Request<DrainRequest>) -> Result<Response<DrainReply>, Status> {
        self.0()?.admin.drain(&WorkerId::new(&request.into_inner().worker_id)).await;
        Ok(Response::new(DrainReply {}))
    }

    async fn report(
        &self,
        request: Request<ReportRequest>,
    ) -> Result<Response<ReportReply>, Status> {
        let request = request.into_inner();
        let attempt = request
            .attempt
            .ok_or_else(|| Status::invalid_argument("the report names no attempt"))?;
        let id = (Generation(attempt.generation), Attempt(attempt.attempt));
        let master = self.0()?;
        let jobs = &master.jobs;
        // Checked before the lookup, because the job may be adopted in between.
        let is_open =
            attempt.leader_epoch > jobs.leader_epoch() || jobs.may_be_adopted(&attempt.job_id);
        let job = jobs.find(&attempt.job_id).filter(|job| job.run() == attempt.run && job.runs(id));
        let job = match job {
            Some(job) => job,
            None if is_open => {
                return Err(Status::unavailable("the job is being adopted by a new leader"));
            }
            None => {
                return Err(Status::failed_precondition(format!(
                    "job {} has ended",
                    attempt.job_id
                )));
            }
        };
        let worker = WorkerId::new(&request.worker_id);
        if let Some(progress) = request.progress {
            job.record_progress(worker.clone(), progress);
        }
        job.record_measures(request.tasks);
        if let Some(event_time) = request.event_time {
            job.record_event_time(worker.clone(), event_time);
        }
        job.warn_of_late_rows(master.node.clock.instant());
        match &request.report {
            Some(Report::Snapshot(snapshot)) => job.checkpoint_reported(&worker, snapshot),
            Some(Report::Failed(failed)) if let Some(peer) = &failed.unreachable => {
                job.cut_off(&worker, WorkerId::new(peer));
            }
            Some(Report::Failed(failed))
                if let Some(named) = Condition::named(&request.condition) =>
            {
                job.note_condition(&failed.message, named);
            }
            _ => {}
        }
        if let Some(message) = convert::report(request.report)? {
            job.send(Message::Worker(worker, id.0, id.1, message));
        }
        Ok(Response::new(ReportReply {}))
    }
}

#[boxed]
#[tonic::async_trait]
impl Alignment for WorkerService {
    async fn align(&self, request: Request<AlignRequest>) -> Result<Response<AlignReply>, Status> {
        let AlignRequest { worker_id, attempt, groups } = request.into_inner();
        let attempt =
            attempt.ok_or_else(|| Status::invalid_argument("the request names no attempt"))?;
        let id = (Generation(attempt.generation), Attempt(attempt.attempt));
        let job = self.0()?.jobs.find(&attempt.job_id);
        let job = job.filter(|job| job.run() == attempt.run && job.runs(id));
        let job = job.ok_or_else(|| Status::unavailable("the attempt does not run here"))?;
        let groups = job.sources.align(id, job.slots().keys(), &WorkerId::new(&worker_id), groups);
        Ok(Response::new(AlignReply { groups }))
    }
}

#[tonic::async_trait]
impl released::master_server::Master for WorkerService {
    async fn drain(&self, request: Request<DrainRequest>) -> Result<Response<DrainReply>, Status> {
        MasterService::drain(self, request).await
    }

    async fn report(
        &self,
        request: Request<released::ReportRequest>,
    ) -> Result<Response<ReportReply>, Status> {
        let request = current::convert(request.get_ref())
            .map_err(|error| Status::internal(error.to_string()))?;
        MasterService::report(self, Request::new(request)).await
    }
}
