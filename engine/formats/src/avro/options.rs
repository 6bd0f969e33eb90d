//! The options of the `avro` format.

use rainstorm_core::option::{OptionResult, OptionSpec, OptionType, Options};

use super::schema::derive::Mapping;

pub(super) const ENCODING: OptionSpec = OptionSpec::new(
    "encoding",
    OptionType::Choice(&["binary", "json"]),
    "The encoding of messages. Files are always binary.",
)
.or("binary");

pub(super) const CODEC: OptionSpec = OptionSpec::new(
    "codec",
    OptionType::Choice(&["null", "deflate", "snappy", "zstandard"]),
    "The compression of the files that are written.",
)
.or("snappy");

pub(super) const LEGACY_TIMESTAMPS: OptionSpec = OptionSpec::new(
    "timestamp_mapping.legacy",
    OptionType::Boolean,
    "Whether TIMESTAMP is Avro's timestamp, rather than its local timestamp.",
)
.or("true");

pub(super) const ALL: &[OptionSpec] = &[ENCODING, CODEC, LEGACY_TIMESTAMPS];

pub(super) fn mapping(options: &Options) -> OptionResult<Mapping> {
    let is_legacy = options.boolean(&LEGACY_TIMESTAMPS)?;
    Ok(if is_legacy { Mapping::Legacy } else { Mapping::LocalTimestamps })
}
