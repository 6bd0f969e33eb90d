//! A producer, with or without transactions.
//!
//! Messages are queued on the caller's thread, and librdkafka's threads send them. Only failures
//! are reported, so an acknowledged message costs the caller nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rainstorm_core::time::ClockRef;
use rdkafka::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _, PurgeConfig};

use super::REQUEST_TIMEOUT;
use super::reports::{IMPLICIT_ACK_CONTEXT, Reports, place};
use crate::client::background::{DroppedInBackground, in_background};
use crate::client::{ClientError, ClientErrorKind, ClientResult, Settings};

/// Java's default of `max.request.size`.
const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// The default bound of the queue of unacknowledged messages.
const QUEUE_BYTES: usize = 16 << 20;
/// The memory that a queued message is assumed to take.
const TYPICAL_MESSAGE_BYTES: usize = 512;
/// How long the broker may take to begin or end a transaction, or to acknowledge anything. A pause
/// that it has announced because of a quota does not count.
const STALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The same, once a connection is known to have failed.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(2);
/// librdkafka's limit of `socket.timeout.ms`.
const SOCKET_TIMEOUT_MAX: Duration = Duration::from_mins(5);
/// How often a producer that waits for acknowledgements checks for them, at first and at least.
const POLL_INTERVAL: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));
/// How many of librdkafka's reports are received before the cause of a failure is named.
const REPORTS_MAX: usize = 1000;

/// What a producer is for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ProducerMode<'a> {
    /// It sends at once, and waits for the broker as long as it takes.
    Direct,
    /// It sends in transactions, and fails if the broker stalls.
    Transactional { id: &'a str, timeout: Duration },
    /// It sends single messages to existing topics, and fails if the broker stalls.
    Bookkeeping,
}

/// A message to be sent.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Outgoing<'a> {
    pub(crate) topic: &'a str,
    /// Without it, the key's hash decides, or messages without a key fill one batch at a time.
    pub(crate) partition: Option<i32>,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    /// Without it, the message has the time at which it is sent.
    pub(crate) timestamp_ms: Option<i64>,
    pub(crate) headers: &'a [(&'a str, Option<&'a [u8]>)],
}

/// A client that aborts its open transaction when it is dropped.
struct Client {
    producer: BaseProducer<Reports>,
    is_in_transaction: AtomicBool,
}

impl Client {
    /// Lets the readers of the topic continue. If that fails, the transaction ends when its id is
    /// used again, or when it times out.
    fn abort(&self) {
        if self.is_in_transaction.swap(false, Ordering::Relaxed) {
            self.producer.purge(PurgeConfig::default().queue());
            let flushed = self.producer.flush(OUTAGE_TIMEOUT);
            let _ = flushed.and_then(|()| self.producer.abort_transaction(OUTAGE_TIMEOUT));
        }
    }

    /// Returns the cause of a failed call.
    fn explain(&self, error: &KafkaError) -> ClientError {
        (0..REPORTS_MAX).for_each(|_| self.producer.poll(Duration::ZERO));
        let reports = self.producer.context();
        if let Some((_, reason)) = self.producer.client().fatal_error() {
            reports.look_for_denial(&reason);
        }
        let undelivered = reports.undelivered().clone();
        match (undelivered, reports.denial()) {
            (Some(cause), _) if cause.kind() != ClientErrorKind::Transient => cause,
            (_, Some(cause)) | (Some(cause), None) => cause,
            (None, None) => reports.diagnostics.explain(error).needing("Write on the topic", error),
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.abort();
    }
}

/// A producer with a bounded queue. It must not be used after an error, except to look up a topic.
pub(crate) struct Producer {
    client: Arc<DroppedInBackground<Client>>,
    clock: ClockRef,
    brokers: String,
    /// Whether it waits for the broker indefinitely.
    is_patient: bool,
    queue_bytes: usize,
}

impl Producer {
    /// Returns the size of the largest message that a producer with these settings sends.
    pub(crate) fn message_bytes_max(settings: &Settings) -> usize {
        number(settings, "message.max.bytes").unwrap_or(MESSAGE_BYTES_MAX)
    }

    /// Creates a producer whose batches have at most `batch_bytes_max`. A topic's size limit applies
    /// to whole batches, and librdkafka does not split one that is refused.
    pub(crate) fn new(
        settings: &Settings,
        mode: ProducerMode<'_>,
        batch_bytes_max: usize,
        clock: &ClockRef,
    ) -> ClientResult<Self> {
        let queue_bytes = number(settings, "queue.buffering.max.kbytes")
            .map_or(QUEUE_BYTES, |kilobytes| kilobytes << 10)
            .max(2 * Self::message_bytes_max(settings));
        let batch_bytes = number(settings, "batch.size").unwrap_or(MESSAGE_BYTES_MAX);
        let mut config = configure(settings, mode);
        config.set("queue.buffering.max.kbytes", (queue_bytes >> 10).to_string());
        config.set("batch.size", batch_bytes.min(batch_bytes_max).max(1).to_string());
        let producer = config.create_with_context(Reports::new(settings));
        let producer = producer.map_err(|error| settings.error(&error))?;
        let client = Client { producer, is_in_transaction: AtomicBool::new(false) };
        let client = Arc::new(DroppedInBackground::new(client));
        Ok(Self {
            client: settings.log_in(client, |it| it.producer.client())?,
            clock: Arc::clone(clock),
            brokers: settings.brokers(),
            is_patient: matches!(mode, ProducerMode::Direct),
            queue_bytes,
        })
    }

