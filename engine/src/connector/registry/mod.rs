//! The table of connectors: their names, options, capabilities and constructors.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::logical_expr::Expr;

use super::blackhole::BlackholeSink;
use super::datagen::{self, DatagenSource};
use super::filesystem::{self, FilesystemSink, FilesystemSource};
use super::nexmark::{self, NexmarkSource};
use super::options::{OptionError, OptionResult, OptionSubject, suggest};
use super::print::{self, PrintSink};
use super::system::{self, SystemSource};
use super::values::{self, ValuesSource};
use super::{ConnectorContext, SinkMode, SinkRef, Source, SourceRef, TableOptions};
use crate::graph::{ChangelogMode, SinkSpec, SinkTarget, SourceSpec};
use crate::storage::Storage;
use crate::time::SimulatedClock;
use crate::{Error, OperatorId, Result};

/// The capabilities of a table's connector, for the planner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectorInfo {
    /// Whether the table can be read.
    pub source: bool,
    /// The changes that the table accepts, or `None` if it cannot be written.
    pub sink: Option<SinkMode>,
    /// Whether the table is bounded.
    pub bounded: bool,
    /// Whether a lookup join may load the whole table into memory.
    pub lookup: bool,
}

/// The properties of a connector that do not depend on a table.
struct Entry {
    name: &'static str,
    options: &'static [&'static str],
    /// Prefixes of further options, such as `fields.`.
    prefixes: &'static [&'static str],
    source: Option<MakeSource>,
    sink: Option<(SinkMode, MakeSink)>,
    /// Whether the source accepts a filter for pushdown.
    enforces: Option<fn(&TableOptions, &Expr) -> bool>,
    /// Whether two tables may share data.
    overlap: Option<fn(&Options, &Options) -> bool>,
    /// Whether the sink needs watermarks.
    awaits_watermark: Option<fn(&Options) -> bool>,
    /// Whether a table can be read only once.
    is_read_once: Option<fn(&Options) -> bool>,
}

type Options = BTreeMap<String, String>;
type MakeSource = fn(&SourceSpec, &ConnectorContext) -> OptionResult<SourceRef>;
type MakeSink = fn(&SinkSpec, &ConnectorContext) -> OptionResult<SinkRef>;

/// All connectors, in the order of their names.
const ENTRIES: &[Entry] = &[
    Entry {
        name: "blackhole",
        options: &[],
        prefixes: &[],
        source: None,
        sink: Some((SinkMode::Changelog, |_, _| Ok(Arc::new(BlackholeSink::default())))),
        enforces: None,
        overlap: None,
        awaits_watermark: None,
        is_read_once: None,
    },
    Entry {
        name: "datagen",
        options: datagen::OPTIONS,
        prefixes: &[datagen::FIELD_OPTIONS_PREFIX],
        source: Some(|spec, context| shared_source(DatagenSource::from_spec(spec, context))),
        sink: None,
        enforces: None,
        overlap: None,
        awaits_watermark: None,
        is_read_once: None,
    },
    Entry {
        name: "filesystem",
        options: filesystem::OPTIONS,
        prefixes: filesystem::PREFIXES,
        source: Some(|spec, context| shared_source(FilesystemSource::from_spec(spec, context))),
        sink: Some((SinkMode::Insert, |spec, context| {
            Ok(Arc::new(FilesystemSink::new(spec, context)?))
        })),
        enforces: Some(filesystem::enforces),
        overlap: Some(filesystem::overlap),
        awaits_watermark: Some(filesystem::awaits_watermark),
        is_read_once: Some(filesystem::is_read_once),
    },
    Entry {
        name: "nexmark",
        options: nexmark::OPTIONS,
        prefixes: &[],
        source: Some(|spec, context| shared_source(NexmarkSource::from_spec(spec, context))),
        sink: None,
        enforces: Some(|_, filter| nexmark::enforces(filter)),
        overlap: None,
        awaits_watermark: None,
        is_read_once: None,
    },
    Entry {
        name: "print",
        options: print::OPTIONS,
        prefixes: &[],
        source: None,
        sink: Some((SinkMode::Changelog, |spec, _| {
            Ok(Arc::new(PrintSink::from_options(target_options(spec)?, spec.upsert_key.clone())?))
        })),
        enforces: None,
        overlap: None,
        awaits_watermark: None,
        is_read_once: None,
    },
    Entry {
        name: "system",
        options: system::OPTIONS,
        prefixes: &[],
        source: Some(|spec, context| shared_source(SystemSource::from_spec(spec, context))),
        sink: None,
        enforces: Some(system::enforces),
        overlap: None,
        awaits_watermark: None,
        is_read_once: None,
    },
    Entry {
        name: "values",
        options: values::OPTIONS,
        prefixes: &[],
        source: Some(|spec, context| shared_source(ValuesSource::from_spec(spec, context))),
        sink: None,
        enforces: None,
        overlap: None,
        awaits_watermark: None,
        is_read_once: None,
    },
];

