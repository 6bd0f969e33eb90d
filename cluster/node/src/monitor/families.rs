//! Declares every metric family that a node exports. `docs/metrics.md` is generated from this list.
//!
//! Names follow the Prometheus conventions: base units, and the suffix `_total` for counters.

use std::fmt;

/// A metric's name, type, labels and help text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MetricFamily {
    /// The name of its samples, including the prefix `rainstorm_` and any suffix `_total`.
    pub name: &'static str,
    /// Whether it is a counter or a gauge.
    pub kind: MetricKind,
    /// The names of its labels, in the order in which they are exported.
    pub labels: &'static [&'static str],
    /// The help text, without a final period.
    pub help: &'static str,
    /// The nodes that export it.
    pub scope: MetricScope,
}

/// The Prometheus type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricKind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
}

impl MetricKind {
    const fn from_suffix(name: &str) -> Self {
        match name.as_bytes() {
            [.., b'_', b't', b'o', b't', b'a', b'l'] => Self::Counter,
            _ => Self::Gauge,
        }
    }
}

impl fmt::Display for MetricKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
        })
    }
}

/// The nodes that export a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricScope {
    /// Every node.
    Node,
    /// Every master.
    Master,
    /// The leading master.
    Leader,
    /// Every worker, for the tasks that it runs.
    Worker,
}

impl fmt::Display for MetricScope {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Node => "node",
            Self::Master => "master",
            Self::Leader => "leader",
            Self::Worker => "worker",
        })
    }
}

/// Defines a constant for each family, and the list of all of them.
macro_rules! families {
    ($($scope:ident $labels:tt { $($constant:ident = $name:literal: $help:literal,)* })*) => {
        $($(pub(super) const $constant: MetricFamily = MetricFamily {
            name: concat!("rainstorm_", $name),
            kind: MetricKind::from_suffix($name),
            labels: &$labels,
            help: $help,
            scope: MetricScope::$scope,
        };)*)*

        /// Returns all metric families, grouped by scope.
        #[must_use]
        pub fn metric_families() -> Vec<MetricFamily> {
            vec![$($($constant,)*)*]
        }
    };
}

