//! A link is the connection on which one worker sends the rows of all its jobs to another.
//!
//! Each channel has a *lane* on it, with credit of its own. The link reads every frame at once, so a
//! stalled channel blocks no other. It exists for as long as the sending worker has a lane.

mod framing;
mod receive;
mod send;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::buffer::Buffer;
use rainstorm_base::sync::lock;
use rainstorm_net::link::Duplex;
use rainstorm_proto::worker::ExchangeHeader;
use rainstorm_proto::worker::link_frame::Kind;
use tokio::io::{AsyncRead, AsyncWrite, BufReader};
use tokio::sync::mpsc;

use self::framing::Frame;
pub(crate) use self::receive::receive_lane;
pub(crate) use self::send::send_lane;

/// An empty frame is sent after this time without another.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// How many frames one system call writes at most.
const FRAMES_PER_WRITE: usize = 64;

/// One end of a link.
#[derive(Debug)]
pub(crate) struct Link {
    /// Bounded by the credit of the lanes, as their inboxes are.
    outbox: mpsc::UnboundedSender<Frame>,
    lanes: Arc<Mutex<Lanes>>,
    last_lane: AtomicU64,
}

#[derive(Debug, Default)]
struct Lanes {
    inboxes: HashMap<u64, mpsc::UnboundedSender<Frame>>,
    failure: Option<(ErrorKind, String)>,
}

/// One end of a channel on a link. Dropping it tells the other end.
#[derive(Debug)]
pub(crate) struct Lane {
    link: Arc<Link>,
    id: u64,
    inbox: mpsc::UnboundedReceiver<Frame>,
    /// Why it is refused, if it is.
    refusal: String,
}

impl Link {
    /// Returns the sending end of a link that is being connected.
    pub(crate) fn open(
        connect: impl Future<Output = io::Result<Box<dyn Duplex>>> + Send + 'static,
    ) -> Arc<Self> {
        let (link, queue) = Self::new();
        let lanes = Arc::clone(&link.lanes);
        rainstorm_base::spawn(async move {
            let run = async { run(connect.await?, queue, &lanes, |_, _| {}).await };
            fail(&lanes, run.await);
        });
        link
    }

    /// Serves the receiving end of a link until it is closed. `accept` gets each new lane.
    pub(crate) async fn serve(connection: Box<dyn Duplex>, accept: impl Fn(ExchangeHeader, Lane)) {
        let (link, queue) = Self::new();
        let ended = run(connection, queue, &link.lanes, |id, it| accept(it, link.lane(id))).await;
        fail(&link.lanes, ended);
    }

    fn new() -> (Arc<Self>, mpsc::UnboundedReceiver<Frame>) {
        let (outbox, queue) = mpsc::unbounded_channel();
        (Arc::new(Self { outbox, lanes: Arc::default(), last_lane: AtomicU64::new(0) }), queue)
    }

    pub(crate) fn has_failed(&self) -> bool {
        lock(&self.lanes).failure.is_some()
    }

    pub(crate) fn open_lane(self: &Arc<Self>, header: ExchangeHeader) -> Lane {
        let lane = self.lane(self.last_lane.fetch_add(1, Ordering::Relaxed) + 1);
        lane.send(Kind::Open(header), Vec::new());
        lane
    }

    fn lane(self: &Arc<Self>, id: u64) -> Lane {
        let ((sender, inbox), mut lanes) = (mpsc::unbounded_channel(), lock(&self.lanes));
        if lanes.failure.is_none() {
            lanes.inboxes.insert(id, sender);
        }
        Lane { link: Arc::clone(self), id, inbox, refusal: String::new() }
    }
}

/// Carries frames until the link fails, or has no users any more.
async fn run(
    connection: Box<dyn Duplex>,
    queue: mpsc::UnboundedReceiver<Frame>,
    lanes: &Mutex<Lanes>,
    accept: impl Fn(u64, ExchangeHeader),
) -> io::Result<()> {
    let (input, output) = tokio::io::split(connection);
    tokio::select! {
        failed = read_all(BufReader::new(input), lanes, accept) => failed,
        ended = write_all(output, queue) => ended,
    }
}

async fn read_all(
    mut input: impl AsyncRead + Unpin,
    lanes: &Mutex<Lanes>,
    accept: impl Fn(u64, ExchangeHeader),
) -> io::Result<()> {
    loop {
        let frame = framing::read(&mut input).await?;
        let id = frame.head.channel;
        match frame.head.kind {
            None => {}
            Some(Kind::Open(header)) => accept(id, header),
            // This end may have dropped the lane.
            Some(_) => _ = lock(lanes).inboxes.get(&id).map(|inbox| inbox.send(frame).is_ok()),
        }
    }
}

async fn write_all(
    mut output: impl AsyncWrite + Unpin,
    mut queue: mpsc::UnboundedReceiver<Frame>,
) -> io::Result<()> {
    let mut frames = Vec::new();
    loop {
        let next = queue.recv_many(&mut frames, FRAMES_PER_WRITE);
        match tokio::time::timeout(KEEP_ALIVE_INTERVAL, next).await {
            Ok(0) => return Ok(()),
            Ok(_) => {}
            Err(_) => frames.push(Frame::default()),
        }
        framing::write(&mut output, &frames).await?;
        frames.clear();
    }
}

/// Tells the lanes why their link has ended.
fn fail(lanes: &Mutex<Lanes>, ended: io::Result<()>) {
    use ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable, TimedOut};
    let error = ended.err().unwrap_or_else(|| ErrorKind::ConnectionReset.into());
    let kind = match error.kind() {
        ConnectionRefused | HostUnreachable | NetworkUnreachable | TimedOut => HostUnreachable,
        _ => ErrorKind::ConnectionReset,
    };
    *lock(lanes) = Lanes { inboxes: HashMap::new(), failure: Some((kind, error.to_string())) };
}

impl Lane {
    /// Queues a frame, and returns the credit that it takes.
    fn send(&self, kind: Kind, body: Vec<Buffer>) -> u64 {
        let frame = Frame::new(self.id, kind, body);
        let cost = frame.cost();
        // If the link has failed, `recv` reports that.
        let _ = self.link.outbox.send(frame);
        cost
    }

    /// Receives the next frame. It is cancel safe.
    async fn recv(&mut self) -> io::Result<Frame> {
        self.inbox.recv().await.ok_or_else(|| {
            let (kind, reason) = lock(&self.link.lanes).failure.clone().unzip();
            io::Error::new(kind.unwrap_or(ErrorKind::ConnectionReset), reason.unwrap_or_default())
        })
    }

    /// Closes a lane whose channel is not expected.
    pub(crate) fn refuse(mut self, reason: &str) {
        reason.clone_into(&mut self.refusal);
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        lock(&self.link.lanes).inboxes.remove(&self.id);
        self.send(Kind::Closed(self.refusal.clone()), Vec::new());
    }
}

/// Returns the error for a frame that this end cannot get in a running channel.
fn unexpected(kind: Option<Kind>) -> io::Error {
    let reason = match kind {
        Some(Kind::Closed(reason)) if !reason.is_empty() => reason,
        Some(Kind::Closed(_)) => "the worker has closed the channel before its end".to_owned(),
        other => format!("unexpected frame {other:?}"),
    };
    io::Error::new(ErrorKind::ConnectionReset, reason)
}
