//! The sending end of a channel on a link.

use std::future::pending;
use std::io;
use std::ops::Range;
use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_core::{Error, Result};
use rainstorm_proto::worker::exchange_frame::{End, Idle};
use rainstorm_proto::worker::link_frame::{Kind, Rows};
use rainstorm_runtime::task::{Message, Packet, Receiver};

use super::{Lane, unexpected};
use crate::exchange::{Encoder, SentTraffic};

/// Sends a channel's messages until the other worker has accepted the end marker. After a message, the
/// next one waits for up to `linger` to become full.
///
/// If a task stops before its end marker, this keeps the lane open. The task reports its own failure,
/// and the other worker must not mistake it for a broken connection.
///
/// # Errors
/// `Io` with `context` if the link breaks; `Compute` if rows have no encoding.
pub(crate) async fn send_lane(
    lane: Lane,
    mut messages: Receiver,
    encoder: Encoder,
    linger: Duration,
    context: String,
) -> Result<()> {
    let broken = |error| Error::io(context.clone(), error);
    let (mut sending, mut due) = (Sending { lane, encoder, credit: 0 }, SystemClock.instant());
    loop {
        let next = async {
            tokio::select! {
                biased;
                () = messages.filled() => {}
                () = std::future::ready(()), if SystemClock.instant() >= due => {}
                () = SystemClock.sleep_until(due) => {}
            }
            match messages.recv_packets().await {
                Ok(packets) if packets.is_empty() => pending().await,
                packets => packets,
            }
        };
        let has_credit = sending.credit > 0;
        let packets = tokio::select! {
            biased;
            frame = sending.lane.recv() => {
                frame.and_then(|frame| sending.take_reply(frame.head.kind)).map_err(broken)?;
                continue;
            }
            packets = next, if has_credit => packets?,
        };
        // A watermark or a barrier does not delay the rows after it.
        if matches!(packets[0], Packet::Rows(..)) {
            due = SystemClock.instant() + linger;
        }
        for packet in packets {
            let is_last = matches!(packet, Packet::Control(Message::End));
            sending.send(packet)?;
            if is_last {
                return sending.finish().await.map_err(broken);
            }
        }
    }
}

struct Sending {
    lane: Lane,
    encoder: Encoder,
    credit: i64,
}

impl Sending {
    fn take_reply(&mut self, reply: Option<Kind>) -> io::Result<()> {
        let Some(Kind::CreditBytes(bytes)) = reply else { return Err(unexpected(reply)) };
        self.credit = self.credit.saturating_add_unsigned(bytes);
        Ok(())
    }

    fn send(&mut self, packet: Packet) -> Result<()> {
        let kind = match packet {
            Packet::Rows(batch, ranges) => {
                for (rows, body) in self.encoder.encode_buffers(&batch)? {
                    let kind = Kind::Rows(Rows { bounds: bounds(&ranges, &rows) });
                    let bytes = self.lane.send(kind, body);
                    self.credit -= bytes as i64;
                    SentTraffic::add_message(rows.len(), bytes);
                }
                return Ok(());
            }
            Packet::Control(Message::Data(_)) => {
                return Err(Error::Internal("rows without their receivers".to_owned()));
            }
            Packet::Control(Message::Watermark(watermark)) => Kind::WatermarkMs(watermark.0),
            Packet::Control(Message::Idle) => Kind::Idle(Idle {}),
            Packet::Control(Message::Barrier(epoch)) => Kind::Barrier(epoch.0),
            Packet::Control(Message::End) => Kind::End(End {}),
        };
        self.credit -= self.lane.send(kind, Vec::new()) as i64;
        Ok(())
    }

    /// Waits until the other worker has taken the end marker.
    async fn finish(mut self) -> io::Result<()> {
        loop {
            match self.lane.recv().await?.head.kind {
                Some(Kind::Closed(reason)) if reason.is_empty() => return Ok(()),
                reply => self.take_reply(reply)?,
            }
        }
    }
}

/// Returns the receivers' ranges within one piece of a batch.
fn bounds(ranges: &[Range<usize>], piece: &Range<usize>) -> Vec<u32> {
    let rows = ranges.iter().flat_map(|range| [range.start, range.end]);
    rows.map(|row| (row.clamp(piece.start, piece.end) - piece.start) as u32).collect()
}
