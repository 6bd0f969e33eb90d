//! Checks the name and the password in the header `authorization` of a request (RFC 7617).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::extract::{Request, State};
use axum::http::header::AUTHORIZATION;
use axum::middleware::Next;
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rainstorm_base::threads::spawn_blocking;
use rainstorm_proto::session::Login;
use tokio::runtime::Handle;
use tonic::Status;

use super::socket::Peer;
use crate::service::leader::Leaders;
use crate::service::login::login_of;
use crate::users::scram::Verifier;
use crate::users::throttle::{Refused, Throttle};

/// The identity of the user who has sent a request.
#[derive(Clone)]
pub(super) struct Identity(pub(super) String);

pub(super) struct Logins {
    pub(super) leaders: Arc<Leaders>,
    pub(super) throttle: Throttle,
}

/// Passes a request on with its [`Identity`], or refuses it.
pub(super) async fn authenticate(
    State(logins): State<Arc<Logins>>,
    mut request: Request,
    next: Next,
) -> Response {
    let peer = request.extensions().get::<Peer>().cloned();
    let Some((peer, (user, password))) = peer.zip(credentials_of(&request)) else {
        return Status::unauthenticated("this port requires a user and a password").into_http();
    };
    match logins.check(&peer, &user, password).await {
        Ok(identity) => {
            peer.has_logged_in.store(true, Ordering::Relaxed);
            request.extensions_mut().insert(identity);
            next.run(request).await
        }
        Err(status) => status.into_http(),
    }
}

fn credentials_of(request: &Request) -> Option<(String, String)> {
    let encoded = request.headers().get(AUTHORIZATION)?.as_bytes().strip_prefix(b"Basic ")?;
    let decoded = String::from_utf8(BASE64.decode(encoded).ok()?).ok()?;
    decoded.split_once(':').map(|(user, password)| (user.to_owned(), password.to_owned()))
}

impl Logins {
    async fn check(&self, peer: &Peer, user: &str, password: String) -> Result<Identity, Status> {
        let refuse = |refused: Refused| Status::unauthenticated(refused.message(user));
        // A client that is blocked costs no hash.
        self.throttle.attempt(peer.address, user, || Some(())).map_err(refuse)?;
        let login = login_of(&self.leaders, user).await;
        let Login { identity, verifier, .. } =
            login.map_err(|it| Status::unavailable(it.message))?;
        let verify = move || Verifier::parse(&verifier).is_some_and(|it| it.matches(&password));
        let is_right = spawn_blocking(&Handle::current(), verify).await.unwrap_or(false);
        let identified = || (is_right && !identity.is_empty()).then_some(Identity(identity));
        self.throttle.attempt(peer.address, user, identified).map_err(refuse)
    }
}