fn shared_source(source: OptionResult<impl Source + 'static>) -> OptionResult<SourceRef> {
    source.map(|source| Arc::new(source) as SourceRef)
}

/// Returns the names of all connectors.
pub fn names() -> impl Iterator<Item = &'static str> {
    ENTRIES.iter().map(|entry| entry.name)
}

/// Validates a table definition and returns its connector's capabilities. Reads no data.
///
/// # Errors
/// `Invalid` if the connector does not exist, or an option is unknown, missing or invalid.
pub fn describe(connector: &str, table: &TableOptions) -> Result<ConnectorInfo> {
    Ok(validate(connector, table)?)
}

/// Does the same as [`describe`], with an error that says which option or column is invalid.
///
/// # Errors
/// The connector does not exist, or it rejects an option or a column.
pub fn validate(connector: &str, table: &TableOptions) -> Result<ConnectorInfo, OptionError> {
    let entry = find(connector)?;
    check_options(entry, table)?;
    let context =
        ConnectorContext { storage: Storage::default(), clock: Arc::new(SimulatedClock::new(0)) };
    let mut info = ConnectorInfo {
        source: entry.source.is_some(),
        sink: entry.sink.map(|(mode, _)| mode),
        bounded: false,
        lookup: false,
    };
    if let Some(make) = entry.source {
        info.bounded = make(&source_spec(connector, table), &context)?.bounded();
        info.lookup = info.bounded;
    } else if let Some((_, make)) = entry.sink {
        make(&sink_spec(connector, table), &context)?;
    }
    Ok(info)
}

/// Returns whether `filter` can be pushed down: the source applies it exactly if it is in
/// [`SourceSpec::filters`].
#[must_use]
pub fn enforces(connector: &str, table: &TableOptions, filter: &Expr) -> bool {
    hook(connector, |entry| entry.enforces).is_some_and(|enforces| enforces(table, filter))
}

/// Returns whether a table's sink needs the watermark of its input.
#[must_use]
pub fn awaits_watermark(connector: &str, options: &BTreeMap<String, String>) -> bool {
    hook(connector, |entry| entry.awaits_watermark).is_some_and(|awaits| awaits(options))
}

/// Returns whether a table cannot be replayed, so that a job that reads it cannot be restored.
#[must_use]
pub fn is_read_once(connector: &str, options: &BTreeMap<String, String>) -> bool {
    hook(connector, |entry| entry.is_read_once).is_some_and(|is_read_once| is_read_once(options))
}

/// Returns whether rows written to one table may be read from the other, judging by their options.
#[must_use]
pub fn overlap(
    connector: &str,
    one: &BTreeMap<String, String>,
    other: &BTreeMap<String, String>,
) -> bool {
    hook(connector, |entry| entry.overlap).is_some_and(|overlap| overlap(one, other))
}

/// Creates the source of a table.
///
/// # Errors
/// `Invalid` if the connector does not exist, has no source, or rejects the options.
pub fn source(spec: &SourceSpec, context: &ConnectorContext) -> Result<SourceRef> {
    let make = find(&spec.connector)?.source.ok_or_else(|| {
        let SourceSpec { table, connector, .. } = spec;
        Error::Invalid(format!(
            "table '{table}' cannot be read: connector '{connector}' only writes"
        ))
    })?;
    Ok(make(spec, context)?)
}

