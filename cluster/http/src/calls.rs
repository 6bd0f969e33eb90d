//! Passes the calls of a user on to the leader.
//!
//! The leader trusts this master. So each request is rebuilt: it names the user, and a session
//! that only this user can name. Whatever changes something goes as SQL, which the leader authorizes.

use std::sync::Arc;

use futures::stream::{MapErr, TryStreamExt as _};
use rainstorm_macros::boxed;
use rainstorm_net::deadline::Connection;
use rainstorm_net::failure::describe_failure;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_planner::prepared::literal_variables;
use rainstorm_planner::users::Role;
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::client::client_server::Client;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{
    CancelJobReply, CancelJobRequest, DrainMemberReply, DrainMemberRequest, ExecuteEvent,
    ExecuteRequest, ListAdminStatesReply, ListAdminStatesRequest, ListJobsReply, ListJobsRequest,
    MaintainMemberReply, MaintainMemberRequest, RemoveJobsReply, RemoveJobsRequest,
    RemoveSavepointReply, RemoveSavepointRequest, SavepointReply, SavepointRequest,
};
use rainstorm_proto::session::sessions_client::SessionsClient;
use rainstorm_proto::session::sessions_server::Sessions;
use rainstorm_proto::session::statements_client::StatementsClient;
use rainstorm_proto::session::statements_server::Statements;
use rainstorm_proto::session::{
    CloseSessionReply, CloseSessionRequest, Description, GetSessionRequest, OpenSessionReply,
    OpenSessionRequest, ParameterTypes, RunEvent, RunRequest, SessionState,
};
use rainstorm_sql_service::service::leader::Leaders;
use rainstorm_sql_service::sql_state;
use rainstorm_sql_service::users::Identity;
use tonic::{Request, Response, Status, Streaming};

type Reply<T> = Result<Response<T>, Status>;
type Relayed<T> = MapErr<Streaming<T>, fn(Status) -> Status>;

pub(super) fn needs_key() -> Status {
    Status::permission_denied("permission denied: this needs the cluster key, at the --listen port")
}

#[derive(Clone)]
pub(super) struct Calls(pub(super) Arc<Leaders>);

impl Calls {
    fn leader(&self) -> Result<Connection, Status> {
        self.0.connection().map_err(|error| Status::unavailable(error.message))
    }

    fn client(&self) -> Result<ClientClient<Connection>, Status> {
        Ok(ClientClient::new(self.leader()?).max_decoding_message_size(MAX_MESSAGE_BYTES))
    }

    fn sessions(&self) -> Result<SessionsClient<Connection>, Status> {
        Ok(SessionsClient::new(self.leader()?).max_decoding_message_size(MAX_MESSAGE_BYTES))
    }

    fn statements(&self) -> Result<StatementsClient<Connection>, Status> {
        Ok(StatementsClient::new(self.leader()?).max_decoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Runs a statement that ends with the name of a job.
    async fn run_on_job(&self, user: Identity, statement: &str, job: &str) -> Result<(), Status> {
        let text = format!("{statement} '{}'", job.replace('\'', "''"));
        let variables = literal_variables(&text).into_iter().collect();
        let script = ExecuteRequest { text, variables, ..ExecuteRequest::default() };
        let mut events =
            relay(self.client()?.execute(script_of(&user, script)).await)?.into_inner();
        while let Some(ExecuteEvent { event }) = events.message().await.map_err(described)? {
            match event {
                Some(Event::Finished(_)) => return Ok(()),
                Some(Event::Failed(mut failed)) => {
                    let message = failed.sql_errors.pop().map_or(failed.message, |it| it.message);
                    return Err(match failed.sql_state.as_str() {
                        sql_state::PERMISSION_DENIED => Status::permission_denied(message),
                        _ => Status::failed_precondition(message),
                    });
                }
                _ => {}
            }
        }
        Err(Status::unavailable(format!("the leader did not report the outcome of {statement}")))
    }
}

/// Makes a script run with the rights of a user, and in a session of that user.
fn script_of(user: &Identity, mut script: ExecuteRequest) -> ExecuteRequest {
    // SQL cannot name the variables that have a space. They are the cluster's own.
    script.variables.retain(|name, _| !name.contains(' '));
    if !script.session.is_empty() {
        script.session = session_of(user, &script.session);
    }
    script.variables.extend(user.variables());
    script
}

/// Separates a request into its user and its message, and drops its headers.
fn parts<T>(request: Request<T>) -> Result<(Identity, T), Status> {
    let user = request.extensions().get::<Identity>().cloned();
    Ok((user.ok_or_else(|| Status::unauthenticated("there is no user"))?, request.into_inner()))
}

/// Passes on the leader's reply without its headers.
fn relay<T>(reply: Reply<T>) -> Reply<T> {
    Ok(Response::new(reply.map_err(described)?.into_inner()))
}

fn relay_stream<T>(reply: Reply<Streaming<T>>) -> Reply<Relayed<T>> {
    Ok(relay(reply)?.map(|events| events.map_err(described as fn(_) -> _)))
}

/// Describes a failure of the connection to the leader, because its causes do not reach the client.
#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn described(status: Status) -> Status {
    Status::new(status.code(), describe_failure(&status))
}

fn session_of(user: &Identity, name: &str) -> String {
    format!("{}/{name}", user.id)
}

#[boxed]
#[tonic::async_trait]
impl Client for Calls {
    type ExecuteStream = Relayed<ExecuteEvent>;

