//! The start of a connection: admits the client and applies its settings.

use std::sync::Arc;
use std::time::Duration;

use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, SecretKey, Startup,
};
use pgwire::messages::{
    PgWireFrontendMessage as Frontend, SslNegotiationMetaMessage as Encryption,
};
use rainstorm_net::local::LocalAccess;
use rainstorm_net::refusals::Refusals;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::backends::{Backend, Backends};
use super::client::Client;
use super::connection::Connection;
use super::wire::{self, Reader, Writer, violation};
use crate::service::error::{Result, StatementError};
use crate::service::leader::Leaders;
use crate::sql_state;

/// How long a client may take to send its startup message.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The prefix of the options that extend the protocol.
const PROTOCOL_OPTION: &str = "_pq_.";

/// Decides who gets a session.
pub(super) struct Admission {
    pub(super) access: LocalAccess,
    pub(super) backends: Backends,
    pub(super) refusals: Refusals,
    pub(super) leaders: Arc<Leaders>,
}

impl Admission {
    /// Returns the connection once it takes queries. A client that is refused is told why.
    pub(super) async fn admit(&self, socket: TcpStream) -> Option<Connection> {
        let peer = socket.peer_addr().ok()?.ip().to_string();
        let account = self.access.check(&socket);
        let (mut reader, writer) = wire::split(socket);
        let mut client = Client::new(&self.leaders, writer);
        let admitted = async {
            let startup =
                timeout(STARTUP_TIMEOUT, self.startup(&mut reader, &mut client.out)).await;
            let late = |_| violation(format!("no startup message came within {STARTUP_TIMEOUT:?}"));
            let Some(startup) = startup.map_err(late)?? else { return Ok(None) };
            if let Err(reason) = account {
                self.refusals.record("", &peer, &reason);
                let state = sql_state::INVALID_AUTHORIZATION;
                return Err(StatementError::new(state, LocalAccess::REFUSAL));
            }
            self.open(&mut client, &startup).await.map(Some)
        };
        match admitted.await {
            Ok(backend) => Some(Connection::new(reader, client, backend?)),
            Err(error) => {
                client.out.fatal(&error).await;
                None
            }
        }
    }

    /// Reads up to the startup message. Returns `None` if the client only cancels a statement, or
    /// disconnects.
    async fn startup(&self, reader: &mut Reader, out: &mut Writer) -> Result<Option<Startup>> {
        loop {
            match reader.next().await? {
                Some(Frontend::SslNegotiation(Encryption::None)) => {
                    reader.context.awaiting_frontend_ssl = false;
                }
                Some(Frontend::SslNegotiation(_)) => {
                    out.decline();
                    out.flush().await?;
                }
                Some(Frontend::Startup(startup)) => {
                    reader.context.awaiting_frontend_startup = false;
                    return Ok(Some(startup));
                }
                Some(Frontend::CancelRequest(request)) => {
                    if let SecretKey::I32(secret) = request.secret_key {
                        self.backends.cancel((request.pid, secret));
                    }
                    return Ok(None);
                }
                _ => return Ok(None),
            }
        }
    }

    async fn open(&self, client: &mut Client, startup: &Startup) -> Result<Backend> {
        let backend = self.backends.add().ok_or_else(|| {
            let message =
                format!("too many connections: the limit is {}", self.backends.capacity());
            StatementError::new(sql_state::TOO_MANY_CONNECTIONS, message)
        })?;
        let names = startup.parameters.keys();
        let extensions: Vec<_> =
            names.filter(|it| it.starts_with(PROTOCOL_OPTION)).cloned().collect();
        if startup.protocol_number_minor > 0 || !extensions.is_empty() {
            let version = Startup::PROTOCOL_VERSION_3_0;
            client.out.send(&NegotiateProtocolVersion::new(version, extensions))?;
        }
        for (name, value) in &startup.parameters {
            match name.as_str() {
                "user" | "database" => {}
                "options" => {
                    for (name, value) in options(value)? {
                        client.settings.set_default(&mut client.session, &name, &value).await?;
                    }
                }
                _ if name.starts_with(PROTOCOL_OPTION) => {}
                _ => client.settings.set_default(&mut client.session, name, value).await?,
            }
        }
        client.out.send(&Authentication::Ok)?;
        client.out.send(&BackendKeyData::new(backend.key.0, SecretKey::I32(backend.key.1)))?;
        client.ready().await?;
        Ok(backend)
    }
}

/// Parses `-c name=value --name=value …`, in which a backslash escapes a space.
fn options(text: &str) -> Result<Vec<(String, String)>> {
    let text = text.replace("\\ ", "\0");
    let setting = |word: &str| {
        let word = word.strip_prefix("--").or_else(|| word.strip_prefix("-c")).unwrap_or(word);
        let (name, value) = word.split_once('=').ok_or_else(|| {
            let message = format!("invalid option '{word}': expected -c name=value");
            StatementError::new(sql_state::SYNTAX_ERROR, message)
        })?;
        Ok((name.to_owned(), value.replace('\0', " ")))
    };
    text.split_whitespace().filter(|word| *word != "-c").map(setting).collect()
}
