//! The declarations of the options.

use std::sync::LazyLock;

use rainstorm_core::connector::outbox::ACCEPT_DUPLICATES;
use rainstorm_core::option::OptionSpec;
use rainstorm_core::option::OptionType::{self, Boolean, Choice, Duration, Integer};
use rainstorm_core::storage::CLOUD_OPTIONS;

const fn string(key: &'static str, description: &'static str) -> OptionSpec {
    OptionSpec::new(key, OptionType::String, description)
}

pub(crate) const CATALOG_TYPE: OptionSpec = OptionSpec::new(
    "catalog-type",
    Choice(&["rest", "hadoop"]),
    "A REST catalog, or a directory without a server. It is `rest` if `uri` is set.",
);
pub(crate) const CATALOG_IMPL: OptionSpec =
    string("catalog-impl", "Java's `RESTCatalog` or `HadoopCatalog`, instead of `catalog-type`.");
pub(crate) const URI: OptionSpec = string("uri", "The URL of a REST catalog, without `/v1`.");
pub(crate) const WAREHOUSE: OptionSpec =
    string("warehouse", "The directory of the databases, or the warehouse of a REST catalog.");
pub(crate) const PREFIX: OptionSpec = string(
    "prefix",
    "The path after `/v1` in the URLs of a REST catalog, unless the server overrides it.",
);
pub(crate) const DEFAULT_DATABASE: OptionSpec =
    string("default-database", "The namespace of the tables that have no `catalog-database`.");
pub(crate) const TOKEN: OptionSpec = string("token", "A bearer token for the catalog.").secret();
pub(crate) const CREDENTIAL: OptionSpec =
    string("credential", "An OAuth2 client as `id:secret`.").secret();
pub(crate) const OAUTH_URI: OptionSpec =
    string("oauth2-server-uri", "The URL that issues tokens. By default the catalog does.");
pub(crate) const SCOPE: OptionSpec = string("scope", "The scope of OAuth2 tokens.").or("catalog");
pub(crate) const AUDIENCE: OptionSpec = string("audience", "The audience of OAuth2 tokens.");
pub(crate) const AUTH_TYPE: OptionSpec = OptionSpec::new(
    "rest.auth.type",
    Choice(&["none", "oauth2", "sigv4"]),
    "`sigv4` equals `rest.sigv4-enabled`. The others follow from `token` and `credential`.",
);
pub(crate) const SIGV4: OptionSpec =
    OptionSpec::new("rest.sigv4-enabled", Boolean, "Sign requests, as Glue and S3 Tables require.")
        .or("false");
pub(crate) const SIGNING_NAME: OptionSpec =
    string("rest.signing-name", "The service in signatures, such as `glue` or `s3tables`.")
        .or("execute-api");
pub(crate) const SIGNING_REGION: OptionSpec =
    string("rest.signing-region", "The region in signatures. By default it is that of S3.");

pub(crate) const DATABASE: OptionSpec =
    string("catalog-database", "The table's namespace, with periods between its levels.")
        .or("default_database");
pub(crate) const TABLE: OptionSpec =
    string("catalog-table", "The table's name in the catalog. By default it is the name in SQL.");
pub(crate) const SNAPSHOT_ID: OptionSpec =
    OptionSpec::new("snapshot-id", Integer, "Read this snapshot.");
pub(crate) const AS_OF: OptionSpec = string(
    "as-of-timestamp",
    "Read the snapshot that was current then: milliseconds since 1970, or a timestamp, by default in UTC.",
);
pub(crate) const TAG: OptionSpec = string("tag", "Read the snapshot with this tag.");
pub(crate) const BRANCH: OptionSpec = string("branch", "Read or follow this branch.").or("main");
pub(crate) const STREAMING: OptionSpec = OptionSpec::new(
    "streaming",
    Boolean,
    "Read the current snapshot, and then the table's changes.",
);
pub(crate) const APPEND_ONLY: OptionSpec = OptionSpec::new(
    "streaming.append-only",
    Boolean,
    "Follow the table as a stream of insertions, and fail if it loses a row.",
)
.or("false");
pub(crate) const START_SNAPSHOT: OptionSpec = OptionSpec::new(
    "start-snapshot-id",
    Integer,
    "Stream only the rows that are added after this snapshot. It implies `streaming.append-only`.",
);
pub(crate) const MONITOR_INTERVAL: OptionSpec =
    OptionSpec::new("monitor-interval", Duration, "How often a stream looks for new snapshots.")
        .or("10 s");
