//! The thread that asks for the ends of a consumer's partitions.
//!
//! librdkafka repeats a failed fetch for ever and says little about it. The probe therefore also
//! finds outages, deleted topics and revoked credentials, and reports what keeps the
//! partitions from being read.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use rainstorm_core::sync::lock;
use rainstorm_kafka_native::fetched_high_watermark;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, KafkaResult};

use super::cluster::{OffsetQuery, list_offsets, partition_count};
use super::context::Client;
use super::events::Assignment;
use super::fetch_wait::IDLE_WAIT_MS;
use super::partition::{LogEnd, PartitionId, Watched};
use crate::client::{ClientError, ClientErrorKind};

const INTERVAL: Duration = Duration::from_secs(1);

/// The timeout of a request, beside the wait of the fetch that precedes it on its connection.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How long a topic is missing or access is denied before that counts. A broker that has just
/// started may not know every topic and user yet.
const GRACE: Duration = Duration::from_secs(5);

const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// How long an open transaction holds up a partition before that is reported.
const TRANSACTION_PATIENCE: Duration = Duration::from_secs(30);

pub(super) struct Probe<'a> {
    client: &'a Client,
    timeout: Duration,
    /// When the latest warning was logged, if the latest probe failed.
    warned_at: Option<Instant>,
    denied_since: Option<Instant>,
    first_success: Option<Instant>,
    missing_since: BTreeMap<PartitionId, Instant>,
    /// The offset of the open transaction that each partition waits for, and since when.
    held_since: BTreeMap<PartitionId, (i64, Instant)>,
}

impl<'a> Probe<'a> {
    pub(super) fn new(client: &'a Client) -> Self {
        let wait =
            client.context().settings.get("fetch.wait.max.ms").and_then(|it| it.parse().ok());
        let timeout = TIMEOUT + Duration::from_millis(wait.unwrap_or(u64::from(IDLE_WAIT_MS)));
        Self {
            client,
            timeout,
            warned_at: None,
            denied_since: None,
            first_success: None,
            missing_since: BTreeMap::new(),
            held_since: BTreeMap::new(),
        }
    }

    /// Probes at each interval and at each signal, until the sender is dropped.
    pub(super) fn run(mut self, assignment: &Mutex<Assignment>, signals: &Receiver<()>) {
        while signals.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Disconnected) {
            let partitions = lock(assignment).active.clone();
            let Some(first) = partitions.first() else { continue };
            let result = self.probe(&partitions);
            if lock(assignment).is_closed {
                return;
            }
            match result {
                Ok(()) => self.succeed(&first.id),
                Err(error) => self.fail(&partitions, &error),
            }
            self.client.context().wake.notify_one();
        }
    }

    fn probe(&mut self, partitions: &[Arc<Watched>]) -> KafkaResult<()> {
        if self.warned_at.is_none() && self.missing_since.is_empty() {
            let settings = &self.client.context().settings;
            match self.find_ends(partitions) {
                // The partition may only be newer than the client's metadata.
                Err(error) if settings.error(&error).kind() == ClientErrorKind::Missing => {}
                result => return result,
            }
        }
        self.find_missing(partitions)?;
        self.find_ends(partitions)
    }

    fn find_ends(&mut self, partitions: &[Arc<Watched>]) -> KafkaResult<()> {
        let present = || partitions.iter().filter(|it| !self.missing_since.contains_key(&it.id));
        let ids: Vec<_> = present().map(|partition| partition.id.clone()).collect();
        let ends = list_offsets(self.client, &ids, OffsetQuery::Latest, self.timeout)?;
        let isolation = self.client.context().settings.get("isolation.level");
        let reads_committed = isolation.is_some_and(|it| it.eq_ignore_ascii_case("read_committed"));
        let mut held_since = BTreeMap::new();
        for (partition, mut end) in present().zip(ends) {
            // The answer is the start of the oldest open transaction, and the log may go on.
            if let (true, Some(stable)) = (reads_committed, end) {
                let id = &partition.id;
                end = fetched_high_watermark(self.client.client(), &id.topic, id.number)
                    .map(|high| high.max(stable));
                if end > Some(stable) {
                    let known = self.held_since.get(id).filter(|(offset, _)| *offset == stable);
                    held_since.insert(id.clone(), *known.unwrap_or(&(stable, Instant::now())));
                }
            }
            partition.set_log_end(end.map_or(LogEnd::Unknown, LogEnd::At));
        }
        self.held_since = held_since;
        Ok(())
    }

    fn find_missing(&mut self, partitions: &[Arc<Watched>]) -> KafkaResult<()> {
        let settings = &self.client.context().settings;
        let mut counts = BTreeMap::new();
        for partition in partitions {
            let PartitionId { topic, number } = &partition.id;
            if !counts.contains_key(topic) {
                let count = match partition_count(self.client, topic, self.timeout) {
                    Err(error) if settings.error(&error).kind() == ClientErrorKind::Missing => 0,
                    count => count?,
                };
                counts.insert(topic, count);
            }
            if (*number as usize) < counts[topic] {
                self.missing_since.remove(&partition.id);
            } else {
                let since = self.missing_since.entry(partition.id.clone());
                let is_deleted = since.or_insert_with(Instant::now).elapsed() >= GRACE;
                partition.set_log_end(if is_deleted { LogEnd::Deleted } else { LogEnd::Unknown });
            }
        }
        Ok(())
    }

    fn succeed(&mut self, partition: &PartitionId) {
        let context = self.client.context();
        context.diagnostics.clear();
        context.confirmations.fetch_add(1, std::sync::atomic::Ordering::Release);
        let held = self.held_since.iter().find(|(_, it)| it.1.elapsed() >= TRANSACTION_PATIENCE);
        *lock(&context.obstacle) = held.map(|(id, (offset, _))| {
            format!("{id}, offset {offset}: waiting for a producer's open transaction to end")
        });
        let has_settled = self.first_success.get_or_insert_with(Instant::now).elapsed() >= INTERVAL;
        if has_settled && !lock(&context.news).has_settled {
            context.report(|news| news.has_settled = true);
        }
        self.denied_since = None;
        if self.warned_at.take().is_some() && self.missing_since.is_empty() {
            tracing::info!("topic {} can be read again", partition.topic);
        }
    }

    fn fail(&mut self, partitions: &[Arc<Watched>], error: &KafkaError) {
        let context = self.client.context();
        for partition in partitions {
            partition.forget_log_end();
        }
        let mut topics: Vec<_> = partitions.iter().map(|partition| &*partition.id.topic).collect();
        topics.sort_unstable();
        topics.dedup();
        let action = format!("read topic {} at {}", topics.join(", "), context.settings.brokers());
        let error = context.diagnostics.explain(error).needing("Describe on the topic", error);
        let error = error.during(action);
        *lock(&context.obstacle) = Some(error.to_string());
        if error.kind() != ClientErrorKind::Denied {
            self.denied_since = None;
        } else if self.denied_since.get_or_insert_with(Instant::now).elapsed() >= GRACE {
            // A restart resolves the references again, and so finds a changed password.
            context.fail(ClientError::new(ClientErrorKind::Transient, error.to_string()));
        }
        if self.warned_at.is_none_or(|time| time.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            tracing::warn!("{error}; trying again");
        }
    }
}
