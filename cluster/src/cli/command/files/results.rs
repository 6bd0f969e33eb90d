//! `fs cat` and `fs tail` of a result directory: its committed rows, under one header.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema};
use futures::TryStreamExt as _;
use object_store::path::Path;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_core::batch::record_batch;
use rainstorm_core::connector::stored_columns::shown_name;
use rainstorm_core::connector::{ConnectorContext, TableOptions};
use rainstorm_core::results::CSV_HEADER;
use rainstorm_core::storage::Storage;
use rainstorm_filesystem::feed::Feed;
use rainstorm_filesystem::infer::{InferredTable, infer};
use rainstorm_formats::{Compression, CsvStyle, Encoder, Format, ParquetFile, check_type};
use rainstorm_planner::type_from_text;
use rainstorm_table::commit::packs::{CommitRange, FOLDER};
use rainstorm_table::file_format::FileFormat;
use rainstorm_table::options::Options;
use rainstorm_table::recorded::last_state;
use rainstorm_table::specs::STRICT;
use rainstorm_table::table_root::{TableRoot, is_hidden};

use super::Files;
use super::paths::{Entry, entry};
use super::tail::POLL_INTERVAL;
use crate::cli::args::FsTarget;
use crate::cli::connect::connect_running;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_results;
use crate::cli::query::{first_column, literal, request_of};
use crate::cli::stderr::write_stderr;

/// The result directories of a cluster.
pub(super) struct Results<'a> {
    pub(super) files: &'a Files,
    pub(super) target: &'a FsTarget,
    pub(super) context: &'a Context,
}

/// Returns the URL of a path, in which no character is a wildcard.
pub(super) fn url_of(path: &Path) -> String {
    let escaped =
        |letter| if "*?[".contains(letter) { format!("[{letter}]") } else { String::from(letter) };
    format!("sdfs:///{}", path.as_ref().chars().map(escaped).collect::<String>())
}

impl Results<'_> {
    /// Prints the rows of a result. Returns false if the path is not a result.
    pub(super) async fn cat(&self, path: &Path) -> Result<bool> {
        if !self.has_commits(path).await? {
            return self.refuse_awaited(path).await.map(|()| false);
        }
        let Some(mut reader) = Reader::open(self.files, path).await? else { return Ok(true) };
        reader.feed.advance().await?;
        reader.print_new_rows().await.map(|_| true)
    }

    /// Prints the last rows of a result, and all later ones if it `follows`. Returns false if the path is not a result.
    pub(super) async fn tail(&self, path: &Path, count: usize, follows: bool) -> Result<bool> {
        let was_awaited = !self.has_commits(path).await?;
        if was_awaited {
            if !follows || !self.is_awaited(path).await? {
                return self.refuse_awaited(path).await.map(|()| false);
            }
            write_stderr(&format!(
                "note: waiting for the first checkpoint with rows for /{path}\n"
            ));
        }
        let mut count = if was_awaited { usize::MAX } else { count };
        loop {
            let reader = if self.has_commits(path).await? {
                Reader::open(self.files, path).await?
            } else {
                None
            };
            if let Some(mut reader) = reader {
                reader.print_last_rows(count).await?;
                while follows && reader.feed.advance().await?.is_some() {
                    if reader.print_new_rows().await? {
                        reader.warn_of_new_columns().await?;
                    }
                    SystemClock.sleep(POLL_INTERVAL).await;
                }
                if follows {
                    write_stderr(&format!(
                        "rows of /{path} have been replaced; showing all rows again\n"
                    ));
                }
            }
            if !follows {
                return Ok(true);
            }
            count = usize::MAX;
            SystemClock.sleep(POLL_INTERVAL).await;
        }
    }

    /// Fails if a running job is about to commit the first rows of a path.
    pub(super) async fn refuse_awaited(&self, path: &Path) -> Result<()> {
        if !self.is_awaited(path).await? {
            return Ok(());
        }
        Err(CliError::new(format!(
            "/{path} has no committed rows yet: a job is writing it; wait for its first checkpoint \
             with rows, or for its end if it overwrites the path"
        )))
    }

    async fn has_commits(&self, path: &Path) -> Result<bool> {
        let is_commit = |name: &str| CommitRange::of_name(&format!("{FOLDER}/{name}")).is_some();
        let log = self.files.store().list_with_delimiter(Some(&path.clone().join(FOLDER))).await?;
        Ok(log.objects.iter().filter_map(|file| file.location.filename()).any(is_commit))
    }

    /// Only the leader can describe a path that has no files, and only if one of its jobs writes it.
    async fn is_awaited(&self, path: &Path) -> Result<bool> {
        let store = self.files.store();
        let is_file = matches!(entry(&*store, path).await?, Some(Entry::File(_)));
        if is_file || matches!(self.files, Files::Offline(..)) || self.has_commits(path).await? {
            return Ok(false);
        }
        let mut files = store.list(Some(path));
        while let Some(file) = files.try_next().await? {
            if !is_hidden(&file.location.as_ref()[path.as_ref().len()..]) {
                return Ok(false);
            }
        }
        let mut connection = connect_running(&self.target.into(), self.context).await?;
        let describe = request_of(format!("DESCRIBE {}", literal(&url_of(path))));
        Ok(first_column(&mut connection.statements, describe).await.is_ok())
    }
}

