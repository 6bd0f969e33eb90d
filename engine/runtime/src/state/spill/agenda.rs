//! When the rows of a run are due.

use rainstorm_core::time::TimestampMs;

use super::layout::NOW;

/// The level of a row that is never due.
const NEVER: u8 = u8::MAX;

/// The due time of each row, rounded down to one of 255 *levels*. Fetching a row early does no harm.
#[derive(Debug, Default)]
pub(super) struct Agenda {
    /// The time of each level, ascending.
    times: Vec<TimestampMs>,
    /// The number of levels whose rows have been fetched.
    done: usize,
}

impl Agenda {
    /// Creates the agenda of rows whose operator has already reached the watermark `passed`. Also
    /// returns the level of each row, unless all have the first.
    pub(super) fn new(mut due: Vec<Option<TimestampMs>>, passed: TimestampMs) -> (Self, Vec<u8>) {
        for time in &mut due {
            time.take_if(|time| *time <= passed && *time != NOW);
        }
        let mut times: Vec<TimestampMs> = due.iter().flatten().copied().collect();
        let are_all_due = times.len() == due.len();
        times.dedup();
        times.sort_unstable();
        times.dedup();
        let step = times.len().div_ceil(NEVER.into()).max(1);
        let times: Vec<TimestampMs> = times.iter().step_by(step).copied().collect();
        if times.is_empty() || (times.len() == 1 && are_all_due) {
            return (Self { times, done: 0 }, Vec::new());
        }
        let level = |due: TimestampMs| (times.partition_point(|time| *time <= due) - 1) as u8;
        let levels = due.iter().map(|due| due.map_or(NEVER, level)).collect();
        (Self { times, done: 0 }, levels)
    }

    /// Returns whether rows that have not been fetched may be due at `watermark`.
    pub(super) fn has_due(&self, watermark: TimestampMs) -> bool {
        self.times.get(self.done).is_some_and(|time| *time <= watermark)
    }

    /// Returns the number of levels that are due at `watermark`.
    pub(super) fn reached(&self, watermark: TimestampMs) -> usize {
        self.times.partition_point(|time| *time <= watermark)
    }

    /// Records that the rows due at `watermark` have been fetched.
    pub(super) fn complete(&mut self, watermark: TimestampMs) {
        self.done = self.done.max(self.reached(watermark));
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.times)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_is_due_no_later_than_its_time_and_little_earlier() {
        let due = (0..10_000).map(|row| (row % 7 != 0).then_some(row)).collect();
        let (agenda, levels) = Agenda::new(due, 99);
        assert!(!agenda.has_due(99) && agenda.has_due(100));
        let is_due = |row: usize| usize::from(levels[row]) < agenda.reached(5000);
        for row in (0..=5000).chain(5050..10_000) {
            assert_eq!(is_due(row), (100..=5000).contains(&row) && row % 7 != 0, "{row}");
        }
    }
}
