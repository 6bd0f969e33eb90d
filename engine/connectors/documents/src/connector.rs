//! Declares the connectors.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use rainstorm_core::connector::capability::{
    DocumentStore, Documents, Extensions, OptionRoles, TargetFacts, Verification,
};
use rainstorm_core::connector::outbox::Outbox;
use rainstorm_core::connector::{
    Capabilities, Connector, ConnectorContext, FormatSlot, SinkMode, SinkRef, TableOptions,
};
use rainstorm_core::graph::{SinkSpec, SinkTarget};
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, OptionSubject, Options};
use rainstorm_core::{Error, Result};

use crate::encoder::Encoder;
use crate::publishing::DocumentTarget;
use crate::sink::DocumentSink;
use crate::store::{FORMAT, Store};
use crate::table::Table;
use crate::verify::StoredDocuments;
use crate::{redis, search};

/// Writes to an index of OpenSearch.
pub const OPENSEARCH: DocumentConnector = DocumentConnector {
    name: "opensearch",
    system: "OpenSearch",
    options: search::options::ALL,
    identity: search::options::IDENTITY,
    needs_key: false,
    server: &search::options::HOSTS,
    names_overlap: search::options::names_overlap,
    store: search::Index::parse,
};
/// Flink's other name for [`OPENSEARCH`].
pub const OPENSEARCH_2: DocumentConnector =
    DocumentConnector { name: "opensearch-2", ..OPENSEARCH };
/// Writes to an index of Elasticsearch.
pub const ELASTICSEARCH: DocumentConnector =
    DocumentConnector { name: "elasticsearch", ..OPENSEARCH };
/// Flink's name for [`ELASTICSEARCH`].
pub const ELASTICSEARCH_7: DocumentConnector =
    DocumentConnector { name: "elasticsearch-7", ..OPENSEARCH };
/// Writes to the keys under a prefix in Redis.
pub const REDIS: DocumentConnector = DocumentConnector {
    name: "redis",
    system: "Redis",
    options: redis::options::ALL,
    identity: redis::options::IDENTITY,
    needs_key: true,
    server: &redis::options::URL,
    names_overlap: redis::options::names_overlap,
    store: redis::Keyspace::parse,
};

/// A connector that keeps a document for each key.
#[derive(Debug)]
pub struct DocumentConnector {
    name: &'static str,
    system: &'static str,
    options: &'static [OptionSpec],
    /// The options that decide where a row is stored, and in which form.
    identity: &'static [OptionSpec],
    needs_key: bool,
    /// The option with the address.
    server: &'static OptionSpec,
    /// Returns whether two tables on one server may have the same documents.
    names_overlap: fn(&Options, &Options) -> bool,
    /// Parses the options, given the connector's name.
    store: fn(&str, &Options) -> OptionResult<Box<dyn Store>>,
}

impl DocumentConnector {
    fn table(&self, spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<Arc<Table>> {
        let SinkTarget::Connector { options, primary_key, .. } = &spec.target else {
            return Err(Error::Internal("the client's sink is not a connector".to_owned()).into());
        };
        let options = Options::new(options);
        self.options.iter().try_for_each(|option| options.check(option))?;
        Ok(Arc::new(Table {
            sink: spec.id,
            columns: Arc::clone(&spec.schema),
            key: primary_key.clone(),
            store: (self.store)(self.name, &options)?,
            options,
            context: context.clone(),
            warnings: Mutex::default(),
        }))
    }
}

impl Connector for DocumentConnector {
    fn name(&self) -> &'static str {
        self.name
    }

    fn options(&self) -> &'static [OptionSpec] {
        self.options
    }

    fn formats(&self) -> &'static [FormatSlot] {
        &[FormatSlot { option: FORMAT.key, prefix: "" }]
    }

    fn describe(&self, table: &TableOptions) -> OptionResult<Capabilities> {
        Encoder::new(&self.table(&table.sink_spec(self.name), &ConnectorContext::for_planning())?)?;
        let refusal = |problem: &str| {
            OptionError::new(
                OptionSubject::Connector,
                format!("connector '{}' {problem}", self.name),
            )
        };
        let mut key = table.primary_key.iter().map(|index| table.table_schema.field(*index));
        if let Some(column) = key.find(|column| column.data_type().is_nested()) {
            return Err(refusal(&format!(
                "cannot have the nested column '{}' in a key",
                column.name()
            )));
        }
        let mode = match table.primary_key[..] {
            [] if self.needs_key => return Err(refusal("needs a PRIMARY KEY (column, …)")),
            [] => SinkMode::Insert,
            _ => SinkMode::Upsert,
        };
        Ok(Capabilities { sink: Some(mode), ..Capabilities::default() })
    }

    fn sink(&self, spec: &SinkSpec, context: &ConnectorContext) -> OptionResult<SinkRef> {
        let table = self.table(spec, context)?;
        let target = Arc::new(DocumentTarget(Arc::clone(&table)));
        let outbox = Outbox::new(spec, &table.options, target, context)?;
        Ok(Arc::new(DocumentSink { table, outbox }))
    }

    fn identifies_data(&self, key: &str) -> bool {
        self.identity.iter().any(|option| option.matches(key))
    }

    fn overlap(&self, one: &BTreeMap<String, String>, other: &BTreeMap<String, String>) -> bool {
        one.get(self.server.key) == other.get(self.server.key) && self.may_share_rows(one, other)
    }

    fn has_one_writer(&self, _options: &BTreeMap<String, String>) -> bool {
        true
    }

    fn extensions(&self) -> Extensions<'_> {
        Extensions {
            option_roles: self,
            document_store: Some(self),
            verification: Some(self),
            ..Extensions::default()
        }
    }
}

impl OptionRoles for DocumentConnector {
    fn implied_formats(&self) -> &'static [&'static str] {
        &["json"]
    }

    fn is_for_connection(&self, key: &str) -> bool {
        !self.identifies_data(key) && self.options.iter().any(|option| option.matches(key))
    }
}

impl DocumentStore for DocumentConnector {
    fn documents(
        &self,
        spec: &SinkSpec,
        context: &ConnectorContext,
    ) -> OptionResult<Arc<dyn Documents>> {
        Ok(Arc::new(StoredDocuments(self.table(spec, context)?)))
    }
}

#[async_trait]
impl Verification for DocumentConnector {
    fn system(&self) -> &'static str {
        self.system
    }

    fn may_share_rows(
        &self,
        one: &BTreeMap<String, String>,
        other: &BTreeMap<String, String>,
    ) -> bool {
        (self.names_overlap)(&Options::new(one), &Options::new(other))
    }

    async fn inspect(
        &self,
        table: &TableOptions,
        context: &ConnectorContext,
    ) -> Result<TargetFacts> {
        let store = (self.store)(self.name, &Options::new(&table.options))?;
        let mut connection = store.connect(context).await?;
        let ids = connection.id().await.into_iter().collect();
        Ok(TargetFacts { ids, history: connection.history().await?, ..TargetFacts::default() })
    }
}
