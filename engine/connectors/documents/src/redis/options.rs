//! The options of `redis`.

use std::time::Duration;

use rainstorm_core::connector::SINK_DEAD_LETTER_TABLE;
use rainstorm_core::connector::outbox::{ACCEPT_DUPLICATES, STAGED_SIZE_MAX};
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, OptionType, Options};
use redis::{ConnectionAddr, IntoConnectionInfo as _, RedisConnectionInfo};

use crate::id::{DELIMITERS, parse_delimiter};
use crate::store::{FORMAT, PASSWORD, Settings, USERNAME};
use crate::tls::{ALLOW_INSECURE, ROOT_CERTIFICATE};

pub(crate) const URL: OptionSpec = OptionSpec::new(
    "url",
    OptionType::String,
    "The server: `redis://host:port/database`, or `rediss://…` for TLS.",
);
pub(super) const PREFIX: OptionSpec = OptionSpec::new(
    "key-prefix",
    OptionType::String,
    "Begins each key, such as `orders:`. No other data may have it.",
);
pub(super) const TIMEOUT: OptionSpec =
    OptionSpec::new("timeout", OptionType::Duration, "How long connecting or a request may take.")
        .or("20 s");
const DELIMITER: OptionSpec =
    OptionSpec::new("key-delimiter", OptionType::String, "Separates the columns of a key.").or(":");
const VALUE_TYPE: OptionSpec = OptionSpec::new(
    "value-type",
    OptionType::Choice(&["hash", "json"]),
    "Whether a row is a hash with a field for each column, or a string of JSON.",
)
.or("hash");
const BATCH_ROWS: OptionSpec = OptionSpec::new(
    "batch.max-rows",
    OptionType::Integer,
    "The most rows in one atomic batch. The server does nothing else meanwhile.",
)
.or("500");

pub(crate) const ALL: &[OptionSpec] = &[
    URL,
    PREFIX,
    DELIMITER,
    VALUE_TYPE,
    FORMAT,
    USERNAME,
    PASSWORD,
    ROOT_CERTIFICATE,
    ALLOW_INSECURE,
    TIMEOUT,
    BATCH_ROWS,
    SINK_DEAD_LETTER_TABLE,
    STAGED_SIZE_MAX,
    ACCEPT_DUPLICATES,
];
pub(crate) const IDENTITY: &[OptionSpec] = &[PREFIX, DELIMITER, VALUE_TYPE];

const BATCH_BYTES: usize = 1 << 20;

pub(super) fn settings(options: &Options) -> OptionResult<Settings> {
    if options.duration(&TIMEOUT)? == Some(Duration::ZERO) {
        return Err(options.invalid(&TIMEOUT, "more than 0"));
    }
    Ok(Settings {
        delimiter: options.parsed(&DELIMITER, DELIMITERS, parse_delimiter)?.unwrap_or_default(),
        is_flat: options.choice(&VALUE_TYPE)? == Some("hash"),
        batch_documents: options.positive(&BATCH_ROWS)?.unwrap_or(1) as usize,
        batch_bytes: BATCH_BYTES,
        // A batch fails as a whole, and the master has it sent again.
        pauses: (Duration::ZERO, Duration::ZERO),
        retries: 0,
    })
}

pub(crate) fn names_overlap(one: &Options, other: &Options) -> bool {
    let prefixes = one.string(&PREFIX).zip(other.string(&PREFIX));
    prefixes.is_some_and(|(one, other)| one.starts_with(other) || other.starts_with(one))
}

/// The parts of a URL.
pub(super) struct Address {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) has_tls: bool,
    pub(super) login: RedisConnectionInfo,
}

impl Address {
    /// Parses a URL. The error does not repeat it, because it may have a password.
    pub(super) fn parse(url: &str) -> OptionResult<Self> {
        let invalid = || {
            OptionError::about(
                URL.key,
                "must have the form redis://host:port/database or rediss://…",
            )
        };
        let Some((scheme @ ("redis" | "rediss"), rest)) = url.split_once("://") else {
            return Err(invalid());
        };
        let parsed = format!("redis://{rest}").into_connection_info().map_err(|_| invalid())?;
        let ConnectionAddr::Tcp(host, port) = parsed.addr().clone() else { return Err(invalid()) };
        Ok(Self { host, port, has_tls: scheme == "rediss", login: parsed.redis_settings().clone() })
    }
}
