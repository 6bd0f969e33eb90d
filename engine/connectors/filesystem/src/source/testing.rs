//! Test support: a directory of files, and functions that read it as a table.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use rainstorm_core::connector::{ConnectorContext, Read, Source, Split};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::storage::Storage;
use rainstorm_core::time::SimulatedClock;
use rainstorm_core::{OperatorId, Result};

use super::FilesystemSource;
use rainstorm_core::testing::{rows_as_text, schema};

/// A directory with files, and the table of one of its paths.
pub(crate) struct Files {
    pub(crate) directory: tempfile::TempDir,
}

impl Files {
    pub(crate) fn new(files: &[(&str, &[u8])]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        for (name, content) in files {
            write(directory.path(), name, content);
        }
        Self { directory }
    }

    pub(crate) fn source(
        &self,
        options: &[(&str, &str)],
        table: &str,
        wanted: &str,
    ) -> FilesystemSource {
        let context = ConnectorContext {
            storage: Storage::local(self.directory.path()).unwrap(),
            clock: Arc::new(SimulatedClock::new(0)),
        };
        FilesystemSource::new(&spec(options, schema(table), schema(wanted)), &context).unwrap()
    }

    pub(crate) async fn rows(
        &self,
        options: &[(&str, &str)],
        columns: &str,
    ) -> Result<Vec<String>> {
        read(&self.source(options, columns, columns)).await
    }

    pub(crate) async fn error(&self, options: &[(&str, &str)], columns: &str) -> String {
        self.rows(options, columns).await.unwrap_err().to_string()
    }
}

pub(crate) fn write(directory: &Path, name: &str, content: &[u8]) {
    let path = directory.join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, content).unwrap();
}

pub(crate) fn spec(
    options: &[(&str, &str)],
    table_schema: SchemaRef,
    schema: SchemaRef,
) -> SourceSpec {
    let options: BTreeMap<_, _> =
        options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    SourceSpec {
        id: OperatorId(1),
        table: "t".to_owned(),
        connector: "filesystem".to_owned(),
        options,
        table_schema,
        schema,
        filters: Vec::new(),
        limit: None,
        prepare: Vec::new(),
        watermark: None,
        query: None,
    }
}

pub(crate) async fn read(source: &FilesystemSource) -> Result<Vec<String>> {
    let mut rows = Vec::new();
    for split in source.splits(1).await? {
        rows.extend(read_split(source, &split).await?);
    }
    Ok(rows)
}

pub(crate) async fn read_split(source: &FilesystemSource, split: &Split) -> Result<Vec<String>> {
    let mut reader = source.open(split).await?;
    let mut rows = Vec::new();
    loop {
        match reader.read().await? {
            Read::Rows(batch) => rows.extend(rows_as_text(&batch)),
            Read::End => return Ok(rows),
            Read::NotBefore(time) => panic!("a file does not wait for {time:?}"),
        }
    }
}

pub(crate) fn lines(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(line).collect::<Vec<_>>().concat()
}

pub(crate) const CSV: &[(&str, &str)] = &[("path", "file:///t"), ("format", "csv")];
pub(crate) const JSON: &[(&str, &str)] = &[("path", "file:///t"), ("format", "json")];
pub(crate) const PARQUET: &[(&str, &str)] = &[("path", "file:///t"), ("format", "parquet")];