/// Creates the sink of a table.
///
/// # Errors
/// `Invalid` if the connector does not exist, has no sink, or rejects the options.
pub fn sink(spec: &SinkSpec, context: &ConnectorContext) -> Result<SinkRef> {
    let SinkTarget::Connector { connector, .. } = &spec.target else {
        return Err(not_the_client());
    };
    let (_, make) = find(connector)?.sink.ok_or_else(|| {
        let table = &spec.table;
        Error::Invalid(format!(
            "table '{table}' cannot be written: connector '{connector}' only reads"
        ))
    })?;
    Ok(make(spec, context)?)
}

fn target_options(spec: &SinkSpec) -> Result<&BTreeMap<String, String>> {
    match &spec.target {
        SinkTarget::Connector { options, .. } => Ok(options),
        SinkTarget::Client => Err(not_the_client()),
    }
}

fn not_the_client() -> Error {
    Error::Internal("the client's sink is not a connector".to_owned())
}

fn find(connector: &str) -> OptionResult<&'static Entry> {
    ENTRIES.iter().find(|entry| entry.name == connector).ok_or_else(|| {
        let suggestion = suggest(connector, names());
        let known = format!(", only {}", names().collect::<Vec<_>>().join(", "));
        let detail = if suggestion.is_some() { "" } else { &known };
        let message = format!("there is no connector '{connector}'{detail}");
        OptionError::new(OptionSubject::Connector, message).with_suggestion(suggestion)
    })
}

/// Returns an optional function of a connector's entry.
fn hook<F>(connector: &str, of: fn(&Entry) -> Option<F>) -> Option<F> {
    find(connector).ok().and_then(of)
}

fn check_options(entry: &Entry, table: &TableOptions) -> OptionResult<()> {
    let known = |key: &str| {
        key == super::POSITIONS
            || entry.options.contains(&key)
            || entry.prefixes.iter().any(|prefix| key.starts_with(prefix))
    };
    let Some(unknown) = table.options.keys().find(|key| *key != super::DIALECT && !known(key))
    else {
        return Ok(());
    };
    let suggestion = suggest(unknown, entry.options.iter().copied());
    let detail = match suggestion {
        Some(_) => String::new(),
        None if entry.options.is_empty() => " and takes none".to_owned(),
        None => format!(", only {}", entry.options.join(", ")),
    };
    Err(OptionError::unknown_key(entry.name, unknown, detail).with_suggestion(suggestion))
}

fn source_spec(connector: &str, table: &TableOptions) -> SourceSpec {
    SourceSpec {
        id: OperatorId(0),
        table: table.table.clone(),
        connector: connector.to_owned(),
        options: table.options.clone(),
        table_schema: Arc::clone(&table.table_schema),
        schema: Arc::clone(&table.table_schema),
        filters: Vec::new(),
        limit: None,
        prepare: Vec::new(),
        watermark: None,
        query: None,
    }
}

