//! The watermark, idleness and alignment of a [`SourceDriver`].

use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::connector::named;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::time::{Instant, TimestampMs, Watermark};

use super::alignment::UNCONSTRAINED;
use super::idle_advance::advance;
use super::rules::WatermarkRules;
use super::{SourceDriver, SourceEvent};
use crate::task::SplitWatermark;

impl SourceDriver {
    /// Sets the rules of the watermark. Generators and pipes have no stored rows to wait for.
    pub(super) fn with_rules(self, mut rules: WatermarkRules, spec: &SourceSpec) -> Self {
        let is_table = named(&spec.connector)
            .is_some_and(|connector| connector.reading().prefers_batch_mode());
        let is_asked = spec.request().holds_watermark.is_some();
        let has_stored_rows = self.reads_files
            || self.source.bounded() && (is_asked || is_table && !self.source.waits());
        rules.hold.take_if(|_| !has_stored_rows);
        if let Some(pool) = &self.pool
            && let Some(idle) = rules.idle_advance.take()
        {
            pool.advance_when_quiet(idle, &self.clock);
        }
        Self { rules, ..self }
    }

    /// Returns the watermark that the end of the stored rows releases. A view is served from the barrier
    /// after these rows, and must have their windows then.
    pub(super) fn news_before_barrier(&mut self) -> Option<SourceEvent> {
        self.rules.hold.and_then(|_| self.idle_event())
    }

    /// Advances the subtask's own splits by the clock while all of them are waiting for rows.
    fn advance_if_quiet(&mut self) {
        let Some(mut clock) = self.rules.idle_advance.take() else { return };
        let now = self.clock.instant();
        let open: Vec<_> =
            self.splits.index().by_watermark.iter().map(|(_, index)| *index).collect();
        let is_quiet =
            open.iter().all(|index| self.silent_until(*index, Duration::ZERO, now).is_some());
        if let Some(ms) = clock.observe(is_quiet, now) {
            for index in open {
                self.splits.update(index, |split| advance(&mut split.state.watermark, ms));
            }
        }
        self.rules.idle_advance = Some(clock);
    }

    /// Returns the event, if any, caused by splits that have ended or become idle.
    pub(super) fn idle_event(&mut self) -> Option<SourceEvent> {
        self.advance_if_quiet();
        let watermark = self.risen_watermark();
        let is_idle = self.is_all_idle(self.clock.instant());
        // A watermark ends the idleness that receivers know of.
        let idle =
            is_idle && (!std::mem::replace(&mut self.said_idle, true) || watermark.is_some());
        (idle || watermark.is_some()).then_some(SourceEvent::NoRows { watermark, idle })
    }

    /// Returns whether it has yet to read files or lines that existed when it started. An aligned
    /// source has no backlog, because it may be paused until another source has new rows.
    pub(crate) fn has_backlog(&self) -> bool {
        self.rules.hold.is_some()
            || self.reads_files && self.member.is_none() && self.has_unread_stored_rows()
    }

    fn has_unread_stored_rows(&self) -> bool {
        self.pool.as_ref().map_or_else(|| !self.has_caught_up(), |pool| pool.has_backlog())
    }

    fn has_caught_up(&self) -> bool {
        self.splits.values().all(|split| split.has_caught_up || split.state.finished)
    }

    /// Returns the minimum watermark of the unfinished, non-idle splits, if it has advanced since
    /// the last call.
    pub(crate) fn risen_watermark(&mut self) -> Option<Watermark> {
        if self.feeds_lookups {
            let has_caught_up = self.has_caught_up();
            let watermark =
                Some(Watermark::MAX).filter(|it| has_caught_up && *it > self.emitted_watermark);
            return watermark.inspect(|watermark| self.emitted_watermark = *watermark);
        }
        self.watermark.as_ref()?;
        if self.rules.hold.is_some() && self.has_unread_stored_rows() {
            return None;
        }
        self.rules.hold = None;
        let held = self.lowest_split();
        let (watermark, id) = match &held {
            Some((watermark, id)) => (*watermark, Some(id.clone())),
            None if self.rules.idle_advance.is_some() => (
                self.splits.index().by_watermark.last().map_or(TimestampMs::MIN, |(time, _)| *time),
                None,
            ),
            None => self
                .pool
                .as_ref()
                .and_then(|pool| pool.reached())
                .unwrap_or((TimestampMs::MIN, None)),
        };
        let watermark = self.rules.minimum().map_or(watermark, |minimum| minimum.0.max(watermark));
        let named = |(watermark, id): (TimestampMs, Arc<str>)| SplitWatermark {
            split: self.source.split_name(&id),
            watermark,
        };
        let mut splits = self.metrics.lock_watermark_splits();
        splits.held_by = held.map(named);
        if Watermark(watermark) <= self.emitted_watermark {
            return None;
        }
        splits.advanced_by = id.map(|id| named((watermark, id)));
        self.emitted_watermark = Watermark(watermark);
        Some(self.emitted_watermark)
    }

