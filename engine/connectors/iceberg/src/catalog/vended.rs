//! The storage options that a REST catalog hands out with a table, and their renewal.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::storage::Storage;
use rainstorm_core::storage::s3::References;
use rainstorm_core::time::TimestampMs;
use reqwest::Url;
use serde_json::Value;
use tokio::sync::Mutex;

use super::client::Client;
use super::table::Patience;
use crate::files::normalized;
use crate::options::{self, Values};

/// How long credentials are used if the catalog does not say when they expire.
const DEFAULT_USE_MS: i64 = 300_000;
/// The shortest time between two renewals.
const USE_MIN_MS: i64 = 200;

/// The options that a catalog may set. It cannot choose the credentials of a node's role.
const ACCEPTED: [&str; 13] = [
    "azure.account-key",
    "azure.endpoint",
    "azure.sas-token",
    "gcs.endpoint",
    "gcs.token",
    "s3.access-key",
    "s3.endpoint",
    "s3.path.style.access",
    "s3.region",
    "s3.secret-key",
    "s3.session-token",
    KMS_KEY,
    ENCRYPTION,
];

const ENCRYPTION: &str = "s3.sse.type";
const KMS_KEY: &str = "s3.sse.kms.key-id";

/// The beginnings of Iceberg's keys for Azure and Google, and our keys.
const ALIASES: [(&str, &str); 5] = [
    ("adls.auth.shared-key.account.key", "azure.account-key"),
    ("adls.connection-string.", "azure.endpoint"),
    ("adls.sas-token", "azure.sas-token"),
    ("gcs.oauth2.token", "gcs.token"),
    ("gcs.service.host", "gcs.endpoint"),
];

struct Vended {
    client: Arc<Client>,
    /// The URL that loads the table.
    table: Url,
    /// The beginning of the URLs for which these options are.
    prefix: String,
    /// The answer of `/v1/config`.
    config: Value,
    /// The user's options, which take precedence.
    own: Values,
    /// The catalog's options, and when they are renewed.
    current: Mutex<(Values, TimestampMs)>,
}

/// Returns each set of vended settings with its prefix, spelled as [`normalized`] URLs are.
fn credentials(loaded: &Value) -> impl Iterator<Item = (String, &Value)> {
    loaded["storage-credentials"].as_array().into_iter().flatten().filter_map(|credential| {
        let prefix = credential["prefix"].as_str()?;
        let slashes = &prefix[prefix.trim_end_matches('/').len()..];
        let prefix = if ["s3a", "s3n"].contains(&prefix) { "s3" } else { prefix };
        Some((normalized(prefix) + slashes, &credential["config"]))
    })
}

/// Returns the prefixes that have settings of their own, and the empty one for all other files.
pub(super) fn prefixes(loaded: &Value) -> impl Iterator<Item = String> {
    credentials(loaded).map(|(prefix, _)| prefix).chain([String::new()])
}

/// Returns the storage of the files with a prefix, given the answers of `/v1/config` and of `table`.
pub(super) fn storage(
    client: &Arc<Client>,
    table: &Url,
    prefix: &str,
    (config, loaded): (&Value, &Value),
) -> Storage {
    let own = options::for_storage(client.options.of_table());
    let current = options_in(config, loaded, prefix, client.context.clock.now_ms());
    let mut all = current.0.clone();
    if options::has_storage_credentials(&own) {
        all.retain(|key, _| !options::is_storage_secret(key));
    }
    if own.contains_key(ENCRYPTION) || own.contains_key(KMS_KEY) {
        all.retain(|key, _| key != ENCRYPTION && key != KMS_KEY);
    }
    all.extend(own.clone());
    let vended = Vended {
        client: Arc::clone(client),
        table: table.clone(),
        prefix: prefix.to_owned(),
        config: config.clone(),
        own,
        current: Mutex::new(current),
    };
    client.context.storage.for_table_with(&all, Arc::new(vended))
}

fn options_in(
    config: &Value,
    loaded: &Value,
    prefix: &str,
    now: TimestampMs,
) -> (Values, TimestampMs) {
    let matching = credentials(loaded).filter(|(other, _)| prefix.starts_with(other));
    let closest = matching.max_by_key(|(other, _)| other.len());
    let closest = closest.map_or(&Value::Null, |(_, settings)| settings);
    let layers = [&config["defaults"], &config["overrides"], &loaded["config"], closest];
    let mut values = Values::new();
    let mut use_ms = DEFAULT_USE_MS;
    for (key, value) in layers.into_iter().filter_map(Value::as_object).flatten() {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        if key.contains("expires-at") {
            use_ms = value.parse().map_or(use_ms, |end: i64| end.saturating_sub(now) / 2);
        } else {
            let alias = ALIASES.iter().find(|alias| key.starts_with(alias.0));
            values.insert(alias.map_or(key.as_str(), |alias| alias.1).to_owned(), value);
        }
    }
    let mut values = options::for_storage(&values);
    translate_encryption(&mut values);
    values.retain(|key, _| ACCEPTED.contains(&key.as_str()));
    (values, now + use_ms.max(USE_MIN_MS))
}

/// Replaces Iceberg's settings for encryption by ours. The store refuses a type that it does not know.
fn translate_encryption(values: &mut Values) {
    let Some(kind) = values.get_mut(ENCRYPTION) else { return };
    kind.make_ascii_lowercase();
    if ["s3", "kms"].contains(&kind.as_str()) {
        kind.insert_str(0, "sse-");
    }
    let has_key = !["none", "sse-s3"].contains(&kind.as_str());
    if let Some(key) = values.remove("s3.sse.key").filter(|_| has_key) {
        values.insert(KMS_KEY.to_owned(), key);
    }
}

#[async_trait]
impl References for Vended {
    async fn replace(&self, key: &str, value: &str) -> Result<String> {
        let context = &self.client.context;
        if self.own.contains_key(key) {
            return context.storage.replace(key, value).await;
        }
        let mut current = self.current.lock().await;
        // A store asks for its keys in order. Renewing at the first credential keeps them together.
        let starts_set = options::is_storage_secret(key)
            && !["s3.secret-key", "s3.session-token"].contains(&key);
        if starts_set && current.1 <= context.clock.now_ms() {
            let loaded = self.client.get_patiently(&self.table, Patience::Long).await?.json()?;
            *current = options_in(&self.config, &loaded, &self.prefix, context.clock.now_ms());
        }
        Ok(current.0.get(key).cloned().unwrap_or_default())
    }
}
