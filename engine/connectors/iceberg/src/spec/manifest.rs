//! Manifests, which list data files or delete files.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_formats::avro::value::{Value, read_file, write_file};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::Checked;
use super::avro::{Avro, escaped_name, get, list, map, optional, primitive, record, required};
use super::datum::Datum;
use super::manifest_list::{Manifest, PartitionSummary};
use super::metadata::{Metadata, Snapshot, SnapshotId};
use super::partition::Partition;
use super::schema::{FILE_PATH, FieldId, Type};

pub(crate) const PARQUET: &str = "PARQUET";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Content {
    #[default]
    Data,
    /// A position delete file or a deletion vector.
    PositionDeletes,
    EqualityDeletes,
}

/// What the snapshot that wrote a manifest did with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Existing,
    Added,
    Deleted,
}

/// A data file or a delete file. Checkpoints store it as JSON.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct ContentFile {
    pub(crate) content: Content,
    pub(crate) path: String,
    pub(crate) format: String,
    pub(crate) spec_id: i32,
    pub(crate) partition: Partition,
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
    /// The age of the content, which decides whether a delete applies to it.
    pub(crate) sequence_number: i64,
    pub(crate) first_row_id: Option<i64>,
    pub(crate) equality_ids: Option<Vec<FieldId>>,
    /// The only data file to which these position deletes refer.
    pub(crate) referenced_file: Option<String>,
    /// The offset and the length of a deletion vector in its Puffin file.
    pub(crate) vector: Option<(u64, u64)>,
    #[serde(default, skip_serializing_if = "Statistics::is_empty")]
    pub(crate) statistics: Statistics,
}

/// What is known about the columns and the layout of a file.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Statistics {
    pub(crate) sizes: BTreeMap<FieldId, i64>,
    pub(crate) values: BTreeMap<FieldId, i64>,
    pub(crate) nulls: BTreeMap<FieldId, i64>,
    pub(crate) nans: BTreeMap<FieldId, i64>,
    pub(crate) lower: BTreeMap<FieldId, Vec<u8>>,
    pub(crate) upper: BTreeMap<FieldId, Vec<u8>>,
    pub(crate) split_offsets: Option<Vec<i64>>,
    pub(crate) sort_order_id: Option<i32>,
}

/// A file in a manifest, with the numbers that it inherits from the manifest filled in.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) status: Status,
    pub(crate) snapshot_id: SnapshotId,
    pub(crate) file_sequence_number: Option<i64>,
    pub(crate) file: Arc<ContentFile>,
}

/// Tells a file from all others. One Puffin file can hold many deletion vectors.
pub(crate) type FileKey<'a> = (&'a str, Option<(u64, u64)>);

impl Statistics {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl ContentFile {
    pub(crate) fn key(&self) -> FileKey<'_> {
        (&self.path, self.vector)
    }

    fn read(record: &Value, spec_id: i32) -> Checked<Self> {
        let statistics = Statistics {
            sizes: get(record, "column_sizes")?,
            values: get(record, "value_counts")?,
            nulls: get(record, "null_value_counts")?,
            nans: get(record, "nan_value_counts")?,
            lower: get(record, "lower_bounds")?,
            upper: get(record, "upper_bounds")?,
            split_offsets: get(record, "split_offsets")?,
            sort_order_id: get(record, "sort_order_id")?,
        };
        let [lower, upper] = [&statistics.lower, &statistics.upper].map(|it| it.get(&FILE_PATH));
        let only_path = || String::from_utf8(lower.filter(|_| lower == upper)?.clone()).ok();
        let partition = match record.field("partition") {
            Value::Record(fields) => fields.iter().map(|field| Avro::read(&field.1)).collect(),
            // Some writers store no record for a table without partitions.
            Value::Null => Some(Partition::new()),
            _ => None,
        };
        let offset: Option<u64> = get(record, "content_offset")?;
        Ok(Self {
            content: match get::<Option<i32>>(record, "content")? {
                None | Some(0) => Content::Data,
                Some(1) => Content::PositionDeletes,
                Some(2) => Content::EqualityDeletes,
                Some(other) => return Err(format!("the content type {other} is unknown")),
            },
            path: get(record, "file_path")?,
            format: get(record, "file_format")?,
            spec_id,
            partition: partition.ok_or("a partition is invalid")?,
            rows: get(record, "record_count")?,
            bytes: get(record, "file_size_in_bytes")?,
            sequence_number: 0,
            first_row_id: get(record, "first_row_id")?,
            equality_ids: get(record, "equality_ids")?,
            referenced_file: get::<Option<_>>(record, "referenced_data_file")?.or_else(only_path),
            vector: offset.zip(get(record, "content_size_in_bytes")?),
            statistics,
        })
    }

