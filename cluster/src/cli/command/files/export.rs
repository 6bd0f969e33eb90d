//! `rainstorm fs export`: writes the current rows of a result or a table to one local file.

use std::collections::BTreeMap;
use std::path::Path as LocalPath;
use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use object_store::ObjectStore;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use rainstorm_base::time::SystemClock;
use rainstorm_core::Error;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::storage::{LocalStore, Storage};
use rainstorm_filesystem::export::{Export, ExportSpec};
use rainstorm_formats::Compression;
use rainstorm_table::recorded::last_state;
use rainstorm_table::table_root::TableRoot;

use super::{open, readable};
use crate::cli::args::FsTarget;
use crate::cli::connect::{ClusterClient, connect_or_start, connect_running, owner};
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::query::{Query, literal, request_of};
use crate::cli::stderr::write_stderr;

/// The characters that have a meaning in a `file` URL.
const SPECIAL: &AsciiSet = &CONTROLS.add(b'%').add(b'*').add(b'?').add(b'[');

type Values = BTreeMap<String, String>;

/// The cluster runs the query, so a user can export whatever it may read.
pub(super) async fn export(
    source: &str,
    file: &LocalPath,
    target: &FsTarget,
    context: &Context,
) -> Result<()> {
    let options = options_of(file)?;
    let mut connection = if target.master.is_some() || owner(&target.data)?.is_some() {
        connect_running(&target.into(), context).await?
    } else if target.data.is_dir() {
        connect_or_start(&target.into(), false, context).await?
    } else {
        return open(target, false, context).await.map(drop);
    };
    let relation = relation_of(source, &connection, context).await;
    let written = Box::pin(write(&mut connection, &relation, options)).await;
    connection.close().await;
    let rows = written?;
    write_stderr(&format!(
        "{rows} row{} written to {}\n",
        if rows == 1 { "" } else { "s" },
        file.display()
    ));
    Ok(())
}

/// Returns the options of a table that consists of the file.
fn options_of(file: &LocalPath) -> Result<Values> {
    let path =
        std::path::absolute(file).map_err(|error| CliError::io("cannot find the file", error))?;
    let path = path.to_string_lossy();
    let url = format!("file://{}", utf8_percent_encode(&path, SPECIAL));
    let mut options = Values::from([("path".to_owned(), url)]);
    let mut set = |key: &str, value: &str| options.insert(key.to_owned(), value.to_owned());
    let mut extensions = path.rsplit('.').map(str::to_ascii_lowercase);
    if Compression::of_file_name(&path) != Compression::None {
        set("compression", &extensions.next().unwrap_or_default());
    }
    match extensions.next().unwrap_or_default().as_str() {
        "csv" => set("format", "csv"),
        "tsv" => set("format", "csv").or(set("csv.field-delimiter", "\\t")),
        "json" | "jsonl" | "ndjson" => set("format", "json"),
        "parquet" => set("format", "parquet"),
        _ => {
            let name = file.display();
            return Err(CliError::new(format!(
                "the name {name} tells no format: end it with .parquet, .csv or .json"
            )));
        }
    };
    Ok(options)
}

/// Returns what follows FROM.
async fn relation_of(source: &str, connection: &ClusterClient, context: &Context) -> String {
    if !source.contains('/') {
        return source.to_owned();
    }
    let url = if source.contains("://") {
        source.to_owned()
    } else {
        format!("sdfs:///{}", source.trim_start_matches('/'))
    };
    if is_undescribed(&url, &connection.address, context).await == Some(true) {
        write_stderr(&format!(
            "warning: {source} does not record its columns, so their types are guessed, and a \
             changelog is exported with its changes; export a table that declares it instead\n"
        ));
        return literal(&url);
    }
    format!("TABLE(CURRENT_ROWS({}))", literal(&url))
}

/// Returns whether a release before 0.5.0 has written a result that has no upserts.
async fn is_undescribed(url: &str, address: &str, context: &Context) -> Option<bool> {
    let storage =
        Storage::new([("sdfs".to_owned(), readable(address, context).await.ok()?.store())]);
    let root =
        TableRoot::resolve(Some(url).filter(|url| url.starts_with("sdfs:"))?, &storage).ok()?;
    let (_, state) = last_state(&root).await.ok()??;
    Some(state.contents.is_none() && state.writer.is_none_or(|writer| writer.key.is_empty()))
}

/// Returns the number of rows. The file appears only if the query succeeds.
async fn write(connection: &mut ClusterClient, relation: &str, options: Values) -> Result<usize> {
    let request = request_of(format!("SELECT * FROM {relation}"));
    let mut query = Query::start(&mut connection.statements, request).await?;
    let mut next = query.next().await?;
    let fields = query.schema.fields().iter().map(|field| Field::clone(field).with_nullable(true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let local: Arc<dyn ObjectStore> = Arc::new(LocalStore::open(LocalPath::new("/"))?);
    let storage = Storage::new([("file".to_owned(), local)]);
    let context = ConnectorContext { storage, clock: Arc::new(SystemClock) };
    let spec = ExportSpec::new(options, schema).map_err(without_copy)?;
    let mut file = Export::create(&spec, &context).await.map_err(without_copy)?;
    let copy = async {
        let mut count = 0;
        while let Some(rows) = next {
            count += rows.num_rows();
            file.write(&rows).await?;
            next = query.next().await?;
        }
        Ok::<_, CliError>(count)
    };
    let count = copy.await;
    write_stderr(&query.warnings());
    match count {
        Ok(_) => file.finish().await?,
        Err(_) => file.abort().await,
    }
    count
}

/// The writer is that of COPY, which the user has not run.
fn without_copy(error: Error) -> CliError {
    match error {
        Error::Invalid(message) => CliError::new(message.trim_start_matches("COPY ")),
        other => other.into(),
    }
}
