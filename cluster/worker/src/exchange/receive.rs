//! The receiving end of a channel from another worker.

use futures::{Stream, StreamExt};
use prost::Message as _;
use rainstorm_engine::task::{Message, Sender};
use rainstorm_engine::time::Watermark;
use rainstorm_engine::{Epoch, Error, Result};
use rainstorm_proto::worker as proto;
use rainstorm_proto::worker::exchange_frame::Message as Body;
use rainstorm_proto::worker::exchange_request::Message as Request;
use tokio::sync::mpsc;
use tonic::Status;

use super::{Decoder, WINDOW_BYTES, broken, describe};

/// The stream on which credit is granted.
pub(crate) type Replies = mpsc::Sender<Result<proto::ExchangeReply, Status>>;

/// Forwards the frames of another worker into a task's channel until the end marker. The caller
/// owns the stream, because the sender treats an early drop as a broken connection.
///
/// # Errors
/// `Io` if the stream breaks; `Closed` if the task has stopped; `Invalid` or `Compute` if the
/// sender violates the protocol.
pub(crate) async fn receive_channel<S>(
    header: &proto::ExchangeHeader,
    requests: &mut S,
    channel: Sender,
    decoder: Decoder,
    replies: &Replies,
) -> Result<()>
where
    S: Stream<Item = Result<proto::ExchangeRequest, Status>> + Unpin,
{
    grant(replies, WINDOW_BYTES).await;
    // The queue is bounded by the granted credit.
    let (queue, frames) = mpsc::unbounded_channel();
    tokio::try_join!(read(header, requests, queue), forward(frames, channel, decoder, replies))?;
    Ok(())
}

/// Reads frames from the connection as soon as they arrive.
async fn read<S>(
    header: &proto::ExchangeHeader,
    requests: &mut S,
    queue: mpsc::UnboundedSender<proto::ExchangeFrame>,
) -> Result<()>
where
    S: Stream<Item = Result<proto::ExchangeRequest, Status>> + Unpin,
{
    let context =
        || format!("receive rows from worker {} ({})", header.worker_id, describe(header));
    for expected in 0.. {
        let frame = match requests.next().await {
            Some(Ok(proto::ExchangeRequest { message: Some(Request::Frame(frame)) })) => frame,
            Some(Ok(_)) => return Err(Error::Invalid(format!("{}: expected a frame", context()))),
            Some(Err(status)) => return broken(context(), &status),
            None => {
                let reason = "the stream closed before its end marker";
                return broken(context(), &Status::unavailable(reason));
            }
        };
        if frame.sequence != expected {
            let found = frame.sequence;
            let reason = format!("{}: frame {found} in place of {expected}", context());
            return Err(Error::Invalid(reason));
        }
        let last = matches!(frame.message, Some(Body::End(_)));
        // If `forward` has stopped, its error is the one to report.
        if queue.send(frame).is_err() || last {
            break;
        }
    }
    Ok(())
}

/// Forwards frames to the task, and grants their bytes again once it has accepted them.
async fn forward(
    mut frames: mpsc::UnboundedReceiver<proto::ExchangeFrame>,
    mut channel: Sender,
    mut decoder: Decoder,
    replies: &Replies,
) -> Result<()> {
    let mut taken = 0;
    while let Some(frame) = frames.recv().await {
        taken += frame.encoded_len() as u64;
        let message = decode(frame, &mut decoder)?;
        channel.send(message).await?;
        if taken >= WINDOW_BYTES / 4 {
            grant(replies, taken).await;
            taken = 0;
        }
    }
    Ok(())
}

fn decode(frame: proto::ExchangeFrame, decoder: &mut Decoder) -> Result<Message> {
    Ok(match frame.message {
        Some(Body::Data(piece)) => Message::Data(decoder.decode(piece)?),
        Some(Body::WatermarkMs(mark)) => Message::Watermark(Watermark(mark)),
        Some(Body::Idle(_)) => Message::Idle,
        Some(Body::Barrier(epoch)) => Message::Barrier(Epoch(epoch)),
        Some(Body::End(_)) => Message::End,
        None => return Err(Error::Invalid("an exchange frame is empty".into())),
    })
}

async fn grant(replies: &Replies, credit_bytes: u64) {
    // If the sender is gone, `read` reports that.
    let _ = replies.send(Ok(proto::ExchangeReply { credit_bytes })).await;
}
