//! The options of `postgres-cdc`, which are those of Flink CDC.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use rainstorm_core::connector::{ConnectorContext, ErrorPolicy, SharedTable};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::OptionType::{self, Choice, Integer};
use rainstorm_core::option::{OptionResult, OptionSpec, Options};

use crate::Values;
use crate::connection::{PASSWORD, SSL_MODE, SSL_ROOT_CERTIFICATE, Server, Tls, USERNAME};
use rainstorm_core::connector::upstream::TYPES;

const OWNER: &str = "connector 'postgres-cdc'";

const fn string(key: &'static str, description: &'static str) -> OptionSpec {
    OptionSpec::new(key, OptionType::String, description)
}

const fn ignored(key: &'static str) -> OptionSpec {
    string(key, "Accepted for Flink CDC, and ignored.")
}

const HOST: OptionSpec = string("hostname", "Required. The server's name or address.");
const PORT: OptionSpec = OptionSpec::new("port", Integer, "The server's port.").or("5432");
pub(super) const DATABASE: OptionSpec = string("database-name", "Required. The database.");
pub(super) const SCHEMA: OptionSpec = string("schema-name", "The table's schema.").or("public");
pub(super) const TABLE: OptionSpec =
    string("table-name", "Required. The table. It is a name, not a pattern.");
pub(super) const SLOT: OptionSpec = string(
    "slot.name",
    "The job's replication slot, which is created if it is missing. Without it, a name is generated.",
);
pub(super) const STARTUP: OptionSpec = OptionSpec::new(
    "scan.startup.mode",
    Choice(&["initial", "latest-offset"]),
    "Whether the existing rows are read first, or only the changes.",
)
.or("initial");
pub(super) const PUBLICATION: OptionSpec = string(
    "debezium.publication.name",
    "An existing publication of the table. Without it, one is created, which needs the table's owner.",
);
const PLUGIN: OptionSpec =
    OptionSpec::new("decoding.plugin.name", Choice(&["pgoutput"]), "The output plugin.")
        .or("pgoutput");
const DEBEZIUM_SSL_MODE: OptionSpec =
    OptionSpec::new("debezium.database.sslmode", SSL_MODE.kind, "Another name for `sslmode`.");
const DEBEZIUM_ROOT_CERTIFICATE: OptionSpec =
    string("debezium.database.sslrootcert", "Another name for `sslrootcert`.");

pub(super) const IGNORED: [OptionSpec; 7] = [
    ignored("changelog-mode"),
    ignored("connect.*"),
    ignored("connection.pool.size"),
    ignored("heartbeat.interval.ms"),
    ignored("scan.incremental.*"),
    ignored("scan.snapshot.fetch.size"),
    ignored("server-time-zone"),
];

pub(super) const ALL: &[OptionSpec] = &[
    HOST,
    PORT,
    USERNAME,
    PASSWORD,
    DATABASE,
    SCHEMA,
    TABLE,
    SLOT,
    STARTUP,
    PUBLICATION,
    TYPES,
    PLUGIN,
    SSL_MODE,
    SSL_ROOT_CERTIFICATE,
    DEBEZIUM_SSL_MODE,
    DEBEZIUM_ROOT_CERTIFICATE,
    IGNORED[0],
    IGNORED[1],
    IGNORED[2],
    IGNORED[3],
    IGNORED[4],
    IGNORED[5],
    IGNORED[6],
];

/// Returns the options that say how to reach the server, under their own names.
pub(super) fn of_server(options: &Values) -> Values {
    let own = [HOST, PORT, USERNAME, PASSWORD, DATABASE, SSL_MODE, SSL_ROOT_CERTIFICATE];
    let value = |option: &OptionSpec| {
        let other_name = || options.get(&format!("debezium.database.{}", option.key));
        Some((option.key.to_owned(), options.get(option.key).or_else(other_name)?.clone()))
    };
    own.iter().filter_map(value).collect()
}

pub(super) fn server(options: &Values, context: &ConnectorContext) -> OptionResult<Server> {
    let options = Options::new(&of_server(options));
    Ok(Server {
        host: options.required(&HOST, OWNER)?.to_owned(),
        port: options.integer(&PORT)?.unwrap_or_default(),
        database: options.required(&DATABASE, OWNER)?.to_owned(),
        user: options.required(&USERNAME, OWNER)?.to_owned(),
        password: options.string(&PASSWORD).unwrap_or_default().to_owned(),
        tls: Tls::parse(&options)?,
        context: context.clone(),
    })
}

/// Returns the slot that `slot.name` names.
pub(super) fn slot(options: &Options) -> OptionResult<Option<String>> {
    let is_allowed = |it: u8| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'_';
    let slot = |name: &str| {
        ((1..64).contains(&name.len()) && name.bytes().all(is_allowed)).then(|| name.to_owned())
    };
    options.parsed(&SLOT, "up to 63 lower-case letters, digits and underscores", slot)
}

/// One table of a source, as it is declared.
#[derive(Debug)]
pub(super) struct DeclaredTable {
    /// The schema and the name on the server.
    pub(super) name: [String; 2],
    /// The columns that are read.
    pub(super) schema: SchemaRef,
    pub(super) is_lookup: bool,
    pub(super) has_snapshot: bool,
    pub(super) publication: Option<String>,
    pub(super) slot: Option<String>,
    pub(super) policy: ErrorPolicy,
}

impl DeclaredTable {
    pub(super) fn parse(
        options: &Values,
        schema: &SchemaRef,
        is_lookup: bool,
    ) -> OptionResult<Self> {
        let policy = ErrorPolicy::of(options)?;
        let options = Options::new(options);
        Ok(Self {
            name: [options.string(&SCHEMA).unwrap_or_default(), options.required(&TABLE, OWNER)?]
                .map(str::to_owned),
            schema: Arc::clone(schema),
            is_lookup,
            has_snapshot: options.choice(&STARTUP)? == Some("initial"),
            publication: options.string(&PUBLICATION).map(str::to_owned),
            slot: slot(&options)?,
            policy,
        })
    }
}

/// The tables that one source reads from a database.
pub(super) struct Database {
    pub(super) server: Server,
    /// The options that describe the server.
    pub(super) server_options: Values,
    /// What the source does, for errors.
    pub(super) action: String,
    /// The schema of the source.
    pub(super) schema: SchemaRef,
    pub(super) tables: Vec<DeclaredTable>,
    /// Whether the slot ends with its connection.
    pub(super) is_temporary: bool,
}

impl std::fmt::Debug for Database {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.server.fmt(f)
    }
}

impl Database {
    pub(super) fn parse(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        let tables = SharedTable::all_of(spec)?;
        let tables =
            tables.iter().map(|it| DeclaredTable::parse(&it.options, &it.schema, it.is_lookup));
        Ok(Self {
            server: server(&spec.options, context)?,
            server_options: of_server(&spec.options),
            action: format!("read the changes of table '{}'", spec.table),
            schema: Arc::clone(&spec.schema),
            tables: tables.collect::<OptionResult<_>>()?,
            is_temporary: spec.request().is_temporary,
        })
    }
}
