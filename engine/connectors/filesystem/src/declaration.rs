//! The declaration of the `filesystem` connector and its options.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use datafusion::logical_expr::Expr;

use super::file_format::FileFormat;
use super::maintenance::Settings;
use super::options::{ALLOW_EMPTY, SAMPLE_SIZE, STRICT};
use super::partition::commit::{PREFIXES, PartitionCommit};
use super::source::file_metadata;
use super::source::sequence::FileSequence;
use super::{FilesystemSink, FilesystemSource};
use crate::connector::lookup::{LookupSource, ReloadedTable};
use crate::connector::options::{CHANGELOG_COLUMN_OPTION, CHANGELOG_MODE_OPTION};
use crate::connector::{
    AS_UPSERTS, Capabilities, Connector, ConnectorContext, FormatSlot, ON_ERROR, SinkMode, SinkRef,
    Source, SourceMode, SourceRef, TableOptions,
};
use crate::format::message::MessageFormat;
use crate::format::message_format;
use crate::graph::{SinkSpec, SourceSpec};
use crate::option::OptionType::{self, Boolean, Choice, Duration, Path, Size};
use crate::option::{MetadataColumn, OptionError, OptionResult, OptionSpec, Options};
use crate::storage::s3;
use crate::upserts::{Upserts, lines_of};

type Values = BTreeMap<String, String>;

const fn string(key: &'static str, description: &'static str) -> OptionSpec {
    OptionSpec::new(key, OptionType::String, description)
}

