//! Tells the leader that a PostgreSQL client is connected, and learns when its session is terminated.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_planner::prepared::BoundText;
use rainstorm_proto::client::ExecuteRequest;
use tokio_util::task::AbortOnDropHandle;

use super::error::StatementError;
use super::leader::Leaders;
use super::session::{Session, start};
use crate::session::clients::{ATTACH_VARIABLE, Protocol, session_id};
use crate::sql_state;

/// The pause after the leader has been lost.
const LOST_PAUSE: Duration = Duration::from_secs(1);
/// The pause after the leader has ended the request.
const ENDED_PAUSE: Duration = Duration::from_mins(1);

impl Session {
    /// Returns its id in `rainstorm.sessions`.
    pub fn id(&self) -> i32 {
        session_id(&self.client)
    }

    /// Lists it as a PostgreSQL connection until the result is dropped. That future resolves to the error
    /// for the client once the session is terminated.
    pub fn attach(&mut self) -> BoxFuture<'static, StatementError> {
        self.protocol = Protocol::Postgres;
        let mut request = ExecuteRequest { session: String::new(), ..self.request("") };
        request.variables.insert(ATTACH_VARIABLE.to_owned(), String::new());
        let task = rainstorm_base::spawn(until_terminated(Arc::clone(&self.leaders), request));
        let failed = |_| StatementError::new(sql_state::ADMIN_SHUTDOWN, "the server is stopping");
        AbortOnDropHandle::new(task).map(move |ended| ended.unwrap_or_else(failed)).boxed()
    }
}

/// Keeps a request open at each leader in turn.
async fn until_terminated(leaders: Arc<Leaders>, request: ExecuteRequest) -> StatementError {
    loop {
        let held = async {
            start(leaders.current()?, request.clone(), BoundText::default()).await?.finish().await
        };
        let pause = match Box::pin(held).await {
            Err(error) if error.state == sql_state::ADMIN_SHUTDOWN => return error,
            Err(error) if error.state == sql_state::RESOLUTION_UNKNOWN => LOST_PAUSE,
            _ => ENDED_PAUSE,
        };
        leaders.clock.sleep(pause).await;
    }
}
