//! The declaration of every setting: its key, type, default and description.

pub(super) mod placement;
mod storage;
pub(super) mod time;
pub(super) mod transaction;
pub(super) mod view;

/// The declaration of a setting. An empty default means that it is unset.
pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) default: &'static str,
    pub(super) kind: Kind,
    pub(super) description: &'static str,
}

/// The type of a setting's values.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// Any string.
    String,
    /// The name of a pool of workers.
    Pool,
    /// A duration. For timeouts and periods, zero means never.
    Duration,
    /// A memory size.
    Memory,
    /// An integer within these inclusive bounds.
    Number { min: u64, max: u64 },
    /// A timestamp or a position of a subscription.
    Position,
    /// A number from 1 to 100, which may have a fraction.
    Factor,
    /// One of these keywords, in any case.
    OneOf(&'static [&'static str]),
    /// A region of the IANA database, or an offset from UTC.
    TimeZone,
    /// A reference to a secret. Settings are shown and stored, so they never hold the secret itself.
    Reference,
}

/// The maximum number of subtasks per stage.
pub const PARALLELISM_MAX: u64 = 256;

pub(super) const CHECKPOINT_DIRECTORY: &str = "execution.checkpointing.dir";
pub(super) const CHECKPOINT_INTERVAL: &str = "execution.checkpointing.interval";
pub(super) const BUFFER_TIMEOUT: &str = "execution.buffer-timeout";
pub(super) const PARALLELISM: &str = "parallelism.default";
pub(super) const SCHEDULER: &str = "jobmanager.scheduler";
pub(super) const MAX_PARALLELISM: &str = "pipeline.max-parallelism";
pub(super) const NAME: &str = "pipeline.name";
pub(super) const READ_CONSISTENCY: &str = "read.consistency";
pub(super) const READ_MIN_TIMESTAMP: &str = "read.min-timestamp";
pub(super) const READ_ON_TIMEOUT: &str = "read.on-timeout";
pub(super) const READ_RESUME_AFTER: &str = "read.resume-after";
pub(super) const READ_TIMEOUT: &str = "read.wait-timeout";
pub(super) const RESTARTS: &str = "restart-strategy.type";
pub(super) const RATE_FAILURES: &str = "restart-strategy.failure-rate.max-failures-per-interval";
pub(super) const RATE_INTERVAL: &str = "restart-strategy.failure-rate.failure-rate-interval";
pub(super) const RATE_DELAY: &str = "restart-strategy.failure-rate.delay";
pub(super) const INITIAL_BACKOFF: &str = "restart-strategy.exponential-delay.initial-backoff";
pub(super) const BACKOFF_MULTIPLIER: &str = "restart-strategy.exponential-delay.backoff-multiplier";
pub(super) const BACKOFF_ATTEMPTS: &str =
    "restart-strategy.exponential-delay.attempts-before-reset-backoff";
pub(super) const MAX_BACKOFF: &str = "restart-strategy.exponential-delay.max-backoff";
pub(super) const RESET_BACKOFF: &str = "restart-strategy.exponential-delay.reset-backoff-threshold";
pub(super) const FAILED_CHECKPOINTS: &str = "execution.checkpointing.tolerable-failed-checkpoints";
pub(super) const ATTEMPTS: &str = "restart-strategy.fixed-delay.attempts";
pub(super) const FIXED_DELAY: &str = "restart-strategy.fixed-delay.delay";
pub(super) const MEMORY_BUDGET: &str = "state.memory-budget";
pub(super) const RUNTIME_MODE: &str = "execution.runtime-mode";
pub(super) const TIME_ZONE: &str = "table.local-time-zone";
#[doc(hidden)]
pub const DIALECT: &str = "table.sql-dialect";
pub(super) const ARITHMETIC_OVERFLOW: &str = "table.exec.arithmetic-overflow";
pub(super) const CDC_DUPLICATES: &str = "table.exec.source.cdc-events-duplicate";
#[doc(hidden)]
pub const LATE_ROWS_TABLE: &str = "table.exec.late-rows.table";
pub(super) const STAYS_OPEN: &str = "table.exec.source.stays-open";
#[doc(hidden)]
pub const SEARCH_PATH: &str = "search_path";
#[doc(hidden)]
pub const ROLE_SETTING: &str = "role";
pub(super) const STATEMENT_TIMEOUT: &str = "statement-timeout";
/// The setting that says how intervals are printed.
#[doc(hidden)]
pub const INTERVAL_STYLE: &str = "interval-style";
pub(super) const EMPTY_AGGREGATES: &str = "table.exec.emit-empty-aggregates";
pub(super) const TIME_PREDICATES: &str = "table.exec.time-predicates";
pub(super) const DELTA_JOINS: &str = "table.optimizer.delta-join.strategy";
pub(super) const DIVIDE_GROUPS: &str = "table.optimizer.divide-groups";
pub(super) const REORDER_JOINS: &str = "table.optimizer.join-reorder-enabled";
pub(super) const VIEW_BARRIERS: &str = "table.optimizer.view-barriers";
pub(super) const STATE_TTL: &str = "table.exec.state.ttl";

