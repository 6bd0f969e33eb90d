//! The metadata file of a table, with its schemas, snapshots and references.

use std::collections::{BTreeMap, HashMap};
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::Checked;
use super::partition::PartitionSpec;
use super::schema::{self, Field, FieldId, Schema, Type};

/// The branch that has the table's current rows.
pub(crate) const MAIN: &str = "main";
const FORMAT_VERSION_MAX: u64 = 3;

pub(crate) type Properties = BTreeMap<String, String>;
pub(crate) type SnapshotId = i64;

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Metadata {
    pub(crate) format_version: u8,
    #[serde(default)]
    pub(crate) table_uuid: String,
    pub(crate) location: String,
    #[serde(default)]
    pub(crate) last_sequence_number: i64,
    pub(crate) last_updated_ms: i64,
    pub(crate) last_column_id: FieldId,
    pub(crate) schemas: Vec<Schema>,
    pub(crate) current_schema_id: i32,
    pub(crate) partition_specs: Vec<PartitionSpec>,
    pub(crate) default_spec_id: i32,
    #[serde(default)]
    pub(crate) properties: Properties,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) current_snapshot_id: Option<SnapshotId>,
    #[serde(default)]
    pub(crate) snapshots: Vec<Snapshot>,
    #[serde(default)]
    pub(crate) snapshot_log: Vec<SnapshotLogEntry>,
    #[serde(default, rename = "metadata-log")]
    pub(crate) previous_files: Vec<Value>,
    #[serde(default)]
    pub(crate) refs: BTreeMap<String, Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) next_row_id: Option<i64>,
    /// The fields that are kept without being used, such as sort orders.
    #[serde(flatten)]
    pub(crate) others: Map<String, Value>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Snapshot {
    #[serde(rename = "snapshot-id")]
    pub(crate) id: SnapshotId,
    #[serde(rename = "parent-snapshot-id", skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<SnapshotId>,
    #[serde(default)]
    pub(crate) sequence_number: i64,
    pub(crate) timestamp_ms: i64,
    pub(crate) manifest_list: String,
    #[serde(default)]
    pub(crate) summary: Properties,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) schema_id: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first_row_id: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) added_rows: Option<i64>,
}

/// What a snapshot claims to have done to the rows of its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Append,
    /// It has the same rows in other files.
    Replace,
    Overwrite,
}

/// When a snapshot became the current one.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct SnapshotLogEntry {
    pub(crate) snapshot_id: SnapshotId,
    pub(crate) timestamp_ms: i64,
}

/// A branch or a tag.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Reference {
    pub(crate) snapshot_id: SnapshotId,
    #[serde(rename = "type")]
    pub(crate) kind: ReferenceKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) min_snapshots_to_keep: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_snapshot_age_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_ref_age_ms: Option<i64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ReferenceKind {
    #[default]
    Branch,
    Tag,
}

impl Operation {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Append => "append",
            Self::Replace => "replace",
            Self::Overwrite => "overwrite",
        }
    }
}

impl Snapshot {
    pub(crate) fn operation(&self) -> Operation {
        let name = self.summary.get("operation").map(String::as_str);
        let mut harmless = [Operation::Append, Operation::Replace].into_iter();
        harmless.find(|operation| Some(operation.name()) == name).unwrap_or(Operation::Overwrite)
    }

    /// Returns a figure of the summary.
    pub(crate) fn count(&self, key: &str) -> Option<i64> {
        self.summary.get(key)?.parse().ok()
    }
}

impl Metadata {
    /// Reads metadata of any format version, and checks that its ids refer to something.
    pub(crate) fn parse(json: Value) -> Checked<Self> {
        let Value::Object(mut json) = json else { return Err("it is not a JSON object".into()) };
        json.retain(|_, value| !value.is_null());
        match json.get("format-version").and_then(Value::as_u64) {
            Some(1) => complete_version_1(&mut json),
            Some(2..=FORMAT_VERSION_MAX) | None => {}
            Some(version) => return Err(format!("format version {version} is not supported")),
        }
        let mut table: Self = serde_json::from_value(json.into()).map_err(|it| it.to_string())?;
        if let Some(snapshot_id) = table.current_snapshot_id.filter(|id| *id != -1) {
            let main = Reference { snapshot_id, ..Reference::default() };
            if table.refs.entry(MAIN.to_owned()).or_insert(main).snapshot_id != snapshot_id {
                return Err("its current snapshot is not that of the branch main".into());
            }
        }
        for (name, Reference { snapshot_id, .. }) in &table.refs {
            let missing = || format!("snapshot {snapshot_id} of '{name}' is missing");
            table.snapshot(*snapshot_id).ok_or_else(missing)?;
        }
        table.schema_with_id(table.current_schema_id).ok_or("its current schema is missing")?;
        table.spec(table.default_spec_id)?;
        if table.properties.contains_key("encryption.key-id") {
            return Err("encrypted tables are not supported".into());
        }
        Ok(table)
    }

