//! The two connectors.

use std::collections::BTreeMap;

use rainstorm_core::connector::capability::{Extensions, ReadEffects};
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, FormatSlot, SinkMode, SinkRef, SourceMode,
    SourceRef, TableOptions,
};
use rainstorm_core::graph::{SinkSpec, SourceSpec};
use rainstorm_core::option::{
    MetadataColumn, OptionError, OptionResult, OptionSpec, OptionSubject, Options,
};

use crate::client::Properties;
use crate::options::{KEY_SLOT, SHORT_VALUE_SLOT, TOPIC, TOPIC_PATTERN, VALUE_SLOT, scan};
use crate::refused_rows::with_dead_letters;
use crate::table::{KafkaTable, TableKind, Topics, value_format};
use crate::{metadata, options, sink, source};

type Values = BTreeMap<String, String>;

/// The connector `kafka`: a message holds rows, or changes if its format has them.
#[derive(Debug, Clone, Copy)]
pub struct Kafka;

/// The connector `upsert-kafka`: a message replaces the row with its key, and a message without a
/// value deletes it.
#[derive(Debug, Clone, Copy)]
pub struct UpsertKafka;

impl Connector for Kafka {
    fn name(&self) -> &'static str {
        TableKind::Plain.connector()
    }

    fn options(&self) -> &'static [OptionSpec] {
        &options::KAFKA
    }

    fn formats(&self) -> &'static [FormatSlot] {
        &[SHORT_VALUE_SLOT, KEY_SLOT, VALUE_SLOT]
    }

    fn metadata(&self, options: &Values) -> Vec<MetadataColumn> {
        metadata::columns(value_format(TableKind::Plain, &Options::new(options)))
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        describe(TableKind::Plain, table)
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        source::create(TableKind::Plain, spec, context)
    }

    fn identifies_data(&self, key: &str) -> bool {
        identifies_data(key)
    }

    fn affects_rows(&self, key: &str, options: &Values) -> bool {
        affects_rows(key, options)
    }

    fn warnings(&self, options: &Values) -> Vec<String> {
        warnings(TableKind::Plain, options)
    }

    fn overlap(&self, one: &Values, other: &Values) -> bool {
        overlap(TableKind::Plain, one, other)
    }

    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
        Ok(with_dead_letters(sink::create(TableKind::Plain, spec, context)?, spec))
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { read_effects: self, ..Extensions::default() }
    }
}

impl ReadEffects for Kafka {
    fn effect_of_reading(&self, options: &Values) -> Option<String> {
        commits_to_group(options)
    }
}

impl Connector for UpsertKafka {
    fn name(&self) -> &'static str {
        TableKind::Upsert.connector()
    }

    fn options(&self) -> &'static [OptionSpec] {
        &options::UPSERT_KAFKA
    }

    fn formats(&self) -> &'static [FormatSlot] {
        &[KEY_SLOT, VALUE_SLOT]
    }

    fn metadata(&self, options: &Values) -> Vec<MetadataColumn> {
        metadata::columns(value_format(TableKind::Upsert, &Options::new(options)))
    }

    fn refusal(&self, key: &str, _options: &Values) -> Option<OptionError> {
        let reason = match key {
            "format" => "; set 'key.format' and 'value.format'",
            "key.fields" => ": the key of its messages is the PRIMARY KEY",
            _ if key.starts_with("scan.startup.") => {
                ": it reads from the earliest offset, because it needs the row of every key"
            }
            _ => return None,
        };
        Some(OptionError::unknown_key(self.name(), key, reason))
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        describe(TableKind::Upsert, table)
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        source::create(TableKind::Upsert, spec, context)
    }

    fn identifies_data(&self, key: &str) -> bool {
        identifies_data(key)
    }

    fn affects_rows(&self, key: &str, options: &Values) -> bool {
        affects_rows(key, options)
    }

    fn warnings(&self, options: &Values) -> Vec<String> {
        warnings(TableKind::Upsert, options)
    }

    fn overlap(&self, one: &Values, other: &Values) -> bool {
        overlap(TableKind::Upsert, one, other)
    }

    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
        Ok(with_dead_letters(sink::create(TableKind::Upsert, spec, context)?, spec))
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions { read_effects: self, ..Extensions::default() }
    }
}

