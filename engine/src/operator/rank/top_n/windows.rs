//! Groups that are complete when their window is over.

use crate::batch::columns::milliseconds;
use crate::graph::TopNSpec;
use crate::operator::OperatorContext;
use crate::operator::late_rows::Lateness;
use crate::state::memory::timers::Timers;
use crate::state::table::ordered_groups::OrderedGroups;
use crate::time::Watermark;
use crate::{Error, Result};

/// The groups of open windows.
pub(super) struct Windows {
    /// The place among the keys of a time of the window, and how long after it that is over.
    key: usize,
    over_after_ms: i64,
    open: Timers,
    pub(super) lateness: Lateness,
}

impl Windows {
    pub(super) fn new(spec: &TopNSpec, context: &OperatorContext) -> Result<Option<Self>> {
        let Some((time, over_after_ms)) = spec.window else { return Ok(None) };
        let key = spec.keys.iter().position(|key| *key == time);
        let key = key
            .ok_or_else(|| Error::Invalid("the window of a TopN is none of its keys".to_owned()))?;
        Ok(Some(Self {
            key,
            over_after_ms,
            open: Timers::default(),
            lateness: Lateness::new(&spec.keys, time, context),
        }))
    }

    /// Takes the groups that are new, and returns those that are complete.
    pub(super) fn advance(
        &mut self,
        new: &[u32],
        groups: &OrderedGroups,
        to: Watermark,
    ) -> Result<Vec<u32>> {
        for (id, time) in new.iter().zip(milliseconds(&groups.keys(new)?[self.key])?.values()) {
            self.open.set(*time, *id);
        }
        self.lateness.passed.advance(to.0.saturating_sub(self.over_after_ms));
        Ok(self.open.take_due(self.lateness.passed.for_all()))
    }
}
