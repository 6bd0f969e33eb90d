//! Checks the header `authorization` of a request: a name and a password (RFC 7617), or a token.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::extract::{Request, State};
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rainstorm_base::threads::spawn_blocking;
use rainstorm_planner::users::Role;
use rainstorm_proto::session::Login;
use rainstorm_sql_service::service::leader::Leaders;
use rainstorm_sql_service::service::login::{login_of, login_of_token};
use rainstorm_sql_service::users::Identity;
use rainstorm_sql_service::users::scram::Verifier;
use rainstorm_sql_service::users::throttle::{Refused, Throttle};
use tokio::runtime::Handle;
use tonic::Status;

use super::error::{ApiError, Code, Denial, Result};
use super::socket::Peer;

/// The sender of a request to the API.
#[derive(Clone)]
pub(super) struct Principal {
    /// `None` for a local account, which a cluster without users admits as an admin.
    pub(super) identity: Option<Identity>,
    pub(super) role: Role,
}

enum Credentials {
    Password { user: String, password: String },
    Token(String),
}

impl Credentials {
    fn parse(header: &HeaderValue) -> Option<Self> {
        let (scheme, value) = header.to_str().ok()?.split_once(' ')?;
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Self::Token(value.trim().to_owned()));
        }
        let encoded = scheme.eq_ignore_ascii_case("basic").then_some(value.trim())?;
        let decoded = String::from_utf8(BASE64.decode(encoded).ok()?).ok()?;
        let (user, password) = decoded.split_once(':')?;
        Some(Self::Password { user: user.to_owned(), password: password.to_owned() })
    }
}

/// Returns whether [`authenticate`] will identify the sender of a request by a token.
pub(super) fn has_token(headers: &HeaderMap) -> bool {
    matches!(headers.get(AUTHORIZATION).and_then(Credentials::parse), Some(Credentials::Token(_)))
}

pub(super) struct Logins {
    pub(super) leaders: Arc<Leaders>,
    pub(super) throttle: Throttle,
}

/// Passes a gRPC call on with its [`Identity`], or refuses it.
pub(super) async fn authenticate_call(
    State(logins): State<Arc<Logins>>,
    mut request: Request,
    next: Next,
) -> Response {
    let peer = request.extensions().get::<Peer>().cloned();
    let credentials = request.headers().get(AUTHORIZATION).and_then(Credentials::parse);
    let Some((peer, credentials)) = peer.zip(credentials) else {
        return Status::unauthenticated("this port requires a user and a password").into_http();
    };
    match logins.check(&peer, credentials).await {
        Ok((identity, role)) => {
            request.extensions_mut().insert(role);
            request.extensions_mut().insert(identity.clone());
            let method = request.uri().path().to_owned();
            let response = next.run(request).await;
            let status = Status::from_header_map(response.headers());
            if let Some(status) = status.filter(|it| it.code() == tonic::Code::PermissionDenied) {
                let reason = format!("{} ({method})", status.message());
                logins.throttle.log.refused(Some(identity.name()), &reason);
            }
            response
        }
        Err(error) if error.code == Code::Unavailable => {
            Status::unavailable(error.message).into_http()
        }
        Err(error) => Status::unauthenticated(error.message).into_http(),
    }
}

/// Passes a request on with its [`Principal`], or refuses it.
pub(super) async fn authenticate(
    State(logins): State<Arc<Logins>>,
    mut request: Request,
    next: Next,
) -> Result<Response> {
    let missing = || ApiError::new(Code::Unauthenticated, "send a token, or a user and a password");
    let peer = request.extensions().get::<Peer>().cloned().ok_or_else(missing)?;
    let principal = match request.headers().get(AUTHORIZATION).map(Credentials::parse) {
        Some(credentials) => {
            let (identity, role) = logins.check(&peer, credentials.ok_or_else(missing)?).await?;
            Principal { identity: Some(identity), role }
        }
        None if peer.is_trusted && !login_of(&logins.leaders, "").await?.has_users => {
            peer.has_logged_in.store(true, Ordering::Relaxed);
            logins.throttle.log_login(None, peer.address, "local account");
            Principal { identity: None, role: Role::Admin }
        }
        None => return Err(missing()),
    };
    request.extensions_mut().insert(principal.clone());
    let uri = request.uri().clone();
    let response = next.run(request).await;
    if let Some(Denial(reason)) = response.extensions().get::<Denial>() {
        let user = principal.identity.as_ref().map(Identity::name);
        logins.throttle.log.refused(user, &format!("{reason} ({})", uri.path()));
    }
    Ok(response)
}

impl Logins {
    async fn check(&self, peer: &Peer, credentials: Credentials) -> Result<(Identity, Role)> {
        let (login, method) = match credentials {
            Credentials::Password { user, password } => {
                (self.verify(peer, &user, password).await?, "password")
            }
            // A token cannot be guessed, so its failures need no limit.
            Credentials::Token(token) => (login_of_token(&self.leaders, &token).await?, "token"),
        };
        if login.identity.is_empty() {
            let reason = "the token is unknown or has expired";
            self.throttle.log_failure("", peer.address, reason);
            return Err(ApiError::new(Code::Unauthenticated, reason));
        }
        peer.has_logged_in.store(true, Ordering::Relaxed);
        let identity = Identity { id: login.identity, is_restricted: login.is_restricted };
        self.throttle.log_login(Some(identity.name()), peer.address, method);
        // A role that only a later release knows gives no rights.
        Ok((identity, Role::named(&login.role).unwrap_or(Role::None)))
    }

    async fn verify(&self, peer: &Peer, user: &str, password: String) -> Result<Login> {
        let refuse = |it: Refused| ApiError::new(Code::Unauthenticated, it.message(user));
        // A client that is blocked costs no hash.
        self.throttle.attempt(peer.address, user, || Some(())).map_err(refuse)?;
        let login = login_of(&self.leaders, user).await?;
        let verifier = Verifier::parse(&login.verifier);
        let verify = move || verifier.is_some_and(|it| it.matches(&password));
        let is_right = spawn_blocking(&Handle::current(), verify).await.unwrap_or(false);
        let identified = || (is_right && !login.identity.is_empty()).then_some(login);
        self.throttle.attempt(peer.address, user, identified).map_err(refuse)
    }
}
