//! Reads and writes the frames of a link.

use std::io::{self, ErrorKind, IoSlice};
use std::time::Duration;

use arrow::buffer::Buffer;
use prost::Message as _;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::worker::LinkFrame;
use rainstorm_proto::worker::link_frame::Kind;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// A link is broken if nothing arrives for this long. The failure detector is quicker.
const SILENCE_MAX: Duration = Duration::from_secs(6);
const HEAD_BYTES_MAX: usize = 1 << 20;
/// The credit that a frame takes in addition to its body.
const FRAME_BYTES: u64 = 64;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Frame {
    pub(super) head: LinkFrame,
    /// A frame that has been read has at most one buffer.
    pub(super) body: Vec<Buffer>,
}

impl Frame {
    pub(super) fn new(channel: u64, kind: Kind, body: Vec<Buffer>) -> Self {
        Self { head: LinkFrame { channel, kind: Some(kind) }, body }
    }

    fn body_bytes(&self) -> usize {
        self.body.iter().map(Buffer::len).sum()
    }

    /// Returns the credit that it takes.
    pub(super) fn cost(&self) -> u64 {
        self.body_bytes() as u64 + FRAME_BYTES
    }
}

/// Writes frames without copying their bodies.
pub(super) async fn write(out: &mut (impl AsyncWrite + Unpin), frames: &[Frame]) -> io::Result<()> {
    let head = |frame: &Frame| {
        let sizes =
            [frame.head.encoded_len(), frame.body_bytes()].map(|it| (it as u32).to_le_bytes());
        [sizes.as_flattened(), &frame.head.encode_to_vec()].concat()
    };
    let heads: Vec<_> = frames.iter().map(head).collect();
    let mut slices = Vec::new();
    for (head, frame) in heads.iter().zip(frames) {
        slices.push(IoSlice::new(head));
        slices.extend(frame.body.iter().filter(|it| !it.is_empty()).map(|it| IoSlice::new(it)));
    }
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        match out.write_vectored(rest).await? {
            0 => return Err(ErrorKind::WriteZero.into()),
            written => IoSlice::advance_slices(&mut rest, written),
        }
    }
    out.flush().await
}

/// Reads a frame. Its body gets an allocation of its own, which the decoded columns then share.
pub(super) async fn read(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Frame> {
    let sizes = read_bytes(input, 2 * size_of::<u32>()).await?;
    let [head_bytes, body_bytes] =
        [0, 1].map(|index| u32::from_le_bytes(sizes.as_chunks().0[index]) as usize);
    if head_bytes > HEAD_BYTES_MAX || body_bytes > MAX_MESSAGE_BYTES {
        return Err(io::Error::new(ErrorKind::InvalidData, "a frame is too large"));
    }
    let head = LinkFrame::decode(&read_bytes(input, head_bytes).await?[..])?;
    let body = Some(read_bytes(input, body_bytes).await?).filter(|body| !body.is_empty());
    Ok(Frame { head, body: body.map(Buffer::from_vec).into_iter().collect() })
}

async fn read_bytes(input: &mut (impl AsyncRead + Unpin), count: usize) -> io::Result<Vec<u8>> {
    let (mut bytes, mut input) = (Vec::with_capacity(count), input.take(count as u64));
    while bytes.len() < count {
        let silent = |_| io::Error::new(ErrorKind::TimedOut, "the worker has stopped answering");
        let read = tokio::time::timeout(SILENCE_MAX, input.read_buf(&mut bytes)).await;
        if read.map_err(silent)?? == 0 {
            return Err(io::Error::new(ErrorKind::ConnectionReset, "the connection was closed"));
        }
    }
    Ok(bytes)
}
