//! The manifest list, which names the manifests of one snapshot.

use rainstorm_formats::avro::value::{Value, read_file, write_file};

use super::Checked;
use super::avro::{Avro, get, list, optional, record, required};
use super::metadata::{Snapshot, SnapshotId};

/// The fields with the numbers of files and of rows, in the order of the statuses of entries.
const FILES: [&str; 3] = ["existing_files_count", "added_files_count", "deleted_files_count"];
const ROWS: [&str; 3] = ["existing_rows_count", "added_rows_count", "deleted_rows_count"];

/// Describes a manifest.
#[derive(Debug, Clone)]
pub(crate) struct Manifest {
    pub(crate) path: String,
    pub(crate) length: u64,
    pub(crate) spec_id: i32,
    /// Whether it lists delete files instead of data files.
    pub(crate) has_deletes: bool,
    pub(crate) sequence_number: i64,
    pub(crate) min_sequence_number: i64,
    pub(crate) added_by: SnapshotId,
    /// The numbers of existing, added and deleted files. Format 1 may omit them.
    pub(crate) files: [Option<u64>; 3],
    /// The numbers of their rows.
    pub(crate) rows: [Option<u64>; 3],
    pub(crate) partitions: Option<Vec<PartitionSummary>>,
    pub(crate) first_row_id: Option<i64>,
}

/// The values that one partition field has in a manifest.
#[derive(Debug, Clone)]
pub(crate) struct PartitionSummary {
    pub(crate) contains_null: bool,
    pub(crate) contains_nan: Option<bool>,
    pub(crate) lower: Option<Vec<u8>>,
    pub(crate) upper: Option<Vec<u8>>,
}

impl Manifest {
    pub(crate) fn live_files(&self) -> Option<u64> {
        Some(self.files[0]? + self.files[1]?)
    }

    pub(crate) fn removes_files(&self) -> bool {
        self.files[2] > Some(0)
    }

    pub(crate) fn live_rows(&self) -> Option<u64> {
        Some(self.rows[0]? + self.rows[1]?)
    }

    fn read(record: &Value) -> Checked<Self> {
        let number = |name| get::<Option<i64>>(record, name).map(Option::unwrap_or_default);
        // Older writers have other names for the numbers of files.
        let count = |name: &str| {
            let older = || u64::read(record.field(&name.replace("_files", "_data_files")));
            u64::read(record.field(name)).or_else(older)
        };
        Ok(Self {
            path: get(record, "manifest_path")?,
            length: get(record, "manifest_length")?,
            spec_id: get(record, "partition_spec_id")?,
            has_deletes: number("content")? == 1,
            sequence_number: number("sequence_number")?,
            min_sequence_number: number("min_sequence_number")?,
            added_by: number("added_snapshot_id")?,
            files: FILES.map(count),
            rows: ROWS.map(count),
            partitions: get(record, "partitions")?,
            first_row_id: get(record, "first_row_id")?,
        })
    }

    fn value(&self) -> Value<'_> {
        let mut fields = vec![
            ("manifest_path", self.path.value()),
            ("manifest_length", self.length.value()),
            ("partition_spec_id", self.spec_id.value()),
            ("content", Value::Integer(self.has_deletes.into())),
            ("sequence_number", self.sequence_number.value()),
            ("min_sequence_number", self.min_sequence_number.value()),
            ("added_snapshot_id", self.added_by.value()),
            ("partitions", self.partitions.value()),
            ("first_row_id", self.first_row_id.value()),
        ];
        fields.extend(FILES.into_iter().zip(self.files.iter().map(Avro::value)));
        fields.extend(ROWS.into_iter().zip(self.rows.iter().map(Avro::value)));
        Value::Record(fields)
    }
}

impl Avro for PartitionSummary {
    fn read(record: &Value) -> Option<Self> {
        Some(Self {
            contains_null: Avro::read(record.field("contains_null"))?,
            contains_nan: Avro::read(record.field("contains_nan"))?,
            lower: Avro::read(record.field("lower_bound"))?,
            upper: Avro::read(record.field("upper_bound"))?,
        })
    }

    fn value(&self) -> Value<'_> {
        Value::Record(vec![
            ("contains_null", self.contains_null.value()),
            ("contains_nan", self.contains_nan.value()),
            ("lower_bound", self.lower.value()),
            ("upper_bound", self.upper.value()),
        ])
    }
}

pub(crate) fn decode(file: &[u8], snapshot: &Snapshot) -> Checked<Vec<Manifest>> {
    let manifests = read_file(file, Manifest::read)?;
    // An Avro file that ends after its header is well-formed.
    if manifests.is_empty() && snapshot.count("total-data-files") > Some(0) {
        return Err("it lists no manifest, although its snapshot has files".into());
    }
    Ok(manifests)
}

pub(crate) fn encode(manifests: &[Manifest], snapshot: &Snapshot, version: u8) -> Checked<Vec<u8>> {
    let summary = [
        required(509, "contains_null", "boolean"),
        optional(518, "contains_nan", "boolean"),
        optional(510, "lower_bound", "bytes"),
        optional(511, "upper_bound", "bytes"),
    ];
    let mut fields = vec![
        required(500, "manifest_path", "string"),
        required(501, "manifest_length", "long"),
        required(502, "partition_spec_id", "int"),
        required(517, "content", "int"),
        required(515, "sequence_number", "long"),
        required(516, "min_sequence_number", "long"),
        required(503, "added_snapshot_id", "long"),
        required(504, FILES[1], "int"),
        required(505, FILES[0], "int"),
        required(506, FILES[2], "int"),
        required(512, ROWS[1], "long"),
        required(513, ROWS[0], "long"),
        required(514, ROWS[2], "long"),
        optional(507, "partitions", list(508, record("r508", &summary))),
    ];
    let mut header = vec![
        ("format-version", version.to_string()),
        ("snapshot-id", snapshot.id.to_string()),
        ("parent-snapshot-id", serde_json::json!(snapshot.parent).to_string()),
        ("sequence-number", snapshot.sequence_number.to_string()),
    ];
    if let Some(first) = snapshot.first_row_id {
        fields.push(optional(520, "first_row_id", "long"));
        header.push(("first-row-id", first.to_string()));
    }
    let schema = record("manifest_file", &fields).to_string();
    write_file(&schema, &header, manifests.iter().map(Manifest::value))
}
