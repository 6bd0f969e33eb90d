//! Accepts connections. Their number is bounded, and one without a login is soon closed, so that
//! strangers cannot use up the file descriptors of a master.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, Stream};
use rainstorm_base::time::ClockRef;
use rainstorm_net::accept::connections;
use rainstorm_net::local::LocalAccess;
use rainstorm_net::tls::ServerTls;
use rustix::process::{Resource, getrlimit};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::OwnedSemaphorePermit;
use tonic::transport::server::Connected;

/// The most connections. They also get at most an eighth of the file descriptors.
const CONNECTIONS_MAX: u64 = 1024;
/// How long a connection may go without a login. It includes the wait for a leader.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// What a request knows about its connection.
#[derive(Clone)]
pub(super) struct Peer {
    pub(super) address: IpAddr,
    /// The address of this machine that the client has connected to.
    pub(super) own_address: IpAddr,
    /// Whether it is a local account that needs no password while there are no users.
    pub(super) is_trusted: bool,
    pub(super) has_logged_in: Arc<AtomicBool>,
}

/// How connections are opened.
#[derive(Clone)]
pub(super) struct Admission {
    pub(super) tls: Option<ServerTls>,
    /// `None` unless the listener has a loopback address.
    pub(super) local: Option<LocalAccess>,
    pub(super) clock: ClockRef,
}

pub(super) struct Socket {
    io: Box<dyn Io>,
    peer: Peer,
    /// Ends when the time for the login is over. `None` from then on.
    expiry: Option<BoxFuture<'static, ()>>,
    _permit: OwnedSemaphorePermit,
}

pub(super) fn accept(
    listener: TcpListener,
    admission: Admission,
) -> impl Stream<Item = io::Result<Socket>> {
    let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let limit = CONNECTIONS_MAX.min(descriptors / 8) as usize;
    connections(listener, limit, move |stream, _, permit| {
        Socket::open(stream, admission.clone(), permit)
    })
}

impl Socket {
    async fn open(
        stream: TcpStream,
        Admission { tls, local, clock }: Admission,
        permit: OwnedSemaphorePermit,
    ) -> Option<Self> {
        let peer = Peer {
            address: stream.peer_addr().ok()?.ip(),
            own_address: stream.local_addr().ok()?.ip(),
            is_trusted: local.is_some_and(|local| local.check(&stream).is_ok()),
            has_logged_in: Arc::default(),
        };
        let deadline = clock.instant() + LOGIN_TIMEOUT;
        let mut expiry = async move { clock.sleep_until(deadline).await }.boxed();
        let io: Box<dyn Io> = match tls {
            Some(tls) => tokio::select! {
                stream = Box::pin(tls.accept(stream)) => Box::new(stream.ok()?),
                () = &mut expiry => return None,
            },
            None => Box::new(stream),
        };
        Some(Self { io, peer, expiry: Some(expiry), _permit: permit })
    }

    /// Returns the socket, unless the time for its login has passed without one.
    fn io(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut dyn Io>> {
        self.expiry.take_if(|expiry| expiry.poll_unpin(context).is_ready());
        if self.expiry.is_none() && !self.peer.has_logged_in.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::TimedOut.into());
        }
        Ok(Pin::new(&mut *self.io))
    }
}

impl Connected for Socket {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.get_mut().io(context)?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().io(context)?.poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().io(context)?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().io(context)?.poll_shutdown(context)
    }
}
