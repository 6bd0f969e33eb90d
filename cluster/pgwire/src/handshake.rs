//! The socket of a client that has not logged in: TLS, and small messages within a deadline.
//!
//! It never reads ahead, so no byte that was sent before TLS counts as encrypted.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use pgwire::messages::startup::{GssEncRequest, SslRequest};
use pgwire::messages::{
    DecodeContext, Message, PgWireFrontendMessage as Frontend, ProtocolVersion,
};
use rainstorm_net::tls::ServerTls;
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::sql_state;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use super::wire::{Input, Output, violation};

/// How long a client may take to send its startup message, and then to prove its password.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The largest message before the login, as in PostgreSQL.
const MESSAGE_BYTES_MAX: usize = 10_000;
/// The type of the messages that carry a login.
const PASSWORD_MESSAGE: u8 = b'p';

/// A connection whose encryption is decided.
pub(super) struct Handshake {
    pub(super) input: Input,
    pub(super) output: Output,
    pub(super) is_encrypted: bool,
    /// The length and the code of the first message, if they have been read.
    head: Option<[u8; 8]>,
    deadline: Instant,
}

impl Handshake {
    /// Answers the requests for encryption. Returns `None` if the socket has become unusable.
    pub(super) async fn begin(mut socket: TcpStream, tls: Option<&ServerTls>) -> Option<Self> {
        let deadline = Instant::now() + TIMEOUT;
        let head = loop {
            let mut head = [0; 8];
            // `first_message` reports a late client.
            let Ok(read) = timeout_at(deadline, socket.read_exact(&mut head)).await else {
                break None;
            };
            read.ok()?;
            let wants_tls = SslRequest::is_ssl_request_packet(&head);
            if !wants_tls && !GssEncRequest::is_gss_enc_request_packet(&head) {
                break Some(head);
            }
            let tls = tls.filter(|_| wants_tls);
            let answer = if tls.is_some() { b"S" } else { b"N" };
            timeout_at(deadline, socket.write_all(answer)).await.ok()?.ok()?;
            if let Some(tls) = tls {
                let stream = timeout_at(deadline, Box::pin(tls.accept(socket))).await.ok()?.ok()?;
                let (input, output) = tokio::io::split(stream);
                let (input, output) = (Box::new(input), Box::new(output));
                return Some(Self { input, output, is_encrypted: true, head: None, deadline });
            }
            if Instant::now() >= deadline {
                return None;
            }
        };
        let (input, output) = socket.into_split();
        Some(Self {
            input: Box::new(input),
            output: Box::new(output),
            is_encrypted: false,
            head,
            deadline,
        })
    }

    /// Reads the startup message or the cancel request.
    pub(super) async fn first_message(&mut self) -> Result<Option<Frontend>> {
        let head = match self.head.take() {
            Some(head) => head.to_vec(),
            None => self.read(8).await?,
        };
        let mut message = BytesMut::from(&head[..]);
        message.extend(self.rest(&head, 8).await?);
        let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
        context.awaiting_frontend_ssl = false;
        Frontend::decode(&mut message, &context)
            .map_err(|it| violation(format!("invalid message: {it}")))
    }

    /// Reads the body of a message of the login.
    pub(super) async fn password_message(&mut self) -> Result<Vec<u8>> {
        let head = self.read(5).await?;
        if head[0] != PASSWORD_MESSAGE {
            return Err(violation("expected a message of the login"));
        }
        self.rest(&head[1..], 4).await
    }

    /// Sends a message, and gives the client time to answer it.
    pub(super) async fn send(&mut self, message: &impl Message) -> Result<()> {
        let mut bytes = BytesMut::new();
        message.encode(&mut bytes).map_err(|it| violation(format!("cannot send a reply: {it}")))?;
        self.deadline = Instant::now() + TIMEOUT;
        let write = async {
            self.output.write_all(&bytes).await?;
            self.output.flush().await
        };
        in_time(self.deadline, write).await
    }

    /// Reads the rest of a message. `head` begins with its length, of which `read` bytes are read.
    async fn rest(&mut self, head: &[u8], read: usize) -> Result<Vec<u8>> {
        let length = u32::from_be_bytes(std::array::from_fn(|index| head[index])) as usize;
        if !(read..=MESSAGE_BYTES_MAX).contains(&length) {
            return Err(violation(format!("invalid message: it has the length {length}")));
        }
        self.read(length - read).await
    }

    async fn read(&mut self, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        in_time(self.deadline, self.input.read_exact(&mut bytes)).await?;
        Ok(bytes)
    }
}

async fn in_time<T>(deadline: Instant, io: impl Future<Output = io::Result<T>>) -> Result<T> {
    let late = |_| violation(format!("no startup message came within {TIMEOUT:?}"));
    let lost = |_| StatementError::new(sql_state::CONNECTION_FAILURE, "lost the client");
    timeout_at(deadline, io).await.map_err(late)?.map_err(lost)
}