    fn value<'a>(&'a self, partition_names: &'a [String]) -> Value<'a> {
        let names = partition_names.iter().map(String::as_str);
        let partition = names.zip(self.partition.iter().map(Avro::value));
        let mut fields = vec![
            ("content", Value::Integer(self.content as i128)),
            ("file_path", self.path.value()),
            ("file_format", self.format.value()),
            ("partition", Value::Record(partition.collect())),
            ("record_count", self.rows.value()),
            ("file_size_in_bytes", self.bytes.value()),
            ("column_sizes", self.statistics.sizes.value()),
            ("value_counts", self.statistics.values.value()),
            ("null_value_counts", self.statistics.nulls.value()),
            ("nan_value_counts", self.statistics.nans.value()),
            ("lower_bounds", self.statistics.lower.value()),
            ("upper_bounds", self.statistics.upper.value()),
            ("split_offsets", self.statistics.split_offsets.value()),
            ("equality_ids", self.equality_ids.value()),
            ("sort_order_id", self.statistics.sort_order_id.value()),
            ("first_row_id", self.first_row_id.value()),
            ("referenced_data_file", self.referenced_file.value()),
        ];
        if let Some((offset, length)) = &self.vector {
            fields.push(("content_offset", offset.value()));
            fields.push(("content_size_in_bytes", length.value()));
        }
        Value::Record(fields)
    }
}

/// Returns the entries of a manifest that are not deleted.
pub(crate) fn decode(bytes: &[u8], manifest: &Manifest) -> Checked<Vec<Entry>> {
    let mut next_row_id = manifest.first_row_id;
    let mut entries = read_file(bytes, |record| {
        let status = match get::<i32>(record, "status")? {
            0 => Status::Existing,
            1 => Status::Added,
            2 => Status::Deleted,
            other => return Err(format!("the status {other} is unknown")),
        };
        let mut file = ContentFile::read(record.field("data_file"), manifest.spec_id)?;
        let number = |name| get::<Option<i64>>(record, name);
        file.sequence_number = number("sequence_number")?.unwrap_or(manifest.sequence_number);
        if status != Status::Deleted && file.first_row_id.is_none() {
            file.first_row_id = next_row_id;
            next_row_id = next_row_id.map(|id| id.saturating_add_unsigned(file.rows));
        }
        let inherits = status == Status::Added || manifest.sequence_number == 0;
        let inherited = inherits.then_some(manifest.sequence_number);
        Ok(Entry {
            status,
            snapshot_id: number("snapshot_id")?.unwrap_or(manifest.added_by),
            file_sequence_number: number("file_sequence_number")?.or(inherited),
            file: Arc::new(file),
        })
    })?;
    entries.retain(|entry| entry.status != Status::Deleted);
    match manifest.live_files() {
        Some(count) if count > entries.len() as u64 => {
            Err(format!("it has {} files instead of {count}", entries.len()))
        }
        _ => Ok(entries),
    }
}

