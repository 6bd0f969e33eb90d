//! Window Top-N, whose groups are complete when their window closes.

use rainstorm_core::batch::columns::milliseconds;
use rainstorm_core::graph::TopNSpec;
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_core::{Error, Result};

use crate::operator::OperatorContext;
use crate::operator::late_rows::LateRowFilter;
use crate::state::memory::pages::Pages;
use crate::state::memory::timers::Timers;
use crate::state::table::ordered_groups::OrderedGroups;
use crate::state::table::watermarks::KeyGroupWatermarks;

/// The groups of open windows.
pub(super) struct OpenWindows {
    /// The index of the window time among the keys, and how long after that time the window closes.
    key: usize,
    over_after_ms: i64,
    open: Timers,
    /// The time of each scheduled group. Ids are reused, so a timer is checked against it.
    times: Pages<Option<TimestampMs>>,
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
            times: Pages::default(),
            late_filter: LateRowFilter {
                watermarks: KeyGroupWatermarks::of_windows(
                    context.key_groups.clone(),
                    context.key_group_count,
                ),
                ..LateRowFilter::new(&spec.keys, time, context)
            },
        }))
    }

    /// Sets a timer for each of these groups that has none.
    pub(super) fn schedule(&mut self, ids: &[u32], groups: &OrderedGroups) -> Result<()> {
        self.times.grow(groups.bound(), || None);
        for (id, time) in ids.iter().zip(milliseconds(&groups.keys(ids)?[self.key])?.values()) {
            if self.times[*id as usize].replace(*time) != Some(*time) {
                self.open.set(*time, *id);
            }
        }
        Ok(())
    }

    /// Advances the watermark, and returns the groups that are complete.
    pub(super) fn advance(&mut self, to: Watermark) -> Vec<u32> {
        let watermarks = &mut self.late_filter.watermarks;
        watermarks.advance(to.0.saturating_sub(self.over_after_ms));
        let mut ids = self.open.take_due(watermarks.minimum());
        ids.retain(|id| {
            let time = self.times[*id as usize].take_if(|time| *time <= watermarks.minimum());
            time.inspect(|time| watermarks.note_fired(*time, *time)).is_some()
        });
        ids
    }

    /// Returns the end of the first scheduled window.
    pub(super) fn next_end(&self) -> Option<TimestampMs> {
        self.open.first().map(|time| time.saturating_add(self.over_after_ms + 1))
    }
}
