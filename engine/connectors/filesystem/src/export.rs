//! Writes the rows of a query as one file, for COPY.

use arrow::array::RecordBatch;
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::SchemaRef;
use futures::StreamExt as _;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use rainstorm_core::connector::ConnectorContext;
pub use rainstorm_core::connector::files::ExportSpec;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Compression, Encoder, Format};
use rainstorm_macros::boxed;
use rainstorm_table::commit::packs::FOLDER;
use rainstorm_table::file_format::FileFormat;
use rainstorm_table::options::Options;
use rainstorm_table::table_root::{FILE, TableRoot, parts};
use tokio::io::AsyncWriteExt as _;

/// Files up to this size are uploaded whole, and larger ones in parts of this size.
const UPLOAD_BYTES: usize = 8 << 20;
/// How many parts may be in flight.
const UPLOADS_MAX: usize = 4;

/// Parses the options of a file, and checks that its format supports its columns.
pub(crate) fn parse(spec: &ExportSpec) -> Result<(Options, Format)> {
    let options = Options::parse(&spec.options)?;
    let FileFormat::Native(format) = options.format else {
        let name = options.format.name();
        return Err(Error::Invalid(format!("COPY writes csv, json or parquet, not {name}")));
    };
    if options.is_input() || options.path.ends_with('/') {
        return Err(refusal(&options.path, "it is not the name of a file"));
    }
    for field in spec.schema.fields() {
        options.format.check_column(field, options.values)?;
    }
    Ok((options, format))
}

/// A file that is being written. It appears, and replaces any file of its name, only when it is
/// [finished](Self::finish).
pub struct Export {
    schema: SchemaRef,
    encoder: Encoder,
    upload: BufWriter,
    /// The file's name in messages.
    name: String,
}

impl Export {
    /// Starts a file.
    ///
    /// # Errors
    /// `Invalid` if the path is a pattern, a directory, system data or inside a table.
    #[boxed]
    pub async fn create(spec: &ExportSpec, context: &ConnectorContext) -> Result<Self> {
        let ExportSpec { options: given, schema, .. } = spec;
        let (options, format) = parse(spec)?;
        let file = TableRoot::resolve(&options.path, &context.for_table(given).storage)?;
        check_target(&file).await?;
        let compression = options.compression.unwrap_or(Compression::None);
        let encoder = Encoder::new(format, &options.csv, compression, schema)?;
        let encoder = encoder.with_rules(options.values).with_json_values(options.json);
        let name = file.display(&file.path);
        let upload = BufWriter::with_capacity(file.store, file.path, UPLOAD_BYTES);
        let upload = upload.with_max_concurrency(UPLOADS_MAX);
        let mut export = Self { schema: SchemaRef::clone(schema), encoder, upload, name };
        // A file without rows still has its header.
        export.write(&RecordBatch::new_empty(SchemaRef::clone(schema))).await?;
        Ok(export)
    }

    /// Returns the file's name for messages.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Appends rows. Their first columns are cast to those of the file, and the others are ignored.
    ///
    /// # Errors
    /// `Compute` if a value cannot be written, `Storage`.
    #[boxed]
    pub async fn write(&mut self, rows: &RecordBatch) -> Result<()> {
        let exact = CastOptions { safe: false, ..CastOptions::default() };
        let columns = rows.columns().iter().zip(self.schema.fields());
        let rows = columns
            .map(|(column, field)| cast_with_options(column, field.data_type(), &exact))
            .collect::<Result<Vec<_>, _>>()
            .and_then(|columns| RecordBatch::try_new(SchemaRef::clone(&self.schema), columns))
            .map_err(|error| Error::compute(format!("write '{}'", self.name), error))?;
        let put = self.upload.put(self.encoder.encode(&rows)?.into()).await;
        put.map_err(|error| Error::storage(format!("write '{}'", self.name), error))
    }

    /// Completes the file and makes it visible.
    ///
    /// # Errors
    /// `Storage` or `Io`.
    #[boxed]
    pub async fn finish(self) -> Result<()> {
        let Self { encoder, mut upload, name, .. } = self;
        let put = upload.put(encoder.finish()?.into()).await;
        put.map_err(|error| Error::storage(format!("write '{name}'"), error))?;
        upload.shutdown().await.map_err(|error| Error::io(format!("write '{name}'"), error))
    }

    /// Discards the parts that have been uploaded.
    #[boxed]
    pub async fn abort(mut self) {
        if let Err(error) = self.upload.abort().await {
            tracing::warn!(file = self.name, %error, "cannot discard an unfinished file");
        }
    }
}

async fn check_target(file: &TableRoot) -> Result<()> {
    let url = file.url();
    if file.is_pattern() {
        return Err(refusal(url, &format!("it is {}", file.wildcard())));
    }
    let is_directory = if parts(url).0 == FILE {
        // The rename at the end would replace a device or a link itself.
        let found = std::fs::symlink_metadata(format!("/{}", file.path)).ok();
        if found.as_ref().is_some_and(|it| !it.is_file() && !it.is_dir()) {
            return Err(refusal(url, "it is not a regular file"));
        }
        found.is_some_and(|it| it.is_dir())
    } else {
        file.is_system_directory() || has_files(file, &file.path).await
    };
    if is_directory {
        return Err(refusal(url, "it is a directory; name a file in it"));
    }
    for directory in file.ancestors() {
        if has_files(file, &directory.path.clone().join(FOLDER)).await {
            let reason =
                format!("it is inside the table at '{}'; use INSERT INTO", directory.url());
            return Err(refusal(url, &reason));
        }
    }
    Ok(())
}

/// Returns whether a directory is known to have files. A writer may lack the right to list it.
async fn has_files(root: &TableRoot, directory: &Path) -> bool {
    matches!(root.store.list(Some(directory)).next().await, Some(Ok(_)))
}

fn refusal(url: &str, reason: &str) -> Error {
    Error::Invalid(format!("COPY cannot write '{url}': {reason}"))
}
