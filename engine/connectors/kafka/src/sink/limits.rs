//! What the producer and each topic accept. A broker rejects whole batches, so only a check before
//! sending can tell which row is at fault.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use rainstorm_base::backoff::Backoff;
use rainstorm_core::Result;
use rainstorm_core::sync::lock;
use rainstorm_core::time::{ClockRef, TimestampMs};

use super::definition::SinkTable;
use super::record::Record;
use crate::client::{Admin, Producer, Settings};

/// The size of batches if a topic's limit is unknown. Few topics have a lower one.
const CAUTIOUS_BATCH_BYTES: usize = 64 << 10;
/// How often the settings of the topics are read again.
const REFRESH_INTERVAL: Duration = Duration::from_mins(1);
/// The first interval if those of a topic are unknown. It doubles, because a job without the
/// permission never learns them, and each try opens a connection.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The settings by which a topic rejects messages. The default rejects none.
#[derive(Debug, Clone, Copy, Default)]
struct TopicRules {
    bytes_max: Option<usize>,
    is_compacted: bool,
    /// How far a timestamp may be before the broker's time.
    before_max_ms: Option<i64>,
    /// How far it may be after that time.
    after_max_ms: Option<i64>,
}

impl TopicRules {
    fn parse(settings: &HashMap<String, String>) -> Self {
        let get = |name: &str| settings.get(name).map_or("", String::as_str);
        let keeps_timestamps = get("message.timestamp.type") != "LogAppendTime";
        let distance = |name| get(name).parse().ok().filter(|_| keeps_timestamps);
        Self {
            bytes_max: get("max.message.bytes").parse().ok(),
            is_compacted: get("cleanup.policy").contains("compact"),
            before_max_ms: distance("message.timestamp.before.max.ms"),
            after_max_ms: distance("message.timestamp.after.max.ms"),
        }
    }

    async fn read(admin: &Admin, topic: &str) -> Option<Self> {
        admin.topic_settings(topic).await.as_ref().map(Self::parse)
    }
}

/// What can be written to one topic.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limit {
    bytes: usize,
    /// The setting that `bytes` comes from, for messages.
    setting: &'static str,
    rules: TopicRules,
}

impl Limit {
    /// Returns why Kafka would refuse a record.
    pub(super) fn refusal(&self, record: &Record<'_>, now: TimestampMs) -> Option<String> {
        let (Self { bytes, setting, rules }, size) = (self, record.size());
        if size > *bytes {
            return Some(format!(
                "a message of {size} bytes is too large: {setting} allows {bytes}"
            ));
        } else if rules.is_compacted && record.key.is_none() {
            return Some("a message has no key, which a compacted topic needs".to_owned());
        }
        let time = record.timestamp_ms?;
        let (side, max) = match time {
            ..0 => return Some(format!("a message's timestamp is before 1970: {time} ms")),
            _ if time < now => ("before", rules.before_max_ms?),
            _ => ("after", rules.after_max_ms?),
        };
        let distance = (time - now).abs();
        (distance > max).then(|| {
            format!(
                "a message's timestamp is {distance} ms {side} the current time: the topic's \
                 message.timestamp.{side}.max.ms allows {max}"
            )
        })
    }
}

/// The rules of each topic that has been used, if they could be read.
type Topics = HashMap<String, Option<TopicRules>>;

/// The limits of a table's topics. Clones share them.
#[derive(Clone)]
pub(super) struct Limits {
    pub(super) settings: Settings,
    topics: Arc<Mutex<Topics>>,
    pub(super) batch_bytes_max: usize,
}

impl Limits {
    /// Resolves the table's properties, and reads the limits of the topics that it lists. A broker
    /// that does not tell them is no error.
    pub(super) async fn read(table: &SinkTable) -> Result<Self> {
        let (settings, names) = (table.settings().await?, table.listed_topics());
        let admin = Admin::new(&settings)?;
        let rules = join_all(names.iter().map(|it| TopicRules::read(&admin, it))).await;
        let batch_bytes = rules
            .iter()
            .map(|rules| rules.and_then(|it| it.bytes_max).unwrap_or(CAUTIOUS_BATCH_BYTES));
        let batch_bytes_max = batch_bytes.min().unwrap_or(CAUTIOUS_BATCH_BYTES);
        let topics = Arc::new(Mutex::new(names.iter().cloned().zip(rules).collect()));
        Ok(Self { settings, topics, batch_bytes_max })
    }

    /// Returns whether the limits of a topic could not be read.
    pub(super) fn has_unknown(&self) -> bool {
        lock(&self.topics).values().any(Option::is_none)
    }

    /// Returns the limit for a message to a topic.
    pub(super) async fn of(&self, topic: &str) -> Result<Limit> {
        if !lock(&self.topics).contains_key(topic) {
            let rules = TopicRules::read(&Admin::new(&self.settings)?, topic).await;
            lock(&self.topics).insert(topic.to_owned(), rules);
        }
        let rules = lock(&self.topics)[topic].unwrap_or_default();
        let bytes = Producer::message_bytes_max(&self.settings);
        // The topic's limit applies after compression.
        let is_compressed = self
            .settings
            .get("compression.type")
            .is_some_and(|it| !it.eq_ignore_ascii_case("none"));
        Ok(match rules.bytes_max {
            Some(lower) if lower < bytes && !is_compressed => {
                Limit { bytes: lower, setting: "the topic's max.message.bytes", rules }
            }
            _ => Limit { bytes, setting: "the option 'properties.max.request.size'", rules },
        })
    }

    /// Keeps the limits current. Those that cannot be read stay as they are. Never returns.
    pub(super) async fn refresh_periodically(self, clock: ClockRef) {
        let mut backoff = Backoff::new(RETRY_INTERVAL, REFRESH_INTERVAL);
        loop {
            let retry = backoff.next_delay();
            clock.sleep(if self.has_unknown() { retry } else { REFRESH_INTERVAL }).await;
            let Ok(admin) = Admin::new(&self.settings) else { continue };
            let names: Vec<_> = lock(&self.topics).keys().cloned().collect();
            let rules = join_all(names.iter().map(|it| TopicRules::read(&admin, it))).await;
            lock(&self.topics).extend(names.into_iter().zip(rules).filter(|(_, it)| it.is_some()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_refused_by_the_settings_of_its_topic() {
        let (before, after) = ("message.timestamp.before.max.ms", "message.timestamp.after.max.ms");
        let appended = ("message.timestamp.type", "LogAppendTime");
        for (settings, time, expected) in [
            (&[("cleanup.policy", "compact,delete")][..], None, Some("has no key")),
            (&[("cleanup.policy", "delete")], None, None),
            (&[(before, "10")], Some(89), Some("11 ms before")),
            (&[(before, "10")], Some(200), None),
            (&[(after, "10")], Some(110), None),
            (&[(after, "10")], Some(111), Some("11 ms after")),
            (&[(after, "10"), appended], Some(111), None),
            (&[], Some(-1), Some("before 1970")),
        ] {
            let settings = settings.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
            let rules = TopicRules::parse(&settings.collect());
            let record = Record { timestamp_ms: time, ..Record::default() };
            let refusal = Limit { bytes: 1000, setting: "", rules }.refusal(&record, 100);
            assert_eq!(refusal.is_some(), expected.is_some(), "{rules:?} {time:?}");
            assert!(refusal.unwrap_or_default().contains(expected.unwrap_or_default()));
        }
    }
}
