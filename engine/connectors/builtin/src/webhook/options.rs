//! The options of a webhook.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rainstorm_core::connector::SINK_DEAD_LETTER_TABLE;
use rainstorm_core::connector::outbox::{ACCEPT_DUPLICATES, STAGED_SIZE_MAX};
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, OptionType, Options};
use rainstorm_core::secret::has_reference;
use reqwest::Url;
use reqwest::header::{HeaderName, HeaderValue};

pub(super) const NAME: &str = "webhook";

pub(super) const URL: OptionSpec =
    OptionSpec::new("url", OptionType::String, "The URL to which messages are posted.");
pub(super) const SECRET: OptionSpec = OptionSpec::new(
    "secret",
    OptionType::String,
    "The key that signs each message: `whsec_` and base64. Several keys are separated by spaces.",
)
.secret();
const HEADER: OptionSpec = OptionSpec::new(
    "header.*",
    OptionType::String,
    "A header of each request, such as `header.Authorization`.",
)
.secret();
const PAYLOAD: OptionSpec = OptionSpec::new(
    "payload",
    OptionType::Choice(&["changes", "rows"]),
    "Whether a message has changes, each with `op`, `before` and `after`, or only inserted rows.",
)
.or("changes");
const BATCH_ROWS: OptionSpec = OptionSpec::new(
    "batch.max-rows",
    OptionType::Integer,
    "If set, a message is an array of at most this many rows or changes.",
);
const TIMEOUT: OptionSpec = OptionSpec::new(
    "timeout",
    OptionType::Duration,
    "How long a request may take before it is repeated.",
)
.or("30 s");

pub(super) const ALL: &[OptionSpec] = &[
    URL,
    SECRET,
    HEADER,
    PAYLOAD,
    BATCH_ROWS,
    TIMEOUT,
    SINK_DEAD_LETTER_TABLE,
    STAGED_SIZE_MAX,
    ACCEPT_DUPLICATES,
];
/// The options that apply to the messages that wait, too.
pub(super) const OF_CONNECTION: &[OptionSpec] =
    &[URL, SECRET, HEADER, TIMEOUT, SINK_DEAD_LETTER_TABLE];

const HEADER_PREFIX: &str = "header.";
/// The headers that the connector sets.
const OWN_HEADERS: [&str; 6] = [
    "content-length",
    "host",
    "transfer-encoding",
    "webhook-id",
    "webhook-signature",
    "webhook-timestamp",
];

/// The parsed options. The URL, the secret and the values of headers may have references.
pub(super) struct Settings {
    pub(super) url: String,
    pub(super) secret: Option<String>,
    /// Each with the key of its option.
    pub(super) headers: Vec<(String, HeaderName, String)>,
    pub(super) has_changes: bool,
    pub(super) batch_rows: Option<u64>,
    pub(super) timeout: Duration,
    pub(super) has_dead_letters: bool,
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Settings")
    }
}

impl Settings {
    pub(super) fn parse(values: &BTreeMap<String, String>) -> OptionResult<Self> {
        let options = Options::new(values);
        let (url, secret) = (options.required(&URL, NAME)?, options.string(&SECRET));
        if !has_reference(url) {
            parse_url(url)?;
        }
        secret.filter(|it| !has_reference(it)).map(parse_keys).transpose()?;
        let mut headers = Vec::new();
        for (key, value) in values.iter().filter(|(key, _)| key.starts_with(HEADER_PREFIX)) {
            let name = HeaderName::try_from(&key[HEADER_PREFIX.len()..]).ok();
            let name = name.filter(|name| !OWN_HEADERS.contains(&name.as_str()));
            let name =
                name.ok_or_else(|| OptionError::about(key, "names no header that can be set"))?;
            parse_header(key, value)?;
            headers.push((key.clone(), name, value.clone()));
        }
        let timeout = options.duration(&TIMEOUT)?.filter(|timeout| !timeout.is_zero());
        Ok(Self {
            url: url.to_owned(),
            secret: secret.map(str::to_owned),
            headers,
            has_changes: options.choice(&PAYLOAD)? == Some("changes"),
            batch_rows: options.positive(&BATCH_ROWS)?,
            timeout: timeout.ok_or_else(|| options.invalid(&TIMEOUT, "more than 0"))?,
            has_dead_letters: options.is_set(&SINK_DEAD_LETTER_TABLE),
        })
    }
}

// No error repeats a value, which may be a secret.

pub(super) fn parse_url(text: &str) -> OptionResult<Url> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
    url.ok_or_else(|| {
        OptionError::about(URL.key, "must be a URL that begins with http:// or https://")
    })
}

pub(super) fn parse_keys(text: &str) -> OptionResult<Vec<Vec<u8>>> {
    let key = |text: &str| BASE64_STANDARD.decode(text.strip_prefix("whsec_").unwrap_or(text)).ok();
    let keys: Option<Vec<_>> = text.split_whitespace().map(key).collect();
    keys.filter(|keys| !keys.is_empty() && keys.iter().all(|key| !key.is_empty())).ok_or_else(
        || {
            OptionError::about(
                SECRET.key,
                "must be whsec_ and a key in base64, such as that of `openssl rand -base64 32`",
            )
        },
    )
}

pub(super) fn parse_header(key: &str, text: &str) -> OptionResult<HeaderValue> {
    HeaderValue::try_from(text)
        .map_err(|_| OptionError::about(key, "has a character that no header may have"))
}
