//! The settings that say where checkpoints are kept.

use std::collections::BTreeMap;

use rainstorm_core::storage::s3;

use super::keys::CHECKPOINT_DIRECTORY;
use super::{InvalidSetting, SetOutcome, Settings};

/// Returns whether a key is `execution.checkpointing.dir`, or its name before Flink 1.20.
pub(super) fn names_directory(key: &str) -> bool {
    [CHECKPOINT_DIRECTORY, "state.checkpoints.dir"].iter().any(|it| it.eq_ignore_ascii_case(key))
}

impl Settings {
    /// Returns `execution.checkpointing.dir` and the settings of the clouds, as far as they are set.
    #[must_use]
    pub fn checkpoint_storage(&self) -> BTreeMap<String, String> {
        let is_selected =
            |key: &str| key == CHECKPOINT_DIRECTORY || s3::Service::of_option(key).is_some();
        let selected = self.changed().filter(|(key, _)| is_selected(key));
        selected.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    /// Sets the checkpoint directory, or returns `None` for another key. A directory that is not in
    /// a cloud is accepted without effect, so that Flink scripts run.
    pub(super) fn set_checkpoint_directory(
        &mut self,
        key: &str,
        value: &str,
    ) -> Option<Result<SetOutcome, InvalidSetting>> {
        if !names_directory(key) {
            return None;
        }
        let Some(path) = s3::path_of(value) else {
            self.values.remove(CHECKPOINT_DIRECTORY);
            let message = format!(
                "{key} has no effect: checkpoints are stored in SDFS unless it is on s3://, \
                 az://, abfss:// or gs://"
            );
            return Some(Ok(SetOutcome::MakesNoDifference(message)));
        };
        let is_plain = |segment: &str| {
            !["", ".", ".."].contains(&segment)
                && segment.chars().all(|it| it.is_ascii_alphanumeric() || "-_.=".contains(it))
        };
        // On Azure, the account may follow the container.
        let service = value.split(':').next().and_then(s3::Service::of_scheme);
        let path = path.replacen('@', "/", usize::from(service == Some(s3::Service::Azure)));
        if !path.split('/').all(is_plain) {
            let message = format!(
                "setting '{key}' takes s3://bucket/directory, with only letters, digits, '-', '_', \
                 '.' and '=' in the names"
            );
            return Some(Err(InvalidSetting { message, help: None }));
        }
        self.values.insert(CHECKPOINT_DIRECTORY, value.to_owned());
        Some(Ok(SetOutcome::Holds(format!("{CHECKPOINT_DIRECTORY} set to {value}"))))
    }
}
