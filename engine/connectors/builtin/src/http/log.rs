//! The files of a log. Rows are numbered by their *offset*, from 0.
//!
//! ```text
//! head                           the last stored rows and keys; replaced by compare-and-swap
//! segments/<end>-<first>-<time>  older rows
//! keys/<end>-<time>              older idempotency keys
//! _changes/<id>                  the rows of a large commit of the timeline, until they are stored
//! ```
//!
//! Segments and keys hold only what was committed before, so a writer that is out of date cannot write
//! a wrong one. Each file is a line of JSON, followed by an
//! Arrow IPC stream if it has rows. The last column of the rows is the time when they were stored.

use std::io::Cursor;
use std::sync::Arc;

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::datatypes::Int64Type;
use arrow::error::ArrowError;
use arrow::ipc::MetadataVersion;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, PutMode, UpdateVersion};
use rainstorm_base::format::Format;
use rainstorm_core::storage::Storage;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_relation::Part;
use serde::{Deserialize, Serialize};

/// The version of a head whose log is on the timeline, which has the later rows. Release 0.2 refuses
/// it. All other files have version 1.
const TIMELINE_VERSION: u32 = 2;
const FORMAT: Format = Format::new("http log", TIMELINE_VERSION);
/// The folder of the files that the timeline's records name.
pub(super) const CHANGES: &str = "_changes";
/// The smallest alignment of buffers that Arrow allows.
const ALIGNMENT: usize = 8;

/// The record of a request that had an idempotency key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Receipt {
    /// A hash of the key.
    pub(super) key: u128,
    /// A hash of the body.
    pub(super) body: u64,
    pub(super) rows: u64,
    pub(super) time_ms: TimestampMs,
}

/// The content of a file of a log.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct LogFile {
    version: u32,
    /// In the head, the offset of the oldest row that the log still has.
    pub(super) start: u64,
    /// The offset of the first of `rows`.
    pub(super) first: u64,
    pub(super) receipts: Vec<Receipt>,
    /// In the head, whether no table has the log any longer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_dropped: bool,
    /// `None` if there are none.
    #[serde(skip)]
    pub(super) rows: Option<RecordBatch>,
}

impl LogFile {
    pub(super) fn of_rows(first: u64, rows: RecordBatch) -> Self {
        Self { first, rows: Some(rows), ..Self::default() }
    }

    pub(super) fn empty_at(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    pub(super) fn of_receipts(receipts: Vec<Receipt>) -> Self {
        Self { receipts, ..Self::default() }
    }

    /// Returns the offset after the last row.
    pub(super) fn end(&self) -> u64 {
        self.first + self.rows.as_ref().map_or(0, |rows| rows.num_rows() as u64)
    }

    /// Describes the rows as a segment, if there are any.
    pub(super) fn extent(&self) -> Option<Segment> {
        let rows = self.rows.as_ref()?;
        let time_ms = *rows.columns().last()?.as_primitive_opt::<Int64Type>()?.values().last()?;
        Some(Segment { first: self.first, end: self.end(), time_ms, bytes: size_of_rows(rows) })
    }

    pub(super) fn is_on_timeline(&self) -> bool {
        self.version >= TIMELINE_VERSION
    }

    /// Marks a head as that of a log on the timeline. Returns whether that has changed it.
    pub(super) fn put_on_timeline(&mut self) -> bool {
        std::mem::replace(&mut self.version, TIMELINE_VERSION) < TIMELINE_VERSION
    }

    /// Returns the line of JSON. The timeline's notes have the same form.
    pub(super) fn header(&self) -> Result<String> {
        let header = serde_json::to_string(&Self { version: self.version.max(1), ..self.clone() });
        header.map_err(|error| Error::Internal(error.to_string()))
    }

    pub(super) fn of_header(header: &str) -> Result<Self> {
        let file = FORMAT.decode(header.as_bytes());
        file.map_err(|error| Error::unreadable("the keys of an http table", error))
    }

    fn encode(&self, header: String) -> Result<Vec<u8>, ArrowError> {
        let mut bytes = header.into_bytes();
        bytes.push(b'\n');
        let Some(rows) = &self.rows else { return Ok(bytes) };
        let options = IpcWriteOptions::try_new(ALIGNMENT, false, MetadataVersion::V5)?;
        let mut writer = StreamWriter::try_new_with_options(bytes, rows.schema_ref(), options)?;
        writer.write(rows)?;
        writer.into_inner()
    }

    fn decode(bytes: &Bytes) -> Result<Self, String> {
        let end = memchr::memchr(b'\n', bytes).ok_or("it has no header")?;
        let (header, rows) = (&bytes[..end], &bytes[end + 1..]);
        let file: Self = FORMAT.decode(header).map_err(|error| error.to_string())?;
        if rows.is_empty() {
            return Ok(file);
        }
        let rows = StreamReader::try_new(Cursor::new(rows), None)
            .and_then(|mut batches| batches.next().transpose())
            .map_err(|error| error.to_string())?;
        Ok(Self { rows, ..file })
    }
}

/// Returns the bytes that rows count towards the size limit.
pub(super) fn size_of_rows(rows: &RecordBatch) -> u64 {
    let sizes = rows.columns().iter().map(|column| {
        column.to_data().get_slice_memory_size().unwrap_or_else(|_| column.get_array_memory_size())
    });
    sizes.sum::<usize>() as u64
}

/// A range of rows in a file of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) first: u64,
    pub(super) end: u64,
    /// When its newest row was stored.
    pub(super) time_ms: TimestampMs,
    pub(super) bytes: u64,
}

/// The directory of one log.
#[derive(Debug, Clone)]
pub(super) struct Log {
    store: Arc<dyn ObjectStore>,
    directory: Path,
}

