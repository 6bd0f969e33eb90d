//! The gRPC service that runs SQL and administers jobs and nodes.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _, stream};
use object_store::path::Path;
use prost::Message as _;
use rainstorm_core::ErrorKind;
use rainstorm_core::storage::s3;
use rainstorm_jobs::{CheckpointStore, WorkerId};
use rainstorm_macros::boxed;
use rainstorm_membership::{Member, Role};
use rainstorm_planner::users::USER;
use rainstorm_proto::client::client_server::Client as ClientService;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{
    CancelJobReply, CancelJobRequest, DrainMemberReply, DrainMemberRequest, ExecuteEvent,
    ExecuteRequest, Job, ListAdminStatesReply, ListAdminStatesRequest, ListJobsReply,
    ListJobsRequest, MaintainMemberReply, MaintainMemberRequest, RemoveJobsReply,
    RemoveJobsRequest, RemoveSavepointReply, RemoveSavepointRequest, SavepointReply,
    SavepointRequest,
};
use tonic::{Request, Response, Status};

use super::users::until_revoked;
use super::{Current, dialect, leader};
use crate::script::stop::NotStopped;

/// The size limit for the jobs in one reply. Failed jobs can have long errors.
const JOBS_BYTES: usize = 16 << 20;

/// Truncates `jobs` to `bytes_max` encoded bytes, and returns how many were dropped.
fn leave_out(jobs: &mut Vec<Job>, bytes_max: usize) -> u64 {
    let mut bytes = 0;
    let fits = |job: &&Job| {
        bytes += job.encoded_len();
        bytes <= bytes_max
    };
    let fitting = jobs.iter().take_while(fits).count();
    jobs.drain(fitting..).count() as u64
}

fn no_job(name: &str) -> Status {
    Status::not_found(format!("there is no job {name}"))
}

/// Splits the path of a savepoint into the directory of its checkpoint store and its file name.
fn savepoint_of(path: &str) -> Option<(Path, String)> {
    let (directory, name) = path.rsplit_once("/manifests/")?;
    if s3::path_of(directory).is_some() {
        return Some((Path::from(directory), name.to_owned()));
    }
    let directory = Path::parse(directory).ok()?;
    directory.as_ref().starts_with("jobs/").then(|| (directory, name.to_owned()))
}

/// Implements the `Client` service on the leader.
pub struct ClientApi(pub(crate) Current);

impl ClientApi {
    /// Finds a node by its name, even if it is dead.
    fn node(&self, name: &str) -> Result<WorkerId, Status> {
        let members = leader(&self.0)?.coordinator.node.members.list();
        if members.iter().any(|member| member.name == name) {
            return Ok(WorkerId::new(name));
        }
        let names: Vec<_> = members.iter().map(|member| member.name.as_str()).collect();
        Err(Status::not_found(format!(
            "there is no node {name}; the nodes are {}",
            names.join(", ")
        )))
    }
}

#[boxed]
#[tonic::async_trait]
impl ClientService for ClientApi {
    type ExecuteStream = Pin<Box<dyn Stream<Item = Result<ExecuteEvent, Status>> + Send>>;

    async fn execute(
        &self,
        request: Request<ExecuteRequest>,
    ) -> Result<Response<Self::ExecuteStream>, Status> {
        let master = leader(&self.0)?;
        let mut request = request.into_inner();
        dialect::apply(&master, &mut request);
        let notices = dialect::notices(&master, &request).into_iter();
        let notices = notices.map(|text| ExecuteEvent { event: Some(Event::Warning(text)) });
        let scripts = Arc::clone(&master.scripts);
        let (users, user) =
            (Arc::clone(&scripts.planner.users), request.variables.get(USER).cloned());
        let events = stream::iter(notices.map(Ok)).chain(scripts.start_request(request)).boxed();
        let stream: Self::ExecuteStream = match user {
            Some(user) => Box::pin(until_revoked(events, users, user)),
            None => events,
        };
        Ok(Response::new(stream))
    }

    async fn list_jobs(
        &self,
        request: Request<ListJobsRequest>,
    ) -> Result<Response<ListJobsReply>, Status> {
        let ListJobsRequest { mut name, with_tasks } = request.into_inner();
        let all = &leader(&self.0)?.coordinator.jobs;
        let mut jobs = if with_tasks { all.list_with_tasks() } else { all.list() };
        if !name.is_empty()
            && !jobs.iter().any(|job| job.id == name || job.name == name)
            && let Ok(snapshot) = leader(&self.0)?.scripts.planner.catalog.snapshot().await
            && let Some(record) =
                snapshot.catalog.exact_table(&name).and_then(|view| view.materialization())
        {
            name = record.build_name(record.build);
        }
        jobs.retain(|job| name.is_empty() || job.id == name || job.name == name);
        let left_out = leave_out(&mut jobs, JOBS_BYTES);
        Ok(Response::new(ListJobsReply { jobs, left_out }))
    }

