//! Writes one Parquet file with field ids, and derives its statistics.

use std::sync::Arc;

use arrow::array::RecordBatch;
use object_store::buffered::BufWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::arrow::{ArrowSchemaConverter, ArrowWriter};
use parquet::basic::{LogicalType, Type as PhysicalType};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData};
use parquet::file::statistics::Statistics as ChunkStatistics;
use parquet::schema::types::{SchemaDescriptor, Type as ParquetType, TypePtr};
use rainstorm_core::{Error, Result};
use rainstorm_formats::{decimal_bytes, parquet_properties};
use tokio::io::AsyncWriteExt as _;

use crate::files::Files;
use crate::spec::datum::Datum;
use crate::spec::manifest::{ContentFile, PARQUET, Statistics};
use crate::spec::schema::{Field, POSITION, Type, arrow_schema, find};

/// Files up to this size are uploaded whole, and larger ones in parts of this size.
const UPLOAD_BYTES: usize = 8 << 20;

pub(crate) struct FileWriter {
    url: String,
    fields: Vec<Field>,
    encoder: ArrowWriter<Vec<u8>>,
    upload: BufWriter,
    /// The size of the finished row groups.
    pub(super) bytes: usize,
}

fn failed(url: &str, error: ParquetError) -> Error {
    Error::compute(format!("encode '{url}'"), error)
}

impl FileWriter {
    pub(crate) fn new(files: &Files, url: String, fields: &[Field]) -> Result<Self> {
        let (store, path) = files.resolve(&url)?;
        let encoder = encoder(fields).map_err(|error| failed(&url, error))?;
        let upload = BufWriter::with_capacity(store, path, UPLOAD_BYTES);
        Ok(Self { url, fields: fields.to_vec(), encoder, upload, bytes: 0 })
    }

    pub(crate) async fn write(&mut self, rows: &RecordBatch) -> Result<()> {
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
            statistics: statistics(&footer, &self.fields),
            ..ContentFile::default()
        })
    }
}

fn encoder(fields: &[Field]) -> ParquetResult<ArrowWriter<Vec<u8>>> {
    let schema = arrow_schema(fields);
    let root = ArrowSchemaConverter::new().schema_root("table").convert(&schema)?.root_schema_ptr();
    let mut properties = parquet_properties();
    for unique in fields.iter().filter(|field| field.id == POSITION) {
        properties = properties.set_column_dictionary_enabled(unique.name.as_str().into(), false);
    }
    let options = ArrowWriterOptions::new()
        .with_properties(properties.build())
        .with_skip_arrow_metadata(true)
        .with_parquet_schema(SchemaDescriptor::new(with_uuids(&root, fields)?));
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

fn statistics(footer: &ParquetMetaData, fields: &[Field]) -> Statistics {
    let groups = footer.row_groups();
    let offsets = groups.iter().map(|group| Some(group.columns().first()?.byte_range().0 as i64));
    let mut all = Statistics { split_offsets: offsets.collect(), ..Statistics::default() };
    for (leaf, column) in footer.file_metadata().schema_descr().columns().iter().enumerate() {
        let id = column.self_type().get_basic_info().id();
        let chunks = || groups.iter().map(|group| group.column(leaf));
        all.sizes.insert(id, chunks().map(ColumnChunkMetaData::compressed_size).sum());
        let field = find(fields, &|field| field.id == id).filter(|_| column.max_rep_level() == 0);
        let Some(Field { kind, .. }) = field else { continue };
        let nulls =
            |chunk: &ColumnChunkMetaData| Some(chunk.statistics()?.null_count_opt()? as i64);
        all.values.insert(id, chunks().map(ColumnChunkMetaData::num_values).sum());
        all.nulls.extend(chunks().map(nulls).sum::<Option<_>>().map(|count| (id, count)));
        let with_values = chunks().filter(|chunk| nulls(chunk) != Some(chunk.num_values()));
        let bounds: Option<Vec<_>> = with_values.map(|it| bounds(it.statistics()?, kind)).collect();
        let bounds = bounds.unwrap_or_default().concat();
        all.lower.extend(bounds.iter().min().map(|bound| (id, bound.encode(kind))));
        all.upper.extend(bounds.iter().max().map(|bound| (id, bound.encode(kind))));
    }
    all
}

fn bounds(chunk: &ChunkStatistics, kind: &Type) -> Option<[Datum; 2]> {
    let decode = |bytes: &[u8]| match (chunk.physical_type(), kind) {
        (PhysicalType::INT32 | PhysicalType::INT64, _) => Datum::decode(bytes, &Type::Long),
        (_, Type::Float) => Some(Datum::float(f32::from_le_bytes(bytes.try_into().ok()?).into())),
        (_, Type::Double) => Some(Datum::float(f64::from_le_bytes(bytes.try_into().ok()?))),
        (_, Type::Decimal { .. }) => decimal_bytes::unscaled(bytes).map(Datum::Integer),
        // Engines do not agree on the order of UUIDs, so these get no bounds.
        _ => Datum::decode(bytes, kind),
    };
    let bounds = [decode(chunk.min_bytes_opt()?)?, decode(chunk.max_bytes_opt()?)?];
    (!bounds.iter().any(Datum::is_nan)).then_some(bounds)
}