fn sink_spec(connector: &str, table: &TableOptions) -> SinkSpec {
    SinkSpec {
        id: OperatorId(0),
        table: table.table.clone(),
        target: SinkTarget::Connector {
            connector: connector.to_owned(),
            options: table.options.clone(),
            overwrite: false,
            partition_by: table.partition_by.clone(),
            primary_key: table.primary_key.clone(),
        },
        schema: Arc::clone(&table.table_schema),
        changelog: ChangelogMode::AppendOnly,
        upsert_key: None,
    }
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::{DataType, Field, Schema};
    use datafusion::prelude::{col, lit};

    use super::*;

    fn table(options: &[(&str, &str)]) -> TableOptions {
        TableOptions {
            table: "t".to_owned(),
            options: options.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(),
            table_schema: Arc::new(Schema::new(vec![Field::new(
                "event_type",
                DataType::Int32,
                true,
            )])),
            partition_by: Vec::new(),
            primary_key: Vec::new(),
        }
    }

    fn refusal(connector: &str, options: &[(&str, &str)]) -> String {
        describe(connector, &table(options)).unwrap_err().to_string()
    }

    #[test]
    fn connectors_tell_what_they_can_do() {
        let files = table(&[("path", "file:///a"), ("format", "csv")]);
        assert_eq!(
            describe("filesystem", &files).unwrap(),
            ConnectorInfo {
                source: true,
                sink: Some(SinkMode::Insert),
                bounded: true,
                lookup: true
            }
        );
        let info = describe("nexmark", &table(&[])).unwrap();
        assert!(info.source && info.sink.is_none() && !info.bounded);
        assert!(describe("nexmark", &table(&[("events", "10")])).unwrap().bounded);
    }

    #[test]
    fn unknown_names_are_refused_with_a_suggestion() {
        assert_eq!(
            refusal("file-system", &[]),
            "there is no connector 'file-system'; did you mean 'filesystem'?"
        );
        assert_eq!(
            refusal("filesystem", &[("path", "file:///a"), ("format", "csv"), ("csv.heade", "no")]),
            "connector 'filesystem' has no option 'csv.heade'; did you mean 'csv.header'?"
        );
        assert_eq!(
            refusal("blackhole", &[("path", "/a")]),
            "connector 'blackhole' has no option 'path' and takes none"
        );
        assert!(refusal("xyz", &[]).starts_with("there is no connector 'xyz', only blackhole, "));
    }

    #[test]
    fn missing_and_wrong_options_are_refused() {
        assert_eq!(
            refusal("filesystem", &[("format", "csv")]),
            "connector 'filesystem' needs the option 'path'"
        );
        assert_eq!(
            refusal("filesystem", &[("path", "file:///a"), ("format", "xml")]),
            "option 'format' = 'xml': expected csv, json or parquet"
        );
        assert_eq!(
            refusal("filesystem", &[("path", "file:///a"), ("format", "csvv")]),
            "option 'format' = 'csvv': expected csv, json or parquet; did you mean 'csv'?"
        );
        assert!(refusal("nexmark", &[("events", "many")]).contains("'events' = 'many'"));
    }

    #[test]
    fn errors_name_the_option_or_column_that_they_are_about() {
        let error = |connector, options| validate(connector, &table(options)).unwrap_err();
        let misspelled = error("nexmark", &[("event", "1")]);
        assert_eq!(misspelled.subject, OptionSubject::UnknownKey("event".into()));
        assert_eq!(misspelled.suggestion.as_deref(), Some("events"));
        assert_eq!(misspelled.message, "connector 'nexmark' has no option 'event'");
        let invalid = error("nexmark", &[("events", "many")]);
        assert_eq!(invalid.subject, OptionSubject::Value("events".into()));
        assert_eq!(error("values", &[]).subject, OptionSubject::MissingKey("rows".into()));
        assert_eq!(error("xyz", &[]).subject, OptionSubject::Connector);

        let table_schema = Arc::new(Schema::new(vec![Field::new("x", DataType::Int32, true)]));
        let column = validate("nexmark", &TableOptions { table_schema, ..table(&[]) });
        assert_eq!(column.unwrap_err().subject, OptionSubject::Column("x".into()));
    }

    #[test]
    fn only_promised_filters_are_enforced() {
        let filter = col("event_type").eq(lit(2));
        assert!(enforces("nexmark", &table(&[]), &filter));
        assert!(!enforces("filesystem", &table(&[]), &filter));
        assert!(!enforces("nexmark", &table(&[]), &col("event_type").gt(lit(2))));
    }

    #[test]
    fn options_of_columns_are_known_by_their_prefix() {
        let options = [("fields.event_type.min", "1"), ("fields.event_type.max", "2")];
        assert!(!describe("datagen", &table(&options)).unwrap().bounded);
        assert!(refusal("datagen", &[("fields.other.min", "1")]).contains("fields.other.min"));
    }

    #[test]
    fn a_table_that_cannot_be_written_is_named() {
        let context = ConnectorContext {
            storage: Storage::default(),
            clock: Arc::new(SimulatedClock::new(0)),
        };
        let spec = sink_spec("nexmark", &TableOptions { options: BTreeMap::new(), ..table(&[]) });
        assert_eq!(
            sink(&spec, &context).unwrap_err().to_string(),
            "table 't' cannot be written: connector 'nexmark' only reads"
        );
    }
}
