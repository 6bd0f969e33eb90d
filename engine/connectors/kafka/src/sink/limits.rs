//! The size limits of messages: the producer's, and that of each topic.

use std::collections::HashMap;

use rainstorm_engine::Result;

use super::definition::SinkTable;
use crate::client::{Admin, Producer, Settings};

/// The size of batches if a topic's limit is unknown. Few topics have a lower one.
const CAUTIOUS_BATCH_BYTES: usize = 64 << 10;

/// The largest message that can be written to a topic.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limit {
    pub(super) bytes: usize,
    /// The setting that it comes from, for messages.
    pub(super) setting: &'static str,
}

/// The limits as they were when each topic was first used.
pub(super) struct Limits {
    pub(super) settings: Settings,
    /// Each topic's `max.message.bytes`, if it could be read.
    topics: HashMap<String, Option<usize>>,
    pub(super) batch_bytes_max: usize,
}

impl Limits {
    /// Resolves the table's properties, and reads the limits of the topics that it lists. A broker
    /// that does not tell them is no error.
    pub(super) async fn read(table: &SinkTable) -> Result<Self> {
        let (settings, names) = (table.settings().await?, table.listed_topics());
        let admin = Admin::new(&settings)?;
        let limits = futures::future::join_all(names.iter().map(|it| read_limit(&admin, it))).await;
        let batch_bytes = limits.iter().map(|limit| limit.unwrap_or(CAUTIOUS_BATCH_BYTES));
        let batch_bytes_max = batch_bytes.min().unwrap_or(CAUTIOUS_BATCH_BYTES);
        Ok(Self { settings, topics: names.iter().cloned().zip(limits).collect(), batch_bytes_max })
    }

    /// Returns the limit for a message to a topic.
    pub(super) async fn of(&mut self, topic: &str) -> Result<Limit> {
        if !self.topics.contains_key(topic) {
            let limit = read_limit(&Admin::new(&self.settings)?, topic).await;
            self.topics.insert(topic.to_owned(), limit);
        }
        let bytes = Producer::message_bytes_max(&self.settings);
        // The topic's limit applies after compression.
        let is_compressed = self
            .settings
            .get("compression.type")
            .is_some_and(|it| !it.eq_ignore_ascii_case("none"));
        Ok(match self.topics[topic] {
            Some(lower) if lower < bytes && !is_compressed => {
                Limit { bytes: lower, setting: "the topic's max.message.bytes" }
            }
            _ => Limit { bytes, setting: "the option 'properties.max.request.size'" },
        })
    }
}

async fn read_limit(admin: &Admin, topic: &str) -> Option<usize> {
    admin.topic_setting(topic, "max.message.bytes").await?.parse().ok()
}
