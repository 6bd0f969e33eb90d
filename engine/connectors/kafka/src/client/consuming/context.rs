//! What the threads of a consumer share, and the reports that librdkafka sends them.
//!
//! The safe interface of `rdkafka` has neither the offset at which a partition ended nor the id of
//! a topic. Both are read from librdkafka's sentences here, and tests pin those sentences.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_core::sync::lock;
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::message::BorrowedMessage;
use tokio::sync::Notify;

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
    /// The offset in the latest report of a partition's end. The poll that returns the report sets
    /// it, and only the task polls partitions.
    pub(super) reached_offset: AtomicI64,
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
            reached_offset: AtomicI64::new(0),
            has_logged: AtomicBool::new(false),
            has_news: AtomicBool::new(false),
            news: Mutex::default(),
        }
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
        if error.rdkafka_error_code() == Some(Code::PartitionEOF) {
            self.reached_offset.store(reached_offset(reason).unwrap_or(0), Ordering::Relaxed);
        } else {
            self.diagnostics.error(error, reason);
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

/// Reads `… reached end of partition at offset N (HighwaterMark M)`.
fn reached_offset(reason: &str) -> Option<i64> {
    reason.split_once(" at offset ")?.1.split(' ').next()?.parse().ok()
}
