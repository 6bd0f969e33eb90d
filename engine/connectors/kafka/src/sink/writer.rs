//! The writer of one subtask.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::outbox::Stager;
use rainstorm_core::connector::{Committable, Origin, RejectedRow, SinkWriter};
use rainstorm_core::time::{ClockRef, Watermark};
use rainstorm_core::{Epoch, Error, Result};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::definition::{Guarantee, SinkTable};
use super::encoder::RecordEncoder;
use super::limits::{Limit, Limits};
use super::record::Record;
use super::sender::Sender;
use super::upsert_buffer::UpsertBuffer;
use crate::table::{TableKind, is_topic_name};

/// Records are passed on in runs of about this size, which stay in the processor's cache.
const RUN_BYTES: usize = 128 << 10;

/// Where a writer's records go.
pub(super) enum Delivery {
    /// To the broker, at once.
    Direct(Sender),
    /// To the outbox.
    Staged(Stager),
}

/// The part of a writer that the timer of an upsert buffer shares.
struct Output {
    delivery: Delivery,
    buffer: Option<UpsertBuffer>,
    /// Encoded records that have not been delivered.
    run: Vec<u8>,
    /// The error that the timer met.
    failure: Option<Error>,
}

impl Output {
    /// Accepts a record, and returns whether [`drain`](Self::drain) is due.
    fn push(&mut self, record: &Record<'_>) -> bool {
        if let Some(buffer) = &mut self.buffer {
            buffer.insert(record);
            return buffer.is_full();
        }
        record.encode(&mut self.run);
        self.run.len() >= RUN_BYTES
    }

    /// Delivers all records, including the buffered ones.
    async fn drain(&mut self) -> Result<()> {
        for record in self.buffer.as_mut().map_or_default(UpsertBuffer::take) {
            self.run.extend_from_slice(&record);
            if self.run.len() >= RUN_BYTES {
                self.deliver().await?;
            }
        }
        self.deliver().await
    }

    async fn deliver(&mut self) -> Result<()> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        match &mut self.delivery {
            Delivery::Direct(sender) => sender.send(&self.run).await?,
            Delivery::Staged(stager) => stager.write(&self.run).await?,
        }
        self.run.clear();
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        let delivery = match &self.delivery {
            Delivery::Direct(sender) => sender.producer.queued_bytes(),
            Delivery::Staged(stager) => stager.memory_bytes(),
        };
        delivery + self.run.capacity() + self.buffer.as_ref().map_or(0, UpsertBuffer::memory_bytes)
    }
}

async fn drain_periodically(output: Weak<Mutex<Output>>, interval: Duration, clock: ClockRef) {
    loop {
        clock.sleep(interval).await;
        let Some(output) = output.upgrade() else { return };
        let mut output = output.lock().await;
        output.failure = output.drain().await.err();
    }
}

pub(super) struct KafkaWriter {
    table: Arc<SinkTable>,
    encoder: RecordEncoder,
    limits: Limits,
    output: Arc<Mutex<Output>>,
    rejected: Vec<RejectedRow>,
    /// Stops the timers when the writer is dropped.
    _timers: JoinSet<()>,
}

impl KafkaWriter {
    pub(super) fn new(
        table: &Arc<SinkTable>,
        encoder: RecordEncoder,
        limits: Limits,
        delivery: Delivery,
    ) -> Self {
        // Staged records are not visible before the next barrier anyway.
        let timed = table.buffer.filter(|_| matches!(delivery, Delivery::Direct(_)));
        let buffer = table.buffer.map(|it| UpsertBuffer::new(it.keys_max));
        let output =
            Arc::new(Mutex::new(Output { delivery, buffer, run: Vec::new(), failure: None }));
        let (mut timers, clock) = (JoinSet::new(), &table.context.clock);
        timers.spawn(limits.clone().refresh_periodically(Arc::clone(clock)));
        if let Some(flush) = timed {
            let clock = Arc::clone(clock);
            timers.spawn(drain_periodically(Arc::downgrade(&output), flush.interval, clock));
        }
        let table = Arc::clone(table);
        Self { table, encoder, limits, output, rejected: Vec::new(), _timers: timers }
    }

    /// Returns the limit of a topic, or why no message may go there.
    async fn admit(&mut self, topic: Option<&str>) -> Result<Result<Limit, String>> {
        let topics = &self.table.kafka.topics;
        Ok(match topic.or(topics.single()) {
            Some(name) if topics.contains(name) && is_topic_name(name) => {
                Ok(self.limits.of(name).await?)
            }
            Some(name) => Err(format!("the table has only {topics}, and not '{name}'")),
            None => Err(format!("the topic is NULL, and the table has {topics}")),
        })
    }

    fn reject(&mut self, record: &Record<'_>, reason: String) -> Result<()> {
        let topic = record.topic.or(self.table.kafka.topics.single());
        let position = format!("topic {}", topic.unwrap_or("NULL"));
        if !self.table.has_dead_letters {
            let location = format!("insert into table '{}', {position}", self.table.name);
            return Err(Error::MalformedRow { location, reason });
        }
        let origin = Origin { position, bytes: record.value.or(record.key).map(<[u8]>::to_vec) };
        self.rejected.push(RejectedRow { origin, reason });
        Ok(())
    }
}

#[async_trait]
impl SinkWriter for KafkaWriter {
    async fn write(&mut self, batch: Batch) -> Result<()> {
        let mut records = self.encoder.encode(&batch).await?;
        let mut output = Arc::clone(&self.output).lock_owned().await;
        let now = self.table.context.clock.now_ms();
        // The topic of the previous row, with its limit.
        let (mut topic, mut limit) = (String::new(), Err(String::new()));
        for row in 0..batch.num_rows() {
            let record = records.take(row);
            if limit.is_err() || record.topic.unwrap_or_default() != topic {
                limit = self.admit(record.topic).await?;
                record.topic.unwrap_or_default().clone_into(&mut topic);
            }
            let refusal = match &limit {
                // Kafka neither orders nor compacts messages without a key.
                Ok(_) if record.key.is_none() && self.table.kafka.kind == TableKind::Upsert => {
                    Some("its key is NULL; replace NULL with COALESCE".to_owned())
                }
                Ok(limit) => limit.refusal(&record, now),
                Err(reason) => Some(reason.clone()),
            };
            if let Some(reason) = refusal {
                self.reject(&record, reason)?;
            } else if output.push(&record) {
                output.drain().await?;
            }
        }
        output.deliver().await
    }

    async fn prepare(
        &mut self,
        epoch: Epoch,
        watermark: Option<Watermark>,
    ) -> Result<Vec<Committable>> {
        let mut output = self.output.lock().await;
        output.drain().await?;
        let has_ended = watermark == Some(Watermark::MAX);
        match &mut output.delivery {
            Delivery::Staged(stager) => return stager.prepare(epoch).await,
            Delivery::Direct(_) if self.table.guarantee == Guarantee::None && !has_ended => {}
            Delivery::Direct(sender) => sender.producer.flush().await?,
        }
        Ok(Vec::new())
    }

    fn take_rejected(&mut self) -> Vec<RejectedRow> {
        std::mem::take(&mut self.rejected)
    }

    fn memory_bytes(&self) -> usize {
        self.output.try_lock().map_or(0, |output| output.memory_bytes())
    }

    async fn flush(&mut self) -> Result<()> {
        self.output.lock().await.deliver().await
    }
}
