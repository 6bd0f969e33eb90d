//! Plain byte streams between nodes, on the port of their gRPC services.
//!
//! With a cluster key, the TLS handshake names the protocol. Without one, the first byte does. The
//! stream then begins with the caller's user agent, which says whose node it is.

use std::io;
use std::time::Duration;

use futures::{Stream, TryStreamExt as _, future};
use rainstorm_base::environment::{self, Protocol};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tonic::Request;

use crate::dial::{CONNECT_TIMEOUT, Caller};
use crate::key::LINK_PROTOCOL;
use crate::refusals::Refusals;

/// The first byte of a link. No HTTP request or TLS handshake begins with it.
const FIRST_BYTE: u8 = 1;
/// How long a caller may take to say who it is.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection in either direction.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Opens a link to `HOST:PORT`.
///
/// # Errors
/// If the node cannot be reached in time, or has another key.
pub async fn connect(address: &str, caller: &Caller) -> io::Result<Box<dyn Duplex>> {
    let connect = async {
        let mut link = match environment::current() {
            Some(simulation) => Box::new(simulation.connect(address, Protocol::Link)?),
            None => open_socket(address, caller).await?,
        };
        let agent = caller.user_agent();
        let length = u16::try_from(agent.len()).map_err(io::Error::other)?.to_be_bytes();
        link.write_all(&[&[FIRST_BYTE], &length[..], agent.as_bytes()].concat()).await?;
        Ok(link)
    };
    tokio::time::timeout(CONNECT_TIMEOUT, connect).await?
}

async fn open_socket(address: &str, caller: &Caller) -> io::Result<Box<dyn Duplex>> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    Ok(match caller.key() {
        Some(key) => Box::new(key.connect_link(socket).await?),
        None => Box::new(socket),
    })
}

/// Takes the links out of a node's incoming connections.
#[derive(Debug, Clone)]
pub struct Links<F> {
    /// The node itself.
    pub own: Caller,
    /// Logs the callers from other clusters.
    pub refusals: Refusals,
    /// Is called for each link, and must not block.
    pub serve: F,
}

impl<F: Fn(Box<dyn Duplex>) + Clone + Send + Sync + 'static> Links<F> {
    /// Returns the other plaintext connections. Each must have sent its first byte.
    pub fn among_open(
        self,
        connections: impl Stream<Item = io::Result<TcpStream>>,
    ) -> impl Stream<Item = io::Result<TcpStream>> {
        connections.try_filter_map(move |connection| {
            let links = self.clone();
            async move {
                let mut first = [0];
                let is_link = connection.peek(&mut first).await.is_ok() && first == [FIRST_BYTE];
                Ok(links.take_if(is_link, connection))
            }
        })
    }

    /// Returns the other TLS connections.
    pub fn among_sealed(
        self,
        connections: impl Stream<Item = io::Result<TlsStream<TcpStream>>>,
    ) -> impl Stream<Item = io::Result<TlsStream<TcpStream>>> {
        connections.try_filter_map(move |connection| {
            let is_link = connection.get_ref().1.alpn_protocol() == Some(LINK_PROTOCOL);
            future::ok(self.take_if(is_link, connection))
        })
    }

    fn take_if<C: Duplex + 'static>(&self, is_link: bool, connection: C) -> Option<C> {
        if !is_link {
            return Some(connection);
        }
        let accept = self.clone().accept(Box::new(connection));
        rainstorm_base::spawn(tokio::time::timeout(GREETING_TIMEOUT, accept));
        None
    }

    /// Reads the greeting of a link, and serves the link.
    ///
    /// # Errors
    /// If the link breaks, or comes from another cluster.
    pub async fn accept(self, mut link: Box<dyn Duplex>) -> io::Result<()> {
        link.read_u8().await?;
        let mut agent = vec![0; link.read_u16().await?.into()];
        link.read_exact(&mut agent).await?;
        let mut request = Request::new(());
        let agent = agent.try_into().map_err(io::Error::other)?;
        request.metadata_mut().insert("user-agent", agent);
        self.refusals.guard(&self.own, request).map_err(io::Error::other)?;
        (self.serve)(link);
        Ok(())
    }
}
