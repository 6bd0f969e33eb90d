//! Flink settings that Rainstorm does not implement.
//!
//! They are accepted with a warning, so that Flink scripts run unchanged. A value that asks for
//! behaviour which Rainstorm lacks is an error.

use super::InvalidSetting;

/// A Flink setting that has no effect.
pub(super) struct FlinkKey {
    /// The key. It also covers every key that starts with it and a dot.
    pub(super) name: &'static str,
    /// The accepted values. If empty, all values are accepted.
    pub(super) accepted: &'static [&'static str],
    /// Why the setting has no effect.
    pub(super) reason: &'static str,
    /// The hint for a value that is not accepted.
    pub(super) help: &'static str,
}

const fn any(name: &'static str, reason: &'static str) -> FlinkKey {
    FlinkKey { name, accepted: &[], reason, help: "" }
}

const fn only(
    name: &'static str,
    accepted: &'static [&'static str],
    reason: &'static str,
    help: &'static str,
) -> FlinkKey {
    FlinkKey { name, accepted, reason, help }
}

const CHECKPOINTS: &str =
    "checkpoints are aligned, run one at a time and are stored with the savepoints";
const BATCHED: &str = "changes are always batched; see 'execution.buffer-timeout'";
const STATE: &str =
    "state is kept in memory, spilled to local disk, and checkpointed to SDFS or S3";
const OPERATORS: &str = "operators have no such option";
const PROCESSES: &str = "nodes are configured by their own options";
const SHOWN: &str = "--format controls how rows are shown";
const RESTORED: &str = "pass --restore when you start the job";
const RESTART_DELAYS: &str = "restart delays have no jitter";

/// All such settings. If one key is a prefix of another, the longer one must come first.
pub(super) static KEYS: &[FlinkKey] = &[
    any("client", PROCESSES),
    only("execution.attached", &["true"], "a script waits for its queries", "use rainstorm submit"),
    any("execution.checkpointing.aligned-checkpoint-timeout", CHECKPOINTS),
    any("execution.checkpointing.checkpoints-after-tasks-finish", CHECKPOINTS),
    any("execution.checkpointing.externalized-checkpoint-retention", CHECKPOINTS),
    any("execution.checkpointing.file-merging", CHECKPOINTS),
    any("execution.checkpointing.incremental", CHECKPOINTS),
    any("execution.checkpointing.max-concurrent-checkpoints", CHECKPOINTS),
    any("execution.checkpointing.min-pause", CHECKPOINTS),
    only(
        "execution.checkpointing.mode",
        &["EXACTLY_ONCE", "AT_LEAST_ONCE"],
        "processing is always exactly-once",
        "use EXACTLY_ONCE or AT_LEAST_ONCE",
    ),
    any("execution.checkpointing.num-retained", CHECKPOINTS),
    any("execution.checkpointing.savepoint-dir", CHECKPOINTS),
    any("execution.checkpointing.storage", CHECKPOINTS),
    any("execution.checkpointing.timeout", CHECKPOINTS),
    any("execution.checkpointing.unaligned", CHECKPOINTS),
    only("execution.savepoint.path", &[""], "nothing is restored", RESTORED),
    any("execution.shutdown-on-attached-exit", PROCESSES),
    only("execution.state-recovery.path", &[""], "nothing is restored", RESTORED),
    only("execution.target", &["local", "remote"], PROCESSES, "there is one kind of cluster"),
    any("heartbeat", PROCESSES),
    any("high-availability", PROCESSES),
    any("jobmanager", PROCESSES),
    any("metrics", PROCESSES),
    any("pipeline.auto-watermark-interval", "watermarks are emitted with the rows"),
    any("pipeline.classpaths", "there are no classes to load"),
    any("pipeline.jars", "there are no classes to load"),
    any("pipeline.object-reuse", "rows are never copied one by one"),
    any("pipeline.operator-chaining", OPERATORS),
    any("rest", PROCESSES),
    any("restart-strategy.exponential-delay.jitter-factor", RESTART_DELAYS),
    any("sql-client.display", SHOWN),
    any("sql-client.execution.max-table-result.rows", SHOWN),
    any("sql-client.execution.result-mode", SHOWN),
    any("sql-client.verbose", "errors are always shown in full"),
    any("state.backend", STATE),
    any("state.checkpoint-storage", STATE),
    any("state.checkpoints", STATE),
    any("state.savepoints", STATE),
    any("table.display", SHOWN),
    any("table.dml-sync", "a query always waits for the bounded INSERTs before it"),
    only(
        "table.dynamic-table-options.enabled",
        &["true"],
        "OPTIONS hints are always enabled",
        "OPTIONS hints are always enabled",
    ),
    any("table.exec.async-lookup", OPERATORS),
    any("table.exec.async-scalar", OPERATORS),
    any("table.exec.deduplicate", BATCHED),
    any("table.exec.emit.early-fire.delay", BATCHED),
    any("table.exec.emit.late-fire.delay", BATCHED),
    only(
        "table.exec.legacy-cast-behaviour",
        &["DISABLED"],
        "an invalid CAST fails",
        "an invalid CAST fails; use TRY_CAST to get NULL",
    ),
    any("table.exec.local-hash-agg", OPERATORS),
    any("table.exec.mini-batch", BATCHED),
    any("table.exec.operator-fusion-codegen", OPERATORS),
    any("table.exec.rank.topn-cache-size", OPERATORS),
    any("table.exec.simplify-operator-name-enabled", OPERATORS),
    only(
        "table.exec.sink.not-null-enforcer",
        &["ERROR"],
        "NULL in a NOT NULL column fails the INSERT",
        "rows are never dropped for a NULL: write WHERE … IS NOT NULL",
    ),
    only(
        "table.exec.sink.type-length-enforcer",
        &["IGNORE"],
        "strings are not truncated or padded",
        "strings are not truncated or padded: write CAST(… AS VARCHAR(n))",
    ),
    any("table.exec.sink.upsert-materialize", "the changes of a key always stay in order"),
    only("table.exec.sort.default-limit", &["-1"], "all rows are sorted", "add LIMIT to the query"),
    any("table.exec.spill-compression", OPERATORS),
    any("table.exec.uid", "operator ids are derived from the query"),
    any("table.exec.window-agg.buffer-size-limit", OPERATORS),
    any("table.generated-code", OPERATORS),
    any("table.optimizer", "the planner has no such option"),
    only("table.plan.compile.catalog-objects", &["ALL"], OPERATORS, OPERATORS),
    any("table.planner", "the planner has no such option"),
    any("taskmanager", PROCESSES),
];