    async fn execute(&self, request: Request<ExecuteRequest>) -> Reply<Self::ExecuteStream> {
        let (user, script) = parts(request)?;
        relay_stream(self.client()?.execute(script_of(&user, script)).await)
    }

    async fn list_jobs(&self, request: Request<ListJobsRequest>) -> Reply<ListJobsReply> {
        if request.extensions().get::<Role>() < Some(&Role::Reader) {
            // The command line checks a password by asking for a job that does not exist.
            if !request.get_ref().name.is_empty() {
                return Ok(Response::new(ListJobsReply::default()));
            }
            return Err(Status::permission_denied("permission denied: this needs the role reader"));
        }
        relay(self.client()?.list_jobs(request.into_inner()).await)
    }

    async fn cancel_job(&self, request: Request<CancelJobRequest>) -> Reply<CancelJobReply> {
        let (user, CancelJobRequest { job_id }) = parts(request)?;
        self.run_on_job(user, "STOP JOB", &job_id).await?;
        Ok(Response::new(CancelJobReply {}))
    }

    async fn savepoint(&self, _: Request<SavepointRequest>) -> Reply<SavepointReply> {
        Err(needs_key())
    }

    async fn remove_savepoint(
        &self,
        _: Request<RemoveSavepointRequest>,
    ) -> Reply<RemoveSavepointReply> {
        Err(needs_key())
    }

    async fn remove_jobs(&self, request: Request<RemoveJobsRequest>) -> Reply<RemoveJobsReply> {
        let (user, RemoveJobsRequest { name }) = parts(request)?;
        self.run_on_job(user, "DROP JOB", &name).await?;
        Ok(Response::new(RemoveJobsReply {}))
    }

    async fn drain_member(&self, _: Request<DrainMemberRequest>) -> Reply<DrainMemberReply> {
        Err(needs_key())
    }

    async fn maintain_member(
        &self,
        _: Request<MaintainMemberRequest>,
    ) -> Reply<MaintainMemberReply> {
        Err(needs_key())
    }

    async fn list_admin_states(
        &self,
        _: Request<ListAdminStatesRequest>,
    ) -> Reply<ListAdminStatesReply> {
        Err(needs_key())
    }
}

#[boxed]
#[tonic::async_trait]
impl Statements for Calls {
    type RunStream = Relayed<RunEvent>;

    async fn run(&self, request: Request<RunRequest>) -> Reply<Self::RunStream> {
        let (user, RunRequest { script, changes, pipe_changes }) = parts(request)?;
        let script = Some(script_of(&user, script.unwrap_or_default()));
        relay_stream(self.statements()?.run(RunRequest { script, changes, pipe_changes }).await)
    }

    async fn describe(&self, _: Request<ExecuteRequest>) -> Reply<Description> {
        Err(needs_key())
    }

    async fn infer_parameters(&self, _: Request<ExecuteRequest>) -> Reply<ParameterTypes> {
        Err(needs_key())
    }
}

#[boxed]
#[tonic::async_trait]
impl Sessions for Calls {
    async fn open_session(&self, request: Request<OpenSessionRequest>) -> Reply<OpenSessionReply> {
        let (user, OpenSessionRequest { session, state }) = parts(request)?;
        let session = session_of(&user, &session);
        relay(self.sessions()?.open_session(OpenSessionRequest { session, state }).await)
    }

    async fn get_session(&self, request: Request<GetSessionRequest>) -> Reply<SessionState> {
        let (user, GetSessionRequest { session }) = parts(request)?;
        let session = session_of(&user, &session);
        relay(self.sessions()?.get_session(GetSessionRequest { session }).await)
    }

    async fn close_session(
        &self,
        request: Request<CloseSessionRequest>,
    ) -> Reply<CloseSessionReply> {
        let (user, CloseSessionRequest { session }) = parts(request)?;
        let session = session_of(&user, &session);
        relay(self.sessions()?.close_session(CloseSessionRequest { session }).await)
    }
}
