//! An index of OpenSearch or Elasticsearch.

mod bulk;
mod client;
pub(crate) mod options;
mod versions;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_base::units::parse_duration;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::json::scan::{elements, validated};
use rainstorm_core::json::select::member;
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::secret::has_reference;
use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};

use self::bulk::Bulk;
use self::client::{Answer, Client};
use self::options::{HOSTS, INDEX, TIMEOUT};
use crate::store::{
    Author, Connection, Document, Outcome, PASSWORD, Settings, Store, USERNAME, failure,
};

const PAGE_DOCUMENTS: usize = 1000;
/// How long the server keeps a scan between two pages.
const SCROLL_TIME: &str = "5m";
const UUID: &str = "index.uuid";
const GC_DELETES: &str = "index.gc_deletes";

#[derive(Debug)]
pub(crate) struct Index {
    name: String,
    options: Options,
    settings: Settings,
}

impl Index {
    pub(crate) fn parse(connector: &str, options: &Options) -> OptionResult<Box<dyn Store>> {
        let hosts = options.required(&HOSTS, connector)?;
        if !has_reference(hosts) {
            options::parse_hosts(hosts)?;
        }
        if options.is_set(&PASSWORD) {
            options.required(&USERNAME, "a password")?;
        }
        let name = options.required(&INDEX, connector)?.to_owned();
        options::check_index(&name)?;
        Ok(Box::new(Self { name, options: options.clone(), settings: options::settings(options)? }))
    }
}

#[async_trait]
impl Store for Index {
    fn settings(&self) -> &Settings {
        &self.settings
    }

    async fn connect(&self, context: &ConnectorContext) -> Result<Box<dyn Connection>> {
        let timeout = self.options.duration(&TIMEOUT)?.unwrap_or_default();
        let mut connection = IndexConnection {
            client: Client::new(&self.options, context).await?,
            index: self.name.clone(),
            timeout,
            bulk: Bulk::new(timeout),
            scroll: None,
        };
        connection.inspect(false).await?;
        Ok(Box::new(connection))
    }
}

struct IndexConnection {
    client: Client,
    index: String,
    timeout: Duration,
    bulk: Bulk,
    /// The id of the scan that has begun.
    scroll: Option<String>,
}

/// What an answer to a search says beside its documents.
#[derive(Deserialize)]
struct Summary {
    #[serde(rename = "_scroll_id")]
    scroll: Option<String>,
    #[serde(rename = "_shards")]
    shards: Shards,
    #[serde(default)]
    count: i64,
}

#[derive(Deserialize)]
struct Shards {
    total: u64,
    successful: u64,
}

impl IndexConnection {
    /// Asks the first host that responds for the settings of the index.
    async fn ask_for_settings(&mut self) -> Result<Answer> {
        let names = format!("{UUID},{GC_DELETES}");
        let mut hosts_left = self.client.host_count();
        loop {
            hosts_left -= 1;
            let request = self.client.request(Method::GET, &[&self.index, "_settings", &names]);
            match self.client.send(request.query(&[("flat_settings", "true")])).await {
                Ok(answer) if answer.status == StatusCode::UNAUTHORIZED => {
                    return Err(answer.error());
                }
                Err(_) if hosts_left > 0 => {}
                answer => return answer,
            }
        }
    }

    /// Makes all writes visible to searches. Returns whether the index exists.
    async fn refresh(&mut self) -> Result<bool> {
        let request = self.client.request(Method::POST, &[&self.index, "_refresh"]);
        let answer = self.client.send(request).await?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(false);
        }
        answer.json::<Summary>().map(|_| true)
    }

    fn summary(&self, answer: &Answer) -> Result<Summary> {
        let summary: Summary = answer.json()?;
        if summary.shards.successful < summary.shards.total {
            return Err(failure(
                format_args!("some shards of index '{}' cannot be read", self.index),
                true,
            ));
        }
        Ok(summary)
    }
}

#[async_trait]
impl Connection for IndexConnection {
    async fn inspect(&mut self, has_published: bool) -> Result<Option<String>> {
        let answer = self.ask_for_settings().await?;
        let name = &self.index;
        // The user may not be allowed to see the settings.
        let indexes: BTreeMap<String, Value> = answer.json().unwrap_or_default();
        if indexes.len() > 1 {
            let message = format!(
                "'{name}' is an alias of several indexes, so old documents cannot be replaced"
            );
            return Err(failure(message, false));
        }
        let remembered = indexes
            .values()
            .find_map(|index| index["settings"][GC_DELETES].as_str())
            .unwrap_or("60s");
        if has_published && answer.status == StatusCode::NOT_FOUND {
            return Ok(Some(format!(
                "index '{name}' has been deleted; VERIFY SINK … REPAIR writes its rows again"
            )));
        }
        let is_too_short = parse_duration(remembered).unwrap_or_default() < 2 * self.timeout;
        Ok(is_too_short.then(|| format!(
"index '{name}' remembers a deletion for {remembered}, so a late request could bring back a \
                 deleted row; raise its '{GC_DELETES}' to twice the option '{}'", TIMEOUT.key)))
    }

    async fn write(&mut self, documents: &[&Document], author: Author) -> Result<Vec<Outcome>> {
        self.bulk.write(&mut self.client, &self.index, documents, author).await
    }

    async fn id(&mut self) -> Option<String> {
        let indexes: BTreeMap<String, Value> = self.ask_for_settings().await.ok()?.json().ok()?;
        Some(indexes.values().next()?["settings"][UUID].as_str()?.to_owned())
    }

    async fn count(&mut self) -> Result<i64> {
        if !self.refresh().await? {
            return Ok(0);
        }
        let request = self.client.request(Method::GET, &[&self.index, "_count"]);
        let answer = self.client.send(request).await?;
        Ok(self.summary(&answer)?.count)
    }

    async fn next_page(&mut self) -> Result<Option<Vec<Document>>> {
        let request = if let Some(id) = &self.scroll {
            let body = json!({ "scroll": SCROLL_TIME, "scroll_id": id });
            self.client.request(Method::POST, &["_search", "scroll"]).body(body.to_string())
        } else if self.refresh().await? {
            let body = json!({ "size": PAGE_DOCUMENTS, "sort": ["_doc"] });
            let request = self.client.request(Method::POST, &[&self.index, "_search"]);
            request.query(&[("scroll", SCROLL_TIME)]).body(body.to_string())
        } else {
            return Ok(None);
        };
        let answer = self.client.send(request).await?;
        self.scroll = Some(self.summary(&answer)?.scroll.ok_or_else(|| answer.error())?);
        let page = hits(&answer.body).ok_or_else(|| {
            failure(
                format_args!(
                    "index '{}' does not return the `_source` of its documents",
                    self.index
                ),
                false,
            )
        })?;
        if !page.is_empty() {
            return Ok(Some(page));
        }
        // If this fails, the scan expires.
        let request = self.client.request(Method::DELETE, &["_search", "scroll"]);
        drop(self.client.send(request.body(json!({ "scroll_id": self.scroll }).to_string())).await);
        Ok(None)
    }
}

/// Returns the documents of a page as they were written. Parsing them would round their numbers.
fn hits(page: &str) -> Option<Vec<Document>> {
    let document = |hit| {
        let id = serde_json::from_str(member(hit, "_id")?).ok()?;
        Some(Document { id, body: Some(member(hit, "_source")?.to_owned()) })
    };
    elements(member(member(validated(page)?, "hits")?, "hits")?).map(document).collect()
}
