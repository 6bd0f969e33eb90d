//! The options of a `filesystem` table.

use std::collections::BTreeMap;
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use rainstorm_base::units::parse_size;
use rainstorm_core::connector::options::{OptionError, OptionResult, OptionSubject, dialect_of};
use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, ConnectorContext, ErrorPolicy};
use rainstorm_core::format::message::CodecSpec;
use rainstorm_core::graph::ScanRequest;
use rainstorm_core::option::{self, OptionSpec};
use rainstorm_core::semantics::Dialect;
use rainstorm_core::storage::Input;
use rainstorm_formats::{
    Compression, CsvStyle, Encoding, Format, JsonFileOptions, JsonValues, ValueRules, csv_options,
    fails_on_missing_field, written_values,
};

use super::commit::overwrite;
use super::file_format::FileFormat;
use super::partition::commit::PartitionCommit;
use super::specs::{
    self, ADDED_COLUMNS, COMPRESSION, DECIMAL_SEPARATOR, DEFAULT_PARTITION, ENCODING, FILE_SIZE,
    FOLLOW, FORMAT, HEADER, KEEP_SEPARATOR_ROWS, OVERWRITE_MODE, PATH, SAMPLE_SIZE, SKIP_ROWS,
    STRICT, TRIM_BLANKS, WRITE_HEADER,
};
use super::table_root::{FILE, parts};
use crate::write::rolling;

/// The options of release 0.1.0. [`accepted_options`](rainstorm_core::connector::accepted_options) returns
/// all of them.
pub const OPTIONS: &[&str] = &[
    "path",
    "format",
    "compression",
    "on-error",
    CHANGELOG_COLUMN,
    CHANGELOG_MODE,
    "source.monitor-interval",
    "source.follow",
    "csv.header",
    WRITE_HEADER.key,
    "csv.field-delimiter",
    "csv.array-element-delimiter",
    "csv.empty-string-as-null",
    "csv.null-literal",
    "csv.quote-character",
    "csv.escape-character",
    "csv.ignore-parse-errors",
    "json.ignore-parse-errors",
    "sink.rolling-policy.file-size",
    "sink.rolling-policy.rollover-interval",
    "sink.rolling-policy.check-interval",
    OVERWRITE_MODE.key,
    "sink.partition-commit.policy.kind",
    "sink.partition-commit.success-file.name",
    "sink.partition-commit.trigger",
    "sink.partition-commit.delay",
    "partition.time-extractor.timestamp-pattern",
    "auto-compaction",
    "csv.allow-comments",
    "json.fail-on-missing-field",
    "json.timestamp-format.standard",
    "partition.default-name",
];

/// The maximum size of the sample that inference reads, because it is held in memory.
const SAMPLE_BYTES_MAX: usize = 256 << 20;

/// The default polling interval of followed files.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The path of the standard input.
const INPUT_PATH: &str = "-";

/// Returns whether a table is the standard input or a pipe. This inspects the local path.
#[must_use]
pub fn is_read_once(options: &BTreeMap<String, String>) -> bool {
    options.get("path").is_some_and(|path| input_at(path).is_some())
}

fn input_at(url: &str) -> Option<Input> {
    match parts(url) {
        _ if url == INPUT_PATH => Some(Input::Standard),
        (FILE, path, None) => Input::at(std::path::Path::new("/").join(path)),
        _ => None,
    }
}

/// The parsed options.
#[derive(Debug, Clone)]
pub struct Options {
    /// `path`: a URL of a file, a directory or a pattern.
    pub path: String,
    /// `format`.
    pub format: FileFormat,
    /// The options of the format.
    pub(super) of_format: option::Options,
    /// `compression`. If `None`, it is inferred from the extension when reading, and files are
    /// written uncompressed.
    pub compression: Option<Compression>,
    /// What happens to malformed rows.
    pub policy: ErrorPolicy,
    /// `source.monitor-interval`: how often to poll for new files, which makes the table unbounded.
    /// By default only the files that exist when the job starts are read.
    pub monitor: Option<Duration>,
    /// `source.follow`: whether data that is appended to files is read too. The polling interval
    /// then defaults to one second.
    pub follow: bool,
    /// [`specs::ALLOW_EMPTY`].
    pub allows_empty: bool,
    /// [`ScanRequest::last_removal`].
    pub last_removal: Option<u64>,
    /// `sink.rolling-policy.file-size`: the size at which a new file is started, 128 MB by default.
    /// Smaller files are more numerous, but more tasks can read them at once.
    pub file_bytes: u64,
    /// `sink.rolling-policy.rollover-interval`: the age at which a new file is started. By default
    /// files end only by size and at checkpoints.
    pub rollover: Option<Duration>,
    /// `sink.partition-commit.…`: when a partition gets a success file.
    pub commit: Option<PartitionCommit>,
    /// `csv.header`: whether CSV files have a header. `None`, the default, detects it.
    pub csv_header: Option<bool>,
    /// The other `csv.…` options.
    pub csv: CsvStyle,
    /// The options that decide the value of a field.
    pub values: ValueRules,
    /// How values are written in JSON.
    pub json: JsonValues,
    /// How JSON files are read.
    pub json_files: JsonFileOptions,
    /// `json.fail-on-missing-field`.
    pub requires_fields: bool,
    /// The options that describe the text files of other programs.
    pub text: TextOptions,
    /// `added-columns`: the columns that `ALTER TABLE` added, which older files lack.
    pub added_columns: Vec<String>,
}