pub(crate) const FORMAT_VERSION: OptionSpec = OptionSpec::new(
    "format-version",
    Choice(&["2", "3"]),
    "The format of a table that is created.",
)
.or("2");
pub(crate) const LOCATION: OptionSpec = string(
    "location",
    "The directory of a table that is created in a REST catalog, if that chooses none.",
);
pub(crate) const PARTITIONING: OptionSpec = string(
    "partitioning",
    "The partition fields of a table that is created, such as `day(ts), bucket(16, id)`.",
);
pub(crate) const COMMIT_INTERVAL: OptionSpec = OptionSpec::new(
    "sink.commit-interval",
    Duration,
    "The shortest time between two commits of rows.",
)
.or("1 min");
pub(crate) const REPLACE_ROWS: OptionSpec = OptionSpec::new(
    "sink.replace-rows",
    Boolean,
    "Remove all earlier rows of the table with the first commit of a job.",
)
.or("false");
pub(crate) const MAINTENANCE: OptionSpec = OptionSpec::new(
    "sink.maintenance",
    Boolean,
    "Compact files and expire snapshots. It is on for tables that Rainstorm created. `false` also stops the merging of manifests.",
);
pub(crate) const TAGS_UPSERTS: OptionSpec = OptionSpec::new(
    "sink.tag-upserts",
    Boolean,
    "Tag the last commit of upserts, to detect changes by other engines. It is on with a REST catalog.",
);

/// Flink's options for upserts, which need a PRIMARY KEY.
pub(crate) const UPSERT: [OptionSpec; 2] = [
    OptionSpec::new(
        "upsert-enabled",
        Boolean,
        "If it is set, it must say whether there is a PRIMARY KEY.",
    ),
    OptionSpec::new("write.upsert.enabled", Boolean, "The same as `upsert-enabled`."),
];

/// The options that become properties of a table that is created.
pub(crate) const PROPERTIES: [OptionSpec; 3] = [
    string(
        "write.*",
        "A property of a table that is created, such as `write.target-file-size-bytes`.",
    ),
    string("history.expire.*", "Likewise: `min-snapshots-to-keep` and `max-snapshot-age-ms`."),
    string("commit.*", "Likewise, for other engines."),
];

/// Iceberg's names for options of storage, and ours.
pub(crate) const STORAGE_ALIASES: [(OptionSpec, &str); 4] = [
    (string("s3.access-key-id", "The same as `s3.access-key`.").secret(), "s3.access-key"),
    (string("s3.secret-access-key", "The same as `s3.secret-key`.").secret(), "s3.secret-key"),
    (string("s3.path-style-access", "The same as `s3.path.style.access`."), "s3.path.style.access"),
    (string("client.region", "The same as `s3.region`."), "s3.region"),
];

/// The keys for signatures, and the options of S3 that they replace.
pub(crate) const SIGNING_KEYS: [(OptionSpec, &str); 3] = [
    (
        string("rest.access-key-id", "The access key for signatures. By default it is that of S3.")
            .secret(),
        "s3.access-key",
    ),
    (string("rest.secret-access-key", "Its secret key.").secret(), "s3.secret-key"),
    (string("rest.session-token", "Its session token.").secret(), "s3.session-token"),
];

/// The options that say how to reach a catalog and its files.
pub(crate) static CATALOG_OPTIONS: LazyLock<Vec<OptionSpec>> = LazyLock::new(|| {
    let mut all = vec![CATALOG_TYPE, CATALOG_IMPL, URI, WAREHOUSE, PREFIX, DEFAULT_DATABASE];
    all.extend([TOKEN, CREDENTIAL, OAUTH_URI]);
    all.extend([SCOPE, AUDIENCE, string("header.*", "A header of each request.").secret()]);
    all.extend([AUTH_TYPE, SIGV4, SIGNING_NAME, SIGNING_REGION]);
    all.extend(SIGNING_KEYS.iter().chain(&STORAGE_ALIASES).map(|pair| pair.0));
    all.extend(CLOUD_OPTIONS);
    let ignored = ["io-impl", "property-version", "cache-enabled", "clients"];
    all.extend(ignored.map(|key| string(key, "Accepted for Flink's scripts, and ignored.")));
    all
});

/// All options of a table.
pub(crate) static OPTIONS: LazyLock<Vec<OptionSpec>> = LazyLock::new(|| {
    let name =
        string("catalog-name", "The catalog whose options apply if the table has no address.");
    let reading =
        [SNAPSHOT_ID, AS_OF, TAG, BRANCH, STREAMING, APPEND_ONLY, START_SNAPSHOT, MONITOR_INTERVAL];
    let writing = [
        FORMAT_VERSION,
        LOCATION,
        PARTITIONING,
        COMMIT_INTERVAL,
        REPLACE_ROWS,
        MAINTENANCE,
        TAGS_UPSERTS,
        ACCEPT_DUPLICATES,
    ];
    [&[name, DATABASE, TABLE][..], &reading, &writing, &UPSERT, &PROPERTIES, &CATALOG_OPTIONS]
        .concat()
});
