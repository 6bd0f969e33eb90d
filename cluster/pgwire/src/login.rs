//! Checks the password of a client with SCRAM.

use std::net::IpAddr;

use pgwire::messages::startup::Authentication;
use rainstorm_core::Error;
use rainstorm_proto::session::Login;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::sql_state;
use rainstorm_sql_service::users::scram::{Exchange, MECHANISM, Verifier, random};
use rainstorm_sql_service::users::throttle::{Refused, Throttle};

use super::handshake::Handshake;
use super::wire::violation;

/// Returns the identity of the user once the client has proved the password. An unknown user and a
/// wrong password get the same messages.
pub(super) async fn authenticate(
    handshake: &mut Handshake,
    (user, address): (&str, IpAddr),
    Login { identity, verifier, .. }: Login,
    throttle: &Throttle,
) -> Result<String> {
    let damaged = || Error::Invalid("the password cannot be checked; set it again".to_owned());
    let verifier = Verifier::parse(&verifier).ok_or_else(damaged)?;
    handshake.send(&Authentication::SASL(vec![MECHANISM.to_owned()])).await?;
    let (first, nonce) = (handshake.password_message().await?, random()?);
    let exchange = initial_response(&first).and_then(|it| Exchange::begin(verifier, it, &nonce));
    let malformed = || violation(format!("expected {MECHANISM} without channel binding"));
    let exchange = exchange.ok_or_else(malformed)?;
    handshake.send(&Authentication::SASLContinue(exchange.challenge.clone().into())).await?;
    let last = handshake.password_message().await?;
    let verify = || exchange.finish(str::from_utf8(&last).ok()?).filter(|_| !identity.is_empty());
    let signature = throttle.attempt(address, user, verify).map_err(|refused| {
        let state = match refused {
            Refused::WrongPassword => sql_state::INVALID_PASSWORD,
            Refused::TooManyFailures(_) => sql_state::INVALID_AUTHORIZATION,
        };
        StatementError::new(state, refused.message(user))
    })?;
    handshake.send(&Authentication::SASLFinal(signature.into())).await?;
    Ok(identity)
}

/// Returns the text in the body of a SASLInitialResponse, which follows the mechanism and a length.
fn initial_response(body: &[u8]) -> Option<&str> {
    let rest = body.strip_prefix(MECHANISM.as_bytes())?.strip_prefix(b"\0")?;
    let (length, text) = rest.split_first_chunk()?;
    str::from_utf8(text).ok().filter(|_| u32::from_be_bytes(*length) as usize == text.len())
}