    /// Returns the estimated size of the queued messages.
    pub(crate) fn queued_bytes(&self) -> usize {
        let count = self.client.producer.in_flight_count().max(0) as usize;
        self.queue_bytes.min(count * TYPICAL_MESSAGE_BYTES)
    }

    /// Returns whether a broker has ever throttled this producer. A direct producer does not know.
    pub(crate) fn was_throttled(&self) -> bool {
        self.client.producer.context().throttled_until().is_some()
    }

    /// Returns whether a broker has been ignoring this producer at some point since `time`.
    fn was_throttled_since(&self, time: Instant) -> bool {
        self.client.producer.context().throttled_until().is_some_and(|end| end > time)
    }

    /// Returns the number of a topic's partitions. The broker may create a topic that is missing.
    pub(crate) async fn partition_count(&self, topic: &str) -> ClientResult<i32> {
        loop {
            let start = Instant::now();
            match self.look_up(topic).await {
                Err(error)
                    if error.kind() == ClientErrorKind::Transient
                        && self.was_throttled_since(start) => {}
                count => return count,
            }
        }
    }

    async fn look_up(&self, topic: &str) -> ClientResult<i32> {
        let name = topic.to_owned();
        let count = self.call(move |producer| {
            let metadata = producer.client().fetch_metadata(Some(&name), REQUEST_TIMEOUT)?;
            // The broker has answered, so earlier failures explain nothing.
            (0..REPORTS_MAX).for_each(|_| producer.poll(Duration::ZERO));
            producer.context().diagnostics.clear();
            let topic = metadata.topics().first();
            match topic.map(|topic| (topic.error().map(Code::from), topic.partitions().len())) {
                Some((None, count @ 1..)) => Ok(count as i32),
                Some((Some(code), _)) if code != Code::LeaderNotAvailable => {
                    Err(KafkaError::MetadataFetch(code))
                }
                _ => Err(KafkaError::MetadataFetch(Code::UnknownTopicOrPartition)),
            }
        });
        let brokers = &self.brokers;
        count.await.map_err(|error| match error.kind() {
            kind @ ClientErrorKind::Missing => {
                ClientError::new(kind, format!("topic {topic} does not exist at {brokers}"))
            }
            _ => error.during(format_args!("look up topic {topic} at {brokers}")),
        })
    }

    /// Queues a message, and returns false if the queue is full.
    pub(crate) fn try_send(&self, message: &Outgoing<'_>) -> ClientResult<bool> {
        let headers = (!message.headers.is_empty()).then(|| {
            let headers = OwnedHeaders::new_with_capacity(message.headers.len());
            message
                .headers
                .iter()
                .fold(headers, |all, &(key, value)| all.insert(Header { key, value }))
        });
        let record = BaseRecord {
            topic: message.topic,
            partition: message.partition,
            key: message.key,
            payload: message.value,
            // librdkafka replaces 0 with the current time.
            timestamp: message.timestamp_ms.map(|time| time.max(1)),
            headers,
            delivery_opaque: (),
        };
        match self.client.producer.send(record) {
            Ok(()) => Ok(true),
            Err((KafkaError::MessageProduction(Code::QueueFull), _)) => Ok(false),
            Err((error, _)) => {
                let error = self.client.explain(&error);
                self.check()?;
                let place = place(message.topic, message.partition);
                Err(error.during(format_args!("write to {place}")))
            }
        }
    }

    /// Fails if a message was not delivered, or may not have been.
    pub(crate) fn check(&self) -> ClientResult<()> {
        let producer = &self.client.producer;
        // A poll receives one report.
        producer.poll(Duration::ZERO);
        while producer.context().take_has_logged() {
            producer.poll(Duration::ZERO);
        }
        // A message that is queued while librdkafka purges a failed producer gets no report.
        let has_failed = producer.client().fatal_error().is_some();
        let reports = producer.context();
        if !has_failed && reports.undelivered().is_none() && reports.denial().is_none() {
            return Ok(());
        }
        Err(self.client.explain(&KafkaError::Canceled))
    }

    /// Waits until half of the queued messages are acknowledged.
    pub(crate) async fn make_room(&self) -> ClientResult<()> {
        self.drain_to(self.client.producer.in_flight_count() / 2).await
    }

    /// Waits until all messages are acknowledged.
    pub(crate) async fn flush(&self) -> ClientResult<()> {
        self.drain_to(0).await
    }

