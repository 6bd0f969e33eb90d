//! Keeps a row that lies far in the future from advancing the watermark.

use arrow::array::RecordBatch;
use arrow::compute::max;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::Result;
use rainstorm_core::format::notes::{InputNotes, Note};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::wording::describe_time;

use super::batch_watermark::watermark_values;

const DAY_MS: i64 = 86_400_000;
/// So many consecutive rows far ahead show that a stream has jumped.
const JUMP_ROWS: usize = 10;
/// Two first rows within this distance show that a stream lies in the future. Mistyped years are further apart.
const FIRST_ROWS_APART_MS: i64 = 180 * DAY_MS;

/// Computes the watermarks of the batches of one stream. A value that is more than a day ahead of both the clock
/// and the accepted values is a *suspect*. An ordinary value makes the suspects before it strays, and enough
/// suspects in a row are accepted.
///
/// It is not checkpointed. After a restart, a jump needs that many rows again.
#[derive(Debug, Default)]
pub(crate) struct StrayGuard {
    /// The highest accepted value.
    highest: Option<TimestampMs>,
    suspects: Vec<TimestampMs>,
    /// Whether a value has been near the clock or near an earlier value.
    is_anchored: bool,
    /// A stray that has yet to be reported.
    stray: Option<TimestampMs>,
}

impl StrayGuard {
    /// Returns the watermark of a batch without its strays. `reached` is the watermark of its split.
    pub(crate) fn watermark(
        &mut self,
        expr: &PhysicalExprRef,
        rows: &RecordBatch,
        reached: TimestampMs,
        now: TimestampMs,
    ) -> Result<TimestampMs> {
        let values = watermark_values(expr, rows)?;
        let Some(greatest) = max(&values) else { return Ok(TimestampMs::MIN) };
        if reached > self.highest.unwrap_or(TimestampMs::MIN) {
            self.highest = Some(reached);
            self.is_anchored = true;
        }
        let accepted = if self.is_near(greatest, now) {
            self.admit([greatest], now)
        } else {
            self.admit(values.iter().flatten(), now)
        };
        Ok(accepted.min(greatest).saturating_sub(1))
    }

    fn is_near(&self, value: TimestampMs, now: TimestampMs) -> bool {
        value <= self.highest.map_or(now, |highest| highest.max(now)).saturating_add(DAY_MS)
    }

    /// Returns the highest value that is accepted now.
    fn admit(
        &mut self,
        values: impl IntoIterator<Item = TimestampMs>,
        now: TimestampMs,
    ) -> TimestampMs {
        let mut accepted = TimestampMs::MIN;
        for value in values {
            if self.is_near(value, now) {
                accepted = accepted.max(value);
                self.highest = self.highest.max(Some(value));
                self.is_anchored = true;
                self.stray = self.stray.max(self.suspects.drain(..).max());
            } else {
                self.suspects.push(value);
            }
        }
        self.suspects.sort_unstable();
        while self.has_enough_suspects() {
            // The suspects may have strays among them too, so only their median is trusted.
            let median = (self.suspects.len() - 1) / 2;
            let pairs = self.suspects[median..].windows(2);
            let are_near = |pair: &&[TimestampMs]| pair[1].saturating_sub(pair[0]) <= DAY_MS;
            let near = pairs.take_while(are_near).count();
            accepted = accepted.max(self.suspects[median + near]);
            self.highest = self.highest.max(Some(accepted));
            self.is_anchored |=
                self.suspects[..=median + near].windows(2).any(|pair| are_near(&pair));
            self.suspects.drain(..=median + near);
        }
        if self.is_anchored {
            self.stray = self.stray.max(self.suspects.last().copied());
        }
        accepted
    }

    /// Returns whether the sorted suspects show where the stream is.
    fn has_enough_suspects(&self) -> bool {
        let median = self.suspects.len().saturating_sub(1) / 2;
        let is_start = !self.is_anchored
            && matches!(self.suspects[median..], [one, next, ..] if next.saturating_sub(one) <= FIRST_ROWS_APART_MS);
        is_start || self.suspects.len() >= JUMP_ROWS
    }

    /// Returns the warning about a stray since the last call, if there has been one.
    pub(crate) fn take_notes(&mut self) -> InputNotes {
        let mut notes = InputNotes::default();
        if let Some(value) = self.stray.take() {
            let text = format!(
                "a row lies far in the future, and would have advanced the watermark to {}; it is kept, but \
                 the watermark follows only after {JUMP_ROWS} consecutive rows like it",
                describe_time(value)
            );
            notes.add("stray rows".to_owned(), Note::Warning(text));
        }
        notes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the last accepted day and whether there is a warning, for batches of days after the clock.
    fn outcome<'a>(batches: impl IntoIterator<Item = &'a [i64]>) -> (i64, bool) {
        let mut guard = StrayGuard::default();
        let accepted =
            batches.into_iter().map(|days| guard.admit(days.iter().map(|day| day * DAY_MS), 0));
        (accepted.max().unwrap() / DAY_MS, !guard.take_notes().is_empty())
    }

    #[test]
    fn strays_are_ignored_in_batches_of_any_size() {
        for (days, expected) in [
            (&[9000, -5, -4][..], -4),
            (&[-5, 9000], -5),
            (&[12_000, 3000, -5, -4], -4),
            (&[-5, 9000, 9000, 9001, 70_000, -4, 9000], -4),
            (&[500, 500, 501, 9000, 9000, 502], 502),
        ] {
            for size in 1..=days.len() {
                assert_eq!(outcome(days.chunks(size)), (expected, true), "{days:?} by {size}");
            }
        }
    }

    #[test]
    fn a_stream_in_the_future_advances_without_a_warning() {
        for size in 1..=4 {
            assert_eq!(outcome([500, 500, 501, 502].chunks(size)), (502, false));
            assert_eq!(outcome([500, 530, 560, 590].chunks(size)), (560, false));
        }
    }

    #[test]
    fn a_stream_that_jumps_is_followed() {
        let days = [&[-1, 0][..], &[400; JUMP_ROWS], &[401]].concat();
        for size in 1..=days.len() {
            assert_eq!(outcome(days.chunks(size)).0, 401);
        }
    }
}
