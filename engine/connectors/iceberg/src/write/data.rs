//! Writes rows into the data files of their partitions, within a bound on memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::take_record_batch;
use arrow::error::ArrowError;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rainstorm_core::batch::groups::group_rows;
use rainstorm_core::batch::views;
use rainstorm_core::{Error, Result};

use super::file::FileWriter;
use super::names::Names;
use super::settings::FileSettings;
use crate::catalog::Table;
use crate::columns::member;
use crate::digest::encode_rows;
use crate::files::{CONCURRENCY, Files};
use crate::spec::datum::Datum;
use crate::spec::manifest::ContentFile;
use crate::spec::metadata::Metadata;
use crate::spec::partition::{Partition, PartitionSpec, Transform};
use crate::spec::schema::{Field, Type};

pub(crate) const MEMORY_BYTES_MAX: usize = 128 << 20;
/// A partition's rows wait until they have this size, because an encoder takes more than a few rows.
const WAITING_BYTES: usize = 1 << 20;

/// Returns the size at which a data file is closed.
pub(crate) fn target_bytes(table: &Metadata) -> u64 {
    table.property("write.target-file-size-bytes").unwrap_or(128 << 20)
}

pub(crate) struct DataWriter {
    pub(crate) layout: Layout,
    pub(crate) memory_bytes_max: usize,
    open: BTreeMap<Partition, OpenPartition>,
    closed: Vec<ContentFile>,
}

/// What all files of a writer have in common.
pub(crate) struct Layout {
    pub(crate) files: Files,
    pub(crate) names: Names,
    pub(crate) fields: Vec<Field>,
    pub(crate) settings: Arc<FileSettings>,
    spec: PartitionSpec,
    target_bytes: u64,
}

#[derive(Default)]
struct OpenPartition {
    waiting: Vec<RecordBatch>,
    waiting_bytes: usize,
    file: Option<FileWriter>,
}

impl OpenPartition {
    fn memory_bytes(&self) -> usize {
        self.waiting_bytes + self.file.as_ref().map_or(0, FileWriter::memory_bytes)
    }

    /// Encodes the waiting rows, and hands over the file.
    async fn encode(&mut self, layout: &Layout) -> Result<FileWriter> {
        let create = || {
            FileWriter::new(
                &layout.files,
                layout.names.data("parquet"),
                &layout.fields,
                &layout.settings,
            )
        };
        let mut file = self.file.take().map_or_else(create, Ok)?;
        self.waiting_bytes = 0;
        for rows in std::mem::take(&mut self.waiting) {
            file.write(&rows).await?;
        }
        Ok(file)
    }
}

impl DataWriter {
    /// Creates a writer of these fields, which partitions by the table's current spec.
    pub(crate) fn new(table: &Table, fields: Vec<Field>, names: Names) -> Result<Self> {
        let spec =
            table.metadata.spec(table.metadata.default_spec_id).map_err(Error::Invalid)?.clone();
        let target_bytes = target_bytes(&table.metadata);
        let settings = Arc::new(FileSettings::for_data(&table.metadata, &fields));
        let layout =
            Layout { files: table.files.clone(), names, fields, settings, spec, target_bytes };
        Ok(Self {
            layout,
            memory_bytes_max: MEMORY_BYTES_MAX,
            open: BTreeMap::new(),
            closed: Vec::new(),
        })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.open.values().map(OpenPartition::memory_bytes).sum()
    }

    /// Adds rows that have the Arrow types of the fields.
    pub(crate) async fn write(&mut self, rows: RecordBatch) -> Result<()> {
        let mut full = Vec::new();
        for (partition, rows) in self.layout.split(rows)? {
            let open = self.open.entry(partition.clone()).or_default();
            open.waiting_bytes += rows.get_array_memory_size();
            open.waiting.push(rows);
            if open.file.is_some() || open.waiting_bytes >= WAITING_BYTES {
                let file = open.encode(&self.layout).await?;
                full.extend((file.bytes as u64 >= self.layout.target_bytes).then_some(partition));
                open.file = Some(file);
            }
        }
        self.close(full).await?;
        if self.open.len() > 1 && self.memory_bytes() > self.memory_bytes_max {
            let mut largest: Vec<_> = self.open.keys().cloned().collect();
            largest.sort_by_cached_key(|key| std::cmp::Reverse(self.open[key].memory_bytes()));
            largest.truncate(largest.len().div_ceil(4));
            self.close(largest).await?;
        }
        Ok(())
    }

    async fn close(&mut self, partitions: Vec<Partition>) -> Result<()> {
        let layout = &self.layout;
        let open: Vec<_> =
            partitions.iter().filter_map(|key| self.open.remove_entry(key)).collect();
        let files = stream::iter(open).map(|(partition, mut open)| async move {
            let file = open.encode(layout).await?.close().await?;
            Ok::<_, Error>(ContentFile { spec_id: layout.spec.id, partition, ..file })
        });
        self.closed.extend(files.buffered(CONCURRENCY).try_collect::<Vec<_>>().await?);
        Ok(())
    }

    /// Closes all files, and returns those since the last call.
    pub(crate) async fn finish(&mut self) -> Result<Vec<ContentFile>> {
        self.close(self.open.keys().cloned().collect()).await?;
        Ok(std::mem::take(&mut self.closed))
    }
}

impl Layout {
    fn split(&self, rows: RecordBatch) -> Result<Vec<(Partition, RecordBatch)>> {
        if self.spec.fields.is_empty() {
            return Ok((rows.num_rows() > 0)
                .then_some((Partition::new(), rows))
                .into_iter()
                .collect());
        }
        let failed = |error: ArrowError| Error::compute("sort rows into partitions", error);
        let values = self.spec.fields.iter().map(|field| {
            match member(&self.fields, rows.columns(), field.source_id) {
                Some((kind, values)) => field.transform.apply(&values, kind),
                // Only this transform can outlive its column.
                None if field.transform == Transform::Void => {
                    field.transform.apply(rows.column(0), &Type::Int)
                }
                None => Err(ArrowError::SchemaError(format!("'{}' has no column", field.name))),
            }
        });
        let values = values.collect::<Result<Vec<_>, _>>().map_err(failed)?;
        let of_group = |indices: Vec<u32>| {
            let partition = values.iter().map(|values| Datum::at(values, indices[0] as usize));
            let partition = partition.collect::<Result<_, _>>()?;
            if indices.len() == rows.num_rows() {
                return Ok((partition, rows.clone()));
            }
            Ok((partition, views::compact(&take_record_batch(&rows, &UInt32Array::from(indices))?)))
        };
        group_rows(&encode_rows(&values)?)
            .into_iter()
            .map(of_group)
            .collect::<Result<_, _>>()
            .map_err(failed)
    }
}