/// How the text files of other programs deviate from those that the sink writes.
#[derive(Debug, Clone, Copy, Default)]
pub struct TextOptions {
    /// `encoding`. `None` detects UTF-8 and UTF-16.
    pub encoding: Option<Encoding>,
    /// `csv.skip-rows`.
    pub skipped_lines: u64,
    /// `csv.trim-blanks`. `None` lets the header decide.
    pub skips_blanks: Option<bool>,
    /// `csv.decimal-separator`.
    pub decimal_separator: Option<u8>,
    /// `csv.keep-separator-rows`.
    pub keeps_separator_rows: bool,
}

impl TextOptions {
    fn parse(options: &option::Options, format: FileFormat) -> OptionResult<Self> {
        let encoding = options.string(&ENCODING).filter(|name| !name.eq_ignore_ascii_case("auto"));
        let expected = "auto, or an encoding such as utf-8, utf-16 or windows-1252";
        let unknown = || options.invalid(&ENCODING, expected);
        let encoding =
            encoding.map(|name| Encoding::named(name).ok_or_else(unknown)).transpose()?;
        if encoding.is_some() && !format.has_lines() {
            let problem = format!("cannot be used with 'format' = '{}'", format.name());
            return Err(options.error(&ENCODING, problem));
        }
        if encoding.is_some_and(|it| !it.is_utf_8()) && options.boolean(&FOLLOW)? {
            let problem = "cannot be used with 'source.follow', which reads only UTF-8";
            return Err(options.error(&ENCODING, problem));
        }
        Ok(Self {
            encoding,
            skipped_lines: options.value(&SKIP_ROWS, "a number of lines")?.unwrap_or(0),
            skips_blanks: boolean_or_auto(options, &TRIM_BLANKS)?,
            keeps_separator_rows: options.boolean(&KEEP_SEPARATOR_ROWS)?,
            decimal_separator: match options.string(&DECIMAL_SEPARATOR).map(str::as_bytes) {
                _ if !options.is_set(&DECIMAL_SEPARATOR) => None,
                Some(&[separator @ (b'.' | b',')]) => Some(separator),
                _ => return Err(options.invalid(&DECIMAL_SEPARATOR, "'.' or ','")),
            },
        })
    }
}