    /// Returns the current schema.
    pub(crate) fn schema(&self) -> &Schema {
        self.schema_with_id(self.current_schema_id).unwrap_or(&self.schemas[0])
    }

    pub(crate) fn schema_with_id(&self, id: i32) -> Option<&Schema> {
        self.schemas.iter().find(|schema| schema.id == id)
    }

    /// Returns the schemas, beginning with the current one and then the newest.
    pub(crate) fn recent_schemas(&self) -> impl Iterator<Item = &Schema> {
        [self.schema()].into_iter().chain(self.schemas.iter().rev())
    }

    /// Returns the latest definition of a field, which may have been dropped.
    pub(crate) fn field(&self, id: FieldId) -> Option<&Field> {
        self.recent_schemas().find_map(|it| schema::find(&it.fields, &|field| field.id == id))
    }

    pub(crate) fn spec(&self, id: i32) -> Checked<&PartitionSpec> {
        let spec = self.partition_specs.iter().find(|spec| spec.id == id);
        spec.ok_or_else(|| format!("partition spec {id} is missing"))
    }

    /// Returns the type of each field of a spec.
    pub(crate) fn partition_types(&self, spec: &PartitionSpec) -> Checked<Vec<Type>> {
        let types = spec.fields.iter().map(|field| {
            let source = self.field(field.source_id);
            source.and_then(|source| field.transform.result_type(&source.kind)).ok_or_else(|| {
                let (transform, name) = (&field.transform, &field.name);
                format!("the transform {transform} of partition field '{name}' is not supported")
            })
        });
        types.collect()
    }

    pub(crate) fn snapshot(&self, id: SnapshotId) -> Option<&Snapshot> {
        self.snapshots.iter().rev().find(|snapshot| snapshot.id == id)
    }

    /// Returns the snapshot of a branch or a tag.
    pub(crate) fn head(&self, name: &str) -> Option<&Snapshot> {
        self.snapshot(self.refs.get(name)?.snapshot_id)
    }

    /// Returns the snapshot of a branch and then its ancestors, up to the first that has expired.
    pub(crate) fn history(&self, branch: &str) -> Vec<&Snapshot> {
        let mut by_id: HashMap<_, _> = self.snapshots.iter().map(|it| (it.id, it)).collect();
        std::iter::successors(self.head(branch), |child| by_id.remove(&child.parent?)).collect()
    }

    /// Returns a property, unless it is missing or malformed.
    pub(crate) fn property<T: FromStr>(&self, key: &str) -> Option<T> {
        self.properties.get(key)?.trim().to_ascii_lowercase().parse().ok()
    }

    /// Returns the directory of new files of a kind: `data` or `metadata`.
    pub(crate) fn directory(&self, kind: &str) -> String {
        match self.properties.get(&format!("write.{kind}.path")) {
            Some(path) => path.trim_end_matches('/').to_owned(),
            None => format!("{}/{kind}", self.location.trim_end_matches('/')),
        }
    }
}

/// Adds the lists of schemas and specs, which format 1 does not require.
fn complete_version_1(json: &mut Map<String, Value>) {
    let [schema, fields] = ["schema", "partition-spec"].map(|key| json!(json.get(key)));
    json.entry("current-schema-id").or_insert(schema["schema-id"].as_i64().unwrap_or(0).into());
    json.entry("schemas").or_insert(json!([schema]));
    json.entry("default-spec-id").or_insert(0.into());
    json.entry("partition-specs").or_insert(json!([{ "spec-id": 0, "fields": fields }]));
}
