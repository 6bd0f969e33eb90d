//! The options of a search index. Most are Flink's.

use std::time::Duration;

use rainstorm_core::connector::SINK_DEAD_LETTER_TABLE;
use rainstorm_core::connector::outbox::{ACCEPT_DUPLICATES, STAGED_SIZE_MAX};
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, OptionType, Options};
use reqwest::Url;

use crate::id::{DELIMITERS, parse_delimiter};
use crate::store::{FORMAT, PASSWORD, Settings, USERNAME};
use crate::tls::{ALLOW_INSECURE, ROOT_CERTIFICATE};

pub(crate) const HOSTS: OptionSpec = OptionSpec::new(
    "hosts",
    OptionType::List,
    "The URLs of the servers. If one fails, the next is used.",
);
pub(super) const INDEX: OptionSpec =
    OptionSpec::new("index", OptionType::String, "The index, or an alias of one index.");
pub(super) const API_KEY: OptionSpec =
    OptionSpec::new("api-key", OptionType::String, "An encoded API key, instead of a password.")
        .secret();
pub(super) const PATH_PREFIX: OptionSpec = OptionSpec::new(
    "connection.path-prefix",
    OptionType::String,
    "A path before that of each request.",
);
pub(super) const CONNECT_TIMEOUT: OptionSpec =
    OptionSpec::new("connection.timeout", OptionType::Duration, "How long connecting may take.")
        .or("5 s");
pub(super) const TIMEOUT: OptionSpec = OptionSpec::new(
    "socket.timeout",
    OptionType::Duration,
    "How long a request may take. Keep it below half of the index's `gc_deletes`.",
)
.or("20 s");
const DELIMITER: OptionSpec = OptionSpec::new(
    "document-id.key-delimiter",
    OptionType::String,
    "Separates the columns of a key in an id.",
)
.or("_");
const ACTIONS: OptionSpec = OptionSpec::new(
    "sink.bulk-flush.max-actions",
    OptionType::Integer,
    "The most documents in a request, or 0 for any number.",
)
.or("1000");
const SIZE: OptionSpec = OptionSpec::new(
    "sink.bulk-flush.max-size",
    OptionType::Size,
    "The size at which a request is full, or 0 for any size.",
)
.or("2 MB");
const STRATEGY: OptionSpec = OptionSpec::new(
    "sink.bulk-flush.backoff.strategy",
    OptionType::Choice(&["EXPONENTIAL", "CONSTANT", "DISABLED", "NONE"]),
    "How the pauses between retries grow. `DISABLED` and `NONE` mean no retries.",
)
.or("EXPONENTIAL");
const RETRIES: OptionSpec = OptionSpec::new("sink.bulk-flush.backoff.max-retries", OptionType::Integer, "After this many retries without progress, the job shows the error, reconnects and continues to try.").or("6");
const DELAY: OptionSpec = OptionSpec::new(
    "sink.bulk-flush.backoff.delay",
    OptionType::Duration,
    "The pause before the first retry.",
)
.or("50 ms");

const AT_CHECKPOINTS: &str =
    "Has no effect: documents are sent when their checkpoint is committed.";

pub(crate) const ALL: &[OptionSpec] = &[
    HOSTS,
    INDEX,
    DELIMITER,
    FORMAT,
    USERNAME,
    PASSWORD,
    API_KEY,
    ROOT_CERTIFICATE,
    ALLOW_INSECURE,
    PATH_PREFIX,
    CONNECT_TIMEOUT,
    TIMEOUT,
    ACTIONS,
    SIZE,
    STRATEGY,
    RETRIES,
    DELAY,
    SINK_DEAD_LETTER_TABLE,
    STAGED_SIZE_MAX,
    ACCEPT_DUPLICATES,
    OptionSpec::new("sink.bulk-flush.interval", OptionType::Duration, AT_CHECKPOINTS),
    OptionSpec::new("sink.flush-on-checkpoint", OptionType::Boolean, AT_CHECKPOINTS),
    OptionSpec::new("sink.delivery-guarantee", OptionType::String, AT_CHECKPOINTS),
    OptionSpec::new(
        "connection.request-timeout",
        OptionType::Duration,
        "Has no effect: each writer has its own connection.",
    ),
    OptionSpec::new(
        "failure-handler",
        OptionType::Choice(&["fail", "retry-rejected"]),
        "Has no effect. To skip refused documents, set `sink.dead-letter.table`.",
    ),
];
pub(crate) const IDENTITY: &[OptionSpec] = &[INDEX, DELIMITER];

/// The longest pause of exponential backoff, unless the first is longer.
const PAUSE_MAX: Duration = Duration::from_secs(5);

pub(super) fn settings(options: &Options) -> OptionResult<Settings> {
    for timeout in [&TIMEOUT, &CONNECT_TIMEOUT] {
        if options.duration(timeout)? == Some(Duration::ZERO) {
            return Err(options.invalid(timeout, "more than 0"));
        }
    }
    let delay = options.duration(&DELAY)?.unwrap_or_default();
    let retries = options.integer(&RETRIES)?.unwrap_or_default();
    let (longest_pause, retries) = match options.choice(&STRATEGY)? {
        Some("EXPONENTIAL") => (PAUSE_MAX.max(2 * delay), retries),
        Some("CONSTANT") => (2 * delay, retries),
        _ => (2 * delay, 0),
    };
    let actions = options.integer::<i64>(&ACTIONS)?.filter(|count| *count > 0);
    let bytes = options.size(&SIZE)?.filter(|bytes| *bytes > 0);
    Ok(Settings {
        delimiter: options.parsed(&DELIMITER, DELIMITERS, parse_delimiter)?.unwrap_or_default(),
        is_flat: false,
        batch_documents: actions.map_or(usize::MAX, |count| count as usize),
        batch_bytes: bytes.map_or(usize::MAX, |bytes| bytes as usize),
        pauses: (delay, longest_pause),
        retries,
    })
}

/// Refuses a name that would mean several indexes or another route.
pub(super) fn check_index(name: &str) -> OptionResult<()> {
    if name.contains('{') {
        let problem = "cannot depend on the row: dynamic indexes are not supported; create a sink for each index";
        return Err(OptionError::about(INDEX.key, problem));
    }
    let is_forbidden = |character: char| {
        character.is_uppercase()
            || character.is_whitespace()
            || r#"\/*?"<>|,#:"#.contains(character)
    };
    if name.trim_matches('.').is_empty()
        || name.starts_with(['_', '-', '+'])
        || name.contains(is_forbidden)
    {
        return Err(OptionError::invalid_value(
            INDEX.key,
            name,
            "the name of one index, in lower case",
        ));
    }
    Ok(())
}

/// Parses the value of `hosts`. The error does not repeat it, because it may have a password.
pub(super) fn parse_hosts(list: &str) -> OptionResult<Vec<Url>> {
    let parse =
        |text: &str| Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    let hosts: Option<Vec<_>> = list.split_terminator(';').map(parse).collect();
    hosts.filter(|hosts| !hosts.is_empty()).ok_or_else(|| {
        OptionError::about(
            HOSTS.key,
            "must be URLs such as http://host:9200, separated by semicolons",
        )
    })
}

pub(crate) fn names_overlap(one: &Options, other: &Options) -> bool {
    one.string(&INDEX) == other.string(&INDEX)
}
