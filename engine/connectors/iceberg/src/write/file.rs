//! Writes one Parquet file with field ids.

use std::sync::Arc;

use arrow::array::RecordBatch;
use object_store::buffered::BufWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::arrow::{ArrowSchemaConverter, ArrowWriter};
use parquet::basic::{LogicalType, Type as PhysicalType};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::properties::EnabledStatistics;
use parquet::schema::types::{SchemaDescriptor, Type as ParquetType, TypePtr};
use rainstorm_core::{Error, Result};
use rainstorm_formats::parquet_properties;
use tokio::io::AsyncWriteExt as _;

use super::settings::FileSettings;
use super::statistics::{Collector, misleads_readers};
use crate::files::Files;
use crate::spec::manifest::{ContentFile, PARQUET};
use crate::spec::schema::{Field, POSITION, Type, arrow_schema, find};

/// Files up to this size are uploaded whole, and larger ones in parts of this size.
const UPLOAD_BYTES: usize = 8 << 20;

pub(crate) struct FileWriter {
    url: String,
    statistics: Collector,
    settings: Arc<FileSettings>,
    encoder: ArrowWriter<Vec<u8>>,
    upload: BufWriter,
    /// The size of the finished row groups.
    pub(super) bytes: usize,
}

fn failed(url: &str, error: ParquetError) -> Error {
    Error::compute(format!("encode '{url}'"), error)
}

impl FileWriter {
    pub(crate) fn new(
        files: &Files,
        url: String,
        fields: &[Field],
        settings: &Arc<FileSettings>,
    ) -> Result<Self> {
        let (store, path) = files.resolve(&url)?;
        let encoder = encoder(fields, settings).map_err(|error| failed(&url, error))?;
        let upload = BufWriter::with_capacity(store, path, UPLOAD_BYTES);
        Ok(Self {
            url,
            statistics: Collector::new(fields),
            settings: Arc::clone(settings),
            encoder,
            upload,
            bytes: 0,
        })
    }

    pub(crate) async fn write(&mut self, rows: &RecordBatch) -> Result<()> {
        self.statistics.add(rows);
        self.encoder.write(rows).map_err(|error| failed(&self.url, error))?;
        self.send().await
    }

    async fn send(&mut self) -> Result<()> {
        let bytes = std::mem::take(self.encoder.inner_mut());
        if bytes.is_empty() {
            return Ok(());
        }
        self.bytes += bytes.len();
        let put = self.upload.put(bytes.into()).await;
        put.map_err(|error| Error::storage(format!("write '{}'", self.url), error))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.encoder.memory_size() + self.bytes % UPLOAD_BYTES
    }

    /// Makes the file durable, and describes it as a data file without a partition.
    pub(crate) async fn close(mut self) -> Result<ContentFile> {
        let footer = self.encoder.finish().map_err(|error| failed(&self.url, error))?;
        self.send().await?;
        let closed = self.upload.shutdown().await;
        closed.map_err(|error| Error::io(format!("write '{}'", self.url), error))?;
        Ok(ContentFile {
            path: self.url,
            format: PARQUET.to_owned(),
            rows: footer.file_metadata().num_rows() as u64,
            bytes: self.bytes as u64,
            statistics: self.settings.limit(self.statistics.finish(&footer)),
            ..ContentFile::default()
        })
    }
}

fn encoder(fields: &[Field], settings: &FileSettings) -> ParquetResult<ArrowWriter<Vec<u8>>> {
    let schema = arrow_schema(fields);
    let stored = ArrowSchemaConverter::new().schema_root("table").convert(&schema)?;
    let mut properties = parquet_properties().set_compression(settings.compression);
    if settings.shortens_bounds_itself() {
        properties = properties.set_statistics_truncate_length(None);
    }
    for column in stored.columns() {
        let (id, path) = (column.self_type().get_basic_info().id(), column.path().clone());
        if id == POSITION {
            properties = properties.set_column_dictionary_enabled(path, false);
        } else if find(fields, &|field| field.id == id && misleads_readers(&field.kind)).is_some() {
            properties = properties.set_column_statistics_enabled(path, EnabledStatistics::None);
        }
    }
    let options = ArrowWriterOptions::new()
        .with_properties(properties.build())
        .with_skip_arrow_metadata(true)
        .with_parquet_schema(SchemaDescriptor::new(with_uuids(&stored.root_schema_ptr(), fields)?));
    ArrowWriter::try_new_with_options(Vec::new(), schema, options)
}

/// Annotates the columns of UUIDs, which are plain bytes in Arrow.
fn with_uuids(node: &TypePtr, fields: &[Field]) -> ParquetResult<TypePtr> {
    let info = node.get_basic_info();
    if node.is_group() {
        let children = node.get_fields().iter().map(|child| with_uuids(child, fields));
        let fields = children.collect::<ParquetResult<_>>()?;
        return Ok(Arc::new(ParquetType::GroupType { basic_info: info.clone(), fields }));
    }
    if find(fields, &|field| field.id == info.id() && field.kind == Type::Uuid).is_none() {
        return Ok(Arc::clone(node));
    }
    let uuid = ParquetType::primitive_type_builder(info.name(), PhysicalType::FIXED_LEN_BYTE_ARRAY)
        .with_length(16)
        .with_repetition(info.repetition())
        .with_id(Some(info.id()));
    uuid.with_logical_type(Some(LogicalType::Uuid)).build().map(Arc::new)
}
