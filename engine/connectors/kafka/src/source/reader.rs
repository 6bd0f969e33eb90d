//! Reads the partitions of one subtask with one consumer.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_core::connector::{Fetch, RowDetails, SourceReader, Split};
use rainstorm_core::{Error, Result};

use super::decoder::RowDecoder;
use super::offsets::{LogRange, Loss, has_group, ranges, reset};
use super::position::Position;
use crate::client::{
    ClientError, ClientErrorKind, Cluster, Consumer, Contents, EpochOffset, LogEnd, Messages,
    Settings, Stop,
};

#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
struct Partition {
    position: Position,
    /// What followed the latest messages. It takes effect after their rows have been returned.
    stop: Option<Stop>,
    /// Whether the log may continue after the latest message.
    may_have_more: bool,
    /// Whether the caller knows that the lag is zero.
    is_caught_up: bool,
    /// Whether a problem has been logged since the latest message.
    has_warned: bool,
    /// Whether no message may be taken yet, because the topic may be another than the position's.
    awaits_id: bool,
    /// Whether the brokers have had the position's topic. If so, a topic with another id is a new
    /// one, and not a copy in another cluster.
    has_seen_id: bool,
    /// Whether the consumer has found the partition deleted. If it returns, a new consumer reads it.
    has_vanished: bool,
}

impl Partition {
    /// Stops reading a deleted partition.
    fn vanish(&mut self) {
        let Position { partition, offset, .. } = &self.position;
        tracing::warn!("{partition}, offset {offset}: the topic has been deleted, and is now idle");
        (self.has_vanished, self.position.is_deleted) = (true, true);
        // Without an id, only the deletion shows that a later topic is another one.
        if self.position.topic_id.is_none() {
            self.position.jump(0);
        }
    }

    /// Moves to the beginning of the topic that has replaced the position's.
    fn restart(&mut self, id: &str) {
        let position = &mut self.position;
        tracing::warn!(
            "{}, offset {}: the topic was deleted and created again; continuing at offset 0",
            position.partition,
            position.offset
        );
        position.jump(0);
        position.is_deleted = false;
        position.topic_id = Some(id.to_owned());
    }
}

/// The result of work that outlives a call of `read`.
enum Done {
    Connected(Consumer),
    Decoded {
        split: usize,
        next_offset: i64,
        leader_epoch: Option<i32>,
        decoder: Box<RowDecoder>,
        rows: RecordBatch,
        details: RowDetails,
    },
    /// The ranges of the partitions of a topic in which `split` has lost its position.
    Ranges {
        split: usize,
        loss: Loss,
        ranges: Vec<(usize, LogRange)>,
    },
}

pub(super) struct KafkaReader {
    settings: Settings,
    schema: SchemaRef,
    contents: Contents,
    /// Whether the other topics are still read after one is deleted.
    topics_may_vanish: bool,
    partitions: Vec<Partition>,
    /// Created at the first read, when the number of partitions is known.
    consumer: Option<Consumer>,
    /// `None` while `work` has it.
    decoder: Option<Box<RowDecoder>>,
    work: Option<BoxFuture<'static, Result<Done>>>,
}

impl KafkaReader {
    pub(super) fn new(settings: Settings, decoder: RowDecoder, topics_may_vanish: bool) -> Self {
        Self {
            settings,
            schema: decoder.schema(),
            contents: decoder.contents(),
            topics_may_vanish,
            partitions: Vec::new(),
            consumer: None,
            decoder: Some(Box::new(decoder)),
            work: None,
        }
    }

    fn connect(&mut self) {
        let consumer = Consumer::connect(self.settings.clone(), self.partitions.len());
        self.work = Some(async { Ok(Done::Connected(consumer.await?)) }.boxed());
    }

