//! Kafka as the target of an outbox.
//!
//! The ledger is the first partition of a compacted topic. Its keys end in `@PREFIX`, so that tables
//! with different prefixes can share the topic. A lane's transactional id is `PREFIX-SINK-WRITER`.

use std::fmt::{self, Debug};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use rainstorm_base::ids::unique_id;
use rainstorm_core::connector::outbox::{Entries, Lane, Session, Target, Visibility};
use rainstorm_core::option::OptionResult;
use rainstorm_core::sync::lock;
use rainstorm_core::{Error, Result};

use super::definition::SinkTable;
use super::limits::Limits;
use super::sender::{Sender, await_topic, check_topics};
use crate::client::{
    Admin, Changes, ClientError, ClientErrorKind, ClientResult, LogReader, Outgoing, Producer,
    ProducerMode, Settings,
};
use crate::options::sink::{PROGRESS_TOPIC, TRANSACTIONAL_ID_PREFIX};
use crate::table::is_topic_name;

/// Begins the default name of the progress topic.
const TOPIC_PREFIX: &str = "_rainstorm-progress-";
/// How many characters of the prefix that name has.
const NAMED_CHARACTERS_MAX: usize = 200;

/// Where the entries of one table are.
#[derive(Debug, Clone)]
struct Ledger {
    topic: String,
    prefix: String,
}

impl Ledger {
    /// Returns the key of an entry's messages.
    fn message_key(&self, key: &str) -> String {
        format!("{key}@{}", self.prefix)
    }

    /// Sends an entry or its tombstone, and waits until it is acknowledged.
    async fn send(&self, producer: &Producer, key: &str, value: Option<&str>) -> ClientResult<()> {
        let key = self.message_key(key);
        let (key, value) = (Some(key.as_bytes()), value.map(str::as_bytes));
        let message =
            Outgoing { topic: &self.topic, partition: Some(0), key, value, ..Outgoing::default() };
        while !producer.try_send(&message)? {
            producer.make_room().await?;
        }
        producer.flush().await
    }

    /// Applies the table's changes to `entries`.
    fn apply(&self, changes: Changes, entries: &mut Entries) {
        for (key, value) in changes {
            let Some((key, _)) = key.split_once('@').filter(|(_, it)| *it == self.prefix) else {
                continue;
            };
            match value {
                Some(value) => entries.insert(key.to_owned(), value),
                None => entries.remove(key),
            };
        }
    }
}

/// The clients with which the master follows and writes the ledger.
struct Follower {
    producer: Producer,
    reader: LogReader,
    entries: Entries,
    /// The offset up to which `entries` is complete.
    end: i64,
}

pub(super) struct KafkaTarget {
    table: Arc<SinkTable>,
    ledger: Ledger,
    /// It is put back only after a call that succeeds, so the call after a failure connects again.
    follower: Mutex<Option<Follower>>,
}

impl Debug for KafkaTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaTarget").field("ledger", &self.ledger).finish_non_exhaustive()
    }
}

impl KafkaTarget {
    pub(super) fn new(table: &Arc<SinkTable>) -> OptionResult<Self> {
        let options = &table.kafka.options;
        let prefix = options.required(&TRANSACTIONAL_ID_PREFIX, "exactly-once delivery")?;
        if prefix.is_empty() {
            return Err(options.error(&TRANSACTIONAL_ID_PREFIX, "must not be empty"));
        }
        let allowed = |it: char| if it.is_ascii_alphanumeric() { it } else { '-' };
        let default = prefix.chars().take(NAMED_CHARACTERS_MAX).map(allowed);
        let topic = options
            .string(&PROGRESS_TOPIC)
            .map_or_else(|| TOPIC_PREFIX.chars().chain(default).collect(), str::to_owned);
        if !is_topic_name(&topic) || table.listed_topics().contains(&topic) {
            return Err(
                options.invalid(&PROGRESS_TOPIC, "the name of a topic other than the table's")
            );
        }
        let ledger = Ledger { topic, prefix: prefix.to_owned() };
        Ok(Self { table: Arc::clone(table), ledger, follower: Mutex::default() })
    }

    fn ledger_producer(&self, settings: &Settings) -> ClientResult<Producer> {
        Producer::new(settings, ProducerMode::Bookkeeping, usize::MAX, &self.table.context.clock)
    }

    async fn take_follower(&self) -> Result<Follower> {
        let kept = lock(&self.follower).take();
        if let Some(follower) = kept {
            return Ok(follower);
        }
        let settings = self.table.settings().await?;
        let reader = LogReader::new(&settings, &self.ledger.topic, false)?;
        Ok(Follower {
            producer: self.ledger_producer(&settings)?,
            reader,
            entries: Entries::new(),
            end: 0,
        })
    }

    fn keep(&self, follower: Follower) {
        *lock(&self.follower) = Some(follower);
    }

    async fn read_latest(&self, mut follower: Follower) -> ClientResult<Entries> {
        let offsets = follower.reader.offsets().await?;
        if offsets.end < follower.end {
            // The topic has been created again.
            (follower.entries, follower.end) = (Entries::new(), 0);
        }
        let unread = offsets.start.max(follower.end)..offsets.end;
        self.ledger.apply(follower.reader.read(unread).await?, &mut follower.entries);
        follower.end = offsets.end;
        let entries = follower.entries.clone();
        self.keep(follower);
        Ok(entries)
    }

