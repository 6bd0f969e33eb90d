//! Fetches the messages of assigned partitions.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex};

use rainstorm_core::sync::lock;
use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::Consumer as _;

use super::commits::Commits;
use super::context::{Client, Context, News};
use super::events::{self, Assignment, Start};
use super::fetch_wait::BUSY_WAIT_MS;
use super::messages::{Contents, Messages};
use super::partition::{LogEnd, PartitionId, Queue, Stop};
use super::probe::Probe;
use crate::client::background::{DroppedInBackground, in_background, spawn};
use crate::client::{ClientResult, Settings};

/// The bytes that one round of fetches brings, over all partitions of a consumer.
const FETCH_BYTES: usize = 4 << 20;

/// The range of a partition's share of them.
const PARTITION_BYTES_MIN: usize = 64 << 10;
const PARTITION_BYTES_MAX: usize = 1 << 20;

/// librdkafka needs a group to assign partitions. Nothing is committed to this one.
const NO_GROUP: &str = "rainstorm-no-group";

/// A consumer that joins no group. No method blocks.
pub(crate) struct Consumer {
    client: DroppedInBackground<Arc<Client>>,
    /// The queue of each partition, by the caller's index.
    queues: Vec<Option<Queue>>,
    assignment: Arc<Mutex<Assignment>>,
    /// Wakes the thread of `events`.
    signal: SyncSender<()>,
    commits: Commits,
    partition_bytes: usize,
}

impl Consumer {
    /// Creates a consumer whose queues are sized for this many partitions.
    pub(crate) async fn connect(settings: Settings, partitions: usize) -> ClientResult<Self> {
        in_background(move || {
            let partition_bytes =
                (FETCH_BYTES / partitions.max(1)).clamp(PARTITION_BYTES_MIN, PARTITION_BYTES_MAX);
            let client =
                config(&settings, partition_bytes).create_with_context(Context::new(&settings));
            let mut client: Client =
                client.map_err(|error| settings.error(&error).during("create a Kafka client"))?;
            let (signal, signals) = sync_channel(1);
            let callback_signal = signal.clone();
            client.set_nonempty_callback(move || _ = callback_signal.try_send(()));
            let consumer = Self {
                client: DroppedInBackground::new(
                    settings.log_in(Arc::new(client), Client::client)?,
                ),
                queues: Vec::new(),
                assignment: Arc::default(),
                signal,
                commits: Commits::default(),
                partition_bytes,
            };
            let shared = || (Arc::clone(&consumer.client), Arc::clone(&consumer.assignment));
            let (probe, probe_signals) = sync_channel(1);
            let (client, assignment) = shared();
            spawn(move || events::serve(&client, &assignment, &signals, &probe))?;
            let (client, assignment) = shared();
            spawn(move || Probe::new(&client).run(&assignment, &probe_signals))?;
            consumer.signal.try_send(()).ok();
            Ok(consumer)
        })
        .await
    }

    /// Starts to fetch a partition at an offset. The other methods know it by `index`. With a
    /// leader epoch, the offset is first checked as an [`EpochOffset`](super::EpochOffset).
    pub(crate) fn assign(
        &mut self,
        index: usize,
        id: &PartitionId,
        (offset, leader_epoch): (i64, Option<i32>),
    ) -> ClientResult<()> {
        let queue = Queue::new(&self.client, id)?;
        let start = Start { partition: Arc::clone(&queue.watched), offset, leader_epoch };
        self.change(|assignment| assignment.added.push(start));
        if self.queues.len() <= index {
            self.queues.resize_with(index + 1, || None);
        }
        self.queues[index] = Some(queue);
        // The id of the topic may have been reported before.
        self.client.context().has_news.store(true, Ordering::Release);
        Ok(())
    }

    /// Stops fetching a partition.
    pub(crate) fn unassign(&mut self, index: usize) {
        if let Some(queue) = self.queues.get_mut(index).and_then(Option::take) {
            self.change(|assignment| assignment.removed.push(Arc::clone(&queue.watched)));
        }
    }