    fn complete(&mut self, done: Done) -> Result<Option<Fetch>> {
        match done {
            Done::Connected(mut consumer) => {
                for (split, partition) in self.partitions.iter_mut().enumerate() {
                    let position = &partition.position;
                    if !position.has_ended() {
                        consumer.assign(split, &position.partition, position.start())?;
                    }
                    (partition.stop, partition.may_have_more) = (None, false);
                    partition.has_vanished = false;
                    partition.awaits_id = partition.position.topic_id.is_some();
                }
                self.consumer = Some(consumer);
            }
            Done::Decoded { split, next_offset, leader_epoch, decoder, rows, details } => {
                self.decoder = Some(decoder);
                let position = &mut self.partitions[split].position;
                position.advance(next_offset);
                position.epoch = leader_epoch
                    .map(|leader_epoch| EpochOffset { offset: next_offset, leader_epoch });
                return Ok(Some(self.fetch(split, rows, details)));
            }
            Done::Ranges { split, loss, ranges } => {
                // An offset may be out of range before the new id of its topic is known.
                if loss != Loss::Recreated {
                    self.check_news()?;
                    if self.work.is_some() {
                        return Ok(None);
                    }
                }
                for (index, range) in ranges {
                    let position = &mut self.partitions[index].position;
                    if index == split || loss == Loss::Recreated {
                        reset(&self.settings, position, &range, loss)?;
                    } else if position.start().0 < *range.start() {
                        reset(&self.settings, position, &range, Loss::OutOfRange)?;
                    }
                }
                // A new consumer has none of the messages that were fetched at the old positions.
                self.connect();
            }
        }
        Ok(None)
    }

    fn fetch(&mut self, split: usize, rows: RecordBatch, details: RowDetails) -> Fetch {
        let is_last = self.partitions[split].position.has_ended();
        if let (true, Some(consumer)) = (is_last, &mut self.consumer) {
            consumer.unassign(split);
        }
        self.partitions[split].is_caught_up = self.lag(split) == Some(0);
        Fetch { split, rows, details, is_last }
    }

    fn empty_fetch(&mut self, split: usize) -> Fetch {
        self.fetch(split, RecordBatch::new_empty(self.schema.clone()), RowDetails::default())
    }

    /// Fails if the consumer has, and looks for topics that were created again.
    fn check_news(&mut self) -> Result<()> {
        let Some(news) = self.consumer.as_ref().and_then(Consumer::news) else { return Ok(()) };
        if let Some(failure) = news.failure {
            return Err(failure.into());
        }
        let (mut recreated, mut has_restarted) = (None, false);
        for (split, partition) in self.partitions.iter_mut().enumerate() {
            let Partition { position, awaits_id, has_seen_id, .. } = partition;
            let id = news.topic_ids.get(&*position.partition.topic);
            *awaits_id &= id.is_none() && !news.has_settled;
            let Some(id) = id else { continue };
            if position.topic_id.get_or_insert_with(|| id.clone()) == id {
                *has_seen_id = true;
            } else if self.topics_may_vanish && (*has_seen_id || position.is_deleted) {
                partition.restart(id);
                has_restarted = true;
            } else if !position.has_ended() {
                recreated = recreated.or(Some(split));
            }
        }
        if let Some(split) = recreated {
            self.look_up_ranges(split, Loss::Recreated);
        } else if has_restarted {
            self.connect();
        }
        Ok(())
    }

