//! Window Top-N, whose groups are complete when their window closes.

use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::graph::TopNSpec;
use rainstorm_core::time::Watermark;
use rainstorm_core::{Error, Result};

use crate::operator::OperatorContext;
use crate::operator::late_rows::LateRowFilter;
use crate::state::memory::timers::Timers;
use crate::state::table::ordered_groups::OrderedGroups;

/// The groups of open windows.
pub(super) struct OpenWindows {
    /// The index of the window time among the keys, and how long after that time the window closes.
    key: usize,
    over_after_ms: i64,
    open: Timers,
    pub(super) late_filter: LateRowFilter,
}

impl OpenWindows {
    pub(super) fn new(spec: &TopNSpec, context: &OperatorContext) -> Result<Option<Self>> {
        let Some((time, over_after_ms)) = spec.window else { return Ok(None) };
        let key = spec.keys.iter().position(|key| *key == time);
        let key = key.ok_or_else(|| {
            Error::Invalid("the window time of a TopN must be one of its keys".to_owned())
        })?;
        Ok(Some(Self {
            key,
            over_after_ms,
            open: Timers::default(),
            late_filter: LateRowFilter::new(&spec.keys, time, context),
        }))
    }

    /// Registers the `new` groups and advances the watermark. Returns the groups that are complete.
    pub(super) fn advance(
        &mut self,
        new: &[u32],
        groups: &OrderedGroups,
        to: Watermark,
    ) -> Result<Vec<u32>> {
        for (id, time) in new.iter().zip(milliseconds(&groups.keys(new)?[self.key])?.values()) {
            self.open.set(*time, *id);
        }
        self.late_filter.watermarks.advance(to.0.saturating_sub(self.over_after_ms));
        Ok(self.open.take_due(self.late_filter.watermarks.minimum()))
    }
}