    /// Returns whether [`take`](Self::take) may have something for a partition.
    pub(crate) fn is_ready(&self, index: usize) -> bool {
        self.queue(index).is_some_and(Queue::is_ready)
    }

    /// Returns a partition's messages before the offset `limit`, or `None` if nothing has arrived.
    pub(crate) fn take(
        &mut self,
        index: usize,
        contents: Contents,
        limit: i64,
    ) -> Option<(Messages, Stop)> {
        let queue = self.queues.get_mut(index)?.as_mut().filter(|queue| queue.is_ready())?;
        Some(queue.take(self.client.context(), contents, limit))
    }

    pub(crate) fn log_end(&self, index: usize) -> LogEnd {
        self.queue(index).map_or(LogEnd::Unknown, |queue| queue.watched.log_end())
    }

    /// Returns why partitions cannot be read now.
    pub(crate) fn obstacle(&self) -> Option<String> {
        lock(&self.client.context().obstacle).clone()
    }

    /// Returns how often the brokers have told the ends of the partitions.
    pub(crate) fn confirmations(&self) -> u64 {
        self.client.context().confirmations.load(std::sync::atomic::Ordering::Acquire)
    }

    /// Returns the news if they have changed since the last call.
    pub(crate) fn news(&self) -> Option<News> {
        let context = self.client.context();
        context.has_news.swap(false, Ordering::Acquire).then(|| lock(&context.news).clone())
    }

    /// Waits until messages, news or the ends of logs may have changed.
    pub(crate) fn changed(&self) -> impl Future<Output = ()> + Send + use<> {
        Arc::clone(&self.client.context().wake).notified_owned()
    }

    /// Starts to commit offsets to the group. A failure is logged.
    pub(crate) fn commit(&self, offsets: Vec<(PartitionId, i64)>) {
        self.commits.start(&self.client, offsets);
    }

    /// Waits for the commits that have been started.
    pub(crate) async fn commits_finished(&self) {
        self.commits.finished().await;
    }

    /// Estimates the memory of the queues. librdkafka's bookkeeping doubles that of the messages.
    pub(crate) fn memory_bytes(&self) -> usize {
        let ready = self.queues.iter().flatten().filter(|queue| queue.is_ready());
        ready.count() * 2 * self.partition_bytes
    }

    fn queue(&self, index: usize) -> Option<&Queue> {
        self.queues.get(index)?.as_ref()
    }

    fn change(&self, change: impl FnOnce(&mut Assignment)) {
        change(&mut lock(&self.assignment));
        // If the channel is full, the thread is about to look.
        self.signal.try_send(()).ok();
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        // The queues refer to the client, and must not be the last to do so.
        self.queues.clear();
        self.change(|assignment| assignment.is_closed = true);
    }
}

fn config(settings: &Settings, partition_bytes: usize) -> ClientConfig {
    let mut config = settings.consumer_config();
    for (name, default) in [
        ("group.id", NO_GROUP.to_owned()),
        ("max.partition.fetch.bytes", partition_bytes.to_string()),
        // A partition is fetched again when its queue has less than these.
        ("queued.max.messages.kbytes", (partition_bytes / 2048).to_string()),
        ("queued.min.messages", (partition_bytes / 256).to_string()),
        ("fetch.queue.backoff.ms", "5".to_owned()),
        ("fetch.wait.max.ms", BUSY_WAIT_MS.to_string()),
    ] {
        if settings.get(name).is_none() {
            config.set(name, default);
        }
    }
    // The ids of topics are only in this log.
    let debug =
        settings.get("debug").map_or("metadata".to_owned(), |own| format!("{own},metadata"));
    config.set("debug", debug).set_log_level(RDKafkaLogLevel::Debug);
    config.set("enable.partition.eof", "true");
    config
}