/// Returns the warning or the error for setting a key, or `None` if it is not one of [`KEYS`].
pub(super) fn accept(key: &str, value: &str) -> Option<Result<String, InvalidSetting>> {
    let FlinkKey { accepted, reason, help, .. } = find(key)?;
    let is_taken = |known: &&str| known.eq_ignore_ascii_case(&value.trim().replace('-', "_"));
    if accepted.is_empty() || accepted.contains(&value.trim()) || accepted.iter().any(is_taken) {
        return Some(Ok(format!("{key} has no effect: {reason}")));
    }
    let message = format!("setting '{key}' = '{value}' is not supported");
    Some(Err(InvalidSetting { message, help: Some((*help).to_owned()) }))
}

/// Returns whether a key is one of [`KEYS`].
pub(super) fn is_known(key: &str) -> bool {
    find(key).is_some()
}

fn find(key: &str) -> Option<&'static FlinkKey> {
    let key = key.to_lowercase();
    if super::find(&key).is_ok() {
        // One key in an ignored family does have an effect.
        return None;
    }
    KEYS.iter().find(|known| {
        key.strip_prefix(known.name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    })
}

#[cfg(test)]
mod tests {
    use super::super::{SetOutcome, Settings};
    use super::*;

    #[track_caller]
    fn check(key: &str, value: &str, expected: Result<&str, &str>) {
        let mut settings = Settings::default();
        let found = settings
            .set(key, value)
            .map_err(|error| format!("{} ({})", error.message, error.help.unwrap_or_default()));
        let expected = expected.map(|message| SetOutcome::MakesNoDifference(message.to_owned()));
        assert_eq!(found, expected.map_err(str::to_owned));
        assert_eq!(settings, Settings::default(), "nothing is set");
    }

    #[test]
    fn what_makes_no_difference_says_why() {
        for (key, value, reason) in [
            ("execution.checkpointing.mode", "EXACTLY_ONCE", "processing is always exactly-once"),
            ("execution.checkpointing.mode", "at-least-once", "processing is always exactly-once"),
            ("Table.Exec.Mini-Batch.Enabled", "true", BATCHED),
            ("table.optimizer.agg-phase-strategy", "TWO_PHASE", "the planner has no such option"),
            ("restart-strategy.exponential-delay.jitter-factor", "0.1", RESTART_DELAYS),
            ("state.backend.type", "rocksdb", STATE),
            (
                "table.exec.sink.not-null-enforcer",
                "error",
                "NULL in a NOT NULL column fails the INSERT",
            ),
        ] {
            check(key, value, Ok(&format!("{key} has no effect: {reason}")));
        }
    }

    #[test]
    fn what_would_give_other_rows_is_refused_by_name() {
        check(
            "table.exec.sink.not-null-enforcer",
            "DROP",
            Err("setting 'table.exec.sink.not-null-enforcer' = 'DROP' is not supported \
                 (rows are never dropped for a NULL: write WHERE … IS NOT NULL)"),
        );
        check(
            "execution.checkpointing.mode",
            "NEVER",
            Err("setting 'execution.checkpointing.mode' = 'NEVER' is not supported \
                 (use EXACTLY_ONCE or AT_LEAST_ONCE)"),
        );
    }

    #[test]
    fn mistyped_keys_of_our_own_are_not_taken_for_flinks() {
        for (key, meant) in [
            ("execution.checkpointing.intervall", "execution.checkpointing.interval"),
            ("table.exec.state.tll", "table.exec.state.ttl"),
            ("state.memory-budgets", "state.memory-budget"),
        ] {
            let error = Settings::default().set(key, "1").unwrap_err();
            assert_eq!(error.help, Some(format!("did you mean '{meant}'?")));
        }
    }

    #[test]
    fn keys_are_sorted_and_none_is_hidden_by_another() {
        for pair in KEYS.windows(2) {
            assert!(pair[0].name < pair[1].name, "{}", pair[1].name);
        }
        for key in KEYS {
            assert!(std::ptr::eq(find(key.name).expect("is found"), key), "{}", key.name);
        }
    }
}