impl ReadEffects for UpsertKafka {
    fn effect_of_reading(&self, options: &Values) -> Option<String> {
        commits_to_group(options)
    }
}

fn describe(kind: TableKind, definition: &TableOptions) -> OptionResult<Capabilities> {
    let TableOptions { options, table_schema, primary_key, .. } = definition;
    let table = KafkaTable::parse(kind, options, table_schema, primary_key)?;
    let format = table.value.format;
    let (source, sink) = match kind {
        TableKind::Upsert => (SourceMode::Upsert, SinkMode::Upsert),
        TableKind::Plain if format.has_changes() => (SourceMode::Changelog, SinkMode::Changelog),
        TableKind::Plain if primary_key.is_empty() => (SourceMode::Insert, SinkMode::Insert),
        TableKind::Plain => {
            let message = format!(
                "connector 'kafka' with format '{}' cannot keep a PRIMARY KEY unique: use \
                 connector 'upsert-kafka', or remove the key",
                format.name()
            );
            return Err(OptionError::new(OptionSubject::Connector, message));
        }
    };
    let bounded = source::validate(&table)?;
    Ok(Capabilities { source: Some(source), sink: Some(sink), bounded })
}

/// The ends of a bounded scan count, because positions store them. The addresses of the brokers,
/// the formats and the start do not: a job resumes at its offsets after they have changed.
fn identifies_data(key: &str) -> bool {
    [TOPIC, TOPIC_PATTERN, scan::BOUNDED_MODE, scan::BOUNDED_OFFSETS, scan::BOUNDED_TIMESTAMP]
        .iter()
        .any(|option| option.key == key)
}

/// Only a bounded scan waits for an earlier INSERT into its topic. An unbounded one runs beside it.
fn overlap(kind: TableKind, read: &Values, written: &Values) -> bool {
    let (read, written) = (Options::new(read), Options::new(written));
    let is_bounded =
        read.choice(&scan::BOUNDED_MODE).is_ok_and(|it| it != scan::BOUNDED_MODE.default);
    let is_read = |topic| Topics::parse(kind, &read).is_ok_and(|topics| topics.contains(topic));
    is_bounded
        && read.string(&options::BOOTSTRAP_SERVERS) == written.string(&options::BOOTSTRAP_SERVERS)
        && written.list(&TOPIC).into_iter().any(is_read)
}

fn affects_rows(key: &str, values: &Values) -> bool {
    let options = Options::new(values);
    if key == scan::DISCOVERY_INTERVAL.key {
        let interval = options.duration(&scan::DISCOVERY_INTERVAL);
        return interval.ok().flatten().is_none_or(|interval| interval.is_zero());
    }
    match key.strip_prefix("properties.") {
        None
        | Some(
            "auto.offset.reset"
            | "bootstrap.servers"
            | "isolation.level"
            | "metadata.broker.list"
            | "topic.blacklist",
        ) => true,
        Some("group.id") => [&scan::STARTUP_MODE, &scan::BOUNDED_MODE].iter().any(|mode| {
            matches!(options.choice(mode), Ok(Some("group-offsets" | "specific-offsets")))
        }),
        // A pattern matches only the topics that the user may see.
        Some(name) => {
            options.is_set(&TOPIC_PATTERN)
                && (name.starts_with("sasl.") || name.starts_with("ssl."))
        }
    }
}

fn warnings(kind: TableKind, options: &Values) -> Vec<String> {
    let properties = Properties::parse(kind.connector(), &Options::new(options));
    properties.map_or_default(|properties| properties.warnings().to_vec())
}

/// Describes the commits of a source that has a consumer group.
fn commits_to_group(options: &Values) -> Option<String> {
    let commits = options.get("properties.commit.offsets.on.checkpoint");
    let commits = commits.is_none_or(|value| value.eq_ignore_ascii_case("true"));
    let group = options.get("properties.group.id").filter(|_| commits)?;
    Some(format!("commits offsets to Kafka's consumer group '{group}'"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_affects_the_rows_only_if_its_offsets_are_used() {
        let latest = Values::from([("scan.startup.mode".to_owned(), "latest-offset".to_owned())]);
        assert!(affects_rows("properties.group.id", &Values::new()));
        assert!(!affects_rows("properties.group.id", &latest));
        assert!(!affects_rows("properties.client.id", &latest));
        assert!(affects_rows("properties.isolation.level", &latest));
    }
}
