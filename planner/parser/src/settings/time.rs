//! Reads the settings of watermarks and windows.

use rainstorm_core::graph::WindowUpdates;
use rainstorm_core::semantics::SemanticsVersion;

use super::keys::STATE_TTL;
use super::keys::time::{ALLOWED_LATENESS, EARLY_FIRE, HOLD_WATERMARK, LATE_FIRE};
use super::{RuntimeMode, Settings};

impl Settings {
    /// Returns when the windows of a query without an EMIT clause are updated, if they are.
    #[doc(hidden)]
    pub fn window_updates(&self) -> Option<WindowUpdates> {
        let is_early = self.flag(EARLY_FIRE.name) == Some(true);
        let allowed = self.duration(ALLOWED_LATENESS.name);
        let lateness = match self.flag(LATE_FIRE.name) {
            Some(true) => allowed.or_else(|| self.duration(STATE_TTL)),
            Some(false) => None,
            None => allowed,
        };
        let lateness_ms = lateness.unwrap_or_default().as_millis().try_into().unwrap_or(i64::MAX);
        (is_early || lateness_ms > 0).then_some(WindowUpdates { is_early, lateness_ms })
    }

    /// Returns whether sources hold their watermarks until the stored rows are read, or `None` if only those
    /// of views do.
    #[doc(hidden)]
    pub fn holds_watermark(&self) -> Option<bool> {
        let is_batch = self.runtime_mode() == RuntimeMode::Batch
            && self.semantics_version >= SemanticsVersion::V5;
        is_batch.then_some(true).or_else(|| self.flag(HOLD_WATERMARK.name))
    }

    fn flag(&self, key: &str) -> Option<bool> {
        self.value(key).to_ascii_lowercase().parse().ok()
    }
}
