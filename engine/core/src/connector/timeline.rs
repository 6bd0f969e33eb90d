//! What the planner, the connectors and the leader say to each other about managed relations.
//!
//! A *managed relation* is a table without a connector, an `http` table or a materialized view. It
//! is identified by the URL of its directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use serde::{Deserialize, Serialize};

use super::files::DEFAULT_CONNECTOR;
use super::options::has_order_columns;
use crate::graph::{ChangelogMode, SinkRequest, SinkSpec, SinkTarget};
use crate::time::TimestampMs;
use crate::{Error, OperatorId, Result};

type Values = BTreeMap<String, String>;

/// The directory that holds the directories of tables without a connector and of views.
pub const DIRECTORY: &str = "sdfs:///tables";
/// The keys under which a [`ManagedScan`], a [`Cursor`], a [`DeltaInput`] and a [`ManagedSink`] are encoded
/// among options.
const SCAN: &str = "managed scan";
const CURSOR: &str = "managed cursor";
const DELTA_INPUT: &str = "managed delta input";
const SINK: &str = "managed sink";

/// A moment of the timeline: microseconds since 1970 by the leader's clock, or later.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Later than every timestamp that is issued.
    pub const MAX: Self = Self(u64::MAX);

    /// Returns the first timestamp of a millisecond.
    pub fn from_ms(time: TimestampMs) -> Self {
        Self((time.max(0) as u64).saturating_mul(1000))
    }

    /// Returns its wall-clock time.
    pub fn ms(self) -> TimestampMs {
        (self.0 / 1000) as TimestampMs
    }

    /// Returns how far it is ahead of a clock, unless that is within the usual skew between nodes.
    #[doc(hidden)]
    #[must_use]
    pub fn lead(self, now: TimestampMs) -> Option<std::time::Duration> {
        const TOLERANCE_MS: u64 = 2000;
        let lead_ms = u64::try_from(self.ms().saturating_sub(now)).ok()?;
        (lead_ms > TOLERANCE_MS).then(|| std::time::Duration::from_millis(lead_ms))
    }

    /// Returns the timestamp before it.
    pub fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Returns whether a URL has the form that the planner gives the directory of a table or a view.
pub fn is_managed_directory(url: &str) -> bool {
    let name = url.strip_prefix(DIRECTORY).and_then(|rest| rest.strip_prefix('/'));
    let parts: Vec<_> = name.unwrap_or_default().split('-').collect();
    let is_name =
        |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let is_id = |text: &str| {
        [12, 32].contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    match parts[..] {
        ["view" | "errors", name, id, build] if is_name(name) && is_id(id) && is_number(build) => {
            true
        }
        [name, run, line, column] => {
            is_name(name) && is_id(run) && is_number(line) && is_number(column)
        }
        _ => false,
    }
}

/// How the rows of a managed relation are stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    /// Its name, for messages.
    pub name: String,
    /// The options of the sink of its files. `path` is its directory.
    pub options: Values,
    /// The columns of its rows, including a view's hidden key.
    #[serde(with = "schema_text")]
    pub schema: SchemaRef,
    /// The columns that identify a row, as indices. With a key, the files hold upserts.
    pub key: Vec<usize>,
    /// PARTITIONED BY columns, as indices.
    pub partition_by: Vec<usize>,
    /// The name of the column before the row in the files of upserts, which has the row kind.
    pub kind_column: Option<String>,
    /// Whether it is an `http` table, whose rows are stored by its connector.
    pub is_log: bool,
}

impl Definition {
    /// Describes the relation whose files a sink writes. Returns `None` for any other sink.
    pub fn of_sink(spec: &SinkSpec) -> Option<Self> {
        let SinkTarget::Connector { connector, options, partition_by, primary_key, .. } =
            &spec.target
        else {
            return None;
        };
        if connector != DEFAULT_CONNECTOR || !is_managed_directory(options.get("path")?) {
            return None;
        }
        let has_upserts = has_order_columns(options) && !primary_key.is_empty();
        let (kind, row) = spec.schema.fields().split_at(usize::from(has_upserts));
        let in_row = |columns: &[usize]| columns.iter().map(|index| index - kind.len()).collect();
        let mut options = options.clone();
        SinkRequest::update(&mut options, |request| *request = SinkRequest::default());
        options.remove(SINK);
        Some(Self {
            name: spec.table.clone(),
            options,
            schema: Arc::new(Schema::new(row.to_vec())),
            key: if has_upserts { in_row(primary_key) } else { Vec::new() },
            partition_by: in_row(partition_by),
            kind_column: kind.first().map(|field| field.name().clone()),
            is_log: false,
        })
    }

