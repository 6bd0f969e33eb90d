//! Reads the first partition of a compacted topic as a map.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::{Message, Offset, TopicPartitionList};

use super::REQUEST_TIMEOUT;
use super::reports::Reports;
use crate::client::background::{DroppedInBackground, in_background};
use crate::client::{ClientResult, Settings};

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A read fails after this many polls without a message.
const EMPTY_POLLS_MAX: u32 = 200;

/// The last value of each key. It is `None` for a tombstone.
pub(crate) type Changes = BTreeMap<String, Option<String>>;

impl ConsumerContext for Reports {}

/// A consumer of one topic, which fetches only during a call.
pub(crate) struct LogReader {
    consumer: Arc<DroppedInBackground<BaseConsumer<Reports>>>,
    topic: String,
}

impl LogReader {
    /// Creates a reader that sees either all messages, or only committed ones.
    pub(crate) fn new(settings: &Settings, topic: &str, committed: bool) -> ClientResult<Self> {
        let mut config = settings.consumer_config();
        let isolation = if committed { "read_committed" } else { "read_uncommitted" };
        config.set("isolation.level", isolation).set("enable.partition.eof", "true");
        config.set("fetch.wait.max.ms", "10").set("fetch.min.bytes", "1");
        // librdkafka assigns partitions only with a group. The reader never joins it.
        config.set("group.id", topic);
        let consumer = config.create_with_context(Reports::new(settings));
        let consumer = DroppedInBackground::new(consumer.map_err(|error| settings.error(&error))?);
        Ok(Self { consumer: Arc::new(consumer), topic: topic.to_owned() })
    }

    /// Returns the offsets that can be read. For a reader of committed messages, they end at the
    /// first open transaction.
    pub(crate) async fn offsets(&self) -> ClientResult<Range<i64>> {
        let offsets = self.call(|consumer, topic| {
            consumer.fetch_watermarks(topic, 0, REQUEST_TIMEOUT).map(|(first, end)| first..end)
        });
        offsets.await
    }

    /// Reads at least the messages at these offsets.
    pub(crate) async fn read(&self, offsets: Range<i64>) -> ClientResult<Changes> {
        if offsets.is_empty() {
            return Ok(Changes::new());
        }
        let changes = self.call(move |consumer, topic| {
            let mut partitions = TopicPartitionList::new();
            partitions.add_partition_offset(topic, 0, Offset::Offset(offsets.start))?;
            consumer.assign(&partitions)?;
            let changes = read_until(consumer, offsets.end)?;
            consumer.unassign()?;
            Ok(changes)
        });
        changes.await
    }

    async fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BaseConsumer<Reports>, &str) -> Result<T, KafkaError> + Send + 'static,
    ) -> ClientResult<T> {
        let (consumer, topic) = (Arc::clone(&self.consumer), self.topic.clone());
        in_background(move || {
            work(&consumer, &topic).map_err(|error| {
                // Receives the cause.
                while let Some(Err(_)) = consumer.poll(POLL_INTERVAL / 10) {}
                consumer.context().diagnostics.explain(&error)
            })
        })
        .await
    }
}

fn read_until(consumer: &BaseConsumer<Reports>, end: i64) -> Result<Changes, KafkaError> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (mut changes, mut empty_polls) = (Changes::new(), 0);
    while empty_polls < EMPTY_POLLS_MAX {
        if let Some(Ok(message)) = consumer.poll(POLL_INTERVAL) {
            changes.insert(text(message.key().unwrap_or_default()), message.payload().map(text));
            empty_polls = 0;
            continue;
        }
        // The position passes the markers of transactions too. The end of the partition is not
        // proof enough, because a new leader may report an earlier one.
        let positions = consumer.position()?;
        if positions.elements().iter().any(|it| it.offset().to_raw().is_some_and(|at| at >= end)) {
            return Ok(changes);
        }
        empty_polls += 1;
    }
    Err(KafkaError::MessageConsumption(Code::OperationTimedOut))
}
