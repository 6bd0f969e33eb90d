//! The settings of the job of a materialized view.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_core::graph::CollectErrorsSpec;

use super::keys::placement::{POOL, WORKER_ROWS};
use super::keys::view::{ERROR_LIMIT, ERROR_RETENTION, RECURSION_DEPTH, RECURSION_MEMORY};
use super::keys::{
    CHECKPOINT_INTERVAL, EMPTY_AGGREGATES, NAME, PARALLELISM, RUNTIME_MODE, SEARCH_PATH,
    STATEMENT_TIMEOUT, TIME_PREDICATES,
};
use super::timeline::READ_KEYS;
use super::{InvalidSetting, Settings, TimelineUse};
use crate::transaction::SETTING_PREFIX;

/// The longest time between two checkpoints, which bounds how long CREATE waits for the first.
const CHECKPOINT_INTERVAL_MAX_MS: u64 = 10_000;
/// The bounds of the interval at which a view asks an external catalog for new snapshots.
const POLL_MIN: Duration = Duration::from_millis(100);
const POLL_MAX: Duration = Duration::from_secs(10);

impl Settings {
    /// Returns whether every plain view is a security barrier.
    #[doc(hidden)]
    pub fn has_view_barriers(&self) -> bool {
        self.value(super::keys::VIEW_BARRIERS).eq_ignore_ascii_case("true")
    }

    /// Makes every plain view a security barrier in the settings of a materialized view.
    #[doc(hidden)]
    pub fn add_view_barriers(settings: &mut BTreeMap<String, String>) {
        settings.insert(super::keys::VIEW_BARRIERS.to_owned(), "true".to_owned());
    }

    /// Returns how the job of a view collects its errors, if it does.
    #[doc(hidden)]
    pub fn error_collection(&self) -> Option<CollectErrorsSpec> {
        let limit = self.value(ERROR_LIMIT.name).parse().ok()?;
        Some(CollectErrorsSpec {
            limit,
            retention: self.duration(ERROR_RETENTION.name).unwrap_or_default(),
        })
    }

    /// Returns the limits of depth and memory, if the session plans a view that may be recursive.
    #[doc(hidden)]
    pub fn recursion_limits(&self) -> Option<(i64, usize)> {
        let memory =
            super::parse_memory(self.value(RECURSION_MEMORY.name)).filter(|_| self.is_view)?;
        Some((self.number(RECURSION_DEPTH.name) as i64, memory as usize))
    }

    /// Sets the number of tasks per operator.
    #[doc(hidden)]
    pub fn choose_parallelism(&mut self, tasks: u64) -> Result<(), InvalidSetting> {
        self.is_parallelism_implied = false;
        self.set(PARALLELISM, &tasks.to_string()).map(drop)
    }

    /// Takes the pool and the parallelism from the recorded settings of a view, unless they have been set.
    #[doc(hidden)]
    pub fn keep_placement(
        &mut self,
        recorded: &BTreeMap<String, String>,
    ) -> Result<(), InvalidSetting> {
        if let Some(pool) = recorded.get(POOL.name) {
            self.values.entry(POOL.name).or_insert_with(|| pool.clone());
        }
        let is_free = self.is_parallelism_implied || self.parallelism().is_none();
        let tasks = recorded.get(PARALLELISM).and_then(|it| it.parse().ok()).filter(|_| is_free);
        tasks.map_or(Ok(()), |tasks| self.choose_parallelism(tasks))
    }

    /// Declares that the session plans the job of a materialized view.
    #[doc(hidden)]
    pub fn mark_as_view(&mut self) {
        self.is_view = true;
    }

    /// Returns the settings with which the job of a view is planned, given those in its record.
    #[doc(hidden)]
    pub fn of_view(
        recorded: &BTreeMap<String, String>,
        timeline: TimelineUse,
    ) -> Result<Self, InvalidSetting> {
        let timeline = timeline.min(TimelineUse::Reads);
        let mut settings = Self { is_view: true, timeline, ..Self::default() };
        for (key, value) in recorded {
            settings.set(key, value)?;
        }
        Ok(settings)
    }

    /// Returns the settings with which the batch engine computes the rows of a view.
    #[doc(hidden)]
    pub fn for_batch_of_view(recorded: &BTreeMap<String, String>) -> Result<Self, InvalidSetting> {
        let mut settings = Self { is_view: false, ..Self::of_view(recorded, TimelineUse::Reads)? };
        settings.set(RUNTIME_MODE, "batch")?;
        Ok(settings)
    }

    /// Returns whether the session plans the job of a materialized view.
    #[doc(hidden)]
    pub fn is_view(&self) -> bool {
        self.is_view
    }

    /// Returns how often new snapshots are looked for, if the session plans the job of a view.
    #[doc(hidden)]
    pub fn poll_interval_of_view(&self) -> Option<Duration> {
        let interval = self.duration(CHECKPOINT_INTERVAL).unwrap_or_default();
        self.is_view.then(|| (interval * 2 / 3).clamp(POLL_MIN, POLL_MAX))
    }

    /// Makes the job with these recorded settings take only one checkpoint in each interval.
    #[doc(hidden)]
    pub fn commit_every(recorded: &mut BTreeMap<String, String>, interval_ms: u64) {
        recorded.insert(CHECKPOINT_INTERVAL.to_owned(), format!("{interval_ms} ms"));
    }

    /// Returns the settings of a view that this session creates. With them, the view always has the
    /// rows that its query would return.
    #[doc(hidden)]
    pub fn for_view(&self, freshness_ms: u64) -> BTreeMap<String, String> {
        // The rest of the freshness is for taking the checkpoint and publishing it.
        let interval_ms = (freshness_ms.saturating_mul(3) / 4).min(CHECKPOINT_INTERVAL_MAX_MS);
        let (storage, interval) = (self.checkpoint_storage(), format!("{interval_ms} ms"));
        let follows_slots = self.is_parallelism_implied && self.timeline != TimelineUse::None;
        let is_kept = |key: &str| {
            !([
                NAME,
                super::ROLE_SETTING,
                super::INTERVAL_STYLE,
                RUNTIME_MODE,
                SEARCH_PATH,
                STATEMENT_TIMEOUT,
            ]
            .contains(&key)
                || (follows_slots && key == PARALLELISM)
                || READ_KEYS.contains(&key)
                || key == WORKER_ROWS.name
                || key.starts_with(SETTING_PREFIX)
                || storage.contains_key(key))
        };
        let own = [
            (CHECKPOINT_INTERVAL, &*interval),
            (EMPTY_AGGREGATES, "true"),
            (TIME_PREDICATES, "continuous"),
        ];
        let all = self.changed().filter(|(key, _)| is_kept(key)).chain(own);
        all.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }
}
