//! Chooses the files to examine, and detects their format, compression and encoding.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use object_store::{ObjectMeta, ObjectStoreExt};
use rainstorm_core::option::Options;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Compression, Decompressor, Encoding};
use rainstorm_table::options::sample_bytes;
use rainstorm_table::specs::PATTERN;
use rainstorm_table::table_root::TableRoot;

/// The options of a table.
pub(super) type Values = BTreeMap<String, String>;

/// One file is examined for each so many bytes of the sample.
const BYTES_PER_FILE: usize = 256 << 10;
/// The number of files that even the smallest sample has, if there are as many.
const FILES_MIN: usize = 16;
/// The number of files that are read at once.
const READS_MAX: usize = 16;
/// The size of the content from which the format is detected.
const HEAD_BYTES: usize = 256 << 10;

/// The format of a table's files.
pub(super) enum Detected {
    Csv,
    Json,
    Parquet,
    Raw,
    /// Either CSV or raw, which only the rows tell.
    Text,
}

/// The beginning of a text file.
pub(super) struct Text {
    /// The file's name, for messages.
    pub(super) name: String,
    /// The content without a byte order mark. Lines end with a line feed.
    pub(super) content: String,
    /// Whether it is the whole file.
    pub(super) is_whole: bool,
}

/// The beginning of a file, decompressed.
struct Head {
    name: String,
    content: Vec<u8>,
    is_whole: bool,
    /// The compression, if the file's name does not tell it.
    unnamed_compression: Option<&'static str>,
}

/// Reads samples of a table's files.
pub(super) struct Sampler<'a> {
    root: &'a TableRoot,
    all: &'a [ObjectMeta],
    chosen: Vec<ObjectMeta>,
    /// The size of the sample after decompression. The chosen files share it.
    bytes: usize,
    /// Whether all files with content were chosen.
    has_all: bool,
    /// The given options, and those that have been detected.
    pub(super) options: Values,
}

impl<'a> Sampler<'a> {
    /// Chooses files at even distances, including the first and the last.
    pub(super) fn new(root: &'a TableRoot, all: &'a [ObjectMeta], given: &Values) -> Result<Self> {
        let filled: Vec<_> = all.iter().filter(|file| file.size > 0).collect();
        let Some(last) = filled.len().checked_sub(1) else {
            return Err(refused(root.url(), "it is empty; declare the columns in CREATE TABLE"));
        };
        let bytes =
            sample_bytes(&Options::new(given)).map_err(|error| Error::Invalid(error.message))?;
        let count = FILES_MIN.max(bytes / BYTES_PER_FILE);
        let places: BTreeSet<_> = (0..count).map(|it| it * last / (count - 1)).collect();
        let chosen = places.into_iter().map(|place| filled[place].clone()).collect();
        Ok(Self { root, all, chosen, bytes, has_all: last < count, options: given.clone() })
    }

    pub(super) fn files(&self) -> &[ObjectMeta] {
        &self.chosen
    }

    /// Returns the format that the options, the extensions or else the content tell.
    pub(super) async fn format(&mut self) -> Result<Detected> {
        let has_option = |prefix: &str| self.options.keys().any(|key| key.starts_with(prefix));
        let name = match (self.options.get("format"), self.named_format()) {
            (Some(given), _) => given.clone(),
            _ if has_option("raw.") || self.options.contains_key(PATTERN.key) => "raw".to_owned(),
            (None, named) => match named? {
                Some(name) => name.to_owned(),
                None => match format_of(&self.head(&self.chosen[0], HEAD_BYTES).await?)? {
                    Some(name) => name.to_owned(),
                    None if has_option("csv.") => "csv".to_owned(),
                    None => return Ok(Detected::Text),
                },
            },
        };
        let format = match name.as_str() {
            "csv" => Detected::Csv,
            "json" => Detected::Json,
            "parquet" => Detected::Parquet,
            "raw" => Detected::Raw,
            _ => {
                let reason = format!(
                    "its format is '{name}', but only csv, json, parquet and raw are inferred; \
                     declare the columns in CREATE TABLE"
                );
                return Err(refused(self.root.url(), &reason));
            }
        };
        self.options.insert("format".to_owned(), name);
        Ok(format)
    }