    fn look_up_ranges(&mut self, split: usize, loss: Loss) {
        let lost = self.partitions[split].position.clone();
        let positions = self.partitions.iter().map(|partition| &partition.position).enumerate();
        let (indices, ids): (Vec<_>, Vec<_>) = positions
            .filter(|(_, it)| it.partition.topic == lost.partition.topic && !it.has_ended())
            // A partition that was discovered in the new topic has lost nothing.
            .filter(|(_, it)| it.topic_id == lost.topic_id)
            .map(|(index, position)| (index, position.partition.clone()))
            .unzip();
        let settings = self.settings.clone();
        let work = async move {
            let found = Cluster::ask(&settings, move |cluster| ranges(cluster, &ids)).await;
            let problem = match loss {
                Loss::OutOfRange => "is out of range",
                Loss::Truncated(_) => "follows a truncation",
                Loss::Recreated => "belongs to a deleted topic",
            };
            let action =
                format!("replace {}, offset {}, which {problem}", lost.partition, lost.offset);
            let found = match found.map_err(|error| error.during(action)) {
                // The next consumer waits for the broker, and finds the loss again.
                Err(error) if error.kind() == ClientErrorKind::Transient => {
                    tracing::warn!("{error}; trying again");
                    Vec::new()
                }
                found => found?,
            };
            Ok(Done::Ranges { split, loss, ranges: indices.into_iter().zip(found).collect() })
        };
        self.work = Some(work.boxed());
    }

    /// Starts work on a split, or returns a fetch if only its lag or its end is to be reported.
    fn visit(&mut self, split: usize) -> Result<Option<Fetch>> {
        self.partitions[split].is_caught_up &= self.lag(split) == Some(0);
        loop {
            if let Some(stop) = self.partitions[split].stop.take() {
                self.apply(split, stop)?;
            }
            let position = &self.partitions[split].position;
            if self.work.is_some() {
                return Ok(None);
            } else if position.has_ended() {
                return Ok(Some(self.empty_fetch(split)));
            } else if self.partitions[split].awaits_id || self.partitions[split].has_vanished {
                break;
            }
            let (contents, limit) = (self.contents, position.end.unwrap_or(i64::MAX));
            let taken = self.consumer.as_mut().and_then(|it| it.take(split, contents, limit));
            let Some((messages, stop)) = taken else { break };
            self.partitions[split].stop = Some(stop);
            if !messages.offsets.is_empty() {
                return self.decode(split, messages).map(|()| None);
            }
        }
        match (self.log_end(split), self.partitions[split].has_vanished) {
            (LogEnd::Deleted, false) if self.topics_may_vanish => self.partitions[split].vanish(),
            (LogEnd::Deleted, false) => {
                let error =
                    ClientError::new(ClientErrorKind::Missing, "the topic has been deleted");
                self.apply(split, Stop::Failed(error))?;
            }
            (LogEnd::At(_), true) => self.connect(),
            _ => {}
        }
        let is_news = !self.partitions[split].is_caught_up && self.lag(split) == Some(0);
        Ok(is_news.then(|| self.empty_fetch(split)))
    }

    fn log_end(&self, split: usize) -> LogEnd {
        self.consumer.as_ref().map_or(LogEnd::Unknown, |consumer| consumer.log_end(split))
    }

    fn apply(&mut self, split: usize, stop: Stop) -> Result<()> {
        let partition = &mut self.partitions[split];
        match stop {
            Stop::Paused => {}
            Stop::Reached(offset) => {
                partition.position.advance(offset);
                partition.may_have_more = false;
            }
            Stop::OutOfRange => self.look_up_ranges(split, Loss::OutOfRange),
            Stop::Truncated(kept) => self.look_up_ranges(split, Loss::Truncated(kept)),
            Stop::Failed(error) => {
                let Position { partition: id, offset, .. } = &partition.position;
                let error = error.during(format_args!("read {id}, offset {offset}"));
                if error.kind() != ClientErrorKind::Transient {
                    return Err(error.into());
                } else if !std::mem::replace(&mut partition.has_warned, true) {
                    tracing::warn!("{error}; trying again");
                }
            }
        }
        Ok(())
    }

