//! The declarations of the options of a `filesystem` table.

use rainstorm_core::connector::options::{CHANGELOG_COLUMN_OPTION, CHANGELOG_MODE_OPTION};
use rainstorm_core::connector::{ON_ERROR, files};
use rainstorm_core::option::OptionSpec;
use rainstorm_core::option::OptionType::{self, Boolean, Choice, Duration, Path, Size};
use rainstorm_core::results;

const fn string(key: &'static str, description: &'static str) -> OptionSpec {
    OptionSpec::new(key, OptionType::String, description)
}

/// Declares an option of Flink that is accepted only with its default value.
const fn fixed(key: &'static str, value: &'static [&'static str]) -> OptionSpec {
    OptionSpec::new(key, Choice(value), "Accepted for Flink's table definitions, with this value.")
        .or(value[0])
}

pub const LOOKUP_TTL: OptionSpec = OptionSpec::new(
    "lookup.join.cache.ttl",
    Duration,
    "How long a lookup join uses the table before it reads it again. Without it, it is read once.",
);

pub(super) const ENCODING: OptionSpec =
    string("encoding", "The character encoding of CSV and JSON files that are read.").or("auto");
pub(super) const HEADER: OptionSpec = OptionSpec::new(
    "csv.header",
    Choice(&["auto", "true", "false"]),
    "Whether the first line of a CSV file is a header.",
)
.or("auto");
pub(super) const SKIP_ROWS: OptionSpec = OptionSpec::new(
    "csv.skip-rows",
    OptionType::Integer,
    "How many lines to ignore at the beginning of each CSV file, such as a title.",
)
.or("0");
pub(super) const TRIM_BLANKS: OptionSpec = OptionSpec::new(
    "csv.trim-blanks",
    Choice(&["auto", "true", "false"]),
    "Whether spaces after a delimiter are ignored. With `auto` they are if the header has one \
         after every delimiter.",
)
.or("auto");
pub const KEEP_SEPARATOR_ROWS: OptionSpec = OptionSpec::new(
    "csv.keep-separator-rows",
    Boolean,
    "Whether rows of only delimiters at the end of a file are read. Otherwise they are dropped \
         with a warning.",
)
.or("false");
pub(super) const DECIMAL_SEPARATOR: OptionSpec = string(
    "csv.decimal-separator",
    "The decimal separator in CSV files that are read: `.` or `,`.",
)
.or(".");

/// The options that describe the text files of other programs.
#[doc(hidden)]
pub const TEXT_OPTIONS: &[OptionSpec] =
    &[ENCODING, HEADER, SKIP_ROWS, TRIM_BLANKS, KEEP_SEPARATOR_ROWS, DECIMAL_SEPARATOR];

pub(super) const PATH: OptionSpec =
    OptionSpec::new("path", Path, "Required. A file, a directory or a pattern.");
pub(super) const FORMAT: OptionSpec = string("format", "Required. The format of the files.");
pub(super) const COMPRESSION: OptionSpec = OptionSpec::new(
    "compression",
    Choice(&["auto", "none", "gzip", "zstd"]),
    "With `auto`, files are read as their extension says, and written uncompressed.",
)
.or("auto");
pub const ADDED_COLUMNS: OptionSpec = string(
    "added-columns",
    "The columns that older files may lack, separated by semicolons. ALTER TABLE … ADD sets it.",
);
pub(super) const SAMPLE_SIZE: OptionSpec = OptionSpec::new(
    "inference.sample-size",
    Size,
    "How much of the files is read to infer the columns, up to 256 mb. One file is examined \
         for each 256 kb, and at least 16.",
)
.or("4 mb");
pub const STRICT: OptionSpec = OptionSpec::new(
    "inference.strict",
    Boolean,
    "Whether a value that its column's type would change, such as `007` in a BIGINT, is \
         malformed, and an unknown column gets a warning. Inference sets it.",
)
.or("false");
pub const CURRENT_ROWS: OptionSpec = OptionSpec::new(
    results::CURRENT_ROWS,
    Boolean,
    "Whether a table without columns has the current rows of a changelog or an upsert result, and \
         not its changes. `CURRENT_ROWS` sets it.",
)
.or("false");
pub const PATTERN: OptionSpec = string("pattern", "Another name for `raw.pattern`.");
pub(super) const MONITOR_INTERVAL: OptionSpec = OptionSpec::new(
    files::MONITOR_INTERVAL,
    Duration,
    "How often to look for new files, which makes the table unbounded. It is 1 s if the files \
         are followed.",
);
pub const ALLOW_EMPTY: OptionSpec = OptionSpec::new(
    files::ALLOW_EMPTY,
    Boolean,
    "Whether a path without files is an empty table. Otherwise reading it is an error.",
)
.or("false");
pub(super) const FOLLOW: OptionSpec = OptionSpec::new(
    "source.follow",
    Boolean,
    "Also read the lines that are appended to files, which makes the table unbounded.",
)
.or("false");
pub(super) const WRITE_HEADER: OptionSpec = OptionSpec::new(
    "csv.write-header",
    Boolean,
    "Whether CSV files are written with a header. By default `csv.header` decides.",
);
pub(super) const FILE_SIZE: OptionSpec =
    OptionSpec::new("sink.rolling-policy.file-size", Size, "Start a new file at this size.")
        .or("128 mb");
pub(super) const ROLLOVER_INTERVAL: OptionSpec = OptionSpec::new(
    "sink.rolling-policy.rollover-interval",
    Duration,
    "Start a new file after this time. Every checkpoint also starts one.",
);
pub(super) const CHECK_INTERVAL: OptionSpec = OptionSpec::new(
    "sink.rolling-policy.check-interval",
    Duration,
    "Accepted for Flink's table definitions. The age of a file is checked at every batch.",
);
pub(super) const OVERWRITE_MODE: OptionSpec = OptionSpec::new(
    "sink.partition-overwrite-mode",
    Choice(&["static", "dynamic"]),
    "Which partitions INSERT OVERWRITE replaces. The default is `dynamic` in the Flink dialect.",
)
.or("static");
pub(super) const COMMIT_KIND: OptionSpec = OptionSpec::new(
    "sink.partition-commit.policy.kind",
    Choice(&["success-file"]),
    "Mark each complete partition with a file.",
);
pub(super) const SUCCESS_FILE: OptionSpec =
    string("sink.partition-commit.success-file.name", "The name of the marker.").or("_SUCCESS");
pub(super) const COMMIT_TRIGGER: OptionSpec = OptionSpec::new(
    "sink.partition-commit.trigger",
    Choice(&["process-time", "partition-time"]),
    "Whether the clock or the watermark decides that a partition is complete.",
)
.or("process-time");
pub(super) const COMMIT_DELAY: OptionSpec = OptionSpec::new(
    "sink.partition-commit.delay",
    Duration,
    "How long to wait before marking a partition.",
)
.or("0 s");
pub(super) const TIME_ZONE: OptionSpec = string(
    "sink.partition-commit.watermark-time-zone",
    "The zone of the partitions' times. Set it to the session's zone if the event time is a \
         TIMESTAMP_LTZ.",
)
.or("UTC");
pub(super) const TIME_PATTERN: OptionSpec = string(
    "partition.time-extractor.timestamp-pattern",
    "Builds a partition's time from its columns, such as `$dt $hr:00:00`. By default it is the \
         first partition column.",
);
pub(super) const TIME_EXTRACTOR: OptionSpec = fixed("partition.time-extractor.kind", &["default"]);
pub(super) const TIME_FORMATTER: OptionSpec =
    fixed("partition.time-extractor.timestamp-formatter", &["yyyy-MM-dd HH:mm:ss"]);
pub(super) const DEFAULT_PARTITION: OptionSpec =
    fixed("partition.default-name", &["__DEFAULT_PARTITION__"]);
pub(super) const AUTO_COMPACTION: OptionSpec = OptionSpec::new(
    "auto-compaction",
    Boolean,
    "Merge small files while a job writes the table. It is on by default, except for the old \
         tables that the page on upgrades describes.",
);
pub(super) const COMPACTION_FILE_SIZE: OptionSpec = OptionSpec::new(
    "compaction.file-size",
    Size,
    "The target size of merged files. By default it is `sink.rolling-policy.file-size`.",
);
pub(super) const GRACE_PERIOD: OptionSpec = OptionSpec::new(
    "compaction.grace-period",
    Duration,
    "How long replaced files stay readable for running queries.",
)
.or("10 min");
pub(super) const RETENTION: OptionSpec = OptionSpec::new(
    "retention",
    Duration,
    "Remove rows that are older, by their partition's time or else by their commit's time.",
);

pub const SPECS: &[OptionSpec] = &[
    PATH,
    FORMAT,
    COMPRESSION,
    PATTERN,
    ADDED_COLUMNS,
    SAMPLE_SIZE,
    STRICT,
    CURRENT_ROWS,
    // Listed here because it feeds the operator ids of this connector.
    ON_ERROR,
    CHANGELOG_COLUMN_OPTION,
    CHANGELOG_MODE_OPTION,
    MONITOR_INTERVAL,
    ALLOW_EMPTY,
    FOLLOW,
    WRITE_HEADER,
    FILE_SIZE,
    ROLLOVER_INTERVAL,
    CHECK_INTERVAL,
    OVERWRITE_MODE,
    COMMIT_KIND,
    SUCCESS_FILE,
    COMMIT_TRIGGER,
    COMMIT_DELAY,
    TIME_ZONE,
    TIME_PATTERN,
    TIME_EXTRACTOR,
    TIME_FORMATTER,
    DEFAULT_PARTITION,
    AUTO_COMPACTION,
    COMPACTION_FILE_SIZE,
    GRACE_PERIOD,
    RETENTION,
];
