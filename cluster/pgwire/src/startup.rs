//! The start of a connection: admits the client and applies its settings.

use std::net::IpAddr;
use std::sync::Arc;

use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, SecretKey, Startup,
};
use rainstorm_core::semantics::Dialect;
use rainstorm_net::local::LocalAccess;
use rainstorm_net::tls::ServerTls;
use rainstorm_planner::pg_catalog::CONNECTED_AS;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::leader::Leaders;
use rainstorm_sql_service::service::login::login_of;
use rainstorm_sql_service::service::session::DIALECT;
use rainstorm_sql_service::sql_state;
use rainstorm_sql_service::users::Identity;
use rainstorm_sql_service::users::throttle::Throttle;
use tokio::net::TcpStream;

use super::backends::{Backend, Backends};
use super::client::Client;
use super::connection::Connection;
use super::handshake::Handshake;
use super::login::authenticate;
use super::wire;

/// The prefix of the options that extend the protocol.
const PROTOCOL_OPTION: &str = "_pq_.";

/// Decides who gets a session.
pub(super) struct Admission {
    /// The accounts that need no password while the cluster has no users. It is `None` unless the
    /// listener has a loopback address, and then TLS is required too.
    pub(super) local: Option<LocalAccess>,
    pub(super) tls: Option<ServerTls>,
    /// The dialect in which sessions start, if the operator has chosen one.
    pub(super) dialect: Option<Dialect>,
    pub(super) throttle: Throttle,
    pub(super) backends: Backends,
    pub(super) leaders: Arc<Leaders>,
}

impl Admission {
    /// Returns the connection once it takes queries. A client that is refused is told why.
    pub(super) async fn admit(&self, socket: TcpStream) -> Option<Connection> {
        let peer = socket.peer_addr().ok()?.ip();
        let account = self.local.map(|access| access.check(&socket));
        let mut handshake = Handshake::begin(socket, self.tls.as_ref()).await?;
        let identified = self.identify(&mut handshake, peer, account).await;
        let (reader, mut out) = wire::open(handshake.input, handshake.output);
        let (startup, leaders) = match identified {
            Ok(identified) => identified?,
            Err(error) => {
                out.fatal(&error).await;
                return None;
            }
        };
        let mut client = Client::new(&leaders, out);
        match self.open(&mut client, &startup).await {
            Ok(backend) => Some(Connection::new(reader, client, backend)),
            Err(error) => {
                client.out.fatal(&error).await;
                None
            }
        }
    }

    /// Returns the startup message, and the way to the leader that carries the client's rights.
    /// Returns `None` if the client only cancels a statement.
    async fn identify(
        &self,
        handshake: &mut Handshake,
        peer: IpAddr,
        account: Option<Result<(), String>>,
    ) -> Result<Option<(Startup, Arc<Leaders>)>> {
        let startup = match handshake.first_message().await? {
            Some(Frontend::Startup(startup)) => startup,
            // Most drivers send it without TLS.
            Some(Frontend::CancelRequest(request)) => {
                if let SecretKey::I32(secret) = request.secret_key {
                    self.backends.cancel((request.pid, secret));
                }
                return Ok(None);
            }
            _ => return Ok(None),
        };
        let user = startup.parameters.get("user").map_or("", String::as_str);
        let refuse = |reason: &str, message: &str| {
            self.throttle.log_failure(user, peer, reason);
            Err(StatementError::new(sql_state::INVALID_AUTHORIZATION, message))
        };
        if self.local.is_none() && !handshake.is_encrypted {
            return refuse(
                "it uses no TLS",
                "this port requires TLS; connect with sslmode=require",
            );
        }
        negotiate_version(handshake, &startup).await?;
        let login = login_of(&self.leaders, user).await?;
        let leaders = match account.filter(|_| !login.has_users) {
            Some(Ok(())) => {
                self.throttle.log_login(None, peer, "local account");
                Arc::clone(&self.leaders)
            }
            Some(Err(reason)) => return refuse(&reason, LocalAccess::REFUSAL),
            None => {
                let id = authenticate(handshake, (user, peer), login, &self.throttle).await?;
                let identity = Identity { id, is_restricted: false };
                self.throttle.log_login(Some(identity.name()), peer, "password");
                Arc::new(self.leaders.for_user(identity))
            }
        };
        Ok(Some((startup, leaders)))
    }

    async fn open(&self, client: &mut Client, startup: &Startup) -> Result<Backend> {
        let backend = self.backends.add(client.session.id()).ok_or_else(|| {
            let message =
                format!("too many connections: the limit is {}", self.backends.capacity());
            StatementError::new(sql_state::TOO_MANY_CONNECTIONS, message)
        })?;
        if self.dialect.is_none() {
            client.enable_notices();
        }
        if let Some(dialect) = self.dialect.filter(|dialect| *dialect != Dialect::Default) {
            client.settings.set_default(&mut client.session, DIALECT, dialect.name()).await?;
        }
        for (name, value) in &startup.parameters {
            match name.as_str() {
                "user" => client
                    .session
                    .set_variable(CONNECTED_AS.to_owned(), Some(&value.to_lowercase())),
                "database" => {}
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

/// Tells a client that asks for a newer protocol, or for extensions, that it gets neither.
async fn negotiate_version(handshake: &mut Handshake, startup: &Startup) -> Result<()> {
    let names = startup.parameters.keys();
    let extensions: Vec<_> = names.filter(|it| it.starts_with(PROTOCOL_OPTION)).cloned().collect();
    if startup.protocol_number_minor == 0 && extensions.is_empty() {
        return Ok(());
    }
    handshake.send(&NegotiateProtocolVersion::new(Startup::PROTOCOL_VERSION_3_0, extensions)).await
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
