//! What the threads of a consumer share, and the reports that librdkafka sends them.
//!
//! The interface of `rdkafka` has neither the offset at which a partition ended or was truncated nor
//! the id of a topic. They are read from librdkafka's sentences here, so its version is pinned.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_core::sync::lock;
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::message::BorrowedMessage;
use tokio::sync::Notify;

use super::fetch_wait::FetchWait;
use super::partition::{EpochOffset, Stop};
use crate::client::diagnostics::Diagnostics;
use crate::client::{ClientError, Settings};

pub(super) type Client = BaseConsumer<Context>;

/// Serves the lines of the log, which come first, and returns the client's next report.
pub(super) fn next_event(client: &Client) -> Option<KafkaResult<BorrowedMessage<'_>>> {
    loop {
        let event = client.poll(Duration::ZERO);
        if event.is_some() || !client.context().has_logged.swap(false, Ordering::Relaxed) {
            return event;
        }
    }
}

/// What the threads have found out, beside messages.
#[derive(Debug, Clone, Default)]
pub(crate) struct News {
    /// The reason why the consumer cannot continue.
    pub(crate) failure: Option<ClientError>,
    /// The id of each topic. It changes if the topic is deleted and created again.
    pub(crate) topic_ids: BTreeMap<String, String>,
    /// Whether the brokers have had time to report ids. Those before Kafka 2.8 have none.
    pub(crate) has_settled: bool,
}

pub(super) struct Context {
    pub(super) settings: Settings,
    pub(super) diagnostics: Diagnostics,
    /// Wakes the task.
    pub(super) wake: Arc<Notify>,
    pub(super) fetch_wait: FetchWait,
    /// Why the brokers cannot be read now.
    pub(super) obstacle: Mutex<Option<String>>,
    /// The number of probes that the brokers have answered.
    pub(super) confirmations: AtomicU64,
    /// The text of the latest report about a partition. The poll that returns the report sets it,
    /// and only the task polls partitions.
    partition_report: Mutex<String>,
    /// Whether the brokers have refused to name the group's coordinator. Requests for the group then
    /// only time out.
    pub(super) is_group_denied: AtomicBool,
    /// Whether a poll has served a line of the log. It then returns nothing, though more may wait.
    has_logged: AtomicBool,
    pub(super) has_news: AtomicBool,
    pub(super) news: Mutex<News>,
}

impl Context {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            settings: settings.clone(),
            diagnostics: Diagnostics::new(settings),
            wake: Arc::default(),
            fetch_wait: FetchWait::new(settings),
            obstacle: Mutex::default(),
            confirmations: AtomicU64::new(0),
            partition_report: Mutex::default(),
            is_group_denied: AtomicBool::new(false),
            has_logged: AtomicBool::new(false),
            has_news: AtomicBool::new(false),
            news: Mutex::default(),
        }
    }

    /// Returns the offset and the high watermark in the report of a partition's end:
    /// `… reached end of partition at offset N (HighwaterMark M)`.
    pub(super) fn reached_end(&self) -> (i64, i64) {
        let report = lock(&self.partition_report);
        let number = |label| number_after(&report, label).unwrap_or(0);
        (number(" at offset "), number("(HighwaterMark "))
    }

    /// Returns why librdkafka has stopped fetching a partition.
    pub(super) fn lost_position(&self) -> Stop {
        lost_position(&lock(&self.partition_report))
    }

    /// Converts the error of a request for the group's offsets, which needs this permission.
    pub(super) fn group_error(&self, error: &KafkaError, permission: &str) -> ClientError {
        let group = self.settings.redact(self.settings.get("group.id").unwrap_or_default());
        let permission = match error.rdkafka_error_code() {
            Some(Code::TopicAuthorizationFailed) => format!("{permission} on the topic"),
            _ => format!("{permission} on group {group}"),
        };
        self.settings.error(error).needing(permission, error)
    }

    /// Returns the error that librdkafka withholds from requests for a group that is denied.
    pub(super) fn group_denial(&self) -> Option<KafkaError> {
        let denial = KafkaError::Global(Code::GroupAuthorizationFailed);
        self.is_group_denied.load(Ordering::Relaxed).then_some(denial)
    }

    pub(super) fn fail(&self, error: ClientError) {
        self.report(|news| news.failure = news.failure.take().or(Some(error)));
    }

    pub(super) fn report(&self, change: impl FnOnce(&mut News)) {
        change(&mut lock(&self.news));
        self.has_news.store(true, Ordering::Release);
        self.wake.notify_one();
    }
}

impl ClientContext for Context {
    fn log(&self, level: RDKafkaLogLevel, facility: &str, message: &str) {
        self.has_logged.store(true, Ordering::Relaxed);
        if let Some((topic, id)) = topic_id(message) {
            self.report(|news| drop(news.topic_ids.insert(topic.to_owned(), id.to_owned())));
        }
        if !matches!(level, RDKafkaLogLevel::Debug) || self.settings.get("debug").is_some() {
            self.diagnostics.log(level, facility, message);
        }
    }

    fn error(&self, error: KafkaError, reason: &str) {
        match error.rdkafka_error_code() {
            Some(Code::PartitionEOF | Code::AutoOffsetReset) => {
                reason.clone_into(&mut lock(&self.partition_report));
            }
            Some(Code::GroupAuthorizationFailed) => {
                self.is_group_denied.store(true, Ordering::Relaxed);
            }
            _ => self.diagnostics.error(error, reason),
        }
    }
}

impl ConsumerContext for Context {}

/// Reads `Topic NAME changed id from OLD to NEW`, which is also logged for the first id.
fn topic_id(message: &str) -> Option<(&str, &str)> {
    let (before, ids) = message.split_once(" changed id from ")?;
    let id = ids.rsplit(' ').next().filter(|id| id.bytes().any(|digit| digit != b'A'))?;
    Some((before.rsplit(' ').next()?, id))
}

/// Reads `… broker end offset is N (offset leader epoch E)…`, which only a truncation has.
fn lost_position(report: &str) -> Stop {
    let Some(start) = report.find("broker end offset is ") else { return Stop::OutOfRange };
    let end = || {
        let offset = number_after(&report[start..], " is ")?;
        let leader_epoch = number_after(&report[start..], " leader epoch ")?.try_into().ok()?;
        Some(EpochOffset { offset, leader_epoch })
    };
    Stop::Truncated(end())
}

/// Returns the number after a label, unless it is negative.
fn number_after(text: &str, label: &str) -> Option<i64> {
    text.split_once(label)?.1.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn librdkafka_is_the_version_whose_texts_are_parsed() {
        assert_eq!(rdkafka::util::get_rdkafka_version().1, "2.16.0");
    }

    #[test]
    fn a_truncation_is_told_from_an_offset_out_of_range() {
        let truncated = "Partition log truncation detected at offset 9 (leader epoch 3): broker end \
                         offset is 5 (offset leader epoch 2). Reset to INVALID.";
        let end = EpochOffset { offset: 5, leader_epoch: 2 };
        assert_eq!(lost_position(truncated), Stop::Truncated(Some(end)));
        let unknown = "No epoch found less or equal to offset 9 (leader epoch 3): broker end offset \
                       is -1 (offset leader epoch -1). Reset using configured policy.";
        assert_eq!(lost_position(unknown), Stop::Truncated(None));
        assert_eq!(lost_position("fetch failed due to requested offset"), Stop::OutOfRange);
    }
}