/// Reads the commits of a result, and prints its rows as text.
struct Reader {
    root: TableRoot,
    feed: Feed,
    known_columns: BTreeSet<String>,
    /// Absent if each row is a line of its file.
    encoder: Option<Encoder>,
    /// The columns under the names that are printed.
    shown: Arc<Schema>,
}

impl Reader {
    /// Returns `None` if the result has neither files nor a description.
    async fn open(files: &Files, path: &Path) -> Result<Option<Self>> {
        let storage = Storage::new([("sdfs".to_owned(), files.store())]);
        let mut options = BTreeMap::from([("path".to_owned(), url_of(path))]);
        let root = TableRoot::resolve(&url_of(path), &storage)?;
        let found = match infer(&storage, &options).await {
            Err(_) if root.files().await?.is_empty() => return Ok(None),
            found => found?,
        };
        options.extend(found.options.clone());
        options.remove(STRICT.key);
        let parsed = Options::parse(&options).map_err(rainstorm_core::Error::from)?;
        let is_csv = parsed.format == Format::Csv;
        let mut shown = Arc::new(Schema::empty());
        let (schema, encoder) =
            if !is_csv && parsed.format.has_lines() && found.partitioned_by.is_empty() {
                options.retain(|key, _| key == "path");
                options.insert("format".to_owned(), "raw".to_owned());
                (Arc::new(Schema::new(vec![Field::new("line", DataType::Utf8View, true)])), None)
            } else {
                let schema = schema_of(&found, is_csv)?;
                let has_header = options.get(CSV_HEADER).is_none_or(|header| header != "false");
                shown = Arc::clone(&schema);
                if parsed.format == Format::Parquet {
                    shown = with_latest_names(&root, &schema).await?;
                }
                let mut encoder = encoder_of(&parsed, &shown, has_header)?;
                write_results(&encoder.encode(&RecordBatch::new_empty(Arc::clone(&shown)))?)?;
                (schema, Some(encoder))
            };
        let partition_by =
            found.partitioned_by.iter().filter_map(|name| schema.index_of(name).ok()).collect();
        let table = TableOptions {
            table: format!("/{path}"),
            options,
            table_schema: schema,
            partition_by,
            primary_key: Vec::new(),
        };
        let context = ConnectorContext { storage, clock: Arc::new(SystemClock) };
        let known_columns = found.columns.iter().map(|(name, _)| name.clone()).collect();
        Ok(Some(Self { root, feed: Feed::new(&table, &context)?, known_columns, encoder, shown }))
    }

    /// Returns whether there were any.
    async fn print_new_rows(&mut self) -> Result<bool> {
        let mut has_rows = false;
        while let Some(rows) = self.feed.read().await? {
            self.print(&rows)?;
            has_rows = true;
        }
        Ok(has_rows)
    }