    /// Returns the watermark and the id of the split that holds the watermark back.
    fn lowest_split(&self) -> Option<(TimestampMs, Arc<str>)> {
        let now = self.clock.instant();
        let mut open = self.splits.index().by_watermark.iter();
        let own = open.find(|(_, index)| !self.is_idle(*index, now));
        let own = own.and_then(|(_, index)| self.splits.get(*index));
        let own = own.map(|split| (split.state.watermark, split.state.split.id.as_str().into()));
        own.into_iter().chain(self.pool.as_ref().and_then(|pool| pool.watermark())).min()
    }

    /// Returns whether there are unfinished splits and all of them are idle.
    fn is_all_idle(&self, now: Instant) -> bool {
        let mut open = self.splits.index().by_watermark.iter().map(|(_, index)| *index);
        match &self.pool {
            Some(pool) if pool.is_idle() => {
                self.without_until().is_some_and(|since| since <= now)
                    && open.all(|index| self.is_idle(index, now))
            }
            Some(pool) if !pool.has_ended() => false,
            _ => open.clone().next().is_some() && open.all(|index| self.is_idle(index, now)),
        }
    }

    /// Returns when a monitored table without new splits becomes idle.
    pub(super) fn without_until(&self) -> Option<Instant> {
        let timeout = self.idle_timeout?;
        Some(self.nothing_since? + timeout)
    }

    fn is_idle(&self, index: usize, now: Instant) -> bool {
        self.idle_at(index, now).is_some_and(|since| since <= now)
    }

    pub(super) fn idle_at(&self, index: usize, now: Instant) -> Option<Instant> {
        self.silent_until(index, self.idle_timeout?, now)
    }

    /// Returns when a split will have been silent for `timeout`, if it is known to be silent.
    fn silent_until(&self, index: usize, timeout: Duration, now: Instant) -> Option<Instant> {
        let is_being_read = matches!(&self.reading, Some((reading, _)) if *reading == Some(index));
        // A split that is merely slow to read is not idle.
        let is_being_read = is_being_read && self.source.waits();
        let split = self.splits.get(index).filter(|split| !split.state.finished);
        split?.idle_at(timeout, is_being_read, now)
    }

    /// Reports the subtask's watermark to its alignment group, and updates the ceiling.
    pub(super) fn align(&mut self, now: Instant) {
        let watermark = self.member.is_some().then(|| self.aligned_watermark(now));
        if let Some((member, watermark)) = self.member.as_mut().zip(watermark) {
            let ceiling = member.report(watermark);
            // Pausing would keep it from ever releasing its watermark.
            self.ceiling = if self.rules.hold.is_some() { UNCONSTRAINED } else { ceiling };
        }
    }

    /// Returns the watermark with which the subtask holds its group back. A monitored table that is
    /// empty counts only if it can become idle. Otherwise it might pause the group forever.
    fn aligned_watermark(&self, now: Instant) -> TimestampMs {
        if let Some((lowest, _)) = self.lowest_split() {
            return lowest;
        }
        let Some(pool) = self.pool.as_ref().filter(|_| !self.is_all_idle(now)) else {
            return UNCONSTRAINED;
        };
        match pool.reached() {
            Some((TimestampMs::MIN, _)) if pool.is_idle() && self.idle_timeout.is_none() => {
                UNCONSTRAINED
            }
            reached => reached.map_or(UNCONSTRAINED, |(watermark, _)| watermark),
        }
    }
}
