//! Session settings, which SET and RESET change. They use Flink's key where Flink has one.
//!
//! `keys` declares each setting once, and `flink` lists the Flink keys that are accepted without
//! effect. `docs/settings.md` is generated from both.

mod checkpoints;
mod flink;
mod keys;
mod placement;
mod prepared;
mod time;
mod timeline;
mod transaction;
mod values;
mod view;

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::pool::PoolSlots;
pub use rainstorm_base::units::parse_size as parse_memory;
use rainstorm_core::graph::{JobSettings, RestartStrategy};
use rainstorm_core::memory::NO_JOB_LIMIT;
use rainstorm_core::semantics::{Dialect, Semantics, SemanticsVersion};
use sqlparser::tokenizer::Span;

#[doc(hidden)]
pub use self::keys::PARALLELISM_MAX;
use self::keys::{
    ALIASES, ARITHMETIC_OVERFLOW, ATTEMPTS, BACKOFF_ATTEMPTS, BACKOFF_MULTIPLIER, BUFFER_TIMEOUT,
    CHECKPOINT_INTERVAL, FAILED_CHECKPOINTS, FIXED_DELAY, INITIAL_BACKOFF, KEYS, Key, Kind,
    MAX_BACKOFF, MAX_PARALLELISM, MEMORY_BUDGET, NAME, PARALLELISM, RATE_DELAY, RATE_FAILURES,
    RATE_INTERVAL, RESET_BACKOFF, RESTARTS, RUNTIME_MODE, SCHEDULER, STATE_TTL, STATEMENT_TIMEOUT,
    STAYS_OPEN, TIME_ZONE, UNSET,
};
#[doc(hidden)]
pub use self::keys::{DIALECT, INTERVAL_STYLE, LATE_ROWS_TABLE, ROLE_SETTING, SEARCH_PATH};
#[doc(hidden)]
pub use self::placement::Placement;
#[doc(hidden)]
pub use self::timeline::{Cursors, LogRows};
#[doc(hidden)]
pub use self::timeline::{ReadSettings, TimelineUse, parse_position};
pub use self::values::parse_duration;
use self::values::{parse_factor, parse_zone};
use crate::error::{SqlError, SqlErrorCode, suggest};
use crate::transaction::{SETTING as OPEN_TRANSACTION, Transaction};

/// The behaviour of arithmetic on overflow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum Overflow {
    /// The query fails.
    Error,
    /// Integers wrap around. Decimal overflow is still an error.
    Wrap,
}

/// The choice of the engine that runs queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum RuntimeMode {
    /// Queries run as streaming jobs.
    Streaming,
    /// Queries run on DataFusion's batch engine.
    Batch,
    /// The batch engine runs queries over plain files, and bounded queries that streaming does not
    /// support.
    Automatic,
}

/// The validated settings of a session. A setting that was not set has its default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    values: BTreeMap<&'static str, String>,
    /// Overrides `parallelism.default`.
    fixed_parallelism: Option<usize>,
    /// Whether `parallelism.default` is the number of slots, and not the user's choice.
    is_parallelism_implied: bool,
    /// The slots that an implied parallelism follows while a script is planned.
    pool_slots: Option<PoolSlots>,
    /// Older than the current version only for a restored job.
    semantics_version: SemanticsVersion,
    /// Whether expressions are evaluated as they are written.
    skips_simplification: bool,
    /// Whether the session plans the job of a materialized view.
    is_view: bool,
    timeline: TimelineUse,
    /// Which of its followed tables the query that is being planned reads with a cursor.
    #[doc(hidden)]
    pub cursors: Cursors,
    /// The rows that this query reads of its `http` tables.
    #[doc(hidden)]
    pub log_rows: LogRows,
    /// If set, a batch query has only the windows that have fired at this watermark.
    #[doc(hidden)]
    pub fired_at: Option<rainstorm_core::time::TimestampMs>,
    /// The text of each PREPARE, by the name that it defines.
    #[doc(hidden)]
    pub prepared: imbl::OrdMap<String, String>,
}

/// The error for an unknown setting or an invalid value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct InvalidSetting {
    /// The key, the value and what was expected.
    pub message: String,
    /// A hint, such as the key that was probably meant.
    pub help: Option<String>,
}

impl From<InvalidSetting> for SqlError {
    fn from(error: InvalidSetting) -> Self {
        let refused = Self::at(SqlErrorCode::InvalidSetting, Span::empty(), error.message);
        Self { help: error.help, ..refused }
    }
}

