//! Tests of channels that several subtasks share.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, Int64Array, RecordBatch, StringViewArray};
use arrow::datatypes::Int64Type;
use futures::FutureExt as _;
use proptest::prelude::*;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::{ChangelogMode, Edge, Partitioning};
use rainstorm_core::hash::{hash_columns, key_group, subtask_of};
use rainstorm_core::time::{Instant, SimulatedClock, Watermark};
use rainstorm_core::{Epoch, StageId};

use super::channel::Channel;
use super::gate::{Event, Gate};
use super::writer::{Control, EdgeWriter, FlushWhen};
use crate::task::chain::Ports;
use crate::task::{InputChannel, Message, OutputChannels, Packet, Receiver, Sender};

const ROOMY: usize = 1 << 30;

fn rows(values: impl IntoIterator<Item = i64>) -> Batch {
    let numbers = Int64Array::from_iter_values(values);
    let text = |n: &i64| (n % 3 != 0).then(|| format!("a text that needs a buffer: {n}"));
    let texts: ArrayRef = Arc::new(numbers.values().iter().map(text).collect::<StringViewArray>());
    let columns = [("n", Arc::new(numbers) as ArrayRef, false), ("text", texts, true)];
    Batch::insert(RecordBatch::try_from_iter_with_nullable(columns).unwrap())
}

/// Returns the numbers of a batch, and checks that each still has its text.
fn numbers(batch: &Batch) -> Vec<i64> {
    let numbers = batch.column(0).as_primitive::<Int64Type>().values().to_vec();
    assert_eq!(batch.rows(), rows(numbers.clone()).rows());
    numbers
}

fn send(sender: &mut Sender, message: Message) -> bool {
    sender.send(message).now_or_never().map(Result::unwrap).is_some()
}

fn gate(receivers: impl IntoIterator<Item = Receiver>) -> Gate {
    let inputs = receivers.into_iter().map(|receiver| InputChannel { port: 0, receiver });
    Gate::new(inputs.collect(), Arc::new(SimulatedClock::new(0)))
}

fn events(gate: &mut Gate) -> Vec<Event> {
    let next = || std::future::poll_fn(|it| gate.poll_next(it, Ports(1))).now_or_never();
    std::iter::from_fn(next).map(Result::unwrap).collect()
}

fn described(gate: &mut Gate) -> Vec<String> {
    let describe = |event| match event {
        Event::Batch(_, batch) => format!("{:?}", numbers(&batch)),
        other => format!("{other:?}"),
    };
    events(gate).into_iter().map(describe).collect()
}

/// Moves what is queued for another process into the channel of that process.
fn carry(from: &mut Receiver, to: &mut Sender) -> usize {
    let packets = std::iter::from_fn(|| from.recv_packets().now_or_never().map(Result::unwrap));
    let mut count = 0;
    for packet in packets.take_while(|packets| !packets.is_empty()).flatten() {
        count += 1;
        match packet {
            Packet::Rows(it, ranges) => {
                to.send_rows(it, ranges, 1).now_or_never().unwrap().unwrap();
            }
            Packet::Control(message) => assert!(send(to, message)),
        }
    }
    count
}

#[test]
fn a_sender_waits_at_a_barrier_until_the_others_reach_it_or_a_later_one() {
    let channel = Channel::new(3, &[0], false, ROOMY);
    let ([mut a, mut b, mut c], mut gate) =
        ([0, 1, 2].map(|it| channel.sender(it)), gate([channel.receiver(0, None)]));
    assert!(send(&mut a, Message::Barrier(Epoch(1))));
    assert!(!send(&mut a, Message::Data(rows([1]))) && !send(&mut a, Message::End));
    assert!(send(&mut b, Message::Data(rows([2]))) && send(&mut b, Message::Barrier(Epoch(1))));
    assert!(send(&mut c, Message::End) && send(&mut a, Message::Data(rows([1]))));
    assert_eq!(described(&mut gate), ["[2]", "Barrier(Epoch(1))", "[1]"]);
    assert!(send(&mut a, Message::Barrier(Epoch(2))) && send(&mut b, Message::Barrier(Epoch(3))));
    assert!(send(&mut a, Message::Data(rows([3]))) && send(&mut a, Message::Barrier(Epoch(3))));
    assert_eq!(described(&mut gate), ["[3]", "Barrier(Epoch(3))"]);
    drop(c);
    assert!(events(&mut gate).is_empty(), "that sender has ended");
    drop(b);
    let failed = std::future::poll_fn(|it| gate.poll_next(it, Ports(1))).now_or_never();
    assert!(matches!(failed, Some(Err(rainstorm_core::Error::Closed))));
}

#[tokio::test]
async fn every_sender_of_a_full_channel_gets_its_turn() {
    let channel = Channel::new(8, &[0], false, 200);
    let mut receiver = channel.receiver(0, None);
    for (index, mut sender) in (0..8).map(|index| (index, channel.sender(index))) {
        let batch = rows([index as i64]);
        rainstorm_base::spawn(async move {
            while sender.send(Message::Data(batch.clone())).await.is_ok() {}
        });
    }
    let mut counts = [0; 8];
    for _ in 0..800 {
        let Some(Message::Data(batch)) = receiver.recv().await else { panic!("no rows") };
        counts[numbers(&batch)[0] as usize] += 1;
    }
    assert!(counts.iter().all(|count| *count > 50), "{counts:?}");
}