    /// Writes a marker, and reads up to it. The marker follows every earlier write, and a reader of
    /// committed messages reaches it only after all earlier transactions have ended.
    ///
    /// An end offset would not prove as much: a leader that has been replaced without knowing it
    /// reports an outdated one, and a missed entry makes a publisher repeat a checkpoint.
    async fn read_committed(&self, settings: &Settings) -> ClientResult<Entries> {
        let (producer, topic) = (self.ledger_producer(settings)?, &self.ledger.topic);
        let reader = LogReader::new(settings, topic, true)?;
        producer.partition_count(topic).await?;
        // It is a tombstone, so other readers ignore it and compaction removes it.
        let marker = format!("marker/{}", unique_id().simple());
        self.ledger.send(&producer, &marker, None).await?;
        let Some(changes) = reader.read_before(self.ledger.message_key(&marker)).await? else {
            let cause = "another producer has an open transaction";
            return Err(ClientError::new(ClientErrorKind::Transient, cause));
        };
        let mut entries = Entries::new();
        self.ledger.apply(changes, &mut entries);
        Ok(entries)
    }

    /// Creates the progress topic if it is missing, and checks that it keeps its entries.
    async fn prepare_topic(&self, settings: &Settings) -> ClientResult<()> {
        let topic = &self.ledger.topic;
        let (producer, admin) = (self.ledger_producer(settings)?, Admin::new(settings)?);
        let advice = format!(
            "create it with cleanup.policy=compact, or name such a topic in '{}'",
            PROGRESS_TOPIC.key
        );
        let ensured = match producer.partition_count(topic).await {
            Err(error) if error.kind() == ClientErrorKind::Missing => {
                admin.create_compacted(topic).await
            }
            found => found.map(drop),
        };
        ensured.map_err(|error| {
            let message =
                format!("exactly-once delivery needs the topic {topic}: {error}; {advice}");
            ClientError::new(error.kind(), message)
        })?;
        await_topic(&producer, topic, &self.table.context.clock).await?;
        match admin.topic_settings(topic).await.and_then(|mut all| all.remove("cleanup.policy")) {
            Some(policy) if policy != "compact" => Err(ClientError::new(
                ClientErrorKind::Permanent,
                format!("the progress topic {topic} has cleanup.policy={policy}; {advice}"),
            )),
            _ => Ok(()),
        }
    }
}

/// Converts an error of a running job. It waits for a missing topic or permission to return, as it
/// does for a broker. A broker that is being killed can cause these errors too.
#[expect(clippy::needless_pass_by_value, reason = "an argument of map_err")]
fn patient(error: ClientError) -> Error {
    let is_transient = error.kind() != ClientErrorKind::Permanent;
    Error::External { message: error.to_string(), is_transient }
}

#[async_trait]
impl Target for KafkaTarget {
    fn ledger_name(&self) -> String {
        let Ledger { topic, prefix } = &self.ledger;
        format!("'sink.transactional-id-prefix' = '{prefix}' (progress topic {topic})")
    }

    async fn prepare(&self) -> Result<()> {
        check_topics(&self.table).await?;
        Ok(self.prepare_topic(&self.table.settings().await?).await?)
    }

    async fn read(&self, visibility: Visibility) -> Result<Entries> {
        let entries = match visibility {
            Visibility::Latest => self.read_latest(self.take_follower().await?).await,
            Visibility::Committed => self.read_committed(&self.table.settings().await?).await,
        };
        let topic = &self.ledger.topic;
        entries.map_err(|error| patient(error.during(format_args!("read topic {topic}"))))
    }

    async fn write(&self, key: &str, value: &str) -> Result<()> {
        let follower = self.take_follower().await?;
        self.ledger.send(&follower.producer, key, Some(value)).await.map_err(patient)?;
        self.keep(follower);
        Ok(())
    }

    async fn fence(&self, lane: Lane) -> Result<Box<dyn Session>> {
        let (limits, ledger) = (Limits::read(&self.table).await?, self.ledger.clone());
        let id = format!("{}-{}-{}", ledger.prefix, lane.sink, lane.writer);
        let sender =
            Sender::new(&self.table, &limits, ProducerMode::Transactional(&id), lane.writer)?;
        // This fails sooner than the next call if the broker is down, and spares the transactions
        // a wait for the topic's leader.
        sender.producer.partition_count(&ledger.topic).await.map_err(patient)?;
        let fenced = sender.producer.init_transactions().await;
        fenced.map_err(|error| {
            patient(error.during(format_args!("use the transactional id {id}")))
        })?;
        Ok(Box::new(Transactions { sender, ledger }))
    }
}

struct Transactions {
    sender: Sender,
    ledger: Ledger,
}

impl Transactions {
    /// Converts the result of a step. After a permanent error the process may end, so the
    /// transaction is aborted first.
    async fn conclude(&self, result: ClientResult<()>) -> Result<()> {
        if result.as_ref().is_err_and(|error| error.kind() == ClientErrorKind::Permanent) {
            self.sender.producer.abort().await;
        }
        result.map_err(patient)
    }
}

#[async_trait]
impl Session for Transactions {
    async fn send(&mut self, records: &[u8]) -> Result<()> {
        let sent = async {
            self.sender.producer.begin().await?;
            self.sender.send(records).await
        };
        let sent = sent.await;
        self.conclude(sent).await
    }

    async fn commit(&mut self, key: &str, value: &str) -> Result<()> {
        let producer = &self.sender.producer;
        let committed = async {
            producer.begin().await?;
            // The entry goes last, because readers of the ledger wait from then until the commit.
            producer.flush().await?;
            self.ledger.send(producer, key, Some(value)).await?;
            producer.commit().await
        };
        self.conclude(committed.await).await
    }
}