/// The result of a successful SET, with a message for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SetOutcome {
    /// The value is now in effect.
    Holds(String),
    /// The setting was accepted for compatibility with Flink and has no effect.
    MakesNoDifference(String),
}

impl Settings {
    /// Sets a value. Flink settings that have no effect in Rainstorm are accepted too.
    ///
    /// # Errors
    /// If the key is unknown or the value is invalid.
    pub fn set(&mut self, key: &str, value: &str) -> Result<SetOutcome, InvalidSetting> {
        if let Some(outcome) = self.set_checkpoint_directory(key, value.trim()) {
            return outcome;
        }
        if let Some(open) = (key == OPEN_TRANSACTION).then(|| Transaction::parse(value)).flatten() {
            self.set_transaction(Some(&open));
            return Ok(SetOutcome::Holds(String::new()));
        }
        if let Some(name) = key.strip_prefix(prepared::KEY_PREFIX) {
            self.prepared.insert(name.to_owned(), value.to_owned());
            return Ok(SetOutcome::Holds(String::new()));
        }
        if let Some(accepted) = flink::accept(key, value) {
            return accepted.map(SetOutcome::MakesNoDifference);
        }
        let value = value.trim();
        let alias = ALIASES.iter().find(|(alias, ..)| alias.eq_ignore_ascii_case(key));
        if let Some((_, known, Some(default))) = alias
            && value == *default
        {
            let message = format!("{key} has no effect: {known} applies");
            return Ok(SetOutcome::MakesNoDifference(message));
        }
        let key = find(alias.map_or(key, |(_, known, _)| *known))?;
        if UNSET.iter().any(|(name, unset)| *name == key.name && unset.eq_ignore_ascii_case(value))
        {
            self.values.remove(key.name);
            return Ok(SetOutcome::Holds(format!("{} set to its default", key.name)));
        }
        if let Err(expected) = key.kind.check(value) {
            let message = match key.kind {
                Kind::Reference => format!("setting '{}' takes {expected}", key.name),
                _ => format!("setting '{}' takes {expected}, not '{value}'", key.name),
            };
            return Err(InvalidSetting { message, help: key.kind.help(value) });
        }
        self.values.insert(key.name, value.to_owned());
        self.is_parallelism_implied &= key.name != PARALLELISM;
        Ok(SetOutcome::Holds(format!("{} set to {value}", key.name)))
    }

    /// Restores the default of a setting.
    ///
    /// # Errors
    /// If the key is unknown.
    pub fn reset(&mut self, key: &str) -> Result<(), InvalidSetting> {
        if checkpoints::names_directory(key) {
            self.values.remove(keys::CHECKPOINT_DIRECTORY);
        }
        if flink::is_known(key) {
            return Ok(());
        }
        let alias = ALIASES.iter().find(|(alias, ..)| alias.eq_ignore_ascii_case(key));
        self.values.remove(find(alias.map_or(key, |(_, known, _)| *known))?.name);
        Ok(())
    }

    /// Restores the defaults of all settings but the role. As in PostgreSQL, only RESET ROLE ends that.
    pub fn reset_all(&mut self) {
        self.values.retain(|key, _| [OPEN_TRANSACTION, ROLE_SETTING].contains(key));
    }

    /// Returns the value of a setting as a string.
    ///
    /// # Errors
    /// If the key is unknown.
    pub fn get(&self, key: &str) -> Result<&str, InvalidSetting> {
        find(key).map(|key| self.text(key.name, key.default))
    }

    /// Returns the key, value and description of every setting.
    pub fn list(&self) -> impl Iterator<Item = (&'static str, &str, &'static str)> {
        KEYS.iter().map(|key| (key.name, self.text(key.name, key.default), key.description))
    }

