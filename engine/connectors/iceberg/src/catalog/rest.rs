//! The operations of Iceberg's REST catalog API.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::storage::Storage;
use rainstorm_core::sync::lock;
use reqwest::{StatusCode, Url};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use super::client::{Client, joined};
use super::table::{Catalog, Patience, Table, TableName};
use super::vended;
use crate::files::{Files, damaged};
use crate::options::{LOCATION, PREFIX, WAREHOUSE};
use crate::spec::metadata::{MAIN, Metadata};
use crate::spec::update::{NewTable, Update};

pub(super) struct Rest {
    client: Arc<Client>,
    config: OnceCell<Config>,
    /// The storage for each prefix of URLs that the server has named. All URLs have the empty one.
    storages: Mutex<BTreeMap<String, Storage>>,
}

/// What the server says about a warehouse.
struct Config {
    answer: Value,
    namespaces: Url,
    /// What stands between the levels of a namespace in a URL.
    separator: String,
}

impl Config {
    fn tables(&self, namespace: &str) -> Url {
        joined(&self.namespaces, &[&namespace.replace('.', &self.separator), "tables"])
    }

    fn table(&self, name: &TableName) -> Url {
        joined(&self.tables(&name.namespace), &[&name.table])
    }
}

impl Rest {
    pub(super) fn new(options: Options, context: &ConnectorContext) -> OptionResult<Self> {
        let client = Arc::new(Client::new(options, context)?);
        Ok(Self { client, config: OnceCell::new(), storages: Mutex::default() })
    }

    async fn config(&self) -> Result<&Config> {
        let ask = || async {
            let mut root = self.client.root().await?;
            let mut url = joined(&root, &["config"]);
            if let Some(warehouse) = self.client.option(&WAREHOUSE).await? {
                url.query_pairs_mut().append_pair("warehouse", &warehouse);
            }
            let answer = self.client.get(&url).await?.json()?;
            let setting = |key: &str| {
                ["overrides", "defaults"].iter().find_map(|it| answer[it][key].as_str())
            };
            let own = self.client.option(&PREFIX).await?;
            let prefix =
                answer["overrides"]["prefix"].as_str().or(own.as_deref()).or(setting("prefix"));
            // Both settings are escaped already.
            root.set_path(&format!(
                "{}/{}",
                root.path(),
                prefix.unwrap_or_default().trim_matches('/')
            ));
            let separator = setting("namespace-separator").unwrap_or("%1F");
            let separator =
                percent_encoding::percent_decode_str(separator).decode_utf8_lossy().into();
            Ok(Config { namespaces: joined(&root, &["namespaces"]), separator, answer })
        };
        self.config.get_or_try_init(ask).await
    }

    /// Returns the items of all pages of a listing.
    async fn list(&self, first: Url, key: &str) -> Result<Vec<Value>> {
        let mut items = Vec::new();
        let mut url = first.clone();
        loop {
            let page = self.client.get(&url).await?.json()?;
            items.extend(page[key].as_array().into_iter().flatten().cloned());
            let Some(token) = page["next-page-token"].as_str().filter(|it| !it.is_empty()) else {
                return Ok(items);
            };
            url.clone_from(&first);
            url.query_pairs_mut().append_pair("pageToken", token);
        }
    }

    fn table(&self, config: &Config, url: &Url, mut answer: Value) -> Result<Table> {
        let file = answer["metadata-location"].as_str().unwrap_or(url.as_str()).to_owned();
        let mut storages = lock(&self.storages);
        for prefix in vended::prefixes(&answer) {
            storages.entry(prefix).or_insert_with_key(|prefix| {
                vended::storage(&self.client, url, prefix, (&config.answer, &answer))
            });
        }
        let metadata =
            Metadata::parse(answer["metadata"].take()).map_err(|it| damaged(&file, it))?;
        let files = Files::in_catalog(storages.clone(), &metadata.location);
        Ok(Table { metadata: metadata.into(), url: file, files })
    }
}

#[async_trait]
impl Catalog for Rest {
    async fn namespaces(&self) -> Result<Vec<String>> {
        let listed = self.list(self.config().await?.namespaces.clone(), "namespaces").await?;
        let levels =
            listed.into_iter().filter_map(|it| serde_json::from_value::<Vec<String>>(it).ok());
        Ok(levels.map(|levels| levels.join(".")).collect())
    }

    async fn tables(&self, namespace: &str) -> Result<Vec<String>> {
        let listed = self.list(self.config().await?.tables(namespace), "identifiers").await?;
        Ok(listed.iter().filter_map(|table| Some(table["name"].as_str()?.to_owned())).collect())
    }

    async fn load(&self, name: &TableName, patience: Patience) -> Result<Option<Table>> {
        let config = self.config().await?;
        let answer = self.client.get_patiently(&config.table(name), patience).await?;
        if answer.is_missing() {
            return Ok(None);
        }
        self.table(config, &config.table(name), answer.json()?).map(Some)
    }

    async fn create(&self, name: &TableName, table: &NewTable) -> Result<bool> {
        let config = self.config().await?;
        let levels: Vec<_> = name.namespace.split('.').collect();
        for depth in 1..=levels.len() {
            let url = joined(&config.namespaces, &[&levels[..depth].join(&config.separator)]);
            if self.client.get(&url).await?.is_missing() {
                let request = json!({ "namespace": levels[..depth], "properties": {} });
                let answer = self.client.post(&config.namespaces, request).await?;
                if answer.status != StatusCode::CONFLICT {
                    answer.json()?;
                }
            }
        }
        let mut request = json!({
            "name": name.table, "schema": table.schema, "partition-spec": table.spec,
            "stage-create": false, "properties": table.properties,
        });
        request["properties"]["format-version"] = table.format_version.to_string().into();
        if let Some(location) = self.client.option(&LOCATION).await? {
            request["location"] = location.into();
        }
        let answer = self.client.post(&config.tables(&name.namespace), request).await?;
        if answer.status == StatusCode::CONFLICT { Ok(false) } else { answer.json().map(|_| true) }
    }

    async fn commit(
        &self,
        name: &TableName,
        base: &Table,
        updates: Vec<Update>,
    ) -> Result<Option<Table>> {
        let config = self.config().await?;
        let request = json!({ "requirements": requirements(&base.metadata), "updates": updates });
        let answer = self.client.post(&config.table(name), request).await?;
        let is_conflict = match answer.status {
            // After a 404, loading the table tells whether it is gone.
            StatusCode::CONFLICT | StatusCode::NOT_FOUND => true,
            // A commit to a new branch takes a sequence number, and violates no requirement.
            StatusCode::BAD_REQUEST => {
                self.load(name, Patience::Long).await?.is_some_and(|now| now.url != base.url)
            }
            _ => false,
        };
        if is_conflict {
            return Ok(None);
        }
        self.table(config, &config.table(name), answer.json()?).map(Some)
    }
}

fn requirements(base: &Metadata) -> Vec<Value> {
    let mut all = vec![
        json!({ "type": "assert-table-uuid", "uuid": base.table_uuid }),
        json!({ "type": "assert-current-schema-id", "current-schema-id": base.current_schema_id }),
        json!({ "type": "assert-last-assigned-field-id", "last-assigned-field-id": base.last_column_id }),
    ];
    let names: BTreeSet<_> = base.refs.keys().map(String::as_str).chain([MAIN]).collect();
    for name in names {
        let id = base.refs.get(name).map(|reference| reference.snapshot_id);
        all.push(json!({ "type": "assert-ref-snapshot-id", "ref": name, "snapshot-id": id }));
    }
    all
}
