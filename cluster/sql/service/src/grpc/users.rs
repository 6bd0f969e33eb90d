//! What masters need to know about users: their logins, and when they lose their rights.

use std::sync::Arc;

use futures::stream::{self, BoxStream, Stream, StreamExt as _};
use rainstorm_macros::boxed;
use rainstorm_proto::client::ExecuteEvent;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::session::users_server::Users as UsersService;
use rainstorm_proto::session::{GetLoginRequest, Login};
use tonic::{Request, Response, Status};

use super::{Current, leader};
use crate::users::Users;

/// Serves the logins of users on the leader.
pub struct UserApi(pub(crate) Current);

#[boxed]
#[tonic::async_trait]
impl UsersService for UserApi {
    async fn get_login(
        &self,
        request: Request<GetLoginRequest>,
    ) -> Result<Response<Login>, Status> {
        let users = Arc::clone(&leader(&self.0)?.scripts.planner.users);
        let login = users.login(&request.into_inner()).await;
        Ok(Response::new(login.unwrap_or_else(|error| {
            tracing::error!(%error, "no client can log in");
            Login { is_unreadable: true, ..Login::default() }
        })))
    }
}

/// Passes on the events of a statement until its user is dropped or demoted. The statement then
/// stops as if its client had disconnected.
pub(super) fn until_revoked(
    events: BoxStream<'static, Result<ExecuteEvent, Status>>,
    users: Arc<Users>,
    identity: String,
) -> impl Stream<Item = Result<ExecuteEvent, Status>> + Send {
    let revoked = Box::pin(async move { users.revoked(&identity).await });
    stream::unfold(Some((events, revoked)), |running| async move {
        let (mut events, mut revoked) = running?;
        let event = tokio::select! {
            biased;
            failed = &mut revoked => {
                return Some((Ok(ExecuteEvent { event: Some(Event::Failed(failed)) }), None));
            }
            event = events.next() => event?,
        };
        Some((event, Some((events, revoked))))
    })
}