/// Declares an option of Flink that is accepted only with its default value.
const fn fixed(key: &'static str, value: &'static [&'static str]) -> OptionSpec {
    OptionSpec::new(key, Choice(value), "Accepted for Flink's table definitions, with this value.")
        .or(value[0])
}

const LOOKUP_TTL: OptionSpec = OptionSpec::new(
    "lookup.join.cache.ttl",
    Duration,
    "How long a lookup join uses the table before it reads it again. Without it, it is read once.",
);

/// The options that describe the text files of other programs.
#[doc(hidden)]
pub const TEXT_OPTIONS: &[OptionSpec] = &[
    string("encoding", "The character encoding of CSV and JSON files that are read.").or("auto"),
    OptionSpec::new(
        "csv.header",
        Choice(&["auto", "true", "false"]),
        "Whether the first line of a CSV file is a header.",
    )
    .or("auto"),
    OptionSpec::new(
        "csv.skip-rows",
        OptionType::Integer,
        "How many lines to ignore at the beginning of each CSV file, such as a title.",
    )
    .or("0"),
    OptionSpec::new(
        "csv.trim-blanks",
        Choice(&["auto", "true", "false"]),
        "Whether spaces after a delimiter are ignored. With `auto` they are if the header has one \
         after every delimiter.",
    )
    .or("auto"),
    OptionSpec::new(
        "csv.keep-separator-rows",
        Boolean,
        "Whether rows of only delimiters at the end of a file are read. Otherwise they are dropped \
         with a warning.",
    )
    .or("false"),
    string(
        "csv.decimal-separator",
        "The decimal separator in CSV files that are read: `.` or `,`.",
    )
    .or("."),
];

const SPECS: &[OptionSpec] = &[
    OptionSpec::new("path", Path, "Required. A file, a directory or a pattern."),
    string("format", "Required. The format of the files."),
    OptionSpec::new(
        "compression",
        Choice(&["auto", "none", "gzip", "zstd"]),
        "With `auto`, files are read as their extension says, and written uncompressed.",
    )
    .or("auto"),
    string(
        "added-columns",
        "The columns that older files may lack, separated by semicolons. ALTER TABLE … ADD sets it.",
    ),
    OptionSpec::new(
        SAMPLE_SIZE,
        Size,
        "How much of the files is read to infer the columns, up to 256 mb. One file is examined \
         for each 256 kb, and at least 16.",
    )
    .or("4 mb"),
    OptionSpec::new(
        STRICT,
        Boolean,
        "Whether a value that its column's type would change, such as `007` in a BIGINT, is \
         malformed, and an unknown column gets a warning. Inference sets it.",
    )
    .or("false"),
    // Listed here because it feeds the operator ids of this connector.
    ON_ERROR,
    CHANGELOG_COLUMN_OPTION,
    CHANGELOG_MODE_OPTION,
    OptionSpec::new(
        "source.monitor-interval",
        Duration,
        "How often to look for new files, which makes the table unbounded. It is 1 s if the files \
         are followed.",
    ),
    OptionSpec::new(
        ALLOW_EMPTY,
        Boolean,
        "Whether a path without files is an empty table. Otherwise reading it is an error.",
    )
    .or("false"),
    OptionSpec::new(
        "source.follow",
        Boolean,
        "Also read the lines that are appended to files, which makes the table unbounded.",
    )
    .or("false"),
    OptionSpec::new(
        "csv.write-header",
        Boolean,
        "Whether CSV files are written with a header. By default `csv.header` decides.",
    ),
    OptionSpec::new("sink.rolling-policy.file-size", Size, "Start a new file at this size.")
        .or("128 mb"),
    OptionSpec::new(
        "sink.rolling-policy.rollover-interval",
        Duration,
        "Start a new file after this time. Every checkpoint also starts one.",
    ),
    OptionSpec::new(
        "sink.rolling-policy.check-interval",
        Duration,
        "Accepted for Flink's table definitions. The age of a file is checked at every batch.",
    ),
    OptionSpec::new(
        super::commit::overwrite::MODE,
        Choice(&["static", "dynamic"]),
        "Which partitions INSERT OVERWRITE replaces. The default is `dynamic` in the Flink dialect.",
    )
    .or("static"),
    OptionSpec::new(
        "sink.partition-commit.policy.kind",
        Choice(&["success-file"]),
        "Mark each complete partition with a file.",
    ),
    string("sink.partition-commit.success-file.name", "The name of the marker.").or("_SUCCESS"),
    OptionSpec::new(
        "sink.partition-commit.trigger",
        Choice(&["process-time", "partition-time"]),
        "Whether the clock or the watermark decides that a partition is complete.",
    )
    .or("process-time"),
    OptionSpec::new(
        "sink.partition-commit.delay",
        Duration,
        "How long to wait before marking a partition.",
    )
    .or("0 s"),
    string(
        "sink.partition-commit.watermark-time-zone",
        "The zone of the partitions' times. Set it to the session's zone if the event time is a \
         TIMESTAMP_LTZ.",
    )
    .or("UTC"),
    string(
        "partition.time-extractor.timestamp-pattern",
        "Builds a partition's time from its columns, such as `$dt $hr:00:00`. By default it is the \
         first partition column.",
    ),
    fixed("partition.time-extractor.kind", &["default"]),
    fixed("partition.time-extractor.timestamp-formatter", &["yyyy-MM-dd HH:mm:ss"]),
    fixed("partition.default-name", &["__DEFAULT_PARTITION__"]),
    OptionSpec::new(
        "auto-compaction",
        Boolean,
        "Merge small files while a job writes the table. It is on by default, except for the old \
         tables that the page on upgrades describes.",
    ),
    OptionSpec::new(
        "compaction.file-size",
        Size,
        "The target size of merged files. By default it is `sink.rolling-policy.file-size`.",
    ),
    OptionSpec::new(
        "compaction.grace-period",
        Duration,
        "How long replaced files stay readable for running queries.",
    )
    .or("10 min"),
    OptionSpec::new(
        "retention",
        Duration,
        "Remove rows that are older, by their partition's time or else by their commit's time.",
    ),
];

/// The `filesystem` connector.
#[derive(Debug)]
pub(crate) struct Filesystem;

impl Connector for Filesystem {
    fn name(&self) -> &'static str {
        "filesystem"
    }

    fn options(&self) -> &'static [OptionSpec] {
        static ALL: LazyLock<Vec<OptionSpec>> =
            LazyLock::new(|| [SPECS, TEXT_OPTIONS, &[LOOKUP_TTL], s3::OPTIONS].concat());
        &ALL
    }

    fn formats(&self) -> &'static [FormatSlot] {
        &[FormatSlot { option: "format", prefix: "" }]
    }

    fn affects_rows(&self, key: &str, _options: &Values) -> bool {
        !["csv.write-header", "auto-compaction", "retention", "added-columns"].contains(&key)
            && key != ALLOW_EMPTY
            && !["compaction.", "inference.", "lookup.", "s3."]
                .iter()
                .any(|prefix| key.starts_with(prefix))
    }

    /// `retention` is not among them, because it removes rows from views too.
    fn is_for_writers(&self, key: &str) -> bool {
        ["csv.write-header", "auto-compaction"].contains(&key)
            || ["compaction.", "sink."].iter().any(|prefix| key.starts_with(prefix))
    }

    fn refusal(&self, key: &str, options: &Values) -> Option<OptionError> {
        let is_about_commits = PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        PartitionCommit::parse(options).err().filter(|_| is_about_commits)
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        let spec = table.source_spec(self.name());
        if let Some(lines) = lines_of(&spec) {
            let source = FilesystemSource::from_spec(&lines, &ConnectorContext::for_planning())?;
            let bounded = source.bounded();
            return Ok(Capabilities { source: Some(SourceMode::Upsert), sink: None, bounded });
        }
        Options::new(&table.options).check(&LOOKUP_TTL)?;
        let source = FilesystemSource::from_spec(&spec, &ConnectorContext::for_planning())?;
        source.check_decoder(&table.partition_by)?;
        let name = |index: &usize| table.table_schema.field(*index).name().as_str();
        Settings::check(&table.options, &table.partition_by.iter().map(name).collect::<Vec<_>>())?;
        let (source_mode, sink_mode) = if source.has_changes() {
            (SourceMode::Changelog, SinkMode::Changelog)
        } else {
            (SourceMode::Insert, SinkMode::Insert)
        };
        Ok(Capabilities {
            source: Some(source_mode),
            sink: Some(sink_mode),
            bounded: source.bounded(),
        })
    }

    fn metadata(&self, options: &Values) -> Vec<MetadataColumn> {
        let format = options.get("format").and_then(|name| FileFormat::named(name).ok());
        let of_format = format.and_then(FileFormat::messages).map(MessageFormat::metadata);
        file_metadata::columns().into_iter().chain(of_format.unwrap_or_default()).collect()
    }

    fn source(&self, spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<SourceRef> {
        let lines = lines_of(spec);
        let files = Arc::new(FilesystemSource::from_spec(lines.as_ref().unwrap_or(spec), context)?);
        let is_ordered = files.has_changes() || lines.is_some() || spec.feeds_lookups();
        // A pipe is one split already.
        let source: SourceRef =
            if is_ordered && !files.waits() { Arc::new(FileSequence::new(files)) } else { files };
        Ok(match lines {
            Some(_) => Arc::new(Upserts { lines: source, schema: Arc::clone(&spec.schema) }),
            None => source,
        })
    }

    fn answers_lookups(&self, options: &Values) -> bool {
        options.contains_key(LOOKUP_TTL.key)
    }

    fn lookup(
        &self,
        spec: &SourceSpec,
        _keys: &[usize],
        context: &ConnectorContext,
    ) -> OptionResult<Box<dyn LookupSource>> {
        let (options, source) = (Options::new(&spec.options), self.source(spec, context)?);
        if !source.bounded() || super::is_read_once(&spec.options) {
            return Err(options
                .error(&LOOKUP_TTL, "needs files that can be read again and are not followed"));
        }
        let interval = options.duration(&LOOKUP_TTL)?.unwrap_or_default();
        Ok(Box::new(ReloadedTable::new(source, Arc::clone(&context.clock), interval)))
    }

    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
        Ok(Arc::new(FilesystemSink::new(spec, context)?))
    }

    fn enforces(&self, table: &TableOptions, filter: &Expr) -> bool {
        !table.options.contains_key(AS_UPSERTS) && super::enforces(table, filter)
    }

    fn overlap(&self, one: &Values, other: &Values) -> bool {
        super::overlap(one, other)
    }

    fn supplies_positions(&self) -> bool {
        true
    }

    fn prefers_batch_mode(&self) -> bool {
        true
    }

    fn is_read_once(&self, options: &Values) -> bool {
        super::is_read_once(options)
    }

    fn own_formats(&self) -> &'static [&'static str] {
        &["parquet"]
    }

    /// The files of one writer have an order, which changes need, also after a rescaling.
    fn has_one_writer(&self, options: &Values) -> bool {
        let name = options.get("format").map_or("", String::as_str);
        message_format("format", name).is_ok_and(MessageFormat::has_changes)
    }

    fn can_overwrite(&self) -> bool {
        true
    }

    fn awaits_watermark(&self, options: &Values) -> bool {
        super::awaits_watermark(options)
    }
}
