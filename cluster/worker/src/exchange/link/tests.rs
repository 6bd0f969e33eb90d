//! Tests of links over pipes in memory.

use arrow::array::{ArrayRef, Int64Array, RecordBatch, StringViewArray};
use futures::FutureExt as _;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::ChangelogMode::Retract;
use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Error, Result};
use rainstorm_runtime::task::{Message, Receiver, Sender, channel};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::JoinHandle;

use super::*;
use crate::exchange::{Decoder, Encoder, is_unreachable};

fn rows(count: i64, width: usize) -> Batch {
    let text = |row| (row % 5 != 4).then(|| format!("é{row:width$}"));
    let texts: ArrayRef = Arc::new((0..count).map(text).collect::<StringViewArray>());
    let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..count));
    let columns = [("n", numbers, false), ("text", texts, true)];
    let weights = (0..count).map(|row| if row % 2 == 0 { -1 } else { 1 }).collect();
    Batch::changes(RecordBatch::try_from_iter_with_nullable(columns).unwrap(), weights).unwrap()
}

/// Starts to send a channel. Returns its sender, and the outcome.
fn start_sending(link: &Arc<Link>) -> (Sender, JoinHandle<Result<()>>) {
    let ((sender, messages), lane) = (channel(1), link.open_lane(ExchangeHeader::default()));
    let encoder = Encoder::new(&rows(0, 0).schema(), Retract).unwrap();
    (
        sender,
        rainstorm_base::spawn(send_lane(
            lane,
            messages,
            encoder,
            Duration::ZERO,
            "send".to_owned(),
        )),
    )
}

/// Serves a link. Returns the receiver and the outcome of each of its channels.
fn serve(
    connection: impl Duplex + 'static,
    capacity_bytes: usize,
) -> mpsc::UnboundedReceiver<(Receiver, JoinHandle<Result<()>>)> {
    let (found, channels) = mpsc::unbounded_channel();
    rainstorm_base::spawn(Link::serve(Box::new(connection), move |_, mut lane| {
        let ((sender, receiver), schema) = (channel(capacity_bytes), rows(0, 0).schema());
        let decoder = Decoder::new(&schema, Retract);
        let receive = async move { receive_lane(&mut lane, sender, decoder, String::new()).await };
        found.send((receiver, rainstorm_base::spawn(receive))).unwrap();
    }));
    channels
}

fn connect(connection: impl Duplex + 'static) -> Arc<Link> {
    Link::open(async { Ok(Box::new(connection) as _) })
}

#[tokio::test]
async fn a_stalled_channel_stops_its_sender_and_no_other_channel() {
    let (near, far) = tokio::io::duplex(4096);
    let (link, mut channels) = (connect(near), serve(far, 1));
    let (mut stalled, _) = start_sending(&link);
    let (_unread, _) = channels.recv().await.unwrap();
    let (mut sender, sent) = start_sending(&link);
    let (mut receiver, received) = channels.recv().await.unwrap();
    let (batch, mut accepted) = (rows(100, 1000), 0);
    for _ in 0..100 {
        accepted += stalled.send(Message::Data(batch.clone())).now_or_never().iter().count();
        sender.send(Message::Data(batch.clone())).await.unwrap();
        let Some(Message::Data(found)) = receiver.recv().await else { panic!("no rows") };
        assert_eq!((found.rows(), found.weights()), (batch.rows(), batch.weights()));
    }
    assert!((10..20).contains(&accepted), "the window has room for 13 batches, not {accepted}");
    for message in [Message::Watermark(Watermark(7)), Message::Barrier(Epoch(2)), Message::End] {
        sender.send(message.clone()).await.unwrap();
        assert_eq!(format!("{:?}", receiver.recv().await.unwrap()), format!("{message:?}"));
    }
    sent.await.unwrap().unwrap();
    received.await.unwrap().unwrap();
}