impl Options {
    /// Parses the options.
    pub fn parse(options: &BTreeMap<String, String>) -> OptionResult<Self> {
        const OWNER: &str = "connector 'filesystem'";
        let all = option::Options::new(options);
        let format = FileFormat::named(all.required(&FORMAT, OWNER)?)?;
        let prefix = format!("{}.", format.name());
        let belongs = |key: &str| {
            let key = if key == specs::PATTERN.key { "raw.pattern" } else { key };
            let is_of_format =
                ["csv.", "json.", "raw.pattern"].iter().any(|own| key.starts_with(own));
            !is_of_format || key.starts_with(&prefix)
        };
        if let Some(other) = options.keys().find(|key| !belongs(key)) {
            return Err(OptionError::about(
                other,
                format!("cannot be used with 'format' = '{}'", format.name()),
            ));
        }
        if all.choice(&DEFAULT_PARTITION).is_err() {
            let expected = "'__DEFAULT_PARTITION__', the only supported value";
            return Err(all.invalid(&DEFAULT_PARTITION, expected));
        }
        let compression = compression(&all, format)?;
        overwrite::is_dynamic(&all)?;
        sample_bytes(&all)?;
        all.check(&specs::CURRENT_ROWS)?;
        let monitor = rolling::duration(&all, &specs::MONITOR_INTERVAL)?;
        let follow = all.boolean(&FOLLOW)?;
        if follow && !format.has_lines() {
            let reason = if format == Format::Parquet { "do not grow" } else { "have no lines" };
            let name = format.name();
            let problem = format!("cannot be used with 'format' = '{name}', whose files {reason}");
            return Err(OptionError::about("source.follow", problem));
        }
        let policy = ErrorPolicy::of(options)?;
        let (csv, values) = csv_options(&all.under("csv."))?;
        Ok(Self {
            path: all.required(&PATH, OWNER)?.to_owned(),
            format,
            compression,
            of_format: all.under(&prefix),
            monitor: monitor.or(follow.then_some(FOLLOW_INTERVAL)),
            follow,
            allows_empty: all.boolean(&specs::ALLOW_EMPTY)?,
            last_removal: ScanRequest::of(options).last_removal,
            file_bytes: all.parsed(&FILE_SIZE, "a size such as 128MB", positive_size)?.unwrap_or(1),
            rollover: rolling::rollover(&all)?,
            commit: PartitionCommit::parse(&all)?,
            csv_header: boolean_or_auto(&all, &HEADER)?,
            csv: CsvStyle { header: writes_header(&all)?, ..csv },
            values: ValueRules {
                nulls_misfits: policy.nulls_invalid_fields(),
                is_inferred: all.boolean(&STRICT)?,
                ..values
            },
            json: written_values(&all.under("json."))?,
            json_files: JsonFileOptions::parse(&all.under("json."), follow)?,
            requires_fields: fails_on_missing_field(&all.under("json."))?,
            text: TextOptions::parse(&all, format)?,
            added_columns: all
                .string(&ADDED_COLUMNS)
                .map_or_default(|names| names.split(';').map(str::to_owned).collect()),
            policy,
        })
    }

    /// Returns whether the table is the standard input.
    pub fn is_input(&self) -> bool {
        self.path == INPUT_PATH
    }

    /// Returns the table's standard input or pipe, if it is one.
    ///
    /// # Errors
    /// `Invalid` if other options need files.
    pub fn input(&self) -> OptionResult<Option<Input>> {
        let Some(input) = input_at(&self.path) else { return Ok(None) };
        let problem = format!("cannot be used with the {input}");
        match () {
            () if self.format == Format::Parquet => Err(OptionError::new(
                OptionSubject::Connector,
                format!("'format' = 'parquet' {problem}"),
            )),
            () if self.follow => Err(OptionError::about("source.follow", problem)),
            () if self.monitor.is_some() => {
                Err(OptionError::about("source.monitor-interval", problem))
            }
            () => Ok(Some(input)),
        }
    }

    /// Returns the compression of a file that is read.
    pub fn compression_of(&self, file: &str) -> Compression {
        match self.compression {
            _ if self.format == Format::Parquet => Compression::None,
            Some(compression) => compression,
            None => Compression::of_file_name(file),
        }
    }

    /// Describes the codec of files with these `columns`. A decoder produces `output`.
    pub fn codec_spec(
        &self,
        columns: SchemaRef,
        output: SchemaRef,
        context: &ConnectorContext,
    ) -> CodecSpec {
        let ConnectorContext { storage, clock } = context.clone();
        CodecSpec {
            options: self.of_format.clone(),
            columns,
            output,
            subject: None,
            storage,
            clock,
        }
    }
}

fn compression(options: &option::Options, format: FileFormat) -> OptionResult<Option<Compression>> {
    let compression = match options.string(&COMPRESSION) {
        Some("auto") => None,
        Some("none") => Some(Compression::None),
        Some("gzip" | "gz") => Some(Compression::Gzip),
        Some("zstd" | "zst") => Some(Compression::Zstd),
        _ => return Err(options.invalid(&COMPRESSION, "auto, none, gzip or zstd")),
    };
    if format.has_own_compression() && compression.is_some_and(|kind| kind != Compression::None) {
        let name = format.name();
        let problem =
            format!("cannot be used with 'format' = '{name}', which has its own compression");
        return Err(OptionError::about("compression", problem));
    }
    Ok(compression)
}

fn writes_header(options: &option::Options) -> OptionResult<bool> {
    let writes = options.is_set(&WRITE_HEADER).then_some(options.boolean(&WRITE_HEADER)?);
    let is_flink = dialect_of(options.of_table()) == Dialect::Flink;
    match (boolean_or_auto(options, &HEADER)?, writes) {
        (Some(reads), Some(writes)) if reads != writes => Err(OptionError::new(
            OptionSubject::Connector,
            "options 'csv.header' and 'csv.write-header' contradict each other",
        )),
        (reads, writes) => Ok(reads.or(writes).unwrap_or(!is_flink)),
    }
}

/// Parses the target size of files.
pub(super) fn positive_size(text: &str) -> Option<u64> {
    parse_size(text).filter(|bytes| *bytes > 0)
}