    async fn drain_to(&self, count: i32) -> ClientResult<()> {
        let producer = &self.client.producer;
        let (mut least, mut since, mut has_warned) = (i32::MAX, self.clock.instant(), false);
        loop {
            // A failure counts as queued until `check` has received it.
            let queued = producer.in_flight_count();
            self.check()?;
            let (now, diagnostics) = (self.clock.instant(), &producer.context().diagnostics);
            if queued <= count {
                diagnostics.clear();
                return Ok(());
            }
            if queued < least || self.was_throttled_since(Instant::now()) {
                (least, since) = (least.min(queued), now);
            }
            let (stall, cause) = (now.since(since), diagnostics.connection_failure());
            if !has_warned && stall >= cause.as_ref().map_or(STALL_TIMEOUT, |_| OUTAGE_TIMEOUT) {
                let silence = || ClientError::new(ClientErrorKind::Transient, "no answer");
                let error =
                    cause.unwrap_or_else(silence).during(format!("write to {}", self.brokers));
                if !self.is_patient {
                    return Err(error);
                }
                tracing::warn!(%error, "a Kafka sink waits for its broker");
                has_warned = true;
            }
            self.clock.sleep((stall / 10).clamp(POLL_INTERVAL.0, POLL_INTERVAL.1)).await;
        }
    }

    /// Fences the earlier producers with this transactional id, and ends their transactions.
    pub(crate) async fn init_transactions(&self) -> ClientResult<()> {
        self.call(|producer| producer.init_transactions(STALL_TIMEOUT)).await
    }

    /// Begins a transaction, unless one is open.
    pub(crate) async fn begin(&self) -> ClientResult<()> {
        if self.client.is_in_transaction.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        self.call(BaseProducer::begin_transaction).await
    }

    /// Commits the transaction. After an error it may have been committed all the same.
    pub(crate) async fn commit(&self) -> ClientResult<()> {
        self.flush().await?;
        self.call(|producer| producer.commit_transaction(STALL_TIMEOUT)).await?;
        self.client.is_in_transaction.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Tries to abort the open transaction.
    pub(crate) async fn abort(&self) {
        let client = Arc::clone(&self.client);
        let aborted = in_background(move || {
            client.abort();
            Ok(())
        });
        aborted.await.ok();
    }

    async fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BaseProducer<Reports>) -> KafkaResult<T> + Send + 'static,
    ) -> ClientResult<T> {
        let client = Arc::clone(&self.client);
        in_background(move || work(&client.producer).map_err(|error| client.explain(&error))).await
    }
}

fn number(settings: &Settings, name: &str) -> Option<usize> {
    settings.get(name)?.parse().ok()
}

fn configure(settings: &Settings, mode: ProducerMode<'_>) -> ClientConfig {
    let mut config = settings.producer_config();
    config.set("delivery.report.only.error", "true");
    let own = settings.get("debug").into_iter();
    let debug = own.chain([IMPLICIT_ACK_CONTEXT]).collect::<Vec<_>>().join(",");
    config.set("debug", debug).set_log_level(RDKafkaLogLevel::Debug);
    let defaults =
        [("linger.ms", "2"), ("socket.nagle.disable", "true"), ("delivery.timeout.ms", "0")];
    for (name, value) in defaults {
        config.set(name, settings.get(name).unwrap_or(value));
    }
    if matches!(mode, ProducerMode::Direct) {
        return config;
    }
    // The guarantee does not depend on the table's properties.
    for name in [
        "delivery.timeout.ms",
        "max.in.flight.requests.per.connection",
        "retries",
        "socket.timeout.ms",
    ] {
        config.remove(name);
    }
    config.set("acks", "all").set("statistics.interval.ms", "1000");
    if let ProducerMode::Transactional { id, timeout } = mode {
        config.set("transactional.id", id);
        config.set("transaction.timeout.ms", timeout.as_millis().to_string());
        config.set("socket.timeout.ms", timeout.min(SOCKET_TIMEOUT_MAX).as_millis().to_string());
        config.set("enable.idempotence", "true");
        config.set("linger.ms", number(settings, "linger.ms").unwrap_or(10).min(100).to_string());
    } else {
        config.set("allow.auto.create.topics", "false").set("linger.ms", "0");
        config.set("enable.idempotence", "false");
    }
    config
}

#[cfg(test)]
mod tests {
    use rainstorm_core::time::SystemClock;

    use super::*;
    use crate::client::mock::MockBroker;

    #[tokio::test]
    async fn a_failed_batch_is_not_taken_as_delivered_because_the_next_one_is() {
        let broker = MockBroker::with_topic("t", 1);
        broker.refuse_next_batch_slowly();
        let (settings, clock) =
            (Settings::of_brokers(&broker.address()), Arc::new(SystemClock) as ClockRef);
        // Each message is a batch.
        let producer = Producer::new(&settings, ProducerMode::Direct, 1, &clock).unwrap();
        for value in [b"1", b"2"] {
            let message = Outgoing { topic: "t", value: Some(value), ..Outgoing::default() };
            assert!(producer.try_send(&message).unwrap());
        }
        let error = producer.flush().await.unwrap_err();
        assert_eq!(error.kind(), ClientErrorKind::Transient);
        assert!(error.to_string().contains("may be missing"), "{error}");
    }
}
