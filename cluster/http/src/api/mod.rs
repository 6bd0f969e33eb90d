//! The routes under `/api/v1`. `openapi.json` describes them, and must change with them.
//!
//! - `statements`: runs SQL; `encode`: formats its rows; `parameters`: converts its values
//! - `formulas`: escapes the cells of CSV that a spreadsheet would run
//! - `rows`: posts rows to a table
//! - `jobs`, `cluster`, `logs`, `files`: the other resources
//! - `request`: reads the parts of a request, within limits

mod cluster;
mod encode;
mod files;
mod formulas;
mod jobs;
mod logs;
mod parameters;
mod request;
mod resume;
mod rows;
mod statements;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use object_store::ObjectStore;
use rainstorm_base::time::ClockRef;
use rainstorm_membership::MembershipRef;
use rainstorm_net::dial::Caller;
use rainstorm_planner::users::Role;
use rainstorm_sql_service::service::leader::Leaders;
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::users::Identity;
use serde_json::{Value, json};

use self::request::Budget;
use super::error::{ApiError, Code, Result};
use super::login::Principal;

/// How long a request may take, unless it says otherwise.
const TIMEOUT: Duration = Duration::from_mins(1);

/// What the routes share. Cheap to clone.
#[derive(Clone)]
pub(super) struct Api {
    leaders: Arc<Leaders>,
    caller: Caller,
    members: MembershipRef,
    files: Arc<dyn ObjectStore>,
    clock: ClockRef,
    budget: Budget,
}

impl Api {
    pub(super) fn new(
        leaders: Arc<Leaders>,
        caller: Caller,
        members: MembershipRef,
        files: Arc<dyn ObjectStore>,
        clock: ClockRef,
    ) -> Self {
        Self { leaders, caller, members, files, clock, budget: Budget::new() }
    }

    /// Opens a session with the rights of a request's sender.
    fn session(&self, principal: &Principal) -> Session {
        match principal.identity.clone() {
            Some(identity) => Session::open(&Arc::new(self.leaders.for_user(identity))),
            None => Session::open(&self.leaders),
        }
    }

    /// Awaits `work`, or drops it after a time.
    async fn within<T>(&self, time: Duration, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            result = Box::pin(work) => result,
            () = self.clock.sleep(time) => {
                Err(ApiError::new(Code::Timeout, format!("the request took longer than {time:?}"))
                    .with_hint("a change may or may not have taken effect"))
            }
        }
    }
}

impl Principal {
    fn require(&self, role: Role) -> Result<()> {
        if self.role >= role {
            return Ok(());
        }
        let message = format!("permission denied: this needs the role {}", role.name());
        Err(ApiError::new(Code::PermissionDenied, message))
    }
}

/// Refuses a request of a user without the role reader.
pub(super) async fn for_readers(
    Extension(principal): Extension<Principal>,
    request: Request,
    next: Next,
) -> Result<Response> {
    principal.require(Role::Reader)?;
    Ok(next.run(request).await)
}

/// Returns the routes that need a [`Principal`].
pub(super) fn routes(api: Api) -> Router {
    Router::new()
        .route("/api/v1/session", get(session))
        .route("/api/v1/statements", post(statements::run))
        .route("/api/v1/streams", post(statements::follow))
        .route("/api/v1/tables/{name}/rows", post(rows::append))
        .route("/api/v1/jobs", get(jobs::list).post(jobs::submit))
        .route("/api/v1/jobs/{id}", get(jobs::describe))
        .route("/api/v1/jobs/{id}/cancel", post(jobs::cancel))
        .route("/api/v1/jobs/{id}/savepoints", post(jobs::savepoint))
        .route("/api/v1/members", get(cluster::members))
        .route("/api/v1/masters", get(cluster::masters))
        .route("/api/v1/ring", get(cluster::ring))
        .route("/api/v1/logs", get(logs::search))
        .route("/api/v1/files", get(files::list))
        .route("/api/v1/files/content", get(files::content))
        .with_state(api)
}

/// Returns the route of the OpenAPI description.
pub(super) fn description() -> Router {
    let file = ([(CONTENT_TYPE, "application/json")], include_str!("openapi.json"));
    Router::new().route("/api/v1/openapi.json", get(file))
}

async fn session(Extension(principal): Extension<Principal>) -> Json {
    let (user, role) = (principal.identity.as_ref().map(Identity::name), principal.role.name());
    Json(json!({ "user": user, "role": role, "version": env!("CARGO_PKG_VERSION") }))
}

/// A response body.
struct Json(Value);

impl IntoResponse for Json {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, "application/json")], format!("{}\n", self.0)).into_response()
    }
}

/// Returns `None` for the empty string, which stands for a missing value in the protocol.
fn unless_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}
