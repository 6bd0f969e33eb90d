//! The keys under a prefix in Redis. The version of a batch is the generation of its writer.

mod client;
pub(crate) mod options;

use std::collections::HashSet;

use async_trait::async_trait;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::json::scan::members;
use rainstorm_core::json::string::unquoted;
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::secret::has_reference;
use redis::{Cmd, cmd};

use self::client::Client;
use self::options::{Address, PREFIX, URL};
use crate::json::{object, quoted};
use crate::store::{Author, Connection, Document, Outcome, Settings, Store, failure};

/// Begins the key of the hash with the generations of a prefix's writers.
const GENERATIONS: &str = "rainstorm:generations:";
const PAGE_KEYS: usize = 500;

#[derive(Debug)]
pub(crate) struct Keyspace {
    prefix: String,
    options: Options,
    settings: Settings,
}

impl Keyspace {
    pub(crate) fn parse(connector: &str, options: &Options) -> OptionResult<Box<dyn Store>> {
        let url = options.required(&URL, connector)?;
        if !has_reference(url) {
            Address::parse(url)?;
        }
        let prefix = options.required(&PREFIX, connector)?.to_owned();
        if prefix.is_empty() {
            return Err(options.error(
                &PREFIX,
                "must not be empty, because REPAIR deletes other keys that have it",
            ));
        }
        Ok(Box::new(Self {
            prefix,
            options: options.clone(),
            settings: options::settings(options)?,
        }))
    }
}

#[async_trait]
impl Store for Keyspace {
    fn settings(&self) -> &Settings {
        &self.settings
    }

    async fn connect(&self, context: &ConnectorContext) -> Result<Box<dyn Connection>> {
        let mut connection = KeyspaceConnection {
            client: Client::connect(&self.options, context).await?,
            prefix: self.prefix.clone(),
            has_hashes: self.settings.is_flat,
            cursor: Some(0),
            seen: HashSet::new(),
        };
        // An empty batch checks the login and the right to run the script.
        connection.write(&[], Author::Repair { now: 0 }).await?;
        Ok(Box::new(connection))
    }
}

struct KeyspaceConnection {
    client: Client,
    prefix: String,
    has_hashes: bool,
    /// Where the scan continues, or `None` after its end.
    cursor: Option<u64>,
    /// The digests of the keys that the scan has returned, because SCAN may repeat a key.
    seen: HashSet<[u8; 16]>,
}

impl KeyspaceConnection {
    /// Adds the arguments that `write.lua` takes for a document.
    fn push_value(&self, command: &mut Cmd, document: &Document) -> Outcome {
        match document.body.as_deref() {
            None => command.arg(0),
            Some(body) if !self.has_hashes => command.arg(1).arg(body),
            Some("{}") => {
                command.arg(0);
                return Outcome::Refused(
                    "all its columns are NULL, and a hash cannot be empty".to_owned(),
                );
            }
            Some(body) => {
                let mut buffer = String::new();
                command.arg(2 * members(body).count());
                members(body)
                    .flat_map(<[&str; 2]>::from)
                    .fold(command, |command, string| command.arg(unquoted(string, &mut buffer)))
            }
        };
        Outcome::Written
    }

    async fn next_keys(&mut self) -> Result<Option<Vec<String>>> {
        let Some(cursor) = self.cursor else { return Ok(None) };
        let escaped = self.prefix.chars().flat_map(|character| ['\\', character]);
        let pattern: String = escaped.chain(['*']).collect();
        let mut scan = cmd("SCAN");
        scan.arg(cursor).arg("MATCH").arg(pattern).arg("COUNT").arg(PAGE_KEYS);
        let (next, mut keys): (u64, Vec<String>) = self.client.query(&scan).await?;
        self.cursor = (next != 0).then_some(next);
        keys.retain(|key| {
            let digest = blake3::hash(key.as_bytes());
            !key.starts_with(GENERATIONS)
                && self.seen.insert(std::array::from_fn(|index| digest.as_bytes()[index]))
        });
        Ok(Some(keys))
    }

    /// Converts a value that `read.lua` has returned. Returns `None` if its key has been deleted.
    fn document(&self, key: &str, value: &[Vec<u8>]) -> Option<Document> {
        let texts: Vec<_> = value.iter().map(|bytes| String::from_utf8_lossy(bytes)).collect();
        let (kind, texts) = texts.split_first()?;
        let body = match &**kind {
            "none" => return None,
            "hash" if self.has_hashes => object(
                texts.as_chunks().0.iter().map(|[name, value]| (quoted(name), quoted(value))),
            ),
            "string" if !self.has_hashes => texts.concat(),
            kind => format!("a value of the type {kind}"),
        };
        Some(Document { id: key.strip_prefix(&self.prefix)?.to_owned(), body: Some(body) })
    }
}

#[async_trait]
impl Connection for KeyspaceConnection {
    async fn inspect(&mut self, has_published: bool) -> Result<Option<String>> {
        let generations = format!("{GENERATIONS}{}", self.prefix);
        let exists: bool = self.client.query(cmd("EXISTS").arg(&generations)).await?;
        Ok((has_published && !exists).then(|| format!("Redis has lost the key '{generations}', and so probably rows too; VERIFY SINK … REPAIR \
                 writes them again")))
    }

    async fn write(&mut self, documents: &[&Document], author: Author) -> Result<Vec<Outcome>> {
        let generations = format!("{GENERATIONS}{}", self.prefix);
        let mut script = cmd("EVAL");
        script.arg(include_str!("write.lua")).arg(documents.len() + 1).arg(&generations);
        for document in documents {
            script.arg([&*self.prefix, &document.id].concat());
        }
        match author {
            Author::Sink { writer, version } => script.arg(writer).arg(version),
            Author::Repair { .. } => script.arg("").arg(0),
        };
        let outcomes =
            documents.iter().map(|document| self.push_value(&mut script, document)).collect();
        let previous: Option<i64> = self.client.query(&script).await?;
        if matches!(author, Author::Sink { version, .. } if previous > Some(version)) {
            let message = format!(
                "a newer writer has its keys; if no other sink uses the prefix, delete the key '{generations}'"
            );
            return Err(failure(message, true));
        }
        Ok(outcomes)
    }

    async fn id(&mut self) -> Option<String> {
        let info: String = self.client.query(cmd("INFO").arg("server")).await.ok()?;
        let process = info.lines().find_map(|line| line.strip_prefix("run_id:"))?;
        Some(format!("{process}/{}/{}", self.client.database, self.prefix))
    }

    async fn history(&mut self) -> Result<Option<String>> {
        self.client
            .query(cmd("HGET").arg(format!("{GENERATIONS}{}", self.prefix)).arg("first"))
            .await
    }

    async fn count(&mut self) -> Result<i64> {
        while self.next_keys().await?.is_some() {}
        Ok(self.seen.len() as i64)
    }

    async fn next_page(&mut self) -> Result<Option<Vec<Document>>> {
        let Some(keys) = self.next_keys().await? else { return Ok(None) };
        let mut script = cmd("EVAL");
        script.arg(include_str!("read.lua")).arg(keys.len()).arg(&keys);
        let values: Vec<Vec<Vec<u8>>> = self.client.query(&script).await?;
        Ok(Some(
            keys.iter().zip(&values).filter_map(|(key, value)| self.document(key, value)).collect(),
        ))
    }
}