    /// Returns the sink that appends to its files: rows, or the lines of upserts.
    pub fn sink_spec(&self) -> SinkSpec {
        use arrow::datatypes::{DataType, Field};
        let kind = self.kind_column.iter().map(|name| Field::new(name, DataType::Utf8View, true));
        let fields = kind.map(Arc::new).chain(self.schema.fields().iter().cloned());
        let shift = usize::from(self.kind_column.is_some());
        let in_line = |columns: &[usize]| columns.iter().map(|index| index + shift).collect();
        SinkSpec {
            id: OperatorId(0),
            table: self.name.clone(),
            target: SinkTarget::Connector {
                connector: DEFAULT_CONNECTOR.to_owned(),
                options: self.options.clone(),
                overwrite: false,
                partition_by: in_line(&self.partition_by),
                primary_key: in_line(&self.key),
            },
            schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
            changelog: ChangelogMode::AppendOnly,
            upsert_key: None,
        }
    }

    /// Returns the URL of its directory, which identifies the relation.
    pub fn url(&self) -> &str {
        self.options.get("path").map_or("", String::as_str)
    }

    /// Returns the names of the columns of its key, for messages.
    #[doc(hidden)]
    pub fn shown_key_names(&self) -> Vec<&str> {
        self.key
            .iter()
            .map(|index| super::stored_columns::shown_name(self.schema.field(*index)))
            .collect()
    }

    /// Returns the ids of the columns of its key.
    pub fn key_names(&self) -> Vec<&str> {
        self.key.iter().map(|index| self.schema.field(*index).name().as_str()).collect()
    }

    /// Returns the columns of the index that finds rows by some `columns` of a reader's schema: the key or its
    /// beginning if possible, and otherwise these columns in the relation's order.
    #[doc(hidden)]
    pub fn index_on(&self, reader: &Schema, columns: &[usize]) -> Option<Vec<usize>> {
        let position = |column: &usize| self.schema.index_of(reader.field(*column).name()).ok();
        let stored: BTreeSet<usize> = columns.iter().map(position).collect::<Option<_>>()?;
        let prefix = self.key.iter().take_while(|column| stored.contains(column)).count();
        let uses_key = prefix > 0 && [self.key.len(), stored.len()].contains(&prefix);
        Some(if uses_key { self.key[..prefix].to_vec() } else { stored.into_iter().collect() })
    }
}

/// What a view accepts from one of its inputs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Following {
    /// New rows, in their order. After a retraction the view must be rebuilt.
    Insertions,
    /// The net changes, as whole rows with weights.
    Changes,
    /// The net changes as lines of upserts, which the plans of release 0.2 read.
    Lines,
    /// The rows of an `http` table, by their offsets.
    Offsets,
    /// The lines of its files, which have every version of a row. The view is rebuilt after rows have been
    /// removed from them.
    Versions,
    /// Only its ticks. The reader is the relation of that view's errors, and is written by that view's job.
    Ticks,
}

/// What a scan reads of a managed relation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Reads {
    /// Its rows at the statement's timestamp.
    Rows,
    /// Its files, as any table of files is read, once they hold the rows at that timestamp.
    Files,
    /// Its rows at the first tick of a view, and then the changes up to each later tick.
    Ticks(Following),
    /// Its newest rows, and then its net changes as whole rows with weights. The job has a [`Cursor`].
    Cursor,
}

impl Reads {
    /// Returns whether the scan emits retractions.
    pub fn has_weights(self) -> bool {
        matches!(self, Self::Ticks(Following::Changes) | Self::Cursor)
    }

    /// Returns whether the timeline tells the scan of later changes.
    pub fn follows_timeline(self) -> bool {
        matches!(self, Self::Ticks(_) | Self::Cursor)
    }

    /// Returns whether the scan reads the files as they are stored, and not as plain rows.
    pub fn has_lines(self) -> bool {
        matches!(self, Self::Files | Self::Ticks(Following::Versions))
    }
}

/// Marks the scan of a managed relation. It takes no part in operator ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManagedScan {
    /// The relation, as the statement defines it.
    pub relation: Arc<Definition>,
    /// What is read.
    pub reads: Reads,
    /// The columns of each index of the relation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub indexes: Vec<Vec<usize>>,
    /// The relation's snapshot at the statement's timestamp, as JSON. Its files have all its rows. The
    /// leader sets it for a job, and for a scan of [`Reads::Files`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<String>,
}