#[tokio::test]
async fn a_large_batch_arrives_in_pieces() {
    let (near, far) = tokio::io::duplex(1 << 20);
    let (link, mut channels, batch) = (connect(near), serve(far, 1), rows(400, 60_000));
    let (mut sender, _) = start_sending(&link);
    sender.send(Message::Data(batch.clone())).await.unwrap();
    let (mut receiver, mut start) = (channels.recv().await.unwrap().0, 0);
    while start < batch.num_rows() {
        let Some(Message::Data(piece)) = receiver.recv().await else { panic!("no rows") };
        assert!(piece.num_rows() < batch.num_rows());
        assert_eq!(piece.rows(), &batch.rows().slice(start, piece.num_rows()));
        start += piece.num_rows();
    }
}

#[tokio::test]
async fn a_silent_worker_is_unreachable_but_an_idle_one_is_not() {
    let (near, far) = tokio::io::duplex(4096);
    let (idle, mut channels) = (connect(near), serve(far, 1));
    let (_sender, _) = start_sending(&idle);
    let _channel = channels.recv().await.unwrap();

    let (near, _far) = tokio::io::duplex(4096);
    let link = connect(near);
    let (_sender, sent) = start_sending(&link);
    assert!(is_unreachable(&sent.await.unwrap().unwrap_err()) && link.has_failed());
    assert!(!idle.has_failed());

    let link = connect(tokio::io::duplex(4096).0);
    let (_sender, sent) = start_sending(&link);
    let error = sent.await.unwrap().unwrap_err();
    assert!(matches!(error, Error::Io { .. }) && !is_unreachable(&error), "{error:?}");
}

#[tokio::test]
async fn the_reason_of_a_refusal_reaches_the_sender() {
    let (near, far) = tokio::io::duplex(4096);
    rainstorm_base::spawn(Link::serve(Box::new(far), |_, lane| lane.refuse("no such attempt")));
    let (_sender, sent) = start_sending(&connect(near));
    assert_eq!(sent.await.unwrap().unwrap_err().causes(), ["no such attempt"]);
}

/// Returns the bytes of a link with one whole channel.
async fn recorded() -> Vec<u8> {
    let (near, mut far) = tokio::io::duplex(1 << 20);
    let (mut sender, sent) = start_sending(&connect(near));
    let reply = |kind| [Frame::new(1, kind, Vec::new())];
    framing::write(&mut far, &reply(Kind::CreditBytes(1 << 20))).await.unwrap();
    let batches = [rows(5, 20), rows(3, 1)].map(Message::Data);
    for message in batches.into_iter().chain([Message::Barrier(Epoch(1)), Message::End]) {
        sender.send(message).await.unwrap();
    }
    // The channel has room again once the end marker has left it.
    sender.send(Message::Idle).await.unwrap();
    framing::write(&mut far, &reply(Kind::Closed(String::new()))).await.unwrap();
    sent.await.unwrap().unwrap();
    let mut bytes = Vec::new();
    far.read_to_end(&mut bytes).await.unwrap();
    bytes
}

#[tokio::test]
async fn damaged_frames_give_an_error_or_valid_rows() {
    let (original, mut failures) = (recorded().await, 0);
    for seed in 0..3000 {
        let (mut random, mut bytes) = (StdRng::seed_from_u64(seed), original.clone());
        for _ in 0..seed.min(1 + seed % 4) {
            let position = random.random_range(0..bytes.len());
            match random.random_range(0..8) {
                0 => drop(bytes.drain(position..(position + 8).min(bytes.len()))),
                1 => bytes.insert(position, random.random()),
                2 => bytes[position] = 0xff,
                _ => bytes[position] ^= 1 << random.random_range(0..8),
            }
        }
        let (mut near, far) = tokio::io::duplex(1 << 20);
        let mut channels = serve(far, 1 << 20);
        near.write_all(&bytes).await.unwrap();
        near.shutdown().await.unwrap();
        while let Some((mut receiver, received)) = channels.recv().await {
            let outcome = received.await.expect("no panic");
            assert!(seed > 0 || outcome.is_ok(), "{outcome:?}");
            failures += usize::from(outcome.is_err());
            while let Some(message) = receiver.recv().await {
                let Message::Data(batch) = message else { continue };
                batch.rows().columns().iter().for_each(|it| it.to_data().validate_full().unwrap());
            }
        }
    }
    assert!(failures > 1000, "{failures}");
}