    fn named_format(&self) -> Result<Option<&'static str>> {
        let mut named = self.all.iter().filter_map(|file| {
            Some((self.root.relative(&file.location), format_named(file.location.filename()?)?))
        });
        let Some((first, format)) = named.next() else { return Ok(None) };
        let Some((other, _)) = named.find(|(_, other)| *other != format) else {
            return Ok(Some(format));
        };
        let reason = format!(
            "'{first}' and '{other}' have different formats; select files with a pattern such as \
             '*.{format}'"
        );
        Err(refused(self.root.url(), &reason))
    }

    /// Reads the beginnings of the chosen files, and detects their compression and encoding.
    pub(super) async fn texts(&mut self) -> Result<Vec<Text>> {
        let limit = self.bytes / self.chosen.len();
        let heads =
            read_all(self.chosen.iter().map(|file| self.head(file, limit)).collect()).await?;
        if let Some(compression) = heads.iter().find_map(|head| head.unnamed_compression) {
            self.options.insert("compression".to_owned(), compression.to_owned());
        }
        // The option applies to all files, and would garble one in UTF-8 without any error.
        if self.has_all && is_latin(&heads) {
            self.options.entry("encoding".to_owned()).or_insert_with(|| "windows-1252".to_owned());
        }
        let given = self.options.get("encoding").and_then(|name| Encoding::named(name));
        heads.into_iter().map(|head| decode(head, given)).collect()
    }

    /// Reads and decompresses up to about `limit` bytes.
    async fn head(&self, file: &ObjectMeta, limit: usize) -> Result<Head> {
        let name = self.root.display(&file.location);
        let stored = self.root.store.get_range(&file.location, 0..file.size.min(limit as u64));
        let stored = stored.await.map_err(|it| Error::storage(format!("read '{name}'"), it))?;
        let mut unnamed_compression = None;
        let given = self.options.get("compression").map(String::as_str);
        let compression = match (given, Compression::of_file_name(&name), &stored[..]) {
            (Some("none"), ..) => Compression::None,
            (Some("gzip" | "gz"), ..) => Compression::Gzip,
            (Some("zstd" | "zst"), ..) => Compression::Zstd,
            (None, Compression::None, [0x1f, 0x8b, ..]) => {
                unnamed_compression = Some("gzip");
                Compression::Gzip
            }
            (None, Compression::None, [0x28, 0xb5, 0x2f, 0xfd, ..]) => {
                unnamed_compression = Some("zstd");
                Compression::Zstd
            }
            (_, named, _) => named,
        };
        let failed = |error| refused(&name, &format!("it cannot be decompressed: {error}"));
        let (mut decompressor, mut rest) = (Decompressor::new(compression)?, &stored[..]);
        let mut content = Vec::new();
        while !rest.is_empty() && content.len() < limit {
            content.extend(decompressor.push(&mut rest).map_err(failed)?);
        }
        let is_whole = rest.is_empty() && stored.len() as u64 == file.size;
        if is_whole {
            content.extend(decompressor.finish().map_err(failed)?);
        }
        Ok(Head { name, content, is_whole, unnamed_compression })
    }
}

/// Runs a few reads at a time, and returns their results in order.
pub(super) async fn read_all<T>(reads: Vec<impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    stream::iter(reads).buffered(READS_MAX).try_collect().await
}

/// Returns the format that the extension of a file stands for.
fn format_named(file: &str) -> Option<&'static str> {
    let is_compressed = Compression::of_file_name(file) != Compression::None;
    let extension = file.rsplit('.').nth(usize::from(is_compressed));
    match extension.filter(|_| file.contains('.'))?.to_ascii_lowercase().as_str() {
        "csv" | "tsv" => Some("csv"),
        "json" | "jsonl" | "ndjson" => Some("json"),
        "parquet" | "parq" | "pq" => Some("parquet"),
        "avro" => Some("avro"),
        _ => None,
    }
}

/// Returns the format that the beginning of a file suggests, or `None` for text other than JSON.
fn format_of(head: &Head) -> Result<Option<&'static str>> {
    let is_text = !head.content.contains(&0) || !Encoding::detect(&head.content).is_utf_8();
    let marks = head.content.iter().filter(|it| it.is_ascii_graphic()).take(2);
    match (&head.content[..], &marks.copied().collect::<Vec<_>>()[..]) {
        ([b'P', b'A', b'R', b'1', ..], _) if !is_text => Ok(Some("parquet")),
        ([b'O', b'b', b'j', 1, ..], _) => Ok(Some("avro")),
        _ if !is_text => Err(refused(&head.name, "it is not CSV, JSON or Parquet")),
        (_, [b'{', b'"' | b'}'] | [b'[', b'{' | b']']) => Ok(Some("json")),
        _ => Ok(None),
    }
}

/// Returns whether the files are not UTF-8, and look like Western European text. That has few
/// letters beyond ASCII in a row, unlike text in other alphabets.
fn is_latin(heads: &[Head]) -> bool {
    const RUN_MAX: usize = 3;
    let fits = |head: &Head| {
        Encoding::detect(&head.content).is_utf_8()
            && head.content.utf8_chunks().all(|chunk| chunk.valid().is_ascii())
            && head.content.split(u8::is_ascii).all(|run| run.len() <= RUN_MAX)
    };
    // A sample may end within a character.
    let is_invalid = |head: &Head| {
        str::from_utf8(&head.content).is_err_and(|it| head.is_whole || it.error_len().is_some())
    };
    heads.iter().any(is_invalid) && heads.iter().all(fits)
}

/// Converts content to UTF-8. Invalid bytes are left for the reader to report.
fn decode(head: Head, given: Option<Encoding>) -> Result<Text> {
    let Head { name, mut content, is_whole, .. } = head;
    let encoding = given.map_or_else(|| Encoding::detect(&content), |it| it.of_file(&content));
    if let Some(mut decoder) = encoding.decoder() {
        let encoded = std::mem::take(&mut content);
        decoder.push(&encoded, &mut content).map_err(|reason| refused(&name, &reason))?;
    }
    let content = String::from_utf8_lossy(&content);
    let content = content.strip_prefix('\u{feff}').unwrap_or(&content);
    let content = content.replace("\r\n", "\n").replace('\r', "\n");
    Ok(Text { name, content, is_whole })
}

/// Creates the error for a file or a table whose columns cannot be inferred.
pub(super) fn refused(name: &str, reason: &str) -> Error {
    Error::Invalid(format!("cannot infer the columns of '{name}': {reason}"))
}
