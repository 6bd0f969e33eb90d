//! The service through which clients save and restore their sessions.

use rainstorm_macros::boxed;
use rainstorm_planner::Planner;
use rainstorm_proto::session as proto;
use rainstorm_proto::session::sessions_server::Sessions as SessionsService;
use rainstorm_proto::session::{
    CloseSessionReply, CloseSessionRequest, GetSessionRequest, OpenSessionReply, OpenSessionRequest,
};
use tonic::{Request, Response, Status};

use super::{Current, leader};
use crate::planning_threads;
use crate::session::state::SessionState;

/// Serves the sessions of the leader.
pub struct SessionApi(pub(crate) Current);

#[boxed]
#[tonic::async_trait]
impl SessionsService for SessionApi {
    async fn open_session(
        &self,
        request: Request<OpenSessionRequest>,
    ) -> Result<Response<OpenSessionReply>, Status> {
        let OpenSessionRequest { session, state } = request.into_inner();
        let master = leader(&self.0)?;
        let planner = &master.scripts.planner;
        if planner.sessions.get(&session).is_some() {
            return Ok(Response::new(OpenSessionReply::default()));
        }
        let (mut state, mut lost) =
            restore(state.unwrap_or_default(), planner.planner.clone()).await;
        let tables = master.scripts.remove_lost_tables(&mut state.temporary).await;
        let tables = tables.map_err(|error| Status::unavailable(error.to_string()))?;
        lost.extend(tables.iter().map(|name| {
            format!("the temporary table '{name}', which was deleted while the session was away")
        }));
        planner.sessions.put(&session, state);
        Ok(Response::new(OpenSessionReply { created: true, lost }))
    }

    async fn get_session(
        &self,
        request: Request<GetSessionRequest>,
    ) -> Result<Response<proto::SessionState>, Status> {
        let GetSessionRequest { session } = request.into_inner();
        let state = leader(&self.0)?.scripts.planner.sessions.get(&session);
        let state =
            state.ok_or_else(|| Status::not_found(format!("there is no session {session}")))?;
        Ok(Response::new(state.copy()))
    }

    async fn close_session(
        &self,
        request: Request<CloseSessionRequest>,
    ) -> Result<Response<CloseSessionReply>, Status> {
        leader(&self.0)?.scripts.close_session(&request.into_inner().session);
        Ok(Response::new(CloseSessionReply {}))
    }
}

/// Rebuilds a session from a client's copy. Also returns the parts that could not be rebuilt.
async fn restore(saved: proto::SessionState, planner: Planner) -> (SessionState, Vec<String>) {
    let (mut state, mut lost) = (SessionState::default(), Vec::new());
    let script = saved.temporary_objects;
    if !script.is_empty() {
        let parse = move || planner.restore_temporary(&script).map_err(|errors| errors.to_string());
        match planning_threads::on_thread(parse)
            .await
            .unwrap_or_else(|error| Err(error.to_string()))
        {
            Ok((temporary, unreadable)) => {
                state.temporary = temporary;
                lost.extend(
                    unreadable.iter().map(|object| format!("a temporary object: {object}")),
                );
            }
            Err(error) => lost.push(format!("all temporary objects: {error}")),
        }
    }
    let settings = saved.settings.iter();
    let refused = settings.filter_map(|(key, value)| state.settings.set(key, value).err());
    lost.extend(refused.map(|invalid| format!("a setting: {invalid}")));
    (state, lost)
}
