//! Weighted rows, inline or in a file.
//!
//! Inline rows are encoded as Arrow IPC. A file is in Parquet, so that a flush can add a copy of it to
//! a table. Only a file with retractions has a column of weights.

use std::sync::Arc;

use arrow::array::{AsArray, Int8Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Int8Type, Schema, SchemaRef};
use arrow::ipc::MetadataVersion;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::{ObjectMeta, ObjectStore};
use rainstorm_base::format::Format;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{ParquetFile, ParquetRows, Predicate};
use serde::{Deserialize, Serialize, de, ser};

use super::rows::columns::{
    columns_where, concat, conform_batch, failed, has_column, trimmed, union,
};
use super::rows::filter::Filter;
use super::rows::input::{Batches, Counts, Input};

/// The format of a part and of its file. Version 1 is not stated.
const FORMAT: Format = Format::new("part", 1);
/// The folder of the files of changes in a relation's directory. Readers of the directory skip it.
pub(super) const FOLDER: &str = "_changes";
/// The column of weights in a file.
const WEIGHT: &str = "_rainstorm weight";
/// The alignment of inline buffers, which is the smallest that Arrow IPC allows.
const ALIGNMENT: usize = 8;

/// Whole rows of a relation, each with the weight 1 or -1. A part has its own schema, and readers
/// match its columns by name.
#[derive(Debug, Clone)]
pub enum Part {
    /// Rows that are stored in the timeline's log.
    Rows(Batch),
    /// Rows in a file of their own.
    File(ChangeFile),
}

/// A file of weighted rows, below `_changes` in the relation's directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeFile {
    /// Its URL, which no other file ever has.
    pub url: String,
    /// The number of rows, whatever their weights.
    pub rows: u64,
    /// Its size.
    pub bytes: u64,
    /// Whether any weight is negative.
    pub has_retractions: bool,
}

impl Part {
    /// Returns the number of rows, whatever their weights.
    pub fn rows(&self) -> u64 {
        match self {
            Self::Rows(batch) => batch.num_rows() as u64,
            Self::File(file) => file.rows,
        }
    }

    /// Returns its size in memory or in its file.
    pub fn bytes(&self) -> u64 {
        match self {
            Self::Rows(batch) => batch.memory_bytes() as u64,
            Self::File(file) => file.bytes,
        }
    }

    /// Returns whether any weight is negative.
    pub fn has_retractions(&self) -> bool {
        match self {
            Self::Rows(batch) => batch.weights().is_some_and(|it| it.values().contains(&-1)),
            Self::File(file) => file.has_retractions,
        }
    }

    /// Joins neighboring inline parts that have the same schema. The rows keep their order.
    pub fn coalesce(parts: Vec<Self>) -> Vec<Self> {
        let (mut joined, mut run) = (Vec::new(), Vec::<Batch>::new());
        for part in parts {
            match part {
                Self::Rows(batch) => {
                    if run.last().is_some_and(|last| last.schema() != batch.schema()) {
                        Self::join(&mut run, &mut joined);
                    }
                    run.push(batch);
                }
                Self::File(_) => {
                    Self::join(&mut run, &mut joined);
                    joined.push(part);
                }
            }
        }
        Self::join(&mut run, &mut joined);
        joined
    }

    /// Moves a run of batches to `parts`. They stay apart if they are too large for one batch.
    fn join(run: &mut Vec<Batch>, parts: &mut Vec<Self>) {
        if let Some(Ok(batch)) = run.first().map(|first| concat(&first.schema(), run)) {
            *run = vec![batch];
        }
        parts.extend(run.drain(..).map(Self::Rows));
    }

    /// Reads the rows in their order, with these columns. A column that it lacks is NULL.
    pub fn read(
        &self,
        columns: &SchemaRef,
        context: &ConnectorContext,
    ) -> BoxStream<'static, Result<Batch>> {
        self.input(None, context).read(columns)
    }

    /// Returns the rows that pass a filter.
    pub(super) fn input(&self, filter: Option<&Filter>, context: &ConnectorContext) -> Input {
        let file = match self {
            Self::Rows(batch) => {
                return Input::of(batch.clone()).selected(filter.map(Filter::selector));
            }
            Self::File(_) if filter.is_some_and(|filter| !filter.can_be_pushed()) => {
                return self.input(None, context).selected(filter.map(Filter::selector));
            }
            Self::File(file) => file.clone(),
        };
        let retractions = if file.has_retractions { file.rows } else { 0 };
        let counts = Counts { insertions: file.rows, retractions };
        let (filter, context) = (filter.cloned(), context.clone());
        Input::new(counts, move |columns: &SchemaRef| -> Batches {
            let opened = file.clone().open(Arc::clone(columns), filter.clone(), context.clone());
            stream::once(opened).try_flatten().boxed()
        })
    }
}

impl ChangeFile {
    /// Returns a URL for a new file in a relation's directory. No glob of data files matches it.
    pub(super) fn new_url(directory: &str) -> String {
        format!("{directory}/{FOLDER}/{}.change", rainstorm_base::ids::unique_id().simple())
    }

    /// Returns these columns followed by the column of weights.
    pub(super) fn with_weights(columns: &Schema) -> SchemaRef {
        union(columns, &Schema::new(vec![Field::new(WEIGHT, DataType::Int8, false)]))
    }

