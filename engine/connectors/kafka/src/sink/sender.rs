//! Gives records to a producer, and chooses their partitions.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::Result;
use rainstorm_core::time::ClockRef;

use super::definition::{Partitioner, SinkTable};
use super::limits::Limits;
use super::record::Record;
use crate::client::{ClientError, ClientErrorKind, ClientResult, Outgoing, Producer, ProducerMode};

/// How long a topic that is being created may be missing.
const CREATION_TIMEOUT: Duration = Duration::from_secs(5);
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The partitions of a topic as they were when it was first used.
struct Partitions {
    count: i32,
    /// The partition of the next message, unless the producer chooses it.
    next: i32,
}

/// The producer of one subtask.
pub(super) struct Sender {
    table: Arc<SinkTable>,
    pub(super) producer: Producer,
    subtask: usize,
    /// How long the lookup of a topic waits for a broker.
    patience: Duration,
    partitions: Vec<Partitions>,
    /// The index of each topic in `partitions`.
    indices: HashMap<String, usize>,
}

impl Sender {
    pub(super) fn new(
        table: &Arc<SinkTable>,
        limits: &Limits,
        mode: ProducerMode<'_>,
        subtask: usize,
    ) -> ClientResult<Self> {
        let clock = &table.context.clock;
        let timeout = limits.settings.get("delivery.timeout.ms").and_then(|it| it.parse().ok());
        let patience = match (mode, timeout) {
            (ProducerMode::Direct, None | Some(0)) => Duration::MAX,
            (ProducerMode::Direct, Some(millis)) => Duration::from_millis(millis),
            _ => Duration::ZERO,
        };
        Ok(Self {
            patience,
            table: Arc::clone(table),
            producer: Producer::new(&limits.settings, mode, limits.batch_bytes_max, clock)?,
            subtask,
            partitions: Vec::new(),
            indices: HashMap::new(),
        })
    }

    /// Connects, and checks that the topics that the table lists exist.
    pub(super) async fn look_up_topics(&mut self) -> ClientResult<()> {
        for topic in Arc::clone(&self.table).listed_topics() {
            self.look_up(topic).await?;
        }
        Ok(())
    }

    /// Queues encoded records in order. It waits only while the producer's queue is full.
    pub(super) async fn send(&mut self, mut records: &[u8]) -> ClientResult<()> {
        let malformed = |error| ClientError::new(ClientErrorKind::Permanent, format!("{error}"));
        let table = Arc::clone(&self.table);
        let only_topic = table.kafka.topics.single().unwrap_or_default();
        let (mut headers, mut last) = (Vec::new(), None);
        while !records.is_empty() {
            let record = Record::decode(&mut records).map_err(malformed)?;
            record.list_headers(&mut headers).map_err(malformed)?;
            let topic = record.topic.unwrap_or(only_topic);
            let index = match last {
                Some((known, index)) if known == record.topic => index,
                _ => self.look_up(topic).await?,
            };
            last = Some((record.topic, index));
            let Record { key, value, timestamp_ms, .. } = record;
            let partition = self.partition(index);
            let message =
                Outgoing { topic, partition, key, value, timestamp_ms, headers: &headers };
            while !self.producer.try_send(&message)? {
                self.producer.make_room().await?;
            }
        }
        self.producer.check()
    }

    fn partition(&mut self, topic: usize) -> Option<i32> {
        let Partitions { count, next } = &mut self.partitions[topic];
        match self.table.partitioner {
            Partitioner::Default => None,
            Partitioner::Fixed => Some(*next),
            Partitioner::RoundRobin => Some(std::mem::replace(next, (*next + 1) % *count)),
        }
    }

    /// Returns the index of a topic in `partitions`.
    async fn look_up(&mut self, topic: &str) -> ClientResult<usize> {
        if let Some(index) = self.indices.get(topic) {
            return Ok(*index);
        }
        let count = self.await_broker(topic).await?;
        self.indices.insert(topic.to_owned(), self.partitions.len());
        self.partitions.push(Partitions { count, next: self.subtask as i32 % count });
        Ok(self.partitions.len() - 1)
    }

    /// Returns the number of a topic's partitions, after waiting for the end of an outage.
    async fn await_broker(&self, topic: &str) -> ClientResult<i32> {
        let clock = &self.table.context.clock;
        let (start, mut has_warned) = (clock.instant(), false);
        loop {
            match await_topic(&self.producer, topic, clock).await {
                Err(error)
                    if error.kind() == ClientErrorKind::Transient
                        && clock.instant().since(start) < self.patience =>
                {
                    if !std::mem::replace(&mut has_warned, true) {
                        tracing::warn!(%error, "a Kafka sink waits for its broker");
                    }
                    clock.sleep(RECHECK_INTERVAL).await;
                }
                count => return count,
            }
        }
    }
}

/// Checks that the topics that a table lists exist. It fails if no broker answers.
pub(super) async fn check_topics(table: &SinkTable) -> Result<()> {
    let (settings, clock) = (table.settings().await?, &table.context.clock);
    let producer = Producer::new(&settings, ProducerMode::Direct, usize::MAX, clock)?;
    for topic in table.listed_topics() {
        await_topic(&producer, topic, clock).await?;
    }
    Ok(())
}

/// Returns the number of a topic's partitions, after waiting briefly for its creation.
pub(super) async fn await_topic(
    producer: &Producer,
    topic: &str,
    clock: &ClockRef,
) -> ClientResult<i32> {
    let deadline = clock.instant() + CREATION_TIMEOUT;
    loop {
        match producer.partition_count(topic).await {
            Err(error)
                if error.kind() == ClientErrorKind::Missing && clock.instant() < deadline =>
            {
                clock.sleep(RECHECK_INTERVAL).await;
            }
            count => return count,
        }
    }
}