impl Log {
    pub(super) fn open(url: &str, storage: &Storage) -> Result<Self> {
        let (store, directory) = storage.resolve(url)?;
        Ok(Self { store, directory })
    }

    fn path(&self, name: &str) -> Path {
        Path::from(format!("{}/{name}", self.directory))
    }

    pub(super) fn head_path(&self) -> Path {
        self.path("head")
    }

    pub(super) fn segment_path(&self, Segment { first, end, time_ms, .. }: &Segment) -> Path {
        self.path(&format!("segments/{end:020}-{first:020}-{}", time_ms.max(&0)))
    }

    pub(super) fn keys_path(&self, end: u64, time_ms: TimestampMs) -> Path {
        self.path(&format!("keys/{end:020}-{}", time_ms.max(0)))
    }

    pub(super) fn change_path(&self, name: &str) -> Path {
        self.path(&format!("{CHANGES}/{name}"))
    }

    /// Reads a part of a change. Returns `None` if its file has been deleted, as it is once the rows
    /// are stored.
    pub(super) async fn rows_of(&self, part: &Part) -> Result<Option<RecordBatch>> {
        let name = match part {
            Part::Rows(batch) => return Ok(Some(batch.rows().clone())),
            Part::File(file) => file.url.rsplit('/').next().unwrap_or_default(),
        };
        Ok(self.read(&self.change_path(name), None).await?.and_then(|(file, _)| file.rows))
    }

    /// Reads a file. Returns `None` if it has never existed, or if it still has the version `known`.
    /// If that version has been deleted, the file is that of a dropped log.
    pub(super) async fn read(
        &self,
        path: &Path,
        known: Option<&UpdateVersion>,
    ) -> Result<Option<(LogFile, UpdateVersion)>> {
        use object_store::Error::{NotFound, NotModified};
        let options = GetOptions::new().with_if_none_match(known.and_then(|it| it.e_tag.clone()));
        let read = async {
            let found = self.store.get_opts(path, options).await?;
            let ObjectMeta { e_tag, version, .. } = found.meta.clone();
            Ok((found.bytes().await?, UpdateVersion { e_tag, version }))
        };
        let (bytes, version) = match read.await {
            Err(NotFound { .. }) => {
                let dropped = LogFile { is_dropped: true, ..LogFile::default() };
                return Ok(known.map(|version| (dropped, version.clone())));
            }
            Err(NotModified { .. }) => return Ok(None),
            read => read.map_err(|error| Error::storage(format!("read /{path}"), error))?,
        };
        let invalid = |reason| Error::Invalid(format!("cannot read /{path}: {reason}"));
        Ok(Some((LogFile::decode(&bytes).map_err(invalid)?, version)))
    }

    /// Returns the head, which is empty before the first request.
    pub(super) async fn head(&self) -> Result<(LogFile, Option<UpdateVersion>)> {
        let (head, version) = self.read(&self.head_path(), None).await?.unzip();
        Ok((head.unwrap_or_default(), version))
    }

    /// Writes a file. Returns `None` if the condition of `mode` does not hold.
    pub(super) async fn write(
        &self,
        path: &Path,
        file: &LogFile,
        mode: PutMode,
    ) -> Result<Option<UpdateVersion>> {
        use object_store::Error::{AlreadyExists, Precondition};
        let bytes = file
            .encode(file.header()?)
            .map_err(|error| Error::compute("encode a log's rows", error))?;
        match self.store.put_opts(path, bytes.into(), mode.into()).await {
            Ok(written) => Ok(Some(written.into())),
            Err(AlreadyExists { .. } | Precondition { .. }) => Ok(None),
            Err(error) => Err(Error::storage(format!("write /{path}"), error)),
        }
    }

    /// Lists the segments that end after an offset, in order.
    pub(super) async fn segments(&self, after: u64) -> Result<Vec<Segment>> {
        let parse = |file: &ObjectMeta| {
            let mut parts = file.location.filename()?.split('-');
            let (end, first) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
            Some(Segment { first, end, time_ms: parts.next()?.parse().ok()?, bytes: file.size })
        };
        let files = self.list("segments", &format!("{:020}", after + 1)).await?;
        Ok(files.iter().filter_map(parse).collect())
    }

    /// Lists the files of keys, each with the time of its newest key.
    pub(super) async fn key_files(&self) -> Result<Vec<(Path, TimestampMs)>> {
        let parse = |file: ObjectMeta| {
            let time_ms = file.location.filename()?.split_once('-')?.1.parse().ok()?;
            Some((file.location, time_ms))
        };
        Ok(self.list("keys", "0").await?.into_iter().filter_map(parse).collect())
    }

    /// Lists the files of changes that were written before a time.
    pub(super) async fn change_files(&self, before_ms: TimestampMs) -> Result<Vec<Path>> {
        let files = self.list(CHANGES, "0").await?.into_iter();
        let old = files.filter(|file| file.last_modified.timestamp_millis() < before_ms);
        Ok(old.map(|file| file.location).collect())
    }

    async fn list(&self, folder: &str, after: &str) -> Result<Vec<ObjectMeta>> {
        let (offset, folder) = (self.path(&format!("{folder}/{after}")), self.path(folder));
        let listed = self.store.list_with_offset(Some(&folder), &offset).try_collect().await;
        let mut files: Vec<ObjectMeta> =
            listed.map_err(|error| Error::storage(format!("list /{folder}"), error))?;
        files.sort_by(|one, other| one.location.cmp(&other.location));
        Ok(files)
    }

    pub(super) async fn delete(&self, paths: Vec<Path>) -> Result<()> {
        let mut deleted = self.store.delete_stream(stream::iter(paths).map(Ok).boxed());
        while let Some(result) = deleted.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(Error::storage("delete the files of a log", error)),
            }
        }
        Ok(())
    }
}