/// Returns the size of the sample from which columns are inferred.
pub fn sample_bytes(options: &option::Options) -> OptionResult<usize> {
    let parse = |text: &str| {
        let bytes = usize::try_from(parse_size(text)?).ok();
        bytes.filter(|bytes| (1 << 10..=SAMPLE_BYTES_MAX).contains(bytes))
    };
    Ok(options.parsed(&SAMPLE_SIZE, "a size from 1 kb to 256 mb", parse)?.unwrap_or_default())
}

/// Spaces around the value are refused, because inference and the planner compare it as written.
fn boolean_or_auto(options: &option::Options, option: &OptionSpec) -> OptionResult<Option<bool>> {
    match options.string(option).unwrap_or_default().to_ascii_lowercase().as_str() {
        "auto" => Ok(None),
        other => {
            other.parse().map(Some).map_err(|_| options.invalid(option, "auto, true or false"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(options: &[(&str, &str)]) -> Result<Options, String> {
        let all = [("path", "file:///a"), ("format", "csv")].iter().chain(options);
        let options = all.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        Options::parse(&options).map_err(|error| error.to_string())
    }

    #[test]
    fn headers_are_found_out_and_written_unless_said_otherwise() {
        let header = |text| parse(&[("csv.header", text)]).map(|it| (it.csv_header, it.csv.header));
        let default = parse(&[]).unwrap();
        assert_eq!((default.csv_header, default.csv.header), (None, true));
        assert_eq!(header("auto"), Ok((None, true)));
        assert_eq!(header("FALSE"), Ok((Some(false), false)));
        assert_eq!(header("true"), Ok((Some(true), true)));
        assert!(header("maybe").unwrap_err().contains("auto, true or false"));
    }

    #[test]
    fn delimiters_are_single_characters() {
        assert_eq!(parse(&[("csv.field-delimiter", "\\t")]).unwrap().csv.delimiter, b'\t');
        assert!(parse(&[("csv.field-delimiter", "||")]).is_err());
        assert!(parse(&[("csv.field-delimiter", "\"")]).is_err());
    }

    #[test]
    fn characters_that_mean_something_differ() {
        let escape = |text| parse(&[("csv.escape-character", text)]).map(|it| it.csv.escape);
        assert_eq!(escape("\\"), Ok(Some(b'\\')));
        assert_eq!(escape("\""), Ok(None));
        assert!(escape(",").unwrap_err().contains("than the field delimiter"));
        assert!(escape("n").unwrap_err().contains("than 0, n, r and t"));
        let null = parse(&[("csv.escape-character", "\\"), ("csv.null-literal", "\\N")]);
        assert!(
            null.unwrap_err().starts_with("option 'csv.null-literal' = '\\N': expected a string")
        );
        assert!(parse(&[("csv.null-literal", "\\N")]).is_ok());
    }

    #[test]
    fn errors_are_skipped_by_either_spelling() {
        assert!(parse(&[]).unwrap().policy.fails());
        assert!(!parse(&[("on-error", "skip")]).unwrap().policy.fails());
        assert!(!parse(&[("csv.ignore-parse-errors", "true")]).unwrap().policy.fails());
        let both = parse(&[("csv.ignore-parse-errors", "true"), ("on-error", "fail")]);
        assert!(both.unwrap_err().contains("contradict"));
    }

    #[test]
    fn options_of_another_format_are_refused() {
        assert_eq!(
            parse(&[("format", "json"), ("csv.header", "true")]).unwrap_err(),
            "option 'csv.header' cannot be used with 'format' = 'json'"
        );
        assert!(parse(&[("format", "parquet"), ("compression", "gzip")]).is_err());
    }

    #[test]
    fn sizes_have_units() {
        let size = |text| parse(&[("sink.rolling-policy.file-size", text)]).map(|it| it.file_bytes);
        assert_eq!(parse(&[]).unwrap().file_bytes, 128 << 20);
        assert_eq!(size("100"), Ok(100));
        assert_eq!(size("2 kb"), Ok(2048));
        assert_eq!(size("1GB"), Ok(1 << 30));
        assert!(size("0").is_err() && size("MB").is_err() && size("5 apples").is_err());
    }

    #[test]
    fn compression_goes_by_the_extension() {
        let options = parse(&[]).unwrap();
        assert_eq!(options.compression_of("a.csv.gz"), Compression::Gzip);
        assert_eq!(options.compression_of("a.csv"), Compression::None);
        let options = parse(&[("compression", "zstd")]).unwrap();
        assert_eq!(options.compression_of("a.csv.gz"), Compression::Zstd);
    }
}
