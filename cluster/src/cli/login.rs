//! Connects as a user, to an address such as `https://ada@db.example.com:4601`.

use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rainstorm_net::deadline::{Connection, with_deadlines};
use rainstorm_net::dial;
use rainstorm_proto::client::ListJobsRequest;
use rainstorm_proto::client::client_client::ClientClient;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

use super::error::{CliError, Result};

/// The environment variable that holds the password.
const PASSWORD_VARIABLE: &str = "RAINSTORM_PASSWORD";

/// A connection whose calls carry a name and a password, if it has them.
pub(crate) type ClientConnection = InterceptedService<Connection, Credentials>;

/// The value of the header `authorization`.
#[derive(Debug, Clone)]
pub(crate) struct Credentials(Option<AsciiMetadataValue>);

impl Interceptor for Credentials {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = &self.0 {
            request.metadata_mut().insert("authorization", value.clone());
        }
        Ok(request)
    }
}

pub(crate) fn without_login(connection: Connection) -> ClientConnection {
    InterceptedService::new(connection, Credentials(None))
}

/// Returns whether an address is that of a listener for users.
pub(crate) fn is_url(address: &str) -> bool {
    address.contains("://")
}

/// Logs in at the first of these URLs that responds, and returns it with the connection.
///
/// # Errors
/// If a URL is invalid, none responds, or the login is refused.
pub(crate) async fn log_in(urls: &[String]) -> Result<(ClientConnection, String)> {
    let mut unreachable = CliError::new("no address was given");
    for url in urls {
        let (has_tls, user, address) = parse(url)?;
        let credentials = credentials_of(user)?;
        let invalid = |error| CliError::failed(format!("invalid address '{address}'"), &error);
        match dial::public_endpoint(address, has_tls).map_err(invalid)?.connect().await {
            Ok(channel) => {
                let connection = InterceptedService::new(with_deadlines(channel), credentials);
                // Any call checks the password. No job has this name.
                let request = ListJobsRequest { name: ".".to_owned(), with_tasks: false };
                let checked = ClientClient::new(connection.clone()).list_jobs(request).await;
                checked.map_err(|status| CliError::status(&status))?;
                return Ok((connection, url.clone()));
            }
            Err(error) => unreachable = CliError::failed(format!("cannot reach {url}"), &error),
        }
    }
    Err(unreachable)
}

/// Returns whether a URL has TLS, its user and its `HOST:PORT`. No error quotes it, because it may
/// have a password.
fn parse(url: &str) -> Result<(bool, &str, &str)> {
    let parts =
        url.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?)));
    let is_loopback = |address: &str| {
        let is_named =
            address.strip_prefix("localhost:").is_some_and(|it| it.parse::<u16>().is_ok());
        is_named || address.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_loopback())
    };
    let problem = match parts {
        Some((_, (user, _))) if user.contains(':') => {
            format!("put the password into {PASSWORD_VARIABLE}")
        }
        Some(("https", (user, address))) => return Ok((true, user, address)),
        Some(("http", (user, address))) if is_loopback(address) => {
            return Ok((false, user, address));
        }
        Some(("http", _)) => {
            "only loopback addresses get a password without TLS; use https://".to_owned()
        }
        _ => "expected https://USER@HOST:PORT".to_owned(),
    };
    Err(CliError::new(format!("invalid address: {problem}")))
}

fn credentials_of(user: &str) -> Result<Credentials> {
    let missing = |_| CliError::new(format!("set {PASSWORD_VARIABLE} to the password of {user}"));
    let password = std::env::var(PASSWORD_VARIABLE).map_err(missing)?;
    let header = format!("Basic {}", BASE64.encode(format!("{user}:{password}")));
    let mut value: AsciiMetadataValue =
        header.parse().map_err(|error| CliError::from_error(&error))?;
    value.set_sensitive(true);
    Ok(Credentials(Some(value)))
}