    /// Names each column that a later job has added, once.
    async fn warn_of_new_columns(&mut self) -> Result<()> {
        let Some((_, state)) = last_state(&self.root).await? else { return Ok(()) };
        let Some(contents) = state.contents.filter(|_| self.encoder.is_some()) else {
            return Ok(());
        };
        for name in contents.description.names() {
            if self.known_columns.insert(name.to_owned()) {
                write_stderr(&format!(
                    "warning: new rows have the column '{name}', which is not shown; run the command \
                     again to see it\n"
                ));
            }
        }
        Ok(())
    }

    async fn print_last_rows(&mut self, count: usize) -> Result<()> {
        self.feed.advance().await?;
        if count == usize::MAX {
            return self.print_new_rows().await.map(drop);
        }
        let mut last = VecDeque::<RecordBatch>::new();
        let mut kept = 0;
        while let Some(rows) = self.feed.read().await? {
            kept += rows.num_rows();
            last.push_back(rows);
            while kept > count
                && let Some(first) = last.pop_front()
            {
                let dropped = first.num_rows().min(kept - count);
                kept -= dropped;
                if dropped < first.num_rows() {
                    last.push_front(first.slice(dropped, first.num_rows() - dropped));
                }
            }
        }
        last.iter().try_for_each(|rows| self.print(rows))
    }

    fn print(&mut self, rows: &RecordBatch) -> Result<()> {
        if let Some(encoder) = &mut self.encoder {
            let rows =
                record_batch(Arc::clone(&self.shown), rows.columns().to_vec(), rows.num_rows());
            let rows = rows.map_err(|error| rainstorm_core::Error::compute("print rows", error))?;
            return write_results(&encoder.encode(&rows)?);
        }
        let lines = rows.column(0).as_string_view().iter().flatten();
        write_results(lines.flat_map(|line| [line, "\n"]).collect::<String>().as_bytes())
    }
}

/// The fields of CSV are read as strings, so that they are printed as they were written.
fn schema_of(table: &InferredTable, is_csv: bool) -> Result<Arc<Schema>> {
    let field = |(name, sql): &(String, String)| {
        let unknown =
            || CliError::new(format!("column '{name}' has the type {sql}, which is not supported"));
        let data_type =
            if is_csv { DataType::Utf8View } else { type_from_text(sql).ok_or_else(unknown)? };
        Ok(Field::new(name, data_type, true))
    };
    Ok(Arc::new(Schema::new(table.columns.iter().map(field).collect::<Result<Vec<_>>>()?)))
}

/// The files of a table are read by the ids of its columns. Returns the columns with the names in the last file.
async fn with_latest_names(root: &TableRoot, columns: &Schema) -> Result<Arc<Schema>> {
    let mut stored = Fields::empty();
    if let Some(file) = root.files().await?.pop() {
        let name = root.display(&file.location);
        stored = ParquetFile::open_all(root.parquet_bytes(file), &name).await?.fields().clone();
    }
    let named = |field: &FieldRef| {
        let name = stored.find(field.name()).map_or(&**field.name(), |(_, own)| shown_name(own));
        Field::clone(field).with_name(name)
    };
    Ok(Arc::new(Schema::new(columns.fields().iter().map(named).collect::<Fields>())))
}

/// CSV and JSON keep their format. Other formats become CSV, or JSON if they have nested columns.
fn encoder_of(options: &Options, schema: &Arc<Schema>, has_header: bool) -> Result<Encoder> {
    let is_flat = schema.fields().iter().all(|field| check_type("csv", field).is_ok());
    let format = match options.format {
        FileFormat::Native(Format::Json) => Format::Json,
        _ if is_flat => Format::Csv,
        _ => Format::Json,
    };
    let style = CsvStyle { header: has_header, ..options.csv.clone() };
    let encoder = Encoder::new(format, &style, Compression::None, schema)?;
    Ok(encoder.with_rules(options.values).with_json_values(options.json))
}
