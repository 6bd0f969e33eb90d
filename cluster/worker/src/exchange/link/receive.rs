//! The receiving end of a channel on a link.

use std::ops::Range;

use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};
use rainstorm_proto::worker::link_frame::Kind;
use rainstorm_runtime::task::{Message, Sender};

use super::framing::Frame;
use super::{Lane, unexpected};
use crate::exchange::{Decoder, WINDOW_BYTES};

/// The largest credit of a channel. It lasts for 8 ms at 1 GB/s.
const WINDOW_BYTES_MAX: u64 = 8 << 20;

/// Forwards the frames of another worker into a channel until the end marker, and grants their bytes
/// again once the channel has accepted them. The caller owns the lane, because the sender treats an
/// early drop as a failure.
///
/// # Errors
/// `Io` with `context` if the link breaks; `Closed` if a task has stopped; `Invalid` or `Compute` if
/// the sender violates the protocol.
pub(crate) async fn receive_lane(
    lane: &mut Lane,
    mut channel: Sender,
    mut decoder: Decoder,
    context: String,
) -> Result<()> {
    let broken = |error| Error::io(context.clone(), error);
    let window = (channel.capacity_bytes() as u64).clamp(WINDOW_BYTES, WINDOW_BYTES_MAX);
    let mut taken = window;
    loop {
        if taken >= window / 4 {
            lane.send(Kind::CreditBytes(std::mem::take(&mut taken)), Vec::new());
        }
        let frame = lane.recv().await.map_err(broken)?;
        taken += frame.cost();
        let Frame { head, mut body } = frame;
        let message = match head.kind {
            Some(Kind::Rows(rows)) => {
                let body = body.pop().unwrap_or_default();
                let (bytes, batch) = (body.len(), decoder.decode_buffer(body)?);
                let ranges = ranges(&rows.bounds, channel.width(), batch.num_rows())?;
                channel.send_rows(batch, ranges, bytes).await?;
                continue;
            }
            Some(Kind::WatermarkMs(watermark)) => Message::Watermark(Watermark(watermark)),
            Some(Kind::Idle(_)) => Message::Idle,
            Some(Kind::Barrier(epoch)) => Message::Barrier(Epoch(epoch)),
            Some(Kind::End(_)) => return channel.send(Message::End).await,
            other => return Err(broken(unexpected(other))),
        };
        channel.send(message).await?;
    }
}

fn ranges(bounds: &[u32], receivers: usize, rows: usize) -> Result<Vec<Range<usize>>> {
    let pairs = bounds.as_chunks().0.iter();
    let ranges: Vec<_> = pairs.map(|[start, end]| *start as usize..*end as usize).collect();
    if bounds.len() != 2 * receivers || ranges.iter().any(|it| it.start > it.end || it.end > rows) {
        return Err(Error::Invalid(
            "an exchange frame names rows that it does not have".to_owned(),
        ));
    }
    Ok(ranges)
}