#[test]
fn the_messages_to_a_worker_do_not_grow_with_its_subtasks() {
    let subtasks: Vec<_> = (0..16).collect();
    let [there, here] =
        [(16, true), (1, false)].map(|it| Channel::new(it.0, &subtasks, it.1, ROOMY));
    let mut senders: Vec<_> = subtasks.iter().map(|it| there.sender(*it)).collect();
    for sender in &mut senders {
        let ranges = subtasks.iter().map(|it| 10 * it..10 * it + 10).collect();
        sender.send_rows(rows(0..160), ranges, 1).now_or_never().unwrap().unwrap();
        assert!(send(sender, Message::Watermark(Watermark(5))));
        assert!(send(sender, Message::Barrier(Epoch(1))));
    }
    assert_eq!(carry(&mut there.receiver(0, None), &mut here.sender(0)), 3);
}

fn message() -> impl Strategy<Value = Option<Message>> {
    prop_oneof![
        4 => (1..4_i64).prop_map(|step| Some(Message::Watermark(Watermark(step)))),
        3 => Just(Some(Message::Idle)),
        2 => Just(None),
    ]
}

proptest! {
    /// `None` is a row, and a watermark is the step by which that of its sender rises.
    #[test]
    fn shared_channels_give_the_watermarks_of_separate_ones(
        script in prop::collection::vec((0..5_usize, message()), 0..60),
    ) {
        let own: Vec<_> = (0..5).map(|_| Channel::new(1, &[0], false, ROOMY)).collect();
        let shared = [3, 2].map(|senders| Channel::new(senders, &[0], false, ROOMY));
        let mut gates = [&own[..], &shared[..]].map(|all| gate(all.iter().map(|it| it.receiver(0, Some(0)))));
        let senders = (0..5).map(|it| [own[it].sender(0), shared[it / 3].sender(it % 3)]);
        let (mut senders, mut watermarks): (Vec<_>, _) = (senders.collect(), [0; 5]);
        for (index, message) in script {
            let message = match message {
                Some(Message::Watermark(step)) => {
                    watermarks[index] += step.0;
                    Message::Watermark(Watermark(watermarks[index]))
                }
                other => other.unwrap_or_else(|| Message::Data(rows([1]))),
            };
            prop_assert!(senders[index].iter_mut().all(|sender| send(sender, message.clone())));
            let [separate, merged] = gates.each_mut().map(|gate| {
                // A watermark may rise in two steps.
                let mut events = described(gate);
                events.reverse();
                events.dedup_by(|one, other| one.starts_with("Water") && other.starts_with("Water"));
                events
            });
            prop_assert_eq!(separate, merged);
        }
    }

    #[test]
    fn each_row_reaches_its_receivers_in_order_on_any_worker(
        workers in prop::collection::vec(0..3_usize, 1..12),
        sizes in prop::collection::vec(prop_oneof![1..50_i64, 2000..6000_i64], 1..6),
        is_broadcast: bool,
    ) {
        let mut groups = BTreeMap::<usize, Vec<usize>>::new();
        workers.iter().enumerate().for_each(|(task, it)| groups.entry(*it).or_default().push(task));
        let mut groups: Vec<_> = groups.into_values().collect();
        groups.sort();
        let [leaving, coming] = [true, false].map(|is_leaving| {
            groups.iter().map(|it| Channel::new(1, it, is_leaving, ROOMY)).collect::<Vec<_>>()
        });
        let partitioning = if is_broadcast { Partitioning::Broadcast } else { Partitioning::Hash(vec![0]) };
        let (from, to, schema) = (StageId(0), StageId(1), rows([0]).schema());
        let edge = Edge { from, to, port: 0, partitioning, schema, changelog: ChangelogMode::AppendOnly };
        let senders = leaving.iter().map(|channel| channel.sender(0)).collect();
        let mut writer = EdgeWriter::new(&edge, OutputChannels { edge: 0, senders }, 256, true);
        let (mut end, now) = (0, Instant::from_millis(0));
        for size in sizes {
            writer.write(&rows(end..end + size), now).now_or_never().unwrap().unwrap();
            writer.flush(FlushWhen::WaitingSince(now)).now_or_never().unwrap().unwrap();
            end += size;
        }
        writer.broadcast(&Control::End).now_or_never().unwrap().unwrap();
        let mut hashes = Vec::new();
        hash_columns(&rows(0..end).rows().columns()[..1], &mut hashes).unwrap();
        for ((leaving, coming), subtasks) in leaving.iter().zip(&coming).zip(&groups) {
            carry(&mut leaving.receiver(0, None), &mut coming.sender(0));
            for (index, subtask) in subtasks.iter().enumerate() {
                let found = events(&mut gate([coming.receiver(index, None)])).into_iter();
                let found = found.filter_map(|event| match event {
                    Event::Batch(_, batch) => Some(numbers(&batch)),
                    _ => None,
                });
                let owner = |n: &i64| subtask_of(key_group(hashes[*n as usize], 256), workers.len(), 256);
                let expected = (0..end).filter(|n| is_broadcast || owner(n) == *subtask);
                prop_assert_eq!(found.flatten().collect::<Vec<_>>(), expected.collect::<Vec<_>>());
            }
        }
    }
}