    async fn cancel_job(
        &self,
        request: Request<CancelJobRequest>,
    ) -> Result<Response<CancelJobReply>, Status> {
        let CancelJobRequest { job_id } = request.into_inner();
        let scripts = Arc::clone(&leader(&self.0)?.scripts);
        match scripts.stop_job(&job_id).await {
            Ok(()) => Ok(Response::new(CancelJobReply {})),
            Err(NotStopped::Unknown(message)) => Err(Status::not_found(message)),
            Err(NotStopped::Ended(message)) => Err(Status::failed_precondition(message)),
            Err(NotStopped::Failed(error)) => Err(Status::unavailable(error.to_string())),
        }
    }

    async fn savepoint(
        &self,
        request: Request<SavepointRequest>,
    ) -> Result<Response<SavepointReply>, Status> {
        let SavepointRequest { job_id } = request.into_inner();
        let job = leader(&self.0)?
            .coordinator
            .jobs
            .find_by_name(&job_id)
            .ok_or_else(|| no_job(&job_id))?;
        let saved = job.save().await;
        let path = saved.map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(SavepointReply { path: s3::shown(&Path::from(path)) }))
    }

    async fn remove_savepoint(
        &self,
        request: Request<RemoveSavepointRequest>,
    ) -> Result<Response<RemoveSavepointReply>, Status> {
        let RemoveSavepointRequest { path } = request.into_inner();
        let missing = || Status::not_found(format!("there is no savepoint {path}"));
        let (directory, name) = savepoint_of(&path).ok_or_else(missing)?;
        let node = &leader(&self.0)?.coordinator.node;
        let store = CheckpointStore::new(Arc::clone(&node.files), directory, &node.writer);
        let removed = store.remove_savepoint(&name).await;
        let removed = removed.map_err(|error| Status::unavailable(error.to_string()))?;
        if removed { Ok(Response::new(RemoveSavepointReply {})) } else { Err(missing()) }
    }

    async fn drain_member(
        &self,
        request: Request<DrainMemberRequest>,
    ) -> Result<Response<DrainMemberReply>, Status> {
        let DrainMemberRequest { name } = request.into_inner();
        let node = self.node(&name)?;
        let members = leader(&self.0)?.coordinator.node.members.members();
        let works = |member: &Member| member.id == node && member.roles.contains(&Role::Worker);
        if !members.iter().any(|(member, _)| works(member)) {
            return Err(Status::failed_precondition(format!("node {name} runs no tasks")));
        }
        if !leader(&self.0)?.coordinator.admin.can_spare(&node) {
            let text = format!("there is no other worker for the tasks of {name}");
            return Err(Status::failed_precondition(text));
        }
        let remaining = leader(&self.0)?.coordinator.admin.drain(&node).await;
        Ok(Response::new(DrainMemberReply { remaining }))
    }

    async fn maintain_member(
        &self,
        request: Request<MaintainMemberRequest>,
    ) -> Result<Response<MaintainMemberReply>, Status> {
        let MaintainMemberRequest { name, duration_ms } = request.into_inner();
        let node = self.node(&name)?;
        leader(&self.0)?.coordinator.admin.maintain(node, Duration::from_millis(duration_ms)).await;
        Ok(Response::new(MaintainMemberReply {}))
    }

    async fn list_admin_states(
        &self,
        _request: Request<ListAdminStatesRequest>,
    ) -> Result<Response<ListAdminStatesReply>, Status> {
        let members = leader(&self.0)?.members().into_iter();
        let states = members.map(|member| (member.name, member.admin_state)).collect();
        Ok(Response::new(ListAdminStatesReply { states }))
    }

    async fn remove_jobs(
        &self,
        request: Request<RemoveJobsRequest>,
    ) -> Result<Response<RemoveJobsReply>, Status> {
        let RemoveJobsRequest { name } = request.into_inner();
        if name.is_empty() {
            return Err(Status::invalid_argument("the job name must not be empty"));
        }
        let scripts = Arc::clone(&leader(&self.0)?.scripts);
        let removed = scripts.remove_jobs(&name).await.map_err(|error| match error.kind() {
            ErrorKind::Invalid => Status::failed_precondition(error.to_string()),
            _ => Status::unavailable(error.to_string()),
        })?;
        if !removed {
            return Err(no_job(&name));
        }
        Ok(Response::new(RemoveJobsReply {}))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_jobs_are_left_out_where_all_do_not_fit() {
        let job = |id: &str| Job { id: id.into(), error: "x".repeat(100), ..Job::default() };
        let mut jobs = vec![job("new"), job("old"), job("oldest")];
        assert_eq!(leave_out(&mut jobs, 1000), 0);
        assert_eq!(leave_out(&mut jobs, 250), 1);
        assert_eq!(jobs.iter().map(|job| &*job.id).collect::<Vec<_>>(), ["new", "old"]);
    }
}
