//! The settings that there are.

/// A setting: its key, what holds without SET, and what it is.
pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) default: &'static str,
    pub(super) kind: Kind,
    pub(super) description: &'static str,
}

/// What values a setting takes.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    /// Any text.
    Text,
    /// A duration; zero means never.
    Duration,
    /// A memory size.
    Memory,
    /// A number within these bounds, or nothing.
    Number { min: u64, max: u64 },
    /// One of these.
    OneOf(&'static [&'static str]),
    /// A name of UTC.
    Utc,
}

/// Tasks per operator.
pub(crate) const PARALLELISM_MAX: u64 = 256;

pub(super) const CHECKPOINT_INTERVAL: &str = "execution.checkpointing.interval";
pub(super) const BUFFER_TIMEOUT: &str = "execution.buffer-timeout";
pub(super) const PARALLELISM: &str = "parallelism.default";
pub(super) const SCHEDULER: &str = "jobmanager.scheduler";
pub(super) const MAX_PARALLELISM: &str = "pipeline.max-parallelism";
pub(super) const NAME: &str = "pipeline.name";
pub(super) const RESTARTS: &str = "restart-strategy.type";
pub(super) const RATE_FAILURES: &str = "restart-strategy.failure-rate.max-failures-per-interval";
pub(super) const RATE_INTERVAL: &str = "restart-strategy.failure-rate.failure-rate-interval";
pub(super) const RATE_PAUSE: &str = "restart-strategy.failure-rate.delay";
pub(super) const FIRST_PAUSE: &str = "restart-strategy.exponential-delay.initial-backoff";
pub(super) const PAUSE_FACTOR: &str = "restart-strategy.exponential-delay.backoff-multiplier";
pub(super) const LONGEST_PAUSE: &str = "restart-strategy.exponential-delay.max-backoff";
pub(super) const CALM: &str = "restart-strategy.exponential-delay.reset-backoff-threshold";
pub(super) const FAILED_CHECKPOINTS: &str = "execution.checkpointing.tolerable-failed-checkpoints";
pub(super) const ATTEMPTS: &str = "restart-strategy.fixed-delay.attempts";
pub(super) const FIXED_PAUSE: &str = "restart-strategy.fixed-delay.delay";
pub(super) const MEMORY_BUDGET: &str = "state.memory-budget";
pub(super) const RUNTIME_MODE: &str = "execution.runtime-mode";
pub(super) const TIME_ZONE: &str = "table.local-time-zone";
pub(super) const ARITHMETIC_OVERFLOW: &str = "table.exec.arithmetic-overflow";
pub(super) const IDLE_TIMEOUT: &str = "table.exec.source.idle-timeout";
pub(super) const STAYS_OPEN: &str = "table.exec.source.stays-open";
pub(super) const STATEMENT_TIMEOUT: &str = "statement-timeout";
pub(super) const STATE_TTL: &str = "table.exec.state.ttl";

