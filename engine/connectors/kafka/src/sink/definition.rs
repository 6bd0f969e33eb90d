//! The definition of a table as its sink sees it.

use std::time::Duration;

use rainstorm_core::Result;
use rainstorm_core::connector::{ConnectorContext, SINK_DEAD_LETTER_TABLE};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::option::{OptionError, OptionResult, OptionSubject, Options};

use crate::client::Settings;
use crate::metadata;
use crate::options::sink::{
    BUFFER_FLUSH_INTERVAL, BUFFER_FLUSH_MAX_ROWS, DELIVERY_GUARANTEE, PARTITIONER, SEMANTIC,
    TRANSACTION_NAMING_STRATEGY,
};
use crate::table::{KafkaTable, TableKind, Topics};

/// What a failure may do to a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Guarantee {
    /// It may be lost or written again.
    None,
    /// It may be written again.
    AtLeastOnce,
    /// Neither.
    ExactlyOnce,
}

/// How messages are assigned to partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Partitioner {
    /// As in Java: by the murmur2 hash of the key, or else a batch at a time.
    Default,
    /// Each subtask writes to one partition.
    Fixed,
    /// Each message goes to the next partition.
    RoundRobin,
}

/// When the buffer of an upsert sink is flushed.
#[derive(Debug, Clone, Copy)]
pub(super) struct BufferFlush {
    pub(super) keys_max: usize,
    pub(super) interval: Duration,
}

/// A validated sink.
#[derive(Debug)]
pub(super) struct SinkTable {
    pub(super) name: String,
    pub(super) kafka: KafkaTable,
    pub(super) context: ConnectorContext,
    pub(super) guarantee: Guarantee,
    pub(super) partitioner: Partitioner,
    pub(super) buffer: Option<BufferFlush>,
    pub(super) has_dead_letters: bool,
}

impl SinkTable {
    pub(super) fn parse(
        kind: TableKind,
        spec: &SinkSpec,
        context: &ConnectorContext,
    ) -> OptionResult<Self> {
        let refusal = |reason: &str| {
            let message = format!("table '{}' cannot be written: {reason}", spec.table);
            Err(OptionError::new(OptionSubject::Connector, message))
        };
        let SinkTarget::Connector { options, primary_key, overwrite: false, .. } = &spec.target
        else {
            return refusal("a topic does not support INSERT OVERWRITE");
        };
        let kafka = KafkaTable::parse(kind, options, &spec.schema, primary_key)?;
        if kafka.topics.single().is_none() && kafka.layout.index_of(metadata::TOPIC).is_none() {
            return refusal(
                "it has several topics, so it needs a column that chooses one, such as \
                 `topic` STRING METADATA",
            );
        }
        kafka.options.choice(&TRANSACTION_NAMING_STRATEGY)?;
        Ok(Self {
            name: spec.table.clone(),
            context: context.clone(),
            guarantee: guarantee(&kafka.options)?,
            partitioner: partitioner(&kafka)?,
            buffer: buffer(&kafka.options)?,
            has_dead_letters: kafka.options.is_set(&SINK_DEAD_LETTER_TABLE),
            kafka,
        })
    }

    /// Returns the topics that the table names, which are none if it has a pattern.
    pub(super) fn listed_topics(&self) -> &[String] {
        match &self.kafka.topics {
            Topics::List(names) => names,
            Topics::Pattern(_) => &[],
        }
    }

    /// Resolves the properties for a new connection.
    pub(super) async fn settings(&self) -> Result<Settings> {
        Settings::resolve(&self.kafka.properties, &self.context.storage).await
    }
}

fn guarantee(options: &Options) -> OptionResult<Guarantee> {
    let (new, old) = (options.choice(&DELIVERY_GUARANTEE)?, options.choice(&SEMANTIC)?);
    if old.is_some() && options.is_set(&DELIVERY_GUARANTEE) && old != new {
        return Err(options.error(&SEMANTIC, "contradicts 'sink.delivery-guarantee'"));
    }
    Ok(match old.or(new) {
        Some("exactly-once") => Guarantee::ExactlyOnce,
        Some("none") => Guarantee::None,
        _ => Guarantee::AtLeastOnce,
    })
}

fn partitioner(table: &KafkaTable) -> OptionResult<Partitioner> {
    let name = table.options.string(&PARTITIONER).unwrap_or_default().trim();
    let has_key = table.key.is_some();
    match name.to_ascii_lowercase().as_str() {
        // In another partition, a retraction could overtake its row.
        "default" if table.value.format.has_changes() && !has_key => Ok(Partitioner::Fixed),
        "default" => Ok(Partitioner::Default),
        "fixed" => Ok(Partitioner::Fixed),
        "round-robin" if has_key => Err(table
            .options
            .error(&PARTITIONER, "= 'round-robin' cannot be used with 'key.fields'")),
        "round-robin" => Ok(Partitioner::RoundRobin),
        _ if name.contains('.') => {
            let problem = format!(
                "= '{name}': a Java class cannot be loaded; use default, fixed or round-robin"
            );
            Err(table.options.error(&PARTITIONER, problem))
        }
        _ => Err(table.options.invalid(&PARTITIONER, "one of default, fixed, round-robin")),
    }
}

fn buffer(options: &Options) -> OptionResult<Option<BufferFlush>> {
    let keys_max = options.integer(&BUFFER_FLUSH_MAX_ROWS)?.unwrap_or(0);
    let interval = options.duration(&BUFFER_FLUSH_INTERVAL)?.unwrap_or_default();
    if (keys_max == 0) != interval.is_zero() {
        let problem = "and 'sink.buffer-flush.interval' must both be greater than 0, or both be 0";
        return Err(options.error(&BUFFER_FLUSH_MAX_ROWS, problem));
    }
    Ok((keys_max > 0).then_some(BufferFlush { keys_max, interval }))
}
