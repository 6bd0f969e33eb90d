//! The settings of the job of a materialized view.

use std::collections::BTreeMap;

use super::keys::{
    CHECKPOINT_INTERVAL, EMPTY_AGGREGATES, NAME, PARALLELISM, RUNTIME_MODE, SEARCH_PATH,
    STATEMENT_TIMEOUT, TIME_PREDICATES,
};
use super::timeline::READ_KEYS;
use super::{InvalidSetting, Settings, TimelineUse};
use crate::transaction::SETTING_PREFIX;

impl Settings {
    /// Declares that the session plans the job of a materialized view.
    #[doc(hidden)]
    pub fn mark_as_view(&mut self) {
        self.is_view = true;
    }

    /// Returns the settings with which the job of a view is planned, given those in its record.
    pub(crate) fn of_view(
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

    /// Returns whether the session plans the job of a materialized view.
    pub(crate) fn is_view(&self) -> bool {
        self.is_view
    }

    /// Returns the settings of a view that this session creates. With them, the view always has the
    /// rows that its query would return.
    pub(crate) fn for_view(&self, checkpoint_interval_ms: u64) -> BTreeMap<String, String> {
        let (storage, interval) =
            (self.checkpoint_storage(), format!("{checkpoint_interval_ms} ms"));
        let follows_slots = self.is_parallelism_implied && self.timeline != TimelineUse::None;
        let is_kept = |key: &str| {
            !([NAME, RUNTIME_MODE, SEARCH_PATH, STATEMENT_TIMEOUT].contains(&key)
                || (follows_slots && key == PARALLELISM)
                || READ_KEYS.contains(&key)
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
