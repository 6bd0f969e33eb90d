//! Reads the tables that Spark, Java and PyIceberg have written. fixtures/README.md describes them.

use std::path::{Path, PathBuf};
use std::process::Command;

use arrow::datatypes::{DataType, Field as ArrowField, Schema};
use object_store::ObjectStoreExt as _;
use serde::Deserialize;

use super::*;
use crate::options::Version;
use crate::spec::schema::{Field, Type};

/// A snapshot as its writer reads it.
#[derive(Deserialize)]
struct Expected {
    version: u64,
    snapshot: i64,
    columns: Vec<String>,
    rows: Vec<Vec<Option<String>>>,
}

impl Expected {
    fn rows(&self, columns: &[String]) -> Vec<String> {
        let index = |name: &String| self.columns.iter().position(|it| it == name).unwrap();
        let row = |row: &Vec<Option<String>>| {
            columns
                .iter()
                .map(|it| row[index(it)].as_deref().unwrap_or(""))
                .collect::<Vec<_>>()
                .join("|")
        };
        let mut rows: Vec<_> = self.rows.iter().map(row).collect();
        rows.sort();
        rows
    }
}

fn children(directory: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// Copies a table into a lake, up to a version.
async fn copy(table: &Path, version: u64, lake: &Lake) {
    let mut paths = children(table);
    while let Some(path) = paths.pop() {
        let name = path.strip_prefix(table).unwrap().to_str().unwrap();
        let number =
            name.strip_prefix("metadata/v").and_then(|it| it.split('.').next()?.parse().ok());
        if path.is_dir() {
            paths.extend(children(&path));
        } else if number <= Some(version) {
            let target = object_store::path::Path::parse(format!("lake/db/t/{name}")).unwrap();
            lake.store.put(&target, std::fs::read(&path).unwrap().into()).await.unwrap();
        }
    }
}

fn declared(fields: &[Field]) -> SchemaRef {
    let column = |field: &Field| {
        let data_type = match &field.kind {
            Type::Uuid | Type::Time => DataType::Utf8View,
            Type::Fixed(_) => DataType::Binary,
            other => other.to_arrow(),
        };
        ArrowField::new(&field.name, data_type, true)
    };
    Arc::new(Schema::new(fields.iter().map(column).collect::<Vec<_>>()))
}

#[tokio::test]
async fn each_snapshot_of_other_engines_is_scanned_and_followed() {
    let unpacked = tempfile::tempdir().unwrap();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/tables.tar.xz");
    assert!(
        Command::new("tar")
            .args(["xf", archive])
            .current_dir(&unpacked)
            .status()
            .unwrap()
            .success()
    );
    let tables: Vec<_> =
        children(unpacked.path()).iter().flat_map(|engine| children(engine)).collect();
    assert!(tables.len() >= 14);
    for path in tables {
        let history: Vec<Expected> =
            serde_json::from_slice(&std::fs::read(path.join("expected.json")).unwrap()).unwrap();
        let lake = Lake::new();
        let mut replica = Replica::default();
        for expected in &history {
            let place = format!("{}, version {}", path.display(), expected.version);
            copy(&path, expected.version, &lake).await;
            let table = lake.load().await;
            let (snapshot, stored) = table.at(&Version::Snapshot(expected.snapshot)).unwrap();
            let whole = lake.declaring(declared(&stored.fields));
            let rows = whole.with("snapshot-id", &expected.snapshot.to_string()).rows().await;
            assert_eq!(rows.expect(&place), expected.rows(&expected.columns), "{place}");
            if table.metadata.current_snapshot_id != Some(expected.snapshot) {
                continue;
            }
            let evolves = history.iter().any(|other| other.columns != expected.columns);
            let (stream, columns) = if evolves {
                (lake.declaring(schema("id BIGINT")), vec!["id".to_owned()])
            } else {
                (whole, expected.columns.clone())
            };
            let changes = replica.catch_up(&stream).await.expect(&place);
            assert_eq!(replica.rows, expected.rows(&columns), "{place}");
            assert!(changes == 0 || snapshot.unwrap().operation() != Operation::Replace, "{place}");
        }
    }
}