/// All settings, in the order in which SHOW SETTINGS lists them.
pub(super) const KEYS: &[Key] = &[
    storage::AZURE_ACCOUNT_KEY,
    storage::AZURE_ACCOUNT_NAME,
    storage::AZURE_ANONYMOUS,
    storage::AZURE_ENDPOINT,
    storage::AZURE_INSTANCE_CREDENTIALS,
    storage::AZURE_SAS_TOKEN,
    Key {
        name: BUFFER_TIMEOUT,
        default: "5 ms",
        kind: Kind::Duration,
        description: "maximum time that rows wait for their batch to fill before they are sent",
    },
    Key {
        name: CHECKPOINT_DIRECTORY,
        default: "",
        kind: Kind::String,
        description: "s3://, az:// or gs:// directory for checkpoints and savepoints; unset: SDFS",
    },
    Key {
        name: CHECKPOINT_INTERVAL,
        default: "10 s",
        kind: Kind::Duration,
        description: "time between checkpoints; 0: only the final checkpoint",
    },
    Key {
        name: RUNTIME_MODE,
        default: "automatic",
        kind: Kind::OneOf(&["streaming", "batch", "automatic"]),
        description: "engine that runs a query: streaming, batch, or an automatic choice",
    },
    storage::GCS_ANONYMOUS,
    storage::GCS_ENDPOINT,
    storage::GCS_INSTANCE_CREDENTIALS,
    storage::GCS_SERVICE_ACCOUNT_KEY,
    storage::GCS_TOKEN,
    Key {
        name: SCHEDULER,
        default: "adaptive",
        kind: Kind::OneOf(&["adaptive", "default"]),
        description: "adaptive: jobs rescale as slots come and go, up to their requested \
            parallelism",
    },
    Key {
        name: PARALLELISM,
        default: "",
        kind: Kind::Number { min: 1, max: PARALLELISM_MAX },
        description: "subtasks per stage; unset: one per slot of the cluster, up to 256",
    },
    Key {
        name: MAX_PARALLELISM,
        default: "1600",
        kind: Kind::Number { min: 1, max: 32768 },
        description: "number of key groups; limits parallelism and cannot change on restore; \
            -1: the default",
    },
    Key { name: NAME, default: "", kind: Kind::String, description: "name of the job" },
    placement::POOL,
    Key {
        name: READ_CONSISTENCY,
        default: "session",
        kind: Kind::OneOf(&["session", "strict"]),
        description: "whose earlier writes a read sees through views: those of its session, or all",
    },
    Key {
        name: READ_MIN_TIMESTAMP,
        default: "0",
        kind: Kind::Number { min: 0, max: 1 << 53 },
        description: "timestamp of a write that reads must see, as the HTTP API returns it",
    },
    Key {
        name: READ_ON_TIMEOUT,
        default: "warn",
        kind: Kind::OneOf(&["warn", "error"]),
        description: "if a view is behind: warn and read the newest rows of each relation, or fail",
    },
    Key {
        name: READ_RESUME_AFTER,
        default: "0",
        kind: Kind::Position,
        description: "point after which SUBSCRIBE resumes, whatever its text says; 0 for none",
    },
    Key {
        name: READ_TIMEOUT,
        default: "5 s",
        kind: Kind::Duration,
        description: "time that a statement waits for its views to reach its timestamp",
    },
    Key {
        name: BACKOFF_ATTEMPTS,
        default: "",
        kind: Kind::Number { min: 0, max: i32::MAX as u64 },
        description: "exponential-delay: maximum number of restarts until the delay is reset; \
            unset: any number",
    },
    Key {
        name: BACKOFF_MULTIPLIER,
        default: "2",
        kind: Kind::Factor,
        description: "exponential-delay: factor by which the delay grows with each restart, \
            rounded up to an integer",
    },
    Key {
        name: INITIAL_BACKOFF,
        default: "100 ms",
        kind: Kind::Duration,
        description: "exponential-delay: delay before the first restart",
    },
    Key {
        name: MAX_BACKOFF,
        default: "30 s",
        kind: Kind::Duration,
        description: "exponential-delay: maximum delay before a restart",
    },
    Key {
        name: RESET_BACKOFF,
        default: "10 min",
        kind: Kind::Duration,
        description: "exponential-delay: time without a failure that resets the delay; 0: never",
    },
    Key {
        name: RATE_DELAY,
        default: "1 s",
        kind: Kind::Duration,
        description: "failure-rate: delay before a restart",
    },
    Key {
        name: RATE_INTERVAL,
        default: "1 min",
        kind: Kind::Duration,
        description: "failure-rate: interval in which failures are counted",
    },
    Key {
        name: RATE_FAILURES,
        default: "1",
        kind: Kind::Number { min: 0, max: 1_000_000_000 },
        description: "failure-rate: failures per interval that a job survives",
    },
    Key {
        name: ATTEMPTS,
        default: "1",
        kind: Kind::Number { min: 0, max: 1_000_000_000 },
        description: "fixed-delay: maximum number of restarts",
    },
    Key {
        name: FIXED_DELAY,
        default: "1 s",
        kind: Kind::Duration,
        description: "fixed-delay: delay before a restart",
    },
    Key {
        name: FAILED_CHECKPOINTS,
        default: "",
        kind: Kind::Number { min: 0, max: 1_000_000_000 },
        description: "consecutive checkpoint failures that a job survives; unset: any number",
    },
    Key {
        name: RESTARTS,
        default: "exponential-delay",
        kind: Kind::OneOf(&[
            "exponential-delay",
            "failure-rate",
            "fixed-delay",
            "none",
            "off",
            "disable",
        ]),
        description: "how a job restarts after a transient failure, such as a lost worker",
    },
    storage::S3_ACCESS_KEY,
    storage::S3_ANONYMOUS,
    storage::S3_CHECKSUM_ALGORITHM,
    storage::S3_ENDPOINT,
    storage::S3_INSTANCE_CREDENTIALS,
    storage::S3_PATH_STYLE_ACCESS,
    storage::S3_REGION,
    storage::S3_SECRET_KEY,
    storage::S3_SESSION_TOKEN,
    storage::S3_SSE_KMS_KEY_ID,
    storage::S3_SSE_TYPE,
    Key {
        name: ROLE_SETTING,
        default: "none",
        kind: Kind::String,
        description: "role whose privileges the session has instead of its user's, as after SET ROLE",
    },
    Key {
        name: SEARCH_PATH,
        default: "public",
        kind: Kind::String,
        description: "schemas in which names without a schema are looked up; the first gets new objects",
    },
    Key {
        name: MEMORY_BUDGET,
        default: "",
        kind: Kind::Memory,
        description: "memory that a job may use on one worker; unset: the worker's memory limit",
    },
    Key {
        name: INTERVAL_STYLE,
        default: "postgres",
        kind: Kind::OneOf(&["postgres", "iso_8601"]),
        description: "the text of intervals at the PostgreSQL port, and in casts of the dialect `postgres`",
    },
    Key {
        name: STATEMENT_TIMEOUT,
        default: "0 ms",
        kind: Kind::Duration,
        description: "cancel a query or bounded INSERT that takes longer, unless it was \
            submitted; 0: never",
    },
    Key {
        name: ARITHMETIC_OVERFLOW,
        default: "error",
        kind: Kind::OneOf(&["error", "wrap"]),
        description: "on integer overflow: error fails the query, wrap wraps around as in Flink",
    },
    placement::WORKER_ROWS,
    Key {
        name: EMPTY_AGGREGATES,
        default: "false",
        kind: Kind::OneOf(&["true", "false"]),
        description: "whether an INSERT writes an aggregate without GROUP BY before its first input",
    },
    time::ALLOWED_LATENESS,
    time::EARLY_FIRE,
    time::LATE_FIRE,
    time::LATE_ROWS_TABLE,
    Key {
        name: CDC_DUPLICATES,
        default: "false",
        kind: Kind::OneOf(&["true", "false"]),
        description: "whether changelogs may repeat changes; they are then applied by PRIMARY KEY",
    },
    time::HOLD_WATERMARK,
    time::IDLE_TIMEOUT,
    Key {
        name: STAYS_OPEN,
        default: "0 ms",
        kind: Kind::Duration,
        description: "time that sources stay open after their last row, to observe early output",
    },
    Key {
        name: STATE_TTL,
        default: "0 ms",
        kind: Kind::Duration,
        description: "state that is unused for this long may expire; 0: never",
    },
    Key {
        name: TIME_PREDICATES,
        default: "once",
        kind: Kind::OneOf(&["once", "continuous"]),
        description: "whether a comparison with NOW() is evaluated once per row, or as time passes",
    },
    Key {
        name: TIME_ZONE,
        default: "UTC",
        kind: Kind::TimeZone,
        description: "session time zone: how instants are shown, and where their days begin",
    },
    Key {
        name: DELTA_JOINS,
        default: "auto",
        kind: Kind::OneOf(&["auto", "none"]),
        description: "whether the joins of a new view look up shared indexes instead of storing rows",
    },
    Key {
        name: DIVIDE_GROUPS,
        default: "auto",
        kind: Kind::OneOf(&["auto", "always"]),
        description: "whether a new view divides groups so that they can spill; auto: if one is large",
    },
    Key {
        name: REORDER_JOINS,
        default: "true",
        kind: Kind::OneOf(&["true", "false"]),
        description: "whether joins are ordered by keys, filters and the sizes of tables",
    },
    Key {
        name: VIEW_BARRIERS,
        default: "false",
        kind: Kind::OneOf(&["true", "false"]),
        description: "whether a predicate that can fail sees only the rows that a plain view returns",
    },
    Key {
        name: DIALECT,
        default: "default",
        kind: Kind::OneOf(&["default", "flink", "postgres"]),
        description: "the meaning of SQL where Flink and PostgreSQL differ",
    },
    transaction::IDLE_TIMEOUT,
    transaction::IMPLICIT,
    transaction::ISOLATION,
    transaction::LOCK_TIMEOUT,
    transaction::READ_ONLY,
    transaction::SIZE_LIMIT,
    view::ERROR_LIMIT,
    view::ERROR_RETENTION,
    view::RECURSION_DEPTH,
    view::RECURSION_MEMORY,
];

/// The values that stand for "unset" in Flink, each with its key. They restore the default.
pub(super) const UNSET: &[(&str, &str)] =
    &[(BACKOFF_ATTEMPTS, "infinite"), (MAX_PARALLELISM, "-1")];

/// Other keys for settings: the alias, the key, and a value that leaves the setting unchanged.
pub(super) const ALIASES: &[(&str, &str, Option<&str>)] = &[
    ("execution.buffer-timeout.interval", BUFFER_TIMEOUT, None),
    ("restart-strategy", RESTARTS, None),
    ("statement_timeout", STATEMENT_TIMEOUT, None),
    ("table.exec.resource.default-parallelism", PARALLELISM, Some("-1")),
];