families! {
    Node ["node", "version"] {
        BUILD_INFO = "build_info": "Always 1; the labels give the name and version of the node",
    }
    Node ["state"] {
        GOSSIP_MEMBERS = "gossip_members": "Members that this node knows, by state",
    }
    Node [] {
        GOSSIP_DROPPED_PACKETS = "gossip_dropped_packets_total":
            "Gossip packets dropped as malformed, forged or from another cluster",
        LOGS_DROPPED_LINES = "logs_dropped_lines_total":
            "Log lines dropped because the log queue was full",
        PROCESS_CPU = "process_cpu_seconds_total": "CPU time of this process; only on Linux",
        PROCESS_CPUS = "process_cpus": "CPUs that this process may use",
        PROCESS_RESIDENT = "process_resident_memory_bytes": "Resident memory of this process; only on Linux",
        MEMORY_HELD = "memory_held_bytes": "Memory that jobs and queries hold on this node",
        MEMORY_LIMIT = "memory_limit_bytes": "Limit on the memory that jobs and queries hold on this node",
        EXCHANGE_SENT_MESSAGES = "exchange_sent_messages_total": "Messages with rows that this node has sent to other workers",
        EXCHANGE_SENT_ROWS = "exchange_sent_rows_total": "Rows that this node has sent to other workers",
        EXCHANGE_SENT_BYTES = "exchange_sent_bytes_total": "Size of the rows that this node has sent to other workers",
        SDFS_CHUNKS = "sdfs_chunks": "Chunks stored on this node",
        SDFS_STORED_BYTES = "sdfs_stored_bytes": "Size of the chunks stored on this node",
        SDFS_AVAILABLE_BYTES = "sdfs_available_bytes": "Free space on the disk of this node",
        CACHE_HITS = "cache_hits_total": "Chunk reads served from the cache",
        CACHE_MISSES = "cache_misses_total": "Chunk reads served from disk or from another node",
        CACHE_BYTES = "cache_bytes": "Size of the chunks in the cache",
        RING_EPOCH = "ring_epoch": "Number of the ring layout that this node uses",
        RING_NODES = "ring_nodes": "Nodes in the ring layout",
    }
    Master [] {
        RAFT_LEADER = "raft_leader": "1 if this master is the leader, otherwise 0",
        RAFT_TERM = "raft_term": "Current Raft term of this master",
        RAFT_LAST_INDEX = "raft_last_index": "Index of the last Raft log entry on this master",
    }
    Leader ["state"] {
        JOBS = "jobs": "Jobs that the leader lists, by state",
    }
    Leader ["outcome"] {
        STATEMENTS = "statements_total": "Statements of all masters that have succeeded or failed",
    }
    Leader ["protocol", "state"] {
        CONNECTIONS = "connections": "Sessions on all masters, by protocol and state",
    }
    Leader [] {
        STATEMENT_SECONDS = "statement_seconds_total": "Time that the statements of all masters have taken",
        COMPACTION_PENDING_RELATIONS = "compaction_pending_relations":
            "Tables and views that wait for a compaction",
        COMPACTION_PENDING_FLUSHES = "compaction_pending_flushes":
            "Flushes that no compaction has followed yet; above 16 in one table, its writers are slowed down",
    }
    Leader ["job_id"] {
        JOB_RESTARTS = "job_restarts_total": "Restarts of the job",
        CHECKPOINT_EPOCH = "checkpoint_epoch": "Number of the last committed checkpoint",
        CHECKPOINT_FAILURES = "checkpoint_failures":
            "Checkpoints that failed since the last committed one",
        CHECKPOINT_TIMESTAMP_SECONDS = "checkpoint_timestamp_seconds":
            "Unix time at which the last committed checkpoint was triggered",
        CHECKPOINT_DURATION_SECONDS = "checkpoint_duration_seconds":
            "Duration of the last committed checkpoint",
        CHECKPOINT_ALIGNMENT_SECONDS = "checkpoint_alignment_seconds":
            "Longest barrier alignment of a task in the last committed checkpoint",
        CHECKPOINT_SIZE_BYTES = "checkpoint_size_bytes":
            "Size of the state in the last committed checkpoint",
    }
    Leader ["job_id", "source"] {
        SOURCE_ROWS_READ = "source_rows_read_total": "Rows that the job read from the table",
        SOURCE_ROWS_ACCEPTED = "source_rows_accepted_total": "Rows of the table that were accepted",
        SOURCE_ROWS_REJECTED = "source_rows_rejected_total":
            "Rows of the table that were skipped or sent to a dead-letter table",
        SOURCE_LAG_RECORDS = "source_lag_records":
            "Records of the table that the job has yet to read, if that is known",
        SOURCE_BLOCKED = "source_blocked":
            "1 if the running job cannot read the table at the moment, otherwise 0",
        SOURCE_RETAINED_BYTES = "source_retained_bytes":
            "Write-ahead log that the replication slot of the job retains, also after the job has ended",
    }
    Leader ["view", "state"] {
        MATERIALIZED_VIEW_STATE = "materialized_view_state":
            "1 if the materialized view is in this state, otherwise 0",
    }
    Leader ["view"] {
        MATERIALIZED_VIEW_LAG_SECONDS = "materialized_view_lag_seconds":
            "Time since the rows of the materialized view were last current",
        MATERIALIZED_VIEW_ERRORS = "materialized_view_errors":
            "Rows that the materialized view leaves out because they fail",
    }
    Leader ["sink", "state"] {
        SINK_STATE = "sink_state": "1 if the sink is in this state, otherwise 0",
    }
    Leader ["sink"] {
        SINK_LAG_SECONDS = "sink_lag_seconds": "Time since the sink last had all changes of its input",
    }
    Leader ["source", "state"] {
        SOURCE_STATE = "source_state":
            "1 if this is the worst state of the shared source and its tables, otherwise 0",
    }
    Leader ["source"] {
        SOURCE_LAG_SECONDS = "source_lag_seconds":
            "Time since the shared source last had all commits of its database",
    }
    Leader ["name", "kind", "state"] {
        VERIFY_RESULT = "verify_result":
            "1 if this is the result of the last VERIFY of the source, view or sink, otherwise 0",
    }
    Leader ["name", "kind"] {
        VERIFY_DIFFERING_ROWS = "verify_differing_rows": "Rows that differed in the last VERIFY",
        VERIFY_TIMESTAMP_SECONDS = "verify_timestamp_seconds": "Unix time at which the last VERIFY ended",
    }
    Leader ["node"] {
        CLOCK_SKEW_SECONDS = "clock_skew_seconds":
            "How far the clock of the node is ahead of the clock of the leader; negative if it is behind",
    }
    Worker ["job_id", "stage", "subtask"] {
        TASK_BUSY_SECONDS = "task_busy_seconds_total": "Time that the task spent computing",
        TASK_IDLE_SECONDS = "task_idle_seconds_total": "Time that the task spent waiting for input",
        TASK_BACK_PRESSURED_SECONDS = "task_back_pressured_seconds_total":
            "Time that the task spent blocked by back pressure",
    }
    Worker ["job_id", "stage", "subtask", "ordinal", "operator"] {
        OPERATOR_ROWS_IN = "operator_rows_in_total": "Rows that the operator received",
        OPERATOR_ROWS_OUT = "operator_rows_out_total": "Rows that the operator emitted",
        OPERATOR_OUTPUT_BYTES = "operator_output_bytes_total":
            "Estimated in-memory size of the rows that the operator emitted",
        OPERATOR_LATE_ROWS = "operator_late_rows_total": "Late rows that the operator dropped",
        OPERATOR_BUSY_SECONDS = "operator_busy_seconds_total":
            "Time that the operator spent computing",
        OPERATOR_STATE_BYTES = "operator_state_bytes": "Memory used by the state of the operator",
        OPERATOR_SPILLED_BYTES = "operator_spilled_bytes": "Local disk used by the state of the operator",
        OPERATOR_WATERMARK_SECONDS = "operator_watermark_seconds":
            "Output watermark of the operator, as Unix time",
    }
}