    /// Returns the keywords that a setting accepts, or none if its values are not keywords.
    #[must_use]
    pub fn choices(key: &str) -> &'static [&'static str] {
        match find(key).map(|key| key.kind) {
            Ok(Kind::OneOf(values)) => values,
            _ => &[],
        }
    }

    /// Returns the settings that were set explicitly, to be replayed with [`set`](Self::set).
    pub fn changed(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.values.iter().map(|(key, value)| (*key, value.as_str()))
    }

    /// Sets whether the present `parallelism.default` is the cluster's number of slots. A view on the
    /// timeline does not keep that value.
    #[doc(hidden)]
    pub fn imply_parallelism(&mut self, is_implied: bool) {
        self.is_parallelism_implied = is_implied;
    }

    /// Returns whether `parallelism.default` is still the cluster's number of slots, and no SET has replaced it.
    #[doc(hidden)]
    #[must_use]
    pub fn is_parallelism_implied(&self) -> bool {
        self.is_parallelism_implied
    }

    /// Forces the parallelism of jobs, overriding any SET in a script.
    pub fn fix_parallelism(&mut self, parallelism: usize) {
        self.fixed_parallelism = Some(parallelism);
    }

    /// Returns whether `jobmanager.scheduler` makes jobs rescale with the available slots.
    #[must_use]
    pub fn adapts(&self) -> bool {
        self.value(SCHEDULER).eq_ignore_ascii_case("adaptive")
    }

    /// Returns `pipeline.name`.
    #[must_use]
    pub fn job_name(&self) -> Option<&str> {
        Some(self.value(NAME)).filter(|name| !name.is_empty())
    }

    /// Returns `table.exec.late-rows.table`.
    #[doc(hidden)]
    pub fn late_rows_table(&self) -> Option<&str> {
        Some(self.value(LATE_ROWS_TABLE)).filter(|name| !name.is_empty())
    }

    /// Returns the names in `search_path`.
    #[doc(hidden)]
    pub fn search_path(&self) -> impl Iterator<Item = &str> {
        self.value(SEARCH_PATH).split(',').map(|name| name.trim().trim_matches(['"', '\'', '`']))
    }

    /// Returns whether intervals are printed as ISO 8601 durations.
    #[doc(hidden)]
    pub fn has_iso_intervals(&self) -> bool {
        self.value(INTERVAL_STYLE).eq_ignore_ascii_case("iso_8601")
    }

    /// Returns `statement-timeout`; `None` if there is no timeout.
    #[must_use]
    pub fn statement_timeout(&self) -> Option<Duration> {
        self.duration(STATEMENT_TIMEOUT)
    }

    /// Returns `table.sql-dialect`, `table.local-time-zone` and the version of SQL semantics.
    #[must_use]
    pub fn semantics(&self) -> Semantics {
        Semantics {
            dialect: Dialect::named(self.value(DIALECT)).unwrap_or_default(),
            zone: parse_zone(self.value(TIME_ZONE)).unwrap_or_default(),
            version: self.semantics_version,
        }
    }

    /// Returns whether statements are written in PostgreSQL's dialect.
    #[doc(hidden)]
    pub fn is_postgres(&self) -> bool {
        Dialect::named(self.value(DIALECT)) == Some(Dialect::Postgres)
    }

    /// Returns whether the query of a materialized view with these settings is in PostgreSQL's dialect.
    #[doc(hidden)]
    pub fn is_postgres_view(values: &BTreeMap<String, String>) -> bool {
        Self::of_view(values, TimelineUse::None).is_ok_and(|settings| settings.is_postgres())
    }

    /// Makes the batch engine run all queries.
    #[doc(hidden)]
    pub fn use_batch_engine(&mut self) {
        self.values.insert(RUNTIME_MODE, "batch".to_owned());
    }

    /// Sets everything that [`semantics`](Self::semantics) returns.
    #[doc(hidden)]
    pub fn set_semantics(&mut self, semantics: Semantics) {
        self.values.insert(DIALECT, semantics.dialect.name().to_owned());
        self.values.insert(TIME_ZONE, semantics.zone.to_string());
        self.semantics_version = semantics.version;
    }

    /// Plans queries as an earlier release did, to restore a job that it started.
    pub fn fix_semantics_version(&mut self, version: SemanticsVersion) {
        self.semantics_version = version;
    }

    /// Turns off the simplification of expressions, so that a test can compare the results.
    #[doc(hidden)]
    pub fn skip_simplification(&mut self) {
        self.skips_simplification = true;
    }

    /// Returns whether [`Self::skip_simplification`] was called.
    #[doc(hidden)]
    pub fn skips_simplification(&self) -> bool {
        self.skips_simplification
    }

    /// Returns `table.exec.arithmetic-overflow`.
    #[doc(hidden)]
    pub fn overflow(&self) -> Overflow {
        match self.value(ARITHMETIC_OVERFLOW).to_ascii_lowercase().as_str() {
            "wrap" => Overflow::Wrap,
            _ => Overflow::Error,
        }
    }

    /// Returns `table.exec.source.cdc-events-duplicate`.
    #[doc(hidden)]
    pub fn repeats_changes(&self) -> bool {
        self.value(keys::CDC_DUPLICATES).eq_ignore_ascii_case("true")
    }

    /// Returns `table.exec.emit-empty-aggregates`.
    #[doc(hidden)]
    pub fn emits_empty_aggregates(&self) -> bool {
        self.value(keys::EMPTY_AGGREGATES).eq_ignore_ascii_case("true")
    }

    /// Returns whether `table.optimizer.delta-join.strategy` is `auto`, and no state expires.
    #[doc(hidden)]
    pub fn has_delta_joins(&self) -> bool {
        self.value(keys::DELTA_JOINS).eq_ignore_ascii_case("auto")
            && self.job_settings().state_ttl.is_none()
    }

    /// Returns whether `table.optimizer.divide-groups` is `always`.
    #[doc(hidden)]
    pub fn divides_all_groups(&self) -> bool {
        self.value(keys::DIVIDE_GROUPS).eq_ignore_ascii_case("always")
    }

    /// Returns `table.optimizer.join-reorder-enabled`.
    #[doc(hidden)]
    pub fn reorders_joins(&self) -> bool {
        self.value(keys::REORDER_JOINS).eq_ignore_ascii_case("true")
    }

    /// Returns whether `table.exec.time-predicates` is `continuous`.
    #[doc(hidden)]
    pub fn follows_clock(&self) -> bool {
        self.value(keys::TIME_PREDICATES).eq_ignore_ascii_case("continuous")
    }

    /// Returns `execution.runtime-mode`.
    #[doc(hidden)]
    pub fn runtime_mode(&self) -> RuntimeMode {
        match self.value(RUNTIME_MODE).to_ascii_lowercase().as_str() {
            "streaming" => RuntimeMode::Streaming,
            "batch" => RuntimeMode::Batch,
            _ => RuntimeMode::Automatic,
        }
    }

    /// Returns the settings that a job graph carries.
    ///
    /// # Panics
    /// Never: values are checked when they are set.
    #[must_use]
    pub fn job_settings(&self) -> JobSettings {
        JobSettings {
            checkpoint_interval: self.duration(CHECKPOINT_INTERVAL),
            idle_timeout: self.duration(keys::time::IDLE_TIMEOUT.name),
            buffer_timeout: self.duration(BUFFER_TIMEOUT).unwrap_or_default(),
            memory_budget_bytes: parse_memory(self.value(MEMORY_BUDGET))
                .map_or(NO_JOB_LIMIT, |bytes| bytes as usize),
            stays_open: self.duration(STAYS_OPEN),
            state_ttl: self.duration(STATE_TTL),
            key_groups: self.number(MAX_PARALLELISM) as u16,
            restarts: self.restart_strategy(),
            failed_checkpoints_max: self.value(FAILED_CHECKPOINTS).parse().ok(),
        }
    }

    fn restart_strategy(&self) -> RestartStrategy {
        let pause = |key| self.duration(key).unwrap_or_default();
        match self.value(RESTARTS).to_ascii_lowercase().as_str() {
            "exponential-delay" => RestartStrategy {
                pause: pause(INITIAL_BACKOFF),
                attempts: self.value(BACKOFF_ATTEMPTS).parse().ok(),
                factor: parse_factor(self.value(BACKOFF_MULTIPLIER)).unwrap_or(1),
                pause_max: pause(MAX_BACKOFF),
                calm: self.duration(RESET_BACKOFF).unwrap_or(Duration::MAX),
                ..RestartStrategy::default()
            },
            "failure-rate" => RestartStrategy::failure_rate(
                self.number(RATE_FAILURES) as u32,
                pause(RATE_INTERVAL),
                pause(RATE_DELAY),
            ),
            "fixed-delay" => {
                RestartStrategy::fixed(self.number(ATTEMPTS) as u32, pause(FIXED_DELAY))
            }
            _ => RestartStrategy::none(),
        }
    }

    fn number(&self, key: &str) -> u64 {
        self.value(key).parse().expect("values are checked when they are set")
    }

    fn duration(&self, key: &str) -> Option<Duration> {
        let duration = parse_duration(self.value(key)).expect("values are checked when set");
        Some(duration).filter(|duration| !duration.is_zero())
    }

    fn value(&self, key: &str) -> &str {
        self.get(key).expect("the settings' own keys exist")
    }

    fn text(&self, key: &str, default: &'static str) -> &str {
        self.values.get(key).map_or(default, String::as_str)
    }
}

fn find(key: &str) -> Result<&'static Key, InvalidSetting> {
    KEYS.iter().find(|known| known.name.eq_ignore_ascii_case(key)).ok_or_else(|| {
        let help = suggest(key, KEYS.iter().map(|key| key.name)).map_or_else(
            || "SHOW SETTINGS lists all settings".to_owned(),
            |name| format!("did you mean '{name}'?"),
        );
        InvalidSetting { message: format!("there is no setting '{key}'"), help: Some(help) }
    })
}

#[cfg(test)]
mod tests;