/// All settings, sorted by key.
pub(super) const KEYS: &[Key] = &[
    Key {
        name: BUFFER_TIMEOUT,
        default: "5 ms",
        kind: Kind::Duration,
        description: "how long rows may wait for their batch to fill",
    },
    Key {
        name: CHECKPOINT_INTERVAL,
        default: "10 s",
        kind: Kind::Duration,
        description: "time between two checkpoints; 0 takes none but the final one",
    },
    Key {
        name: RUNTIME_MODE,
        default: "automatic",
        kind: Kind::OneOf(&["streaming", "batch", "automatic"]),
        description: "how queries run: streaming, batch once all rows are there, or automatic",
    },
    Key {
        name: SCHEDULER,
        default: "adaptive",
        kind: Kind::OneOf(&["adaptive", "default"]),
        description: "adaptive: jobs follow the cluster's slots, up to the parallelism asked for",
    },
    Key {
        name: PARALLELISM,
        default: "",
        kind: Kind::Number { min: 1, max: PARALLELISM_MAX },
        description: "subtasks per stage; unset: one per slot of the cluster",
    },
    Key {
        name: MAX_PARALLELISM,
        default: "256",
        kind: Kind::Number { min: 1, max: 32768 },
        description: "number of key groups, fixed for the life of a job's state",
    },
    Key { name: NAME, default: "", kind: Kind::Text, description: "the name of the job" },
    Key {
        name: PAUSE_FACTOR,
        default: "2",
        kind: Kind::Number { min: 1, max: 100 },
        description: "how many times as long as the one before each pause is",
    },
    Key {
        name: FIRST_PAUSE,
        default: "100 ms",
        kind: Kind::Duration,
        description: "the pause before a job that has failed is started again",
    },
    Key {
        name: LONGEST_PAUSE,
        default: "30 s",
        kind: Kind::Duration,
        description: "the longest such pause",
    },
    Key {
        name: CALM,
        default: "10 min",
        kind: Kind::Duration,
        description: "after so long without a failure pauses are short again",
    },
    Key {
        name: RATE_PAUSE,
        default: "1 s",
        kind: Kind::Duration,
        description: "the pause before a job is started again where the strategy is failure-rate",
    },
    Key {
        name: RATE_INTERVAL,
        default: "1 min",
        kind: Kind::Duration,
        description: "within which time that strategy counts failures",
    },
    Key {
        name: RATE_FAILURES,
        default: "1",
        kind: Kind::Number { min: 0, max: 1_000_000_000 },
        description: "how many of them a job outlives",
    },
    Key {
        name: ATTEMPTS,
        default: "1",
        kind: Kind::Number { min: 0, max: 1_000_000_000 },
        description: "how often a job is started again where the strategy is fixed-delay",
    },
    Key {
        name: FIXED_PAUSE,
        default: "1 s",
        kind: Kind::Duration,
        description: "the pause before that",
    },
    Key {
        name: FAILED_CHECKPOINTS,
        default: "",
        kind: Kind::Number { min: 0, max: 1_000_000_000 },
        description: "how many checkpoints may fail in a row before the job does; unset: any number",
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
        description: "how a job goes on after a failure that may pass, such as a lost worker",
    },
    Key {
        name: MEMORY_BUDGET,
        default: "",
        kind: Kind::Memory,
        description: "state that one worker may hold for a job; unset: up to the worker's memory limit",
    },
    Key {
        name: STATEMENT_TIMEOUT,
        default: "0 ms",
        kind: Kind::Duration,
        description: "cancel a query or bounded INSERT that takes longer, unless it was submitted; 0: never",
    },
    Key {
        name: ARITHMETIC_OVERFLOW,
        default: "error",
        kind: Kind::OneOf(&["error", "wrap"]),
        description: "what whole numbers do that do not fit their type: error, or wrap as Flink does",
    },
    Key {
        name: IDLE_TIMEOUT,
        default: "0 ms",
        kind: Kind::Duration,
        description: "after this long without rows a source no longer holds the watermark back; 0: never",
    },
    Key {
        name: STAYS_OPEN,
        default: "0 ms",
        kind: Kind::Duration,
        description: "how long sources stay open after their last row, to see what comes before the end",
    },
    Key {
        name: STATE_TTL,
        default: "0 ms",
        kind: Kind::Duration,
        description: "state unused for this long may be dropped; 0: never",
    },
    Key {
        name: TIME_ZONE,
        default: "UTC",
        kind: Kind::Utc,
        description: "the session's time zone",
    },
];

/// Keys of Flink's that are a setting under another name, each with the value by which it leaves
/// the setting alone, if it has one.
pub(super) const ALIASES: &[(&str, &str, Option<&str>)] = &[
    ("execution.buffer-timeout.interval", BUFFER_TIMEOUT, None),
    ("restart-strategy", RESTARTS, None),
    ("statement_timeout", STATEMENT_TIMEOUT, None),
    ("table.exec.resource.default-parallelism", PARALLELISM, Some("-1")),
];