    fn decode(&mut self, split: usize, messages: Messages) -> Result<()> {
        let failed = || Error::Internal("a Kafka reader was used after it had failed".to_owned());
        let mut decoder = self.decoder.take().ok_or_else(failed)?;
        let partition = &mut self.partitions[split];
        (partition.may_have_more, partition.has_warned) = (true, false);
        partition.position.is_deleted = false;
        let id = partition.position.partition.clone();
        let next_offset = messages.offsets.last().map_or(0, |offset| offset + 1);
        let leader_epoch = messages.leader_epoch;
        let work = async move {
            let (rows, details) = decoder.decode(id, messages).await?;
            Ok(Done::Decoded { split, next_offset, leader_epoch, decoder, rows, details })
        };
        self.work = Some(work.boxed());
        Ok(())
    }
}

#[async_trait]
impl SourceReader for KafkaReader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let position = Position::parse(split)?;
        if let (false, Some(consumer)) = (position.has_ended(), &mut self.consumer) {
            consumer.assign(self.partitions.len(), &position.partition, position.start())?;
        }
        self.partitions.push(Partition {
            awaits_id: position.topic_id.is_some(),
            position,
            stop: None,
            may_have_more: false,
            is_caught_up: false,
            has_warned: false,
            has_seen_id: false,
            has_vanished: false,
        });
        Ok(())
    }

    async fn read(&mut self, wanted: &[usize]) -> Result<Fetch> {
        loop {
            while let Some(work) = &mut self.work {
                let done = work.await;
                self.work = None;
                if let Some(fetch) = self.complete(done?)? {
                    return Ok(fetch);
                }
            }
            self.check_news()?;
            for split in wanted {
                if self.work.is_none()
                    && let Some(fetch) = self.visit(*split)?
                {
                    return Ok(fetch);
                }
            }
            match self.consumer.as_ref().map(Consumer::changed) {
                _ if self.work.is_some() => {}
                Some(changed) => changed.await,
                None => self.connect(),
            }
        }
    }

    fn position(&self, split: usize) -> String {
        self.partitions[split].position.encode()
    }

    fn lag(&self, split: usize) -> Option<u64> {
        let Partition { position, may_have_more, has_vanished, .. } = &self.partitions[split];
        if position.has_ended() {
            return Some(0);
        }
        let consumer = self.consumer.as_ref()?;
        match consumer.log_end(split) {
            end if *has_vanished => (end == LogEnd::Deleted).then_some(0),
            LogEnd::Unknown => None,
            LogEnd::Deleted => Some(u64::from(consumer.is_ready(split))),
            LogEnd::At(log_end) => {
                // The end of the log is up to a second old.
                let at_least = i64::from(*may_have_more || consumer.is_ready(split));
                let end = log_end.min(position.end.unwrap_or(i64::MAX));
                Some((end - position.offset).max(at_least) as u64)
            }
        }
    }

    fn is_deleted(&self, split: usize) -> bool {
        self.partitions[split].has_vanished && self.log_end(split) == LogEnd::Deleted
    }

    fn confirmations(&self) -> Option<u64> {
        Some(self.consumer.as_ref().map_or(0, Consumer::confirmations))
    }

    fn obstacle(&self) -> Option<String> {
        self.consumer.as_ref()?.obstacle()
    }

    fn checkpoint_committed(&mut self, splits: &[Split]) {
        let option = self.settings.get("commit.offsets.on.checkpoint");
        let is_wanted = option.is_none_or(|value| value.eq_ignore_ascii_case("true"));
        let Some(consumer) =
            self.consumer.as_ref().filter(|_| is_wanted && has_group(&self.settings))
        else {
            return;
        };
        let positions = splits.iter().filter_map(|split| Position::parse(split).ok());
        let offsets: Vec<_> =
            positions.filter(|it| !it.is_deleted).map(|it| (it.partition, it.offset)).collect();
        if !offsets.is_empty() {
            consumer.commit(offsets);
        }
    }

    async fn close(&mut self) {
        if let Some(consumer) = &self.consumer {
            consumer.commits_finished().await;
        }
    }

    fn memory_bytes(&self) -> usize {
        self.consumer.as_ref().map_or(0, Consumer::memory_bytes)
    }
}