/// Encodes a manifest of a new snapshot, and describes it. There must be entries, all with the same
/// spec, and either all or none of them with data files.
pub(crate) fn encode(
    path: String,
    entries: &[Entry],
    snapshot: &Snapshot,
    table: &Metadata,
) -> Checked<(Vec<u8>, Manifest)> {
    let spec = table.spec(entries[0].file.spec_id)?;
    let has_deletes = entries[0].file.content != Content::Data;
    let types = table.partition_types(spec)?;
    let names: Vec<_> = spec.fields.iter().map(|field| escaped_name(&field.name)).collect();
    let partition = spec.fields.iter().zip(&names).zip(&types);
    let partition = partition.map(|((field, name), kind)| {
        optional(field.field_id, name, primitive(field.field_id, kind))
    });
    let schema = entry_schema(&partition.collect::<Vec<_>>(), table.format_version);
    let header = [
        ("schema", json!(table.schema()).to_string()),
        ("schema-id", table.current_schema_id.to_string()),
        ("partition-spec", json!(spec.fields).to_string()),
        ("partition-spec-id", spec.id.to_string()),
        ("format-version", table.format_version.to_string()),
        ("content", if has_deletes { "deletes" } else { "data" }.to_owned()),
    ];
    let records = entries.iter().map(|entry| {
        Value::Record(vec![
            ("status", Value::Integer(entry.status as i128)),
            ("snapshot_id", entry.snapshot_id.value()),
            ("sequence_number", entry.file.sequence_number.value()),
            ("file_sequence_number", entry.file_sequence_number.value()),
            ("data_file", entry.file.value(&names)),
        ])
    });
    let bytes = write_file(&schema.to_string(), &header, records)?;
    let statuses = [Status::Existing, Status::Added, Status::Deleted];
    let with = |status| entries.iter().filter(move |entry| entry.status == status);
    let live = entries.iter().filter(|entry| entry.status != Status::Deleted);
    let oldest = live.map(|entry| entry.file.sequence_number).min();
    let summaries = types.iter().enumerate().map(|(index, kind)| summarize(entries, index, kind));
    let manifest = Manifest {
        path,
        length: bytes.len() as u64,
        spec_id: spec.id,
        has_deletes,
        sequence_number: snapshot.sequence_number,
        min_sequence_number: oldest.unwrap_or(snapshot.sequence_number),
        added_by: snapshot.id,
        files: statuses.map(|status| Some(with(status).count() as u64)),
        rows: statuses.map(|status| Some(with(status).map(|entry| entry.file.rows).sum())),
        // Java compares the bounds of UUIDs as signed numbers, and would skip the manifest.
        partitions: (!types.contains(&Type::Uuid)).then(|| summaries.collect()),
        first_row_id: None,
    };
    Ok((bytes, manifest))
}

fn summarize(entries: &[Entry], index: usize, kind: &Type) -> PartitionSummary {
    let values = || entries.iter().map(|entry| entry.file.partition.get(index)?.as_ref());
    let ordered = || values().flatten().filter(|value| !value.is_nan());
    PartitionSummary {
        contains_null: values().any(|value| value.is_none()),
        contains_nan: Some(values().flatten().any(Datum::is_nan)),
        lower: ordered().min().map(|value| value.encode(kind)),
        upper: ordered().max().map(|value| value.encode(kind)),
    }
}

fn entry_schema(partition: &[Json], version: u8) -> Json {
    let mut file = vec![
        required(134, "content", "int"),
        required(100, "file_path", "string"),
        required(101, "file_format", "string"),
        required(102, "partition", record("r102", partition)),
        required(103, "record_count", "long"),
        required(104, "file_size_in_bytes", "long"),
        optional(108, "column_sizes", map(117, "long")),
        optional(109, "value_counts", map(119, "long")),
        optional(110, "null_value_counts", map(121, "long")),
        optional(137, "nan_value_counts", map(138, "long")),
        optional(125, "lower_bounds", map(126, "bytes")),
        optional(128, "upper_bounds", map(129, "bytes")),
        optional(131, "key_metadata", "bytes"),
        optional(132, "split_offsets", list(133, "long")),
        optional(135, "equality_ids", list(136, "int")),
        optional(140, "sort_order_id", "int"),
        optional(143, "referenced_data_file", "string"),
    ];
    if version >= 3 {
        file.push(optional(142, "first_row_id", "long"));
        file.push(optional(144, "content_offset", "long"));
        file.push(optional(145, "content_size_in_bytes", "long"));
    }
    let entry = [
        required(0, "status", "int"),
        optional(1, "snapshot_id", "long"),
        optional(3, "sequence_number", "long"),
        optional(4, "file_sequence_number", "long"),
        required(2, "data_file", record("r2", &file)),
    ];
    record("manifest_entry", &entry)
}