impl ManagedScan {
    /// Returns the mark in the options of a scan.
    ///
    /// # Errors
    /// `Invalid` if a later release has written it.
    pub fn of(options: &Values) -> Result<Option<Self>> {
        options.get(SCAN).map(|json| decode(json)).transpose()
    }

    /// Returns the relation that a scan with these options follows by ticks, if it does.
    pub fn ticked_relation(options: &Values) -> Option<Arc<Definition>> {
        let mark = Self::of(options).ok()??;
        matches!(mark.reads, Reads::Ticks(_)).then_some(mark.relation)
    }

    /// Returns whether a scan with these options [follows the timeline](Reads::follows_timeline).
    pub fn follows_timeline(options: &Values) -> bool {
        Self::of(options).ok().flatten().is_some_and(|mark| mark.reads.follows_timeline())
    }

    /// Adds the mark to the options of a scan.
    pub fn add_to(&self, options: &mut Values) {
        options.insert(SCAN.to_owned(), serde_json::json!(self).to_string());
    }

    /// Returns whether an option is the mark of a scan or a sink.
    pub fn is_mark(key: &str) -> bool {
        [SCAN, CURSOR, DELTA_INPUT, SINK].contains(&key)
    }
}

/// The place of a job in a relation. The timeline keeps the changes after it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The name under which the timeline holds it.
    pub name: String,
    /// The relation whose rows the job has. Another may have replaced it since.
    pub url: String,
    /// The timestamp of the last change that the job has. `None` before it has read any rows.
    pub changed: Option<Timestamp>,
}

impl Cursor {
    /// Returns the cursor that the leader has opened for a scan of [`Reads::Cursor`].
    ///
    /// # Errors
    /// `Invalid` if a later release has written it.
    pub fn of(options: &Values) -> Result<Option<Self>> {
        options.get(CURSOR).map(|json| decode(json)).transpose()
    }

    /// Adds it to the options of a scan.
    pub fn add_to(&self, options: &mut Values) {
        options.insert(CURSOR.to_owned(), serde_json::json!(self).to_string());
    }
}

/// Marks a ticked scan as an input of a [delta join](crate::delta_join).
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeltaInput {
    /// The number of the delta join within its job.
    pub join: usize,
}

impl DeltaInput {
    /// Returns the mark in the options of a scan.
    pub fn of(options: &Values) -> Option<Self> {
        Some(Self { join: options.get(DELTA_INPUT)?.parse().ok()? })
    }

    /// Adds the mark to the options of a scan.
    pub fn add_to(self, options: &mut Values) {
        options.insert(DELTA_INPUT.to_owned(), self.join.to_string());
    }
}

/// Marks the sink of a view, whose output the leader commits to the timeline with the checkpoint.
/// The sink's schema is that of the relation's rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManagedSink {
    /// The view's relation.
    pub relation: Arc<Definition>,
    /// Whether a row may replace another with its key that was not retracted, as it may with a TTL.
    pub has_upserts: bool,
    /// Whether the job is that of CREATE SINK. Its rows go to its connector, and the relation has only
    /// its checkpoints.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_external: bool,
}

impl ManagedSink {
    /// Returns the mark in the options of a sink.
    ///
    /// # Errors
    /// `Invalid` if a later release has written it.
    pub fn of(options: &Values) -> Result<Option<Self>> {
        options.get(SINK).map(|json| decode(json)).transpose()
    }

    /// Adds the mark to the options of a sink.
    pub fn add_to(&self, options: &mut Values) {
        options.insert(SINK.to_owned(), serde_json::json!(self).to_string());
    }
}

fn decode<T: serde::de::DeserializeOwned>(json: &str) -> Result<T> {
    serde_json::from_str(json).map_err(|error| Error::unreadable("the plan of a table", error))
}

/// Encodes a schema as Arrow IPC in base64.
pub(super) mod schema_text {
    use arrow::datatypes::SchemaRef;
    use arrow::ipc::reader::StreamReader;
    use arrow::ipc::writer::StreamWriter;
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use serde::{Deserialize as _, Deserializer, Serializer, de, ser};

    pub(crate) fn serialize<S: Serializer>(schema: &SchemaRef, to: S) -> Result<S::Ok, S::Error> {
        let bytes = StreamWriter::try_new(Vec::new(), schema).and_then(StreamWriter::into_inner);
        to.serialize_str(&BASE64_STANDARD.encode(bytes.map_err(ser::Error::custom)?))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<SchemaRef, D::Error> {
        let bytes =
            BASE64_STANDARD.decode(String::deserialize(from)?).map_err(de::Error::custom)?;
        Ok(StreamReader::try_new(&bytes[..], None).map_err(de::Error::custom)?.schema())
    }
}
