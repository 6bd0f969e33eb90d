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
use crate::options::{self, Values};

/// How long credentials are used if the catalog does not say when they expire.
const DEFAULT_USE_MS: i64 = 300_000;
/// The shortest time between two renewals.
const USE_MIN_MS: i64 = 200;

/// The options that a catalog may set. It cannot choose the credentials of a node's role.
const ACCEPTED: [&str; 11] = [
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
];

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
    /// The answer of `/v1/config`.
    config: Value,
    /// The user's options, which take precedence.
    own: Values,
    /// The catalog's options, and when they are renewed.
    current: Mutex<(Values, TimestampMs)>,
}

/// Returns the storage of a table, given the answer that loaded it.
pub(super) fn storage(client: &Arc<Client>, table: Url, config: &Value, loaded: &Value) -> Storage {
    let own = options::for_storage(client.options.of_table());
    let current = options_in(config, loaded, client.context.clock.now_ms());
    let mut all = current.0.clone();
    let has_credentials = options::has_storage_credentials(&own);
    all.retain(|key, _| !(has_credentials && options::is_storage_secret(key)));
    all.extend(own.clone());
    let (config, current) = (config.clone(), Mutex::new(current));
    let vended = Vended { client: Arc::clone(client), table, config, own, current };
    client.context.storage.for_table_with(&all, Arc::new(vended))
}

fn options_in(config: &Value, loaded: &Value, now: TimestampMs) -> (Values, TimestampMs) {
    let location = format!("{}/", loaded["metadata"]["location"].as_str().unwrap_or_default());
    let credentials = loaded["storage-credentials"].as_array().into_iter().flatten();
    let matching =
        credentials.filter(|it| it["prefix"].as_str().is_some_and(|it| location.starts_with(it)));
    let closest = matching.max_by_key(|credential| credential["prefix"].as_str().map(str::len));
    let closest = &closest.unwrap_or(&Value::Null)["config"];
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
    values.retain(|key, _| ACCEPTED.contains(&key.as_str()));
    (values, now + use_ms.max(USE_MIN_MS))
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
            let loaded = self.client.get(&self.table).await?.json()?;
            *current = options_in(&self.config, &loaded, context.clock.now_ms());
        }
        Ok(current.0.get(key).cloned().unwrap_or_default())
    }
}
