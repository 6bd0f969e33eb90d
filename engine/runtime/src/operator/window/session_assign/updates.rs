//! `UpdatingSessionAssign`: emits the rows of a session before it closes, and again after each change.
//!
//! It needs no further state. After a flush, exactly the sessions that have fired are in the output.

use rainstorm_core::graph::WindowUpdates;
use rainstorm_core::time::TimestampMs;

use super::{Run, Session, SessionAssign};
use crate::operator::window::slicing::Span;
use crate::state::memory::timers::Timers;

/// The sessions whose rows are missing from the output.
pub(super) struct Updates {
    pub(super) policy: WindowUpdates,
    /// The sessions that are new, or have been retracted since the last flush.
    changed: Vec<u32>,
    /// The sessions that wait for the watermark. A timer may be outdated.
    firing: Timers,
}

impl Updates {
    pub(super) fn memory_bytes(&self) -> usize {
        self.firing.memory_bytes()
    }
}

impl SessionAssign {
    /// Makes the operator emit changes.
    pub(crate) fn updating(self, policy: WindowUpdates) -> Self {
        Self {
            updates: Some(Updates { policy, changed: Vec::new(), firing: Timers::default() }),
            ..self
        }
    }

    fn has_fired(&self, session: &Session) -> bool {
        let closed = self.watermarks.for_hash(self.keys.hash(session.group));
        self.updates
            .as_ref()
            .is_some_and(|updates| updates.policy.has_fired(session.window.end, closed))
    }

    /// Lists a session as changed, and returns whether that is new.
    fn note_changed(&mut self, number: u32) -> bool {
        let is_new = !std::mem::replace(&mut self.sessions[number as usize].is_changed, true);
        if let Some(updates) = self.updates.as_mut().filter(|_| is_new) {
            updates.changed.push(number);
        }
        is_new
    }

    /// Retracts the sessions that a row with this window is about to join.
    pub(super) fn retract_touched(&mut self, group: u32, mut window: Span) {
        while window.start <= window.end
            && let Some(number) = self.last_touched(group, window)
        {
            let session = self.sessions[number as usize];
            if self.note_changed(number) && self.has_fired(&session) {
                self.queue.push_back(Run {
                    window: session.window,
                    rows: session.rows,
                    weight: -1,
                    releases: false,
                });
            }
            window.end = session.window.start - 1;
        }
    }

    /// Notes the session that a row with this window has joined.
    pub(super) fn note_joined(&mut self, group: u32, window: Span, is_restored: bool) {
        let Some(number) = self.last_touched(group, window) else { return };
        if !is_restored {
            self.note_changed(number);
        } else if let Some(updates) =
            self.updates.as_mut().filter(|updates| !updates.policy.is_early)
        {
            updates.firing.set(self.sessions[number as usize].window.end, number);
        }
    }

    /// Lists the sessions that a new watermark fires as changed. Returns the time up to which sessions close.
    pub(super) fn fire_updates(&mut self, watermark: TimestampMs) -> TimestampMs {
        let Some(updates) = &mut self.updates else { return watermark };
        let closed = updates.policy.closed_at(watermark);
        for number in updates.firing.take_due(watermark) {
            let session = self.sessions[number as usize];
            if !session.is_gone && session.window.end <= watermark && !self.has_fired(&session) {
                self.note_changed(number);
            }
        }
        closed
    }

    /// Queues the rows of the changed sessions that have fired, and lets the others wait.
    pub(super) fn queue_changes(&mut self) {
        let Some(updates) = &mut self.updates else { return };
        for number in std::mem::take(&mut updates.changed) {
            self.sessions[number as usize].is_changed = false;
            let session = self.sessions[number as usize];
            if session.is_gone {
                continue;
            }
            if self.has_fired(&session) {
                self.queue.push_back(Run {
                    window: session.window,
                    rows: session.rows,
                    weight: 1,
                    releases: false,
                });
            } else if let Some(updates) = &mut self.updates {
                updates.firing.set(session.window.end, number);
            }
        }
    }
}