    /// Returns its store, and its place there.
    pub(super) fn locate(
        &self,
        context: &ConnectorContext,
    ) -> Result<(Arc<dyn ObjectStore>, ObjectMeta)> {
        let (store, location) = context.storage.resolve(&self.url)?;
        let last_modified = chrono::DateTime::UNIX_EPOCH;
        Ok((
            store,
            ObjectMeta { location, last_modified, size: self.bytes, e_tag: None, version: None },
        ))
    }

    async fn open(
        self,
        columns: SchemaRef,
        filter: Option<Filter>,
        context: ConnectorContext,
    ) -> Result<Batches> {
        let (store, meta) = self.locate(&context)?;
        let wanted =
            if self.has_retractions { Self::with_weights(&columns) } else { Arc::clone(&columns) };
        let predicate = filter.as_ref().map(|it| Predicate::new(Arc::clone(&it.expr), &it.columns));
        let predicate = predicate.transpose()?;
        let opened =
            ParquetFile::open(Arc::clone(&store), meta.clone(), &self.url, &wanted, predicate)
                .await;
        let (file, selector) = match opened {
            // The file lacks a column that has been added since.
            Err(Error::Invalid(_)) => {
                let whole =
                    ParquetFile::open_whole(Arc::clone(&store), meta.clone(), &self.url).await?;
                let stored = Schema::new(whole.fields().clone());
                let selector = filter.as_ref().map(Filter::selector);
                let wanted = filter.map_or(Arc::clone(&wanted), |it| union(&wanted, &it.columns));
                let present = columns_where(&wanted, |field| has_column(&stored, field.name()));
                (ParquetFile::open(store, meta, &self.url, &present, None).await?, selector)
            }
            file => (file?, None),
        };
        let next = |mut rows: ParquetRows| async move {
            Ok::<_, Error>(rows.read().await?.map(|batch| (batch, rows)))
        };
        let weigh = move |rows: Result<RecordBatch>| -> Result<Batch> {
            let batch = weighted(rows?, self.has_retractions)?;
            match &selector {
                Some(selector) => conform_batch(&selector.apply(&batch)?, &columns),
                None => conform_batch(&batch, &columns),
            }
        };
        Ok(stream::try_unfold(Arc::new(file).rows(0..u64::MAX)?, next).map(weigh).boxed())
    }
}

fn weighted(rows: RecordBatch, has_weights: bool) -> Result<Batch> {
    if !has_weights {
        return Ok(Batch::insert(rows));
    }
    let weights = rows.column_by_name(WEIGHT).and_then(|it| it.as_primitive_opt::<Int8Type>());
    let missing = || Error::Invalid("a file of changes lacks its weights".to_owned());
    let weights = weights.cloned().ok_or_else(missing)?;
    Batch::changes(rows, weights)
}

/// The JSON of a part. It has `rows` or `file`.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Encoded {
    #[serde(skip_serializing)]
    version: u32,
    /// Arrow IPC in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    rows: Option<String>,
    /// `+` or `-` for each row, if there is a retraction.
    #[serde(skip_serializing_if = "Option::is_none")]
    signs: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    file: Option<ChangeFile>,
}

impl Encoded {
    fn of(part: &Part) -> Result<Self> {
        let batch = match part {
            Part::Rows(batch) => batch,
            Part::File(file) => return Ok(Self { file: Some(file.clone()), ..Self::default() }),
        };
        let rows = trimmed(batch.rows())?;
        let options = IpcWriteOptions::try_new(ALIGNMENT, false, MetadataVersion::V5);
        let options = options.map_err(failed)?;
        let writer = StreamWriter::try_new_with_options(Vec::new(), rows.schema_ref(), options);
        let mut writer = writer.map_err(failed)?;
        writer.write(&rows).map_err(failed)?;
        let rows = Some(BASE64_STANDARD.encode(writer.into_inner().map_err(failed)?));
        let sign = |weight: &i8| if *weight < 0 { '-' } else { '+' };
        let weights = batch.weights().filter(|_| part.has_retractions());
        let signs = weights.map(|weights| weights.values().iter().map(sign).collect());
        Ok(Self { rows, signs, ..Self::default() })
    }

    fn into_part(self) -> Result<Part> {
        const WHAT: &str = "the changes of a table";
        FORMAT.check(self.version).map_err(|newer| Error::unreadable(WHAT, newer))?;
        if let Some(file) = self.file {
            return Ok(Part::File(file));
        }
        let bytes = BASE64_STANDARD.decode(self.rows.unwrap_or_default());
        let bytes = bytes.map_err(|error| Error::unreadable(WHAT, error))?;
        let rows = StreamReader::try_new(&bytes[..], None).map_err(failed)?.next();
        let rows = rows.ok_or_else(|| Error::unreadable(WHAT, "they have no rows"))?;
        let rows = rows.map_err(failed)?;
        let Some(signs) = self.signs else { return Ok(Part::Rows(Batch::insert(rows))) };
        let weights = signs.bytes().map(|sign| if sign == b'-' { -1 } else { 1 });
        Batch::changes(rows, Int8Array::from_iter_values(weights)).map(Part::Rows)
    }
}

impl Serialize for Part {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Encoded::of(self).map_err(<S::Error as ser::Error>::custom)?.serialize(to)
    }
}

impl<'de> Deserialize<'de> for Part {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Encoded::deserialize(from)?.into_part().map_err(de::Error::custom)
    }
}
