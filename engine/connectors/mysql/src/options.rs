//! The options of `mysql-cdc`, which are those of Flink CDC.

use rainstorm_core::connector::upstream::TYPES;
use rainstorm_core::option::OptionSpec;
use rainstorm_core::option::OptionType::{self, Boolean, Choice, Integer};

pub(crate) const OWNER: &str = "connector 'mysql-cdc'";

const fn string(key: &'static str, description: &'static str) -> OptionSpec {
    OptionSpec::new(key, OptionType::String, description)
}

const fn ignored(key: &'static str) -> OptionSpec {
    string(key, "Accepted for Flink CDC, and ignored.")
}

pub(crate) const HOST: OptionSpec = string("hostname", "Required. The server's name or address.");
pub(crate) const PORT: OptionSpec =
    OptionSpec::new("port", Integer, "The server's port.").or("3306");
pub(crate) const USERNAME: OptionSpec = string("username", "Required. The user.");
pub(crate) const PASSWORD: OptionSpec = string("password", "The user's password.").secret();
pub(crate) const DATABASE: OptionSpec =
    string("database-name", "Required. The database. It is a name, not a pattern.");
pub(crate) const TABLE: OptionSpec = string(
    "table-name",
    "Required for a table, and not for a source. It is a name, not a pattern.",
);
pub(crate) const STARTUP: OptionSpec = OptionSpec::new(
    "scan.startup.mode",
    Choice(&["initial", "latest-offset"]),
    "Whether the existing rows of a table are read first, or only the changes.",
)
.or("initial");
pub(crate) const TINYINT_IS_BOOLEAN: OptionSpec = OptionSpec::new(
    "treat-tinyint1-as-boolean.enabled",
    Boolean,
    "Whether a source gives a `TINYINT(1)` column the type BOOLEAN, or else TINYINT.",
)
.or("true");
pub(crate) const SSL_MODE: OptionSpec = OptionSpec::new(
    "jdbc.properties.sslMode",
    Choice(&["DISABLED", "PREFERRED", "REQUIRED", "VERIFY_CA", "VERIFY_IDENTITY"]),
    "Whether the connection is encrypted and the server's certificate is checked. VERIFY_CA checks \
     the server's name too.",
)
.or("PREFERRED");
pub(crate) const DEBEZIUM_SSL_MODE: OptionSpec = OptionSpec::new(
    "debezium.database.ssl.mode",
    SSL_MODE.kind,
    "Another name for `jdbc.properties.sslMode`.",
);
pub(crate) const USE_SSL: OptionSpec = OptionSpec::new(
    "jdbc.properties.useSSL",
    Boolean,
    "Without a mode, `false` means DISABLED and `true` means REQUIRED.",
);
pub(crate) const SSL_CA: OptionSpec = string(
    "ssl-ca",
    "The trusted certificates: a PEM file on every node, or their text. Without it, the public \
     authorities that Mozilla trusts.",
);

const OTHER_PROPERTIES: OptionSpec = string(
    "jdbc.properties.*",
    "Other properties of Connector/J are ignored, but those for TLS are refused.",
);

const IGNORED: [OptionSpec; 11] = [
    OTHER_PROPERTIES,
    ignored("chunk-key.*"),
    ignored("chunk-meta.group.size"),
    ignored("connect.*"),
    ignored("connection.pool.size"),
    ignored("debezium.snapshot.locking.mode"),
    ignored("heartbeat.interval"),
    ignored("scan.incremental.*"),
    ignored("scan.snapshot.fetch.size"),
    ignored("server-id"),
    ignored("server-time-zone"),
];

const USED: [OptionSpec; 13] = [
    HOST,
    PORT,
    USERNAME,
    PASSWORD,
    DATABASE,
    TABLE,
    STARTUP,
    TYPES,
    TINYINT_IS_BOOLEAN,
    SSL_MODE,
    DEBEZIUM_SSL_MODE,
    USE_SSL,
    SSL_CA,
];

pub(crate) const ALL: &[OptionSpec] = &{
    let (mut all, mut index) = ([HOST; USED.len() + IGNORED.len()], 0);
    while index < all.len() {
        all[index] = if index < USED.len() { USED[index] } else { IGNORED[index - USED.len()] };
        index += 1;
    }
    all
};

pub(crate) fn is_ignored(key: &str) -> bool {
    IGNORED.iter().any(|option| option.matches(key)) && USED.iter().all(|option| option.key != key)
}
