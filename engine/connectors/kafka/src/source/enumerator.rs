//! Lists the partitions of a table.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use rainstorm_core::connector::{
    ConnectorContext, SourceReader, SourceRef, Split, SplitEnumerator, enumerated,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::OptionResult;
use rainstorm_core::{Error, Result};

use super::decoder::RowDecoder;
use super::offsets::initial_positions;
use super::position::Position;
use super::reader::KafkaReader;
use super::scan::{Bound, Scan};
use crate::client::{ClientError, ClientErrorKind, ClientResult, Cluster, PartitionId, Settings};
use crate::table::{KafkaTable, TableKind, Topics};

/// Creates the source of a table.
pub(crate) fn create(
    kind: TableKind,
    spec: &SourceSpec,
    context: &ConnectorContext,
) -> OptionResult<SourceRef> {
    let primary_key = spec.request().primary_key;
    let table = KafkaTable::parse(kind, &spec.options, &spec.table_schema, &primary_key)?;
    let scan = Scan::parse(&table)?;
    scan.check_group(&table)?;
    // This validates the formats' options and the columns while planning.
    RowDecoder::new(&table, &spec.schema, context)?;
    let (schema, context) = (Arc::clone(&spec.schema), context.clone());
    Ok(enumerated(Arc::new(KafkaEnumerator { table, scan, schema, context })))
}

#[derive(Debug)]
struct KafkaEnumerator {
    table: KafkaTable,
    scan: Scan,
    schema: SchemaRef,
    context: ConnectorContext,
}

impl KafkaEnumerator {
    async fn settings(&self) -> Result<Settings> {
        Settings::resolve(&self.table.properties, &self.context.storage).await
    }

    async fn splits(&self, scan: Scan) -> Result<Vec<Split>> {
        let settings = self.settings().await?;
        let (topics, own_settings) = (self.table.topics.clone(), settings.clone());
        let positions = Cluster::ask(&settings, move |cluster| {
            let action = |what: &str| format!("read {what} at {}", own_settings.brokers());
            let partitions = partitions(cluster, &topics, action)?;
            initial_positions(cluster, &own_settings, &scan, &partitions).map_err(|error| {
                let error = error.during(action(&topics.to_string()));
                // A matching topic was deleted after it had been listed.
                if error.kind() == ClientErrorKind::Missing && matches!(topics, Topics::Pattern(_))
                {
                    return ClientError::new(ClientErrorKind::Transient, error.to_string());
                }
                error
            })
        });
        Ok(positions.await?.iter().map(Position::to_split).collect())
    }
}

fn partitions(
    cluster: &Cluster,
    topics: &Topics,
    action: impl Fn(&str) -> String,
) -> ClientResult<Vec<PartitionId>> {
    let Topics::List(names) = topics else {
        let partitions = cluster.matching_partitions(|topic| topics.contains(topic));
        return partitions.map_err(|error| error.during(action(&topics.to_string())));
    };
    let mut partitions = Vec::new();
    for name in names {
        let failed = || action(&format!("topic {name}"));
        partitions.extend(cluster.partitions(name).map_err(|error| error.during(failed()))?);
    }
    Ok(partitions)
}

#[async_trait]
impl SplitEnumerator for KafkaEnumerator {
    fn bounded(&self) -> bool {
        self.scan.end.is_some()
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let splits = self.splits(self.scan.clone()).await?;
        if splits.is_empty() {
            tracing::warn!("none of {} exists", self.table.topics);
        }
        Ok(splits)
    }

    fn discovery_interval(&self) -> Option<Duration> {
        self.scan.discovery_interval
    }

    async fn discover(&self) -> Result<Vec<Split>> {
        let scan = Scan { start: Bound::Earliest, end: None, discovery_interval: None };
        // A broker that has just started may not know every topic and user. The reader reports the
        // problems that last.
        self.splits(scan).await.map_err(|error| match error {
            Error::External { message, .. } => Error::External { message, is_transient: true },
            other => other,
        })
    }

    async fn offsets(&self) -> Result<BTreeMap<String, Range<u64>>> {
        let scan = Scan { end: Some(Bound::Latest), ..self.scan.clone() };
        let range = |split: Split| {
            let Position { offset, end, .. } = Position::parse(&split)?;
            Ok((split.id, offset as u64..end.unwrap_or(offset) as u64))
        };
        self.splits(scan).await?.into_iter().map(range).collect()
    }

    fn next_offset(&self, split: &Split) -> Option<u64> {
        Position::parse(split).ok().filter(|it| !it.is_deleted).map(|it| it.offset as u64)
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        let decoder = RowDecoder::new(&self.table, &self.schema, &self.context)?;
        let topics_may_vanish = matches!(self.table.topics, Topics::Pattern(_)) && !self.bounded();
        Ok(Box::new(KafkaReader::new(self.settings().await?, decoder, topics_may_vanish)))
    }
}
